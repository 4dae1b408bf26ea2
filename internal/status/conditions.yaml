# The conditions, in the order of the runbook. Their names are an interface: alerts and route.readiness.ignore use them.
# There are about 40, chosen by what the operator must do. catalogue.yaml assigns each reason to one of them.

- title: The route is not healthy
  conditions:
    - name: source_unreachable
      summary: No source broker responds.
      action: >-
        Restore the cluster or the connection; `causeway check` tests it. Mirroring resumes by itself. If the source is
        lost, run `causeway failover --to TARGET --dry-run`, and follow [Disaster recovery](../guides/disaster-recovery.md#decide-whether-to-fail-over).
    - name: target_unreachable
      summary: No target broker responds.
      action: >-
        Restore the cluster or the connection; `causeway check` tests it. Do not restart the processes. No record is lost
        while the source retains it. For a long outage, see [Spill](../guides/production.md#spill-to-disk).
    - name: authentication_failed
      summary: The brokers respond, but they reject the mirror's login or certificate, or the mirror rejects their certificate.
      action: >-
        The cluster is alive, so do not fail over. Correct the password, token or certificate that the message names;
        `causeway check` tests it. The mirror reads a corrected file for its next connection, and resumes by itself. Restart it
        after a change of the configuration file or of an environment variable.
    - name: cluster_degraded
      summary: A broker is down, partitions have no leader or are below `min.insync.replicas`, or requests fail.
      action: >-
        Repair the cluster that the message names. Mirroring resumes by itself. If the source cannot be repaired in time, see
        [Disaster recovery](../guides/disaster-recovery.md#a-source-that-is-partly-down).
    - name: state_unavailable
      summary: The mirror cannot read or write its stored state.
      action: >-
        Repair the state topic's cluster, the state directory or ZooKeeper. If the state is lost, run `causeway restore FILE`. If
        ZooKeeper is lost with the active cluster, [recover without it](../guides/zookeeper.md#if-zookeeper-is-lost-with-sjc1).
    - name: process_missing
      summary: The route has no leader, or partitions have no responsive worker.
      action: Start the missing process, or read its log. `causeway workers list` shows the workers.
    - name: misconfigured
      summary: The configuration is wrong, or differs between the processes.
      action: Correct what the message names. Give all processes the same file, and reload or restart them.
    - name: partition_halted
      summary: Partitions have stopped at an error, such as a missing ACL or an oversized record.
      action: >-
        `causeway partitions list --filter halted` shows each cause. Fix it, or choose a
        [failure policy](../concepts/failure-policies.md#policies). The records wait on the source.
    - name: data_loss
      summary: A cluster has lost records, a topic was recreated, or the mirror has skipped records.
      action: >-
        Find out which cluster has the records that you need, before you reset a partition or rebuild a topic. The remedy
        in the status has the commands.
    - name: topic_not_mirrored
      of_topics: true
      summary: A selected topic is not being copied.
      action: Correct the cause that the message names, or exclude the topic. `causeway topics list --excluded` shows why topics are left out.
    - name: paused
      summary: An operator has paused the route or some partitions.
      action: Resume them before the source deletes their records.
    - name: lagging
      summary: The copy has not caught up.
      action: Wait. If the lag grows, raise the quota or the rate limit, or add workers.
    - name: open_transaction
      summary: An open transaction holds back records.
      action: Let its producer commit or abort. End a hanging transaction with `kafka-transactions.sh abort`.
    - name: status_unknown
      summary: Something is starting or stopping, or has not been checked recently.
      action: Wait a minute. If the condition lasts, run `causeway check`, and read the leader's log.
    - name: sync_failed
      summary: Group offsets, topic configs, ACLs or schemas cannot be synced.
      action: >-
        Correct the error that `causeway groups list`, `causeway sync plan` or `causeway schemas list` shows. Records are
        still copied.
    - name: group_on_both_clusters
      summary: A consumer group runs on both clusters, and processes each record twice.
      action: Stop it on the standby. If each site needs its own group, add it to `route.sync.groups.exclude`.
    - name: maintenance_needed
      summary: The route works, but a certificate, a disk, the memory or an unsafe setting needs attention.
      action: Follow the remedy during working hours.

- title: A failover would not cover everything
  intro: >-
    To leave an item unprotected, add `CONDITION` or `CONDITION:PATTERN` to `route.readiness.ignore`. That works for the
    conditions that are marked *ignorable*, and never hides an outage or a halt.
  conditions:
    - name: failover_blocked
      summary: A failover would be refused, or would wait, if the source were lost now.
      action: "`causeway failover --to TARGET --dry-run` lists the blockers. On ZooKeeper, check [its site](../guides/zookeeper.md#where-zookeeper-must-run)."
    - name: known_gaps
      of_topics: true
      summary: One cluster has, or had, records that the other lacks.
      action: >-
        List them with `causeway gaps list`, save them with `causeway gaps export FILE`, and then run `causeway gaps accept`.
    - name: keys_differ
      of_topics: true
      summary: Keys of a compacted topic have, or may have, other latest values on the standby.
      action: Wait for the comparison. If keys differ, run `causeway topics rebuild TOPIC`.
    - name: offsets_differ
      of_topics: true
      summary: Records have other offsets on the standby.
      action: >-
        Synced consumer groups need nothing. Translate offsets that are stored outside Kafka with `causeway offsets translate`.
        Gateways need identical offsets.
    - name: config_differs
      summary: Topic configs, partition counts, replication factors or client quotas differ.
      action: Change them on the standby. `causeway sync plan` lists the topic configs.
    - name: group_not_selected
      summary: Groups would have no offsets on the standby.
      action: >-
        Add them to `route.sync.groups.include`, or to `exclude` if they stay at their site.
        Share groups are not synced; [set their start offsets](../guides/standby.md#share-groups).
    - name: group_skips_records
      summary: Consumer groups would skip records on the standby, or might.
      action: "`causeway groups describe GROUP` shows the cause for each partition. Resolve it before a cutover."
    - name: group_repeats_records
      summary: Consumer groups would read some records again.
      action: Make sure that the applications tolerate duplicates. This is expected while the source is unreachable.
    - name: acl_not_on_target
      summary: The standby would lock applications out, or would allow what the source denies or has revoked.
      action: >-
        Correct its ACLs, or set `route.sync.acls.enabled`. If
        [another tool keeps deleting them](../guides/standby.md#another-tool-manages-the-acls), declare them in that tool.
    - name: scram_user_missing
      summary: The standby lacks SCRAM credentials.
      action: Create them with `kafka-configs.sh`. Kafka does not reveal passwords, so they cannot be synced.
    - name: inventory_incomplete
      summary: The mirror cannot read some groups, configs, ACLs, users or quotas, or Kafka's ACLs do not show all access.
      action: >-
        Grant the ACLs that `causeway check` lists. If a cluster does not offer the request, or
        [access was not checked](../guides/standby.md#access-that-is-not-checked), compare the items yourself, and ignore them.
    - name: dependency_not_mirrored
      summary: Applications also use topics that have no standby under the same name.
      action: Mirror those topics too, and move all topics of an application together.
    - name: application_state
      summary: Kafka Streams, Kafka Connect or similar applications have state that a cutover affects.
      action: Add the steps of [Applications](../guides/applications.md) to your plan.
    - name: schemas_not_synced
      summary: The standby's schema registry lacks schemas, or has wrong ones, so consumers could fail.
      action: "`causeway schemas list` shows the cause. See [Schema registry](../guides/schema-registry.md)."
    - name: schema_differs
      summary: Subjects are not selected, or their versions or settings differ.
      action: Check in `causeway schemas list` whether an application depends on the difference.
    - name: gateway_not_ready
      summary: Gateways may be unable to move or resume their clients.
      action: "`causeway gateways list` shows each gateway. Repair it, or stop it and run `causeway gateways remove ID`."
    - name: copy_only
      summary: Topics are only copied, and have no readiness and no cutover.
      action: To migrate one, stop its applications, and run `causeway wait` and `causeway groups sync`.
    - name: config_held
      summary: Config changes that delete records are held, so the standby keeps more than the source. This is only a note.
      action: >-
        `causeway sync plan` shows [why each change is held](../guides/standby.md#changes-that-delete-records). To apply it
        now, run `causeway sync apply TOPIC`.

- title: During and after a cutover
  conditions:
    - name: cutover_in_progress
      summary: A cutover is running.
      action: "`causeway cutovers list` shows it. Wait, or run `causeway cutovers cancel ID`."
    - name: clients_active
      summary: Clients still use a cluster in a way that makes the cutover unsafe.
      action: Stop the clients that the message names, or connect them to a gateway.
    - name: request_refused
      summary: The command does not fit the state of the topics, or a later failback would be refused.
      action: The message names the command to use, or what to correct first. A one-way mirror can ignore the failback.
    - name: side_effect
      summary: The cutover also does something that you may not expect, such as deleting a topic.
      action: Read the message before you confirm.
    - name: failed_over
      summary: The target has the only copy of new records.
      action: When the old source is back, run `causeway failback`. After a drill, run `causeway cutovers undo`.
    - name: promoted
      summary: The topics have moved to the target on purpose.
      action: Run `causeway failback` to give them a standby, or `causeway cutovers retire` if the move is final.
    - name: stranded_records
      summary: The cluster that the clients leave has, or may have, records that the other lacks.
      action: Stop its producers. Save the records with `causeway gaps export FILE`, or with the command's `--export-stranded FILE`.
