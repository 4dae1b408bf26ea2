package ownership

import (
	"context"
	"encoding/json"
	"fmt"
	"path"
	"sync"

	"github.com/causeway-mirror/causeway/internal/format"
)

// Owned describes a source topic that a route owns.
type Owned struct {
	Target   string
	Promoted bool
}

// ByRoute returns the topics of all owners in a key-value store, by route and by source topic. It needs no cluster IDs.
func ByRoute(ctx context.Context, store Store) (map[string]map[string]Owned, error) {
	all := map[string]map[string]Owned{}
	err := changeAll(ctx, store, func(topic string, o *owner) {
		if all[o.Route] == nil {
			all[o.Route] = map[string]Owned{}
		}
		if _, several := all[o.Route][topic]; !several || o.Record != "" || o.Promoted {
			all[o.Route][topic] = Owned{Target: o.Target, Promoted: o.Promoted}
		}
	})
	return all, err
}

// RenamePromotions gives the promoted topics of a route to its new name. The caller must have copied their checkpoints.
// The other topics may still be running under the old name, so the workers take them over with Table.Claim.
func RenamePromotions(ctx context.Context, store Store, from, to string) error {
	return changeAll(ctx, store, func(_ string, o *owner) {
		if o.Route == from && o.Promoted {
			o.Route = to
			o.Handovers++
		}
	})
}

// changeAll calls change for each entry of each readable record. The calls do not overlap.
func changeAll(ctx context.Context, store Store, change func(topic string, o *owner)) error {
	keys, err := store.Keys(ctx, KeyPrefix)
	if err != nil {
		return fmt.Errorf("list the owner records: %w", err)
	}
	for i := range keys {
		keys[i] = KeyPrefix + keys[i]
	}

	var mu sync.Mutex
	err = store.Update(ctx, keys, func(key string, old []byte) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		var r record
		if format.Decode(old, &r) != nil {
			return old, nil // the topic halts with an error that names the record
		}
		for i := range r {
			change(path.Base(key), &r[i])
		}
		return json.Marshal(r)
	})
	if err != nil {
		return fmt.Errorf("update the owner records: %w", err)
	}
	return nil
}
