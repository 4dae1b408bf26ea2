package statelog

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
)

// formatHeader is the record header that marks format 1. Its value is the version of the key in decimal, or 0 for a
// plain key. docs/development/formats.md describes the format.
const formatHeader = formatPrefix + "1"

// formatPrefix is the beginning of the header of every format.
const formatPrefix = "causeway-v"

// slotSeparator separates the key from the slot in the Kafka record key of a versioned key.
const slotSeparator = "#"

// record is one record of the state topic.
type record struct {
	key string
	// slot makes the Kafka record key differ between competing writers. Without it, compaction would keep the last
	// write to a key, even if that write had lost its compare-and-set. It is empty for a plain key.
	slot    string
	version int64
	value   []byte // nil is a Kafka tombstone; an empty value deletes a versioned key
	offset  int64
	// owned is true in a table if this process has written the record, and has proposed no later one. The slot may then be
	// used for one more write, so that ordinary compaction keeps the topic small while a key has a single writer.
	owned bool
}

// kafkaKey returns the key by which the broker compacts the record.
func (r record) kafkaKey() string {
	if r.slot == "" {
		return r.key
	}
	return r.key + slotSeparator + r.slot
}

func (r record) encode(topic string) *kgo.Record {
	return &kgo.Record{
		Topic:   topic,
		Key:     []byte(r.kafkaKey()),
		Value:   r.value,
		Headers: []kgo.RecordHeader{{Key: formatHeader, Value: strconv.AppendInt(nil, r.version, 10)}},
	}
}

// errForeign marks a record that no release of Causeway has written.
var errForeign = errors.New("it was written by another program")

// decode parses a Kafka record. A tombstone needs no header, so that an operator can remove a foreign record with any
// Kafka client. The value is a view of k.
func decode(k *batch.Record) (record, error) {
	entry := record{value: k.Value, offset: int64(k.Offset)}
	entry.key, entry.slot, _ = strings.Cut(string(k.Key), slotSeparator)
	switch {
	case k.Value == nil:
		return entry, nil
	case !slices.ContainsFunc(k.Headers, func(h batch.Header) bool { return strings.HasPrefix(h.Key, formatPrefix) }):
		return entry, errForeign
	case len(k.Headers) != 1 || k.Headers[0].Key != formatHeader:
		return entry, &format.NewerError{Found: "a later format (other headers than " + formatHeader + ")"}
	}
	var err error
	entry.version, err = strconv.ParseInt(string(k.Headers[0].Value), 10, 64)
	if err != nil || entry.version < 0 || (entry.version == 0) != (entry.slot == "") {
		return entry, fmt.Errorf("its version %.30q is invalid", k.Headers[0].Value)
	}
	return entry, nil
}

// table holds the current value of every key. It does no I/O and is not safe for concurrent use.
//
// The current record of a versioned key is the first record with the highest version. That rule does not depend on any
// record that compaction may remove: a slot is overwritten only by a higher version, and gets a tombstone only after
// another slot has replaced it.
type table struct {
	current map[string]record
	// obsolete holds, for each key, the slots that lost a compare-and-set or were replaced, and have no tombstone yet.
	obsolete map[string][]string
}

func newTable() *table {
	return &table{current: map[string]record{}, obsolete: map[string][]string{}}
}

// apply processes the next record of the topic, and reports whether the record changed its key.
func (t *table) apply(entry record) (accepted bool) {
	old := t.current[entry.key]
	switch {
	case entry.slot == "" && entry.value == nil:
		if old.slot == "" {
			delete(t.current, entry.key)
		}
		return old.slot == ""
	case entry.slot == "":
		t.current[entry.key] = entry
		return true
	case entry.value == nil:
		t.setObsolete(entry.key, entry.slot, false)
		return false
	case entry.version <= old.version:
		t.setObsolete(entry.key, entry.slot, entry.slot != old.slot)
		return false
	}
	if old.slot != "" && old.slot != entry.slot {
		t.setObsolete(entry.key, old.slot, true)
	}
	t.setObsolete(entry.key, entry.slot, false) // after a hole, a rejected write can briefly seem to have replaced this slot
	t.current[entry.key] = entry
	return true
}

func (t *table) setObsolete(key, slot string, obsolete bool) {
	slots := slices.DeleteFunc(t.obsolete[key], func(other string) bool { return other == slot })
	if obsolete {
		slots = append(slots, slot)
	}
	t.obsolete[key] = slots
	if len(slots) == 0 {
		delete(t.obsolete, key)
	}
}

// value returns the value of a key, or nil if the key is absent or deleted.
func (t *table) value(key string) []byte {
	if value := t.current[key].value; len(value) > 0 {
		return value
	}
	return nil
}

// writer decides which records one process writes for its versioned keys.
type writer struct {
	newSlot func() string
}

// propose returns the record that changes a key to a value, followed by tombstones for the obsolete slots of the key.
// The table must have reached the end of the topic since its last hole.
//
// A tombstone can never remove an accepted write. A process reuses a slot only for the version that directly follows
// its own accepted write, and that version is already taken when any other process sees the slot as obsolete.
func (w *writer) propose(t *table, key string, value []byte) []record {
	now := t.current[key]
	next := record{key: key, slot: now.slot, version: now.version + 1, value: append([]byte{}, value...)}
	if !now.owned {
		next.slot = w.newSlot()
	}
	// The outcome of this write may never be known. A second write of the same version into the same slot would then
	// change the order of the competing writes after compaction.
	t.setOwned(now, false)
	records := []record{next}
	for _, slot := range t.obsolete[key] {
		records = append(records, record{key: key, slot: slot})
	}
	return records
}

// setOwned sets record.owned if a record is still the current one of its key. Call it with true when a proposed write has
// won its compare-and-set.
func (t *table) setOwned(r record, owned bool) {
	if now, exists := t.current[r.key]; exists && now.slot == r.slot && now.version == r.version {
		now.owned = owned
		t.current[now.key] = now
	}
}
