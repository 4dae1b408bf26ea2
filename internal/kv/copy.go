package kv

import (
	"context"
	"slices"
)

// Copy makes the versioned keys with the prefix to equal to those with the prefix from. It also deletes the keys that from
// lacks. It changes only the keys for which selected returns true. That function gets the keys without their prefix.
func Copy(ctx context.Context, s Store, from, to string, selected func(key string) bool) error {
	wanted, err := s.Keys(ctx, from)
	if err != nil {
		return err
	}
	existing, err := s.Keys(ctx, to)
	if err != nil {
		return err
	}

	var sources, targets []string
	for _, key := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(wanted, existing)))) {
		if selected(key) {
			sources = append(sources, from+key)
			targets = append(targets, to+key)
		}
	}
	entries, err := s.Get(ctx, sources...)
	if err != nil {
		return err
	}
	return s.Update(ctx, targets, func(key string, _ []byte) ([]byte, error) {
		return entries[from+key[len(to):]].Value, nil
	})
}
