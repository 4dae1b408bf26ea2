package ownership

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Exported holds the entries of one route in the owner records, by key, for a backup or a migration.
type Exported map[string]record

// Export returns the entries of this route.
func (t *Table) Export(ctx context.Context) (Exported, error) {
	return t.entries(ctx, func(o owner) bool { return o.Route == t.Route })
}

func (t *Table) entries(ctx context.Context, match func(owner) bool) (Exported, error) {
	topics, err := t.topics(ctx, func(string) bool { return true })
	if err != nil {
		return nil, err
	}
	all := Exported{}
	_, err = t.update(ctx, topics, func(s Scope, topic string, r *record) error { // an unreadable record is omitted
		if found := slices.DeleteFunc(slices.Clone(*r), func(o owner) bool { return !match(o) }); len(found) > 0 {
			all[s.prefix()+topic] = found
		}
		return nil
	})
	return all, err
}

// Import adds exported entries of this route. It skips a topic that has an owner, because that entry is newer. Without
// the entry of a promoted topic, another route could claim the topic and write to it.
func (t *Table) Import(ctx context.Context, all Exported) error {
	return t.add(ctx, all, func(o owner) bool { return o.Route == t.Route })
}

func (t *Table) add(ctx context.Context, all Exported, match func(owner) bool) error {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(all)), func(key string) bool {
		return !strings.HasPrefix(key, KeyPrefix)
	})
	if len(keys) == 0 {
		return nil
	}
	return t.Store.Update(ctx, keys, func(key string, old []byte) ([]byte, error) {
		var r record
		if old != nil && format.Decode(old, &r) != nil {
			return old, nil //nolint:nilerr // the topic halts with an error that names the record
		}
		stored := slices.Clone(r)
		for _, o := range all[key] {
			own := stored.find(func(other owner) bool { return other.Route == o.Route && other.Target == o.Target })
			if match(o) && own.Route == "" && stored.rivalOf(o.Route, o.Pair).Route == "" {
				r = append(r, o)
			}
		}
		if len(r) == len(stored) {
			return old, nil
		}
		return json.Marshal(r)
	})
}

// OnlyPromoted reports whether this route has promoted a topic, and copies no other topic.
func (t *Table) OnlyPromoted(ctx context.Context) (bool, error) {
	own, err := t.Export(ctx)
	all := slices.Concat(slices.Collect(maps.Values(own))...)
	return slices.ContainsFunc(all, func(o owner) bool { return o.Promoted }) &&
		!slices.ContainsFunc(all, func(o owner) bool { return !o.Promoted && o.Record != "" }), err
}

// CopyPromotions copies the entries of the promoted topics to the scope that this route gets after one of its clusters
// was replaced. That includes the entries of other routes, which this route would no longer see. It is idempotent.
func (t *Table) CopyPromotions(ctx context.Context, to Scope) error {
	from, err := t.readScope(ctx)
	if err != nil || from.prefix() == to.prefix() {
		return err
	}
	promoted := func(o owner) bool { return o.Promoted }
	all, err := t.entries(ctx, promoted)
	if err != nil {
		return err
	}
	moved := Exported{}
	for key, r := range all {
		for i := range r {
			if from.Source != to.Source { // the promotion must also protect the target topic from the new source topic
				r[i].SourceID = route.TopicID{}
			}
		}
		moved[to.prefix()+strings.TrimPrefix(key, from.prefix())] = r
	}
	return t.add(ctx, moved, promoted)
}
