package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// zooKeeperTick is ZooKeeper's tickTime. The minimum session timeout is two ticks, and expiry is detected within one
// tick. A short tick speeds up session expiry tests.
const zooKeeperTick = 100 * time.Millisecond

// ZooKeeper is a real standalone ZooKeeper server. Its data is flushed to disk, so it can be killed and restarted on
// the same port. Kill, Stop, Pause and Resume act on its process. It allows session timeouts from 200 ms to 2 minutes.
type ZooKeeper struct {
	*process
	port  int
	proxy *Proxy
}

// StartZooKeeper starts a ZooKeeper server for one test and closes it at the end of the test.
func StartZooKeeper(t testing.TB) *ZooKeeper {
	t.Helper()
	Require(t)
	z, err := OpenZooKeeper(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := z.close(); err != nil {
			t.Error(err)
		}
	})
	testkit.KeepLog(t, z.Name, z.Log)
	return z
}

// openZooKeeper starts a server and its proxy in a new directory under root. It retries with another port if the port
// is in use. settings are additional lines for zoo.cfg.
func openZooKeeper(ctx context.Context, root string, archive classArchive, settings ...string) (*ZooKeeper, error) {
	var err error
	for try := range kafkad.StartTries {
		var ports []int
		if ports, err = kafkad.FreePorts(1); err != nil {
			return nil, err
		}
		z := &ZooKeeper{port: ports[0], process: &process{Name: "zookeeper", Dir: filepath.Join(root, fmt.Sprintf("zookeeper-%d", try))}}
		if err := z.configure(archive, settings); err != nil {
			return nil, err
		}
		if z.proxy, err = NewProxy(z.Addr()); err != nil {
			return nil, err
		}
		if err = z.Start(ctx); err == nil {
			return z, nil
		}
		_ = z.close() // report the startup error instead
		if !z.FailedTransiently() {
			return nil, err
		}
	}
	return nil, err
}

func (z *ZooKeeper) configure(archive classArchive, settings []string) error {
	data := filepath.Join(z.Dir, "data")
	if err := os.MkdirAll(data, 0o750); err != nil {
		return fmt.Errorf("create zookeeper directory: %w", err)
	}
	// tickTime and maxSessionTimeout allow both very short and long session timeouts.
	conf := fmt.Sprintf("dataDir=%s\nclientPort=%d\nclientPortAddress=127.0.0.1\ntickTime=%d\nmaxSessionTimeout=600000\nmaxClientCnxns=0\n"+
		"admin.enableServer=false\n4lw.commands.whitelist=*\n", data, z.port, zooKeeperTick.Milliseconds())
	conf += strings.Join(settings, "\n")
	file := filepath.Join(z.Dir, "zoo.cfg")
	if err := os.WriteFile(file, []byte(conf), 0o600); err != nil {
		return fmt.Errorf("write zookeeper configuration: %w", err)
	}
	in, err := install(Kafka3, zooKeeperRole, archive)
	if err != nil {
		return err
	}
	z.Args, err = in.Command(z.Dir, "256m", "org.apache.zookeeper.server.quorum.QuorumPeerMain", file)
	return err
}

// close kills the server and closes its proxy.
func (z *ZooKeeper) close() error { return errors.Join(z.Kill(), z.proxy.Close()) }

// Addr returns the server's direct address (host:port).
func (z *ZooKeeper) Addr() string { return kafkad.Loopback(z.port) }

// Proxy returns the proxy in front of the server. Use it to inject network faults for one client while others connect
// directly. It keeps running when the server is killed. For an additional proxy, call NewProxy(z.Addr()).
func (z *ZooKeeper) Proxy() *Proxy { return z.proxy }

// Start starts or restarts the server and returns when it is ready.
func (z *ZooKeeper) Start(ctx context.Context) error {
	if err := z.Launch(); err != nil {
		return err
	}
	return z.Until(ctx, func(ctx context.Context) error {
		response, err := z.sendCommand(ctx, "ruok")
		if err == nil && response != "imok" {
			err = fmt.Errorf("unexpected response to ruok: %q", response)
		}
		return err
	})
}

// awaitSessionExpiry waits until no session owns the ephemeral node at path.
func (z *ZooKeeper) awaitSessionExpiry(ctx context.Context, path string) error {
	return kafkad.Poll(ctx, kafkad.ReadyWithin, func(ctx context.Context) error {
		dump, err := z.sendCommand(ctx, "dump")
		if err != nil {
			return err
		}
		for line := range strings.Lines(dump) {
			if strings.TrimSpace(line) == path {
				return fmt.Errorf("an old session still holds %s", path)
			}
		}
		return nil
	})
}

// sendCommand sends a ZooKeeper four-letter command and returns the response.
func (z *ZooKeeper) sendCommand(ctx context.Context, command string) (string, error) {
	d := net.Dialer{Timeout: time.Second}
	conn, err := d.DialContext(ctx, "tcp", z.Addr())
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, command); err != nil {
		return "", err
	}
	response, err := io.ReadAll(conn)
	return string(response), err
}
