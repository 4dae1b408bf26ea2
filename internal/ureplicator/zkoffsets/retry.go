package zkoffsets

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/offsets"
)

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
	r.err, r.expires = err, time.Now().Add(lifetime)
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
