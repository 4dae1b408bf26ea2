// Package bolt implements kv.Store in one bbolt file, for a deployment that consists of one process.
//
//   - Concurrent writes share one transaction, so thousands of checkpoints cost only a few fsync calls.
//   - If the process is killed, the file holds every write that has returned.
//   - A copy of the directory of a stopped or paused process is a valid store.
//   - A second process that opens the same directory gets [ErrLocked].
//   - [Open] verifies the whole file and reads it into memory. A damaged file is therefore reported at the start.
//
// The package starts no goroutines. docs/development/formats.md describes the file format.
package bolt

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Store is a kv.Store in a local directory.
type Store struct {
	dir        string
	rejections kv.Rejections

	committing sync.Mutex // held during a transaction; taken before mu
	file       *file      // guarded by committing

	mu sync.Mutex
	// entries holds only durable values. It changes with both locks held, so either lock is enough to read it.
	entries map[string]kv.Entry
	queue   []*write // the writes that wait for the next transaction
	watches map[*watch]bool
	failure error // permanent: a transaction has failed, or the store is closed
	closed  bool
}

var _ kv.Store = (*Store)(nil)

// write is one call of Put, or one attempt of Update.
type write struct {
	values map[string][]byte
	// expected holds the values on which an update is based. It is nil for Put.
	expected map[string][]byte

	// The results, which are guarded by Store.committing.
	done      bool
	conflicts []string // the keys that were not written, because they no longer had the expected value
	err       error
}

// Open opens the store in a directory, and creates both if necessary. It waits up to LockTimeout for another process to
// release the directory. The error wraps ErrLocked, kv.ErrDamaged or an error of the operating system. The caller must
// call Close.
func Open(dir string) (*Store, error) {
	f, entries, err := openFile(dir)
	if err != nil {
		return nil, err
	}
	return &Store{dir: dir, file: f, entries: entries, watches: map[*watch]bool{}}, nil
}

// Close implements kv.Store.
func (s *Store) Close() error {
	s.committing.Lock()
	defer s.committing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	s.failure = fmt.Errorf("%w: %s is closed", kv.ErrUnavailable, s)
	return s.file.close()
}

// String implements kv.Store.
func (s *Store) String() string { return "directory " + s.dir }

// Problem implements kv.Store.
func (s *Store) Problem() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// Conditions implements kv.Store.
func (s *Store) Conditions(routeName string) []status.Condition {
	return s.rejections.Conditions(routeName)
}

// read calls visit with the lock held. After a failed transaction, the file may or may not hold that transaction, so
// the values in memory are no longer reliable.
func (s *Store) read(ctx context.Context, visit func()) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.failure == nil {
		visit()
	}
	return s.failure
}

// Get implements kv.Store.
func (s *Store) Get(ctx context.Context, keys ...string) (map[string]kv.Entry, error) {
	found := map[string]kv.Entry{}
	err := s.read(ctx, func() {
		for _, key := range keys {
			if entry, ok := s.entries[key]; ok {
				found[key] = entry
			}
		}
	})
	return found, err
}

// Peek implements kv.Store. It is the same as Get, because no other process writes to the file.
func (s *Store) Peek(ctx context.Context, keys ...string) (map[string]kv.Entry, error) {
	return s.Get(ctx, keys...)
}

// Keys implements kv.Store.
func (s *Store) Keys(ctx context.Context, prefix string) (keys []string, err error) {
	err = s.read(ctx, func() {
		for key := range s.entries {
			if rest, ok := strings.CutPrefix(key, prefix); ok {
				keys = append(keys, rest)
			}
		}
	})
	return keys, err
}

// Put implements kv.Store.
func (s *Store) Put(ctx context.Context, values map[string][]byte) error {
	_, err := s.submit(ctx, &write{values: values})
	return err
}

// Update implements kv.Store. It holds no lock while it calls change.
func (s *Store) Update(ctx context.Context, keys []string, change kv.Change) error {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	for len(keys) > 0 {
		before, err := s.Get(ctx, keys...)
		if err != nil {
			return err
		}
		w := &write{values: map[string][]byte{}, expected: map[string][]byte{}}
		for _, key := range keys {
			old := before[key].Value
			next, changeErr := change(key, old)
			if changeErr != nil {
				return changeErr
			}
			if !bytes.Equal(next, old) {
				w.values[key] = next
				w.expected[key] = old
			}
		}
		if keys, err = s.submit(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

// submit returns when a write is durable. The writes that arrive during a transaction wait in the queue, and the first
// of them to get the lock commits them all (group commit). A single write therefore does not wait for a timer.
func (s *Store) submit(ctx context.Context, request *write) (conflicts []string, err error) {
	if err = ctx.Err(); err != nil || len(request.values) == 0 {
		return nil, err
	}
	for key, value := range request.values {
		if err = s.rejections.Check(key, value); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	s.queue = append(s.queue, request)
	s.mu.Unlock()

	s.committing.Lock()
	defer s.committing.Unlock()
	if !request.done {
		s.commitQueue()
	}
	return request.conflicts, request.err
}

// commitQueue stores all waiting writes in one transaction. The caller must hold s.committing.
func (s *Store) commitQueue() {
	s.mu.Lock()
	batch := s.queue
	err := s.failure
	s.queue = nil
	s.mu.Unlock()

	changes := s.resolve(batch)
	if err == nil && len(changes) > 0 {
		if err = s.file.commit(changes); err != nil {
			// After a failed fsync, the kernel may have dropped the pages, and a second attempt could wrongly succeed.
			err = fmt.Errorf("%w: %s: %w", kv.ErrWriteFailed, s.file.path, err)
		}
	}
	for _, w := range batch {
		w.done = true
		w.err = err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.failure = err
	if err != nil {
		return
	}
	for key, entry := range changes {
		s.entries[key] = entry
		if entry.Value == nil {
			delete(s.entries, key)
		}
		for w := range s.watches {
			w.noteLocked(key)
		}
	}
}

// resolve applies the compare-and-set of each write in order, and returns the resulting entries. An entry without a
// value deletes its key.
func (s *Store) resolve(batch []*write) map[string]kv.Entry {
	changes := map[string]kv.Entry{}
	for _, w := range batch {
		for _, key := range slices.Sorted(maps.Keys(w.values)) {
			now, changed := changes[key]
			if !changed {
				now = s.entries[key]
			}
			switch value := w.values[key]; {
			case w.expected != nil && !bytes.Equal(now.Value, w.expected[key]):
				w.conflicts = append(w.conflicts, key)
			case len(value) == 0:
				changes[key] = kv.Entry{}
			default:
				s.file.revision++
				changes[key] = kv.Entry{Value: value, Revision: s.file.revision}
			}
		}
	}
	return changes
}

// watch implements kv.Watch.
type watch struct {
	store   *Store
	prefix  string
	ready   chan struct{}
	changed map[string][]byte // guarded by store.mu
}

// Watch implements kv.Store.
func (s *Store) Watch(prefix string) kv.Watch {
	w := &watch{store: s, prefix: prefix, ready: make(chan struct{}, 1), changed: map[string][]byte{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.entries {
		w.noteLocked(key)
	}
	s.watches[w] = true
	return w
}

// noteLocked records the current value of a key, if the key has the watch's prefix.
func (w *watch) noteLocked(key string) {
	if rest, ok := strings.CutPrefix(key, w.prefix); ok {
		w.changed[rest] = w.store.entries[key].Value
		backoff.Wake(w.ready)
	}
}

// Ready implements kv.Watch.
func (w *watch) Ready() <-chan struct{} { return w.ready }

// Take implements kv.Watch.
func (w *watch) Take() map[string][]byte {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	changed := w.changed
	w.changed = map[string][]byte{}
	return changed
}

// Close implements kv.Watch.
func (w *watch) Close() {
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	delete(w.store.watches, w)
}
