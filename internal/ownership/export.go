package ownership

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
)

// Exported holds the entries of one route in the owner records, by key, for a backup or a migration.
type Exported map[string]record

// Export returns the entries of this route.
func (t *Table) Export(ctx context.Context) (Exported, error) {
	topics, err := t.topics(ctx, func(string) bool { return true })
	if err != nil {
		return nil, err
	}
	all := Exported{}
	_, err = t.update(ctx, topics, func(s Scope, topic string, r *record) error { // an unreadable record is omitted
		if own := slices.DeleteFunc(slices.Clone(*r), func(o owner) bool { return o.Route != t.Route }); len(own) > 0 {
			all[s.prefix()+topic] = own
		}
		return nil
	})
	return all, err
}

// Import adds exported entries of this route. It skips a topic that has an owner, because that entry is newer. Without
// the entry of a promoted topic, another route could claim the topic and write to it.
func (t *Table) Import(ctx context.Context, all Exported) error {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(all)), func(key string) bool { return !strings.HasPrefix(key, KeyPrefix) })
	if len(keys) == 0 {
		return nil
	}
	return t.Store.Update(ctx, keys, func(key string, old []byte) ([]byte, error) {
		var r record
		if old != nil && json.Unmarshal(old, &r) != nil {
			return old, nil //nolint:nilerr // the topic halts with an error that names the record
		}
		stored := slices.Clone(r)
		for _, o := range all[key] {
			own := stored.find(func(other owner) bool { return other.Route == t.Route && other.Target == o.Target })
			if o.Route == t.Route && own.Route == "" && stored.rivalOf(t.Route, o.Pair).Route == "" {
				r = append(r, o)
			}
		}
		if len(r) == len(stored) {
			return old, nil
		}
		return json.Marshal(r)
	})
}
