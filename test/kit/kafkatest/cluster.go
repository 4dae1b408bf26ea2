package kafkatest

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Options configures a test cluster. The zero value is a single Kafka4 broker.
type Options struct {
	// Version is the Kafka release. Releases before 4.0 run with ZooKeeper. Later releases run with KRaft, and every
	// node is both broker and controller, except for the second of two nodes. Default: Kafka4.
	Version string
	// Brokers is the number of brokers, from 1 to 3. Default: 1. Internal topics and topics created by CreateTopic have
	// a replica on each broker.
	Brokers int
	// Config is added to every broker's server.properties and overrides the defaults of this package.
	Config map[string]string
	// Proxy puts a Proxy in front of each broker. Clients that bootstrap from ProxyBootstrap reach every broker through
	// its proxy. Clients that use Bootstrap, and the brokers themselves, connect directly.
	Proxy bool
	// LongSessions gives the brokers sessions of 60 s, which survive a stall of a busy machine. The default is 4 s,
	// because a killed broker can be replaced as a leader, or restarted, only after its session has expired.
	LongSessions bool
	// Secure adds a listener with TLS and SASL to each broker; see Cluster.Secure.
	Secure bool
	// SecureIP is the IP address of that listener. Default: 127.0.0.1.
	SecureIP string
	// SecureHost is a host name that the listener advertises instead of its IP address. The brokers' certificate is then
	// valid only for that name.
	SecureHost string
	// Heap is each broker's maximum heap size, in the format of Java's -Xmx. Default: 512m.
	Heap string
	// JavaOptions are added to the command line of each broker's JVM.
	JavaOptions []string
	// Plugins is a directory of classes that Config can name, such as a policy or an authorizer.
	Plugins string
	// ClusterID is the ID of a KRaft cluster: 16 bytes in URL-safe base64 without padding. Default: a new ID.
	ClusterID string
	// Snapshot is a directory that Cluster.Snapshot wrote. The cluster starts with its data.
	Snapshot string
}

// Cluster is a running Kafka cluster.
type Cluster struct {
	opts    Options
	root    string
	archive classArchive
	zk      *ZooKeeper // nil with KRaft
	brokers []*Broker
}

// Start starts a cluster and closes it when the test ends. If the test fails, the last lines of the server logs are
// printed.
func Start(t testing.TB, opts Options) *Cluster {
	t.Helper()
	Require(t)
	c, err := Open(t.Context(), opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	if c.zk != nil {
		testkit.KeepLog(t, c.zk.Name, c.zk.Log)
	}
	for _, b := range c.brokers {
		testkit.KeepLog(t, b.Name, b.Log)
	}
	return c
}

// Open starts a cluster outside a test and returns when every broker is ready. The caller must call Close.
func Open(ctx context.Context, opts Options) (*Cluster, error) {
	if opts.Version == "" {
		opts.Version = Kafka4
	}
	archive, err := classArchiveFor(ctx, opts.Version)
	if err != nil {
		return nil, err
	}
	return open(ctx, opts, archive)
}

func open(ctx context.Context, opts Options, archive classArchive) (*Cluster, error) {
	if opts.Brokers == 0 {
		opts.Brokers = 1
	}
	if opts.Heap == "" {
		opts.Heap = "512m"
	}
	var err error
	for range kafkad.StartTries {
		var root string
		if root, err = newClusterDir(); err != nil {
			return nil, err
		}
		c := &Cluster{opts: opts, root: root, archive: archive}
		if err = c.open(ctx); err == nil {
			return c, nil
		}
		again := c.retriableStartFailure()
		if errClose := c.Close(); errClose != nil {
			return nil, errors.Join(err, errClose)
		}
		if !again {
			return nil, err
		}
	}
	return nil, err
}

func (c *Cluster) open(ctx context.Context) error {
	if err := c.restore(); err != nil {
		return fmt.Errorf("restore the snapshot: %w", err)
	}
	if c.useZooKeeper() {
		zk, err := openZooKeeper(ctx, c.root, c.archive)
		if err != nil {
			return err
		}
		c.zk = zk
	}
	if c.opts.Secure {
		if err := c.writeCertificates(); err != nil {
			return err
		}
	}
	if err := c.layout(); err != nil {
		return err
	}
	err := c.each(func(b *Broker) error {
		if err := b.format(ctx); err != nil {
			return err
		}
		return b.Start(ctx)
	})
	if err != nil || !c.opts.Secure {
		return err
	}
	return c.addUser(ctx)
}

// layout assigns ports, a directory and a configuration to every broker. All ports are allocated first, because every
// configuration lists all KRaft controllers.
func (c *Cluster) layout() error {
	ports, err := kafkad.FreePorts(4 * c.opts.Brokers)
	if err != nil {
		return err
	}
	for i := range c.opts.Brokers {
		b := &Broker{cluster: c, id: i, port: ports[4*i], proxiedPort: ports[4*i+1], securePort: ports[4*i+2], controllerPort: ports[4*i+3]}
		b.process = &process{Name: fmt.Sprintf("broker-%d", i), Dir: filepath.Join(c.root, fmt.Sprintf("broker-%d", i))}
		c.brokers = append(c.brokers, b)
		if c.opts.Proxy {
			if b.proxy, err = NewProxy(kafkad.Loopback(b.proxiedPort)); err != nil {
				return err
			}
		}
	}
	for _, b := range c.brokers {
		if err := b.configure(); err != nil {
			return err
		}
	}
	return nil
}

// useZooKeeper reports whether this Kafka release runs in ZooKeeper mode.
func (c *Cluster) useZooKeeper() bool {
	major, _, _ := strings.Cut(c.opts.Version, ".")
	return slices.Contains([]string{"0", "1", "2", "3"}, major)
}

// kraftID returns the cluster ID for KRaft, which is any 16 bytes in base64. Each cluster has its own, because a mirror
// compares cluster IDs. The fixed prefix keeps the ID from starting with a hyphen, which would look like an option.
func (c *Cluster) kraftID() string {
	if c.opts.ClusterID != "" {
		return c.opts.ClusterID
	}
	sum := sha256.Sum256([]byte(c.root))
	return base64.RawURLEncoding.EncodeToString(append([]byte("Causeway"), sum[:8]...))
}

// replicas returns the replication factor for internal topics and for CreateTopic.
func (c *Cluster) replicas() int { return min(3, c.opts.Brokers) }

// each calls f concurrently for all brokers and joins the errors.
func (c *Cluster) each(f func(*Broker) error) error {
	errs := make([]error, len(c.brokers))
	var wg sync.WaitGroup
	for i, b := range c.brokers {
		wg.Go(func() { errs[i] = f(b) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Close kills all servers and removes their data. Proxies are closed, too.
func (c *Cluster) Close() error {
	err := c.each(func(b *Broker) error {
		err := b.Kill()
		if b.proxy != nil {
			err = errors.Join(err, b.proxy.Close())
		}
		return err
	})
	if c.zk != nil {
		err = errors.Join(err, c.zk.close())
	}
	return errors.Join(err, os.RemoveAll(c.root))
}

// Bootstrap returns the direct address (host:port) of each broker.
func (c *Cluster) Bootstrap() []string {
	addrs := make([]string, 0, len(c.brokers))
	for _, b := range c.brokers {
		addrs = append(addrs, b.Addr())
	}
	return addrs
}

// ProxyBootstrap returns the address of each broker's proxy. It is empty if Options.Proxy is not set.
func (c *Cluster) ProxyBootstrap() []string {
	var addrs []string
	for _, b := range c.brokers {
		if b.proxy != nil {
			addrs = append(addrs, b.proxy.Addr())
		}
	}
	return addrs
}

// Broker returns the broker with the given ID. IDs start at 0.
func (c *Cluster) Broker(id int) *Broker { return c.brokers[id] }

// Brokers returns all brokers, ordered by ID.
func (c *Cluster) Brokers() []*Broker { return c.brokers }

// ZooKeeper returns the cluster's ZooKeeper server, or nil with KRaft.
func (c *Cluster) ZooKeeper() *ZooKeeper { return c.zk }

// Version returns the cluster's Kafka version.
func (c *Cluster) Version() string { return c.opts.Version }

// Logs returns the last lines of every server's log.
func (c *Cluster) Logs() string {
	var b strings.Builder
	if c.zk != nil {
		fmt.Fprintln(&b, c.zk.Tail())
	}
	for _, broker := range c.brokers {
		fmt.Fprintln(&b, broker.Tail())
	}
	return b.String()
}

func (c *Cluster) retriableStartFailure() bool {
	for _, b := range c.brokers {
		if b.FailedTransiently() {
			return true
		}
	}
	return false
}

// Client returns a franz-go client that connects directly to the brokers. It is closed when the test ends.
func (c *Cluster) Client(t testing.TB, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := newClient(c.Bootstrap(), opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// newClient returns a client that notices a new topic or leader quickly. By default, franz-go caches metadata for 5 s,
// including the error for an unknown topic, so each wait for a topic would take that long.
func newClient(bootstrap []string, opts ...kgo.Opt) (*kgo.Client, error) {
	defaults := []kgo.Opt{kgo.SeedBrokers(bootstrap...), kgo.MetadataMinAge(100 * time.Millisecond)}
	return kgo.NewClient(append(defaults, opts...)...)
}
