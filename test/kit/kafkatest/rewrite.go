package kafkatest

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// LimitVersions makes the broker look older to new connections. The map gives the maximum advertised version for each
// API key. A negative version hides the API. A nil map removes the limits.
func (p *Proxy) LimitVersions(newest map[int16]int16) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.newest = newest
}

// CountRequests counts the requests with the given API keys on new plaintext connections. It replaces an earlier
// counter.
func (p *Proxy) CountRequests(keys ...kmsg.Key) *atomic.Int64 {
	count := &atomic.Int64{}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.observe = func(key kmsg.Key) {
		if slices.Contains(keys, key) {
			count.Add(1)
		}
	}
	return count
}

// Probes returns the number of working probe connections (see network.Monitor), which send nothing but ApiVersions requests.
// The proxy must be parsing the requests; see DropAtRequest.
func (p *Proxy) Probes() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for l := range p.links {
		l.mu.Lock()
		if l.pings > 2 && l.pings == l.requests && l.dropped == [2]bool{} { // the first two are part of connecting
			n++
		}
		l.mu.Unlock()
	}
	return n
}

// AdvertiseInsteadOf makes the proxy replace the broker's port with the proxy's port in responses. Clients then keep
// using the proxy, although the broker does not advertise the proxy's address. This works for plaintext connections
// only.
func (p *Proxy) AdvertiseInsteadOf(port int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.brokerPort = port
}

// rewriter modifies one response frame, including its size prefix. version is the API version of the request.
type rewriter func(frame []byte, version int16) []byte

// rewriting wraps both ends of a connection to modify responses as configured by LimitVersions and AdvertiseInsteadOf.
func (p *Proxy) rewriting(l *link, client, server net.Conn) (c, s net.Conn) {
	rewriters := map[kmsg.Key]rewriter{}
	p.mu.Lock()
	if p.newest != nil {
		rewriters[kmsg.ApiVersions] = limitVersions(p.newest)
	}
	if p.brokerPort != 0 {
		replace := replacePort(p.brokerPort, int(netip.MustParseAddrPort(p.addr).Port()))
		rewriters[kmsg.Metadata], rewriters[kmsg.FindCoordinator], rewriters[kmsg.DescribeCluster] = replace, replace, replace
	}
	count := p.observe
	p.mu.Unlock()
	if len(rewriters) == 0 && count == nil {
		return client, server
	}
	observe := func(request requestKind) {
		if count != nil {
			count(request.key)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		l.requests++
		if request.key == kmsg.ApiVersions {
			l.pings++
		}
		if p.dropAt != nil && *p.dropAt == request {
			p.dropAt = nil
			l.drop(toServer, toClient)
		}
	}
	pending := &sync.Map{} // correlation ID (uint32) to func([]byte) []byte
	return &requestTap{Conn: client, in: bufio.NewReader(client), rewriters: rewriters, pending: pending, observe: observe},
		&responseTap{Conn: server, in: bufio.NewReader(server), pending: pending}
}

// requestKind has the fields of a request header by which DropAtRequest selects a connection.
type requestKind struct {
	key      kmsg.Key
	clientID string
}

// requestTap records the requests whose responses must be modified.
type requestTap struct {
	net.Conn

	in        *bufio.Reader
	rewriters map[kmsg.Key]rewriter
	observe   func(requestKind)
	pending   *sync.Map
	left      int // bytes of the current frame that were not read yet
}

// Read returns the request bytes unchanged.
func (r *requestTap) Read(b []byte) (int, error) {
	if r.left == 0 {
		head, err := r.in.Peek(12)
		if err != nil {
			return 0, err
		}
		r.left = 4 + int(binary.BigEndian.Uint32(head))
		r.observe(requestKind{key: kmsg.Key(binary.BigEndian.Uint16(head[4:])), clientID: r.clientID()})
		if rewrite := r.rewriters[kmsg.Key(binary.BigEndian.Uint16(head[4:]))]; rewrite != nil {
			version := int16(binary.BigEndian.Uint16(head[6:]))
			r.pending.Store(binary.BigEndian.Uint32(head[8:]), func(frame []byte) []byte { return rewrite(frame, version) })
		}
	}
	n, err := r.in.Read(b[:min(len(b), r.left)])
	r.left -= n
	return n, err
}

// clientID returns the client ID of the next request, or "" if the buffer does not have the whole header.
func (r *requestTap) clientID() string {
	const start = 14 // after the size, the API key, the version, the correlation ID and the length of the client ID
	buffered, _ := r.in.Peek(r.in.Buffered())
	if len(buffered) < start {
		return ""
	}
	end := start + int(binary.BigEndian.Uint16(buffered[start-2:]))
	if end > len(buffered) {
		return ""
	}
	return string(buffered[start:end])
}

// responseTap modifies the responses to the requests that requestTap recorded.
type responseTap struct {
	net.Conn

	in      *bufio.Reader
	pending *sync.Map
	left    int    // bytes of an unchanged frame that were not read yet
	changed []byte // the rest of a changed frame
}

// Read returns the bytes of the broker's responses. It modifies a response only if a rewrite function is registered for
// the request's API key.
func (r *responseTap) Read(b []byte) (int, error) {
	if len(r.changed) == 0 && r.left == 0 {
		if err := r.next(); err != nil {
			return 0, err
		}
	}
	if len(r.changed) > 0 {
		n := copy(b, r.changed)
		r.changed = r.changed[n:]
		return n, nil
	}
	n, err := r.in.Read(b[:min(len(b), r.left)])
	r.left -= n
	return n, err
}

func (r *responseTap) next() error {
	head, err := r.in.Peek(8)
	if err != nil {
		return err
	}
	size := 4 + int(binary.BigEndian.Uint32(head))
	noted, _ := r.pending.LoadAndDelete(binary.BigEndian.Uint32(head[4:]))
	rewrite, ok := noted.(func([]byte) []byte)
	if !ok {
		r.left = size
		return nil
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(r.in, frame); err != nil {
		return err
	}
	r.changed = rewrite(frame)
	return nil
}

// replacePort replaces a broker's port in a response without decoding it. In every version of the affected responses,
// the port follows the host as an int32.
func replacePort(from, to int) rewriter {
	encode := func(port int) []byte { return binary.BigEndian.AppendUint32([]byte("127.0.0.1"), uint32(port)) }
	return func(frame []byte, _ int16) []byte { return bytes.ReplaceAll(frame, encode(from), encode(to)) }
}

// limitVersions lowers the maximum versions in an ApiVersions response. A response that cannot be decoded is left
// unchanged.
func limitVersions(newest map[int16]int16) rewriter {
	limit := func(response kmsg.Response) {
		versions, ok := response.(*kmsg.ApiVersionsResponse)
		if !ok {
			panic("BUG: unexpected response type for ApiVersions")
		}
		keys := versions.ApiKeys[:0]
		for _, k := range versions.ApiKeys {
			if most, ok := newest[k.ApiKey]; ok {
				k.MaxVersion = min(k.MaxVersion, most)
			}
			if k.MaxVersion >= 0 {
				keys = append(keys, k)
			}
		}
		versions.ApiKeys = keys
	}
	return func(frame []byte, version int16) []byte {
		return modifyResponse(frame, &kmsg.ApiVersionsRequest{Version: version}, limit)
	}
}
