package controller

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/route"
)

// promotions returns the promoted topics. It does no I/O.
func (v *view) promotions() (all []failover.Promotion) {
	if v.cutovers != nil {
		all, _ = v.cutovers.Promotions()
	}
	return all
}

// withPromoted adds the promoted partitions, which have no worker, to the status of the mirrored ones.
func (v *view) withPromoted(t *controller.Term, s api.Snapshot) api.Snapshot {
	all, assigned := v.promotions(), t.State().Topics
	all = slices.DeleteFunc(all, func(p failover.Promotion) bool { _, stopping := assigned[p.Topic]; return stopping })
	if len(all) == 0 {
		return s
	}
	// Before the first discovery, an empty assignment does not show that no other topic is selected.
	if discovered, _ := t.DiscoveryStatus(); len(s.Partitions) == 0 && (discovered || v.cutovers.AllPromoted()) {
		s.State, s.Reason, s.Unreachable = api.StatePromoted, "all topics are promoted", ""
	}
	for i := range all {
		for _, p := range all[i].Partitions {
			s.Partitions = append(s.Partitions, promotedStatus(&all[i], p))
		}
	}
	slices.SortStableFunc(s.Partitions, func(a, b api.Partition) int { return strings.Compare(a.Topic, b.Topic) })
	return s
}

// promotedStatus returns the status of a promoted partition. Its lag is the stranded tail, until a failback has
// reported that tail to the operator.
func promotedStatus(topic *failover.Promotion, p failover.Partition) api.Partition {
	out := api.Partition{
		Topic: p.Topic, Partition: p.Partition, TargetTopic: p.TargetTopic, TargetPartition: p.TargetPartition,
		State: api.StatePromoted, Reason: "cutover " + topic.Plan, Path: "raw", TopicOrigin: "unknown",
		LogOffsets: api.LogOffsets{SourceStart: route.NoOffset, SourceEnd: p.SourceEnd, SourceLastStable: route.NoOffset},
		Position:   p.SourceOffset, Acked: p.SourceOffset, Committed: p.SourceOffset, TargetEnd: p.TargetOffset,
	}
	switch {
	case topic.ReverseRoute != "":
		out.Reason += "; route " + topic.ReverseRoute + " mirrors the topic back"
	case p.Missing > 0:
		out.LagRecords, out.LagBytes = p.Missing, -1
		out.Reason += fmt.Sprintf("; source offsets %d to %d are stranded and will not be mirrored", p.SourceOffset, p.SourceEnd-1)
	}
	return out
}

// onlyPromoted reports whether a topic ("" means the whole route) has only promoted partitions. If it has any, their
// stranded tails are measured again.
func (v *view) onlyPromoted(ctx context.Context, topic string) (bool, error) {
	if !slices.ContainsFunc(v.promotions(), func(p failover.Promotion) bool { return topic == "" || p.Topic == topic }) {
		return false, nil
	}
	if err := v.cutovers.CheckOldSource(ctx); err != nil || topic != "" {
		return true, err
	}
	return v.Snapshot().State == api.StatePromoted, nil //nolint:contextcheck // api.Mirror.Snapshot takes no context
}
