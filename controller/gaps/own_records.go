package gaps

import (
	"context"
	"fmt"
	"maps"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// OwnRecords returns why the copy of a source topic has, or may have, a record that the source never had. It omits only the
// topics for which a search of the target has just shown that every record is a copy from the present source topic.
func (w *ForeignWatcher) OwnRecords(ctx context.Context, names []string) (reasons map[string]string, err error) {
	reasons = map[string]string{}
	standbys, _ := w.deps.Observer.LastTopics()
	topics := map[string]observe.Topic{}
	for _, name := range names {
		switch topic := standbys[name]; {
		case w.deps.Finder.Promotions.Table().Promoted[name] != nil, w.deps.Busy(name):
			reasons[name] = "applications may use the topic after a cutover"
		case topic.Target == "":
			reasons[name] = "a copy-only topic is not searched for the records of other producers"
		default:
			topics[name] = topic
		}
	}
	if len(topics) == 0 {
		return reasons, nil
	}

	observed, err := w.deps.Observer.All(ctx, topics, observe.BothClusters)
	if err != nil {
		return nil, err
	}
	known := ownRecordsIn(observed)
	maps.Copy(reasons, known)

	// Only the topics without a known reason are searched, because a change can stay held for many rounds.
	skipped := map[string]bool{}
	for name := range known {
		skipped[name] = true
	}
	if len(skipped) == len(topics) {
		return reasons, nil
	}
	observed = observed.Without(skipped)
	if err = w.Examine(ctx, observed); err != nil {
		return nil, err
	}
	observed = w.deps.Observer.WithKnownGaps(ctx, observed)
	maps.Copy(reasons, ownRecordsIn(observed))
	return reasons, nil
}

// ownRecordsIn is OwnRecords without a search.
func ownRecordsIn(observed *observe.Observation) map[string]string {
	reasons := map[string]string{}
	for _, p := range observed.Partitions {
		if reason := ownRecordsOf(observed, p); reason != "" && reasons[p.Topic] == "" {
			reasons[p.Topic] = fmt.Sprintf("partition %d %s", p.Partition, reason)
		}
	}
	for name, topic := range observed.Topics {
		for _, p := range observed.Target.Partitions(topic.Target) {
			if log := observed.Target.Of(p); p.Partition >= topic.Partitions && (log.Err != nil || log.Start < log.End) {
				reasons[name] = fmt.Sprintf("partition %d is not a copy of a source partition", p.Partition)
			}
		}
	}
	return reasons
}

func ownRecordsOf(observed *observe.Observation, p route.Partition) string {
	target := observed.TargetOf(p)
	log := observed.Target.Of(target)
	checkpoint, started := observed.Started(p)
	if log.Err != nil || observed.Source.Of(p).Err != nil {
		return "cannot be read on both clusters"
	}

	// An accepted gap counts too. The operator has accepted that its records are not mirrored, and not that they are deleted.
	for _, gap := range observed.Gaps[p.Topic] {
		sameLog := gap.OnTarget && gap.Partition == p.Partition && !gap.TopicID.Differs(observed.Target.Topics[target.Topic].ID)
		if sameLog && (gap.To == route.NoOffset || gap.To > log.Start) {
			return fmt.Sprintf("has a %s gap at offset %d", gap.Kind, gap.From)
		}
	}

	switch {
	case !started, !checkpoint.HasProducerID(), observed.Reported(p).State != status.StateMirroring:
		return "is not being mirrored"
	case observed.LogChanged(p):
		return "was recreated or truncated"
	case log.Start < checkpoint.CopiesFrom():
		return fmt.Sprintf("has records before offset %d, which an earlier mirror or an earlier source topic has left",
			checkpoint.CopiesFrom())
	case checkpoint.Continuity.TargetFilter != "":
		return "may have records that a filter has kept from the other cluster"
	case log.LastStable < log.End:
		return "has an open transaction"
	case observed.Search[p] != "":
		return "is not searched yet: " + observed.Search[p]
	}
	return ""
}
