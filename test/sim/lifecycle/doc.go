// Package lifecycle tests cutovers with generated sequences of operator actions, application actions and faults.
//
// A run starts two clusters, a and b, and one or three processes of `causeway run` that mirror a to b. It then executes the
// steps of a scenario, ends all faults, follows the remedies that the status prints, and promotes each topic once more. The
// operator uses only the CLI and the API. The oracle knows only what franz-go clients have written and read.
//
// # Properties
//
//  1. Every acknowledged record is on the active cluster, or in a reported gap, or within the reported recovery point.
//  2. No record is stored twice, and the mirror writes nothing to the active cluster of a topic, or to another team's topic.
//  3. A group that is reported as exact neither skips nor repeats. No group skips a record unless the operator has accepted
//     a blocker. Only applications change the committed offsets on the active cluster. The committed offsets of an
//     application that reads, processes and writes are never ahead of its results, on either cluster. A planned promote
//     repeats no record, and a failback feeds no group that runs on both clusters, unless the operator has accepted that.
//  4. Every good verdict is true, and a correct, quiet setup gets a good verdict. That covers `wait`, `verify`, healthy,
//     ready, lag 0, the gaps, the export, and the ACLs and configs of the active cluster.
//  5. No command hangs or is refused without a reason. When the faults end, the remedies lead back to a healthy route.
//  6. With route.preserve_offsets, the status and the report of a promotion cover every record that has different offsets
//     on the two clusters. The offsets differ only after a fault or a mistake that explains it.
//  7. A switch is all or nothing. On the network, no two gateways forward writes to different clusters, and none forwards a
//     write to the standby, unless the operator has accepted that it does not respond.
//  8. In a planned switch, no acknowledged record of a running client is lost, stored twice or reordered, and no transaction
//     is split. A failover loses only what it reports, and stores only those records twice that were in flight. No consumer
//     skips a record unless the operator has accepted a blocker, and the group repeats records only after a fault.
//  9. Outside a cutover, an outage of the mirror or of the standby does not delay the running clients. When the faults end,
//     all clients make progress, `gateways list` is true, and a correct setup can switch without a blocker.
//  10. Causeway removes no record, and no original timestamp, from the last cluster that has it, unless the record is in an
//     export, or in an exact stranded or foreign gap that the operator has accepted, or a dry run has listed it under a code
//     that the same command accepts. That includes retention and compaction under a config that no user has chosen. A rebuild
//     lists a range only if the other cluster lacks one of its records, or is about to delete it. A topic keeps its replication
//     factor, its partitions and its own configs, a cutover announces the partitions that it adds, and no setting that the
//     route has for b appears on a.
//  11. If a route is ready, or a cutover has no finding for a topic, applications find the same records, partition count and
//     latest value of each key on the standby, apart from configured differences. A report of 0 missing offsets is true. The
//     status reports no difference that does not exist, and calls no marker and no copy the record of another producer.
//  12. While nothing changes, the status, the dry run and the command agree on whether a cutover is possible, and on its
//     codes. The plan names everything that limits the readiness. A run that never compares them fails.
//  13. Every journey can be finished. New topics have a copy after a migration, a standby can be retired while it is off, and
//     a replaced source needs no restart. A stranded tail, a planned promote and another deployment raise no alarm.
//  14. A schema ID that an application has used never resolves to another schema, on either registry. The mirror removes and
//     replaces no version. It changes no global mode or level, and no subject of another team. Applications can register
//     their schemas except during an import, and no subject keeps the mode IMPORT when the faults end. A ready route, and a
//     promote that has accepted no schema code, mean that the standby has every ID and effective compatibility level of the
//     topics. So does the end of all faults. A registry outage delays no record, and blocks no failover. Every condition of
//     schema sync has a cause.
//  15. Accepting some risks never lets a blocker of another risk pass.
//  16. Every record that was acknowledged before a recovery point is on the standby, or in a known gap. That covers the times
//     of the route and of each topic, in the status after every step, in a dry run and in a report. A ready route has a recent
//     recovery point. No group repeats more records than the limit in the report.
//  17. The loss of one broker of three, and a rolling restart, cause no condition with the severity error, and the route becomes
//     healthy again by itself. A route whose active cluster has had only one broker for 90 s is not healthy. A failover does
//     not wait for a source that has lost brokers. A copy has the replication factor of its source, unless the route sets one.
//
// Both clusters are read after every step. The status may be some seconds old, so it is checked in the step `settle`. If a
// route was ready then, and applications have only used it normally since, no report excuses a flaw: a promote has no blocker,
// leaves no record behind, and moves each group exactly, even if the mirror lags or the leader is killed.
//
// # Scenarios
//
// A scenario is a list of options, followed by steps:
//
//	acls latest; produce t1 active x3; outage t1 active hang; failover all careful; heal; failback all accept
//
// Each topic has an active cluster, which its applications use, and a standby. A step names a cluster by its role for a
// topic. A careful operator gives up when a command is refused; with `accept`, the operator accepts the blockers. The step
// `reverse` is `promote --reverse`, and `rebuild` is `failback --rebuild`. The step `during 2s`
// postpones the next fault or application step until 2 s after the start of the next cutover command, and
// `at after-drain 1ms` until that step of the cutover has finished. The step `lag` delays the mirror's writes.
// A postponed change of the standby's configs or partitions is omitted if the command may rebuild a topic.
//
// The operator names the destination with --to. The step `repeat` runs the latest cutover command again, unless another
// step has given it something to do. It must start no plan and exit with 0. With `without-to`, a repeated move to b must
// be refused with destination_required. A repeated rebuild copies its topic again. Violations count under property 5.
//
// Every third seed has the option `gateway`. Idempotent and transactional producers, a group member and a manually assigned
// consumer then run through up to three processes of `causeway gateway`, with a load balancer in front. These running clients
// are restarted only if the state and all gateways have lost the directive, or if a failover reports that their topic is missing.
// The transactional producer initializes again after a fatal error. The step `at all 3ms` is
// like `during`, but counts from the first directive with that phase. The other applications bypass the gateways.
// With `small-memory` and `hostile-viewer`, a Kafka client and a viewer attack during each cutover command (attacks_test.go).
// With `unchecked-groups`, group sync is slow during a failover, and the operator does not wait for it.
//
//	gateway second-gateway same-offsets transactions; at all 3ms; kill-leader restart; reverse all careful
//
// Another third of the seeds has a standby that holds less than its source: because of route.start, a filter, a skip policy,
// `partitions reset`, DeleteRecords, or a retention, cleanup policy or timestamp type that is overridden, excluded or set on an
// existing topic. The properties 1 to 6 count such a record as mirrored. The topics also get settings of their own, and most
// round trips have a rebuild. The step `clean` applies the retention and the compaction that a topic has at that time. The
// step `rebuild-accepting` accepts one code and exports nothing. The step `at deletion` counts from the DeleteTopics request.
//
//	short-retention own-settings; produce t1 active x3; settle; clean t1 standby; promote all careful; rebuild all careful
//
// Each scenario then gets further options and steps at random points (variation_test.go): renamed topics, other partition
// counts, an equal retention that the clusters apply at different times, DeleteRecords and late abort markers on the standby,
// and compaction with tombstones. The step `expire` runs the log cleaner before and after delete.retention.ms. The mirror
// often misses such steps, because it is stopped, paused or cut off.
//
//	compacted expiring; produce t1 active x3; stop-mirror; delete-keys t1 x1; expire t1 active; heal; promote all careful
//
// The scenarios without gateways also draw topic rules (rules_test.go). A rule removes or replaces a prefix of all topics,
// or of t1 alone, so that a failback must remember where each topic came from. The overrides apply to all topics or only
// to t1, and a later rule may have other values that must not apply.
//
// Every sixth seed is a journey of the guides: a rehearsal, a migration topic by topic, a disaster after which the source
// returns with its data or empty, and a retirement. In the scenarios without gateways, applications also make mistakes
// before the cutovers. They start on the standby, crash without leaving their group, leave offsets in an open
// transaction, or get an ACL that is not synced. With the step `neighbor`, another deployment promotes a topic of its
// own.
//
//	members; produce t1 active x3; consume t1 active g1 all x1; outage t1 active hang; join t1 standby g1; failover all careful
//
// The step `rebuild-copy` is `topics rebuild`, in whichever direction mirrors the topic. If a failback needs a rebuild, the
// operator accepts that, or with the option `avoids-rebuilds` the risks of continuing. A failback must not rebuild a topic
// whose history gives no reason for it. Violations count under property 10.
//
// With the option `waves`, the route starts without t2. The step `select-wave` adds that topic to the file, at some point
// after the first cutover. The step `rename-route` gives the route another name and restarts the processes, unless a fault
// or a cutover is in progress. Scenarios with gateways or a shared target topic have neither step. The steps `delete` and
// `recreate` delete a topic on either cluster.
//
//	waves; reverse all careful; select-wave; rename-route; settle; promote t2 careful; delete t1 active
//
// In every tenth seed, several sources write to one target partition: two topics of the route, two deployments, or two
// partitions with `modulo`. Such topics are copy-only, so the scenario has no cutover.
//
// A third of all scenarios has the option `schemas`, with a fake registry for each cluster (package registrytest).
// Applications register schemas, delete versions and change compatibility levels, in the registry of the cluster on which
// their topic is active. The records contain no IDs: an ID counts as used once it is registered. With `lost`, an application
// registers a schema again that its registry does not have. A `registry-outage` excuses nothing under the other properties,
// except a refused promote. The steps `at import` and `interrupt-import` cause a fault while a subject has the mode IMPORT.
// With `loses-registry`, the active registry is emptied at the end. The status must report that, and no ID may be repeated.
// No scenario with registries replaces two clusters.
//
//	schemas axonops-b; register t1 avro; registry-outage t1 active hang; outage t1 active hang; failover all accept; register t1 lost
//
// With `other-teams`, both registries also have a subject that is not mirrored. Its IDs do not collide at the start. It gets
// a new version after each step, and before each write of the mirror.
//
// A quarter of all scenarios has the option `three-brokers` (package brokers). The applications' topics then have three
// replicas, and min.insync.replicas is 2. The steps `lose-broker` and `lose-two-brokers` kill, freeze or stop brokers until the
// next `heal`: the coordinator of a group, the leader of a partition, or a given broker. `roll-brokers` restarts one after the
// other. They also happen within cutovers, and the loss of two brokers replaces half of the outages. With `watch`, the step
// starts from a healthy route and checks the status under property 17. With `combined-quorum`, Metadata stays stale while
// two brokers are down. The running clients notice these faults. The other applications only stop while two brokers are down.
//
//	three-brokers; lose-broker t1 standby watch freeze b0; heal; lose-two-brokers t1 active continue kill leader; failover all accept
//
// No scenario lets the standby of a topic both lose records and get the writes of another producer, because Causeway
// assumes that this does not happen. Some regressions do both, to show that a rebuild still deletes no unlisted record.
//
// # Exemptions
//
// A check reports each flaw that it finds. The flaw passes only if a row of the table in exemptions_test.go covers it. A run
// ends with the number of scenarios and cases for which each row has applied; pass -v to see that.
//
// # Configuration that is not drawn
//
// config_test.go and rules_test.go list the keys that the options set. These other keys and values also affect the data:
//
//   - route.isolation `read_uncommitted` and route.delivery `at-least-once`. They give up property 2, and the oracle finds a
//     record by its only offset.
//   - route.loops `drop`, a second entry of `routes`, and `runtime_routes`. The model has one route and two clusters, and one
//     of them is active for each topic.
//   - route.on.refused. The embedded brokers reject a record only for its size. Its policies are those of route.on.oversized.
//   - route.on.oversized `raise`. It changes a topic config, which the oracle cannot tell from a violation of property 10.
//   - route.on.deleted, diverged, foreign_writer, recreated, target_lost and truncated. The faults are drawn, but only with
//     the default policies. The oracle learns of intended losses and duplicates from the operator's `partitions reset`.
//   - route.topics.exclude, except for a later wave, and route.sync.groups.exclude. The model has no topic or group that
//     must stay on its cluster.
//   - route.topics.mapping_file. Its entries work like rules with a fixed name.
//   - route.topics.rename with a suffix. The oracle finds the topics in messages and prefixed ACLs by the ends of their names.
//   - route.topics.create `false`, except with `modulo`, and route.sync.configs.enabled `false`. The operator would have to
//     repeat each change of a topic on the standby.
//   - route.start with a point in time, which a duration also yields; `target` with the records of another mirror; and
//     `latest` with a replaced cluster b. In the last two cases, the oracle cannot know where the route starts.
//   - route.readiness.ignore, apart from application_state. It turns off the verdicts that the test checks.
//   - route.sync.schemas. Every subject belongs to a topic of the route, or is referenced by such a subject.
//   - worker.spill. A killed process shares the test's file system, so it would still change its files.
//   - route.limits, the limits of a topic, worker.max_request_size and worker.memory. The scenarios write too little to reach
//     them. The step `lag` stands for a slow mirror.
//   - coordination.backend and offsets. The state is always on the target, because the simulation has no ZooKeeper.
//
// # Search, replay and shrink
//
// testdata/regressions.txt has the scenarios that once failed, in classes. TestLifecycle runs the first one of each
// class and three seeds, unless flags select other scenarios. TestRegressions runs the others, or a sample of them in
// `make test-integration`. Each scenario has its own process, and one runs on each core.
//
//	go test ./test/sim/lifecycle -timeout 1h -seeds 1-1000                   # search, and shrink one scenario for each kind of violation
//	go test ./test/sim/lifecycle -seeds 1-200 -shrink 0 -known 'no-way-out'  # ignore these violations; print scenarios in full
//	go test ./test/sim/lifecycle -seeds 1-200 -with same-offsets             # only the scenarios with an option
//	go test ./test/sim/lifecycle -seeds 1-200 -three-brokers                 # every seed with three brokers, and their faults
//	go test ./test/sim/lifecycle -run '/regressions.txt:19$'                 # the regression in that line
//	go test ./test/sim/lifecycle -v -scenario '...'                          # replay; -log adds the logs of the processes
//	go test ./test/sim/lifecycle -timeout 1h -run Real -real-for 30m         # real brokers; also takes -seeds and -scenario
//
// `make test-long` runs 1,000 seeds, and 30 minutes on real brokers. To shard a search, give each machine another range of seeds.
//
// A seed determines the scenario, but not the order in which goroutines run. A violation that needs a race may therefore
// need several replays.
//
// # The simulation
//
// All processes of a scenario run in one test process, on the network of package simulation. With embedded clusters, a run also uses
// its simulated clock, so timeouts take no time.
//
// A killed process is cut off and then stopped. A frozen process is cut off by links that deliver its bytes later, but its
// timers still run. Without `three-brokers`, each cluster has one broker, and an embedded cluster only reports a higher
// replication factor. A real cluster always has one broker, and the steps `offline`, `lag`, `fail` and those for single brokers
// do nothing there. Outside the gateways, a group has at most one member on each cluster, with the classic protocol.
// The running clients use neither TLS nor SASL, and commit no offsets in transactions.
//
// # Files
//
//	scenario_test.go  the generator and the shrinker
//	search_test.go    the processes that run the scenarios
//	exemptions_test.go  the flaws that pass
//	actions_test.go   the table of actions, which operator_test.go, apps_test.go and faults_test.go implement
//	repetition_test.go  the step `repeat`
//	cli_test.go       all command lines, and all parsing of output
//	model_test.go     what the clients know, and how they read the clusters
//	discovery_test.go  the topics that the route gets later: the new topic t3, and t2 as a second wave
//	rename_test.go    the step `rename-route`
//	fence_test.go     the fence markers that a scenario removes
//	oracle_test.go    the properties 1 to 6
//	switch_test.go    the properties 7 to 9, for gateways_test.go and the running clients of clients_test.go
//	loss_test.go      the property 10, for the options, actions and scenarios of standby_test.go
//	equivalence_test.go  the property 11, for variation_test.go, compaction_test.go and sharing_test.go
//	agreement_test.go  the property 12
//	outcomes_test.go  the property 13, for journeys_test.go and members_test.go
//	registries_test.go  the property 14, for the registries, actions and scenarios of schemas_test.go
//	teams_test.go     the other teams that use the registries
//	recoverypoint_test.go  the property 16
//	brokers_test.go   the property 17, and the faults of single brokers
//	rebuild_test.go   `topics rebuild`, and the decisions of a failback
//	config_test.go, rules_test.go  the configuration file
//	world_test.go     one run, with its processes
//	embedded_test.go, log_test.go, cleaner_test.go, coordinator_test.go, real_test.go  the two kinds of clusters
package lifecycle
