package gateway

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestHead is what is read first of a request: its length (4 bytes), key (2), version (2), correlation id (4) and the length of its client id (2),
// which all requests have that pass.
const requestHead = 14

// RequestError is a request that may not pass.
type RequestError struct {
	Key, Version int16
	Reason       string
}

// Error names the request and what is wrong with it.
func (e *RequestError) Error() string {
	return fmt.Sprintf("%s (key %d) version %d: %s", kmsg.NameForKey(e.Key), e.Key, e.Version, e.Reason)
}

// judge says what was asked by a request of which the head was read. A *RequestError may not pass.
func judge(head []byte, may map[int16]span) (asked, error) {
	a := asked{
		key: int16(binary.BigEndian.Uint16(head[4:])), version: int16(binary.BigEndian.Uint16(head[6:])),
		correlation: int32(binary.BigEndian.Uint32(head[8:])),
	}
	s, ok := may[a.key]
	switch {
	case !ok:
		return a, &RequestError{a.key, a.version, "is not one of those that pass"}
	case a.key == keyAPIVersions && a.version > s.most:
		a.version, a.tooNew = 0, true
	case a.version < s.least || a.version > s.most:
		return a, &RequestError{a.key, a.version, fmt.Sprintf("only versions %d to %d pass", s.least, s.most)}
	}
	return a, nil
}

// frame asks for version 0 in place of a version that is too new.
func (a asked) frame() []byte {
	f := binary.BigEndian.AppendUint32(nil, requestHead-4)
	f = binary.BigEndian.AppendUint16(f, uint16(a.key))
	f = binary.BigEndian.AppendUint16(f, uint16(a.version))
	f = binary.BigEndian.AppendUint32(f, uint32(a.correlation))
	return binary.BigEndian.AppendUint16(f, math.MaxUint16) // no client id
}

// produceHead is within how many bytes a Produce request must say what acknowledgement it wants: behind the client and the transaction.
const produceHead = 8 << 10

// answered says whether a Produce request wants an answer: with acks=0 there is none. b is the request from the length of its client id on, or its
// first bytes.
func (a asked) answered(b []byte) (bool, error) {
	r := kbin.Reader{Src: b}
	r.UnsafeNullableString() // the client ID is never compact
	if req := (kmsg.ProduceRequest{Version: a.version}); req.IsFlexible() {
		kmsg.SkipTags(&r)
		r.UnsafeCompactNullableString() // the transactional ID
	} else if a.version >= 3 {
		r.UnsafeNullableString()
	}
	acks := r.Int16()
	return acks != 0, r.Complete()
}
