# The catalogue of reasons. Entry in catalogue.go explains the fields. The order is that of importance: a cause comes
# before its consequences, and the first warning or error of a route is its headline.
#
# Each reason belongs to a condition of conditions.yaml. A remedy gives the main path in about 45 words or fewer.
#
# The status and the cutovers replace {source} and {target} with the names of the clusters. A cutover replaces {name} with
# the route or the connector that a finding is about. It also completes `--topics TOPIC`, and adds the `--topics` of the
# request to the commands that would otherwise apply to the whole route.
#
# {standby} is the cluster on which a rebuild deletes topics, and {active} is the cluster from which it copies them.
#
# In a remedy, ROUTE stands for the name of the route. A command that changes something must have it, because a
# deployment may have several routes. A promote or a failover also has `--to SOURCE` or `--to TARGET`, and a promote has
# `--reverse`. A command that makes the same move as the operator's command gets that command's options.
#
# After a cutover, applications may use either cluster. A remedy therefore deletes a topic only on the cluster that the
# operator's own command gives up. For the other way, it names `failback` or `cutovers undo` without --accept.
#
# In `cases`, {to_source} and {to_target} stand for the refused command with that destination, and {file} stands for the
# value of --export-stranded.

# The route in one process.
- code: route_failed
  condition: misconfigured
  severity: error
  summary: the route cannot start
  remedy: >-
    Correct the error, which concerns the configuration of this process. The process retries every 10 seconds. Remove a
    route that is no longer needed with `causeway routes remove NAME`, or from the configuration file.
  state: failed
  records: true
  explains: [source_unknown, target_unknown, topics_unknown, inventory_unknown, schemas_not_compared,
    nothing_mirrored, clusters_not_compared]
- code: route_not_allowed
  condition: misconfigured
  severity: error
  summary: the configuration does not allow this stored route
  remedy: >-
    If you want the route, add its clusters and topics to `runtime_routes.allow` in the file of every process, and send
    SIGHUP. Otherwise remove it with `causeway routes remove NAME`; until then, a process whose file allows it continues to copy.
  state: failed
  records: true
  explains: [source_unknown, target_unknown, topics_unknown, inventory_unknown, schemas_not_compared,
    nothing_mirrored, clusters_not_compared]
- code: draining
  condition: status_unknown
  severity: warning
  summary: a process is shutting down
  remedy: >-
    Wait. The other processes take over the partitions.
  state: draining
  records: true

# Outages.
- code: target_unreachable
  condition: target_unreachable
  severity: error
  summary: "{target} is unreachable"
  remedy: >-
    Restore {target} or the connection to it; `causeway check` tests it. Mirroring resumes by itself. If it was replaced
    by a cluster with another ID, run `causeway topics rebuild '.*' --route ROUTE`, or `causeway failback --rebuild
    --route ROUTE` if the route mirrors back.
  state: degraded
  records: true
  explains: [state_unavailable, no_leader, target_broker_unreachable, target_failing, target_partition_offline,
    target_below_min_isr, partition_not_started, discovery_failed, routes_unknown, topics_unknown, inventory_unknown,
    schemas_not_compared, nothing_mirrored, group_sync_failed, group_not_synced, sync_failed, clusters_not_compared,
    target_broker_authentication_failed]
  in:
    retire:
      remedy: >-
        The clients use {target}, and a retirement would give up {source}, which has the only other copy. If {target} is
        lost, first run `causeway failover --to SOURCE --route ROUTE`.
- code: source_unreachable
  condition: source_unreachable
  severity: error
  summary: "{source} is unreachable"
  remedy: >-
    Restore {source} or the connection to it. Mirroring resumes by itself. If the cluster is lost or was replaced, run
    `causeway failover --to TARGET --dry-run` and then `causeway failover --to TARGET --route ROUTE`.
  state: degraded
  records: true
  explains: [source_broker_unreachable, source_partition_offline, source_below_min_isr, source_failing, discovery_failed,
    nothing_mirrored, group_sync_failed, sync_failed, source_broker_authentication_failed]
  cases:
    outage: >-
      Restore {source} or the connection to it. No cutover can run while the stored state is unavailable.
  in:
    rebuild:
      remedy: >-
        A rebuild copies the topics from {source}, so repeat the command when that cluster is reachable.
    failback:
      remedy: >-
        A failback writes to {source}, so wait until it is back. If it is lost for good, run
        `causeway cutovers retire --route ROUTE`.
    undo:
      remedy: >-
        An undo compares both logs, so wait until {source} is back.
- code: target_authentication_failed
  condition: authentication_failed
  severity: error
  summary: "{target} responds, but authentication has failed"
  remedy: >-
    Correct the credentials or certificates that the message names; `causeway check` tests them. The mirror
    reads a corrected password, token or certificate file by itself. Other changes need a restart.
  state: degraded
  records: true
  explains: [state_unavailable, no_leader, target_broker_unreachable, target_failing, target_partition_offline,
    target_below_min_isr, partition_not_started, discovery_failed, routes_unknown, topics_unknown, inventory_unknown,
    schemas_not_compared, nothing_mirrored, group_sync_failed, group_not_synced, sync_failed, clusters_not_compared,
    target_broker_authentication_failed]
- code: source_authentication_failed
  condition: authentication_failed
  severity: error
  summary: "{source} responds, but authentication has failed"
  remedy: >-
    Correct the credentials or certificates that the message names; `causeway check` tests them. The mirror
    reads a corrected password, token or certificate file by itself. Other changes need a restart.
  state: degraded
  records: true
  explains: [source_broker_unreachable, source_partition_offline, source_below_min_isr, source_failing, discovery_failed,
    nothing_mirrored, group_sync_failed, sync_failed, source_broker_authentication_failed, partition_not_started]
- code: state_unavailable
  condition: state_unavailable
  severity: error
  grace: true
  summary: cannot read or write the stored state
  remedy: >-
    Repair the state topic's cluster, the state directory or ZooKeeper, as the message says. No cutover can run until then. If
    ZooKeeper is lost with the active cluster, stop all controllers and workers, and start the clients on the standby: see
    docs/guides/zookeeper.md#if-zookeeper-is-lost-with-sjc1.
  state: degraded
  records: true
  explains: [no_leader, discovery_failed, routes_unknown, topics_unknown, inventory_unknown,
    schemas_not_compared, nothing_mirrored, clusters_not_compared]
- code: state_write_rejected
  condition: state_unavailable
  severity: error
  summary: a part of the route's state cannot be stored
  remedy: >-
    If `max.message.bytes` of the state topic was lowered, set it to 1048588 with `kafka-configs.sh`. Otherwise undo the
    change that has made the value of the named key too large.
  state: degraded
- code: target_broker_authentication_failed
  condition: authentication_failed
  severity: error
  grace: true
  summary: authentication with a broker of {target} has failed
  remedy: >-
    Correct the credentials or certificates that the message names; `causeway check` tests them. The mirror
    reads a corrected password, token or certificate file by itself. Other changes need a restart.
  state: degraded
  explains: [target_failing]
- code: source_broker_authentication_failed
  condition: authentication_failed
  severity: error
  grace: true
  summary: authentication with a broker of {source} has failed
  remedy: >-
    Correct the credentials or certificates that the message names; `causeway check` tests them. The mirror
    reads a corrected password, token or certificate file by itself. Other changes need a restart.
  state: degraded
  explains: [source_failing, transaction_stalled, group_sync_failed, sync_failed]
- code: source_partition_offline
  condition: cluster_degraded
  severity: error
  grace: true
  summary: partitions have no leader on {source}
  remedy: >-
    Repair {source}. If it cannot be repaired, run `causeway failover --to TARGET --accept source_reachable --route
    ROUTE`.
  state: degraded
  records: true
  cases:
    rejected: >-
      Grant the ACL, or correct the credentials, that the message names; `causeway check` tests them.
  in:
    cutover:
      summary: partitions are unavailable on {source}
    failback:
      remedy: >-
        Repair {source}.
    undo:
      remedy: >-
        Repair {source}.
- code: target_partition_offline
  condition: cluster_degraded
  severity: error
  grace: true
  summary: partitions have no leader on {target}
  remedy: >-
    Repair {target}. Mirroring resumes by itself.
  state: degraded
  cases:
    rejected: >-
      Grant the ACL, or correct the credentials, that the message names; `causeway check` tests them.
  in:
    cutover:
      summary: partitions are unavailable on {target}
      remedy: >-
        Repair {target}.
    failover:
      remedy: >-
        Repair {target}. With this code accepted, the topics are promoted and the clients of gateways move before these
        partitions reject late writes of the workers. A worker that has not stopped can then write old records after those
        of the clients.
- code: source_below_min_isr
  condition: cluster_degraded
  severity: error
  grace: true
  summary: "{source} rejects writes to partitions below min.insync.replicas"
  remedy: >-
    Restore the brokers that the message names. If {source} cannot be repaired, run `causeway failover --to TARGET
    --accept source_reachable --route ROUTE`.
  state: degraded
  # No transaction can end, because its markers and its state are written with acks=all. The new leaders may also return
  # OFFSET_NOT_AVAILABLE (KIP-207) until their followers are back.
  explains: [transaction_stalled, group_sync_failed]
- code: target_below_min_isr
  condition: cluster_degraded
  severity: error
  grace: true
  summary: "{target} rejects writes to partitions below min.insync.replicas"
  remedy: >-
    Restore the brokers that the message names. Mirroring resumes by itself.
  state: degraded
  explains: [target_failing]
- code: source_broker_unreachable
  condition: cluster_degraded
  severity: error
  grace: true
  summary: a broker of {source} is unreachable
  remedy: >-
    Kafka moves the partitions of a lost broker within a minute. If this lasts longer, restore the brokers that are down, or
    correct their advertised listeners; `causeway check` tests each address.
    If {source} cannot be repaired, run `causeway failover --to TARGET --accept source_reachable --route ROUTE`.
  state: degraded
  explains: [transaction_stalled, group_sync_failed, sync_failed] # the broker may be a coordinator
- code: target_broker_unreachable
  condition: cluster_degraded
  severity: error
  grace: true
  summary: a broker of {target} is unreachable or does not respond
  remedy: >-
    Restore the broker that the message names, or correct its advertised listener; `causeway check` tests each address.
    Mirroring resumes by itself.
  state: degraded
- code: worker_suspended
  condition: state_unavailable
  severity: error
  grace: true
  summary: a worker has lost its ZooKeeper session
  remedy: >-
    Repair ZooKeeper or the connection to it. The worker copies nothing until it has confirmed that it still owns its
    partitions.
  state: suspended
  records: true
  explains: [partition_not_started]
- code: duplicate_process
  condition: misconfigured
  severity: warning
  summary: two running processes have the same ID
  remedy: >-
    Restart one of the processes with another `--id`. The message names their hosts.
- code: no_leader
  condition: process_missing
  severity: error
  grace: true
  summary: no process leads the route
  remedy: >-
    An election takes a few seconds. If this lasts, check that a controller is running, and read its log.
  state: starting
  records: true
  explains: [topics_unknown, inventory_unknown, schemas_not_compared, nothing_mirrored,
    clusters_not_compared]
- code: no_worker
  condition: process_missing
  severity: error
  grace: true
  summary: partitions have no worker
  remedy: >-
    Start a worker, or enable a drained one with `causeway workers enable ID`. `causeway workers list` shows the
    workers.
  state: unassigned
  records: true
- code: worker_unresponsive
  condition: process_missing
  severity: error
  grace: true
  summary: a worker does not respond to the leader
  remedy: >-
    If the worker has died, its partitions move when its session expires. Otherwise check its advertised address, the
    API token and the CA.
  state: degraded
  records: true
  explains: [partition_unknown]

# Cutovers that have happened.
- code: source_written_after_cutover
  condition: stranded_records
  severity: error
  summary: producers have written to the old source since the cutover
  remedy: >-
    If the applications have moved, move these producers too, run `causeway gaps export FILE --route ROUTE`, and then
    `causeway gaps accept --route ROUTE`. If they have stayed, as in a drill, and the topics are not failed back, run
    `causeway cutovers undo --route ROUTE`.
  state: promoted
  records: true
  cases:
    later_wave: >-
      If the applications have moved, move these producers too, run `causeway gaps export FILE --route ROUTE`, and then
      `causeway gaps accept --route ROUTE`. If they have stayed, as in a drill, and the topics are not failed back, run
      `causeway cutovers undo --topics TOPIC --route ROUTE`.
- code: failed_over
  condition: failed_over
  severity: warning
  summary: failed over, not replicated
  remedy: >-
    To copy the new records to {source}, run `causeway failback --route ROUTE` when it is reachable. If the clients have
    not moved, run `causeway cutovers undo --route ROUTE`. If the move is final, run `causeway cutovers retire --route
    ROUTE`.
  state: promoted
  explains: [failed_over, source_unreachable, source_unknown, source_broker_unreachable, no_worker,
    source_authentication_failed, source_broker_authentication_failed]
  cases:
    later_wave: >-
      To copy the new records to {source}, run `causeway failback --route ROUTE` when it is reachable. If the clients of
      the latest failover have not moved, run `causeway cutovers undo --topics TOPIC --route ROUTE`. If the move is
      final, run `causeway cutovers retire --route ROUTE`.
- code: stranded_records
  condition: stranded_records
  severity: warning
  summary: "{source} has records that are never mirrored"
  remedy: >-
    Save them with `causeway gaps export FILE --route ROUTE`, and then run `causeway gaps accept --route ROUTE`. In a
    drill, do neither.
  records: true
  in:
    cutover:
      summary: "{source} has records that {target} lacks"
    failover:
      remedy: >-
        If the applications move to {target}, save the records with `causeway gaps export FILE --route ROUTE`, and then run
        `causeway gaps accept --route ROUTE`. In a drill, do neither.
    failback:
      remedy: >-
        Save them with `causeway gaps export FILE --route ROUTE`, and then run `causeway gaps accept --route ROUTE`. If the
        applications have stayed on {source}, run `causeway cutovers undo --route ROUTE` in place of the
        failback, which keeps the records of {source}.
    undo:
      summary: the undo deletes records that only {standby} has
      remedy: >-
        Save them first with `causeway cutovers undo --export-stranded FILE --accept topic_rebuilt --route ROUTE`.
    rebuild:
      summary: the rebuild deletes records that a cutover has left only on {standby}
      remedy: >-
        Save them first with `causeway topics rebuild TOPIC --export-stranded FILE --route ROUTE`.
  cases:
    deleted: >-
      The rebuild deletes them. Save them first with `causeway failback --rebuild --topics TOPIC --export-stranded FILE
      --route ROUTE`. If the applications have stayed on {source}, run `causeway cutovers undo --topics TOPIC --route
      ROUTE` instead, which keeps the records of {source}.
    exported: The command saves them to {file} first.
    kept: >-
      If the applications have stayed on {source}, run `causeway cutovers undo --route ROUTE` in place of the failback, which
      keeps the records of {source}.
- code: known_gaps
  condition: known_gaps
  severity: info
  summary: one cluster has or had records that the other lacks
  remedy: >-
    Save the records that still exist with `causeway gaps export FILE --route ROUTE`, and then run `causeway gaps accept
    --route ROUTE`. Accepted `surplus` records stay on {target}. To delete them instead, run `causeway topics rebuild
    TOPIC --export-stranded FILE --route ROUTE`. If others write to the topic on purpose, declare it `shared`.
  ignorable: true
  cases:
    exported: The command saves them to {file} first.
- code: partition_counts_differ
  condition: config_differs
  severity: info
  summary: the partition counts differ, so keys change their partition when the producers move
  remedy: >-
    If the records have no keys, add `config_differs:TOPIC` to `route.readiness.ignore`. Otherwise delete the topic on
    {target}, create it with the partition count of {source}, and run `causeway topics rebuild TOPIC --route ROUTE`.
  ignorable: true
  in:
    failover:
      remedy: >-
        To keep the order of each key, let the consumers catch up on {target} before the producers start. A compacted
        topic keeps the old value of a key in its old partition.
- code: fewer_replicas
  condition: config_differs
  severity: info
  summary: topics have fewer replicas on {target} than on {source}
  remedy: >-
    Add replicas on {target} with `kafka-reassign-partitions.sh`, after adding brokers if it has too few. If fewer replicas are
    intended, add `config_differs:TOPIC` to `route.readiness.ignore`.
  ignorable: true
- code: log_starts_not_compared
  condition: inventory_incomplete
  severity: info
  summary: "{target} has deleted records that {source} still has, and it is unknown whether they had expired"
  remedy: >-
    If the message names an ACL, grant it. The comparison sends DescribeConfigs, and DescribeLogDirs for a topic with
    `retention.bytes`. If {target} does not offer these requests, add `inventory_incomplete:PATTERN` to
    `route.readiness.ignore`.
  ignorable: true
- code: keys_differ
  condition: keys_differ
  severity: info
  summary: keys of a compacted topic have other latest values on {target} than on {source}
  remedy: >-
    Copy the topic again with `causeway topics rebuild TOPIC --route ROUTE`, or write those keys again on {source}. If a
    policy in `route.on` has skipped their records, remove the cause first, or the mirror skips them again.
  ignorable: true
  in:
    failover:
      remedy: >-
        Applications may find deleted keys and old values. Write or delete those keys again on {target}.
- code: keys_not_compared
  condition: keys_differ
  severity: info
  summary: keys of a compacted topic may differ, and have not been compared yet
  remedy: >-
    Wait for the comparison, whose progress `causeway status` shows. If it cannot finish, correct the reported error, or
    copy the topic again with `causeway topics rebuild TOPIC --route ROUTE`. Both need `Read` on {target}. Without it,
    add `keys_differ:PATTERN` to `route.readiness.ignore`.
  ignorable: true
  in:
    failover:
      remedy: >-
        Applications may find deleted keys and old values. Write or delete those keys again on {target}.
- code: stranded_unknown
  condition: stranded_records
  severity: info
  summary: "{source} cannot be read, so it may have records that {target} lacks"
  remedy: >-
    When {source} is reachable, save these records with `causeway gaps export FILE --route ROUTE`.
  records: true
- code: rebuild_interrupted
  condition: topic_not_mirrored
  severity: warning
  summary: a rebuild has ended early, so topics are not mirrored
  remedy: >-
    Run `causeway topics rebuild TOPIC --route ROUTE` again.
  records: true
- code: rebuild_incomplete
  condition: lagging
  severity: info
  summary: topics are being rebuilt, so their copy on {target} is incomplete
  remedy: >-
    Wait until the copy has caught up.
  records: true
  in:
    failover:
      remedy: >-
        Applications find only the records that were copied so far, and groups may have no committed offsets in these
        topics. The other records stay on {source}.

# Halted partitions. A halted partition is retried every 10 seconds, and at once with `causeway partitions retry`.
- code: acl_missing
  condition: partition_halted
  severity: error
  summary: halted, because an ACL is missing
  remedy: >-
    Grant the ACL that the message names. `causeway check` lists all missing ACLs.
  state: halted
  records: true
  errors: [TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED]
- code: record_too_large
  condition: partition_halted
  severity: error
  summary: halted, because a record is too large for {target}
  remedy: >-
    Raise the limit that the message names, or set `route.on.oversized`.
  state: halted
  records: true
  errors: [MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE, REQUEST_TOO_LARGE]
- code: record_rejected
  condition: partition_halted
  severity: error
  summary: halted, because {target} rejects a record
  remedy: >-
    Change the target topic config that the message names, or choose a policy in `route.on`.
  state: halted
  records: true
  errors: [INVALID_TIMESTAMP, INVALID_RECORD]
- code: batch_corrupt
  condition: partition_halted
  severity: error
  summary: halted, because a source batch cannot be read
  remedy: >-
    Repair the source partition, or skip the batch with
    `causeway partitions reset --topic TOPIC --partition N --to POSITION --route ROUTE`.
  state: halted
  records: true
  errors: [CORRUPT_BATCH, CORRUPT_MESSAGE, MEMORY_LIMIT]
- code: source_truncated
  condition: data_loss
  severity: error
  summary: halted, because {source} deleted records before they were copied
  remedy: >-
    The records are lost. Continue with the command in the message.
  state: halted
  records: true
  errors: [OFFSET_OUT_OF_RANGE]
- code: source_diverged
  condition: data_loss
  severity: error
  summary: halted, because {source} has lost records that were already copied
  remedy: >-
    To keep the lost records on {target}, continue with the reset command in the message. To save them and make the
    clusters equal, run `causeway topics rebuild TOPIC --export-stranded FILE --route ROUTE` instead.
  state: halted
  records: true
  errors: [DIVERGING_EPOCH]
- code: source_topic_recreated
  condition: data_loss
  severity: error
  summary: halted, because the source topic was deleted or recreated
  remedy: >-
    Copy the new topic with `causeway partitions reset --topic TOPIC --partition N --to earliest --route ROUTE`, or
    remove the topic from the route with `causeway topics remove TOPIC --route ROUTE`.
  state: halted
  records: true
  errors: [TOPIC_RECREATED]
- code: target_lost_records
  condition: data_loss
  severity: error
  summary: halted, because {target} has lost records
  remedy: >-
    Copy the records again with `causeway partitions reset --topic TOPIC --to target --route ROUTE`. If that is rejected,
    run `causeway topics rebuild TOPIC --route ROUTE`.
  state: halted
  records: true
  errors: [TARGET_LOST, TARGET_CHANGED]
- code: foreign_writer
  condition: partition_halted
  severity: error
  summary: halted, because another producer writes to the target partition
  remedy: >-
    Stop the other producer, or allow it in `route.on`.
  state: halted
  records: true
  errors: [FOREIGN_WRITER]
- code: checkpoint_missing
  condition: partition_halted
  severity: error
  summary: halted, because the checkpoint is missing
  remedy: >-
    Check that the process has the same `--state` and `--name` as before, and that no other deployment copies the topic.
    If the state is lost, restore a backup. Without one, run `causeway partitions reset --topic TOPIC --to target
    --route ROUTE`.
  state: halted
  records: true
- code: checkpoint_unusable
  condition: partition_halted
  severity: error
  summary: halted, because the checkpoint cannot be used
  remedy: >-
    Follow the message. `causeway partitions reset --topic TOPIC --partition N --to POSITION --route ROUTE` replaces the
    checkpoint.
  state: halted
  records: true
  errors: [INVALID_PRODUCER_EPOCH, LAST_BATCH_MISSING]
- code: same_cluster
  condition: partition_halted
  severity: error
  summary: halted, because the source and target addresses lead to the same cluster
  remedy: >-
    Both addresses lead to one cluster, so the topic would be mirrored onto itself. Correct the bootstrap servers of
    {target} or {source}, and restart the process. To mirror within one cluster, rename the topics with
    `route.topics.rules`.
  state: halted
  records: true
- code: replication_loop
  condition: partition_halted
  severity: error
  summary: halted, because the topic would be mirrored in a loop
  remedy: >-
    Exclude the topic from one of the routes, or give its copy another name.
  state: halted
  records: true
- code: route_conflict
  condition: partition_halted
  severity: error
  summary: halted, because of a conflict with another route
  remedy: >-
    Change one of the routes as the message says.
  state: halted
  records: true
  in:
    cutover:
      summary: topics were failed back, so they belong to the direction from {target} to {source}
      remedy: >-
        Select the topics of only one direction with `--topics`.
- code: topic_not_allowed
  condition: partition_halted
  severity: error
  summary: halted, because the configuration does not allow the topic
  remedy: >-
    If you want the topic, change the key that the message names in the file of every process, and send SIGHUP.
    Otherwise remove it with `causeway topics remove TOPIC --route ROUTE`.
  state: halted
  records: true
  in:
    cutover:
      summary: the configuration no longer allows mirroring the topics
      remedy: >-
        Correct the configuration, or select the other topics with `--topics`.
- code: configuration_invalid
  condition: partition_halted
  severity: error
  summary: halted, because the configuration or the topic's copy is unsuitable
  remedy: >-
    Correct the setting, or create or change the topic, as the message says.
  state: halted
  records: true
  errors: [UNSUPPORTED_FOR_MESSAGE_FORMAT, UNSUPPORTED_COMPRESSION_TYPE, INVALID_TOPIC_EXCEPTION]
- code: partition_halted
  condition: partition_halted
  severity: error
  summary: halted, because of an error
  remedy: >-
    Fix the cause that the message names. `causeway partitions list --filter halted` shows each partition.
  state: halted
  records: true
  in:
    cutover:
      summary: partitions are halted

# Records that are not being copied.
- code: leader_outdated
  condition: misconfigured
  severity: warning
  summary: the leader has an older configuration than the route
  remedy: >-
    Give the leader the new file, and reload or restart it. To return to the old configuration, send SIGHUP to the leader
    with its old file.
  records: true
- code: fingerprint_mismatch
  condition: misconfigured
  severity: warning
  summary: partitions wait for a process to get the configuration of the route
  remedy: >-
    Give all processes the same file, and reload or restart them. The partitions then start by themselves.
  state: starting
  records: true
- code: awaiting_restore
  condition: state_unavailable
  severity: warning
  summary: the route waits for a restore
  remedy: >-
    Run `causeway restore FILE`. To start without a backup, restart the processes without `--await-restore`.
  state: degraded
  records: true
  explains: [topics_unknown, nothing_mirrored]
- code: topic_missing
  condition: topic_not_mirrored
  severity: error
  summary: a configured topic is not mirrored
  remedy: >-
    Correct the cause that the message names. If {source} does not list the topic, correct its name, create it, or grant
    Describe on it to the principal of the mirror.
  records: true
  explains: [nothing_mirrored]
  in:
    failback:
      summary: "{target} lacks topics, so they are not copied"
      remedy: >-
        Do nothing, unless applications need the topics. Their records on {source} are kept.
- code: discovery_failed
  condition: cluster_degraded
  severity: warning
  summary: topic discovery fails
  remedy: >-
    Fix the cause that the message names. New topics and partitions are not mirrored until then.
  state: degraded
  records: true
  explains: [topics_unknown, nothing_mirrored]
- code: target_may_lack_records
  condition: data_loss
  severity: error
  grace: true
  summary: "{target} appears to have lost records"
  remedy: >-
    The worker is checking {target}, and halts the partition if the loss is confirmed.
  state: degraded
  records: true
- code: target_deleted_records
  condition: data_loss
  severity: error
  summary: "{target} has deleted records that {source} retains"
  remedy: >-
    Copy the topic again with `causeway topics rebuild TOPIC --route ROUTE`, or accept the loss with `causeway gaps accept
    --topics TOPIC --route ROUTE`. After a cutover, save the records first with `causeway gaps export FILE --route ROUTE`.
  records: true
  in:
    failover:
      remedy: >-
        When {source} returns, save the records with `causeway gaps export FILE --route ROUTE`.
- code: source_failing
  condition: cluster_degraded
  severity: error
  grace: true
  summary: requests to {source} fail
  remedy: >-
    If this lasts over a minute, repair {source} as the error suggests. Mirroring resumes by itself. If it cannot be repaired, run
    `causeway failover --to TARGET --accept source_reachable --route ROUTE`.
  state: degraded
  records: true
- code: target_failing
  condition: cluster_degraded
  severity: error
  grace: true
  summary: requests to {target} fail
  remedy: >-
    Repair {target} as the error in the message suggests. Mirroring resumes by itself.
  state: degraded
  records: true
- code: min_isr_unknown
  condition: status_unknown
  severity: warning
  summary: under-replicated partitions may be below min.insync.replicas
  remedy: >-
    Restore the brokers that the message names, or correct the error that keeps the mirror from reading the config.
- code: transaction_stalled
  condition: open_transaction
  severity: warning
  summary: an open transaction holds back records
  remedy: >-
    Let its producer commit or abort. End a hanging transaction with `kafka-transactions.sh abort` (KIP-664). If long
    transactions are normal, raise `route.transaction_stall_timeout`.
  state: degraded
  records: true
- code: target_transaction_open
  condition: open_transaction
  severity: warning
  summary: an open transaction on {target} hides mirrored records
  remedy: >-
    Let its producer commit or abort it, or end a hanging transaction with the command in the message (KIP-664). Then
    compare the clusters with `causeway verify`.
  records: true
- code: config_conflict
  condition: misconfigured
  severity: warning
  summary: a config of the target topic puts records at risk
  remedy: >-
    Change the config that the message names. `causeway sync plan` lists all differences.
  state: degraded
  records: true
- code: source_topic_deleted
  condition: topic_not_mirrored
  severity: info
  summary: the source topic was deleted
  remedy: >-
    The copy stays, and the topic leaves the route when its fetched records are copied. If topic discovery is off, or
    `route.on.deleted` is `halt`, run `causeway topics remove TOPIC --route ROUTE`.
  state: stopped
  records: true
- code: route_paused
  condition: paused
  severity: warning
  summary: paused by an operator
  remedy: >-
    Run `causeway routes resume ROUTE`. Records that {source} deletes during the pause are never copied.
  state: paused
  records: true
  explains: [partition_paused]
  in:
    promote:
      summary: the route is paused, and has records that are not mirrored
- code: partition_paused
  condition: paused
  severity: warning
  summary: partitions are paused
  remedy: >-
    Run `causeway topics resume TOPIC --route ROUTE` or
    `causeway partitions resume --topic TOPIC --partition N --route ROUTE`.
  state: paused
  in:
    promote:
      summary: paused partitions have records that are not mirrored
- code: configuration_differs
  condition: misconfigured
  severity: warning
  summary: the processes have different configurations
  remedy: >-
    Give all processes the same file, and reload or restart them.
- code: patterns_differ
  condition: misconfigured
  severity: warning
  summary: another process may select topics that are not mirrored
  remedy: >-
    Give all processes the same patterns, and reload or restart them. Only the patterns of the leader select topics.
  records: true
- code: topic_pattern_suspicious
  condition: misconfigured
  severity: warning
  summary: a topic pattern or setting has no effect, or matches unintended topics
  remedy: >-
    Correct it or remove it, or grant Describe on the topics to the principal of the mirror.
- code: topic_stopped
  condition: misconfigured
  severity: warning
  summary: the configuration names topics that are no longer mirrored
  remedy: >-
    If you have removed them on purpose, also remove them from the setting that the message names. If that was a mistake, run
    `causeway topics add TOPIC --route ROUTE`.
- code: spill_failed
  condition: maintenance_needed
  severity: warning
  summary: the spill files cannot be used
  remedy: >-
    Correct the error that the message names. The worker retries by itself. Until then, new records are only on {source},
    so raise its retention if necessary.
- code: spill_full
  condition: maintenance_needed
  severity: warning
  summary: the spill space is full, so new records are only on {source}
  remedy: >-
    If the message names a limit, raise it in `worker.spill` and restart the process. Otherwise enlarge the disk of
    `worker.spill.dir`. Never delete spill files. Until then, or until {target} is back, raise the retention on {source}.

# Facts that are not known yet, or no longer.
- code: route_starting
  condition: status_unknown
  severity: warning
  summary: the route is starting
  remedy: >-
    Wait. If this lasts, read the log of the process.
  state: starting
  records: true
  explains: [topics_unknown, inventory_unknown, schemas_not_compared, nothing_mirrored,
    clusters_not_compared]
- code: source_unknown
  condition: status_unknown
  severity: warning
  summary: waiting for {source} to respond
  remedy: >-
    Wait. If this lasts, run `causeway check`.
  state: starting
  records: true
- code: target_unknown
  condition: status_unknown
  severity: warning
  summary: waiting for {target} to respond
  remedy: >-
    Wait. If this lasts, run `causeway check`.
  state: starting
  records: true
  explains: [clusters_not_compared]
- code: partial_view
  condition: status_unknown
  severity: warning
  summary: this status covers only this process, because no leader has responded
  remedy: >-
    Wait. The status is complete again when a leader responds.
  state: degraded
  records: true
  explains: [topics_unknown, inventory_unknown, schemas_not_compared, nothing_mirrored,
    clusters_not_compared]
- code: topics_unknown
  condition: status_unknown
  severity: warning
  summary: the topics of {source} have not been listed
  remedy: >-
    Wait. If this lasts, run `causeway check`.
  state: starting
  records: true
  explains: [nothing_mirrored]
  in:
    failback:
      summary: the topics that were created on {target} are unknown
    retire:
      summary: the list of the topics that exist only on {source} may be incomplete
      remedy: >-
        Before you delete the data of {source}, check that {target} has every topic that is needed.
- code: promotions_unknown
  condition: status_unknown
  severity: warning
  summary: the promoted topics have not been read
  remedy: >-
    Wait. If this lasts, repair the checkpoint store; the log of the leader has the error.
  state: starting
  records: true
  explains: [clusters_not_compared]
- code: routes_unknown
  condition: misconfigured
  severity: warning
  summary: the list of routes may be incomplete
  remedy: >-
    Give every process the same routes, or repair the stored state, as the message says.
  in:
    cutover:
      summary: the topics of another route are unknown
      remedy: >-
        Wait.
- code: nothing_mirrored
  condition: topic_not_mirrored
  severity: warning
  summary: no partition is mirrored
  remedy: >-
    Select topics with `--topics` or `causeway topics add TOPIC --route ROUTE`. `causeway topics list --excluded` shows
    why a topic is skipped.
  records: true
- code: partition_unknown
  condition: status_unknown
  severity: warning
  summary: partitions have no recent report
  remedy: >-
    Wait. If this lasts, check the worker with `causeway workers list`.
  state: degraded
  records: true
- code: partition_padding
  condition: lagging
  severity: warning
  summary: target partitions are being padded to reach the offsets of {source}
  remedy: >-
    Wait. Until copying starts, the topic on {target} has temporary records that only use up offsets (filler records),
    and may have temporary configs. If you stop mirroring the topic earlier, delete it there.
  state: padding
  records: true
  in:
    promote:
      remedy: >-
        `causeway status` shows the progress.
- code: partition_draining
  condition: status_unknown
  severity: warning
  summary: partitions are stopping, to move or to restart
  remedy: >-
    Wait. A move or a restart takes about a second.
  state: draining
  records: true
- code: partition_not_started
  condition: status_unknown
  severity: warning
  summary: partitions are starting
  remedy: >-
    Wait. If this lasts, correct the error that `causeway partitions list --filter starting` shows.
  state: starting
  records: true
- code: inventory_unknown
  condition: status_unknown
  severity: warning
  summary: groups, configs or ACLs have not been synced or compared recently
  remedy: >-
    Wait. If this lasts, run `causeway groups list`, and search the log of the leader for `failed to read the
    inventory`.
  state: starting
- code: unknown_code
  condition: misconfigured
  severity: error
  summary: a worker reports a condition that this process does not know
  remedy: >-
    Run the same release on all processes, and read the message.
  state: degraded
  records: true

# Features beside the data path.
- code: group_sync_failed
  condition: sync_failed
  severity: warning
  summary: consumer groups cannot be synced
  remedy: >-
    `causeway groups list` shows the reason for each group.
- code: group_on_both_clusters
  condition: group_on_both_clusters
  severity: warning
  summary: consumer groups run on both clusters, so each mirrored record is processed twice
  remedy: >-
    Stop the named consumers. A member that has crashed expires after its session timeout. If each site needs its own
    consumers, add the group to `route.sync.groups.exclude`.
  ignorable: true
  in:
    cutover:
      summary: consumer groups still run on {source}, and would process the records of {target} a second time
      remedy: >-
        Stop the consumers on {source}. A member that has crashed expires after its session timeout, by default 45 seconds.
- code: sync_failed
  condition: sync_failed
  severity: warning
  summary: topic configs or ACLs cannot be synced
  remedy: >-
    `causeway sync plan` shows the reason.
  in:
    cutover:
      summary: the changes of topic configs and ACLs cannot be listed
    failover:
      summary: the topic configs and the ACLs could not be compared
      remedy: >-
        If they were changed on {source} in the last minutes, repeat those changes on {target}.
- code: state_foreign_record
  condition: maintenance_needed
  severity: warning
  summary: another program writes to the state topic
  remedy: >-
    Stop that program, and produce a tombstone for the key that the message names. The record is ignored until then.
- code: state_not_compacted
  condition: maintenance_needed
  severity: warning
  summary: the log cleaner does not compact the state topic
  remedy: >-
    Read `log-cleaner.log` on the broker that leads the state topic, and restart the broker if its cleaner thread has died.
    Check that `log.cleaner.enable` is true.
- code: state_not_durable
  condition: maintenance_needed
  severity: warning
  summary: a broker failure can lose records of the state topic
  remedy: >-
    Change the topic as the message says. If fewer replicas are intended, set `coordination.kafka.replication_factor`.
- code: memory_exhausted
  condition: maintenance_needed
  severity: warning
  summary: the process needs more memory than worker.memory, and spends CPU time on garbage collection
  remedy: >-
    Raise `worker.memory` and the memory limit of the container, or add processes.
- code: certificate_expiring
  condition: maintenance_needed
  severity: warning
  summary: a client certificate has expired or expires soon
  remedy: >-
    Renew the certificate. The process reads the new file without a restart. The warning begins 14 days before the
    expiry, or in the last quarter of the validity period if that is later.
- code: state_on_source
  condition: failover_blocked
  severity: info
  summary: the route's state is at the site of {source}, so a failover is impossible if that site is lost
  remedy: >-
    Keep the state at a third site: move ZooKeeper and set `coordination.zookeeper_site`, or move the state with
    `causeway state migrate --from FILE --to FILE`. To accept the risk, add `failover_blocked` to `route.readiness.ignore`.
  ignorable: true
- code: state_on_target
  condition: failover_blocked
  severity: info
  summary: the route will be not ready, because its state is at the site of {target}, and no failover is possible if that site is lost
  remedy: >-
    Continue if the clients stay there only briefly. Otherwise keep the state at a third site.
- code: zookeeper_site_unknown
  condition: failover_blocked
  severity: info
  summary: a failover needs ZooKeeper, whose site is not declared
  remedy: >-
    Set `coordination.zookeeper_site` (the option `-zookeeperSite`) to the name of the cluster at whose site the ensemble
    runs, or to `independent` if it survives the loss of either site. Then restart the controllers.
  ignorable: true
- code: checkpoint_site_unknown
  condition: failover_blocked
  severity: info
  summary: a failover needs the checkpoints, which are in another ZooKeeper than `coordination.zookeeper_site` describes
  remedy: >-
    Move them to `coordination.zookeeper` with `causeway state migrate --from FILE --to FILE`. If their ensemble survives the
    loss of either site, you can add `failover_blocked` to `route.readiness.ignore` instead.
  ignorable: true
- code: clusters_not_compared
  condition: status_unknown
  severity: info
  summary: the logs of the clusters have not been compared recently
  remedy: >-
    Wait. If this lasts, `causeway failover --to TARGET --dry-run --route ROUTE` shows what cannot be read.
- code: failover_blocked
  condition: failover_blocked
  severity: info
  summary: the failover command would be refused, or would wait
  remedy: >-
    Follow the message. `causeway failover --to TARGET --dry-run` lists all blockers.
  in:
    failover:
      summary: the target topics are unknown
      remedy: >-
        Give the controller the topic mapping file.
- code: gateway_holding
  condition: gateway_not_ready
  severity: warning
  summary: gateways have not confirmed that they have resumed their clients, so the clients may still be paused
  remedy: >-
    Repair the gateway's connection to the API, or restart it with the URLs of all processes in `--api`. If it is
    stopped permanently, delete its `--state`, and run `causeway gateways remove ID --route ROUTE`.
- code: gateway_unresponsive
  condition: gateway_not_ready
  severity: info
  summary: gateways do not report to the leader, so their clients cannot be moved
  remedy: >-
    Start the gateway, or repair its disk or its connection to the API. Otherwise stop it, delete its `--state`, and run
    `causeway gateways remove ID --route ROUTE`. The records that a running gateway forwards after a cutover stay on the
    old cluster.
  cases:
    pausing: >-
      The gateway is running, and may be waiting for the response of a broker. Check that all brokers of {source} respond,
      and read the gateway's log. Run the command again if it has timed out.
  in:
    cutover:
      summary: gateways do not respond to the leader, so their clients cannot be moved
- code: gateway_misconfigured
  condition: gateway_not_ready
  severity: info
  summary: gateways cannot move their clients to the standby
  remedy: >-
    Follow the message. `--upstream` must lead to the route's configured source, and `--target-upstream` to its target.
    Otherwise the clients of these gateways fail or stay on the old cluster. To remove a gateway, stop it and run
    `causeway gateways remove ID --route ROUTE`.
- code: clients_held
  condition: cutover_in_progress
  severity: info
  summary: the gateways have paused their clients for a cutover
  remedy: >-
    Wait. `causeway cutovers list` shows the cutover, and `causeway cutovers cancel ID --route ROUTE` ends it unless the
    clients have begun to move.
- code: cutover_in_progress
  condition: cutover_in_progress
  severity: info
  summary: a cutover is running
  remedy: >-
    Wait for it, or end it with `causeway cutovers cancel ID --route ROUTE`.
  in:
    cancel:
      summary: the cutover has made changes, so it cannot be canceled
      remedy: >-
        Let it finish. `causeway cutovers undo --route ROUTE` ends a promotion.

# Schema sync.
- code: target_registry_unreachable
  condition: sync_failed
  severity: warning
  summary: the schema registry of {target} cannot be read
  remedy: >-
    Restore the registry, or correct `schema_registry` of that cluster; `causeway check` tests it. Records are still
    mirrored, but consumers on {target} cannot read those whose schemas are not copied.
- code: source_registry_unreachable
  condition: sync_failed
  severity: warning
  summary: the schema registry of {source} cannot be read
  remedy: >-
    Restore the registry, or correct `schema_registry` of that cluster; `causeway check` tests it. Records are still
    mirrored, but new schemas are not. A failover does not need this registry, but consumers then get errors for the schemas
    that were not copied.
- code: schema_ids_not_reserved
  condition: sync_failed
  severity: warning
  summary: a schema registry has no range of IDs of its own, so it gets no schemas
  remedy: >-
    Correct the error; the leader retries. The credentials must be allowed to change the mode of a subject. Until then, do not
    let producers register schemas there, because consumers could decode records with a wrong schema. For a registry
    without IMPORT mode, see docs/guides/schema-registry.md#a-registry-without-import-mode.
- code: registry_lacks_schemas
  condition: sync_failed
  severity: warning
  summary: the active schema registry lacks the schemas of older records
  remedy: >-
    Check the URL in the message. If the registry has lost its data, restore it, or move the clients back so that the
    sync copies the schemas again. If no record needs them, import a placeholder with the ID in the message.
- code: schemas_never_synced
  condition: schema_differs
  severity: info
  summary: topics have moved before any schema sync
  remedy: >-
    If older records need schemas, move the clients back to the other cluster, so that the sync copies them. If you
    import them yourself, or no record needs them, add `schema_differs` to `route.readiness.ignore`.
  ignorable: true
- code: wrong_source_registry
  condition: schemas_not_synced
  severity: info
  summary: the schema registry of {source} has no subject for the mirrored topics, although they seem to use schemas
  remedy: >-
    Check that `schema_registry.url` of {source} names the registry and the context of the producers, and that the credentials
    may read their subjects. If the records use no schemas, add `schemas_not_synced` to `route.readiness.ignore`.
  ignorable: true
- code: target_registry_not_writable
  condition: schema_differs
  severity: info
  summary: producers cannot register schemas in the registry of {target}, and no cutover changes that
  remedy: >-
    Schema sync does not need that mode. Send `PUT /mode` with `{"mode":"READWRITE"}` to the registry before producers use it.
    If they never register schemas, add `schema_differs` to `route.readiness.ignore`.
  ignorable: true
- code: schema_conflict
  condition: schemas_not_synced
  severity: error
  summary: consumers on {target} can decode wrong values, because its registry has other schemas under the same IDs
  remedy: >-
    Give the copy a context of its own: add `/contexts/.NAME` to `schema_registry.url` of {target}, and to the URL that the
    clients of these topics use there. If no record uses the subject, add it to `route.sync.schemas.exclude`.
- code: schema_import_changed
  condition: schemas_not_synced
  severity: info
  summary: consumers on {target} may fail to decode records, because its registry has changed imported schemas
  remedy: >-
    Use a registry that keeps the IDs, the versions and the schemas of imports.
  ignorable: true
- code: schema_import_failed
  condition: schemas_not_synced
  severity: info
  summary: consumers on {target} may fail to decode records, because schemas cannot be imported into its registry
  remedy: >-
    Correct the cause that `causeway schemas list` shows. The sync retries a rejected import every 5 minutes, and before a
    promote. If no record needs the subject, add it to `route.sync.schemas.exclude`.
  ignorable: true
- code: schemas_not_compared
  condition: schemas_not_synced
  severity: info
  summary: the schemas have not been compared recently, so {target} may lack some
  remedy: >-
    The leader compares them every few seconds. If that fails, `causeway schemas list` shows the error.
  ignorable: true
- code: schema_not_on_target
  condition: schemas_not_synced
  severity: info
  summary: consumers on {target} may fail to decode records, because schemas are not copied to its registry yet
  remedy: >-
    `causeway schemas list` shows the progress. A failover ends the copy.
  ignorable: true
- code: target_registry_missing
  condition: schemas_not_synced
  severity: info
  summary: "{source} has a schema registry, but {target} has none"
  remedy: >-
    Set `schema_registry` for both clusters (`--source-registry`, `--target-registry`). If the schemas are copied in
    another way, add `schemas_not_synced` to `route.readiness.ignore`.
  ignorable: true
- code: schema_not_selected
  condition: schema_differs
  severity: info
  summary: topics use RecordNameStrategy, so the sample may have missed a rare record type
  remedy: >-
    `causeway schemas list --state not_selected` shows the subjects that are not copied. Add those that the topics use to
    `route.sync.schemas.include`, and the others to `route.sync.schemas.exclude`.
  ignorable: true
- code: schema_relocated
  condition: schema_differs
  severity: info
  summary: schemas have their ID on {target}, but another version or subject
  remedy: >-
    Consumers can read the records. A producer with `auto.register.schemas=false` does not find a schema in another subject, so
    register it there. If no application depends on these subjects and their version numbers, add
    `schema_differs` to `route.readiness.ignore`.
  ignorable: true
- code: schema_differs
  condition: schema_differs
  severity: info
  summary: settings, metadata, rules or deletions of subjects differ on {target}
  remedy: >-
    `causeway schemas list` shows the difference. Correct it on {target}. If no application depends on it, add
    `schema_differs:SUBJECT` to `route.readiness.ignore`. Applications that need the rules of a schema, for example to
    encrypt fields, need a registry that keeps them.
  ignorable: true

# Items of the inventory that a failover would not cover. They do not make a route unhealthy.
- code: inventory_incomplete
  condition: inventory_incomplete
  severity: info
  summary: some groups, configs or ACLs cannot be read
  remedy: >-
    If the message names an ACL or an option, add it. Otherwise add the item to `route.readiness.ignore`. A new topic is read
    within seconds.
  ignorable: true
- code: group_not_selected
  condition: group_not_selected
  severity: info
  summary: consumer groups are not synced, and would have no offsets on {target}
  remedy: >-
    Select them with `route.sync.groups.include` (`--groups`). If they stay at their site, add them to
    `route.sync.groups.exclude`.
  ignorable: true
# It does not limit the readiness, but it refuses a promote.
# All applications are stopped for it, so a forgotten one looks like a group that was used once.
- code: idle_group_not_selected
  condition: group_not_selected
  severity: info
  summary: consumer groups without members are not synced, and would have no offsets on {target}
  remedy: >-
    If applications use them, select them with `route.sync.groups.include` (`--groups`). Otherwise delete them, or add them to
    `route.sync.groups.exclude`.
  ignorable: true
- code: group_not_synced
  condition: group_skips_records
  severity: info
  summary: the offsets of consumer groups cannot be translated, so the groups may skip records
  remedy: >-
    `causeway groups describe GROUP` shows the reason for each partition.
  ignorable: true
  in:
    cutover:
      summary: consumer groups cannot be synced
      remedy: >-
        `causeway groups describe GROUP` shows the cause.
- code: group_skips_records
  condition: group_skips_records
  severity: info
  summary: consumer groups would skip records on {target}
  remedy: >-
    `causeway groups describe GROUP` shows the cause. Replace an offset that another client has committed on {target}
    with `causeway groups sync GROUP --force --topics TOPIC --route ROUTE`. Let the group read a known gap, or run
    `causeway gaps accept --route ROUTE`.
  ignorable: true
  cases:
    members: >-
      Stop the members of the group on {target}, also those that read other topics, because Kafka rejects the synced
      offsets while a group has members. A member that has crashed expires after its session timeout.
    target_offset: >-
      Replace the offset on {target} with `causeway groups sync GROUP --force --topics TOPIC --route ROUTE`.
    used_on_target: >-
      If the application's use of {target} was only a trial, stop its consumers, and run `causeway groups sync GROUP
      --force --topics TOPIC --route ROUTE` before you start the application.
- code: topic_on_both_clusters
  condition: topic_not_mirrored
  severity: info
  summary: topics are not mirrored, because on the other cluster they have or have had records that are not known to be a copy
  remedy: >-
    Add such a topic to `route.topics.exclude`. To copy it, give it a `rename` or `shared: true` in `route.topics.rules`.
    If the other cluster's topic is unused, delete or recreate it. If it is the copy of an earlier mirror, stop that mirror, set
    `route.start` to `target` or `group:NAME`, and confirm each remaining topic with
    `causeway topics add TOPIC --existing-copy --route ROUTE`.
  ignorable: true
- code: topic_not_mirrored
  condition: topic_not_mirrored
  severity: info
  summary: topics match the route's patterns, but neither direction mirrors them
  remedy: >-
    Run `causeway topics add TOPIC --route ROUTE`, or add the topic to `route.topics.exclude`. The copy follows the records
    that the other cluster already has in the topic.
  ignorable: true
- code: internal_topics_renamed
  condition: dependency_not_mirrored
  severity: info
  summary: the route renames the internal topics of Kafka Streams applications, which would start on {target} without their state
  remedy: >-
    Give each of these topics its own name in `route.topics.rules`, or mirror the application with a route that renames
    nothing.
  ignorable: true
- code: outputs_not_mirrored
  condition: dependency_not_mirrored
  severity: info
  summary: applications keep state or results in topics that this route does not mirror
  remedy: >-
    Select these topics with `route.topics.include` (`--topics`), or add the group or the connector to `route.readiness.ignore`.
    If another route mirrors them, move them to this route, because a commit waits only for the topics of its own route.
  ignorable: true
- code: share_group_not_synced
  condition: group_not_selected
  severity: info
  summary: share groups would have no offsets on {target}
  remedy: >-
    Share groups are not synced. Before the group starts on {target}, set its start offsets there with
    `kafka-share-groups.sh --reset-offsets` (see docs/guides/standby.md#share-groups).
    `share.auto.offset.reset=earliest` also skips no record, but repeats all finished work. Then add the group to
    `route.readiness.ignore`.
  ignorable: true
- code: acl_not_on_target
  condition: acl_not_on_target
  severity: info
  summary: "{target} lacks ACLs that applications have on {source}"
  remedy: >-
    Create the ACLs on {target}, or add them to `route.readiness.ignore`. `route.sync.acls.enabled` (`--sync-acls`)
    copies the ACLs of topics, groups and transactional IDs. Of the ACLs on the cluster, it copies only
    `IdempotentWrite`.
  ignorable: true
- code: revoked_access_remains
  condition: acl_not_on_target
  severity: info
  summary: "{target} allows access to mirrored topics that {source} does not allow"
  remedy: >-
    If the access is intended, grant it on {source} too, or add the ACLs to `route.readiness.ignore`. If it was revoked,
    delete the ACLs on {target} with `kafka-acls.sh`. Causeway has not created them, so it does not delete them.
  ignorable: true
- code: acl_deleted_repeatedly
  condition: acl_not_on_target
  severity: info
  summary: another tool keeps deleting synced ACLs on {target}, and nothing restores them after a cutover
  remedy: >-
    A tool that manages the ACLs of {target}, such as Strimzi's User Operator, deletes the ACLs that it has not created.
    Declare them in that tool, also those that `causeway sync plan` lists as `withheld`, or make it ignore their
    principals. This condition ends 10 minutes after the last deletion.
  ignorable: true
- code: access_denied_on_target
  condition: acl_not_on_target
  severity: info
  summary: DENY ACLs on {target} override access that {source} allows
  remedy: >-
    Delete the DENY ACLs on {target}, or add them to `route.readiness.ignore`. A failover does not delete them.
  ignorable: true
- code: scram_user_missing
  condition: scram_user_missing
  severity: info
  summary: "{target} lacks SCRAM credentials"
  remedy: >-
    Kafka does not reveal passwords, so create the credentials on {target} with `kafka-configs.sh`, or add the users to
    `route.readiness.ignore`.
  ignorable: true
- code: offsets_differ
  condition: offsets_differ
  severity: info
  summary: offsets differ, or are not known to be identical
  remedy: >-
    Applications that store offsets outside Kafka must translate them with `causeway offsets translate --topic TOPIC
    --partition N --offset OFFSET`.
  ignorable: true
  in:
    cutover:
      summary: the offsets of records differ between {source} and {target}
      remedy: >-
        Applications that store offsets outside Kafka must translate them with `causeway offsets translate --topic TOPIC
        --partition N --offset OFFSET`. `route.preserve_offsets` keeps the offsets identical.
    failback:
      # A plan replaces a warning with a later one that has the same summary. `promote --reverse` must keep both.
      summary: records get different offsets on {source} and {target}
      remedy: >-
        Group sync translates the offsets. Afterwards, `causeway topics rebuild TOPIC --route ROUTE` makes them identical.
    undo:
      remedy: >-
        Group sync translates the offsets. To keep identical offsets, run `causeway failback --route ROUTE` and
        `causeway promote --reverse --to SOURCE --route ROUTE` instead.
  cases:
    switch: >-
      Running consumers could skip records. Set `route.preserve_offsets: true` (`--preserve-offsets`), and run `causeway
      topics rebuild TOPIC --route ROUTE` and `causeway wait --route ROUTE`. Or stop the clients and the gateways, and
      run `causeway gateways remove ID --route ROUTE` if a gateway stays listed.
    forced_switch: >-
      Running consumers can skip records, even group members. Stop them before the failover, and start them afterwards.
      Translate an offset that is stored outside Kafka with `causeway offsets translate --topic TOPIC --partition N
      --offset OFFSET`.
    later_switch: >-
      The running clients of gateways cannot move back to {source} while the offsets differ. After the failback, make sure
      that the mirror runs with `route.preserve_offsets: true` (`--preserve-offsets`), and run
      `causeway topics rebuild TOPIC --route ROUTE`.
- code: outputs_unknown
  condition: application_state
  severity: info
  summary: the output topics of applications are not known, so a failover may lose their results
  remedy: >-
    List the topics in `route.sync.groups.outputs`. If the application writes no other topic, add it to `route.readiness.ignore`.
  ignorable: true
- code: stateful_application
  condition: application_state
  severity: info
  summary: >-
    applications write results to topics; a promote repeats none of their work, but a failover does, so outputs can have
    duplicates and counts can be too high
  remedy: >-
    If the application writes other topics than the listed ones, add them to `route.sync.groups.outputs`.
  ignorable: true
- code: streams_state_invalid
  condition: application_state
  severity: info
  summary: the local state of Kafka Streams applications may not match the changelog topics on the new cluster
  remedy: Delete the local state directory of every instance, at both sites, before you start the application.
- code: connect_cluster
  condition: application_state
  severity: info
  summary: after a failover, the source connectors of Kafka Connect can resume after records that were not mirrored
  remedy: >-
    The report of a failover lists these connectors as `connector_ahead`, with the offsets to rewind them to. A promote
    needs no rewind. After either cutover, change the connectors that are listed as `connector_uses_source`.
  ignorable: true
- code: connector_uses_source
  condition: application_state
  severity: info
  summary: connectors have their own Kafka address, and may still use the old cluster after a promote or a failover
  remedy: >-
    Stop each connector before its workers start on the new cluster. Change the listed config keys there, and then
    resume the connector, as docs/guides/applications.md#repair-source-connectors shows. If the keys are correct on both clusters, add
    `application_state:CONNECTOR` to `route.readiness.ignore`.
  ignorable: true
- code: offset_metadata_dropped
  condition: application_state
  severity: info
  summary: consumer groups store metadata with their offsets, and would start on {target} without it
  remedy: >-
    Make sure that the applications work without it; they may process some records again. With `route.preserve_offsets`,
    a promote copies the metadata. A failover under load may not. If a group does not need it, add
    `application_state:GROUP` to `route.readiness.ignore`.
  ignorable: true
- code: group_repeats_records
  condition: group_repeats_records
  severity: info
  summary: consumer groups would read some records again
  remedy: >-
    Make sure that the applications tolerate duplicates. `causeway groups describe GROUP` shows the reason.
  ignorable: true
  in:
    promote:
      summary: consumer groups would read some records again
      remedy: >-
        Stop the producers, and let the group read to the end on {source}. `causeway groups describe GROUP` shows the
        reason for each partition.
  cases:
    syncing: >-
      Stop the applications, and wait. The offsets are synced when their transactions have ended and the mirror has caught up.
    members: >-
      Stop the members of the group on {target}, also those that read other topics, because Kafka rejects the synced
      offsets while a group has members. A member that has crashed expires after its session timeout.
    target_offset: >-
      Replace the offset on {target} with `causeway groups sync GROUP --force --topics TOPIC --route ROUTE`.
    unread_gap: >-
      Save the records of the gap with `causeway gaps export FILE --route ROUTE`, and then run
      `causeway gaps accept --route ROUTE`. The group then skips the gap, and repeats nothing.
- code: group_reads_other_topics
  condition: dependency_not_mirrored
  severity: info
  summary: consumer groups also read topics that this route does not mirror, or that are copy-only
  remedy: >-
    Give these topics a standby too, or add the groups to `route.readiness.ignore`.
  ignorable: true
- code: fence_unavailable
  condition: maintenance_needed
  severity: info
  summary: a cutover cannot block late writes of a frozen worker
  remedy: >-
    Cutovers still work. Grant the ACL if the message names one, or add `maintenance_needed:fence` to
    `route.readiness.ignore`.
  ignorable: true
  in:
    cutover:
      summary: workers have not confirmed their stop, and could still write to {target}
      remedy: >-
        Make sure that these processes have exited before applications write to {target}.
- code: unclean_election_enabled
  condition: maintenance_needed
  severity: info
  summary: topics on {target} have unclean.leader.election.enable=true
  remedy: >-
    Set the config to `false` on each of these topics. The message has the command for the first one. If you accept that
    {target} can lose copies, add `maintenance_needed:TOPIC` to `route.readiness.ignore`.
  ignorable: true
- code: config_differs
  condition: config_differs
  severity: info
  summary: topic configs differ
  remedy: >-
    Set the configs on the target topic, or in `route.topics.rules`. If a difference is intended, or {target} does not
    allow the value, add the config to `route.sync.configs.exclude`, or the topic to `route.readiness.ignore`.
  ignorable: true
  in:
    cutover:
      summary: topic configs or ACLs are not applied on {target}
      remedy: >-
        Apply them manually. If {target} does not allow a value, make sure that the applications work with its own.
- code: prefix_not_released
  condition: acl_not_on_target
  severity: info
  summary: after the cutover, an ACL does not cover new topics, groups or transactional IDs
  remedy: >-
    If the applications need it, create the ACL on {target}. For topics, wait until no route mirrors topics with that
    prefix, or add the ACL to `route.readiness.ignore`.
  ignorable: true
- code: access_not_checked
  condition: inventory_incomplete
  severity: info
  summary: the access of applications to {target} was not checked
  remedy: >-
    Test that the applications can log in to {target}, and can use their topics and groups there. Then add
    `inventory_incomplete:acls|users|quotas` to `route.readiness.ignore`.
  ignorable: true
- code: client_acl_not_copied
  condition: acl_not_on_target
  severity: info
  summary: "{target} lacks ACLs of principals that may be writing to a topic that is open to all"
  remedy: >-
    No ACL of a mirrored topic names these principals, so a cutover does not copy their ACLs. If a principal writes to a
    mirrored topic, grant it `Write` on that topic on {source}, or create the ACL on {target}. Otherwise add the ACL to
    `route.readiness.ignore`.
  ignorable: true
- code: access_not_restricted
  condition: acl_not_on_target
  severity: info
  summary: "{target} allows access that {source} denies"
  remedy: >-
    Enable an authorizer on {target} and create the DENY ACLs there, or add the items to `route.readiness.ignore`.
  ignorable: true
- code: quota_missing
  condition: config_differs
  severity: info
  summary: "{target} lacks client quotas"
  remedy: >-
    Set the quotas on {target} with `kafka-configs.sh`, or add them to `route.readiness.ignore`.
  ignorable: true
- code: config_held
  condition: config_held
  severity: info
  summary: config changes that delete records are held, so {target} keeps more than {source}
  remedy: >-
    This costs only disk space. If the change is intended and you do not want to wait, run
    `causeway sync apply TOPIC --route ROUTE`, which first shows what it deletes.
  in:
    cutover:
      remedy: >-
        The topics keep more records on {target} than they did on {source}. If the change is intended, run
        `causeway sync apply TOPIC --route ROUTE`, which first shows what it deletes.
- code: copies_not_purged
  condition: maintenance_needed
  severity: info
  summary: the copies of repartition topics are not purged, so they grow without a limit
  remedy: >-
    Add the `application.id` of the Kafka Streams application to `route.sync.groups.include` (`--groups`). If the message
    names an ACL, grant it. A target that does not offer DeleteRecords cannot be purged. A purge stops at a record of
    another producer.
  ignorable: true

# Blockers and warnings that only the plan of a cutover has. A plan also uses some of the codes above.
- code: source_still_written
  condition: clients_active
  severity: warning
  summary: producers still write to {source}
  remedy: >-
    Stop the producers of these partitions.
  in:
    failback:
      remedy: >-
        If the applications have moved, stop these producers; the failback keeps the records of {target}. If the applications
        have stayed on {source}, run `causeway cutovers undo --topics TOPIC --route ROUTE` instead, which keeps the records of
        {source}.
- code: lagging
  condition: lagging
  severity: warning
  summary: partitions are lagging
  remedy: >-
    Wait until the mirror has caught up. If a promotion times out, allow more time, such as
    `causeway promote --reverse --to TARGET --timeout 30m --route ROUTE`.
  in:
    failover:
      summary: workers have buffered records that {target} has not acknowledged
    hold:
      remedy: >-
        The gateways pause their clients only for a fixed time, so retry when the mirror has less load.
- code: open_transaction
  condition: open_transaction
  severity: warning
  summary: partitions have an open transaction on {source}
  remedy: >-
    Let its producer commit or abort it, or wait for `transaction.timeout.ms`. A transaction that stays open longer is
    hanging, which can happen after a broker failure. End it with `kafka-transactions.sh abort` (KIP-664).
  cases:
    abortable: >-
      Let its producer end it, or use `kafka-transactions.sh abort`. If you accept this code, the switch aborts each
      transaction that does not end within a second, and fences its producer. The mirror needs the ACL Write on the
      transactional ID for that.
  in:
    undo:
      summary: partitions have an open transaction on {target}
    rebuild:
      summary: partitions have an open transaction on {target}
- code: transactions_unknown
  condition: open_transaction
  severity: warning
  summary: the cutover can miss an open transaction that has no record yet
  remedy: >-
    Wait until Kafka has moved the coordinators of a failed broker. The cluster must offer ListTransactions (Kafka 3.0), and
    must allow Describe on the transactional IDs of the clients. A missed transaction shifts the offsets of the standby.
- code: source_reachable
  condition: request_refused
  severity: warning
  summary: "{source} is reachable"
  remedy: >-
    Use `causeway promote --reverse --to TARGET --route ROUTE`, which leaves no record on {source}. If only a worker
    reaches {source}, first repair the leader's connection, or stop the leader so that another process leads. In a drill,
    this refusal is expected.
  cases:
    rejected: >-
      Applications may still use {source}. Correct the mirror's credentials, certificates or ACLs, and it resumes; `causeway
      check` tests them. Only if the applications cannot use {source} either, run `causeway failover --to TARGET --accept
      source_reachable --route ROUTE`.
    degraded: >-
      A planned move could not finish. If {source} cannot be repaired in time, run `causeway failover --to TARGET --accept
      source_reachable --route ROUTE`.
- code: topic_recreated
  condition: data_loss
  severity: error
  summary: topics were deleted or recreated, so their recorded offsets are invalid
  remedy: >-
    Copy such a topic again in full with `causeway topics rebuild TOPIC --route ROUTE`. To keep the records on {target},
    use `causeway partitions reset --topic TOPIC --partition N --to POSITION --route ROUTE` instead. `causeway topics
    remove TOPIC --route ROUTE` gives the topic up.
  in:
    failover:
      remedy: >-
        Deleting a topic on {target} also deletes its synced offsets, so set the offsets of its consumer groups before
        they start there. A later failback rebuilds these topics.
    failback:
      remedy: >-
        Copy them in full with `causeway failback --rebuild --topics TOPIC --route ROUTE`.
    undo:
      remedy: >-
        To keep the records of {source}, run `causeway cutovers undo --export-stranded FILE --accept topic_rebuilt --route ROUTE`,
        which deletes these topics on {target}. To keep those of {target}, run `causeway failback --topics TOPIC --route ROUTE`.
  cases:
    source_missing: >-
      If the applications use these topics on {target}, run `causeway failback --topics TOPIC --route ROUTE`. After the undo,
      their copies stay on {target}, and are not mirrored.
- code: log_truncated
  condition: data_loss
  severity: error
  summary: logs end before their recorded offsets
  remedy: >-
    A cluster has lost records. Before a cutover, repair the partition with
    `causeway partitions reset --topic TOPIC --partition N --to POSITION --route ROUTE`.
  in:
    failback:
      summary: "{target} has deleted records that {source} lacks"
      remedy: >-
        They cannot be copied.
- code: destination_required
  condition: request_refused
  severity: error
  summary: topics have moved to {target}, so the command must name its destination
  remedy: >-
    Add `--to CLUSTER`, with the cluster that the clients will use. The refusal prints the complete command.
  cases:
    mirrored_back: To move the topics to {source}, run `{to_source}`.
    promoted: To move the topics to {source}, run `causeway failback --route ROUTE`, and then `{to_source}`.
    partly_moved: To move the other topics to {target}, run `{to_target}`.
    partly_mirrored_back: >-
      To move the topics to {source}, run `{to_source}`. To move the other topics to {target}, run `{to_target}`.
- code: not_mirrored_back
  condition: request_refused
  severity: error
  summary: topics are active on {target}, and are not mirrored to {source}
  remedy: >-
    Run `causeway failback --topics TOPIC --route ROUTE`, and repeat the command. If the applications have stayed on
    {source}, run `causeway cutovers undo --topics TOPIC --route ROUTE` instead.
  cases:
    rebuilding: Run `causeway failback --rebuild --topics TOPIC --route ROUTE`, and repeat the command.
- code: active_cluster_unknown
  condition: request_refused
  severity: error
  summary: the active cluster of topics is unknown
  remedy: >-
    Check `--to` and `--topics`. `causeway topics list --route ROUTE` shows the mirrored topics. If a direction of the
    route has no leader, repeat the command when it has one.
  in:
    retire:
      summary: the state on {source} cannot be read, so the retirement assumes that the clients still use {target}
      remedy: >-
        If a later cutover has moved the clients to {source}, retire nothing, and repair {source}.
- code: copy_only
  condition: copy_only
  severity: info
  summary: topics are copy-only, so they have no readiness and no cutover
  remedy: >-
    To migrate such a topic, stop its applications, and run `causeway wait --route ROUTE`, `causeway groups sync GROUP
    --route ROUTE` for each group, and `causeway topics remove TOPIC --route ROUTE`. Remove it from the configuration.
    Set its write ACLs and `min.insync.replicas` on {target}.
  in:
    cutover:
      summary: copy-only topics have no cutover, and are still copied to {target}
      remedy: >-
        To migrate such a topic, stop its applications, and run `causeway wait --route ROUTE`, `causeway groups sync
        GROUP --route ROUTE` for each group, and `causeway topics remove TOPIC --route ROUTE`. Remove it from the
        configuration. Set its write ACLs and `min.insync.replicas` on {target}.
    failover:
      remedy: >-
        Before you start the clients of such a topic on {target}, set its write ACLs and check the offsets of its groups.
        Copying resumes when {source} returns. To prevent that, run `causeway topics remove TOPIC --route ROUTE`.

- code: topics_omitted
  condition: topic_not_mirrored
  severity: warning
  summary: the cutover omits the selected topics that are not mirrored to {target}
  remedy: >-
    Do not move the clients of these topics. A topic that was removed from the route stays where it is. A topic that is
    active on {source} needs a failback or an undo first. Otherwise repeat the command when {source} is reachable.
- code: not_promoted
  condition: request_refused
  severity: error
  summary: topics are not promoted
  remedy: >-
    Select only promoted topics. An undo does not apply to a topic that is mirrored in either direction, for example
    after a failback or a `promote --reverse`.
  in:
    retire:
      remedy: >-
        Select only topics that have moved. To stop mirroring a topic whose clients use the route's configured source, run
        `causeway topics remove TOPIC --route ROUTE`.
    failback:
      remedy: >-
        Select only promoted topics. If the clients are to move to {target}, first run
        `causeway promote --reverse --to TARGET --route ROUTE` or `causeway failover --to TARGET --route ROUTE`.
        To copy a mirrored topic again, run `causeway topics rebuild TOPIC --route ROUTE`.
  cases:
    still_mirrored: First move these topics with `causeway failover --to TARGET --route ROUTE`.
- code: failback_impossible
  condition: request_refused
  severity: info
  summary: a failback to {source} would be refused
  remedy: >-
    Change the setting or the permission that the message names. If the mirror is one-way, add `request_refused:failback` to
    `route.readiness.ignore`.
  ignorable: true
  in:
    cutover:
      summary: the topics cannot be mirrored from {target} to {source}
      remedy: >-
        Resolve the cause, or select the other topics with `--topics`.
    promote:
      summary: a failback to {source} would be refused
      remedy: >-
        If {source} is to become the standby, resolve the cause before the failback.
    failover:
      summary: a failback to {source} would be refused
      remedy: >-
        If {source} is to become the standby, resolve the cause before the failback.
    reverse:
      summary: the topics cannot be mirrored from {target} to {source}
      remedy: >-
        Resolve the cause, or select the other topics with `--topics`. To move the clients without a standby, omit
        `--reverse`.
    failback:
      remedy: >-
        Resolve the cause, or select the other topics with `--topics`. Instead of a failback,
        `causeway cutovers undo --route ROUTE` resumes mirroring to {target}, and
        `causeway cutovers retire --route ROUTE` makes the move final.
- code: rebuild_impossible
  condition: request_refused
  severity: error
  summary: the topics cannot be rebuilt on {standby}
  remedy: >-
    Resolve the cause, or name only the other topics.
  cases:
    promoted: >-
      If the applications have stayed on {source}, run `causeway cutovers undo --topics TOPIC --route ROUTE`, which keeps the
      records of {source}. If they have moved, run `causeway failback --topics TOPIC --route ROUTE`, which keeps those of {target}.
    source_missing: >-
      If a topic was deleted on purpose, run `causeway topics remove TOPIC --route ROUTE`, which keeps its copy on
      {standby}. Otherwise name only the other topics.
- code: standby_in_use
  condition: clients_active
  severity: error
  summary: consumer groups or other routes read topics that the rebuild deletes on {standby}
  remedy: >-
    Stop the members on {standby}. A member that has crashed expires after its session timeout. Another route would see
    a recreated source topic, so its copy needs a rebuild afterwards too.
- code: already_done
  condition: side_effect
  severity: warning
  summary: topics are skipped, because this cutover is already done for them
  remedy: >-
    `causeway cutovers list` shows the earlier cutover.
  in:
    reverse:
      summary: topics are on {target} already, but are not mirrored back
      remedy: >-
        To make {source} their standby, run `causeway failback --topics TOPIC --route ROUTE`.
- code: group_active_on_source
  condition: clients_active
  severity: warning
  summary: consumer groups are still reading {source}
  remedy: >-
    Stop the consumers or let them catch up. Otherwise they read some records again on {target}.
- code: group_keeps_running
  condition: clients_active
  severity: warning
  summary: consumer groups have members on {source}, which will also get the records that are written on {target}
  remedy: >-
    Stop these members before you start the application on {target}, or each record is processed twice. If a group is meant
    to stay, add it to `route.sync.groups.exclude`.
  in:
    retire:
      summary: consumer groups still read these topics on {source}, where no more records arrive after the retirement
      remedy: >-
        The consumers get no error. If they are still needed, move them to {target}, and set their offsets there.
- code: gateway_bypassed
  condition: clients_active
  severity: warning
  summary: producers may write to {source} without a gateway, and would then not move
  remedy: >-
    Make sure that all producers use a gateway, or stop them. A write counts for up to one minute.
- code: topic_not_moved
  condition: dependency_not_mirrored
  severity: info
  summary: clients of gateways use topics that have no standby with the same name and partitions
  remedy: >-
    Add the topics to `route.topics.include`, or connect these clients to their cluster directly, as the clients of a
    copy-only topic must. If {target} has more partitions, add them on {source} too. After a failover, create missing
    topics, and restart their clients.
  ignorable: true
- code: protocol_unsupported
  condition: gateway_not_ready
  severity: info
  summary: the standby lacks request versions or SASL mechanisms that clients of gateways use
  remedy: >-
    For an old request version, upgrade the client, or remove its fixed broker version. For `ConsumerGroupHeartbeat`,
    upgrade the standby to Kafka 4.0, or set `group.protocol=classic`. For SASL, give the gateways a listener of the standby
    that has the same mechanisms.
  ignorable: true
- code: client_list_incomplete
  condition: gateway_not_ready
  severity: info
  summary: the list of the gateways' clients may be incomplete
  remedy: >-
    A client that is not listed moves too, but has no outcome. Compare `causeway gateways list` with your applications.
- code: application_split
  condition: dependency_not_mirrored
  severity: warning
  summary: the cutover has only some of the topics of applications that read and write
  remedy: >-
    Add the other topics to `--topics`, or resolve the finding that delays them. An application that moves without them
    writes to topics that are still mirrored.
- code: connector_ahead
  condition: application_state
  severity: warning
  summary: source connectors have stored offsets after records that may not have been mirrored
  remedy: >-
    Before you start the workers, set the connector to STOPPED in their config topic, as docs/guides/applications.md#repair-source-connectors shows. Then
    start the workers, send the listed request, and resume the connector. The connector repeats some records.
  in:
    cutover:
      summary: source connector {name} may be ahead of the mirrored records
- code: groups_not_checked
  condition: status_unknown
  severity: warning
  summary: group sync has not finished a round in time, so it is unknown whether consumer groups skip or repeat records
  remedy: >-
    The groups keep the offsets of earlier rounds, and a group that was never synced applies its `auto.offset.reset`.
    Check the offsets on {target} with `kafka-consumer-groups.sh` before you start the consumers. If {source} is
    reachable, `causeway groups sync GROUP --force --route ROUTE` corrects them.
- code: group_sync_off
  condition: group_not_selected
  severity: warning
  summary: consumer group sync is off, so no group gets offsets on {target}
  remedy: >-
    Set `route.sync.groups.include` (`--groups`).
- code: no_writer
  condition: acl_not_on_target
  severity: warning
  summary: no ACL on {target} allows an application to write
  remedy: >-
    Grant `Write` to the producers on {target}, and delete the DENY ACLs that override it there. Producers that are
    super users need no ACL.
- code: extra_access
  condition: side_effect
  severity: warning
  summary: the target's own ACLs allow access that a principal does not have on {source}
  remedy: >-
    If the principal's access was revoked on {source}, revoke it on {target} too. Causeway deletes only the ACLs that it
    has created.
- code: promotion_not_marked
  condition: maintenance_needed
  severity: warning
  summary: only the mirror's state records this promotion, so the topics could be mirrored again if that state is lost
  remedy: >-
    Run `causeway backup` now. If the message names an ACL, grant it. The leader retries every ten minutes.
- code: target_written
  condition: stranded_records
  severity: error
  summary: applications have written to {target} since the cutover
  remedy: >-
    If the applications have stayed on {source}, as in a drill, run `causeway cutovers undo --export-stranded FILE
    --accept topic_rebuilt --route ROUTE`, which deletes these topics on {target} and copies them again. If they have
    moved, run `causeway failback --route ROUTE`, which keeps the records of {target}.
- code: cutover_offsets_inexact
  condition: request_refused
  severity: error
  summary: the logs no longer show where the mirrored records end, so some records may be copied a second time
  remedy: >-
    `causeway failback --rebuild --topics TOPIC --route ROUTE` copies the topics in full, without duplicates.
- code: topic_created_on_target
  condition: side_effect
  severity: warning
  summary: topics that match the route's patterns were created on {target} after the cutover, so they are copied to {source} too
  remedy: >-
    To leave such a topic alone, add it to `route.topics.exclude` first.
  in:
    undo:
      summary: topics that match the route's patterns exist only on {target}
      remedy: >-
        If applications have created them since the cutover, run `causeway failback --route ROUTE`, which copies them.
- code: stored_offsets_ahead
  condition: offsets_differ
  severity: warning
  summary: offsets that applications have stored outside Kafka may be ahead of the mirrored records
  remedy: >-
    Before such an application starts on {target}, lower each stored offset that is higher than the given offset of its
    partition. New records get the higher offsets, so the application would skip them.
- code: topic_rebuilt
  condition: side_effect
  severity: warning
  summary: topics are deleted on {standby} with their committed offsets, and are copied from {active} in full
  forecast: topics would be deleted on {standby} with their committed offsets, and would be copied from {active} in full
  remedy: >-
    If the applications have moved to {active}, run
    `causeway failback --export-stranded FILE --accept topic_rebuilt --route ROUTE`. That keeps the records of
    {active}, and saves those that only {standby} has to the file. If the applications have stayed on {standby}, run
    `causeway cutovers undo --route ROUTE` instead, which keeps the records of {standby}.
  cases:
    offsets_lost: >-
      Note the time up to which the groups have read. When the copy is complete, and before you start them again, reset their
      offsets to that time with `kafka-consumer-groups.sh --reset-offsets --to-datetime`. They otherwise start at their
      `auto.offset.reset`.
- code: only_copy
  condition: stranded_records
  severity: error
  summary: the rebuild deletes records that {active} lacks or is about to delete
  remedy: >-
    Save them first with `causeway topics rebuild TOPIC --export-stranded FILE --route ROUTE`. If more such records
    appear, stop the producers on {standby}, pause the topics, and export to a new file. If {active} is deleting the
    records, raise its retention.
  in:
    failback:
      remedy: >-
        Save them first with `causeway failback --rebuild --topics TOPIC --export-stranded FILE --route ROUTE`. If such
        records appear after an export, stop the producers on {standby}, and export to a new file. If {active} is
        deleting the copies, raise its retention for the time of the rebuild.
    undo:
      remedy: >-
        Save them first with `causeway cutovers undo --export-stranded FILE --accept topic_rebuilt --route ROUTE`. If such
        records appear after an export, stop the producers on {standby}, and export to a new file.
  cases:
    exported: The command saves them to {file} first.
- code: comparing_records
  condition: status_unknown
  severity: warning
  summary: the records of the two clusters are still being compared
  remedy: >-
    Wait, or repeat the dry run to see the result. The comparison reads the topics on both clusters in full.
- code: topic_settings_lost
  condition: request_refused
  severity: error
  summary: the rebuild cannot create topics again with their own settings
  remedy: >-
    Resolve the cause. If a client has created the topic on {standby} since the rebuild deleted it, stop that client, save
    any records that you need, and delete the topic again.
    If you accept this blocker, the topics may get other partitions, replication factors and configs.
- code: partitions_added
  condition: side_effect
  severity: warning
  summary: mirroring back adds partitions to topics, which cannot be undone
  remedy: >-
    Check whether the applications tolerate that keys get other partitions than they had on this cluster before.
- code: records_missing
  condition: stranded_records
  severity: warning
  summary: "{target} may lack records"
  remedy: >-
    Resolve the cause. After a cutover, `causeway gaps export FILE --route ROUTE` saves the records.

# Findings of a failover, a failback, an undo or a rebuild.
- code: source_replaced
  condition: request_refused
  severity: error
  summary: another cluster is at the address of {source}
  remedy: >-
    Correct its address. If {source} was replaced, `causeway failback --rebuild --topics TOPIC --route ROUTE` copies the
    topics to the new cluster.
- code: other_route_not_moved
  condition: side_effect
  severity: warning
  summary: route {name} also mirrors from {source}, and is not part of this failover
  remedy: >-
    To move its clients too, run `causeway failover --to TARGET --route ROUTE`.
- code: spill_not_written
  condition: stranded_records
  severity: warning
  summary: partitions are not running, so the records in their spill files are not written to {target}
  remedy: >-
    Resume the paused partitions. Otherwise keep `worker.spill.dir`, because it may have the only copy of these records.
- code: fillers_readable
  condition: side_effect
  severity: warning
  summary: "consumers on {target} can read the temporary records that preserve the offsets (filler records)"
  remedy: >-
    Save the records that you need from these partitions on {target}, add `delete` to the topic's `cleanup.policy`
    temporarily with `retention.ms=-1`, and delete the records before the given offset with `kafka-delete-records.sh`.
- code: fillers_between_records
  condition: side_effect
  severity: warning
  summary: >-
    an incomplete copy on {target} has temporary records that preserve the offsets (filler records), or could not be
    searched for them
  remedy: >-
    If {source} is reachable, wait until the padding has ended. Otherwise remove the filler records on {target}, as
    docs/guides/troubleshooting.md#filler-records-remain-after-a-failover shows.
- code: logs_not_compared
  condition: status_unknown
  severity: warning
  summary: the logs of {source} and {target} cannot be compared
  remedy: >-
    Fix the cause that the message names.
- code: cutover_offsets_rewound
  condition: data_loss
  severity: error
  summary: a cluster has lost mirrored records, so the cutover offsets are earlier than recorded
  remedy: >-
    `causeway gaps list` shows the records after these offsets that are not copied.
- code: already_mirrored_back
  condition: request_refused
  severity: error
  summary: the route mirrors the topics from {target} to {source} already
  remedy: >-
    `causeway failback --rebuild --topics TOPIC --route ROUTE` replaces that copy.
- code: opposite_state_missing
  condition: state_unavailable
  severity: error
  summary: topics were failed back, but the state of the direction from {target} to {source} was not found
  remedy: >-
    That direction keeps its state on {source}, so repair that cluster. If it was replaced, run
    `causeway failback --rebuild --topics TOPIC --route ROUTE`. If it is no longer needed, run
    `causeway cutovers retire --topics TOPIC --route ROUTE`.
- code: partitions_missing
  condition: config_differs
  severity: warning
  summary: topics need more partitions on {source}, and the route does not add any
  remedy: >-
    Add them. Otherwise the topics halt, or share partitions if `route.topics.partition_mismatch` is `modulo`.
- code: markers_rejected
  condition: offsets_differ
  severity: warning
  summary: >-
    {source} rejects abort markers, so the offsets will differ after a transaction marker or another offset without a record
  remedy: >-
    If the message names an ACL, grant it first. If {source} does not offer WriteTxnMarkers to clients, applications
    need translated offsets to move back to it, and gateways cannot move them.
- code: timestamps_not_kept
  condition: config_differs
  severity: warning
  summary: topics on the new standby may reject old records, or replace their timestamps
  remedy: >-
    Change their timestamp configs, or set `route.sync.configs.enabled`, which lifts these configs until the topics are
    promoted. `causeway sync plan` shows the configs that need a change.
- code: standby_of_other_route
  condition: request_refused
  severity: error
  summary: route {name} has made {target} the standby of the topics
  remedy: >-
    First move their clients back to {target} with `causeway promote --reverse --to TARGET --route ROUTE`.
- code: stranded_unrecoverable
  condition: data_loss
  severity: warning
  summary: the records that {source} had not mirrored are lost
  remedy: >-
    Inform the owners of the topic. It no longer exists, so the records cannot be saved.
- code: copies_may_expire
  condition: side_effect
  severity: warning
  summary: "{active} has the only copy until the rebuild has caught up, and may delete records earlier than {standby}"
  remedy: >-
    If that can happen during the copy, raise these configs on {active} for that time. If the configs cannot be read,
    fix the cause that the message names.
- code: compaction_assumed
  condition: side_effect
  severity: warning
  summary: the rebuild deletes mirrored records that {active} no longer has, and assumes that compaction has removed them
  remedy: >-
    Do nothing, unless one of the clusters has lost records, for example in an unclean leader election. In that case, save
    the topic on {standby} with a consumer before the rebuild, because an export omits these records.
- code: topic_not_deleted
  condition: request_refused
  severity: warning
  summary: "{standby} cannot delete topics"
  remedy: >-
    Fix the cause that the message names.
- code: written_during_rebuild
  condition: stranded_records
  severity: error
  summary: producers have written to {standby} since the topics were deleted
  remedy: >-
    Stop them, and run `causeway failback --rebuild --topics TOPIC --route ROUTE`.
  in:
    rebuild:
      remedy: >-
        Stop them, and run `causeway topics rebuild TOPIC --route ROUTE`.

# Warnings of a cutover about the schema registries.
- code: registry_clients_not_moved
  condition: side_effect
  severity: warning
  summary: gateways do not move the clients of the schema registry
  remedy: >-
    Point `schema.registry.url` or its DNS name to the registry that the message names. A schema that a client still
    registers in the other registry is not copied.
- code: schemas_not_copied_back
  condition: schemas_not_synced
  severity: warning
  summary: the schema registry of {source} uses the IDs of some subjects for other schemas, so new schemas cannot be copied back
  remedy: >-
    The sync leaves its schemas alone. Consumers on {source} could decode the records of these subjects with a wrong schema, so
    let them use the registry of {target}.
- code: schemas_only_on_source
  condition: schemas_not_synced
  severity: warning
  summary: the schema registry of {source} has schemas that the registry of {target} lacks
  remedy: >-
    They stay where they are. Consumers on {target} get an error for the records that use them, and can read those records
    with the registry of {source}.

# Findings about the clients of gateways.
- code: group_bypasses_gateway
  condition: clients_active
  severity: warning
  summary: group members on {source} are not connected to a gateway
  remedy: >-
    Connect them to a gateway, or stop them. A member that has crashed expires after its session timeout. A member that
    stays also causes the blocker `group_keeps_partitions` while the other clients are paused.
- code: group_keeps_partitions
  condition: clients_active
  severity: warning
  summary: group members have not released their partitions
  remedy: >-
    Check that they use a gateway, and that they poll.
- code: group_not_handed_off
  condition: clients_active
  severity: warning
  summary: share groups and streams groups (KIP-1071) cannot be moved
  remedy: >-
    Stop their members during the cutover.
- code: group_active_on_target
  condition: clients_active
  severity: warning
  summary: consumer groups have members on {target}
  remedy: >-
    Stop those members. The members from before the previous switch expire after their session timeout.
- code: too_many_producers
  condition: clients_active
  severity: warning
  summary: topics have too many producer IDs, so a batch that is retried after the switch can be stored twice
  remedy: >-
    A switch recognizes the retries of 50,000 pairs of a producer ID and a partition. To avoid duplicates, stop the producers
    of these topics during the switch. `kafka-transactions.sh describe-producers` lists the IDs.
- code: producer_without_acks
  condition: clients_active
  severity: warning
  summary: producers with acks=0 lose the records that they send while the gateways pause their clients
  remedy: >-
    Stop them, or set acks=all.
- code: topic_used_by_gateway
  condition: clients_active
  severity: warning
  summary: clients of gateways use the topics, and they move only with all topics
  remedy: >-
    Omit `--topics`, or stop these clients. If some topics are promoted, run `causeway failback --route ROUTE` first.
    If you continue, these clients stay on the old cluster, and the records that they write are not mirrored.
  in:
    undo:
      summary: the clients of gateways use {target}, and an undo cannot move them
      remedy: >-
        Run `causeway failback --route ROUTE`, and then `causeway promote --reverse --to SOURCE --route ROUTE`.
        That does not copy the records that only {source} has. To keep them, remove the gateways, and repeat the undo.
- code: topic_used_by_other_gateway
  condition: clients_active
  severity: warning
  summary: clients use the topics through the gateways of route {name}, which do not move
  remedy: >-
    Stop these clients, or connect them to a gateway of this route.
- code: gateway_clients_unknown
  condition: gateway_not_ready
  severity: warning
  summary: gateways that do not move may have unknown clients that use the topics
  remedy: >-
    Retry in 15 seconds, when all brokers and partitions are available. Or make sure that no client of these gateways
    uses the topics. To move the gateways of this route, omit `--topics`.
- code: gateway_unverified
  condition: gateway_not_ready
  severity: warning
  summary: gateways cannot read the cluster ID of the standby, because it requires SASL
  remedy: >-
    Check their `--upstream` and `--target-upstream`.
- code: gateway_id_shared
  condition: gateway_not_ready
  severity: warning
  summary: several gateways have the same ID, so their restarts cannot be recognized
  remedy: >-
    Give each gateway its own host name or `--listen` port. If you do not know an instance in `causeway gateways list`,
    replace the gateways' token.
- code: gateway_missing
  condition: gateway_not_ready
  severity: warning
  summary: the cutover does not wait for gateways that may still forward to the old cluster
  remedy: >-
    Make sure that these processes have stopped, and then run `causeway gateways remove ID --route ROUTE`. A gateway
    with `--state` does not cause this warning when it restarts.

# Facts that need no action.
- code: promoted
  condition: promoted
  severity: info
  summary: topics are promoted, and have no standby
  remedy: >-
    To make {source} their standby, run `causeway failback --route ROUTE`. If the move is final, run `causeway cutovers
    retire --route ROUTE`.
  state: promoted
  explains: [promoted, source_unreachable, source_unknown, source_broker_unreachable, no_worker,
    source_authentication_failed, source_broker_authentication_failed]
- code: retired
  condition: promoted
  severity: info
  summary: the move to {target} is final
  remedy: >-
    Remove the route when no gateway follows it, and you no longer need its reports.
  state: retired
  explains: [retired, source_unreachable, source_unknown, source_broker_unreachable, no_worker, target_unreachable,
    target_broker_unreachable, route_paused, certificate_expiring, nothing_mirrored,
    source_authentication_failed, source_broker_authentication_failed, target_authentication_failed,
    target_broker_authentication_failed]
- code: failed_back
  condition: promoted
  severity: info
  summary: the topics are mirrored in the opposite direction
  remedy: >-
    The status of that direction shows whether the topics are replicated.
  state: promoted
  explains: [failed_back, source_unreachable, source_unknown, source_broker_unreachable, no_worker, nothing_mirrored,
    source_authentication_failed, source_broker_authentication_failed]
- code: worker_view
  condition: status_unknown
  severity: info
  summary: this is the status of one worker
  remedy: >-
    Ask a controller for the status of the whole route.
  explains: [nothing_mirrored, clusters_not_compared]
- code: worker_without_api
  condition: misconfigured
  severity: info
  summary: a worker serves no API, so only its checkpoints show its progress
  remedy: >-
    Start the worker with `-worker_port`. Until then, a halted partition is noticed only when its checkpoint has not
    advanced for two minutes.
- code: topic_pattern_unmatched
  condition: misconfigured
  severity: info
  summary: a topic pattern matches nothing
  remedy: >-
    If the topics exist already, correct `route.topics.include` (`--topics`), or grant Describe on them to the principal
    of the mirror.
- code: group_pattern_unmatched
  condition: misconfigured
  severity: info
  summary: a consumer group pattern matches nothing
  remedy: >-
    If the groups exist already, correct `route.sync.groups.include` (`--groups`), or grant Describe on them to the
    principal of the mirror.
- code: throttled
  condition: lagging
  severity: info
  summary: a broker quota slows down the route
  remedy: >-
    Raise the quota of the mirror if the lag is too high.
- code: offsets_aligning
  condition: lagging
  severity: info
  summary: records wait until a hole in the offsets is filled on {target}
  remedy: >-
    Wait. If the lag matters more than identical offsets, turn off `route.preserve_offsets`.
- code: rate_limited
  condition: lagging
  severity: info
  summary: a rate limit slows down partitions
  remedy: >-
    Change the limit with `causeway topics limit TOPIC --bytes-per-second RATE --route ROUTE` if the lag is too high.
- code: records_skipped
  condition: data_loss
  severity: info
  summary: records were skipped
  remedy: >-
    `causeway events` lists the skipped offsets.
