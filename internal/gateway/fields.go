package gateway

import (
	"encoding/binary"

	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/route"
)

// fields reads the fields of a streamed Kafka message. After an error, all fields are zero, so that every loop ends.
type fields struct {
	network.Stream

	flexible bool // the message has compact lengths and tagged fields (KIP-482)
}

// fixed returns a field of n bytes, which the caller may change until its next call.
func (f *fields) fixed(n int) []byte {
	if b := f.Take(n); b != nil {
		return b
	}
	return make([]byte, n)
}

func (f *fields) int16() int16 { return int16(binary.BigEndian.Uint16(f.fixed(2))) }

func (f *fields) uvarint() int {
	value, size := binary.Uvarint(f.Peek(binary.MaxVarintLen32))
	if size <= 0 {
		size = -1 // an error for Skip
	}
	f.Skip(size)
	return int(value)
}

// length returns the length of an array or of a field of bytes. It is 0 for null.
func (f *fields) length() int {
	if f.flexible {
		return max(0, f.uvarint()-1)
	}
	return max(0, int(int32(binary.BigEndian.Uint32(f.fixed(4)))))
}

// string returns a string, which is empty for null.
func (f *fields) string() string {
	if f.flexible {
		return string(f.Take(f.length()))
	}
	return string(f.Take(max(0, int(f.int16()))))
}

// array iterates over an array.
func (f *fields) array(yield func() bool) {
	for n := f.length(); n > 0 && f.Err() == nil && yield(); {
		n--
	}
}

// tags skips the tagged fields of a structure. visit may be nil, and may change the start of a value.
func (f *fields) tags(visit func(tag int, value []byte)) {
	if !f.flexible {
		return
	}
	for n := f.uvarint(); n > 0 && f.Err() == nil; n-- {
		tag := f.uvarint()
		size := f.uvarint()
		if visit != nil {
			visit(tag, f.Peek(size))
		}
		f.Skip(size)
	}
}

// topicRef is a topic as a message refers to it: by its name, or by its ID on the active cluster.
type topicRef struct {
	name string
	id   route.TopicID
}

// topic reads a topic's name or, from version 13 of Produce and Fetch, its ID. It replaces an ID that is a key of ids.
func (f *fields) topic(version int16, ids topicIDs) (t topicRef) {
	if version < 13 {
		return topicRef{name: usage.Clip(f.string())}
	}
	id := (*[16]byte)(f.fixed(len(t.id)))
	ids.replace(id)
	return topicRef{id: *id}
}
