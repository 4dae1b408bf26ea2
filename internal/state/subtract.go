package state

import (
	"fmt"
	"maps"
	"slices"
)

// subtractMap returns the wanted entries that do not exist yet. It returns ErrDifferent for an existing entry that is
// not wanted, or has another value. label precedes the key in the error.
func subtractMap[K comparable, V any](label string, wanted, existing map[K]V, equal func(a, b V) bool) (map[K]V, error) {
	missing := maps.Clone(wanted)
	for key, value := range existing {
		if own, ok := wanted[key]; !ok || !equal(own, value) {
			return nil, fmt.Errorf("%s %v: %w", label, key, ErrDifferent)
		}
		delete(missing, key)
	}
	return missing, nil
}

// subtractList is like subtractMap, for entries that contain their keys.
func subtractList[K comparable, V any](
	label string, wanted, existing []V, key func(V) K, equal func(a, b V) bool,
) ([]V, error) {
	byKey := func(list []V) map[K]V {
		entries := make(map[K]V, len(list))
		for _, entry := range list {
			entries[key(entry)] = entry
		}
		return entries
	}
	missing, err := subtractMap(label, byKey(wanted), byKey(existing), equal)
	return slices.Collect(maps.Values(missing)), err
}
