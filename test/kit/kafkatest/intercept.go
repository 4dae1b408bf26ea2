package kafkatest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Interceptor can modify a request before the broker receives it. It returns a function that modifies the response, or
// nil. Several connections call it concurrently.
type Interceptor func(kmsg.Request) (modify func(kmsg.Response))

// Intercept passes each request of new plaintext connections to a function. The proxy decodes and encodes all requests,
// so it closes a connection that sends a request which franz-go does not know.
func (p *Proxy) Intercept(intercept Interceptor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.intercept = intercept
}

// intercepting wraps both ends of a connection as configured by Intercept.
func (p *Proxy) intercepting(client, server net.Conn) (c, s net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.intercept == nil {
		return client, server
	}
	pending := &sync.Map{}
	return &interceptedClient{Conn: client, intercept: p.intercept, pending: pending},
		&responseTap{Conn: server, in: bufio.NewReader(server), pending: pending}
}

// interceptedClient reads the requests of a client, and returns them as the Interceptor has left them.
type interceptedClient struct {
	net.Conn

	intercept Interceptor
	pending   *sync.Map    // see responseTap
	frame     bytes.Buffer // the rest of the current request
}

// Read implements io.Reader.
func (c *interceptedClient) Read(b []byte) (int, error) {
	if c.frame.Len() == 0 {
		if err := c.next(); err != nil {
			return 0, err
		}
	}
	return c.frame.Read(b)
}

func (c *interceptedClient) next() error {
	var size uint32
	if err := binary.Read(c.Conn, binary.BigEndian, &size); err != nil {
		return err
	}
	frame := make([]byte, 4+size) // replaceBody sets the size prefix
	if _, err := io.ReadFull(c.Conn, frame[4:]); err != nil {
		return err
	}

	reader := kbin.Reader{Src: frame[4:]}
	key := reader.Int16()
	request := kmsg.RequestForKey(key)
	if request == nil {
		return fmt.Errorf("unknown API key %d", key)
	}
	request.SetVersion(reader.Int16())
	correlationID := reader.Uint32()
	reader.NullableString() // the client ID
	if request.IsFlexible() {
		kmsg.SkipTags(&reader)
	}
	if err := request.ReadFrom(reader.Src); err != nil {
		return fmt.Errorf("decode a request with API key %d: %w", key, err)
	}

	if modify := c.intercept(request); modify != nil {
		c.pending.Store(correlationID, func(frame []byte) []byte { return modifyResponse(frame, request, modify) })
	}
	c.frame.Write(replaceBody(frame, reader.Src, request.AppendTo(nil)))
	return nil
}

// modifyResponse returns a modified copy of a response frame. A response that cannot be decoded is left unchanged.
func modifyResponse(frame []byte, request kmsg.Request, modify func(kmsg.Response)) []byte {
	response := request.ResponseKind()
	reader := kbin.Reader{Src: frame[8:]}
	// The ApiVersions response header never has tagged fields (KIP-511).
	if response.IsFlexible() && response.Key() != kmsg.ApiVersions.Int16() {
		kmsg.SkipTags(&reader)
	}
	if err := response.ReadFrom(reader.Src); err != nil {
		return frame
	}
	modify(response)
	return replaceBody(frame, reader.Src, response.AppendTo(nil))
}

// replaceBody returns a frame that has the same header and another body. The old body must be the end of the frame.
func replaceBody(frame, old, body []byte) []byte {
	changed := append(bytes.Clone(frame[:len(frame)-len(old)]), body...)
	binary.BigEndian.PutUint32(changed, uint32(len(changed)-4))
	return changed
}
