package helix

import (
	"context"
	"maps"
	"strings"

	"github.com/hashicorp/go-hclog"
)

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
		if gone := r.path + "/" + name; leaves {
			delete(t.records, t.relative(gone))
		} else {
			more = append(more, znodeRef{gone, true}) // listing the deleted directory reports its children as removed
		}
	}
	return more
}

// relative returns a path relative to the root.
func (t *Subtree) relative(at string) string { return strings.TrimPrefix(at, t.root+"/") }
