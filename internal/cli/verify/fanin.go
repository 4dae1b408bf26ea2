package verify

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// lineageTimeout limits the wait for a group coordinator, which a comparison does not otherwise need.
const lineageTimeout = 10 * time.Second

// readLineage reads which routes have written the topics of the cluster, in any deployment. A comparison is also possible
// without the lineage records, so an error is only stored.
func (s *side) readLineage(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lineageTimeout)
	defer cancel()
	s.hops = map[string][]lineage.Hop{}
	groups, err := s.explain.Groups.Groups(ctx, lineage.GroupPrefix)
	s.hopsErr = err

	for _, group := range slices.DeleteFunc(groups, func(name string) bool { return !lineage.HoldsRecords(name) }) {
		texts, err := s.explain.Groups.GroupMetadata(ctx, group)
		if err != nil {
			s.hopsErr = err
		}
		for topic, text := range texts {
			record, _ := lineage.Parse(text) // an invalid lineage record is empty
			s.hops[topic] = append(s.hops[topic], record.Hops...)
		}
	}
}

// fanIn returns why a topic cannot be compared if its lineage records have several sources, and otherwise "".
// A route that has stopped counts too, because its records remain.
func (s *side) fanIn(topic string) string {
	hops := lineage.DistinctSources(s.hops[topic])
	if len(hops) < 2 {
		return ""
	}

	sources := make([]string, len(hops))
	for i := range hops {
		sources[i] = fmt.Sprintf("topic %s of cluster %s (route %s)",
			hops[i].Topic, hops[i].Cluster, route.ParseStorageKey(hops[i].Route).Name)
	}
	return fmt.Sprintf("topic %s on the %s is a fan-in of %s, so its records are interleaved and cannot be compared",
		topic, s.name, human.And(sources))
}

// mergedPartitions adds the source partitions that share a target partition to the result, and returns their number.
func (v *verification) mergedPartitions(t handler.Topic, sourceCount, targetCount int32, found *Result) (merged int) {
	align, err := v.handler.Align(t.Source, sourceCount, targetCount)
	if err != nil {
		return 0
	}
	for p := range sourceCount {
		if align.Counts.Merges(p) {
			merged++
		}
	}
	if merged > 0 {
		found.NotCompared = append(found.NotCompared, fmt.Sprintf("%d of the %d partitions of topic %s share a target "+
			"partition (a fan-in by route.topics.partition_mismatch: modulo) and cannot be compared",
			merged, sourceCount, t.Source))
	}
	return merged
}

// possibleCauses returns the warnings for a difference that a fan-in or an earlier mirror may have caused, although
// nothing proves that.
func (v *verification) possibleCauses(target *side) (warnings []string) {
	if target.hopsErr != nil {
		warnings = append(warnings, fmt.Sprintf("the difference may be a fan-in of several routes, "+
			"but the groups __causeway.* on the target, which list the routes, were not read: %v", target.hopsErr))
	}
	if v.Route.Topics.PartitionMismatch == handler.Modulo {
		warnings = append(warnings, "the difference may be a fan-in of several partitions, if the target topic has had "+
			"fewer partitions than the source topic (route.topics.partition_mismatch is modulo)")
	}
	if _, atGroup := route.StartGroup(v.Route.Start); atGroup && v.Since.IsZero() {
		warnings = append(warnings, "another mirror has copied the records before route.start, and may have "+
			"written them to other partitions; to compare only the later records, set --from to a time after that mirror stopped")
	}
	return warnings
}
