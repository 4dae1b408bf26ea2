package worker

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// watchMappingFile adds a background job that reports nonexistent source topics in the topic mapping file. The worker
// does this check because the controller may not have the file.
func (w *Worker) watchMappingFile(p *process.Route, f *config.File, source *wire.Client) {
	var lists atomic.Pointer[selection.Lists]
	read := func(f *config.File) {
		topics := &f.Route.Topics
		lists.Store(&selection.Lists{Settings: selection.Entries("mapping file "+topics.MappingFile, topics.MappingFileTopics()...)})
	}
	read(f)
	p.OnReload(read)
	p.Go(func(ctx context.Context) {
		for running := true; running; running = backoff.Sleep(ctx, f.Route.Topics.DiscoverInterval.Duration()) {
			if len(lists.Load().Settings) == 0 {
				w.mappings.Update(p.Events, nil)
			} else if found, err := source.Metadata(ctx); err == nil { // the error is ignored, because the data path reports an unreachable source
				w.mappings.Update(p.Events, lists.Load().Check(selection.Source{
					Topics: slices.Sorted(maps.Keys(found.Topics)), SkipReason: func(string) string { return "" },
				}))
			}
		}
	})
}
