package worker

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// checkMappingFile reports entries of the mapping file that name no topic of the source, until ctx ends. The controller
// checks all other topic lists, but it may not have this file.
func (v *service) checkMappingFile(ctx context.Context) {
	topics := &v.settings.Route.Topics
	lists := selection.Lists{Settings: selection.Entries("mapping file "+topics.MappingFile, topics.MappingFileTopics()...)}
	if len(lists.Settings) == 0 {
		return
	}
	admin := cluster.NewAdmin(v.settings.Route.Source, v.log.Named("mappings"))
	defer func() { _ = admin.Close() }()
	ticker := time.NewTicker(topics.DiscoverInterval.Duration())
	defer ticker.Stop()
	for {
		if found, err := admin.Topics(ctx); err == nil { // the data path reports an unreachable source
			v.mappings.Update(v.events, lists.Check(selection.Source{
				Topics: slices.Sorted(maps.Keys(found)), Refusal: func(string) string { return "" },
			}))
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}
