// Package metasync keeps the topic configs and the ACLs of a route's target in step with its source.
//
// A Syncer runs on the leading controller. In each round it reads both clusters, computes a Plan, applies only the
// differences and emits an event for each change. The planners (configplan.go and aclplan.go) do no I/O. Syncer.Plan
// computes the same plan without applying it, also for a feature that is disabled. If config sync is disabled, a round
// still stores the route's records.
//
// A client ACL is an ACL on a group or on a transactional ID, or one for IdempotentWrite.
//
// While a topic is mirrored, its write ACLs are withheld. A cutover calls Syncer.Release to grant them. The comment at
// the top of release_acls.go explains that step.
//
// The package guarantees the following:
//   - A failed read changes nothing. DENY ACLs are not deleted either if the source lists no ACL at all.
//   - Configs change only on topics that this route created, unless topicconfig.Policy.ExistingTopics is set.
//     The one exception is the timestamp limits that Reclaim lifts and Release restores.
//   - A round never changes a topic for which the configuration declares another writer.
//   - A change that lets a topic delete records earlier is held. Only a round that has the evidence of held.go, or an
//     operator, applies it. A cutover never does.
//   - A reverse direction does not copy a value that its source topic has as a setting for that cluster (original.go).
//   - Only ACLs that the route created are deleted. An ACL is recorded in the checkpoint store before it is created.
//   - An ACL that another client deletes is created again. Repeated deletions are reported (recreated_acls.go).
//   - Only the client ACLs of the route's clients and groups are copied. No copy applies to a topic of another team, or
//     to a group or a transactional ID that the target's ACLs give to another team (clientacls.go).
//   - A target topic does not delete data earlier because the target rejected one of several changes.
//   - A config that the target does not apply is reported once and then left out, unless records depend on it (dropped.go).
//   - A principal gets no access to a target topic that it lacks on the topic's source, and no write access before the
//     topic is promoted. Release grants only what the source granted when it was last read.
//   - An ALLOW is never copied or stored without the DENY ACLs that restrict it. An ACL that the target would ignore, such as
//     one for a subnet before Kafka 4.4, is not copied, and does not count if the target has it.
//   - After Release, the source has no influence on the topic's configs and ACLs, or on the client ACLs of the principals
//     that those ACLs name.
//   - Release creates a prefixed ACL only if it gives no new access to a topic that is not promoted, or that a
//     route may discover.
//   - A round trip without other changes leaves the ACLs of both clusters as they were, unless the standby had a DENY
//     of its own that restricts an ALLOW of the first cluster.
//
// docs/adr/023-config-and-acl-sync.md explains the design.
package metasync
