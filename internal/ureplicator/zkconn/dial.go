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
	"path"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/go-zookeeper/zk"
)

const (
	// maxDialTimeout bounds one attempt to reach a server.
	maxDialTimeout = 5 * time.Second
	// minTLSTimeout is the shortest timeout for a TLS handshake. A server that has just started is slow.
	minTLSTimeout = 3 * time.Second
	// minHandshakeTimeout is the shortest wait for the connect response, unless the session timeout is very short.
	minHandshakeTimeout = 500 * time.Millisecond
	// handshakeShare sets the timeout for the connect response, which is the read timeout divided by this number.
	handshakeShare = 3
)

// dialTransport opens a TCP connection to one server and completes the TLS handshake if TLS is configured. It does not
// authenticate, so it is only suitable for four-letter commands.
func (s Security) dialTransport(ctx context.Context, server string, timeout time.Duration) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", server)
	if err != nil || s.TLS == nil {
		return conn, err
	}
	ctx, cancel := context.WithTimeout(ctx, max(timeout, minTLSTimeout))
	defer cancel()
	encrypted, err := s.startTLS(ctx, conn, server)
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("TLS handshake with %s failed: %w; %s", server, err, s.transportAdvice())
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

// transportAdvice returns troubleshooting advice for an error message. The advice applies when a ZooKeeper server
// accepts a connection and then closes it.
func (s Security) transportAdvice() string {
	if s.TLS == nil {
		return "if this port requires TLS, set " + s.tlsKey()
	}
	return "check that this is the server's secureClientPort, and check the CA, server name and client certificate in " +
		s.tlsKey()
}

// grant holds the session ID and timeout from a server's connect response.
type grant struct {
	session   int64
	timeout   time.Duration
	requested time.Time // before the connect request was sent
}

// dialer opens the connections of one Session.
type dialer struct {
	ctx      context.Context //nolint:containedctx // The library passes no context to its dialer.
	stop     func()          // cancels a dial and prevents new ones; the current connection stays open
	security Security
	watches  func() []watchKey

	mu    sync.Mutex
	grant grant    // guarded by mu; holds the requested timeout until a server accepts the session
	conn  net.Conn // guarded by mu; the newest connection
	err   error    // guarded by mu; the result of the last connection attempt
}

func newDialer(ctx context.Context, security Security, timeout time.Duration, watches func() []watchKey) *dialer {
	ctx, stop := context.WithCancel(ctx)
	return &dialer{ctx: ctx, stop: stop, security: security, watches: watches, grant: grant{timeout: timeout}}
}

// dial implements zk.Dialer.
func (d *dialer) dial(_, server string, _ time.Duration) (net.Conn, error) {
	conn, err := d.security.dialTransport(d.ctx, server, min(d.lastGrant().timeout/3, maxDialTimeout))
	if err != nil {
		d.setError(err)
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.ctx.Err(); err != nil { // closeConn may have run already.
		_ = conn.Close()
		return nil, err
	}
	d.conn = conn
	return &serverConn{Conn: conn, dialer: d, server: server, opened: time.Now()}, nil
}

// closeConn closes the newest connection.
func (d *dialer) closeConn() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.conn != nil {
		_ = d.conn.Close() // It may be closed already.
	}
}

func (d *dialer) lastGrant() grant {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.grant
}

func (d *dialer) lastError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

func (d *dialer) setError(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// After the session has ended, keep the earlier error, which explains why the server was unreachable.
	if d.ctx.Err() == nil {
		d.err = err
	}
}

// serverConn is one connection. It completes the session handshake in its first Read. The library sends nothing between
// its connect request and the connect response, and it reads from one goroutine at a time.
type serverConn struct {
	net.Conn

	dialer *dialer
	server string
	opened time.Time
	reader io.Reader // returns the frames from the handshake, then reads the connection; nil before the handshake
}

// Read implements net.Conn.
func (c *serverConn) Read(p []byte) (int, error) {
	if c.reader == nil {
		frames, err := c.handshake()
		c.dialer.setError(err)
		if err != nil {
			return 0, err
		}
		c.reader = io.MultiReader(bytes.NewReader(frames), c.Conn)
	}
	return c.reader.Read(p)
}

// SetReadDeadline shortens the read deadline that the ZooKeeper client library sets. The library's deadline is two
// thirds of the session timeout, which leaves no time to reach another server before mirroring is suspended. The
// library's deadline for the connect response is ten times longer still. That is too long, because a starting server
// accepts connections but never responds on them.
func (c *serverConn) SetReadDeadline(deadline time.Time) error {
	timeout := c.dialer.lastGrant().timeout / 2
	if c.reader == nil {
		timeout = min(timeout, max(timeout/handshakeShare, minHandshakeTimeout))
	}
	if latest := time.Now().Add(timeout); deadline.After(latest) {
		deadline = latest
	}
	return c.Conn.SetReadDeadline(deadline)
}

// The wire format, from zookeeper.jute. Every frame starts with its length as an int32. A ConnectResponse continues
// with protocolVersion int32, timeOut int32 and sessionId int64. A ReplyHeader is xid int32, zxid int64 and err int32.
const (
	lengthSize      = 4
	timeoutOffset   = lengthSize + 4
	sessionIDOffset = timeoutOffset + 4
	errorCodeOffset = lengthSize + 4 + 8
	minFrameSize    = 16
	// maxFrameSize applies during the handshake. A TLS alert or an HTTP response decodes as a much larger length.
	maxFrameSize = 1024

	authXid = -4
	opAuth  = 100
)

// handshake reads the connect response and authenticates. It returns the frames that the client library reads first:
// the connect response, and a synthetic event that fires each watch. The events are needed because the library can miss
// changes when it restores watches after a reconnect (see DESIGN.md).
func (c *serverConn) handshake() ([]byte, error) {
	security := c.dialer.security
	response, err := readFrame(c.Conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, fmt.Errorf("server %s did not respond to the connect request: %w", c.server, err)
	}
	if err != nil {
		return nil, fmt.Errorf("server %s did not grant a session: %w; the server may have no quorum; %s",
			c.server, err, security.transportAdvice())
	}

	session := int64(binary.BigEndian.Uint64(response[sessionIDOffset:]))
	if session == 0 { // The session has expired.
		return response, nil
	}
	if security.Digest != nil {
		if err := authenticate(c.Conn, security.Digest); err != nil {
			return nil, fmt.Errorf("digest authentication (%s) with server %s failed: %w",
				security.authKey(), c.server, err)
		}
	}

	timeout := time.Duration(binary.BigEndian.Uint32(response[timeoutOffset:])) * time.Millisecond
	c.dialer.mu.Lock()
	c.dialer.grant = grant{session: session, timeout: timeout, requested: c.opened}
	c.dialer.mu.Unlock()
	for _, key := range c.dialer.watches() {
		response = appendWatchEvent(response, key)
	}
	return response, nil
}

// appendWatchEvent appends a WatcherEvent frame: a ReplyHeader whose xid and zxid are -1, then type, state and path.
func appendWatchEvent(b []byte, key watchKey) []byte {
	const fixedSize = 4 + 8 + 4 + 4 + 4 + 4
	kind := zk.EventNodeDataChanged
	if key.children {
		kind = zk.EventNodeChildrenChanged
	}
	b = binary.BigEndian.AppendUint32(b, uint32(fixedSize+len(key.path)))
	b = binary.BigEndian.AppendUint32(b, ^uint32(0))
	b = binary.BigEndian.AppendUint64(b, ^uint64(0))
	b = binary.BigEndian.AppendUint32(b, 0)
	b = binary.BigEndian.AppendUint32(b, uint32(kind))
	b = binary.BigEndian.AppendUint32(b, uint32(zk.StateSyncConnected))
	b = binary.BigEndian.AppendUint32(b, uint32(len(key.path)))
	return append(b, key.path...)
}

// authenticate sends an AuthPacket and waits for the response.
//
// The client library's AddAuth is not used, for two reasons. Other queued requests can be sent before the AddAuth
// request. The library also discards the credentials if the first connection is lost before the response arrives.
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

// hosts is a zk.HostProvider that returns unresolved server names in round-robin order. The library's own provider
// resolves the names only once, so it would never find a server whose address has changed. Only the library's
// connection goroutine uses it.
type hosts struct {
	servers []string
	next    int
	tried   int // attempts since the last successful connection
}

// Init stores the servers, which the library has shuffled.
func (h *hosts) Init(servers []string) error {
	h.servers = servers
	return nil
}

// Len returns the number of servers.
func (h *hosts) Len() int { return len(h.servers) }

// Next returns the next server. retryStart is true after every server has failed; the library then waits for a second.
func (h *hosts) Next() (server string, retryStart bool) {
	server = h.servers[h.next]
	h.next = (h.next + 1) % len(h.servers)
	retryStart = h.tried > 0 && h.tried%len(h.servers) == 0
	h.tried++
	return server, retryStart
}

// Connected records a successful connection.
func (h *hosts) Connected() { h.tried = 0 }

const defaultPort = "2181"

// SplitAddress splits "host:port,host:port/chroot" into servers and chroot. It adds the default port to a server that
// has no port. The chroot is empty or starts with a slash.
func SplitAddress(address string) (servers []string, chroot string) {
	list, chroot, _ := strings.Cut(address, "/")
	for server := range strings.SplitSeq(list, ",") {
		server = strings.TrimSpace(server)
		if _, _, err := net.SplitHostPort(server); err != nil {
			server = net.JoinHostPort(strings.Trim(server, "[]"), defaultPort)
		}
		servers = append(servers, server)
	}
	return servers, strings.TrimSuffix("/"+strings.Trim(chroot, "/"), "/")
}

// ValidateAddress returns an error if a server has no host name, or if the chroot is not a valid path.
func ValidateAddress(address string) error {
	servers, chroot := SplitAddress(address)
	for _, server := range servers {
		if host, _, err := net.SplitHostPort(server); err != nil || host == "" {
			return fmt.Errorf("zookeeper: %q: must be a comma-separated list of host:port, optionally followed by /chroot",
				address)
		}
	}
	if chroot != "" && path.Clean(chroot) != chroot || strings.ContainsFunc(chroot, unicode.IsControl) {
		return fmt.Errorf("zookeeper: %q: the chroot is not a valid path", address)
	}
	return nil
}

// SameEnsemble reports whether every server in the first connection string is also listed in the trusted connection
// string. Only then may the credentials of the trusted ensemble be sent to those servers. Chroots are ignored.
func SameEnsemble(address, trusted string) bool {
	servers, _ := SplitAddress(strings.ToLower(address))
	known, _ := SplitAddress(strings.ToLower(trusted))
	return !slices.ContainsFunc(servers, func(server string) bool { return !slices.Contains(known, server) })
}

// Probe sends srvr, the only four-letter command that ZooKeeper allows by default. It does not open a session,
// because that would write to the ensemble's transaction log.
func Probe(ctx context.Context, address string, security Security, timeout time.Duration) error {
	const maxResponse = 4096
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := security.dialTransport(ctx, address, timeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	unregister := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer unregister()
	if _, err = io.WriteString(conn, "srvr"); err != nil {
		return fmt.Errorf("failed to send the srvr command: %w; %s", err, security.transportAdvice())
	}

	responses, _ := io.ReadAll(io.LimitReader(conn, maxResponse)) // a partial response is enough
	switch text := string(responses); {
	case strings.Contains(text, "not currently serving"), strings.Contains(text, "Mode: read-only"):
		return errors.New("the ZooKeeper server has no quorum")
	case strings.Contains(text, "Mode: "), strings.Contains(text, "srvr is not executed"):
		return nil
	default:
		return errors.New("the server accepts connections, but does not respond like ZooKeeper; " +
			security.transportAdvice())
	}
}
