package convert

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// NumberKey is the key or the znode that holds the number of the format, in decimal.
const NumberKey = "format"

// Place is state that has one format number. The parts of a deployment's state can be lost separately, so each part
// stores the number.
type Place struct {
	Name    string // for an operator, such as "directory /var/lib/causeway"
	Number  Value
	Catalog Value // may be nil
	// Stores returns the checkpoint stores, by the storage key of their direction.
	Stores func(context.Context) (map[string]offsets.RawStore, error)
	// Running names the processes that use the state. It is nil if a lock excludes them.
	Running func(context.Context) ([]string, error)
	// SessionTimeout is how long Running still names a process that has been killed.
	SessionTimeout time.Duration

	readsAreFree bool // the process has all stores in memory
}

// Value is one stored value. The methods are those of coordination.Catalog.
type Value interface {
	Read(ctx context.Context) ([]byte, error)
	Update(ctx context.Context, change func(old []byte) ([]byte, error)) error
}

// InStore returns the place that is a state topic or a state directory.
func InStore(state kv.Store) Place {
	return Place{
		Name:    state.String(),
		Number:  storedValue{state: state, key: NumberKey},
		Catalog: storedValue{state: state, key: coordination.KeyCatalog},
		Stores: func(ctx context.Context) (map[string]offsets.RawStore, error) {
			all, err := kvstore.All(ctx, state)
			stores := map[string]offsets.RawStore{}
			for key, store := range all {
				stores[key] = store
			}
			return stores, err
		},
		readsAreFree: true,
	}
}

// storedValue implements Value with a versioned key.
type storedValue struct {
	state kv.Store
	key   string
}

// Read implements Value.
func (v storedValue) Read(ctx context.Context) ([]byte, error) {
	entries, err := v.state.Get(ctx, v.key)
	return entries[v.key].Value, err
}

// Update implements Value.
func (v storedValue) Update(ctx context.Context, change func([]byte) ([]byte, error)) error {
	return v.state.Update(ctx, []string{v.key}, func(_ string, old []byte) ([]byte, error) { return change(old) })
}

// Check returns an error if the state is from a newer release. It writes nothing.
func (p Place) Check(ctx context.Context) error {
	if _, err := p.check(ctx); err != nil {
		return fmt.Errorf("cannot use the state in %s: %w", p.Name, err)
	}
	return nil
}

// check reports whether the state is known to have the current format.
func (p Place) check(ctx context.Context) (current bool, err error) {
	text, err := p.Number.Read(ctx)
	if err != nil || text == nil {
		return false, err
	}
	number, err := strconv.Atoi(string(bytes.TrimSpace(text)))
	if err != nil {
		return false, fmt.Errorf("%w: the value of %s is %.20q, which is not the number of a format; restore a backup "+
			"(see docs/guides/operations.md#restore-a-backup)", errUnreadable, NumberKey, text)
	}
	if err = format.Check(number); err != nil {
		return false, err
	}
	if p.readsAreFree {
		_, err = p.read(ctx)
	}
	return number == format.Current, err
}

// direction is the stored state of one direction.
type direction struct {
	key    string
	store  offsets.RawStore
	stored offsets.Raw
}

// read returns all directions, unless one has a value from a newer release.
func (p Place) read(ctx context.Context) ([]direction, error) {
	stores, err := p.Stores(ctx)
	if err != nil {
		return nil, err
	}
	var all []direction
	for key, store := range stores {
		stored, err := store.ReadRaw(ctx)
		if err != nil {
			return nil, err
		}
		if err = checkVersions(stored); err != nil {
			return nil, fmt.Errorf("route %s: %w", key, err)
		}
		all = append(all, direction{key: key, store: store, stored: stored})
	}
	return all, nil
}

// checkVersions returns an error if the field "v" of a value shows a newer release. A damaged value is left to its reader,
// because it affects only one partition or one table.
func checkVersions(stored offsets.Raw) error {
	usual := fmt.Appendf(nil, `{"v":%d,`, format.Version)
	newer := func(text []byte) error {
		if bytes.HasPrefix(text, usual) {
			return nil
		}
		if _, err := offsets.CheckVersion(text); format.IsNewer(err) {
			return err
		}
		return nil
	}

	for partition, text := range stored.Checkpoints {
		if err := newer(text); err != nil {
			return fmt.Errorf("the checkpoint of %s: %w", partition, err)
		}
	}
	for name, text := range stored.Documents {
		if err := newer(text); err != nil {
			return fmt.Errorf("document %s: %w", name, err)
		}
	}
	return nil
}
