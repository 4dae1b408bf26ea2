package kafkatest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// Broker is one member of a Cluster. Kill, Stop, Pause and Resume act on its process. Its data is retained until the
// cluster is closed.
type Broker struct {
	*process
	cluster *Cluster
	proxy   *Proxy // nil without Options.Proxy
	id      int

	port           int // port of the listener that Bootstrap returns
	proxiedPort    int // port of the listener that the proxy forwards to
	securePort     int // port of the SASL_SSL listener, if enabled
	controllerPort int // KRaft only
}

// ID returns the broker ID.
func (b *Broker) ID() int { return b.id }

// Addr returns the broker's direct address, which bypasses the proxy.
func (b *Broker) Addr() string { return kafkad.Loopback(b.port) }

// Proxy returns the proxy in front of the broker, or nil if Options.Proxy is not set.
func (b *Broker) Proxy() *Proxy { return b.proxy }

// Start starts or restarts the broker, and returns when it serves requests and appears in the cluster metadata. With
// ZooKeeper, a broker can register only after its previous session has expired, so Start waits for that first. It
// retries if the new session expires during startup on an overloaded machine.
func (b *Broker) Start(ctx context.Context) error {
	for try := 1; ; try++ {
		err := b.startOnce(ctx)
		if err == nil || try == kafkad.StartTries || b.Running() || !b.LostSession() {
			return err
		}
	}
}

func (b *Broker) startOnce(ctx context.Context) error {
	if zk := b.cluster.zk; zk != nil {
		if err := zk.awaitSessionExpiry(ctx, fmt.Sprintf("/brokers/ids/%d", b.id)); err != nil {
			return fmt.Errorf("start %s: %w", b.Name, err)
		}
	}
	if err := b.Launch(); err != nil {
		return err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.RetryTimeout(time.Second), kgo.DialTimeout(time.Second))
	if err != nil {
		return fmt.Errorf("create client: %w", err)
	}
	defer cl.Close()
	return b.Until(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return b.registered(ctx, cl)
	})
}

// registered checks that the broker's own metadata lists it with the expected port. It sends a Metadata request because
// the client's cached metadata is refreshed only every few minutes.
func (b *Broker) registered(ctx context.Context, cl *kgo.Client) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // an empty list requests no topics
	md, err := req.RequestWith(ctx, cl.SeedBrokers()[0])
	if err != nil {
		return fmt.Errorf("request metadata: %w", err)
	}
	if md.ControllerID < 0 {
		return errors.New("no controller yet")
	}
	if !slices.ContainsFunc(md.Brokers, func(d kmsg.MetadataResponseBroker) bool { return int(d.NodeID) == b.id && int(d.Port) == b.port }) {
		return errors.New("not registered yet")
	}
	return nil
}

// format formats the log directory of a KRaft node. It does nothing in ZooKeeper mode.
func (b *Broker) format(ctx context.Context) error {
	if b.cluster.useZooKeeper() {
		return nil
	}
	in, err := install(b.cluster.opts.Version, formatRole, b.cluster.archive)
	if err != nil {
		return err
	}
	in.Plugins = b.cluster.opts.Plugins // the tool loads the classes that the configuration names
	return in.Format(ctx, b.Dir, b.properties(), b.cluster.kraftID())
}

// properties returns the path of the broker's configuration file.
func (b *Broker) properties() string { return filepath.Join(b.Dir, "server.properties") }

// configure writes the configuration file and builds the command line.
func (b *Broker) configure() error {
	if err := os.MkdirAll(filepath.Join(b.Dir, "data"), 0o750); err != nil {
		return fmt.Errorf("create directory of %s: %w", b.Name, err)
	}
	if err := os.WriteFile(b.properties(), kafkad.Render(b.config()), 0o600); err != nil {
		return fmt.Errorf("write configuration of %s: %w", b.Name, err)
	}
	in, err := install(b.cluster.opts.Version, brokerRole, b.cluster.archive)
	if err != nil {
		return err
	}
	in.Plugins = b.cluster.opts.Plugins
	in.Flags = append(in.Flags, b.cluster.opts.JavaOptions...)
	b.Args, err = in.Broker(b.Dir, b.cluster.opts.Heap, b.properties())
	return err
}
