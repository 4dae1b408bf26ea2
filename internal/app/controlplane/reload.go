package controlplane

import (
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/controller/mirrored"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/status"
)

// reloadedKeys holds the latest values of the reloadable keys that the features read.
type reloadedKeys struct {
	topics  atomic.Pointer[config.Topics]
	ignored atomic.Pointer[[]status.Ignore]
}

func (k *reloadedKeys) setTopics(f *config.Route) { k.topics.Store(&f.Topics) }

func (k *reloadedKeys) setIgnored(f *config.Route) {
	ignored, _ := f.Readiness.Ignored() // f has been validated
	k.ignored.Store(&ignored)
}

func (k *reloadedKeys) ignoredItems() []status.Ignore { return *k.ignored.Load() }

func (k *reloadedKeys) include() []string { return k.topics.Load().Include }

func (k *reloadedKeys) patterns() mirrored.Patterns {
	topics := k.topics.Load()
	return mirrored.Patterns{
		Include:  topics.Include,
		Exclude:  topics.Exclude,
		Mapped:   slices.Concat(slices.Collect(maps.Keys(topics.Mapping)), topics.MappingFileTopics()),
		Reversed: topics.Reversed,
	}
}
