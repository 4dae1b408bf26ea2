package gaps

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/revision"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// progress describes how much of a target partition the leaders have searched. It advances only after the gaps of the
// searched part are stored. A missing or old value only causes another search.
type progress struct {
	Copy     copyID            `json:"copy"`
	Searched boundary.Searched `json:"searched,omitzero"`
}

// copyID identifies the copy for which progress is valid. A reset, a rebuild, a failback, a recreated topic and a
// replaced cluster each change at least one field.
type copyID struct {
	TopicID    route.TopicID `json:"target_topic_id"`
	ProducerID int64         `json:"producer_id"`
	BeganMs    int64         `json:"began_ms"`
}

func copyOf(c *offsets.Checkpoint) copyID {
	return copyID{c.TargetTopicID, c.ProducerID, c.Continuity.BeganMs}
}

// progressTable holds the progress by source partition. It is safe for concurrent use.
type progressTable struct {
	table offsets.Table[progress]

	mu      revision.Mutex
	loaded  bool
	current map[string]progress
	stored  map[string]progress
}

func newProgressTable(store offsets.DocumentStore) *progressTable {
	return &progressTable{
		table:   offsets.Table[progress]{Store: store, Name: "searches"},
		current: map[string]progress{},
		stored:  map[string]progress{},
	}
}

// load reads the progress of the earlier leaders, unless an earlier call has succeeded.
func (t *progressTable) load(ctx context.Context) error {
	t.mu.Lock()
	loaded := t.loaded
	t.mu.Unlock()
	if loaded {
		return nil
	}

	rows, err := t.table.Load(ctx)
	if err != nil {
		return fmt.Errorf("read the progress of the search for foreign records: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.loaded = true
	t.stored = rows
	maps.Copy(t.current, rows)
	return nil
}

// validFor returns the row of a checkpoint's partition, or no progress if the row describes another copy.
func validFor(rows map[string]progress, c *offsets.Checkpoint) progress {
	if row := rows[c.Partition.String()]; row.Copy == copyOf(c) {
		return row
	}
	return progress{Copy: copyOf(c)}
}

func (t *progressTable) of(c *offsets.Checkpoint) progress {
	t.mu.LockKeepingRevision()
	defer t.mu.Unlock()
	return validFor(t.current, c)
}

// change changes the progress in memory.
func (t *progressTable) change(c *offsets.Checkpoint, change func(*progress)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	row := validFor(t.current, c)
	change(&row)
	t.current[c.Partition.String()] = row
}

// prune deletes the stored rows of the topics that are not mirrored. The progress stays in memory, so save stores it again
// if a topic returns during this term.
func (t *progressTable) prune(ctx context.Context, mirrored map[string]observe.Topic) error {
	t.mu.Lock()
	obsolete := slices.DeleteFunc(slices.Collect(maps.Keys(t.stored)), func(key string) bool {
		topic := key[:max(0, strings.LastIndex(key, "-"))]
		_, isMirrored := mirrored[topic]
		return isMirrored
	})
	t.mu.Unlock()

	err := t.table.Update(ctx, obsolete, func(string, progress, bool) (progress, bool) { return progress{}, false })
	if err != nil {
		return fmt.Errorf("delete obsolete progress of the search for foreign records: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range obsolete {
		delete(t.stored, key)
	}
	return nil
}

// save stores the rows that spare the next leader some work, so copying alone causes no write. start returns the log
// start offset of a target partition.
func (t *progressTable) save(
	ctx context.Context, parts iter.Seq[boundary.CutPartition], start func(route.Partition) route.Offset,
) error {
	if err := t.load(ctx); err != nil {
		return err
	}

	rows := map[string]progress{}
	for part := range parts {
		t.mu.Lock()
		now := validFor(t.current, &part.Checkpoint)
		old := validFor(t.stored, &part.Checkpoint)
		t.mu.Unlock()
		if now.Searched != old.Searched && len(part.Unsearched(start(part.Target), old.Searched)) > 0 {
			rows[part.Checkpoint.Partition.String()] = now
		}
	}

	err := t.table.Update(ctx, slices.Collect(maps.Keys(rows)), func(key string, _ progress, _ bool) (progress, bool) {
		return rows[key], true
	})
	if err != nil {
		return fmt.Errorf("store the progress of the search for foreign records: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.stored, rows)
	return nil
}
