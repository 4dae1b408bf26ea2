package cutover

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// docs/development/formats.md describes the stored formats of this file.

// The prefixes of the keys in the table "cutovers".
const (
	keyPlan     = "plan/"
	keyPromoted = "promoted/"
	keyReturned = "returned/"
	keyRoute    = "route" // a whole key
)

// row is a row of the table "cutovers". One field is set. The zero value deletes the row.
type row struct {
	Plan     *storedPlan        `json:"plan,omitempty"`
	Promoted *promotion         `json:"promoted,omitempty"`
	Returned *boundary.Returned `json:"returned,omitempty"`
	Patterns patterns           `json:"patterns,omitempty"`
}

// patterns states which direction of a route discovers the new topics that match the route's patterns.
type patterns string

const (
	patternsHere     patterns = "here"     // the default of a forward direction
	patternsPromoted patterns = "promoted" // the whole route was promoted, so neither direction discovers topics
	patternsOpposite patterns = "opposite" // the default of a reverse direction
)

func defaultPatterns(r route.Route) patterns {
	if r.Direction == route.Reverse {
		return patternsOpposite
	}
	return patternsHere
}

func cutovers(store offsets.DocumentStore) offsets.Table[row] {
	return offsets.Table[row]{Store: store, Name: "cutovers"}
}

// storedPlan is a plan. Its row has no list that grows with the topics. They are in the table "cutover-reports".
type storedPlan struct {
	Plan

	Revision int                 `json:"revision"` // keeps a former leader from moving the plan back
	Progress map[string]progress `json:"-"`        // by source topic
	// Patterns is Request.Topics.
	Patterns []string `json:"patterns,omitempty"`
	// WithSource is true if the source was reachable when the plan started.
	WithSource bool `json:"with_source"`
	// Generation is that of the gateways before the plan moves their clients.
	Generation int32 `json:"generation,omitempty"`
	// Outcome is the final state of a plan that has ended early for some topics, while it is still running for others.
	Outcome State `json:"outcome,omitempty"`
	// Details and Chunks locate the details. Each revision has a new name, so that the stored plan changes atomically.
	Details string `json:"details"`
	Chunks  int    `json:"chunks"`

	// activity starts with the check of the request, so that the first step need not wait for a whole quiet period. It
	// is shared by all copies of the plan, and is not stored.
	activity *activity
}

// progress is the position of a topic in a plan.
type progress struct {
	Topic

	Step  int  `json:"step"`            // the index of the next step; the number of steps if the topic is done
	Ended bool `json:"ended,omitempty"` // the plan has ended early for this topic, at Step
}

// details is the part of a plan that is stored in chunks.
type details struct {
	Progress map[string]progress `json:"progress"`
	Report
}

// clone returns a copy whose fields, steps and progress may be changed.
func (p *storedPlan) clone() *storedPlan {
	next := *p
	next.Steps = slices.Clone(p.Steps)
	next.Warnings = slices.Clip(p.Warnings)
	next.Progress = maps.Clone(p.Progress)
	next.Changes = slices.Clip(p.Changes)
	return &next
}

// promotion is the stored state of a promoted topic.
type promotion struct {
	Target     string           `json:"target"`
	Kind       Kind             `json:"kind"`
	Plan       string           `json:"plan"`
	At         time.Time        `json:"at"`
	SourceID   route.TopicID    `json:"source_topic_id"`
	TargetID   route.TopicID    `json:"target_topic_id"`
	Recorded   bool             `json:"recorded"`           // the workers are fenced, so each partition has its ending
	Failback   string           `json:"failback,omitempty"` // the ID of the plan that has handed the topic to the opposite direction
	Retired    time.Time        `json:"retired,omitzero"`
	Partitions []cutoverOffsets `json:"partitions"` // by number
	// Rebuilt is stored before a rebuild stops or deletes the topic on the source, and is removed when the topic is failed back. It is
	// not part of the plan, because another plan has to create the topic if this one ends early.
	Rebuilt *definition `json:"rebuilt,omitempty"`
}

func (p *promotion) clone() *promotion {
	next := *p
	next.Partitions = slices.Clone(p.Partitions)
	return &next
}

// mergesPartitions reports whether a partition was mirrored to a target partition with another number.
func (p *promotion) mergesPartitions() bool {
	for n := range p.Partitions {
		if p.Partitions[n].TargetPartition != int32(n) {
			return true
		}
	}
	return false
}

// settled reports whether an operator has failed the topic back or retired it. The source is then no longer watched.
func (p *promotion) settled() bool { return p.Failback != "" || !p.Retired.IsZero() }

// written returns the number of source offsets that the report of the cutover does not list, or 0 if the topic is settled.
func (p *promotion) written() (n int64) {
	for i := 0; i < len(p.Partitions) && !p.settled(); i++ {
		c := &p.Partitions[i]
		n += int64(max(0, c.End-max(c.Reported, c.Source)))
	}
	return n
}

// cutoverOffsets holds the cutover offsets of a partition. The JSON names are short, because a topic must fit into one row.
type cutoverOffsets struct {
	// Source and Target are the boundary if Proven is true. Until the source has been read, they follow from Ending, and
	// the boundary is before them if the source has lost records.
	Source route.Offset `json:"s"`
	Target route.Offset `json:"t"`
	Proven bool         `json:"v,omitempty"`
	// End is the last known log end offset of the source, and Reported is that offset in the report of the cutover. They
	// are -1 if unknown.
	End      route.Offset `json:"e"`
	Reported route.Offset `json:"r"`
	// Measured is true if the latest attempt to read End has succeeded. Otherwise End shows only the minimum of what is missing.
	Measured        bool            `json:"m,omitempty"`
	TargetPartition int32           `json:"p"`
	Ending          boundary.Ending `json:"x,omitzero"`
}

// state is an immutable copy of the table "cutovers".
type state struct {
	plans    map[string]*storedPlan
	promoted map[string]*promotion
	returned map[string]*boundary.Returned
	patterns patterns
}

// with returns the state after a change of rows.
func (s *state) with(rows map[string]row) *state {
	return &state{
		plans:    changed(s.plans, rows, keyPlan, func(r row) *storedPlan { return r.Plan }),
		promoted: changed(s.promoted, rows, keyPromoted, func(r row) *promotion { return r.Promoted }),
		returned: changed(s.returned, rows, keyReturned, func(r row) *boundary.Returned { return r.Returned }),
		patterns: cmp.Or(rows[keyRoute].Patterns, s.patterns),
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

// running returns the plans that are running, oldest first. No topic is active in two of them.
func (s *state) running() (all []*storedPlan) {
	for _, id := range slices.Sorted(maps.Keys(s.plans)) {
		if s.plans[id].State == Running {
			all = append(all, s.plans[id])
		}
	}
	return all
}

// busy reports whether a running plan has work to do for a topic.
func (s *state) busy(topic string) bool {
	for _, p := range s.plans {
		if p.State == Running && p.active(topic) {
			return true
		}
	}
	return false
}

// unsettled returns the promoted topics that are neither failed back nor retired, sorted.
func (s *state) unsettled() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.promoted)), func(name string) bool { return s.promoted[name].settled() })
}

// readRows reads the table "cutovers", and the details of its plans.
func (t *term) readRows(ctx context.Context) (map[string]row, error) {
	rows, err := cutovers(t.deps.Store).Load(ctx)
	s := new(state).with(rows)
	for id, p := range s.plans {
		p.activity = new(activity)
		stored, err := t.loadDetails(ctx, p)
		if err != nil && !errors.Is(err, offsets.ErrCorrupt) {
			return nil, err
		}
		p.Progress = stored.Progress
		if p.State == Running {
			p.Report = stored.Report
		}
		if p.ID != id || !p.valid() { // it would crash every leader
			t.deps.Log.Error("ignoring a stored cutover plan that is invalid", "plan", id, "error", err)
			delete(rows, keyPlan+id)
			continue
		}
		p.listTopics()
	}
	for _, one := range s.promoted { // the source may have grown while there was no leader
		for i := 0; i < len(one.Partitions) && !one.settled(); i++ {
			one.Partitions[i].Measured = false
		}
	}
	return rows, err
}

func (t *term) load(ctx context.Context) error {
	rows, err := t.readRows(ctx)
	if err = cmp.Or(err, t.readGaps(ctx), t.gateways.Load(ctx)); err != nil {
		return err
	}
	if len(rows) > 0 || t.deps.Route.Direction == route.Reverse { // the first status and the first group sync need the topics
		_, _ = t.topics(ctx) // the watcher repeats the call
	}
	t.state.Store((&state{patterns: defaultPatterns(t.deps.Route)}).with(rows))
	return nil
}

// update calls change with the current state, and stores the rows that the function returns.
func (t *term) update(ctx context.Context, change func(s *state) (map[string]row, error)) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	if t.active() != t {
		return route.ErrNotLeader
	}
	s := t.state.Load()
	rows, err := change(s)
	if err != nil || len(rows) == 0 {
		return err
	}
	var unused []string // the chunks of the earlier revisions
	for _, r := range rows {
		if r.Plan == nil {
			continue
		}
		if err = t.saveDetails(ctx, r.Plan); err != nil {
			return err
		}
		if old := s.plans[r.Plan.ID]; old != nil {
			unused = append(unused, old.blob().Keys()...)
		}
	}
	var superseded atomic.Bool
	err = cutovers(t.deps.Store).Update(ctx, slices.Collect(maps.Keys(rows)), func(key string, old row, _ bool) (row, bool) {
		next := rows[key]
		if next.Plan != nil && old.Plan != nil && old.Plan.Revision > next.Plan.Revision {
			superseded.Store(true)
			return old, true
		}
		if next.Plan != nil {
			next.Plan = next.Plan.clone()
			next.Plan.Topics, next.Plan.Remaining, next.Plan.Report = nil, nil, Report{}
		}
		return next, next != row{}
	})
	if superseded.Load() {
		return route.ErrNotLeader
	} else if err != nil {
		return fmt.Errorf("store the state of the cutover: %w", err)
	}
	for _, r := range rows {
		if r.Plan != nil && r.Plan.State != Running { // Manager.Plan reads it from the store
			r.Plan.Report = Report{}
		}
	}
	t.state.Store(s.with(rows))
	_ = t.reports().Delete(ctx, unused) // otherwise prune deletes them with their plan
	return nil
}

// put stores rows that do not depend on concurrent changes.
func (t *term) put(ctx context.Context, rows map[string]row) error {
	return t.update(ctx, func(*state) (map[string]row, error) { return rows, nil })
}

// PromotedTopics is the result of Promoted.
type PromotedTopics struct {
	Topics map[string]bool // those of the requested topics that have been promoted one by one
	whole  bool
}

// Covers reports whether a topic is promoted, by its name or with the patterns of the whole route.
func (p PromotedTopics) Covers(topic string) bool { return p.whole || p.Topics[topic] }

// Promoted returns which of the given source topics a direction has promoted. It reads the store, so it needs no Manager.
func Promoted(ctx context.Context, store offsets.DocumentStore, direction route.Route, topics []string) (PromotedTopics, error) {
	keys := []string{keyRoute}
	for _, name := range topics {
		keys = append(keys, keyPromoted+name)
	}
	rows, err := cutovers(store).Get(ctx, keys)
	if err != nil {
		return PromotedTopics{}, fmt.Errorf("read the promoted topics from the checkpoint store: %w", err)
	}
	promoted := PromotedTopics{map[string]bool{}, cmp.Or(rows[keyRoute].Patterns, defaultPatterns(direction)) != patternsHere}
	for key := range rows {
		if name, ok := strings.CutPrefix(key, keyPromoted); ok {
			promoted.Topics[name] = true
		}
	}
	return promoted, nil
}

// reports holds the details of the plans, which can have millions of lines.
func (t *term) reports() offsets.Blobs {
	return offsets.Blobs{Store: t.deps.Store, Name: "cutover-reports"}
}

func (p *storedPlan) blob() offsets.Blob {
	return offsets.Blob{Name: p.ID + "/" + p.Details, Chunks: p.Chunks}
}

// saveDetails stores the details of a plan under a new name. Readers ignore them until the plan's row has that name.
func (t *term) saveDetails(ctx context.Context, p *storedPlan) error {
	p.Details = rand.Text()
	saved, err := t.reports().Save(ctx, p.blob().Name, details{p.Progress, p.Report})
	p.Chunks = saved.Chunks
	if err != nil {
		return fmt.Errorf("store the report: %w", err)
	}
	return nil
}

func (t *term) loadDetails(ctx context.Context, p *storedPlan) (stored details, err error) {
	if err = t.reports().Load(ctx, p.blob(), &stored); err != nil {
		return details{}, fmt.Errorf("read the report: %w", err)
	}
	return stored, nil
}

// The limits for the plans that are kept. The chunk limit leaves capacity for the report of a route with 20,000 topics.
const (
	maxPlans  = 20
	maxChunks = 100
)

// prune deletes the oldest finished plans and their reports, so that one more plan fits.
func (t *term) prune(ctx context.Context) error {
	plans := t.state.Load().plans
	deleted := map[string]row{}
	chunks := 0
	ids := slices.Sorted(maps.Keys(plans))
	for i, id := range slices.Backward(ids) {
		chunks += plans[id].Chunks
		if plans[id].State != Running && (len(ids)-i >= maxPlans || chunks > maxChunks) {
			deleted[keyPlan+id] = row{}
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	if err := t.put(ctx, deleted); err != nil {
		return err
	}
	unused := func(key string) bool {
		id, _, _ := strings.Cut(key, "/")
		return t.state.Load().plans[id] == nil
	}
	if err := t.reports().Prune(ctx, unused); err != nil { // also the chunks that no plan refers to any more
		return fmt.Errorf("delete the old reports: %w", err)
	}
	return nil
}
