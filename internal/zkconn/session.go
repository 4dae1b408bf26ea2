package zkconn

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/go-zookeeper/zk"

	"github.com/causeway-mirror/causeway/internal/zkhosts"
)

const (
	defaultPort = "2181"
	// shortSessionTimeout is the session timeout of WithSession.
	shortSessionTimeout = 10 * time.Second
)

// SplitAddress splits "host:port,host:port/chroot". Every server gets a port. The chroot is empty or starts with a slash.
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

// SameEnsemble reports whether every server in address is also listed in trusted. Only then may the credentials for
// trusted be sent to address. Chroots are ignored.
func SameEnsemble(address, trusted string) bool {
	servers, _ := SplitAddress(strings.ToLower(address))
	known, _ := SplitAddress(strings.ToLower(trusted))
	return !slices.ContainsFunc(servers, func(server string) bool { return !slices.Contains(known, server) })
}

// Disconnected reports whether a request failed because the client had no connection.
func Disconnected(err error) bool {
	return errors.Is(err, zk.ErrNoServer) || errors.Is(err, zk.ErrConnectionClosed)
}

// WithSession calls use with a new client and closes the client afterwards. Paths must include the chroot. Requests
// fail when ctx ends. No goroutine is left when WithSession returns.
func WithSession(ctx context.Context, address string, security Security, use func(*zk.Conn) error) error {
	dialing, closeSockets := context.WithCancel(ctx)
	defer closeSockets()
	dialer := Dialer{Security: security}
	dial := func(_, server string, timeout time.Duration) (net.Conn, error) {
		socket, err := dialer.Dial(dialing, server, timeout)
		if err == nil {
			// The library would wait for more than a minute for a server that accepts a connection and never responds.
			context.AfterFunc(dialing, func() { _ = socket.Close() })
		}
		return socket, err
	}
	servers, _ := SplitAddress(address)
	conn, events, err := zk.Connect(servers, shortSessionTimeout, zk.WithDialer(dial),
		zk.WithHostProvider(&zkhosts.Hosts{}), zk.WithLogger(discard{}))
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, conn.Close)
	err = use(conn)
	stop()
	switch {
	case err != nil && ctx.Err() != nil:
		err = dialer.Explain(ctx.Err())
	case Disconnected(err):
		err = dialer.Explain(err)
	}
	conn.Close()
	closeSockets()
	for open := true; open; { // The library closes the channel when its goroutines have ended.
		_, open = <-events
	}
	return err
}

// discard drops the library's log lines. WithSession returns the errors.
type discard struct{}

// Printf implements zk.Logger.
func (discard) Printf(string, ...any) {}
