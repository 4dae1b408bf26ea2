package kvstore

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/offsets"
)

// All returns the store of each route that has a key in state, by route name.
func All(ctx context.Context, state kv.Store) (map[string]*Store, error) {
	keys, err := state.Keys(ctx, "offsets/")
	stores := map[string]*Store{}
	for _, key := range keys {
		if name, _, _ := strings.Cut(key, "/"); stores[name] == nil {
			stores[name] = New(state, name)
		}
	}
	return stores, err
}

// ReadRaw implements offsets.RawStore.
func (s *Store) ReadRaw(ctx context.Context) (offsets.Raw, error) {
	raw := offsets.NewRaw()
	listed, err := s.Inventory(ctx)
	if err != nil {
		return raw, err
	}

	var keys []string
	for _, name := range listed.Documents {
		keys = append(keys, s.documentKey(name))
	}
	for _, p := range listed.Partitions {
		keys = append(keys, s.checkpointKey(p))
	}
	entries, err := s.state.Peek(ctx, keys...) // Inventory has waited for the latest writes
	if err != nil {
		return raw, s.classify(err)
	}

	for _, name := range listed.Documents {
		if entry, stored := entries[s.documentKey(name)]; stored {
			raw.Documents[name] = entry.Value
		}
	}
	for _, p := range listed.Partitions {
		if entry, stored := entries[s.checkpointKey(p)]; stored {
			raw.Checkpoints[p] = entry.Value
		}
	}
	return raw, nil
}

// SwapRaw implements offsets.RawStore.
func (s *Store) SwapRaw(ctx context.Context, old, next offsets.Raw) error {
	expected := s.byKey(old)
	wanted := s.byKey(next)
	err := s.state.Update(ctx, slices.Collect(maps.Keys(wanted)), func(key string, stored []byte) ([]byte, error) {
		if !bytes.Equal(stored, expected[key]) {
			return nil, fmt.Errorf("write key %s: %w", key, offsets.ErrConflict)
		}
		return wanted[key], nil
	})
	return s.classify(err)
}

func (s *Store) byKey(raw offsets.Raw) map[string][]byte {
	values := map[string][]byte{}
	for name, text := range raw.Documents {
		values[s.documentKey(name)] = text
	}
	for p, text := range raw.Checkpoints {
		values[s.checkpointKey(p)] = text
	}
	return values
}
