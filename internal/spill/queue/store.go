package queue

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/slab"
)

// Deps holds the dependencies of a Store. All fields are optional.
type Deps struct {
	Registerer prometheus.Registerer
	Route      string // label of the metrics

	// Space is charged for the files, and replaces Config.MaxBytes. It lets the directories of several routes share one
	// limit. The bytes are not returned at Close, because the files stay.
	Space *slab.Budget

	// Notify receives the notices. It is called on the goroutine that detects the condition, without Queue.mu or
	// Store.mu held.
	Notify func(Notice)

	// Alloc returns a buffer of n bytes for reading items, with one reference that belongs to the caller.
	Alloc func(n int) ([]byte, Holder)

	// MemoryFull reports whether the memory that all queues share is used up. Items then go to disk, whatever Limits
	// allow.
	MemoryFull func() bool
}

// Store is the directory that holds all queues of one route. Run must be running for writes to be synced
// periodically.
type Store struct {
	cfg     Config
	deps    Deps
	disk    *disk
	lock    *os.File
	metrics *metrics

	mu     sync.Mutex
	queues map[route.Partition]*Queue
	closed map[route.Partition]int64 // size of the files of each partition whose queue is not open
}

// Open opens the directory, and creates it if necessary. It fails if another process is using it.
func Open(cfg Config, deps Deps) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o700); err != nil {
		return nil, err
	}

	lock, err := lockDir(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", cfg.Dir, err)
	}
	used, err := storeBytes(cfg.Dir)
	if err != nil {
		return nil, errors.Join(err, unlockDir(lock))
	}
	if deps.Notify == nil {
		deps.Notify = func(Notice) {}
	}
	if deps.Alloc == nil {
		deps.Alloc = func(n int) ([]byte, Holder) { return make([]byte, n), nil }
	}
	if deps.Space == nil {
		deps.Space = slab.NewBudget(cfg.MaxBytes)
	}
	store := &Store{
		cfg:    cfg,
		deps:   deps,
		disk:   newDisk(cfg.Dir, deps.Space),
		lock:   lock,
		queues: map[route.Partition]*Queue{},
		closed: map[route.Partition]int64{},
	}
	deps.Space.Force(used)
	held, err := store.Partitions()
	if err != nil {
		return nil, errors.Join(err, unlockDir(lock))
	}

	for _, p := range held {
		store.measure(p)
	}
	store.metrics = newMetrics(deps.Route, deps.Registerer, store)
	return store, nil
}

// storeBytes returns the size of the files in the directory of a Store. It skips other subdirectories, because the
// directories of named routes are inside the directory of the default route.
func storeBytes(dir string) (total int64, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	for _, e := range entries {
		if _, isPartition := partitionOf(e.Name()); e.IsDir() && !isPartition && e.Name() != asideDir {
			continue
		}
		n, err := dirBytes(filepath.Join(dir, e.Name()))
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// Run syncs the files of all queues every SyncInterval. It returns nil when ctx is done. If a sync fails, the queue's
// next write to disk returns that error.
func (s *Store) Run(ctx context.Context) error {
	backoff.Every(ctx, s.cfg.SyncInterval, func() {
		for _, q := range s.all() {
			_ = q.log.sync() // the error is stored, and the next write returns it
		}
	})
	return nil
}

// Partitions returns the partitions that have files in the directory, in sorted order.
func (s *Store) Partitions() ([]route.Partition, error) { return PartitionsIn(s.cfg.Dir) }

// PartitionsIn is like Store.Partitions, for a directory that need not be open.
func PartitionsIn(dir string) ([]route.Partition, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var found []route.Partition
	for _, e := range entries {
		p, ok := partitionOf(e.Name())
		if !ok || !e.IsDir() {
			continue
		}
		bases, err := segments(filepath.Join(dir, e.Name()))
		if err != nil {
			return nil, err
		}
		if len(bases) > 0 {
			found = append(found, p)
		}
	}
	slices.SortFunc(found, route.Partition.Compare)
	return found, nil
}

// First returns the first offset in a partition's files, or route.NoOffset if it has none.
func (s *Store) First(p route.Partition) (route.Offset, error) {
	bases, err := segments(s.dir(p))
	switch {
	case len(bases) > 0:
		return bases[0], nil
	case errors.Is(err, os.ErrNotExist):
		return route.NoOffset, nil
	}
	return route.NoOffset, err
}

// ClosedBytes returns the size of a partition's files while its queue is not open, and otherwise 0. It does no I/O.
func (s *Store) ClosedBytes(p route.Partition) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed[p]
}

// Closed returns the first offset in the files of each partition whose queue is not open.
func (s *Store) Closed() (map[route.Partition]route.Offset, error) {
	s.mu.Lock()
	closed := slices.Collect(maps.Keys(s.closed))
	s.mu.Unlock()

	firsts := map[route.Partition]route.Offset{}
	for _, p := range closed {
		first, err := s.First(p)
		if err != nil {
			return nil, err
		}
		if first != route.NoOffset {
			firsts[p] = first
		}
	}
	return firsts, nil
}

// measure records the size of the files of a queue that is not open.
func (s *Store) measure(p route.Partition) {
	bytes, _ := dirBytes(s.dir(p)) // an I/O error is reported when the queue is opened
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.closed, p)
	if bytes > 0 && s.queues[p] == nil {
		s.closed[p] = bytes
	}
}

func partitionOf(name string) (route.Partition, bool) {
	i := strings.LastIndexByte(name, '-')
	if i < 1 {
		return route.Partition{}, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	p := route.Partition{Topic: name[:i], Partition: int32(n)}
	return p, err == nil && p.String() == name
}

func (s *Store) dir(p route.Partition) string { return filepath.Join(s.cfg.Dir, p.String()) }

// Queue opens the queue of a partition. The argument from is the offset of the committed checkpoint. Reading starts
// with the items on disk at that offset. Files that contain only earlier offsets are deleted.
//
// The argument origin identifies the source log by cluster and topic ID. Existing files are moved to the set-aside
// directory if they have a different origin, or if they start after the checkpoint. A notice reports the move. Queue
// returns ErrBusy if the partition's queue is already open.
func (s *Store) Queue(partition route.Partition, origin string, from route.Offset) (*Queue, error) {
	switch {
	case partition.Topic == "" || strings.ContainsAny(partition.Topic, `/\`+"\x00") || partition.Partition < 0:
		return nil, fmt.Errorf("partition %q: not a valid directory name", partition.String())
	case len(origin) > math.MaxUint16:
		return nil, fmt.Errorf("the identifier of the source cluster and topic has %d bytes, and the limit is %d",
			len(origin), math.MaxUint16)
	case from < 0:
		return nil, fmt.Errorf("offset %d: must not be negative", from)
	}

	queue := &Queue{
		store:     s,
		partition: partition,
		limits:    s.cfg.Limits,
		committed: from,
		next:      from,
		lost:      map[route.Offset]bool{},
	}

	s.mu.Lock()
	if s.queues[partition] != nil {
		s.mu.Unlock()
		return nil, fmt.Errorf("%s: %w", partition, ErrBusy)
	}
	s.queues[partition] = queue
	s.mu.Unlock()

	if err := queue.open(origin, from); err != nil {
		s.remove(queue)
		return nil, fmt.Errorf("open the spill queue of %s: %w", partition, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.closed, partition)
	return queue, nil
}

// open loads the existing files of the queue.
func (q *Queue) open(origin string, from route.Offset) error {
	dir := q.store.dir(q.partition)
	diskLog, found, err := openLog(dir, origin, q.store.disk)
	if err != nil {
		return err
	}

	first, next := diskLog.extent()
	reason := ""
	switch {
	case found.foreign != nil:
		reason = found.foreign.Error()
	case first > from:
		reason = fmt.Sprintf("the spilled data starts at offset %d, after the committed offset %d", first, from)
	}

	if reason != "" {
		if err := q.store.disk.moveAside(dir); err != nil {
			return err
		}
		q.notify(SetAside, first, next, dir, reason)
		if diskLog, _, err = openLog(dir, origin, q.store.disk); err != nil {
			return err
		}
		first, next = diskLog.extent()
	} else {
		for _, c := range found.corrupt {
			q.notify(Corrupt, max(c.First, from), c.Next, c.Path, c.Reason)
		}
	}
	if first != route.NoOffset && next > from {
		r := reader{log: diskLog, alloc: q.store.deps.Alloc}
		err := r.seek(from)
		if c := (*Corruption)(nil); err != nil && !errors.As(err, &c) {
			return err
		}
		q.order.disk = int(r.remaining())
		q.next = next
		q.overflowing = true
		q.started = true
	}
	q.mu.Lock() // from now on, Run may sync the log
	q.log = diskLog
	q.mu.Unlock()
	return q.Trim(from)
}

// Discard closes the queue and deletes its files.
func (q *Queue) Discard() error {
	defer q.store.measure(q.partition)
	err := q.Close()
	_, next := q.log.extent()
	// Every step runs after an error too, to free as much disk space as possible.
	return errors.Join(err, q.log.trim(next), removeIfExists(q.store.dir(q.partition)))
}

// SetAside closes the queue and moves its files to the set-aside directory.
func (q *Queue) SetAside(reason string) error {
	defer q.store.measure(q.partition)
	if err := q.Close(); err != nil {
		return err
	}
	first, next := q.log.extent()
	if first == route.NoOffset {
		return nil
	}
	dir := q.store.dir(q.partition)
	if err := q.store.disk.moveAside(dir); err != nil {
		return err
	}
	q.notify(SetAside, first, next, dir, reason)
	return nil
}

// SetAside moves the files of a partition to the set-aside directory. It returns ErrBusy if the partition's queue is
// open.
func (s *Store) SetAside(partition route.Partition, reason string) error {
	s.mu.Lock()
	open := s.queues[partition] != nil
	s.mu.Unlock()
	if open {
		return fmt.Errorf("%s: %w", partition, ErrBusy)
	}
	if first, err := s.First(partition); first == route.NoOffset {
		return err
	}
	defer s.measure(partition)
	if err := s.disk.moveAside(s.dir(partition)); err != nil {
		return err
	}
	s.deps.Notify(Notice{
		Kind:      SetAside,
		Partition: partition,
		First:     route.NoOffset,
		Next:      route.NoOffset,
		Path:      s.dir(partition),
		Reason:    reason,
	})
	return nil
}

// removeIfExists removes a file or an empty directory.
func removeIfExists(path string) error {
	err := os.Remove(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

// remove unregisters a closed queue.
func (s *Store) remove(q *Queue) {
	defer s.measure(q.partition)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queues[q.partition] == q {
		delete(s.queues, q.partition)
	}
}

// all returns the queues that are open.
func (s *Store) all() []*Queue {
	s.mu.Lock()
	defer s.mu.Unlock()
	open := make([]*Queue, 0, len(s.queues))
	for _, q := range s.queues {
		q.mu.Lock()
		if q.log != nil {
			open = append(open, q)
		}
		q.mu.Unlock()
	}
	return open
}

// Bytes returns the total size of all files, including those in the set-aside directory.
func (s *Store) Bytes() int64 { return s.disk.space.Used() }

// Close closes all queues and unlocks the directory.
func (s *Store) Close() error {
	var errs []error
	for _, q := range s.all() {
		errs = append(errs, q.Close())
	}
	s.metrics.unregister()
	return errors.Join(append(errs, unlockDir(s.lock))...)
}

var errInUse = errors.New("another process is using this directory")
