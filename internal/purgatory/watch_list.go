package purgatory

// watchList lists the operations that watch one key, in arrival order. It exists only while it is not empty.
type watchList[K comparable] struct {
	key         K
	first, last *watch[K]
	len         int
	fired       bool // the key is in Purgatory.fired
}

// watch is an operation's node in the watch list of one key.
type watch[K comparable] struct {
	entry      *entry[K]
	list       *watchList[K]
	prev, next *watch[K]
}

// push appends an operation, using the node w that the operation owns.
func (l *watchList[K]) push(w *watch[K], e *entry[K]) {
	w.entry, w.list, w.prev = e, l, l.last
	if l.last == nil {
		l.first = w
	} else {
		l.last.next = w
	}
	l.last = w
	l.len++
}

func (l *watchList[K]) remove(w *watch[K]) {
	if w.prev == nil {
		l.first = w.next
	} else {
		w.prev.next = w.next
	}
	if w.next == nil {
		l.last = w.prev
	} else {
		w.next.prev = w.prev
	}
	l.len--
}
