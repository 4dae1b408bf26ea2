package zkconn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"
	"golang.org/x/sync/errgroup"
)

// AnyVersion makes a write unconditional.
const AnyVersion int32 = -1

const (
	// maxRequestBytes is below ZooKeeper's default jute.maxbuffer. A server drops the connection after a larger request.
	maxRequestBytes = 1<<20 - 4<<10
	// opBytes is an upper bound for the size of an operation without its path and data.
	opBytes = 64
	// maxInFlight is the number of concurrent calls in Each.
	maxInFlight = 128
)

// Stat is the metadata of a znode.
type Stat struct {
	Version int32
	Owner   string // the ID of the session that owns an ephemeral znode; empty for a persistent znode
}

func newStat(s *zk.Stat) Stat {
	stat := Stat{Version: s.Version}
	if s.EphemeralOwner != 0 {
		stat.Owner = formatSessionID(s.EphemeralOwner)
	}
	return stat
}

// Get reads a znode. notify, if not nil, is called when the znode changes or is deleted. If the znode does not exist,
// Get returns ErrNotFound and sets no watch.
func (s *Session) Get(ctx context.Context, path string, notify Notify) ([]byte, Stat, error) {
	var data []byte
	var stat *zk.Stat
	err := s.watched(ctx, "get", watchKey{path, false}, notify, func() (err error) {
		if notify == nil {
			data, stat, err = s.conn.Get(s.full(path))
		} else {
			data, stat, _, err = s.conn.GetW(s.full(path))
		}
		return err
	})
	if err != nil {
		return nil, Stat{}, err
	}
	return data, newStat(stat), nil
}

// Exists reports whether a znode exists. notify, if not nil, is called when the znode is created, changed or deleted.
func (s *Session) Exists(ctx context.Context, path string, notify Notify) (bool, Stat, error) {
	var found bool
	var stat *zk.Stat
	err := s.watched(ctx, "exists", watchKey{path, false}, notify, func() (err error) {
		if notify == nil {
			found, stat, err = s.conn.Exists(s.full(path))
		} else {
			found, stat, _, err = s.conn.ExistsW(s.full(path))
		}
		return err
	})
	if err != nil || !found {
		return false, Stat{}, err
	}
	return true, newStat(stat), nil
}

// Children returns the sorted names of a znode's children. notify, if not nil, is called when the list changes or the
// znode is deleted. If the znode does not exist, Children returns ErrNotFound and sets no watch.
func (s *Session) Children(ctx context.Context, path string, notify Notify) ([]string, error) {
	var names []string
	err := s.watched(ctx, "list", watchKey{path, true}, notify, func() (err error) {
		if notify == nil {
			names, _, err = s.conn.Children(s.full(path))
		} else {
			names, _, _, err = s.conn.ChildrenW(s.full(path))
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

// ChildrenIfExists is like Children without a watch, but treats a missing znode as one that has no children.
func (s *Session) ChildrenIfExists(ctx context.Context, path string) ([]string, error) {
	names, err := s.Children(ctx, path, nil)
	return names, ignoreDeleted(err)
}

// watched sends a read request, and registers its watch if notify is not nil.
func (s *Session) watched(ctx context.Context, op string, key watchKey, notify Notify, call func() error) error {
	if notify == nil {
		return s.do(ctx, op, key.path, true, call)
	}
	disarm := s.arm(key, notify)
	err := s.do(ctx, op, key.path, true, call)
	if err != nil {
		disarm()
	}
	return err
}

// Sync waits until the connected server has caught up with the leader, so that later reads are not stale.
func (s *Session) Sync(ctx context.Context, path string) error {
	return s.do(ctx, "sync", path, true, func() error {
		_, err := s.conn.Sync(s.full(path))
		return err
	})
}

// Create creates a persistent znode.
func (s *Session) Create(ctx context.Context, path string, data []byte) error {
	_, err := s.create(ctx, path, data, 0)
	return err
}

// CreateEphemeral creates a znode that is deleted when the session ends.
func (s *Session) CreateEphemeral(ctx context.Context, path string, data []byte) error {
	_, err := s.create(ctx, path, data, zk.FlagEphemeral)
	return err
}

// CreateSequential creates a persistent znode whose path is prefix and a ten-digit counter. It returns that path.
func (s *Session) CreateSequential(ctx context.Context, prefix string, data []byte) (string, error) {
	return s.create(ctx, prefix, data, zk.FlagSequence)
}

func (s *Session) create(ctx context.Context, path string, data []byte, flags int32) (string, error) {
	if err := checkSize("create", path, len(data)); err != nil {
		return "", err
	}
	var created string
	err := s.do(ctx, "create", path, false, func() (err error) {
		created, err = s.conn.Create(s.full(path), data, flags, s.acl)
		return err
	})
	if err != nil {
		return "", err
	}
	return strings.TrimPrefix(created, s.chroot), nil
}

func checkSize(op, path string, size int) error {
	if size+len(path)+opBytes > maxRequestBytes {
		return &OpError{Op: op, Path: path, Err: fmt.Errorf("%w: %d bytes", ErrTooLarge, size)}
	}
	return nil
}

// CreateAll creates a persistent znode and its missing ancestors, including the chroot. It retries after a lost
// connection. The znode exists if the result is nil or ErrExists.
func (s *Session) CreateAll(ctx context.Context, path string, data []byte) error {
	for {
		switch err := s.Create(ctx, path, data); {
		case errors.Is(err, ErrLost):
		case errors.Is(err, ErrNotFound):
			if err := s.CreateParents(ctx, path); err != nil {
				return err
			}
		default:
			return err
		}
	}
}

// CreateParents creates the missing ancestors of a znode, including the chroot.
func (s *Session) CreateParents(ctx context.Context, child string) error {
	parent := child[:strings.LastIndexByte(child, '/')]
	if parent == "" {
		return s.createChroot(ctx)
	}
	if err := s.CreateAll(ctx, parent, nil); err != nil && !errors.Is(err, ErrExists) {
		return err
	}
	return nil
}

// createChroot creates each level of the chroot. It logs a warning, because a missing chroot may be a typo.
func (s *Session) createChroot(ctx context.Context) error {
	for i := 1; i <= len(s.chroot); i++ {
		if i < len(s.chroot) && s.chroot[i] != '/' {
			continue
		}
		part := s.chroot[:i]
		err := s.do(ctx, "create", part, false, func() error {
			_, err := s.conn.Create(part, nil, 0, s.acl)
			return err
		})
		err = s.existsIfDenied(ctx, part, err)
		if err == nil {
			s.log.Warn("created missing ZooKeeper chroot", "path", part)
		}
		if err != nil && !errors.Is(err, ErrExists) && !errors.Is(err, ErrLost) { // After ErrLost the caller tries again.
			return err
		}
	}
	return nil
}

// ExistsIfDenied corrects the error of a create request: it turns ErrDenied into ErrExists if the znode exists.
// ZooKeeper checks the parent's ACL before it checks whether the znode exists. Under a read-only parent, it therefore
// returns ErrDenied even if an administrator has already created the znode.
func (s *Session) ExistsIfDenied(ctx context.Context, path string, err error) error {
	return s.existsIfDenied(ctx, s.full(path), err)
}

func (s *Session) existsIfDenied(ctx context.Context, fullPath string, err error) error {
	if !errors.Is(err, ErrDenied) {
		return err
	}
	var found bool
	lookupErr := s.do(ctx, "exists", fullPath, true, func() (err error) {
		found, _, err = s.conn.Exists(fullPath)
		return err
	})
	// Recent ZooKeeper versions reject an exists request if the znode exists and the client has no read permission.
	if lookupErr == nil && found || errors.Is(lookupErr, ErrDenied) {
		return ErrExists
	}
	if lookupErr != nil {
		return lookupErr
	}
	return err
}

// Set replaces a znode's data and returns its new Stat.
func (s *Session) Set(ctx context.Context, path string, data []byte, version int32) (Stat, error) {
	if err := checkSize("set", path, len(data)); err != nil {
		return Stat{}, err
	}
	var stat *zk.Stat
	err := s.do(ctx, "set", path, version == AnyVersion, func() (err error) {
		stat, err = s.conn.Set(s.full(path), data, version)
		return err
	})
	if err != nil {
		return Stat{}, err
	}
	return newStat(stat), nil
}

// Put sets a persistent znode's data unconditionally, and creates the znode if necessary.
func (s *Session) Put(ctx context.Context, path string, data []byte) error {
	for {
		_, err := s.Set(ctx, path, data, AnyVersion)
		if !errors.Is(err, ErrNotFound) {
			return err
		}
		if err := s.CreateAll(ctx, path, data); !errors.Is(err, ErrExists) {
			return err
		}
	}
}

// Delete removes a znode that has no children.
func (s *Session) Delete(ctx context.Context, path string, version int32) error {
	return s.do(ctx, "delete", path, false, func() error { return s.conn.Delete(s.full(path), version) })
}

// DeleteIfExists removes a znode that has no children, whatever its version. It retries after a lost connection.
func (s *Session) DeleteIfExists(ctx context.Context, path string) error {
	err := s.do(ctx, "delete", path, true, func() error { return s.conn.Delete(s.full(path), AnyVersion) })
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// Each calls do concurrently for each index from 0 to n-1, so that the ZooKeeper requests are pipelined. It stops at
// the first error.
func (*Session) Each(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxInFlight)
	for i := range n {
		group.Go(func() error { return do(ctx, i) })
	}
	return group.Wait()
}

// Notify is the callback of a watch. A call means that the znode may have changed. Notify is called at most once per
// watch; to see the next change, read the znode again with a new watch. It runs on the client library's goroutine and
// must not block. It is called before any read returns the changed data. Every watch fires after a reconnect. No watch
// fires when the session ends; see Session.Done.
type Notify func()

// watchKey identifies a watch on a znode or on its list of children.
type watchKey struct {
	path     string
	children bool
}

type watch struct{ notify Notify }

// arm registers a watch before its request is sent. An event that arrives before the response is therefore not lost; at
// worst, it causes an extra notification. Call disarm if the server did not set the watch.
func (s *Session) arm(key watchKey, notify Notify) (disarm func()) {
	w := &watch{notify}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.watches[key] = append(s.watches[key], w)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.watches[key] = slices.DeleteFunc(s.watches[key], func(other *watch) bool { return other == w })
		if len(s.watches[key]) == 0 {
			delete(s.watches, key)
		}
	}
}

// Watches returns the number of watches on a znode, not counting those on its children.
func (s *Session) Watches(path string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.watches[watchKey{path: path}])
}

// watchKeys lists the watches. Their paths include the chroot.
func (s *Session) watchKeys() []watchKey {
	s.mu.Lock()
	defer s.mu.Unlock()
	keys := make([]watchKey, 0, len(s.watches))
	for key := range s.watches {
		keys = append(keys, watchKey{s.full(key.path), key.children})
	}
	return keys
}

// notify fires the watches that match an event.
func (s *Session) notify(e zk.Event) {
	path := strings.TrimPrefix(e.Path, s.chroot)
	var keys []watchKey
	switch e.Type {
	case zk.EventNodeCreated, zk.EventNodeDataChanged:
		keys = []watchKey{{path, false}}
	case zk.EventNodeChildrenChanged:
		keys = []watchKey{{path, true}}
	case zk.EventNodeDeleted:
		keys = []watchKey{{path, false}, {path, true}}
	default:
		return
	}

	var fired []*watch
	s.mu.Lock()
	for _, key := range keys {
		fired = append(fired, s.watches[key]...)
		delete(s.watches, key)
	}
	s.mu.Unlock()
	for _, w := range fired {
		w.notify()
	}
}
