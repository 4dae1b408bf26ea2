package worker

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/legacyflags"
)

// file is a properties file whose path is given in a command-line option.
type file struct {
	*legacyflags.Values

	path string
	all  map[string]string
}

// open reads the properties file whose path is given in a command-line option. The argument "own" lists the worker's
// own keys. All other keys are Kafka client properties.
func open(v *legacyflags.Values, option string, own []legacyflags.Option) (*file, error) {
	path := v.String(option)
	all, err := cluster.LoadProperties(path)
	if err != nil {
		return nil, legacyflags.Invalid(option, path, err.Error())
	}
	keys, err := legacyflags.Parse(nil, own)
	if err != nil {
		return nil, err
	}
	keys.SetFile(all)
	return &file{Values: keys, path: path, all: all}, nil
}

// key declares a property that can be set only in a file.
func key(name, fallback string) legacyflags.Option {
	return legacyflags.Option{Name: name, Key: name, Default: fallback}
}

// warnings forwards the warnings from reading this file, prefixed with its path.
func (f *file) warnings(to *legacyflags.Values) {
	for _, w := range f.Warnings() {
		to.Warn("%s: %s", f.path, strings.TrimPrefix(w, "-"))
	}
}

// readCluster reads the Kafka client properties of a file for the source or the target. In federated mode, they apply to
// every cluster.
func (s *settings) readCluster(f *file, role string, own []legacyflags.Option, into *cluster.Config) (err error) {
	foreign := maps.Clone(f.all)
	for _, o := range own {
		delete(foreign, o.Name)
	}
	if s.federated != nil {
		return prefix(s.federated.readRole(role, foreign), f.path)
	}
	if *into, err = cluster.FromProperties(role, foreign); err == nil {
		err = into.Validate()
	}
	return prefix(err, f.path)
}

func prefix(err error, path string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", path, err)
}

// deploymentKey is the Helix property that names a federated deployment.
const deploymentKey = "federated.deployment.name"

// readHelix reads the address and name of the Helix cluster, and the worker's instance ID.
func (s *settings) readHelix(v *legacyflags.Values) error {
	f, err := open(v, "helix_config", []legacyflags.Option{
		key("zkServer", ""), key("instanceId", "uReplicator-"+strconv.FormatInt(time.Now().UnixMilli(), 10)), key("helixClusterName", "testMirrorMaker"),
		key(deploymentKey, ""),
	})
	if err != nil {
		return err
	}
	s.Coordination.ZooKeeper = strings.TrimSuffix(f.String("zkServer"), "/")
	s.Coordination.Cluster = f.String("helixClusterName")
	s.id = f.String("instanceId")
	s.Worker.ID = s.id
	if s.Coordination.ZooKeeper == "" {
		return fmt.Errorf("%s: zkServer is required", f.path) //nolint:err113 // only printed, never compared
	}
	if s.federated != nil {
		if s.federated.deployment = federation.Deployment(f.String(deploymentKey)); s.federated.deployment == "" {
			return fmt.Errorf("%s: %s is required with -federated_enabled true", f.path, deploymentKey)
		}
	}
	return nil
}

// consumerKeys returns the consumer properties that configure the worker and not the Kafka connection.
func consumerKeys() []legacyflags.Option {
	return []legacyflags.Option{
		key("zookeeper.connect", ""), key("commit.zookeeper.connect", ""), key("group.id", "ureplicator"), key("auto.offset.reset", "latest"),
		key("isolation.level", connector.ReadUncommitted), key("num.consumer.fetchers", "3"), key("consumer.num.of.messages.rate", "0"),
		key("enable.auto.commit", "false"), key("queued.max.message.chunks", "5"), key("refresh.backoff.ms", "200"), key("poll.timeout.ms", "100"),
		key("fetcher.manager.refresh.ms", "100"), key("consumer.timeout.ms", "300"), key("offset.monitor.ms", "60000"),
	}
}

// readConsumer reads the settings of the source cluster and the checkpoint store.
func (s *settings) readConsumer(v *legacyflags.Values) error {
	own := consumerKeys()
	f, err := open(v, "consumer_config", own)
	if err != nil {
		return err
	}
	defer f.warnings(v)
	err = s.readCluster(f, cluster.RoleSource, own, &s.Route.Source)
	s.Offsets.Group = f.String("group.id")
	if s.Offsets.ZooKeeper = f.String("commit.zookeeper.connect"); s.Offsets.ZooKeeper == "" {
		s.Offsets.ZooKeeper = f.String("zookeeper.connect")
	}
	s.Offsets.ZooKeeper = strings.TrimSuffix(s.Offsets.ZooKeeper, "/")
	errs := []error{err}
	if s.Offsets.ZooKeeper == "" && s.federated == nil {
		errs = append(errs, fmt.Errorf("%s: commit.zookeeper.connect or zookeeper.connect is required, because checkpoints are stored in ZooKeeper", f.path))
	}
	s.Worker.Fetchers = max(1, f.Int("num.consumer.fetchers"))
	s.Route.Limits.RecordsPerSecond = max(0, f.Float("consumer.num.of.messages.rate"))
	s.rateAdjustable = s.Route.Limits.RecordsPerSecond > 0 // as in uReplicator, a rate limit cannot be added at run time, only changed
	switch s.Route.Start = f.String("auto.offset.reset"); s.Route.Start {
	case connector.StartEarliest, connector.StartLatest:
	default:
		errs = append(errs, fmt.Errorf("%s: auto.offset.reset %q: must be earliest or latest", f.path, s.Route.Start))
	}
	switch s.Route.Isolation = f.String("isolation.level"); s.Route.Isolation {
	case connector.ReadCommitted, connector.ReadUncommitted:
	default:
		errs = append(errs, fmt.Errorf("%s: isolation.level %q: must be read_committed or read_uncommitted", f.path, s.Route.Isolation))
	}
	return errors.Join(errs...)
}

// producerKeys returns the producer properties that are not passed to the Kafka connection. Some configure the worker
// itself. The others are overridden because the producer is idempotent.
func producerKeys() []legacyflags.Option {
	return []legacyflags.Option{
		key("num.of.producers", "2"), key("producer.type", "async"), key("offset.commit.interval.ms", "60000"), key("zookeeper.connect", ""),
		key("zkPath", "/brokers/topics"), key("acks", "all"), key("retries", ""), key("max.block.ms", ""), key("max.in.flight.requests.per.connection", ""),
		key("connection.timeout.ms", ""), key("session.timeout.ms", ""), key("refresh.interval.ms", ""), key("delivery.timeout.ms", ""),
	}
}

// readProducer reads the settings of the target cluster and the commit interval.
func (s *settings) readProducer(v *legacyflags.Values) error {
	own := producerKeys()
	f, err := open(v, "producer_config", own)
	if err != nil {
		return err
	}
	defer f.warnings(v)
	err = s.readCluster(f, cluster.RoleTarget, own, &s.Route.Target)
	s.Worker.Streams = max(1, f.Int("num.of.producers"))
	s.Worker.CommitInterval = conf.Duration(max(millis(f.Int("offset.commit.interval.ms")), 10*time.Millisecond))
	if acks := f.String("acks"); acks != "all" && acks != "-1" {
		v.Warn("%s: acks %q is ignored: the producer always waits for all in-sync replicas", f.path, acks)
	}
	if f.String("producer.type") == "sync" {
		v.Warn("%s: producer.type sync is ignored: requests are pipelined, and the order of records is still preserved", f.path)
	}
	return err
}
