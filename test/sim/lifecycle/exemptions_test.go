package lifecycle

// This file has the table of the oracle's exemptions. A check reports each flaw that it finds. The flaw is a violation
// unless a row of the table covers it.

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// flaw is a place at which a check has found that a property does not hold. A check sets the fields that it knows.
type flaw struct {
	topic     *topic
	partition int
	site      *site
	record    *record
	offset    int64    // of the record
	message   *message // of a running client
	subject   string   // the name of a group, client, gateway, access or code
	cutover   *cutover // the cutover whose report is checked
	during    period
}

func (f flaw) of(e entry) flaw {
	f.record = e.record
	f.offset = e.offset
	return f
}

// exemption lets some classes of flaws pass.
type exemption struct {
	name string
	// classes names the flaws: the class of a violation up to its first slash, or a class that only the model passes to exempt.
	classes string
	scope   string // the partitions and offsets that applies accepts
	report  string // what applies requires from the product; empty if it requires nothing
	limit   string // the section of docs/ that tells users about the limit
	applies func(w *world, f flaw) bool
}

// notJudged is the limit of the exemptions that stand for a limit of this test, and not for one of the product.
const notJudged = "development/guarantee-tests.md#what-the-lifecycle-test-does-not-judge"

// The classes that several exemptions cover.
const (
	skipClasses   = "group-skips exact-group-skips exact-status-skips ready-but-group-skips"
	repeatClasses = "promote-repeats exact-group-repeats exact-status-repeats ready-but-group-repeats"
	hidingClasses = "ready-hides cutover-hides missing-0-is-false"
)

// exemptions returns the table. The first row that covers a flaw counts it.
//
// Never widen a row to make a seed pass. Fix the product, or document its limit and add a row that covers only that.
func exemptions() []exemption {
	return []exemption{
		// The operator has chosen or accepted the consequence.
		{
			name:    "copied-again",
			classes: "duplicate listed-although-copied message-stored-twice message-reordered repeats " + repeatClasses,
			scope: "the records of a topic that are older than its reset, its inexact failback or a frozen worker's write; " +
				"any range that a later rebuild of that topic lists",
			limit:   "concepts/failure-policies.md#copying-lost-records-again",
			applies: (*world).precedesRecopy,
		},
		{
			name:    "accepted-skip",
			classes: "group-skips",
			scope:   "the partitions in which the report does not say that the group skips nothing",
			report:  "group_skips_records or group_not_synced names the group, and is accepted",
			limit:   "concepts/guarantees.md#cutovers",
			applies: func(w *world, f flaw) bool {
				promised := f.cutover.skipsNothing[f.subject][partitionID{f.topic.name, f.partition}]
				return !promised && w.acceptedForGroup(f.cutover, f.subject, groupSkips, groupNotSynced)
			},
		},
		{
			name:    "accepted-repeat",
			classes: "promote-repeats",
			scope:   "the partitions in which the group is not reported as exact",
			report:  "group_repeats_records or group_not_synced names the group, and is accepted",
			limit:   "concepts/guarantees.md#cutovers",
			applies: func(w *world, f flaw) bool {
				return w.acceptedForGroup(f.cutover, f.subject, groupRepeats, groupNotSynced)
			},
		},
		{
			name:    "accepted-client-skip",
			classes: "skips",
			scope:   "the messages that were sent before the running consumer resumed",
			report:  "a code for the skips of its group is accepted, or offsets_differ for a consumer without a group",
			limit:   "concepts/guarantees.md#cutovers",
			applies: func(w *world, f flaw) bool { return !f.message.sent.After(w.maySkip[f.subject]) },
		},
		{
			name:    "accepted-deletion",
			classes: "group-skips-deleted",
			scope:   "the unread records that the standby has deleted",
			report:  "an accepted target_deleted_records or known_gaps names the partition, or an accepted skip names the group",
			limit:   "concepts/failure-policies.md#changes-to-a-target-topic",
			applies: func(w *world, f flaw) bool {
				listed := slices.ContainsFunc([]string{targetDeletedRecords, knownGaps}, func(code string) bool {
					return slices.Contains(w.accepted, code) && f.cutover.warnsOfPartition(f.topic, f.partition, code)
				})
				return listed || w.acceptedForGroup(f.cutover, f.subject, groupSkips, groupNotSynced)
			},
		},
		{
			name:    "accepted-access",
			classes: "access-differs",
			scope:   "the ACLs of the topics of one cutover",
			report:  "a code for ACLs is accepted",
			limit:   "concepts/limits.md#what-a-failover-knows",
			applies: func(w *world, _ flaw) bool { return w.hasAccepted(accessBlockers) },
		},
		{
			name:    "accepted-gateway",
			classes: "write-to-standby writes-to-both-clusters stranded-message",
			scope:   "the writes of one gateway, and all messages on the old cluster, until the clients have followed the switch",
			report:  "an accepted gateway_unresponsive names the gateway, or an earlier cutover says that it stays removed",
			limit:   "concepts/limits.md#running-clients-in-a-failover",
			applies: func(w *world, f flaw) bool {
				return slices.ContainsFunc(w.gateways, func(g *gateway) bool {
					return g.abandoned && (g.id == f.subject || f.message != nil)
				})
			},
		},

		// The product reports the consequence, but not the exact records.
		{
			name:    "duplicate-after-crash",
			classes: "duplicate",
			scope:   "in a compacted or purged partition, the copies of the records from the event's first offset to its time",
			report:  "the event duplicates_possible names the partition; without a kill, its reason is a failed comparison",
			limit:   "concepts/limits.md#duplicates-after-a-crash",
			applies: func(w *world, f flaw) bool {
				return !f.isOriginal() && w.takeoverMayLackRecords(f.topic) && w.announcedDuplicate(f)
			},
		},
		{
			name:    "warned-loss",
			classes: "lost-record stranded-message without-topic cutover-hides",
			scope:   "the records, keys and hidden copies of the partitions that the warning names",
			report:  "a warning with one of the lossCodes",
			limit:   "concepts/guarantees.md#cutovers",
			applies: func(_ *world, f flaw) bool {
				followsFromLoss := slices.Contains([]string{"", keysDiffer, targetTransactionOpen}, f.subject)
				return followsFromLoss && f.cutover.warnsOfPartition(f.topic, f.partition, lossCodes...)
			},
		},
		{
			name:    "source-unreadable",
			classes: "lost-record without-topic",
			scope:   "the partitions that the mirror has not seen, or whose source log has changed; see checkGaps",
			report:  "the missing offsets are unknown",
			limit:   "concepts/limits.md#what-a-failover-knows",
			applies: func(_ *world, f flaw) bool {
				_, listed := f.cutover.gaps[partitionID{f.topic.name, f.partition}]
				changed := f.topic.had("deleted-active", "lost-newest-active")
				return f.cutover.sourceUnknown && (f.record == nil || !listed || changed)
			},
		},
		{
			name:    "loss-hidden-by-writes",
			classes: "before-recovery-point",
			scope:   "the copies that the standby has lost, if another producer has also written to its topic",
			limit:   "concepts/limits.md#assumptions-about-a-standby",
			applies: func(_ *world, f flaw) bool { return f.record.copyLost && f.topic.had("written-standby") },
		},
		{
			name:    "inexact-gap",
			classes: "export-has-mirrored-record listed-in-compacted-gap",
			scope:   "the exported or listed records of a topic",
			report:  "a gap of the topic is inexact",
			limit:   "concepts/failure-policies.md#known-gaps",
			applies: func(w *world, f flaw) bool { return w.hasInexactGap(f.topic) },
		},
		{
			name:    "group-used-standby",
			classes: "group-skips",
			scope:   "in a failover, the partitions of a group that has had a consumer on the standby",
			report:  "the warning group_skips_records names the group",
			limit:   "concepts/limits.md#consumer-groups-in-a-failover",
			applies: func(w *world, f flaw) bool {
				warned := f.cutover.warnsOfGroup(f.subject, groupSkips)
				return f.cutover.kind == failover && w.usedStandby(f.topic, f.subject) && warned
			},
		},
		{
			name:    "offsets-after-mistake",
			classes: "offsets-differ-without-cause",
			scope:   "a topic whose offsets a fault or a mistake may have shifted",
			report:  "the status lists the shifted offsets; checkOffsets checks that",
			limit:   "concepts/limits.md#identical-offsets",
			applies: func(w *world, f flaw) bool { return w.offsetsMayDiffer(f.topic) },
		},
		{
			name:    "lost-source-registry",
			classes: "lost-registry-not-reported",
			scope:   "the IDs that the emptied registry of a assigns, while no topic is in the reverse direction",
			report:  "the route is not ready because of wrong_source_registry",
			limit:   "concepts/limits.md#schema-registries",
			applies: func(w *world, f flaw) bool { return w.reportsLostSourceRegistry(f.site) },
		},

		// The product reports nothing.
		{
			name:    "trial-looks-like-move",
			classes: skipClasses,
			scope:   "the records that a group has read on the standby around an outage, or after it had left the active cluster",
			limit:   "concepts/limits.md#consumer-groups-in-a-failover",
			applies: func(w *world, f flaw) bool { return w.readAfterApparentMove(f.topic, f.subject, f.record) },
		},
		{
			name:    "group-newer-than-sync",
			classes: "group-skips",
			scope:   "in a failover, the partitions of a group that has started since the mirror last settled",
			limit:   "concepts/limits.md#consumer-groups-in-a-failover",
			applies: func(_ *world, f flaw) bool { return f.cutover.kind == failover && !f.topic.groups[f.subject].known },
		},
		{
			name:    "group-rewound",
			classes: "group-skips",
			scope:   "in a failover, the partitions with a synced offset of a group that was reset since the mirror last settled",
			limit:   "concepts/limits.md#consumer-groups-in-a-failover",
			applies: func(_ *world, f flaw) bool {
				_, synced := f.topic.on[f.topic.active.other].partition(f.partition).commits[f.subject]
				return f.cutover.kind == failover && synced && f.topic.groups[f.subject].rewound
			},
		},
		{
			name:    "group-unknown-to-leader",
			classes: "group-skips",
			scope:   "in a failover, a topic that the standby has lost, if the leader has never reached the source",
			limit:   "concepts/limits.md#consumer-groups-in-a-failover",
			applies: func(w *world, f flaw) bool {
				return f.cutover.kind == failover && w.unknownToLeader(f.topic, f.subject)
			},
		},
		{
			name:    "filtered-by-a-reset",
			classes: skipClasses,
			scope:   "the records that were written on b, and that the filter has dropped when a reset copied them to b again",
			limit:   "concepts/limits.md#failbacks",
			applies: func(w *world, f flaw) bool {
				a := w.sites[0]
				filtered := f.record != nil && f.record.origin != a && w.filters(f.record)
				return filtered && f.topic.active == a && f.topic.had("reset")
			},
		},
		{
			name:    "repeats-after-a-wrong-write",
			classes: "ready-but-group-repeats",
			scope:   "a topic to which an application has written on the wrong cluster",
			limit:   "concepts/limits.md#assumptions-about-a-standby",
			applies: afterEvents("written"),
		},
		{
			name:    "in-flight-at-failover",
			classes: "message-stored-twice message-reordered repeats",
			scope:   "the messages that were in flight during a failover, or while a gateway was left behind",
			limit:   "concepts/limits.md#running-clients-in-a-failover",
			applies: func(_ *world, f flaw) bool { return f.message.unplanned },
		},
		{
			name:    "failover-before-sync",
			classes: "access-differs cutover-hides missing-0-is-false",
			scope:   "the topics of a failover that follows a change or a second fault before the mirror has settled",
			limit:   "concepts/limits.md#what-a-failover-knows",
			applies: func(_ *world, f flaw) bool { return f.cutover.kind == failover && !f.cutover.synced },
		},
		{
			name:    "lost-fence",
			classes: "mirrored-to-active",
			scope:   "the records from before a cutover whose producer ID has lost its fence in that partition",
			limit:   "concepts/limits.md#frozen-workers",
			applies: func(_ *world, f flaw) bool { return f.topic.passedLostFence(f.partition, entry{f.record, f.offset}) },
		},
		{
			name:    "record-just-before-deletion",
			classes: "record-destroyed timestamp-destroyed",
			scope:   "a record that became the only copy within the raceWindow before a rebuild deleted it",
			limit:   "concepts/limits.md#rebuilds",
			applies: func(_ *world, f flaw) bool { return f.during.end.Sub(f.during.start) <= raceWindow },
		},
		{
			name:    "deletion-like-retention",
			classes: hidingClasses,
			scope:   "the deleted copies under retention.bytes, or within clockSkew of retention.ms or older",
			limit:   "concepts/limits.md#what-the-offsets-cannot-show",
			applies: func(_ *world, f flaw) bool {
				return f.subject == targetDeletedRecords && f.topic.retentionExplains(f.record)
			},
		},
		{
			name:    "erased-key",
			classes: hidingClasses,
			scope:   "a key whose old value a cluster has compacted, and whose new value that cluster has then lost",
			limit:   "concepts/limits.md#what-the-offsets-cannot-show",
			applies: func(_ *world, f flaw) bool {
				return f.subject == keysDiffer && f.record != nil && f.topic.isErased(f.record, f.site)
			},
		},
		{
			name:    "verify-after-failback",
			classes: "verify-rejects-correct-copy",
			scope:   "a topic with records from b to which a filter, added headers or LogAppendTime would apply",
			limit:   "concepts/limits.md#failbacks",
			applies: func(w *world, f flaw) bool { return w.differsInReverse(f.topic) },
		},

		// The oracle cannot tell what is correct.
		{
			name: "step-within-cutover",
			classes: "without-topic group-skips group-skips-deleted promote-repeats access-differs cutover-hides " +
				"missing-0-is-false ready-but-stranded ready-but-group-repeats pending-offsets-overlooked " +
				"unsynced-acl-overlooked failback-despite-group-on-both-clusters failback-hides deletion-unannounced " +
				"rebuilt-without-cause rebuilt-without-consent",
			scope:   "the topics of a cutover during which an application has acted, or a fault has begun",
			limit:   notJudged,
			applies: func(_ *world, f flaw) bool { return f.cutover.changed },
		},
		{
			name:    "consumer-within-cutover",
			classes: "exact-group-skips exact-group-repeats",
			scope:   "a topic of such a cutover that a group has read on the standby",
			limit:   notJudged,
			applies: func(_ *world, f flaw) bool { return f.cutover.changed && f.topic.had("consumed") },
		},
		{
			name:    "loss-within-cutover",
			classes: "lost-record",
			scope:   "a topic of such a cutover that has lost records",
			limit:   notJudged,
			applies: func(_ *world, f flaw) bool { return f.cutover.changed && f.topic.had("lost", "deleted", "replaced") },
		},
		{
			name:    "offsets-within-cutover",
			classes: "hides-shifted-record leaves-shorter-log",
			scope:   "the topics of a cutover that any step has interrupted",
			limit:   notJudged,
			applies: func(_ *world, f flaw) bool { return f.cutover.disturbed },
		},
		{
			name:    "growth-within-cutover",
			classes: "partitions-added-unannounced",
			scope:   "a topic of an interrupted cutover that has got more partitions, or was deleted",
			limit:   notJudged,
			applies: func(_ *world, f flaw) bool { return f.cutover.disturbed && f.topic.had("grown", "deleted") },
		},
		{
			name:    "verdicts-during-change",
			classes: "verdicts-not-compared",
			scope:   "one cutover command, while the clusters or the mirror may be changing",
			limit:   notJudged,
			applies: func(w *world, _ flaw) bool { return w.mayBeChanging() },
		},
		{
			name:    "verdicts-during-reassignment",
			classes: "verdicts-outdated",
			scope:   "one cutover command, around which the leader has balanced the load",
			report:  "a log line for the reassignment",
			limit:   notJudged,
			applies: func(w *world, f flaw) bool { return w.balancedBetween(f.during.start, f.during.end) },
		},
		{
			name:    "dry-run-of-running-clients",
			classes: "dry-run-misses",
			scope:   "one switch, whose dry run cannot know how the clients and the gateways respond to the pause",
			limit:   notJudged,
			applies: func(w *world, _ flaw) bool { return w.clients != nil },
		},
		{
			name:    "repeats-after-fault",
			classes: "repeats",
			scope:   "the messages that were sent before the running consumer resumed after a fault, a failover or an accepted repeat",
			limit:   notJudged,
			applies: func(w *world, f flaw) bool { return !f.message.sent.After(w.mayRepeat[f.subject]) },
		},
		{
			name: "delayed-end-of-transaction",
			classes: "aborted-message-stored message-lost transaction-split paused-outside-cutover reads-aborted skips " +
				"repeats",
			scope:   "before KIP-890, the messages of the transaction that was open when a fault released its requests",
			limit:   notJudged,
			applies: func(_ *world, f flaw) bool { return f.message.exposed },
		},
		{
			name:    "offsets-used-twice",
			classes: "lag-too-low older-than-recovery-point false-difference",
			scope:   "a topic that has lost records, or was deleted",
			limit:   notJudged,
			applies: afterEvents("lost", "deleted", "replaced"),
		},
		{
			name:    "gap-of-earlier-log",
			classes: "gap-has-mirrored-record",
			scope:   "the gaps of a topic that has lost records, or was deleted, rebuilt or reset",
			limit:   notJudged,
			applies: afterEvents("lost", "deleted", "rebuilt", "reset"),
		},
		{
			name:    "gaps-of-replaced-cluster",
			classes: "gap-not-listed gap-has-mirrored-record deleted-record-not-listed foreign-gap status-omits-gap",
			scope:   "the gaps of all topics, after a cluster was replaced",
			limit:   notJudged,
			applies: afterEvents("replaced"),
		},
		{
			name:    "copy-started-again",
			classes: "deleted-record-not-listed",
			scope:   "the records that a source has deleted, if a partition of the topic may have started at its log start offset",
			limit:   notJudged,
			applies: afterEvents("lost", "deleted", "emptied", "rebuilt", "reset", "grown", "created"),
		},
		{
			name:    "copies-called-foreign",
			classes: "foreign-gap",
			scope:   "the foreign gaps of a topic that has changed, or that had an undo or a step within a cutover",
			limit:   notJudged,
			applies: func(_ *world, f flaw) bool {
				return f.topic.had("lost", "deleted", "reset", "created") || f.topic.undone || f.topic.raced
			},
		},
		{
			name:    "rebuild-of-changed-topic",
			classes: "rebuilt-without-cause",
			scope:   "a failback's decision to rebuild a topic that has changed, or whose records were copied again",
			limit:   notJudged,
			applies: func(w *world, f flaw) bool {
				changed := f.topic.had("lost", "deleted", "replaced", "created", "reset")
				return changed || !f.topic.recopied.IsZero() || w.repeatedByTakeover(f.topic)
			},
		},
		{
			name:    "acls-of-recreated-topic",
			classes: "access-differs",
			scope:   "the ACLs of a topic that was deleted",
			limit:   notJudged,
			applies: afterEvents("deleted", "replaced"),
		},
		{
			name:    "purged-shared-topic",
			classes: "second-source-differs",
			scope:   "the records of another deployment in a shared topic that was purged",
			limit:   notJudged,
			applies: afterEvents("purged-standby"),
		},
		{
			name:    "results-in-changed-logs",
			classes: "progress-ahead-of-results",
			scope:   "the processor's input, if it is compacted or was read on the standby, or if either topic has changed",
			limit:   notJudged,
			applies: func(w *world, f flaw) bool {
				input := f.topic.had("consumed", "lost", "deleted", "replaced", "purged", "reset", "rebuilt")
				output := w.topics[1].had("lost", "deleted", "replaced", "removed", "reset", "rebuilt")
				return input || output || w.compacted(f.topic)
			},
		},
		{
			name:    "verify-of-changed-topic",
			classes: "verify-rejects-correct-copy",
			scope:   "a topic whose copy is shared, has no first record, or may differ after a fault or a mistake",
			limit:   notJudged,
			applies: func(w *world, f flaw) bool {
				return w.mayDiffer(f.topic) || w.sharesTarget() || w.hasUnknownStart(f.topic)
			},
		},
		{
			name:    "readiness-of-changed-topic",
			classes: "correct-but-not-ready",
			scope:   "the last verdict of a run in which a fault or a mistake may have permanently changed any topic",
			limit:   notJudged,
			applies: func(w *world, _ flaw) bool { return slices.ContainsFunc(w.topics, w.mayLimitReadiness) },
		},
	}
}

// afterEvents covers the whole topic for the rest of the run, once its history has one of the events.
func afterEvents(events ...string) func(*world, flaw) bool {
	return func(_ *world, f flaw) bool { return f.topic.had(events...) }
}

// exemptFlaw identifies a flaw that an exemption has covered. The oracle finds the same flaw again after each step.
type exemptFlaw struct {
	exemption string
	flaw
	plan string // replaces the cutover
}

// exempt reports whether an exemption covers a flaw, and counts that.
func (w *world) exempt(class string, f flaw) bool {
	class, _, _ = strings.Cut(class, "/")
	for _, e := range exemptions() {
		if !strings.Contains(" "+e.classes+" ", " "+class+" ") || !e.applies(w, f) {
			continue
		}

		key := exemptFlaw{exemption: e.name, flaw: f}
		if f.cutover != nil {
			key.plan = f.cutover.id
			key.cutover = nil
		}
		if !w.exempted[key] {
			w.logf("the exemption %s covers %s", e.name, class)
			w.exempted[key] = true
		}
		return true
	}
	return false
}

// exemptionCounts has the number of flaws that each exemption has covered in one scenario.
type exemptionCounts map[string]int

func (w *world) countExemptions() exemptionCounts {
	counts := exemptionCounts{}
	for key := range w.exempted {
		counts[key.exemption]++
	}
	return counts
}

// formatExemptions returns a table of how often each exemption has applied in some scenarios, by their names.
func formatExemptions(scenarios map[string]exemptionCounts) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "EXEMPTION\tSCENARIOS\tCASES\tEXAMPLE\tLIMIT\tCOVERS")
	var unused []string
	for _, e := range exemptions() {
		var names []string
		cases := 0
		for name, counts := range scenarios {
			cases += counts[e.name]
			if counts[e.name] > 0 {
				names = append(names, name)
			}
		}
		if cases == 0 {
			unused = append(unused, e.name)
			continue
		}
		limit := path.Base(e.limit)
		if e.limit == notJudged {
			limit = "not judged by the test"
		}
		fmt.Fprintf(table, "%s\t%d\t%d\t%s\t%s\t%s\n", e.name, len(names), cases, slices.Min(names), limit, e.scope)
	}
	_ = table.Flush() // a strings.Builder does not fail

	for names := range slices.Chunk(unused, 6) {
		fmt.Fprintln(&text, "never applied:", strings.Join(names, ", "))
	}
	return text.String() + "test/sim/lifecycle/exemptions_test.go has the flaws that each exemption lets pass, and the report that it requires."
}

// isOriginal reports whether an application has produced the record to the very topic that has the flaw. The mirror
// repeats only copies. A rebuilt topic has copies of its own former records.
func (f flaw) isOriginal() bool {
	return f.record != nil && f.site != nil && f.record.origin == f.site && f.record.topicID == f.topic.on[f.site].id
}

// precedesRecopy reports whether the mirror may have been told to copy the record or the message of a flaw again.
func (*world) precedesRecopy(f flaw) bool {
	var sent time.Time
	switch {
	case f.record != nil:
		sent = f.record.sent
	case f.message != nil:
		sent = f.message.sent
	}
	return !f.topic.recopied.IsZero() && !sent.After(f.topic.recopied)
}

// acceptedForGroup reports whether the operator has accepted one of the codes, and the report names the group under it.
func (w *world) acceptedForGroup(c *cutover, group string, codes ...string) bool {
	return slices.ContainsFunc(codes, func(code string) bool {
		return slices.Contains(w.accepted, code) && c.warnsOfGroup(group, code)
	})
}

// announcedDuplicate reports whether an event has said that the partition of a flaw may get duplicates, from an offset
// that includes the record of the flaw.
func (w *world) announcedDuplicate(f flaw) bool {
	return slices.ContainsFunc(w.duplicateEvents(), func(event duplicateEvent) bool {
		if event.partitionID != (partitionID{f.topic.name, f.partition}) || !w.crashed && !event.unmatched {
			return false
		}
		return !f.record.sent.After(event.at) && f.record.highestOffset[event.source] >= event.firstOffset
	})
}
