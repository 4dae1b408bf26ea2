package gateway

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kv"
)

// The keys of the state directory. docs/development/formats.md describes their values.
const (
	stateKey    = "gateway"
	chunkPrefix = "switch/"
)

const chunkBytes = kv.MaxEntryBytes - kv.MaxKeyBytes

// storedState lets a gateway start without the API.
type storedState struct {
	ID        string                  `json:"id"`
	Secret    string                  `json:"secret"`    // Report.StateSecret
	Directive *clientswitch.Directive `json:"directive"` // nil before the first directive
}

// stateRecord is the value of stateKey. Its directive has no Switch.
type stateRecord struct {
	storedState

	SwitchChunks []string `json:"switch_chunks,omitempty"` // the keys of the Switch, in order
}

// stateDirectory reads and writes a storedState. A Switch grows with the producers and the partitions, and can exceed the
// size limit of a value. It is therefore stored in chunks, once for each generation.
type stateDirectory struct {
	store kv.Store

	latest *clientswitch.Switch // the content of chunks
	chunks []string
}

// load returns the zero value for an empty directory.
func (d *stateDirectory) load(ctx context.Context) (storedState, error) {
	var record stateRecord
	entries, err := d.store.Get(ctx, stateKey)
	if entry, found := entries[stateKey]; found {
		err = format.Decode(entry.Value, &record)
	}
	if err != nil || record.Directive == nil || len(record.SwitchChunks) == 0 {
		return record.storedState, err
	}

	entries, err = d.store.Get(ctx, record.SwitchChunks...)
	if err != nil {
		return storedState{}, err
	}
	var text []byte
	for _, key := range record.SwitchChunks {
		text = append(text, entries[key].Value...)
	}
	if err := format.Decode(text, &record.Directive.Switch); err != nil {
		return storedState{}, fmt.Errorf("decode the switch: %w", err)
	}
	d.latest = record.Directive.Switch
	d.chunks = record.SwitchChunks
	return record.storedState, nil
}

// save writes the record after its chunks, so that a crash leaves either the old state or the new one.
func (d *stateDirectory) save(ctx context.Context, state storedState) error {
	record := stateRecord{storedState: state}
	if state.Directive != nil && state.Directive.Switch != nil {
		if err := d.saveSwitch(ctx, state.Directive.Switch); err != nil {
			return err
		}
		record.Directive = new(*state.Directive)
		record.Directive.Switch = nil
		record.SwitchChunks = d.chunks
	}

	value, err := json.Marshal(record)
	if err != nil {
		return err
	}
	if err := d.store.Put(ctx, map[string][]byte{stateKey: value}); err != nil {
		return err
	}
	return d.deleteOldChunks(ctx)
}

func (d *stateDirectory) saveSwitch(ctx context.Context, next *clientswitch.Switch) error {
	if next == d.latest {
		return nil
	}
	text, err := json.Marshal(next)
	if err != nil {
		return err
	}

	var keys []string
	values := map[string][]byte{}
	for chunk := range slices.Chunk(text, chunkBytes) {
		key := chunkPrefix + rand.Text()
		keys = append(keys, key)
		values[key] = chunk
	}
	if err := d.store.Put(ctx, values); err != nil {
		return err
	}
	d.latest = next
	d.chunks = keys
	return nil
}

func (d *stateDirectory) deleteOldChunks(ctx context.Context) error {
	names, err := d.store.Keys(ctx, chunkPrefix)
	if err != nil {
		return err
	}
	deleted := map[string][]byte{}
	for _, name := range names {
		if key := chunkPrefix + name; !slices.Contains(d.chunks, key) {
			deleted[key] = nil
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	return d.store.Put(ctx, deleted)
}
