package keys

import "maps"

// side is the index of a cluster in an entry.
type side int

const (
	onSource side = iota
	onTarget
)

// state describes the latest record of a key in one log. It has some flags, and a hash of the value in the other bits. It
// is 0 if no record of the key has been read.
type state uint32

const (
	present  state = 1 << iota
	live           // the record is not a tombstone
	optional       // the other log may lack the key
	exempt         // the other log may have any value
	flags    = present | live | optional | exempt
)

func (s state) content() state { return s &^ (optional | exempt) }

// entry has the states of a key, by side.
type entry [2]state

// matches reports whether both logs have a record of the key, with the same value.
func (e entry) matches() bool { return e[onSource].content() == e[onTarget].content() }

func (e entry) exempt() bool { return (e[onSource]|e[onTarget])&exempt != 0 }

// differs reports whether an application would find different values. Both logs must have been read completely.
func (e entry) differs() bool {
	either := e[onSource] | e[onTarget]
	mayBeAbsent := e.lead() != 0 && either&optional != 0
	return either&live != 0 && !e.matches() && !e.exempt() && !mayBeAbsent
}

// lead is 1 if only the source has the key, -1 if only the target has it, and otherwise 0.
func (e entry) lead() int { return int(e[onSource]&present) - int(e[onTarget]&present) }

// bytesPerKey is the most that a map needs for a 16-byte element, which is just after it has grown.
const bytesPerKey = 42

// table holds the keys that may differ, by their hashes. It covers a range of hashes, and halves that range when it is
// full.
type table struct {
	entries     map[uint64]entry
	maxKeys     int
	first, last uint64 // the range, inclusive
	lead        int    // the sum of entry.lead
	closed      bool   // no key is added or removed
}

// wants reports whether set needs the records of a key.
func (t *table) wants(key uint64) bool {
	if t.closed {
		_, listed := t.entries[key]
		return listed
	}
	return t.first <= key && key <= t.last
}

// set records the next record of a key. An open table forgets a key as soon as both logs have the same value. Any later
// record adds the key again, so a key that is absent in the end is equal.
func (t *table) set(key uint64, in side, latest state) {
	current := t.entries[key]
	t.lead -= current.lead()
	current[in] = latest
	t.lead += current.lead()
	if current.matches() && !t.closed {
		delete(t.entries, key)
		return
	}

	t.entries[key] = current
	for len(t.entries) > t.maxKeys {
		t.halve()
	}
}

func (t *table) halve() {
	t.last = t.first + (t.last-t.first)/2
	for key, dropped := range t.entries {
		if key > t.last {
			t.lead -= dropped.lead()
			delete(t.entries, key)
		}
	}
}

// narrow prepares the next scan. It keeps the keys that may differ, without their states, and closes the table.
func (t *table) narrow() {
	maps.DeleteFunc(t.entries, func(_ uint64, e entry) bool {
		// In an open table, a state of 0 can also stand for a forgotten value.
		return e.exempt() || t.closed && !e.differs()
	})
	for key := range t.entries {
		t.entries[key] = entry{}
	}
	t.lead = 0
	t.closed = true
}
