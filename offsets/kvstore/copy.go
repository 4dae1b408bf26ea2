package kvstore

import (
	"context"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kv"
)

// CopyFrom replaces the contents of the store with those of another route in the same kv.Store. It keeps the events, and
// the checkpoints of the topics for which keep returns true. The route must not be using the store.
func (s *Store) CopyFrom(ctx context.Context, routeName string, keep func(topic string) bool) error {
	return kv.Copy(ctx, s.state, New(s.state, routeName).prefix, s.prefix, func(key string) bool {
		kind, rest, _ := strings.Cut(key, "/")
		topic, _, _ := strings.Cut(rest, "/")
		return kind != "events" && (kind != "checkpoints" || !keep(topic))
	})
}
