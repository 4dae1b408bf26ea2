package zkconn

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
)

// minTLSTimeout is the shortest timeout for a TLS handshake. The client library allows one second for a dial, which is
// too short for a server that has just started.
const minTLSTimeout = 3 * time.Second

// DialTransport opens a TCP connection to one server and completes the TLS handshake if TLS is configured. It does not
// authenticate, so it is only suitable for four-letter commands. Sessions use a Dialer.
func (s Security) DialTransport(ctx context.Context, server string, timeout time.Duration) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", server)
	if err != nil || s.TLS == nil {
		return conn, err
	}
	ctx, cancel := context.WithTimeout(ctx, max(timeout, minTLSTimeout))
	defer cancel()
	encrypted, err := s.startTLS(ctx, conn, server)
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("TLS handshake with %s failed: %w; %s", server, err, s.TransportAdvice())
	}
	return encrypted, nil
}

func (s Security) startTLS(ctx context.Context, conn net.Conn, server string) (net.Conn, error) {
	cfg, err := s.TLS()
	if err != nil {
		return nil, err
	}
	if cfg.ServerName == "" {
		if cfg.ServerName, _, err = net.SplitHostPort(server); err != nil {
			return nil, err
		}
	}
	encrypted := tls.Client(conn, cfg)
	return tlsConn{encrypted}, encrypted.HandshakeContext(ctx)
}

// tlsConn closes without a close_notify alert. Sending the alert can block for seconds when the server is unreachable,
// and callers close a connection precisely to abandon such a server.
type tlsConn struct{ *tls.Conn }

// Close closes the TCP connection.
func (c tlsConn) Close() error { return c.NetConn().Close() }

// TransportAdvice says what to check when a server accepts a connection and then closes it.
func (s Security) TransportAdvice() string {
	if s.TLS == nil {
		return "if this port requires TLS, set " + s.tlsKey()
	}
	return "check that this is the server's secureClientPort, and check the CA, server name and client certificate in " +
		s.tlsKey()
}

// Dialer opens the connections of one client. It is safe for concurrent use.
type Dialer struct {
	Security Security

	mu  sync.Mutex
	err error // guarded by mu
}

// Dial returns a connection for the client library. The connection authenticates as soon as the server has granted the
// session, before the library sees the connect response.
//
// The library's own AddAuth is not used. It is queued with other requests, so they can overtake it, and the library
// forgets the credentials if the first connection is lost before the response.
func (d *Dialer) Dial(ctx context.Context, server string, timeout time.Duration) (net.Conn, error) {
	conn, err := d.Security.DialTransport(ctx, server, timeout)
	if err != nil {
		d.record(err)
		return nil, err
	}
	return &sessionConn{Conn: conn, dialer: d, server: server}, nil
}

// Err returns why the last connection attempt failed, or nil if it succeeded. The client library only reports that no
// server is available.
func (d *Dialer) Err() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// Explain adds the reason for the last failed connection attempt to err.
func (d *Dialer) Explain(err error) error {
	if cause := d.Err(); cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

func (d *Dialer) record(err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, net.ErrClosed) {
		return // The client is shutting down. Keep the error that describes the server.
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.err = err
}

// sessionConn completes the session handshake in its first Read. The library sends nothing between its connect request
// and the connect response, and it reads from one goroutine at a time.
type sessionConn struct {
	net.Conn

	dialer *Dialer
	server string
	reader io.Reader // the connect response, then the connection; nil before the handshake
}

// Read implements net.Conn.
func (c *sessionConn) Read(p []byte) (int, error) {
	if c.reader == nil {
		response, err := c.handshake()
		c.dialer.record(err)
		if err != nil {
			return 0, err
		}
		c.reader = io.MultiReader(bytes.NewReader(response), c.Conn)
	}
	return c.reader.Read(p)
}

// The wire format, from zookeeper.jute. Every frame starts with its length as an int32. A ConnectResponse continues
// with protocolVersion int32, timeOut int32 and sessionId int64. A ReplyHeader is xid int32, zxid int64 and err int32.
const (
	lengthSize      = 4
	sessionIDOffset = lengthSize + 4 + 4
	errorCodeOffset = lengthSize + 4 + 8
	minFrameSize    = 16
	maxFrameSize    = 1024 // during the handshake; a TLS alert or an HTTP response decodes as a much larger length

	authXid = -4
	opAuth  = 100
)

// handshake reads the connect response and authenticates. It returns the connect response.
func (c *sessionConn) handshake() ([]byte, error) {
	security := c.dialer.Security
	response, err := readFrame(c.Conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, fmt.Errorf("server %s did not respond to the connect request: %w", c.server, err)
	}
	if err != nil {
		return nil, fmt.Errorf("server %s did not grant a session: %w; the server may have no quorum; %s",
			c.server, err, security.TransportAdvice())
	}
	expired := binary.BigEndian.Uint64(response[sessionIDOffset:]) == 0
	if security.Digest == nil || expired {
		return response, nil
	}
	if err := authenticate(c.Conn, security.Digest); err != nil {
		return nil, fmt.Errorf("digest authentication (%s) with server %s failed: %w", security.authKey(), c.server, err)
	}
	return response, nil
}

// authenticate sends an AuthPacket and waits for the response.
func authenticate(conn net.Conn, digest *Digest) error {
	xid := int32(authXid)
	request := make([]byte, lengthSize)
	request = binary.BigEndian.AppendUint32(request, uint32(xid))
	request = binary.BigEndian.AppendUint32(request, opAuth)
	request = binary.BigEndian.AppendUint32(request, 0) // type, unused
	for _, field := range [][]byte{[]byte(schemeDigest), digest.credentials()} {
		request = append(binary.BigEndian.AppendUint32(request, uint32(len(field))), field...)
	}
	binary.BigEndian.PutUint32(request, uint32(len(request)-lengthSize))
	if _, err := conn.Write(request); err != nil {
		return err
	}
	response, err := readFrame(conn)
	if err != nil {
		return err
	}
	if code := int32(binary.BigEndian.Uint32(response[errorCodeOffset:])); code != 0 {
		return fmt.Errorf("%w (error code %d): enable the digest scheme on the server", zk.ErrAuthFailed, code)
	}
	return nil
}

// readFrame returns one handshake frame, including its length prefix.
func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, lengthSize+maxFrameSize)
	if _, err := io.ReadFull(r, frame[:lengthSize]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(frame)
	if size < minFrameSize || size > maxFrameSize {
		return nil, errors.New("the response is not in the ZooKeeper protocol")
	}
	frame = frame[:lengthSize+size]
	_, err := io.ReadFull(r, frame[lengthSize:])
	return frame, err
}
