package coordination

import (
	"context"
	"fmt"
	"strings"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/ownership"
)

// Stored identifies the clusters and the topics of one direction.
type Stored struct {
	Record Route
	Owned  ownership.Exported
}

// NewStored reads the entries that the direction with a storage key and a route record has in the owner records.
func NewStored(ctx context.Context, key string, record Route, owners ownership.Store) (Stored, error) {
	scope := func(context.Context) (ownership.Scope, error) {
		return ownership.Scope{Source: record.SourceID, Target: record.TargetID}, nil
	}
	table := ownership.Table{Route: key, Store: owners, Scope: scope}
	owned, err := table.Export(ctx)
	return Stored{Record: record, Owned: owned}, err
}

// ReadStored returns each direction that has a route record in a store, by storage key. That includes removed and renamed
// routes. The caller need not join the deployment.
func ReadStored(ctx context.Context, state kv.Store) (map[string]Stored, error) {
	keys, err := state.Keys(ctx, "routes/")
	if err != nil {
		return nil, err
	}
	all := map[string]Stored{}
	for _, key := range keys {
		name, rest, _ := strings.Cut(key, "/")
		if rest != keyRoute {
			continue
		}
		key = routePrefix(name) + keyRoute
		entries, err := state.Peek(ctx, key)
		if err != nil {
			return nil, err
		}
		var record Route
		if err = format.Decode(entries[key].Value, &record); err != nil {
			return nil, fmt.Errorf("decode the record %s in %s: %w", key, state, err)
		}
		if all[name], err = NewStored(ctx, name, record, shared{Store: state}); err != nil {
			return nil, err
		}
	}
	return all, nil
}
