package helix

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// znodeRef identifies something to read and watch: the record in a znode or, if dir is true, its list of children.
type znodeRef struct {
	path string
	dir  bool
}

// parent returns the directory that contains the znode.
func (p znodeRef) parent() znodeRef { return znodeRef{path.Dir(p.path), true} }

// child returns the record with the given name in this directory.
func (p znodeRef) child(name string) znodeRef { return znodeRef{p.path + "/" + name, false} }

// readResult is the result of reading a znodeRef. For an unreadable record, exists is true and record is nil.
type readResult struct {
	znodeRef
	exists bool
	names  []string // sorted children of a directory
	record *Record
	stat   Stat
}

// watcher uses ZooKeeper watches to keep a cache up to date, and reads a znode again only after it has changed. The
// owner calls refresh whenever woken is signaled. Calls to refresh must not be concurrent.
type watcher struct {
	session *Session
	log     hclog.Logger
	woken   chan struct{}
	// known holds the last known children of each tracked directory.
	known map[znodeRef]map[string]bool
	// unwatched reports whether a znode is read without setting a watch. Such a znode is read only on request, through
	// the method mark.
	unwatched func(znodeRef) bool
	// awaited reports whether the watcher should set a watch for the creation of a missing znode. Other new znodes are
	// discovered through the watch on their parent directory.
	awaited   func(znodeRef) bool
	malformed func()
	reads     func(n int)

	mu     sync.Mutex
	marked map[znodeRef]struct{} // guarded by mu; znodes to read at the next refresh
}

func newWatcher(s *Session, log hclog.Logger) *watcher {
	return &watcher{
		session:   s,
		log:       log,
		woken:     make(chan struct{}, 1),
		known:     map[znodeRef]map[string]bool{},
		marked:    map[znodeRef]struct{}{},
		unwatched: never,
		awaited:   never,
		malformed: func() {},
		reads:     func(int) {},
	}
}

func never(znodeRef) bool { return false }

// mark schedules znodes to be read at the next refresh.
func (f *watcher) mark(refs ...znodeRef) {
	f.mu.Lock()
	for _, p := range refs {
		f.marked[p] = struct{}{}
	}
	f.mu.Unlock()
	backoff.Wake(f.woken)
}

func (f *watcher) take() []znodeRef {
	f.mu.Lock()
	defer f.mu.Unlock()
	refs := slices.Collect(maps.Keys(f.marked))
	clear(f.marked)
	return refs
}

// refresh reads the znodes that are scheduled for reading and passes the results to apply, which returns further znodes
// to read. It repeats until no znodes are left. apply should call diffChildren for directory listings. After an error,
// some znodes remain unread and the watcher must not be used again.
func (f *watcher) refresh(ctx context.Context, apply func([]readResult) []znodeRef) error {
	for refs := f.take(); len(refs) > 0; {
		results := make([]readResult, len(refs))
		err := f.session.Each(ctx, len(refs), func(ctx context.Context, i int) (err error) {
			results[i], err = f.read(ctx, refs[i])
			return err
		})
		if err != nil {
			return err
		}
		f.reads(len(refs))
		for _, r := range results {
			if !r.exists && !r.dir {
				delete(f.known[r.parent()], path.Base(r.path)) // treat the znode as new if it is recreated
			}
		}
		refs = append(apply(results), f.take()...)
	}
	return nil
}

// diffChildren returns the children that were added and removed since the last listing, and stores the new listing.
func (f *watcher) diffChildren(result readResult) (added, removed []string) {
	known := f.known[result.znodeRef]
	now := make(map[string]bool, len(result.names))
	for _, name := range result.names {
		now[name] = true
		if !known[name] {
			added = append(added, name)
		}
	}
	for name := range known {
		if !now[name] {
			removed = append(removed, name)
		}
	}
	slices.Sort(removed)
	f.known[result.znodeRef] = now
	return added, removed
}

// forget stops tracking a directory.
func (f *watcher) forget(dir znodeRef) { delete(f.known, dir) }

// addKnown registers a child that this process created, so that it is not read back.
func (f *watcher) addKnown(p znodeRef) {
	dir := p.parent()
	if f.known[dir] == nil {
		f.known[dir] = map[string]bool{}
	}
	f.known[dir][path.Base(p.path)] = true
}

// read reads a znode and sets a watch on it if required.
func (f *watcher) read(ctx context.Context, ref znodeRef) (readResult, error) {
	notify := Notify(func() { f.mark(ref) })
	if f.unwatched(ref) {
		notify = nil
	}
	if ref.dir {
		return f.readDir(ctx, ref, notify)
	}
	if f.awaited(ref) {
		if exists, _, err := f.session.Exists(ctx, ref.path, notify); err != nil || !exists {
			return readResult{znodeRef: ref}, err
		}
		notify = nil // Exists has already set a watch; a second watch would duplicate the event
	}

	r := readResult{znodeRef: ref, exists: true}
	var err error
	r.record, r.stat, err = f.session.GetRecord(ctx, ref.path, notify)
	switch {
	case errors.Is(err, ErrNotFound):
		return readResult{znodeRef: ref}, nil
	case isUnreadable(err):
		f.malformed()
		f.log.Warn("skipping znode that cannot be read as a Helix record", "path", ref.path, "error", err)
		return r, nil
	case err != nil:
		return readResult{}, err
	}
	return r, nil
}

// readDir lists a directory. If the directory does not exist, readDir watches for its creation.
func (f *watcher) readDir(ctx context.Context, p znodeRef, notify Notify) (readResult, error) {
	for {
		names, err := f.session.Children(ctx, p.path, notify)
		if err == nil {
			return readResult{znodeRef: p, exists: true, names: names}, nil
		}
		if !errors.Is(err, ErrNotFound) {
			return readResult{}, err
		}
		if notify == nil {
			return readResult{znodeRef: p}, nil
		}
		exists, _, err := f.session.Exists(ctx, p.path, notify)
		if err != nil || !exists {
			return readResult{znodeRef: p}, err
		}
	}
}

// Subtree caches the records at a fixed depth under a znode. It uses watches and reads a record again only after it has
// changed. It has no goroutine and is not safe for concurrent use. The owner calls Refresh whenever Changed is
// signaled.
type Subtree struct {
	root    string
	depth   int
	watcher *watcher
	records map[string]Versioned
}

// Versioned is a record and the version of its znode, for use in a compare-and-set.
type Versioned struct {
	Record  *Record // must not be modified
	Version int32
}

// NewSubtree returns a Subtree, which is empty until Refresh is called. depth is the number of path components between
// root and a record, at least 1. The root does not have to exist. The caller keeps ownership of the session.
func NewSubtree(s *Session, root string, depth int, log hclog.Logger) *Subtree {
	t := &Subtree{root: root, depth: depth, watcher: newWatcher(s, log), records: map[string]Versioned{}}
	t.watcher.mark(znodeRef{root, true})
	return t
}

// Changed returns a channel that is signaled when Refresh should be called.
func (t *Subtree) Changed() <-chan struct{} { return t.watcher.woken }

// Refresh reads the znodes that have changed. After an error, the Subtree must not be used again.
func (t *Subtree) Refresh(ctx context.Context) error { return t.watcher.refresh(ctx, t.apply) }

// Records returns the cached records, keyed by their path relative to the root. An unreadable record keeps its last
// valid value, or is absent if it never had one.
func (t *Subtree) Records() map[string]Versioned { return maps.Clone(t.records) }

func (t *Subtree) apply(results []readResult) []znodeRef {
	var more []znodeRef
	for _, r := range results {
		switch {
		case !r.dir && !r.exists:
			delete(t.records, t.relative(r.path))
		case !r.dir && r.record != nil:
			t.records[t.relative(r.path)] = Versioned{Record: r.record, Version: r.stat.Version}
		case r.dir:
			more = append(more, t.applyDir(r)...)
		}
	}
	return more
}

// applyDir processes a directory listing and returns the znodes that must be read next.
func (t *Subtree) applyDir(r readResult) []znodeRef {
	added, removed := t.watcher.diffChildren(r)
	leaves := strings.Count(strings.TrimPrefix(r.path, t.root), "/")+1 == t.depth
	more := make([]znodeRef, 0, len(added))
	for _, name := range added {
		more = append(more, znodeRef{r.path + "/" + name, !leaves})
	}
	for _, name := range removed {
		gone := r.path + "/" + name
		if leaves {
			delete(t.records, t.relative(gone))
		} else {
			more = append(more, znodeRef{gone, true}) // listing the deleted directory reports its children as removed
		}
	}
	return more
}

// relative returns a path relative to the root.
func (t *Subtree) relative(at string) string { return strings.TrimPrefix(at, t.root+"/") }
