# The catalogue of condition codes. Entry in catalogue.go explains the fields. The order is that of importance: a cause comes
# before its consequences, and the first warning or error of a route is its headline.

# The route in one process.
- code: route_failed
  severity: error
  summary: the route cannot start
  remedy: >-
    Correct the error, which concerns the configuration of this process. The process retries every 10 seconds. Remove a
    route that is no longer needed with `causeway routes remove`, or from the configuration file.
  state: failed
  records: true
  failover: not ready
  explains: [source_unknown, target_unknown, topics_unknown, groups_unknown, inventory_unknown, nothing_mirrored]
- code: draining
  severity: warning
  summary: a process is shutting down
  remedy: >-
    None. The other processes take over the partitions.
  state: draining
  records: true
  failover: not ready

# Outages.
- code: target_unreachable
  severity: error
  summary: target unreachable
  remedy: >-
    Restore the target cluster or the connection to it, or correct its address and credentials; `causeway check` tests
    them. Mirroring resumes by itself. No record is lost while the source retains it.
  state: degraded
  records: true
  failover: not ready
  explains: [state_unavailable, no_leader, target_failing, target_partition_offline, partition_not_started,
    discovery_failed, routes_unknown, topics_unknown, groups_unknown, inventory_unknown, nothing_mirrored,
    group_sync_failed, sync_failed]
- code: source_unreachable
  severity: error
  summary: source unreachable
  remedy: >-
    Restore the source cluster or the connection to it, or correct its address and credentials. Mirroring resumes by
    itself. If the source is lost, run `causeway failover --dry-run` and then `causeway failover`.
  state: degraded
  records: true
  failover: ready with limits
  explains: [source_broker_unreachable, source_partition_offline, source_failing, discovery_failed, nothing_mirrored,
    group_sync_failed, sync_failed]
- code: state_unavailable
  severity: error
  summary: cannot read or write the stored state
  remedy: >-
    Repair the cluster that holds the state topic, the state directory or ZooKeeper, as the message says. Checkpoints
    cannot be stored and partitions cannot move until then.
  state: degraded
  records: true
  failover: not ready
  explains: [no_leader, discovery_failed, routes_unknown, topics_unknown, groups_unknown, inventory_unknown,
    nothing_mirrored]
- code: source_broker_unreachable
  severity: error
  summary: a source broker is unreachable
  remedy: >-
    Restore the broker that the message names, or correct its advertised listener; `causeway check` tests each address.
    If the source cannot be repaired, run `causeway failover --force`.
  state: degraded
  failover: not ready
- code: worker_suspended
  severity: error
  summary: a worker has lost its ZooKeeper session
  remedy: >-
    Repair ZooKeeper or the connection to it. The worker copies nothing until it has confirmed that it still owns its
    partitions.
  state: suspended
  records: true
  failover: not ready
- code: no_leader
  severity: warning
  summary: no process leads the route
  remedy: >-
    An election takes a few seconds. If this lasts, check that a controller is running, and read its log.
  state: starting
  records: true
  failover: not ready
  explains: [topics_unknown, groups_unknown, inventory_unknown, nothing_mirrored]
- code: no_worker
  severity: error
  summary: partitions have no worker
  remedy: >-
    Start a worker, or enable a drained one with `causeway workers enable`. `causeway workers list` shows the workers.
  state: unassigned
  records: true
  failover: not ready
- code: worker_unresponsive
  severity: error
  summary: a worker does not respond to the leader
  remedy: >-
    If the worker has died, its partitions move when its session expires. Otherwise check its advertised address, the
    API token and the CA.
  state: degraded
  records: true
  failover: not ready
  explains: [partition_unknown]

# Cutovers that have happened.
- code: source_written_after_cutover
  severity: error
  summary: producers still write to the old source
  remedy: >-
    These records are not mirrored. Move the producers to the target, and save the records with `causeway failback
    --dry-run --export-stranded FILE`.
  records: true
  failover: not ready
- code: failed_over
  severity: warning
  summary: failed over, not replicated
  remedy: >-
    The target now has the only copy of new records. When the old source is back, run `causeway failback`. If the move
    is final, run `causeway cutovers retire`.
  state: promoted
  failover: not ready
  explains: [source_unreachable, source_broker_unreachable, no_worker]
- code: stranded_records
  severity: warning
  summary: the old source has records that the target lacks
  remedy: >-
    Save them with `causeway failback --dry-run --export-stranded FILE`. They stay on the old source, and a consumer
    group that moves back starts at the first one that it has not read.
  records: true

# Halted partitions. A halted partition is retried every 10 seconds, and at once with `causeway partitions retry`.
- code: acl_missing
  severity: error
  summary: halted, because an ACL is missing
  remedy: >-
    Grant the ACL that the message names. `causeway check` lists all missing ACLs.
  state: halted
  records: true
  failover: not ready
  errors: [TOPIC_AUTHORIZATION_FAILED, CLUSTER_AUTHORIZATION_FAILED]
- code: record_too_large
  severity: error
  summary: halted, because a record is too large for the target
  remedy: >-
    Raise the limit that the message names, or set `route.on.oversized`.
  state: halted
  records: true
  failover: not ready
  errors: [MESSAGE_TOO_LARGE, RECORD_LIST_TOO_LARGE, REQUEST_TOO_LARGE]
- code: record_rejected
  severity: error
  summary: halted, because the target rejects a record
  remedy: >-
    Change the target topic config that the message names, or choose a policy in `route.on`.
  state: halted
  records: true
  failover: not ready
  errors: [INVALID_TIMESTAMP, INVALID_RECORD]
- code: batch_corrupt
  severity: error
  summary: halted, because a source batch cannot be read
  remedy: >-
    Repair the source partition, or skip the batch with `causeway partitions reset`.
  state: halted
  records: true
  failover: not ready
  errors: [CORRUPT_BATCH, CORRUPT_MESSAGE, MEMORY_LIMIT]
- code: source_truncated
  severity: error
  summary: halted, because the source deleted records before they were copied
  remedy: >-
    The records are lost. Continue with `causeway partitions reset --to earliest`.
  state: halted
  records: true
  failover: not ready
  errors: [OFFSET_OUT_OF_RANGE]
- code: source_diverged
  severity: error
  summary: halted, because the source log has diverged
  remedy: >-
    The source lost records that were already copied. Choose the offset at which to continue with `causeway partitions
    reset`.
  state: halted
  records: true
  failover: not ready
  errors: [DIVERGING_EPOCH]
- code: source_topic_recreated
  severity: error
  summary: halted, because the source topic was deleted or recreated
  remedy: >-
    Copy the new topic with `causeway partitions reset --to earliest`, or remove the topic from the route.
  state: halted
  records: true
  failover: not ready
  errors: [TOPIC_RECREATED]
- code: target_lost_records
  severity: error
  summary: halted, because the target has lost records
  remedy: >-
    Copy the records again with `causeway partitions reset --to target`.
  state: halted
  records: true
  failover: not ready
  errors: [TARGET_LOST, TARGET_CHANGED]
- code: foreign_writer
  severity: error
  summary: halted, because another producer writes to the target partition
  remedy: >-
    Stop the other producer, or allow it in `route.on`.
  state: halted
  records: true
  failover: not ready
  errors: [FOREIGN_WRITER]
- code: target_topic_unusable
  severity: error
  summary: halted, because the target topic is missing or unsuitable
  remedy: >-
    Create or change the target topic as the message says.
  state: halted
  records: true
  failover: not ready
- code: checkpoint_missing
  severity: error
  summary: halted, because the checkpoint is missing
  remedy: >-
    Restore the state, or continue after the last record of the target with `--start target`.
  state: halted
  records: true
  failover: not ready
- code: checkpoint_unusable
  severity: error
  summary: halted, because the checkpoint cannot be used
  remedy: >-
    Follow the message. `causeway partitions reset` replaces the checkpoint.
  state: halted
  records: true
  failover: not ready
- code: replication_loop
  severity: error
  summary: halted, because the topic would be mirrored in a loop
  remedy: >-
    Exclude the topic from one of the routes, or give its copy another name.
  state: halted
  records: true
  failover: not ready
- code: route_conflict
  severity: error
  summary: halted, because of a conflict with another route
  remedy: >-
    Change one of the routes as the message says.
  state: halted
  records: true
  failover: not ready
- code: configuration_invalid
  severity: error
  summary: halted, because the configuration does not fit the topic
  remedy: >-
    Correct the setting that the message names.
  state: halted
  records: true
  failover: not ready
- code: partition_halted
  severity: error
  summary: halted, because of an error
  remedy: >-
    Correct the error in the message. `causeway partitions list --filter halted` shows each partition.
  state: halted
  records: true
  failover: not ready

# Records that are not being copied.
- code: source_partition_offline
  severity: error
  summary: source partitions have no leader
  remedy: >-
    Repair the source cluster. If it cannot be repaired, run `causeway failover --force`.
  state: degraded
  records: true
  failover: not ready
- code: target_partition_offline
  severity: error
  summary: target partitions have no leader
  remedy: >-
    Repair the target cluster. Mirroring resumes by itself.
  state: degraded
  failover: not ready
- code: topic_missing
  severity: error
  summary: a configured topic is not mirrored
  remedy: >-
    Correct the name, create the topic, or grant Describe on it to the principal of the mirror.
  records: true
  failover: not ready
  explains: [nothing_mirrored]
- code: discovery_failed
  severity: warning
  summary: topic discovery fails
  remedy: >-
    Correct the error in the message. New topics and partitions are not mirrored until then.
  state: degraded
  records: true
  failover: not ready
  explains: [topics_unknown, nothing_mirrored]
- code: target_may_lack_records
  severity: error
  summary: the target appears to have lost records
  remedy: >-
    The worker is checking the target, and halts the partition if the loss is confirmed.
  state: degraded
  records: true
  failover: not ready
- code: source_failing
  severity: warning
  summary: requests to the source fail
  remedy: >-
    Repair the source cluster as the error in the message suggests. Mirroring resumes by itself.
  state: degraded
  records: true
  failover: not ready
- code: target_failing
  severity: warning
  summary: requests to the target fail
  remedy: >-
    Repair the target cluster as the error in the message suggests. Mirroring resumes by itself.
  state: degraded
  records: true
  failover: not ready
- code: transaction_stalled
  severity: warning
  summary: an open transaction holds back records
  remedy: >-
    Let its producer commit or abort. End a hanging transaction with `kafka-transactions.sh abort` (KIP-664). If long
    transactions are normal, raise `route.transaction_stall_timeout`.
  state: degraded
  records: true
  failover: not ready
- code: config_conflict
  severity: warning
  summary: a config of the target topic puts records at risk
  remedy: >-
    Change the config that the message names. `causeway sync plan` lists all differences.
  state: degraded
  records: true
  failover: not ready
- code: source_topic_deleted
  severity: warning
  summary: the source topic was deleted
  remedy: >-
    Remove the topic from the route with `causeway topics remove`, or from the configuration file.
  state: stopped
  records: true
  failover: not ready
- code: route_paused
  severity: warning
  summary: paused by an operator
  remedy: >-
    Run `causeway routes resume`. Records that the source deletes during the pause are never copied.
  state: paused
  records: true
  failover: not ready
  explains: [partition_paused]
- code: partition_paused
  severity: warning
  summary: partitions are paused
  remedy: >-
    Run `causeway topics resume` or `causeway partitions resume`.
  state: paused
  failover: not ready
- code: pattern_matches_nothing
  severity: warning
  summary: a topic pattern or setting has no effect
  remedy: >-
    Correct it or remove it, or grant Describe on the topics to the principal of the mirror.
  failover: ready with limits
- code: spill_failed
  severity: warning
  summary: the spill files cannot be used
  remedy: >-
    Free disk space or repair the directory in `worker.spill`. The records stay on the source until then.

# Facts that are not known yet, or no longer.
- code: route_starting
  severity: warning
  summary: the route is starting
  remedy: >-
    None, unless this lasts. Then read the log of the process.
  state: starting
  records: true
  failover: not ready
  explains: [topics_unknown, groups_unknown, inventory_unknown, nothing_mirrored]
- code: source_unknown
  severity: warning
  summary: waiting for the source to respond
  remedy: >-
    None, unless this lasts. Then run `causeway check`.
  state: starting
  records: true
  failover: not ready
- code: target_unknown
  severity: warning
  summary: waiting for the target to respond
  remedy: >-
    None, unless this lasts. Then run `causeway check`.
  state: starting
  records: true
  failover: not ready
- code: partial_view
  severity: warning
  summary: the view is partial
  remedy: >-
    This process cannot reach a leader, and shows only its own partitions. The view is complete again when a leader
    responds.
  state: degraded
  records: true
  failover: not ready
  explains: [topics_unknown, groups_unknown, inventory_unknown, nothing_mirrored]
- code: topics_unknown
  severity: warning
  summary: the topics of the source have not been listed
  remedy: >-
    None, unless this lasts. Then run `causeway check`.
  state: starting
  records: true
  failover: not ready
  explains: [nothing_mirrored]
- code: routes_unknown
  severity: warning
  summary: the list of routes may be incomplete
  remedy: >-
    Give every process the same routes, or repair the stored state, as the message says.
  failover: not ready
- code: nothing_mirrored
  severity: warning
  summary: no partition is mirrored
  remedy: >-
    Select topics with `--topics` or `causeway topics add`. `causeway topics list --excluded` shows why a topic is
    skipped.
  records: true
  failover: not ready
- code: partition_unknown
  severity: warning
  summary: the state of partitions is unknown
  remedy: >-
    None, unless this lasts. Then check the worker with `causeway workers list`.
  state: degraded
  records: true
  failover: not ready
- code: partition_padding
  severity: warning
  summary: target partitions are being padded
  remedy: >-
    None. Copying starts when the target has reached the offset of the source.
  state: padding
  records: true
  failover: not ready
- code: partition_draining
  severity: warning
  summary: partitions are moving to another worker
  remedy: >-
    None. A move takes about a second.
  state: draining
  records: true
  failover: not ready
- code: partition_not_started
  severity: warning
  summary: partitions are starting
  remedy: >-
    None, unless this lasts. Then correct the error that `causeway partitions list --filter starting` shows.
  state: starting
  records: true
  failover: not ready
- code: groups_unknown
  severity: warning
  summary: group sync has no recent result
  remedy: >-
    None, unless this lasts. Then run `causeway groups list`, which shows the error.
  state: starting
  failover: not ready
- code: inventory_unknown
  severity: warning
  summary: the source has not been compared with the target
  remedy: >-
    None, unless this lasts. Then run `causeway failover --dry-run`, which shows the error.
  state: starting
  failover: not ready
- code: unknown_code
  severity: error
  summary: a worker reports a condition that this process does not know
  remedy: >-
    Run the same release on all processes, and read the message.
  state: degraded
  records: true
  failover: not ready

# Features beside the data path.
- code: group_sync_failed
  severity: warning
  summary: consumer groups cannot be synced
  remedy: >-
    `causeway groups list` shows the reason for each group.
  failover: not ready
- code: sync_failed
  severity: warning
  summary: topic configs or ACLs cannot be synced
  remedy: >-
    `causeway sync plan` shows the reason.
  failover: ready with limits
- code: certificate_expiring
  severity: warning
  summary: a client certificate has expired or expires soon
  remedy: >-
    Renew the certificate. The process reads the new file without a restart.
- code: cutover_in_progress
  severity: info
  summary: a cutover is running
  remedy: >-
    Wait for it, or end it with `causeway cutovers cancel`.

# Items of the inventory that a failover would not cover. They do not make a route unhealthy.
- code: inventory_incomplete
  severity: info
  summary: a part of the inventory cannot be read
  remedy: >-
    Grant the ACL that the message names, or add the item to `route.readiness.ignore`.
  failover: not ready
  ignorable: true
- code: group_not_selected
  severity: info
  summary: consumer groups are not synced, and would have no offsets on the target
  remedy: >-
    Select them with `route.sync.groups.include` (`--groups`), or add them to `route.readiness.ignore`.
  failover: not ready
  ignorable: true
- code: group_not_synced
  severity: info
  summary: consumer groups would not resume at their position
  remedy: >-
    `causeway groups describe GROUP` shows the reason for each partition.
  failover: not ready
  ignorable: true
- code: group_lacks_commit
  severity: info
  summary: consumer groups have no committed offset in partitions that have records
  remedy: >-
    On the target, `auto.offset.reset` would decide where they start, and `latest` skips records. Let the groups commit
    an offset in each partition, or add them to `route.readiness.ignore`.
  failover: not ready
  ignorable: true
- code: share_group_not_synced
  severity: info
  summary: share groups would have no offsets on the target
  remedy: >-
    The state of a share group cannot be synced. Set `share.auto.offset.reset=earliest` for the group on the target, so
    that it skips no record. Then add the group to `route.readiness.ignore`.
  failover: not ready
  ignorable: true
- code: acl_not_on_target
  severity: info
  summary: the target lacks ACLs that applications have on the source
  remedy: >-
    Create the ACLs on the target, or add them to `route.readiness.ignore`. `route.sync.acls.enabled` (`--sync-acls`)
    copies the ACLs of topics and groups, but not those of transactional IDs or of the cluster.
  failover: not ready
  ignorable: true
- code: scram_user_missing
  severity: info
  summary: the target lacks SCRAM credentials
  remedy: >-
    Kafka does not reveal passwords, so create the credentials on the target with `kafka-configs.sh`, or add the users
    to `route.readiness.ignore`.
  failover: not ready
  ignorable: true
- code: offsets_differ
  severity: info
  summary: offsets are no longer identical
  remedy: >-
    Applications that store offsets outside Kafka must translate them with `causeway offsets translate`.
  failover: not ready
  ignorable: true
- code: group_repeats_records
  severity: info
  summary: consumer groups would read some records again
  remedy: >-
    Make sure that the applications tolerate duplicates. `causeway groups describe GROUP` shows the reason.
  failover: ready with limits
  ignorable: true
- code: group_reads_other_topics
  severity: info
  summary: consumer groups also read topics that this route does not mirror
  remedy: >-
    Mirror these topics too, or add the groups to `route.readiness.ignore`.
  failover: ready with limits
  ignorable: true
- code: config_differs
  severity: info
  summary: topic configs differ
  remedy: >-
    Set the configs on the target topic, or in `route.sync.configs.overrides`. If a difference is intended, add the
    config to `route.sync.configs.exclude`, or the topic to `route.readiness.ignore`.
  failover: ready with limits
  ignorable: true
- code: access_not_restricted
  severity: info
  summary: the target allows access that the source denies
  remedy: >-
    Enable an authorizer on the target and create the DENY ACLs there, or add the items to `route.readiness.ignore`.
  failover: ready with limits
  ignorable: true
- code: quota_missing
  severity: info
  summary: the target lacks client quotas
  remedy: >-
    Set the quotas on the target with `kafka-configs.sh`, or add them to `route.readiness.ignore`.
  failover: ready with limits
  ignorable: true

# Facts that need no action.
- code: retired
  severity: info
  summary: "retired: the move to the target is final"
  remedy: >-
    None. Remove the route when you no longer need its reports.
  state: retired
  explains: [source_unreachable, source_broker_unreachable, no_worker, target_unreachable]
- code: failed_back
  severity: info
  summary: another route mirrors the topics back
  remedy: >-
    None. The status of the reverse route shows whether the topics are replicated.
  state: promoted
  explains: [source_unreachable, source_broker_unreachable, no_worker]
- code: worker_view
  severity: info
  summary: this is the status of one worker
  remedy: >-
    Ask a controller for the status of the whole route.
  failover: not ready
  explains: [nothing_mirrored]
- code: worker_without_api
  severity: info
  summary: a worker serves no API, so only its checkpoints show its progress
  remedy: >-
    Start the worker with `-worker_port`. Until then, a halted partition is noticed only when its checkpoint has not
    advanced for two minutes.
  failover: not ready
- code: group_pattern_unmatched
  severity: info
  summary: a consumer group pattern matches nothing
  remedy: >-
    None, if the groups do not exist yet. Otherwise correct `route.sync.groups.include` (`--groups`), or grant Describe
    on the groups to the principal of the mirror.
- code: throttled
  severity: info
  summary: a broker quota slows down the route
  remedy: >-
    Raise the quota of the mirror if the lag is too high.
- code: rate_limited
  severity: info
  summary: a rate limit slows down partitions
  remedy: >-
    Change the limit with `causeway topics limit` if the lag is too high.
- code: records_skipped
  severity: info
  summary: records were skipped
  remedy: >-
    `causeway events` lists the skipped offsets.
