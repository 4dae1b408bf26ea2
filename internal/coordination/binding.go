package coordination

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/ownership"
)

// followInterval is how often a process reads the route record while one of the route's clusters is replaced.
const followInterval = 2 * time.Second

// IsReplaced reports whether two cluster IDs are known and differ.
func IsReplaced(recorded, now string) bool { return recorded != "" && now != "" && recorded != now }

// Binding keeps the clients of a route in one process on the clusters that the route record names. A replaced cluster is
// therefore a lost cluster for every component, whenever the process has started. It is safe for concurrent use.
type Binding struct {
	Store          RouteStore
	Owners         *ownership.Table
	Source, Target *clients.Set // nil if the process has no configuration for the cluster

	mu    sync.Mutex // keeps an older record from replacing a newer one
	bound [2]string
}

// Follow applies a Rebind of another process, until ctx ends. It reads the record only while a cluster is replaced.
func (b *Binding) Follow(ctx context.Context) {
	for backoff.Sleep(ctx, followInterval) {
		if b.Source.Replaced() || b.Target.Replaced() {
			_, _, _ = b.Refresh(ctx) // the status reports an unavailable backend
		}
	}
}

// Refresh applies the cluster IDs of the route record, and returns them.
func (b *Binding) Refresh(ctx context.Context) (sourceID, targetID string, err error) {
	err = b.update(ctx, func(r *Route) {
		sourceID = r.SourceID
		targetID = r.TargetID
	})
	return sourceID, targetID, err
}

// Rebind replaces the cluster IDs in the route record, and keeps the promotions in the owner records. It is idempotent.
func (b *Binding) Rebind(ctx context.Context, sourceID, targetID string) error {
	if err := b.Owners.CopyPromotions(ctx, ownership.Scope{Source: sourceID, Target: targetID}); err != nil {
		return err
	}
	return b.update(ctx, func(r *Route) {
		r.SourceID = cmp.Or(sourceID, r.SourceID)
		r.TargetID = cmp.Or(targetID, r.TargetID)
	})
}

func (b *Binding) update(ctx context.Context, change func(*Route)) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	b.mu.Lock()
	defer b.mu.Unlock()
	var ids [2]string
	err := b.Store.UpdateRoute(ctx, func(r *Route) error {
		change(r)
		ids = [2]string{r.SourceID, r.TargetID}
		return nil
	})
	if err != nil {
		return fmt.Errorf("update %s: %w", b.Store.RouteLocation(), err)
	}
	if ids != b.bound {
		b.bound = ids
		b.Owners.ResetScope() // first, because a partition can start as soon as the clients accept the cluster
		b.Source.Bind(ids[0])
		b.Target.Bind(ids[1])
	}
	return nil
}
