package metasync

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/lineage"
)

// findWriters looks for other routes in the lineage records on the target, and plans the round again. The configs of the
// target topics have been read before. An operator raises a config for a route that already has its lineage record, so a
// round that sees the new value also sees that route.
func (r *configRound) findWriters(ctx context.Context) {
	// Without the source, a plan has no change that deletes records earlier, and a failover must not wait for this read.
	if len(r.inputs) == 0 || r.now.source == nil {
		return
	}
	sources, err := lineage.ReadSources(ctx, r.deps.Target.Groups)
	cluster := r.now.source.Identity()
	for name, t := range r.inputs {
		// The records of a source topic that the route no longer mirrors are protected by replacedSource.
		own := slices.AppendSeq(t.sourceNames(), maps.Keys(t.record.Sources))
		t.otherRoute = sources.OtherWriter(name, &cluster, own)
		t.writersErr = err
	}
	r.planTopics(planConfigs)
}

// findWritersIfNeeded calls findWriters only if the round would change a topic. On a target with many routes, each of
// them would otherwise read the lineage records of all others in every round.
func (r *configRound) findWritersIfNeeded(ctx context.Context) {
	if len(r.withStatus(Pending)) > 0 {
		r.findWriters(ctx)
	}
}

// OtherWriters describes a route of any deployment that also writes a target topic, by that topic. The result is empty if
// the principal may not read the lineage records.
func (s *Syncer) OtherWriters(ctx context.Context, topics []Topic) (map[string]string, error) {
	now, err := s.read(ctx, func() []Topic { return topics }, true)
	if err != nil {
		return nil, err
	}
	sources, err := lineage.ReadSources(ctx, s.deps.Target.Groups)
	if err != nil && !needsOperator(err) {
		return nil, err
	}

	cluster := now.source.Identity()
	routes := map[string]string{}
	for _, m := range now.topics {
		if other := sources.OtherWriter(m.name, &cluster, m.sourceNames()); other != "" {
			routes[m.name] = strings.TrimPrefix(other, "route ")
		}
	}
	return routes, nil
}
