package check

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// RebuildFacts is what Replaceable needs to know apart from the logs.
type RebuildFacts struct {
	CreatesTopics bool // route.topics.create
	AllPromoted   bool // the direction mirrors no topic
	OppositeKnown bool // this process leads the opposite direction
	// PromotedBack holds the topics that the opposite direction has promoted since, so that applications use the source.
	PromotedBack map[string]bool
	// Unreadable holds the errors of the search for records of applications, by source partition.
	Unreadable map[route.Partition]error
}

// Replaceable checks that the topics on the source can be replaced. Their records and settings have separate checks.
func Replaceable(reversal *Reversal, facts RebuildFacts) (found finding.Set) {
	if reversal.Replacement != nil && !facts.AllPromoted {
		found.Add(finding.Fails.On(status.NotPromoted), "{source} was replaced, but the route still mirrors topics from it")
	}
	impossible := finding.Fails.On(status.FailbackImpossible)
	for _, name := range slices.Sorted(maps.Keys(reversal.InFull)) {
		record := reversal.Promotions.Promoted[name]
		if record != nil && len(record.AbandonedTails()) > 0 && reversal.Source.Recreated(name, record.SourceID) {
			found.AddTopic(finding.Warns.On(status.StrandedUnrecoverable), name, "")
		}
		switch {
		case facts.PromotedBack[name]:
			found.AddTopic(impossible, name, "it was promoted to {source} in the meantime")
		case !reversal.Deletes(name):
			continue
		case record == nil || record.Failback != "" && !facts.OppositeKnown && !record.StandbyRetired():
			found.AddTopic(impossible, name,
				"{source} may have newer records than {target}; delete the topic on {source} if that is wrong")
		case record.MergesPartitions():
			found.AddTopic(impossible, name, "partitions were mirrored to other numbers, so their keys would not return to them")
		case !facts.CreatesTopics:
			found.AddTopic(impossible, name,
				"route.topics.create is false, so the rebuild may not create the topic; recreate it on {source} yourself")
		}

		found.AddTopic(finding.Warns.On(status.TopicRebuilt), name, "")
		for _, p := range reversal.Source.Partitions(name) {
			if cause := cmp.Or(facts.Unreadable[p], reversal.Failed[p], reversal.Source.Offline(p)); cause != nil {
				found.AddPartition(finding.Delays.On(status.LogsNotCompared), p, cause.Error())
			}
		}
	}
	return found
}

// RebuiltConfigs warns if the records of a topic may not return to the source, because the target deletes them earlier
// than the source would, or because the source rejects their size. The arguments are the effective configs.
func RebuiltConfigs(name string, source, target map[string]string) (found finding.Set) {
	for _, c := range topicconfig.Deleting(conflicts(source, target)) {
		found.AddTopic(finding.Warns.On(status.CopiesMayExpire), name, c.Key+"="+c.Value)
	}
	for _, c := range conflicts(target, source) {
		if c.Key == topicconfig.MaxMessageBytes {
			found.AddTopic(finding.Warns.On(status.SizeLimitLower), name, c.Key+"="+c.Value)
		}
	}
	return found
}

// conflicts lists the configs of one topic that put the records of another topic at risk.
func conflicts(from, to map[string]string) []topicconfig.Conflict {
	sources := []topicconfig.Source{{Partitions: 1, Configs: from}}
	return topicconfig.Policy{}.Conflicts(sources, topicconfig.Target{Partitions: 1, Configs: to})
}

// maxExpiryMargin is how long a copy must at least remain on the target, so that the rebuild can copy it back. The
// margin is a quarter of the retention if that is shorter.
const maxExpiryMargin = time.Hour

// ExpiredBefore returns the timestamp before which a copy expires too soon to count. It is 0 unless the target topic
// has a shorter retention.ms than the source topic.
func ExpiredBefore(source, target map[string]string, now time.Time) int64 {
	sourceAge, sourceExpires := topicconfig.TimeRetention(source)
	targetAge, targetExpires := topicconfig.TimeRetention(target)
	if !targetExpires || sourceExpires && targetAge >= sourceAge {
		return 0
	}
	margin := min(maxExpiryMargin, targetAge/4)
	return now.Add(margin - targetAge).UnixMilli()
}

// Discarded holds the ranges that the operator allows a rebuild to delete, by source partition.
type Discarded map[route.Partition][]offsets.Gap

// NewDiscarded returns the given ranges, and those stranded gaps, by topic, that the operator has accepted earlier.
// An inexact gap does not count, because it can also hold the mirrored records that the target has deleted.
func NewDiscarded(ranges []copyscan.UniqueRange, stranded map[string][]offsets.Gap) Discarded {
	all := Discarded{}
	for _, r := range ranges {
		all[r.Source()] = append(all[r.Source()], r.Gap())
	}
	for name, known := range stranded {
		for _, gap := range known {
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

// UniqueRecords lists the records that only the source has. They block a rebuild unless they are discarded, or their
// code is accepted.
func UniqueRecords(ranges []copyscan.UniqueRange, allowed Discarded) (found finding.Set) {
	for _, r := range ranges {
		rule := finding.Fails.On(r.Code).UnlessAccepted()
		if allowed.covers(&r) {
			rule = finding.Rule{Code: r.Code, Effect: finding.Warns, Resolved: true}
		}
		found.AddPartition(rule, r.Source(), r.Describe())
	}
	return found
}

// UnlistedRecords reports the unique records that have appeared since the listing. They cannot be accepted, because the
// operator has decided without them.
func UnlistedRecords(ranges []copyscan.UniqueRange, allowed Discarded) (found finding.Set) {
	for _, r := range ranges {
		if !allowed.covers(&r) {
			found.AddPartition(finding.Fails.On(r.Code), r.Source(), r.Describe()+", neither exported nor accepted")
		}
	}
	return found
}
