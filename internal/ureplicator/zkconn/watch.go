package zkconn

import (
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"
)

// EventKind is what happened to a watched znode.
type EventKind int8

// Kinds of events.
const (
	NodeCreated EventKind = iota + 1
	NodeDeleted
	NodeChanged
	ChildrenChanged
)

// Event is a change of a watched znode.
type Event struct {
	Kind EventKind
	Path string
}

// Notify is the callback of a watch. A call means that the znode may have changed. Notify is called at most once per
// watch; to see the next change, read the znode again with a new watch. It runs on the client library's goroutine and
// must not block. It is called before any read returns the changed data. Every watch fires after a reconnect. No watch
// fires when the session ends; see Session.Done.
type Notify func(Event)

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
	event := Event{Path: strings.TrimPrefix(e.Path, s.chroot)}
	keys := []watchKey{{event.Path, false}}
	switch e.Type {
	case zk.EventNodeCreated:
		event.Kind = NodeCreated
	case zk.EventNodeDataChanged:
		event.Kind = NodeChanged
	case zk.EventNodeChildrenChanged:
		event.Kind = ChildrenChanged
		keys[0].children = true
	case zk.EventNodeDeleted:
		event.Kind = NodeDeleted
		keys = append(keys, watchKey{event.Path, true})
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
		w.notify(event)
	}
}
