package gateway

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/gateway/decodedsize"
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

// explain adds the API to a *memoryError.
func (a pendingRequest) explain(err error) error {
	if _, isMemory := errors.AsType[*memoryError](err); isMemory {
		return fmt.Errorf("%s version %d: %w", kmsg.NameForKey(a.key), a.version, err)
	}
	return err
}

// limitShareFetch lowers MaxBytes in a streamed ShareFetch request. The position is after the client ID.
func limitShareFetch(f *fields, maxBytes int32) {
	f.flexible = true
	f.tags(nil)
	f.Skip(f.length()) // the group
	f.Skip(f.length()) // the member ID
	f.Skip(12)         // the session epoch, the maximum wait and the minimum bytes
	field := f.fixed(4)
	binary.BigEndian.PutUint32(field, uint32(min(maxBytes, int32(binary.BigEndian.Uint32(field)))))
}

// withoutPayload returns the part of a request that is needed to process the response, and its size. The size is -1 if the
// whole request is needed. A coordinator can delay JoinGroup and SyncGroup for minutes, and their payloads can be large.
func withoutPayload(req kmsg.Request) (kept kmsg.Request, size int) {
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		return nil, 0
	case *kmsg.JoinGroupRequest:
		kept = &kmsg.JoinGroupRequest{Version: req.Version, Group: req.Group, MemberID: req.MemberID}
		return kept, messageBytes + 2*(len(req.Group)+len(req.MemberID))
	case *kmsg.SyncGroupRequest:
		kept = &kmsg.SyncGroupRequest{Version: req.Version, Group: req.Group, MemberID: req.MemberID, Generation: req.Generation}
		return kept, messageBytes + 2*(len(req.Group)+len(req.MemberID))
	}
	return req, -1
}

// decodeRequest decodes a request frame. It first calls reserve with the memory that is needed to decode, convert and
// encode the request. Once the request is sent, the memory for encoding covers the frame, to which the decoded request
// refers. header is the part of the frame before the body.
func (a pendingRequest) decodeRequest(frame []byte, reserve func(int) error) (req kmsg.Request, header []byte, err error) {
	req = kmsg.RequestForKey(a.key)
	req.SetVersion(a.version)
	r := kbin.Reader{Src: frame}
	r.Span(requestHead + clientIDLength(frame))
	if req.IsFlexible() {
		kmsg.SkipTags(&r)
	}
	size, err := decodedSize(&r, req)
	if err == nil {
		if err = reserve(size + conversionBytes(req, len(frame)) + decodedsize.Allocation(len(frame))); err != nil {
			return nil, nil, err
		}
		err = req.ReadFrom(r.Src)
	}
	if err != nil {
		return nil, nil, &RequestError{a.key, a.version, err.Error()}
	}
	return req, frame[:len(frame)-len(r.Src)], nil
}

// decodedSize returns the memory for the rest of a frame, after reader has read the header.
func decodedSize(reader *kbin.Reader, body decodedsize.Message) (int, error) {
	if err := reader.Complete(); err != nil {
		return 0, err
	}
	size, err := decodedsize.Of(body, reader.Src)
	return messageBytes + size, err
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
