package check

import (
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// Rebuild describes topics that are deleted on the standby, and are copied from the active cluster again.
type Rebuild struct {
	Standby, Active *logscan.Snapshot
	// OnTarget is true if the standby is the target of the plan. In a failback, it is the source.
	OnTarget bool
	// Topics is by the name on the source of the plan.
	Topics map[string]RebuiltTopic
}

// RebuiltTopic is one topic of a Rebuild.
type RebuiltTopic struct {
	OnStandby, OnActive string // its names
	// MayDelete is true if the plan states that the topic is rebuilt. No other topic is deleted, whatever the clusters hold.
	MayDelete bool
	// Saved is the definition that this plan or an earlier one has stored, or nil.
	Saved *topicstate.Definition
	// Gaps holds the known gaps, with the standby as their source.
	Gaps []offsets.Gap
}

// Without returns the rebuild of the other topics.
func (r *Rebuild) Without(topics map[string]bool) *Rebuild {
	next := *r
	next.Topics = maps.Clone(r.Topics)
	maps.DeleteFunc(next.Topics, func(name string, _ RebuiltTopic) bool { return topics[name] })
	return &next
}

// Names returns the keys of Topics, sorted.
func (r *Rebuild) Names() []string { return slices.Sorted(maps.Keys(r.Topics)) }

// StandbyNames returns the names of some topics on the standby.
func (r *Rebuild) StandbyNames(names []string) (onStandby []string) {
	for _, name := range names {
		onStandby = append(onStandby, r.Topics[name].OnStandby)
	}
	return onStandby
}

// ActiveNames returns the names of some topics on the active cluster.
func (r *Rebuild) ActiveNames(names []string) (onActive []string) {
	for _, name := range names {
		onActive = append(onActive, r.Topics[name].OnActive)
	}
	return onActive
}

// Deletes reports whether a topic has yet to be deleted.
func (r *Rebuild) Deletes(name string) bool { return r.Topics[name].MayDelete && r.needsDeletion(name) }

// needsDeletion reports whether a full copy would follow old records. The standby keeps a topic that the active cluster lacks.
func (r *Rebuild) needsDeletion(name string) bool {
	topic := r.Topics[name]
	return !r.Standby.Empty(topic.OnStandby) && !r.Active.Missing(route.Partition{Topic: topic.OnActive})
}

// ToDelete returns the topics that have yet to be deleted, sorted.
func (r *Rebuild) ToDelete() []string {
	return slices.DeleteFunc(r.Names(), func(name string) bool { return !r.Deletes(name) })
}

// GapsOnStandby returns the gaps whose records the present topic of the standby has.
func (r *Rebuild) GapsOnStandby(name string) []offsets.Gap {
	topic := r.Topics[name]
	return slices.DeleteFunc(slices.Clone(topic.Gaps), func(g offsets.Gap) bool {
		return g.OnTarget || r.Standby.Recreated(topic.OnStandby, g.TopicID)
	})
}

// Stranded returns the gaps whose records are listed with the code stranded_records.
func (r *Rebuild) Stranded(name string) []offsets.Gap {
	return slices.DeleteFunc(r.GapsOnStandby(name), func(g offsets.Gap) bool {
		// The code of a foreign record must not depend on whether the mirror has noticed the record yet.
		foundByMirror := r.OnTarget && g.Kind == offsets.GapForeign && g.Accepted.IsZero()
		return foundByMirror || gaps.CodeOf(&g) != status.StrandedRecords
	})
}

// RemainingGaps returns the gaps that a topic has after it was copied in full, with the active cluster as their source.
func (r *Rebuild) RemainingGaps(name string) []offsets.Gap {
	topic := r.Topics[name]
	// The records that only the active cluster has are copied now. Only a failback keeps the gaps that report the losses of
	// the old source.
	known := slices.DeleteFunc(slices.Clone(topic.Gaps), func(g offsets.Gap) bool { return g.OnTarget || r.OnTarget })
	known = topic.Saved.WithoutDeleted(known)
	return gaps.Flipped(offsets.WithGaps(known, topic.Saved.LostCopies(r.Active, topic.OnActive)...))
}

// Replaceable checks what every rebuild needs. The records and the settings of the topics have separate checks.
func Replaceable(rebuild *Rebuild, createsTopics bool) (found finding.Set) {
	impossible := finding.Of(status.FailbackImpossible)
	if rebuild.OnTarget {
		impossible = finding.Of(status.RebuildImpossible)
	}
	for _, name := range rebuild.Names() {
		if !rebuild.Topics[name].MayDelete && rebuild.needsDeletion(name) {
			found.AddTopic(finding.Of(status.TopicRecreated), name,
				"it was missing on {active} when the plan decided to keep it on {standby}")
		}
	}
	for _, name := range rebuild.ToDelete() {
		if !createsTopics {
			found.AddTopic(impossible, name,
				"route.topics.create is false, so the rebuild may not create the topic; recreate it on {standby} yourself")
		}
		for _, p := range rebuild.Standby.Partitions(rebuild.Topics[name].OnStandby) {
			if err := rebuild.Standby.Offline(p); err != nil {
				named := route.Partition{Topic: name, Partition: p.Partition}
				found.AddPartition(finding.Of(status.LogsNotCompared), named, err.Error())
			}
		}
	}
	return found
}

// NoConsumers checks that no group has members on the standby that read a topic to delete. members is by group.
func NoConsumers(rebuild *Rebuild, members map[string][]groups.Member) finding.Set {
	return Readers(status.StandbyInUse, rebuild.StandbyNames(rebuild.ToDelete()), members)
}

// Readers returns a fact for each group that has a member which reads one of the topics. members is by group.
func Readers(code status.Code, topics []string, members map[string][]groups.Member) (found finding.Set) {
	for _, group := range slices.Sorted(maps.Keys(members)) {
		read := slices.IndexFunc(topics, func(topic string) bool {
			return slices.ContainsFunc(members[group], func(m groups.Member) bool {
				return slices.Contains(m.Topics, topic)
			})
		})
		if read >= 0 {
			found.AddGroup(finding.Of(code), group, "topic "+topics[read])
		}
	}
	return found
}

// Mirrored checks that each target topic is the copy of a mirrored source topic. mirrored holds all topics of the direction.
func Mirrored(observed *observe.Observation, mirrored map[string]observe.Topic) (found finding.Set) {
	impossible := finding.Of(status.RebuildImpossible)
	active := map[string]bool{} // the target topics that applications use
	for _, record := range observed.Promotions.Promoted {
		active[record.Target] = true
	}

	for _, name := range observed.Names() {
		switch target := observed.Topics[name].Target; {
		case observed.Promotions.Promoted[name] != nil || active[target]:
			found.AddTopic(impossible.In(status.CasePromoted), name, "it was promoted, so applications may use it on {target}")
		case target == "" || mirrored[name].Target != target:
			found.AddTopic(impossible, name, "it is not mirrored, or its target topic is unknown")
		}
	}
	return found
}

// ExclusiveTargets checks that each target topic is the copy of an existing source topic, and of nothing else. writers names
// another route that writes a target topic, by that topic.
func ExclusiveTargets(observed *observe.Observation, writers map[string]string) (found finding.Set) {
	impossible := finding.Of(status.RebuildImpossible)
	for _, name := range observed.Names() {
		switch target := observed.Topics[name].Target; {
		case observed.Source.Missing(route.Partition{Topic: name}):
			missing := impossible.In(status.CaseSourceMissing)
			found.AddTopic(missing, name, "it does not exist on {active}, so {standby} has the only copy")
		case writers[target] != "":
			found.AddTopic(impossible, name, "route "+writers[target]+" also writes its target topic")
		}
	}
	return found
}

// RebuildsComplete reports the topics whose new copy has not caught up.
func RebuildsComplete(observed *observe.Observation) (found finding.Set) {
	for _, name := range observed.Names() {
		if rebuild := observed.Promotions.RebuildOf(name); rebuild != nil && !CopiedAgain(name, rebuild, observed.Status) {
			found.AddTopic(finding.Of(status.RebuildIncomplete), name, "")
		}
	}
	return found
}

// emptied reports whether a rebuild has stopped a topic, or has not started to copy it. No group offset can be translated
// for such a topic. That must not block a failover, which warns of it with RebuildsComplete.
func emptied(observed *observe.Observation, topic string) bool {
	rebuild := observed.Promotions.RebuildOf(topic)
	if rebuild == nil {
		return false
	}
	for n := range observed.Topics[topic].Partitions {
		if _, started := observed.Started(route.Partition{Topic: topic, Partition: n}); rebuild.Stopped || !started {
			return true
		}
	}
	return false
}

// CopiedAgain reports whether the target has acknowledged the records that the source had at the start of the new copy.
func CopiedAgain(name string, rebuild *topicstate.Rebuild, workers *status.Status) bool {
	for n, end := range rebuild.Ends {
		reported := observe.StatusOf(workers, route.Partition{Topic: name, Partition: int32(n)})
		withoutLag := observe.Sending(reported) && reported.LagRecords == 0 // the source may have lost records since
		if reported.Padding != nil || reported.Acked < end && !withoutLag {
			return false
		}
	}
	return !rebuild.Stopped
}

// CompactedAlike reports whether the log cleaner of the standby would remove the records that the log cleaner of the
// active cluster removes. The arguments are the effective configs.
func CompactedAlike(standby, active map[string]string) bool {
	keepsHistory := slices.ContainsFunc(conflicts(standby, active), func(c topicconfig.Conflict) bool {
		return c.Key == topicconfig.MinCompactionLagMs
	})
	return topicconfig.Compacts(standby) && topicconfig.Compacts(active) && !keepsHistory
}

// RebuiltConfigs reports a topic whose records may not return to the standby, because the active cluster deletes them
// earlier than the standby would. The arguments are the effective configs.
func RebuiltConfigs(name string, standby, active map[string]string) (found finding.Set) {
	for _, c := range topicconfig.Deleting(conflicts(standby, active)) {
		found.AddTopic(finding.Of(status.CopiesMayExpire), name, c.Key+"="+c.Value)
	}
	return found
}

// conflicts lists the configs of one topic that put the records of another topic at risk.
func conflicts(from, to map[string]string) []topicconfig.Conflict {
	sources := []topicconfig.Source{{Partitions: 1, Configs: from}}
	return topicconfig.Policy{}.Conflicts(sources, topicconfig.Target{Partitions: 1, Configs: to})
}

// maxExpiryMargin is how long a copy must at least remain on the active cluster, so that the rebuild can copy it back. The
// margin is a quarter of the retention if that is shorter.
const maxExpiryMargin = time.Hour

// ExpiredBefore returns the timestamp before which a copy expires too soon to count. It is 0 unless the active topic
// has a shorter retention.ms than the standby topic.
func ExpiredBefore(standby, active map[string]string, now time.Time) int64 {
	standbyAge, standbyExpires := topicconfig.TimeRetention(standby)
	activeAge, activeExpires := topicconfig.TimeRetention(active)
	if !activeExpires || standbyExpires && activeAge >= standbyAge {
		return 0
	}
	margin := min(maxExpiryMargin, activeAge/4)
	return now.Add(margin - activeAge).UnixMilli()
}

// Discarded holds the ranges that the operator allows a rebuild to delete, by source partition.
type Discarded map[route.Partition][]offsets.Gap

// NewDiscarded returns the given ranges, and those stranded gaps that the operator has accepted earlier.
// An inexact gap does not count, because it can also hold the mirrored records that the active cluster has deleted.
func NewDiscarded(ranges []copyscan.UniqueRange, rebuild *Rebuild) Discarded {
	all := Discarded{}
	for _, r := range ranges {
		all[r.Source()] = append(all[r.Source()], r.Gap())
	}
	for name := range rebuild.Topics {
		for _, gap := range rebuild.Stranded(name) {
			if !gap.Accepted.IsZero() && !gap.Inexact {
				p := route.Partition{Topic: name, Partition: gap.Partition}
				all[p] = append(all[p], gap)
			}
		}
	}
	return all
}

func (d Discarded) covers(r *copyscan.UniqueRange) bool {
	return slices.ContainsFunc(d[r.Source()], func(g offsets.Gap) bool {
		return !g.TopicID.Differs(r.TopicID) && g.From <= r.From && r.To <= g.To
	})
}

// UniqueRecords lists the records that only the standby has.
func UniqueRecords(ranges []copyscan.UniqueRange, allowed Discarded) (found finding.Set) {
	for _, r := range ranges {
		reason := deletionOf(&r)
		reason.Resolved = allowed.covers(&r)
		found.AddPartition(reason, r.Source(), r.Describe())
	}
	return found
}

// CompactedRecords lists the records that a scan has taken for compacted. The logs cannot prove that, because a
// truncation that no worker has noticed can leave the same unused offsets.
func CompactedRecords(result *copyscan.Result) (found finding.Set) {
	if result.Compacted > 0 && result.Err == nil {
		found.AddPartition(finding.Of(status.CompactionAssumed), result.Source(), human.Plural(result.Compacted, "record"))
	}
	return found
}

// UnlistedRecords reports the unique records that have appeared since the listing. The operator has decided without
// them.
func UnlistedRecords(ranges []copyscan.UniqueRange, allowed Discarded) (found finding.Set) {
	for _, r := range ranges {
		if !allowed.covers(&r) {
			reason := deletionOf(&r).In(status.CaseUnlisted)
			found.AddPartition(reason, r.Source(), r.Describe()+", neither exported nor accepted")
		}
	}
	return found
}

func deletionOf(r *copyscan.UniqueRange) finding.Reason {
	if r.OnTarget {
		return finding.Of(r.Code)
	}
	return finding.Reason{Code: r.Code, Case: status.CaseDeleted, Remedy: status.CaseDeleted}
}
