package options

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// propertiesFile is a properties file whose path is given in a command-line option.
type propertiesFile struct {
	*values

	path string
}

// open reads the properties file that an option names. The argument "own" lists the worker's own keys. All other keys
// are Kafka client properties.
func (r *workerReader) open(name string, own []option) (propertiesFile, error) {
	all, err := r.v.properties(name)
	return propertiesFile{newValues(own, all), r.v.text(name)}, err
}

// key declares a property that can be set only in a file.
func key(name, fallback string) option { return option{name: name, key: name, fallback: fallback} }

// forwardWarnings forwards the warnings from reading this file, prefixed with its path.
func (f propertiesFile) forwardWarnings(to *values) {
	for _, w := range f.warnings {
		to.warn("%s: %s", f.path, strings.TrimPrefix(w, "-"))
	}
}

// readCluster reads the Kafka client properties of a file for the source or the target. In federated mode, they apply to
// every cluster in that role.
func (r *workerReader) readCluster(file propertiesFile, role string, into *cluster.Config) (err error) {
	client := maps.Clone(file.file)
	for name := range file.options {
		delete(client, name)
	}
	switch {
	case r.federated == nil:
		*into, err = javaprops.ToConfig(role, client)
		if err != nil {
			return config.PrefixEach(err, file.path+": ")
		}
		err = into.Validate()
	case role == cluster.RoleSource:
		r.Clusters, err = r.clusters.Configs(r.clusters.Names(), client)
	default:
		r.federated.Targets, err = r.clusters.Configs(r.clusters.Names(), client)
	}
	return config.PrefixEach(err, file.path+": ")
}

// deploymentKey is the Helix property that names a federated deployment.
const deploymentKey = "federated.deployment.name"

// readHelix reads the address and name of the Helix cluster, and the worker's instance ID.
func (r *workerReader) readHelix() error {
	file, err := r.open("helix_config", []option{
		key("zkServer", ""), key("instanceId", "uReplicator-"+strconv.FormatInt(time.Now().UnixMilli(), 10)),
		key("helixClusterName", "testMirrorMaker"),
		key(deploymentKey, ""),
	})
	if err != nil {
		return err
	}
	r.Coordination.ZooKeeper = file.address("zkServer")
	r.Coordination.Cluster = file.text("helixClusterName")
	r.Worker.ID = file.text("instanceId")
	if r.Coordination.ZooKeeper == "" {
		return fmt.Errorf("%s: zkServer is required", file.path) //nolint:err113 // only printed, never compared
	}
	if r.federated != nil {
		r.federated.Deployment = federation.Deployment(file.text(deploymentKey))
		if r.federated.Deployment == "" {
			return fmt.Errorf("%s: %s is required with -federated_enabled true", file.path, deploymentKey)
		}
	}
	return nil
}

// consumerKeys returns the consumer properties that configure the worker and not the Kafka connection.
func consumerKeys() []option {
	return []option{
		key("zookeeper.connect", ""), key("commit.zookeeper.connect", ""), key("group.id", "ureplicator"),
		key("auto.offset.reset", "latest"),
		key("isolation.level", connector.ReadCommitted), key("num.consumer.fetchers", "3"),
		key("consumer.num.of.messages.rate", "0"),
		key("enable.auto.commit", "false"), key("queued.max.message.chunks", "5"), key("refresh.backoff.ms", "200"),
		key("poll.timeout.ms", "100"),
		key("fetcher.manager.refresh.ms", "100"), key("consumer.timeout.ms", "300"), key("offset.monitor.ms", "60000"),
	}
}

// readConsumer reads the settings of the source cluster and the checkpoint store.
func (r *workerReader) readConsumer() error {
	file, err := r.open("consumer_config", consumerKeys())
	if err != nil {
		return err
	}
	defer file.forwardWarnings(r.v)
	err = r.readCluster(file, cluster.RoleSource, &r.Route.Source)
	r.Offsets.Group = file.text("group.id")
	r.Offsets.ZooKeeper = cmp.Or(file.address("commit.zookeeper.connect"), file.address("zookeeper.connect"))
	errs := []error{err}
	if r.Offsets.ZooKeeper == "" && r.federated == nil {
		errs = append(errs, fmt.Errorf("%s: commit.zookeeper.connect or zookeeper.connect is required, because checkpoints are stored in ZooKeeper", file.path))
	}
	r.Worker.Fetchers = max(1, file.integer("num.consumer.fetchers"))
	r.Route.Limits.RecordsPerSecond = max(0, file.number("consumer.num.of.messages.rate"))
	r.Compat.FixedRate = r.Route.Limits.RecordsPerSecond == 0
	r.Route.Start = file.text("auto.offset.reset")
	switch r.Route.Start {
	case connector.StartEarliest, connector.StartLatest:
	default:
		errs = append(errs, fmt.Errorf("%s: auto.offset.reset %q: must be earliest or latest", file.path, r.Route.Start))
	}
	r.Route.Isolation = file.text("isolation.level")
	switch r.Route.Isolation {
	case connector.ReadCommitted, connector.ReadUncommitted:
	default:
		errs = append(errs, fmt.Errorf("%s: isolation.level %q: must be read_committed or read_uncommitted", file.path,
			r.Route.Isolation))
	}
	return errors.Join(errs...)
}

// producerKeys returns the producer properties that are not passed to the Kafka connection. Some configure the worker
// itself. The others are overridden because the producer is idempotent.
func producerKeys() []option {
	return []option{
		key("num.of.producers", "2"), key("producer.type", "async"), key("offset.commit.interval.ms", "60000"),
		key("zookeeper.connect", ""),
		key("zkPath", "/brokers/topics"), key("acks", "all"), key("retries", ""), key("max.block.ms", ""),
		key("max.in.flight.requests.per.connection", ""),
		key("connection.timeout.ms", ""), key("session.timeout.ms", ""), key("refresh.interval.ms", ""),
		key("delivery.timeout.ms", ""),
	}
}

// readProducer reads the settings of the target cluster and the commit interval.
func (r *workerReader) readProducer() error {
	f, err := r.open("producer_config", producerKeys())
	if err != nil {
		return err
	}
	defer f.forwardWarnings(r.v)
	err = r.readCluster(f, cluster.RoleTarget, &r.Route.Target)
	r.Worker.Streams = max(1, f.integer("num.of.producers"))
	r.Worker.CommitInterval = yamlconf.Duration(max(time.Duration(f.integer("offset.commit.interval.ms"))*time.Millisecond, 10*time.Millisecond))
	if acks := f.text("acks"); acks != "all" && acks != "-1" {
		r.v.warn("%s: acks %q is ignored: the producer always waits for all in-sync replicas", f.path, acks)
	}
	if f.text("producer.type") == "sync" {
		r.v.warn("%s: producer.type sync is ignored: requests are pipelined, and the order of records is still preserved",
			f.path)
	}
	return err
}
