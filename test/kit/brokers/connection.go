package brokers

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// connection is a client's connection to one broker. Like Kafka, it handles one request at a time.
type connection struct {
	*Cluster

	broker  int32
	immune  bool // the client is on the host simulation.Apps
	backend net.Conn
	header  []byte // of the current request, with its size
	err     error  // closes the connection instead of a response
}

func (c *Cluster) serve(broker int32, client net.Conn) {
	backend, err := c.config.Dial()
	if err != nil {
		return
	}
	defer backend.Close()
	stop := context.AfterFunc(c.ctx, func() {
		client.Close()
		backend.Close()
	})
	defer stop()

	simulated, ok := client.(*simulation.Conn)
	conn := &connection{Cluster: c, broker: broker, backend: backend, immune: ok && simulated.Peer().Host() == simulation.Apps}
	for {
		frame, err := readFrame(client)
		if err != nil {
			return
		}
		frame = conn.respond(frame)
		if conn.err != nil {
			return
		}
		if _, err := client.Write(frame); err != nil {
			return
		}
	}
}

func readFrame(r io.Reader) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, 4+binary.BigEndian.Uint32(size[:]))
	copy(frame, size[:])
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}

func withSize(frame []byte) []byte {
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

// respond returns the frame of the response, which is empty for a Produce request with acks=0.
func (c *connection) respond(frame []byte) []byte {
	r := kbin.Reader{Src: frame[4:]}
	request := kmsg.RequestForKey(r.Int16())
	if request == nil {
		return c.roundTrip(frame)
	}
	request.SetVersion(r.Int16())
	responseHeader := kbin.AppendInt32(make([]byte, 4), r.Int32())
	r.NullableString()
	if request.IsFlexible() {
		kmsg.SkipTags(&r)
		responseHeader = append(responseHeader, 0)
	}
	c.header = frame[:len(frame)-len(r.Src)]
	c.err = request.ReadFrom(r.Src)
	if c.err != nil {
		return nil
	}

	if versions, ok := request.(*kmsg.ApiVersionsRequest); ok && versions.NodeID == c.broker {
		versions.NodeID = 0 // from v5, a broker rejects a connection that is meant for another broker
		return c.roundTrip(withSize(versions.AppendTo(slices.Clone(c.header))))
	}
	response := c.handle(request)
	switch {
	case response == nil:
		return c.roundTrip(frame)
	case expectsResponse(request):
		return withSize(response.AppendTo(responseHeader))
	}
	return nil
}

func expectsResponse(request kmsg.Request) bool {
	produce, ok := request.(*kmsg.ProduceRequest)
	return !ok || produce.Acks != 0
}

// handle returns nil if the backend must get the request, and the client its response, without a change.
func (c *connection) handle(request kmsg.Request) kmsg.Response {
	if response := c.handleAsController(request); response != nil {
		return response
	}
	if response := c.handleAsLeader(request); response != nil {
		return response
	}
	return c.handleAsCoordinator(request)
}

func (c *connection) roundTrip(frame []byte) []byte {
	if c.err == nil {
		_, c.err = c.backend.Write(frame)
	}
	if c.err != nil {
		return nil
	}
	frame, c.err = readFrame(c.backend)
	return frame
}

// forward sends the current request to the backend, with any changes. After an error, it returns an empty response.
func forward[R kmsg.Response](c *connection, request kmsg.Request) R {
	frame := withSize(request.AppendTo(slices.Clone(c.header)))
	if !expectsResponse(request) {
		_, c.err = c.backend.Write(frame)
		return request.ResponseKind().(R) //nolint:errcheck,forcetypeassert // the caller names the type of the response
	}
	return decode[R](c, request, c.roundTrip(frame))
}

// ask sends a request of this package to the backend.
func ask[R kmsg.Response](c *connection, request kmsg.Request) R {
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(simulation.Apps)).AppendRequest(nil, request, 0)
	return decode[R](c, request, c.roundTrip(frame))
}

func decode[R kmsg.Response](c *connection, request kmsg.Request, frame []byte) R {
	response := request.ResponseKind()
	if c.err == nil {
		r := kbin.Reader{Src: frame[8:]}
		if request.IsFlexible() {
			kmsg.SkipTags(&r)
		}
		c.err = response.ReadFrom(r.Src)
	}
	return response.(R) //nolint:errcheck,forcetypeassert // the caller names the type of the response
}

// look returns the view of this connection's client, and a channel that is closed when it changes.
func (c *connection) look() (view, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.immune {
		return view{}, nil
	}
	return c.view, c.changed
}

// await waits for a view that is ready, and returns the latest view after the timeout.
func (c *connection) await(timeout time.Duration, ready func(view) bool) view {
	deadline := time.Now().Add(timeout)
	for {
		v, changed := c.look()
		if ready(v) || !time.Now().Before(deadline) || c.ctx.Err() != nil {
			return v
		}
		select {
		case <-changed:
		case <-time.After(time.Until(deadline)):
		case <-c.ctx.Done():
		}
	}
}
