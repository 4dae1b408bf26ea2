package gateway

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/network"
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
	pending := pendingRequest{
		key:         int16(binary.BigEndian.Uint16(head[4:])),
		version:     int16(binary.BigEndian.Uint16(head[6:])),
		correlation: int32(binary.BigEndian.Uint32(head[8:])),
	}
	s, ok := allowed[pending.key]
	switch {
	case !ok:
		return pending, &RequestError{pending.key, pending.version, "the gateway does not allow this API"}
	case pending.key == keyAPIVersions && pending.version > s.highest:
		pending.version = 0
		pending.tooNew = true
	case pending.version < s.lowest || pending.version > s.highest:
		return pending, &RequestError{pending.key, pending.version, fmt.Sprintf("the gateway allows only versions %d to %d", s.lowest, s.highest)}
	}
	return pending, nil
}

// clientIDLength returns the length of the client ID that follows a request's head. It never has the compact encoding.
func clientIDLength(head []byte) int {
	return max(0, int(int16(binary.BigEndian.Uint16(head[requestHead-2:]))))
}

// malformed converts an error of a stream to a *RequestError if the content of the request has caused it.
func (a pendingRequest) malformed(err error) error {
	if errors.Is(err, network.ErrShortFrame) {
		return &RequestError{a.key, a.version, err.Error()}
	}
	return err
}

// decodeRequest decodes a request frame. header is the part of the frame before the body.
func (a pendingRequest) decodeRequest(frame []byte) (req kmsg.Request, header []byte, err error) {
	req = kmsg.RequestForKey(a.key)
	req.SetVersion(a.version)
	r := kbin.Reader{Src: frame}
	r.Span(requestHead + clientIDLength(frame))
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	if err = decodeBody(&r, req); err != nil {
		return nil, nil, &RequestError{a.key, a.version, err.Error()}
	}
	return req, frame[:len(frame)-len(r.Src)], nil
}

// decodeBody decodes the rest of a frame, after reader has read the header.
func decodeBody(reader *kbin.Reader, body interface{ ReadFrom(src []byte) error }) error {
	if err := reader.Complete(); err != nil {
		return err
	}
	return body.ReadFrom(reader.Src)
}

// encode returns a new frame with a header and a body. size is an estimate of its size.
func encode(header []byte, body interface{ AppendTo(dst []byte) []byte }, size int) []byte {
	frame := body.AppendTo(append(make([]byte, 0, size), header...))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

// ownRequest encodes a request of the gateway itself. Responses arrive in order, so the correlation ID need not be unique.
func ownRequest(req kmsg.Request, correlation int32) (a pendingRequest, frame []byte) {
	return pendingRequest{key: req.Key(), version: req.GetVersion(), correlation: correlation},
		kmsg.NewRequestFormatter(kmsg.FormatterClientID("causeway-gateway")).AppendRequest(nil, req, correlation)
}
