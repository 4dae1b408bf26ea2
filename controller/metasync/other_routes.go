package metasync

import (
	"context"
	"strings"

	"github.com/causeway-mirror/causeway/internal/lineage"
)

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
