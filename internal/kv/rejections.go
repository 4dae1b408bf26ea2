package kv

import (
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	// MaxKeyBytes is the size limit of a key.
	MaxKeyBytes = 4096
	// MaxEntryBytes is the size limit of a key together with its value. Such an entry fits into one Kafka record batch
	// of the default size. It applies to all stores, so that state can be moved between them.
	MaxEntryBytes = 999_000
)

// rejectionShown is how long a rejected write is a condition. A component that needs the write repeats it sooner.
const rejectionShown = time.Minute

// Rejections applies the limits of a store, and remembers the latest rejected write of each route. The zero value is
// ready for use, and it is safe for concurrent use.
type Rejections struct {
	latest sync.Map // route name → status.Condition, whose Since is the time of the rejection
}

// Check returns an ErrRejected if no store accepts the entry.
func (r *Rejections) Check(key string, value []byte) error {
	if key == "" || len(key) > MaxKeyBytes || strings.Contains(key, "#") {
		return r.Reject(key, fmt.Errorf(`a key must have 1 to %d bytes, and must not contain "#"`, MaxKeyBytes))
	}
	if size := len(key) + len(value); size > MaxEntryBytes {
		return r.Reject(key, fmt.Errorf("the key and the value have %d bytes, and the limit is %d", size, MaxEntryBytes))
	}
	return nil
}

// Reject returns the ErrRejected for a key, and remembers it if the key belongs to a route.
func (r *Rejections) Reject(key string, reason error) error {
	err := fmt.Errorf("%w: key %.300q: %w", ErrRejected, key, reason)
	if parts := strings.SplitN(key, "/", 3); len(parts) == 3 {
		r.latest.Store(strings.Clone(parts[1]), status.StateWriteRejected.OfRoute(err.Error()).From(time.Now()))
	}
	return err
}

// Conditions returns the condition of a route if one of its writes was rejected recently.
func (r *Rejections) Conditions(routeName string) []status.Condition {
	latest, _ := r.latest.Load(routeName)
	if c, found := latest.(status.Condition); found && time.Since(c.Since) < rejectionShown {
		return []status.Condition{c.From(time.Time{})} // the caller's tracker knows the time of the first rejection
	}
	return nil
}
