package plan

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// docs/development/formats.md describes the stored formats of this file.

// List is an immutable copy of the stored plans.
type List[D Data[D]] struct{ byID map[string]*Plan[D] }

// Get returns a plan, or nil.
func (l *List[D]) Get(id string) *Plan[D] { return l.byID[id] }

// All returns the plans, oldest first.
func (l *List[D]) All() []*Plan[D] {
	return slices.SortedFunc(maps.Values(l.byID), func(a, b *Plan[D]) int { return cmp.Compare(a.ID, b.ID) })
}

// Running returns the plans that are running, oldest first.
func (l *List[D]) Running() []*Plan[D] {
	return slices.DeleteFunc(l.All(), func(p *Plan[D]) bool { return p.State != planstate.Running })
}

// Busy reports whether a running plan has work to do for a topic.
func (l *List[D]) Busy(topic string) bool {
	for _, p := range l.byID {
		if p.State == planstate.Running && p.Active(topic) {
			return true
		}
	}
	return false
}

// with returns the list after some changes. A nil entry deletes a plan.
func (l *List[D]) with(changes map[string]*Plan[D]) *List[D] {
	next := maps.Collect(maps.All(l.byID))
	maps.Copy(next, changes)
	maps.DeleteFunc(next, func(_ string, p *Plan[D]) bool { return p == nil })
	return &List[D]{next}
}

// details is the part of a plan that is stored in chunks, because it can have millions of lines.
type details[D any] struct {
	Progress map[string]Progress `json:"progress"`
	Data     D                   `json:"data"`
}

func blobOf[D Data[D]](p *Plan[D]) offsets.Blob {
	return offsets.Blob{Name: p.ID + "/" + p.Details, Chunks: p.Chunks}
}

func table[D Data[D]](documents offsets.DocumentStore) offsets.Table[Plan[D]] {
	return offsets.Table[Plan[D]]{Store: documents, Name: "cutover-plans"}
}

// Store holds the plans of one direction during one term of leadership. It is safe for concurrent use.
type Store[D Data[D]] struct {
	log     hclog.Logger
	rows    offsets.Table[Plan[D]]
	details offsets.Blobs
	leading func() bool

	writing sync.Mutex // serializes the changes
	list    atomic.Pointer[List[D]]
}

// NewStore returns a Store that accepts changes while leading returns true. Call Load before the other methods.
func NewStore[D Data[D]](documents offsets.DocumentStore, log hclog.Logger, leading func() bool) *Store[D] {
	s := &Store[D]{
		log:     log,
		rows:    table[D](documents),
		details: offsets.Blobs{Store: documents, Name: "cutover-reports"},
		leading: leading,
	}
	s.list.Store(&List[D]{})
	return s
}

// List returns the current plans. It does no I/O, and returns the same pointer until a plan changes.
func (s *Store[D]) List() *List[D] { return s.list.Load() }

// Load reads the stored plans. It must not be called while an Engine runs.
func (s *Store[D]) Load(ctx context.Context) error {
	plans, err := s.read(ctx)
	if err != nil {
		return err
	}
	s.list.Store(&List[D]{plans})
	return nil
}

// Reload adds the plans that a restore has stored.
func (s *Store[D]) Reload(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	plans, err := s.read(ctx)
	if err != nil {
		return err
	}
	for _, running := range s.List().Running() { // its runner recognizes it by its address
		delete(plans, running.ID)
	}
	s.list.Store(s.List().with(plans))
	return nil
}

func (s *Store[D]) read(ctx context.Context) (map[string]*Plan[D], error) {
	rows, err := s.rows.Load(ctx)
	if err != nil {
		return nil, err
	}
	plans := map[string]*Plan[D]{}
	for id, row := range rows {
		stored, err := s.readDetails(ctx, &row)
		if err != nil && !errors.Is(err, offsets.ErrCorrupt) {
			return nil, err
		}
		row.Progress = stored.Progress
		if row.State == planstate.Running {
			var unread error
			row.Data, unread = s.readAppendix(ctx, &row, stored.Data)
			if errors.Is(unread, offsets.ErrCorrupt) { // the steps that commit must still be finished
				s.log.Error("a running cutover plan has lost a part of its report", "plan", id, "error", unread)
			} else if unread != nil {
				return nil, unread
			}
		}
		if invalid := row.validate(); invalid != nil || row.ID != id { // it would crash every leader
			s.log.Error("ignoring a stored cutover plan that is invalid", "plan", id, "error", errors.Join(err, invalid))
			continue
		}
		row.listTopics()
		plans[id] = &row
	}
	return plans, nil
}

func (s *Store[D]) readDetails(ctx context.Context, p *Plan[D]) (stored details[D], err error) {
	if err = s.details.Load(ctx, blobOf(p), &stored); err != nil {
		return details[D]{}, fmt.Errorf("read the report: %w", err)
	}
	return stored, nil
}

// readAppendix adds the stored appendix of a plan to data. With an error, it returns data.
func (s *Store[D]) readAppendix(ctx context.Context, p *Plan[D], data D) (D, error) {
	if p.Appendix.Chunks == 0 {
		return data, nil
	}
	var appendix D
	if err := s.details.Load(ctx, p.Appendix, &appendix); err != nil {
		return data, fmt.Errorf("read the report: %w", err)
	}
	return data.WithAppendix(appendix), nil
}

// Complete returns a plan with all its data, which only a running plan has in memory. With an error, it returns p.
func (s *Store[D]) Complete(ctx context.Context, p *Plan[D]) (*Plan[D], error) {
	if p.State == planstate.Running {
		return p, nil
	}
	stored, err := s.readDetails(ctx, p)
	if err != nil {
		return p, err
	}
	complete := *p
	if complete.Data, err = s.readAppendix(ctx, p, stored.Data); err != nil {
		return p, err
	}
	return &complete, nil
}

// Put stores copies of complete plans that do not depend on concurrent changes.
func (s *Store[D]) Put(ctx context.Context, plans ...*Plan[D]) error {
	changes := map[string]*Plan[D]{}
	for _, p := range plans {
		changes[p.ID] = p
	}
	return s.update(ctx, func(*List[D]) (map[string]*Plan[D], error) { return changes, nil })
}

// update calls decide with the current plans, and stores copies of those that it returns. A nil entry deletes a plan.
func (s *Store[D]) update(ctx context.Context, decide func(*List[D]) (map[string]*Plan[D], error)) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	if !s.leading() {
		return route.ErrNotLeader
	}
	list := s.List()
	changes, err := decide(list)
	if err != nil || len(changes) == 0 {
		return err
	}

	var unused []string // the chunks of the earlier revisions
	for id, next := range changes {
		if next == nil {
			continue
		}
		old := list.Get(id)
		if changes[id], err = s.writeDetails(ctx, old, next); err != nil {
			return err
		}
		if old == nil {
			continue
		}
		unused = append(unused, blobOf(old).Keys()...)
		if old.Appendix != changes[id].Appendix {
			unused = append(unused, old.Appendix.Keys()...)
		}
	}
	if err = s.writeRows(ctx, changes); err != nil {
		return err
	}
	s.list.Store(list.with(changes))
	_ = s.details.Delete(ctx, unused) // otherwise Prune deletes them with their plan
	return nil
}

// writeDetails stores the details of a plan under a new name, and returns the copy of the plan that is kept in memory.
// Readers ignore the details until the plan's row has that name. old is the previous revision, or nil.
func (s *Store[D]) writeDetails(ctx context.Context, old, p *Plan[D]) (*Plan[D], error) {
	var none D
	next := p.clone()
	next.Details = rand.Text()
	saved, err := s.details.Save(ctx, blobOf(next).Name, details[D]{p.Progress, p.Data.WithAppendix(none)})
	if err != nil {
		return nil, fmt.Errorf("store the report: %w", err)
	}
	next.Chunks = saved.Chunks

	switch {
	case old != nil && old.State == planstate.Running && p.Data.SameAppendix(old.Data):
		next.Appendix = old.Appendix
	case p.Data.SameAppendix(none):
		next.Appendix = offsets.Blob{}
	default:
		if next.Appendix, err = s.details.Save(ctx, p.ID+"/"+rand.Text(), none.WithAppendix(p.Data)); err != nil {
			return nil, fmt.Errorf("store the report: %w", err)
		}
	}

	if next.State != planstate.Running {
		next.Data = next.Data.Brief()
	}
	return next, nil
}

func (s *Store[D]) writeRows(ctx context.Context, changes map[string]*Plan[D]) error {
	var superseded atomic.Bool
	err := s.rows.Update(ctx, slices.Collect(maps.Keys(changes)), func(id string, old Plan[D], _ bool) (Plan[D], bool) {
		if changes[id] == nil {
			return old, false
		}
		row := *changes[id]
		if old.Revision > row.Revision {
			superseded.Store(true)
			return old, true
		}
		row.Data = row.Data.Brief()
		return row, true
	})
	if superseded.Load() {
		return route.ErrNotLeader
	}
	if err != nil {
		return fmt.Errorf("store the state of the cutover: %w", err)
	}
	return nil
}

// show replaces a plan in memory only. It reports false if the plan has been canceled in the meantime.
func (s *Store[D]) show(old, next *Plan[D]) bool {
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.List().Get(old.ID) != old {
		return false
	}
	s.list.Store(s.List().with(map[string]*Plan[D]{old.ID: next}))
	return true
}

// The limits for the plans that are kept. The chunk limit leaves capacity for the report of a route with 20,000 topics.
const (
	maxPlans  = 20
	maxChunks = 100
)

// Prune deletes the oldest finished plans and their details, so that one more plan fits.
func (s *Store[D]) Prune(ctx context.Context) error {
	plans := s.List().All()
	deleted := map[string]*Plan[D]{}
	chunks := 0
	for i, p := range slices.Backward(plans) {
		chunks += p.Chunks + p.Appendix.Chunks
		if p.State != planstate.Running && (len(plans)-i >= maxPlans || chunks > maxChunks) {
			deleted[p.ID] = nil
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	if err := s.update(ctx, func(*List[D]) (map[string]*Plan[D], error) { return deleted, nil }); err != nil {
		return err
	}

	unused := func(key string) bool {
		id, _, _ := strings.Cut(key, "/")
		return s.List().Get(id) == nil
	}
	if err := s.details.Prune(ctx, unused); err != nil { // also the chunks that no plan refers to any more
		return fmt.Errorf("delete the old reports: %w", err)
	}
	return nil
}

// OmitRunning deletes the running plans from the documents of a backup.
func OmitRunning[D Data[D]](ctx context.Context, saved offsets.Documents) error {
	rows, err := table[D](saved).Load(ctx)
	if err != nil {
		return err
	}
	remove := func(_ string, old Plan[D], _ bool) (Plan[D], bool) { return old, false }
	for id, row := range rows { // one at a time, because the documents are not safe for concurrent use
		if row.State != planstate.Running {
			continue
		}
		if err = table[D](saved).Update(ctx, []string{id}, remove); err != nil {
			return err
		}
	}
	return nil
}
