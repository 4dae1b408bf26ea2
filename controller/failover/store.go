package failover

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// docs/formats.md describes the stored formats of this file.

// The prefixes of the keys in the table "cutovers".
const (
	keyPlan     = "plan/"
	keyPromoted = "promoted/"
	keyReturned = "returned/"
)

// row is a row of the table "cutovers". One field is set. The zero value deletes the row.
type row struct {
	Plan     *storedPlan `json:"plan,omitempty"`
	Promoted *promotion  `json:"promoted,omitempty"`
	Returned *returned   `json:"returned,omitempty"`
}

func cutovers(store offsets.DocumentStore) offsets.Table[row] {
	return offsets.Table[row]{Store: store, Name: "cutovers"}
}

// storedPlan is a plan without its partitions and groups. They are in the table "cutover-reports", and so are its topics.
type storedPlan struct {
	Plan

	Revision int              `json:"revision"` // keeps a former leader from moving the plan back
	Mapping  map[string]Topic `json:"-"`        // by source topic; Plan.Topics lists the keys
	// Patterns is Request.Topics.
	Patterns []string `json:"patterns,omitempty"`
	// WithSource is true if the source was reachable when the plan started.
	WithSource      bool `json:"with_source"`
	PartitionChunks int  `json:"partition_chunks"`
	GroupChunks     int  `json:"group_chunks"`
	// MappingPart names the part of the report that holds Mapping. Each version of Mapping has a new name, so that the
	// stored plan changes atomically.
	MappingPart   string `json:"mapping_part"`
	MappingChunks int    `json:"mapping_chunks"`
}

// clone returns a copy whose fields and steps may be changed.
func (p *storedPlan) clone() *storedPlan {
	next := *p
	next.Steps, next.Warnings = slices.Clone(p.Steps), slices.Clip(p.Warnings)
	return &next
}

// promotion is the stored state of a promoted topic.
type promotion struct {
	Target       string        `json:"target"`
	Kind         Kind          `json:"kind"`
	Plan         string        `json:"plan"`
	At           time.Time     `json:"at"`
	SourceID     route.TopicID `json:"source_topic_id"`
	TargetID     route.TopicID `json:"target_topic_id"`
	Recorded     bool          `json:"recorded"` // the workers have stopped, so the offsets are final
	ReverseRoute string        `json:"reverse_route,omitempty"`
	FailbackPlan string        `json:"failback_plan,omitempty"`
	Retired      time.Time     `json:"retired,omitzero"`
	Partitions   []cutover     `json:"partitions"` // by number
}

func (p *promotion) clone() *promotion {
	next := *p
	next.Partitions = slices.Clone(p.Partitions)
	return &next
}

// settled reports whether an operator has failed the topic back or retired it. Both commands show the stranded tail, so
// the old source is no longer watched afterwards.
func (p *promotion) settled() bool { return p.ReverseRoute != "" || !p.Retired.IsZero() }

// cutover holds the cutover offsets of a partition. The JSON names are short, because a topic must fit into one row.
type cutover struct {
	Source          route.Offset `json:"s"`
	Target          route.Offset `json:"t"`
	End             route.Offset `json:"e"` // the source's log end offset in the latest report; -1 if unknown
	TargetPartition int32        `json:"p"`
	// Measured is true if End was read from the source for that report, and the target has not lost records.
	// Otherwise End shows only the minimum of what is missing.
	Measured bool `json:"m,omitempty"`
	// Unconfirmed is the number of records after Source that are before Target. A worker that crashes leaves such
	// records, and only the source knows their source offsets.
	Unconfirmed int64 `json:"u,omitempty"`
	// Sequence is the producer sequence number after the last mirrored record, or -1 if it is unknown.
	Sequence int32 `json:"q,omitempty"`
}

// mirrored returns the lowest source offset at which the stranded tail can start.
func (c cutover) mirrored() route.Offset { return c.Source + route.Offset(c.Unconfirmed) }

// measure sets End from a response of the source.
func (c *cutover) measure(log wire.LogOffsets) {
	if c.Measured = log.Err == nil; c.Measured {
		c.End = log.End
	}
}

// tailRange is a range of offsets, without To, whose records were never mirrored.
type tailRange struct {
	From route.Offset `json:"from"`
	To   route.Offset `json:"to"`
}

// returned marks a topic that this route mirrors because of a failback.
type returned struct {
	Tails map[int32]tailRange `json:"tails"` // the stranded tails on this route's target
	// Starts holds the target offsets at which this route began to write, by partition.
	Starts map[int32]route.Offset `json:"starts,omitempty"`
}

// state is an immutable copy of the table "cutovers".
type state struct {
	plans    map[string]*storedPlan
	promoted map[string]*promotion
	returned map[string]*returned
}

// with returns the state after a change of rows.
func (s *state) with(rows map[string]row) *state {
	return &state{
		plans:    changed(s.plans, rows, keyPlan, func(r row) *storedPlan { return r.Plan }),
		promoted: changed(s.promoted, rows, keyPromoted, func(r row) *promotion { return r.Promoted }),
		returned: changed(s.returned, rows, keyReturned, func(r row) *returned { return r.Returned }),
	}
}

func changed[V any](old map[string]*V, rows map[string]row, prefix string, field func(row) *V) map[string]*V {
	next := make(map[string]*V, len(old))
	maps.Copy(next, old)
	for key, r := range rows {
		if name, ok := strings.CutPrefix(key, prefix); ok && field(r) != nil {
			next[name] = field(r)
		} else if ok {
			delete(next, name)
		}
	}
	return next
}

// running returns the plan that is running, or nil.
func (s *state) running() *storedPlan {
	for _, p := range s.plans {
		if p.State == Running {
			return p
		}
	}
	return nil
}

// readRows reads the table "cutovers", and the topics of its plans.
func (t *term) readRows(ctx context.Context) (map[string]row, error) {
	rows, err := cutovers(t.deps.Store).Load(ctx)
	for id, p := range new(state).with(rows).plans {
		if p.ID != id || p.State == Running && (len(p.Steps) != len(stepsOf(p.Kind)) || p.current() < 0) { // it would crash every leader
			t.deps.Log.Error("ignoring a stored cutover plan that is invalid", "plan", id)
			delete(rows, keyPlan+id)
			continue
		}
		err := t.loadReport(ctx, chunkKeys(p.ID, p.MappingPart, p.MappingChunks), &p.Mapping)
		if err != nil && (p.State == Running || !errors.Is(err, offsets.ErrCorrupt)) { // an old report must not block a failover
			return nil, err
		}
		p.Topics = append([]string{}, slices.Sorted(maps.Keys(p.Mapping))...)
	}
	return rows, err
}

func (t *term) load(ctx context.Context) error {
	rows, err := t.readRows(ctx)
	if err != nil {
		return err
	}
	s := new(state).with(rows)
	if len(s.promoted) > 0 || len(s.returned) > 0 { // the first status after a cutover needs the topics
		_, _ = t.topics(ctx) // watchOldSource repeats the call
	}
	t.state.Store(s)
	return nil
}

// update calls change with the current state, and stores the rows that the function returns.
func (t *term) update(ctx context.Context, change func(s *state) (map[string]row, error)) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	if t.active() != t {
		return control.ErrNotLeader
	}
	s := t.state.Load()
	rows, err := change(s)
	if err != nil {
		return err
	}
	for _, r := range rows {
		if p := r.Plan; p != nil && (s.plans[p.ID] == nil || !maps.Equal(s.plans[p.ID].Mapping, p.Mapping)) {
			p.MappingPart = "topics-" + rand.Text()
			if p.MappingChunks, err = t.saveReport(ctx, p.ID, p.MappingPart, p.Mapping); err != nil {
				return err
			}
		}
	}
	err = cutovers(t.deps.Store).Update(ctx, slices.Collect(maps.Keys(rows)), func(key string, old row, _ bool) (row, bool) {
		next := rows[key]
		if next.Plan != nil && old.Plan != nil && old.Plan.Revision > next.Plan.Revision {
			return old, true
		}
		if next.Plan != nil {
			next.Plan = next.Plan.clone()
			next.Plan.Topics = nil
		}
		return next, next != row{}
	})
	if err != nil {
		return fmt.Errorf("store the state of the cutover: %w", err)
	}
	t.state.Store(s.with(rows))
	return nil
}

// put stores rows that do not depend on concurrent changes.
func (t *term) put(ctx context.Context, rows map[string]row) error {
	return t.update(ctx, func(*state) (map[string]row, error) { return rows, nil })
}

// Promoted returns those of the given topics that are promoted. It reads the store, so it needs no Manager.
func Promoted(ctx context.Context, store offsets.DocumentStore, topics []string) (map[string]bool, error) {
	keys := make([]string, len(topics))
	for i, name := range topics {
		keys[i] = keyPromoted + name
	}
	rows, err := cutovers(store).Get(ctx, keys)
	if err != nil {
		return nil, fmt.Errorf("read the promoted topics from the checkpoint store: %w", err)
	}
	promoted := map[string]bool{}
	for key := range rows {
		promoted[strings.TrimPrefix(key, keyPromoted)] = true
	}
	return promoted, nil
}

// A report can have millions of lines, so it is compressed and split into chunks.
const (
	chunkBytes = 32 << 10
	// The parts of a report.
	partPartitions = "partitions"
	partGroups     = "groups"
)

func (t *term) reports() offsets.Table[[]byte] {
	return offsets.Table[[]byte]{Store: t.deps.Store, Name: "cutover-reports"}
}

func chunkKeys(id, part string, chunks int) []string {
	keys := make([]string, chunks)
	for i := range keys {
		keys[i] = id + "/" + part + "/" + strconv.Itoa(i)
	}
	return keys
}

// saveReport stores a part of a report. Readers ignore the part until the plan holds the returned number of chunks.
func (t *term) saveReport(ctx context.Context, id, part string, value any) (int, error) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := json.NewEncoder(w).Encode(value); err != nil {
		return 0, fmt.Errorf("encode the report: %w", err)
	}
	_ = w.Close() // a bytes.Buffer accepts every write
	chunks := slices.Collect(slices.Chunk(packed.Bytes(), chunkBytes))
	keys := chunkKeys(id, part, len(chunks))
	err := t.reports().Update(ctx, keys, func(key string, _ []byte, _ bool) ([]byte, bool) { return chunks[slices.Index(keys, key)], true })
	if err != nil {
		return 0, fmt.Errorf("store the report: %w", err)
	}
	return len(chunks), nil
}

func (t *term) loadReport(ctx context.Context, keys []string, into any) error {
	if len(keys) == 0 {
		return nil
	}
	rows, err := t.reports().Get(ctx, keys)
	if err != nil {
		return fmt.Errorf("read the report: %w", err)
	}
	var packed bytes.Buffer
	for _, key := range keys {
		packed.Write(rows[key])
	}
	r, err := gzip.NewReader(&packed)
	if err == nil {
		err = json.NewDecoder(r).Decode(into)
	}
	if err != nil {
		return fmt.Errorf("read the report: %w: %w", offsets.ErrCorrupt, err)
	}
	return nil
}

// The limits for the plans that are kept. The chunk limit leaves capacity for the report of a route with 20,000 topics.
const (
	maxPlans  = 20
	maxChunks = 100
)

// prune deletes the oldest plans and their reports, so that one more plan fits.
func (t *term) prune(ctx context.Context) error {
	plans, deleted, chunks := t.state.Load().plans, map[string]row{}, 0
	ids, newestDeleted := slices.Sorted(maps.Keys(plans)), ""
	for i, id := range slices.Backward(ids) {
		p := plans[id]
		if chunks += p.MappingChunks + p.PartitionChunks + p.GroupChunks; len(ids)-i >= maxPlans || chunks > maxChunks {
			deleted[keyPlan+id], newestDeleted = row{}, max(newestDeleted, id)
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	if err := t.put(ctx, deleted); err != nil {
		return err
	}
	stored, err := t.reports().Load(ctx) // it also has the chunks that no plan refers to any more
	maps.DeleteFunc(stored, func(key string, _ []byte) bool { id, _, _ := strings.Cut(key, "/"); return id > newestDeleted })
	if err == nil {
		err = t.reports().Update(ctx, slices.Collect(maps.Keys(stored)), func(string, []byte, bool) ([]byte, bool) { return nil, false })
	}
	if err != nil {
		return fmt.Errorf("delete the old reports: %w", err)
	}
	return nil
}
