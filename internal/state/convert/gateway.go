package convert

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/causeway-mirror/causeway/internal/kv"
)

// Gateway checks and converts the state of a gateway, which is in the directory dir. It writes nothing to a directory of
// format 2, because a gateway must start even if its disk is full.
func Gateway(ctx context.Context, state kv.Store, dir string) error {
	if err := InStore(state).Check(ctx); err != nil {
		return err
	}
	const key = "gateway"
	entries, err := state.Get(ctx, key)
	if err != nil {
		return err
	}
	var stored object
	if json.Unmarshal(entries[key].Value, &stored) != nil {
		return nil //nolint:nilerr // the directory is new, or the gateway reports the damage
	}

	// In format 1, this file shows that the latest directive could not be stored. The stored one may name the old cluster.
	marker := filepath.Join(dir, "outdated")
	_, err = os.Stat(marker)
	outdated := err == nil
	changed := stored.remove("sponsored")
	if outdated {
		changed = stored.remove("directive", "switch_chunks") || changed
	}

	if changed {
		values := map[string][]byte{key: encode(stored), originalPrefix + key: entries[key].Value}
		if err = state.Put(ctx, values); err != nil {
			return err
		}
	}
	if outdated {
		return os.Remove(marker)
	}
	return nil
}
