package mirrored

import (
	"maps"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

// inputs is everything on which a list of the assigned topics depends.
type inputs struct {
	state    *coordination.State
	polled   *reports.Snapshot
	reloads  uint64
	excluded map[string]string // the reasons, by topic
	stored   *storedFacts
}

func (a *inputs) equal(b *inputs) bool {
	sameSnapshots := a.state == b.state && a.polled == b.polled && a.stored == b.stored
	return sameSnapshots && a.reloads == b.reloads && maps.Equal(a.excluded, b.excluded)
}

// listing keeps a list of topics while its inputs stay the same. Several jobs look for new topics every second, and each
// would otherwise describe all topics again. It is safe for concurrent use.
type listing[T any] struct {
	latest atomic.Pointer[listed[T]]
}

type listed[T any] struct {
	inputs inputs
	list   T
}

// get returns the list for some inputs. The caller must not change it.
func (l *listing[T]) get(now inputs, build func() T) T {
	latest := l.latest.Load()
	if latest == nil || !latest.inputs.equal(&now) {
		latest = &listed[T]{now, build()}
		l.latest.Store(latest)
	}
	return latest.list
}
