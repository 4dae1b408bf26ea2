package zkoffsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
)

// Store is an offsets.Store for one consumer group. It is safe for concurrent use, and several processes may use the
// same group.
type Store struct {
	cfg     Config
	log     hclog.Logger
	session *zkconn.Session
	root    string // the address's chroot; empty if it has none
	paths   layout
	cache   cache
	parents parents
	// trimmed ensures that the full list of event znodes is read only once per process. The list is needed the first
	// time that old events are deleted.
	trimmed sync.Once

	rootMissing atomic.Bool // the missing chroot has been logged

	unavailable recentError // the error of the last operation, if that was ErrUnavailable
	// denied holds the error of the last checkpoint write that an ACL rejected. Save reports such a write as a
	// conflict. Callers ignore conflicts, because a conflict normally means that another worker has stored a later
	// checkpoint. Successful operations on other znodes do not clear this error.
	denied recentError
}

var (
	_ offsets.Store       = (*Store)(nil)
	_ offsets.EventReader = (*Store)(nil)
)

// Open starts connecting and returns immediately. Connection errors are reported by the first operation.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	// The store has no ephemeral nodes and no watches, so it can continue in a new session after an expiry. It uses
	// paths that include the chroot, so that its errors show the full path.
	session, err := zkconn.Connect(ctx, zkconn.Config{
		Address: cfg.Address, Security: cfg.Security, SessionTimeout: cfg.SessionTimeout, Renew: true, AbsolutePaths: true,
	}, log)
	if err != nil {
		return nil, err
	}
	_, chroot := zkconn.SplitAddress(cfg.Address)
	return &Store{cfg: cfg, log: log, session: session, root: chroot, paths: layout{chroot + "/consumers/" + cfg.Group}}, nil
}

// Close closes the session. A request that is in flight may still be applied.
func (s *Store) Close() error {
	s.session.Close()
	return nil
}

// LastError returns a recent error of the store, or nil if there is none. It reports two kinds of error: the store was
// unavailable during the last operation, or an ACL rejected a checkpoint write.
func (s *Store) LastError() error { return cmp.Or(s.unavailable.get(), s.denied.get()) }

// Load reads checkpoints. If the znodes of some partitions are unreadable, it returns the other checkpoints together
// with a joined error that has a *NodeError for each of those partitions. Checkpoint.Foreign is set if another program
// wrote the partition's offset znode.
func (s *Store) Load(ctx context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
	found := make(map[route.Partition]offsets.Checkpoint, len(parts))
	var errs []error
	err := s.read(ctx, "load checkpoints", func(ctx context.Context) error {
		entries, err := s.fetch(ctx, parts)
		if err != nil {
			return err
		}
		for p, e := range entries {
			switch {
			case e.err != nil:
				errs = append(errs, fmt.Errorf("load checkpoint of %s: %w", p, e.err))
			case e.checkpoint != nil:
				found[p] = *e.checkpoint
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return found, errors.Join(errs...)
}

// Save advances checkpoints in concurrent, batched transactions. The *offsets.ConflictError also lists partitions whose
// znodes are unreadable.
func (s *Store) Save(ctx context.Context, checkpoints []offsets.Checkpoint) error {
	var errs []error
	changes := make([]*change, len(checkpoints))
	for i, c := range checkpoints {
		errs = append(errs, c.Validate())
		changes[i] = &change{next: c, decide: func(now *offsets.Checkpoint) (offsets.Checkpoint, error) { return offsets.Advance(now, c) }}
	}
	if err := errors.Join(errs...); err != nil || len(changes) == 0 {
		return err
	}
	if err := s.apply(ctx, "save checkpoints", changes); err != nil {
		return err
	}
	return conflictError(changes)
}

// Begin replaces the stored checkpoint with next if it still equals old, and otherwise returns offsets.ErrConflict.
func (s *Store) Begin(ctx context.Context, old *offsets.Checkpoint, next offsets.Checkpoint) error {
	if err := next.Validate(); err != nil {
		return err
	}
	c := s.beginChange(offsets.BeginRequest{Old: old, Next: next})
	if err := s.apply(ctx, "write checkpoint", []*change{c}); err != nil {
		return err
	}
	if c.err != nil {
		return fmt.Errorf("write checkpoint of %s: %w", next.Partition, c.err)
	}
	return nil
}

// BeginAll applies all requests that do not conflict. It batches the partitions of a topic into few transactions.
func (s *Store) BeginAll(ctx context.Context, all []offsets.BeginRequest) error {
	var errs []error
	changes := make([]*change, len(all))
	for i, b := range all {
		errs = append(errs, b.Next.Validate())
		changes[i] = s.beginChange(b)
	}
	if err := errors.Join(errs...); err != nil || len(changes) == 0 {
		return err
	}
	if err := s.apply(ctx, "write checkpoints", changes); err != nil {
		return err
	}
	return conflictError(changes)
}

// beginChange converts a Begin request into a pending checkpoint update. It evicts the partition from the cache,
// because only the currently stored state shows whether the request conflicts or has already been applied.
func (s *Store) beginChange(b offsets.BeginRequest) *change {
	s.cache.forget(b.Next.Partition)
	return &change{next: b.Next, replacesMissing: b.ReplacesMissing, decide: func(now *offsets.Checkpoint) (offsets.Checkpoint, error) {
		return b.Next, offsets.Replace(now, b.Old, b.Next)
	}}
}

func conflictError(changes []*change) error {
	var conflict offsets.ConflictError
	for _, c := range changes {
		if c.err != nil {
			conflict.Rejected = append(conflict.Rejected, offsets.Rejection{Checkpoint: c.next, Reason: c.err.Error()})
		}
	}
	if conflict.Rejected == nil {
		return nil
	}
	return &conflict
}

// cache holds the last state that was read or written, so that a save needs no read. A stale entry is harmless, because
// every write checks the znode versions.
type cache struct {
	mu      sync.Mutex
	entries map[route.Partition]entry // guarded by mu
}

func (c *cache) put(entries map[route.Partition]entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[route.Partition]entry{}
	}
	maps.Copy(c.entries, entries)
}

func (c *cache) get(p route.Partition) (entry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[p]
	e.cached = true
	return e, ok
}

func (c *cache) forget(parts ...route.Partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		delete(c.entries, p)
	}
}
