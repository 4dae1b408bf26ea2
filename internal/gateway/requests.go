package gateway

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// requestHead is the size of the prefix that every allowed request has: the frame length (4 bytes), the API key (2),
// the version (2), the correlation ID (4) and the length of the client ID (2).
const requestHead = 14

// RequestError reports a request that the gateway does not allow.
type RequestError struct {
	Key, Version int16
	Reason       string
}

// Error names the API, the version and the reason.
func (e *RequestError) Error() string {
	return fmt.Sprintf("%s (key %d) version %d: %s", kmsg.NameForKey(e.Key), e.Key, e.Version, e.Reason)
}

// parseRequest decodes a request header. It returns a *RequestError if the API or its version is not allowed.
func parseRequest(head []byte, allowed map[int16]versionRange) (pendingRequest, error) {
	a := pendingRequest{
		key: int16(binary.BigEndian.Uint16(head[4:])), version: int16(binary.BigEndian.Uint16(head[6:])),
		correlation: int32(binary.BigEndian.Uint32(head[8:])),
	}
	s, ok := allowed[a.key]
	switch {
	case !ok:
		return a, &RequestError{a.key, a.version, "the gateway does not allow this API"}
	case a.key == keyAPIVersions && a.version > s.highest:
		a.version, a.tooNew = 0, true
	case a.version < s.lowest || a.version > s.highest:
		return a, &RequestError{a.key, a.version, fmt.Sprintf("the gateway allows only versions %d to %d", s.lowest, s.highest)}
	}
	return a, nil
}

// frame builds an ApiVersions version 0 request. If the version of a client's ApiVersions request is too new, the
// gateway sends this request to the broker instead.
func (a pendingRequest) frame() []byte {
	f := binary.BigEndian.AppendUint32(nil, requestHead-4)
	f = binary.BigEndian.AppendUint16(f, uint16(a.key))
	f = binary.BigEndian.AppendUint16(f, uint16(a.version))
	f = binary.BigEndian.AppendUint32(f, uint32(a.correlation))
	return binary.BigEndian.AppendUint16(f, math.MaxUint16) // null client ID
}

// produceHead is how many bytes of a Produce request are read to find the acks field, which follows the client ID and
// the transactional ID.
const produceHead = 8 << 10

// expectsResponse reports whether a Produce request gets a response, which is the case unless acks is 0. b starts at
// the length of the client ID, and may be only a prefix of the request.
func (a pendingRequest) expectsResponse(b []byte) (bool, error) {
	r := kbin.Reader{Src: b}
	r.UnsafeNullableString() // the client ID never uses the compact string encoding
	if req := (kmsg.ProduceRequest{Version: a.version}); req.IsFlexible() {
		kmsg.SkipTags(&r)
		r.UnsafeCompactNullableString() // the transactional ID
	} else if a.version >= 3 {
		r.UnsafeNullableString()
	}
	acks := r.Int16()
	return acks != 0, r.Complete()
}
