package zkoffsets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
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
	parents sync.Map // its keys are the paths of the parent znodes that are known to exist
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

var _ offsets.Store = (*Store)(nil)

// Open starts connecting and returns immediately. Connection errors are reported by the first operation.
func Open(ctx context.Context, cfg Config, log hclog.Logger) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	// The store has no ephemeral nodes and no watches, so it can continue in a new session after an expiry. It uses
	// paths that include the chroot, so that its errors show the full path.
	session, err := zkconn.Connect(ctx, zkconn.Config{
		Address:        cfg.Address,
		Security:       cfg.Security,
		SessionTimeout: cfg.SessionTimeout,
		Renew:          true,
		AbsolutePaths:  true,
	}, log)
	if err != nil {
		return nil, err
	}

	_, chroot := zkconn.SplitAddress(cfg.Address)
	return &Store{
		cfg:     cfg,
		log:     log,
		session: session,
		root:    chroot,
		paths:   layout{chroot + "/consumers/" + cfg.Group},
	}, nil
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
		changes[i] = &change{
			next:   c,
			decide: func(now *offsets.Checkpoint) (offsets.Checkpoint, error) { return offsets.Advance(now, c) },
		}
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
	return &change{
		next:            b.Next,
		replacesMissing: b.ReplacesMissing,
		decide: func(now *offsets.Checkpoint) (offsets.Checkpoint, error) {
			return b.Next, offsets.Replace(now, b.Old, b.Next)
		},
	}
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

// Config specifies where the checkpoints of a route are stored.
type Config struct {
	// Address is the ZooKeeper connection string: "host:port,host:port/chroot". The chroot must already exist. The
	// default port is 2181.
	Address string
	// Security holds the credentials and TLS settings. It also determines the ACL of new znodes.
	Security zkconn.Security
	// Group is the consumer group under which uReplicator stores the route's offsets.
	Group string
	// SessionTimeout is the requested session timeout. A connection is considered lost after half of it passes without
	// a response. It must be at least 2s, because the client library waits one second before it reconnects.
	SessionTimeout time.Duration
	// Timeout is how long an operation waits for a response or a reconnect before it fails with offsets.ErrUnavailable.
	Timeout time.Duration
}

// DefaultConfig returns the default settings. The caller must set Address and Group.
func DefaultConfig() Config {
	return Config{SessionTimeout: zkconn.DefaultSessionTimeout, Timeout: 10 * time.Second}
}

// Validate returns an error that lists every invalid setting that users can change.
func (c Config) Validate() error {
	var errs []error
	if err := zkconn.ValidateAddress(c.Address); err != nil {
		errs = append(errs, err)
	}
	if c.Group == "" || strings.Contains(c.Group, "/") || c.Group == "." || c.Group == ".." {
		errs = append(errs, fmt.Errorf("group: %q, must be a name without a slash", c.Group))
	}
	return errors.Join(errs...)
}

// errNoRoot means that the chroot does not exist.
var errNoRoot = errors.New("the ZooKeeper chroot does not exist; correct the address or create the path manually " +
	"(it is not created automatically, because an empty store would mirror all records again)")

// errContended means that every write attempt conflicted with another writer.
var errContended = errors.New("other clients keep changing the same nodes")

const (
	// The backoff between two attempts of an operation.
	minBackoff = 10 * time.Millisecond
	maxBackoff = time.Second
	// errorLifetime is how long LastError reports an error, in multiples of Config.Timeout. A caller that still needs
	// the store retries much sooner.
	errorLifetime = 6
)

// recentError holds an error until it is replaced or expires.
type recentError struct {
	mu      sync.Mutex
	err     error     // guarded by mu
	expires time.Time // guarded by mu
}

func (r *recentError) set(err error, lifetime time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.err = err
	r.expires = time.Now().Add(lifetime)
}

func (r *recentError) get() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Now().After(r.expires) {
		return nil
	}
	return r.err
}

// retry runs an operation with retries, and records the result for LastError unless the caller canceled the operation.
func (s *Store) retry(ctx context.Context, op string, try func(context.Context) error) error {
	err := s.attempt(ctx, op, try)
	switch {
	case ctx.Err() != nil:
	case errors.Is(err, offsets.ErrUnavailable):
		s.unavailable.set(err, errorLifetime*s.cfg.Timeout)
	default:
		s.unavailable.set(nil, 0)
	}
	return err
}

// attempt calls try until it succeeds, fails with an error that is not retriable, or Config.Timeout has passed. A write
// that was interrupted may still have been applied. The error is then ErrUnavailable and not the context's error, which
// would tell the caller that nothing was written.
func (s *Store) attempt(ctx context.Context, op string, try func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	wait := backoff.New(minBackoff, maxBackoff)
	for {
		switch err := try(ctx); {
		case err == nil:
			return nil
		case errors.Is(err, offsets.ErrConflict), errors.Is(err, offsets.ErrCorrupt), errors.Is(err, zkconn.ErrClosed):
			return fmt.Errorf("%s: %w", op, err)
		case errors.Is(err, zkconn.ErrDenied), errors.Is(err, zkconn.ErrInvalid):
			return &offsets.StorageError{Op: op, Path: s.cfg.Address, Err: err}
		case errors.Is(err, errNoRoot), wait.Wait(ctx) != nil:
			return fmt.Errorf("%s in ZooKeeper %s: %w: %v", op, s.cfg.Address, offsets.ErrUnavailable, err) //nolint:errorlint // See above.
		}
	}
}

// read runs a read-only operation with retries. It returns the context's error if the context has ended.
func (s *Store) read(ctx context.Context, op string, try func(context.Context) error) error {
	err := s.retry(ctx, op, try)
	if ctx.Err() != nil && errors.Is(err, offsets.ErrUnavailable) {
		return ctx.Err()
	}
	return err
}
