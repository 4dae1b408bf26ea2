package convert

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const writerTable = "writer" // format 1

// originalPrefix starts the names of the documents that keep the state of format 1.
const originalPrefix = "format-1-"

func isOriginal(document string) bool { return strings.HasPrefix(document, originalPrefix) }

// isDerived reports whether the conversion adds rows to a document, which it derives from other tables.
func isDerived(document string) bool {
	return slices.Contains([]string{topicsTable, earlierTopicsTable, reportsTable, importTable}, tableOf(document))
}

// runningRule says what the conversion does with a plan that is running.
type runningRule bool

const (
	keepRunning runningRule = false
	endRunning  runningRule = true
)

// convertDirection returns the checkpoints and documents of one direction in format 2. It does no I/O. It never needs the
// opposite direction, whose state may be on a lost cluster.
func convertDirection(ctx context.Context, of route.Direction, old offsets.Raw, rule runningRule) (offsets.Raw, error) {
	t := &tables{documents: offsets.Documents{}}
	damaged := offsets.Documents{} // they stay as they are, so that they stop only the feature that reads them
	for name, text := range old.Documents {
		switch {
		case !isDamaged(text):
			t.documents[name] = text
		case tableOf(name) == cutoversTable:
			return old, fmt.Errorf("document %s is not a table of format 1, so its promotions cannot be converted to format %d; "+
				"restore a backup (see docs/guides/operations.md#restore-a-backup)", name, format.Current)
		default:
			damaged[name] = text
		}
	}

	// The records of the topics depend on the plans that are running, so they come first.
	if err := convertTopics(ctx, t, of, old); err != nil {
		return old, err
	}
	if err := convertPlans(ctx, t, rule); err != nil {
		return old, err
	}
	if err := convertSchemas(ctx, t, of); err != nil {
		return old, err
	}
	if err := removeUnused(ctx, t); err != nil {
		return old, err
	}
	checkpoints, err := convertCheckpoints(ctx, t, old.Checkpoints)
	if err != nil {
		return old, err
	}

	maps.Copy(t.documents, damaged)
	for name, text := range old.Documents {
		changed := !bytes.Equal(text, t.documents[name]) && !isOriginal(name)
		if changed && t.documents[originalPrefix+name] == nil {
			t.documents[originalPrefix+name] = text
		}
	}
	return offsets.Raw{Checkpoints: checkpoints, Documents: t.documents}, nil
}

// hasFormat1Tables reports whether a direction has a table that format 2 lacks. The conversion deletes those tables last.
func hasFormat1Tables(stored offsets.Raw) bool {
	return hasTable(stored, cutoversTable) || hasTable(stored, writerTable)
}

func hasTable(stored offsets.Raw, table string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(stored.Documents)), func(name string) bool {
		return tableOf(name) == table
	})
}

// removeUnused deletes the state of the mechanisms that format 2 does not have.
func removeUnused(ctx context.Context, t *tables) error {
	t.drop(writerTable)
	if err := removeReplacements(ctx, t); err != nil {
		return err
	}

	err := t.edit(ctx, "searches", func(row object) bool {
		inCopy := row.removeFrom("copy", "target_partition")
		inSearched := row.removeFrom("searched", "leader_epoch")
		inRow := row.remove("elections", "shared")
		return inCopy || inSearched || inRow
	})
	if err != nil {
		return err
	}
	return t.edit(ctx, "target-topics", removeWriters)
}

// removeWriters converts a row of the table target-topics. In format 2, a route gives up a topic that has other writers, so
// that its config sync never deletes their records.
func removeWriters(row object) bool {
	sameTopic := bytes.Equal(row["writers_of"], row["created"]) || row["writers_of"] == nil
	if row["writers"] != nil && sameTopic {
		row.remove("created", "creating")
	}
	return row.remove("writers", "writers_of")
}

// removeReplacements deletes the times at which other records were found in a gap of the target.
func removeReplacements(ctx context.Context, t *tables) error {
	const name = "replaced_ms"
	gaps, err := loadAs[[]object](ctx, t, "gaps")
	if err != nil {
		return err
	}
	changed := map[string][]object{}
	for topic, list := range gaps {
		for _, gap := range list {
			if gap.remove(name) {
				changed[topic] = list
			}
		}
	}
	if err = put(ctx, t, "gaps", changed); err != nil {
		return err
	}
	return t.edit(ctx, "keys", func(row object) bool { return row.remove(name) })
}

// Contents reads a whole store in the current format, and writes nothing. Call Place.Check first.
func Contents(ctx context.Context, of route.Direction, store Readable) (*offsets.Contents, error) {
	stored, err := store.ReadRaw(ctx)
	if err != nil {
		return nil, err
	}
	converted, err := convertDirection(ctx, of, stored, keepRunning)
	if err != nil {
		return nil, err
	}

	all := &offsets.Contents{Documents: converted.Documents}
	for _, partition := range slices.SortedFunc(maps.Keys(converted.Checkpoints), route.Partition.Compare) {
		var checkpoint offsets.Checkpoint
		if err = json.Unmarshal(converted.Checkpoints[partition], &checkpoint); err != nil {
			return nil, fmt.Errorf("partition %s: %w", partition, offsets.Unreadable(err))
		}
		all.Checkpoints = append(all.Checkpoints, checkpoint)
	}
	all.Route, err = store.Route(ctx)
	return all, err
}

// Readable is the part of a checkpoint store that Contents needs.
type Readable interface {
	ReadRaw(ctx context.Context) (offsets.Raw, error)
	Route(ctx context.Context) (offsets.Route, error)
}
