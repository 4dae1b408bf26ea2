package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkbrokers"
)

// requestTimeout is the timeout of one request to a Kafka cluster.
const requestTimeout = 30 * time.Second

// kafka implements controller.Kafka for one cluster. It connects at the first request. If only the cluster's ZooKeeper
// address is configured, it first reads the broker addresses from ZooKeeper.
type kafka struct {
	at         endpoint
	role       string // source or target
	committed  bool   // if true, Ends returns the last stable offsets
	log        hclog.Logger
	connecting chan struct{} // a lock that allows only one goroutine at a time to connect
	client     atomic.Pointer[wire.Client]
}

func newKafka(at endpoint, role string, committed bool, log hclog.Logger) *kafka {
	at.cluster = at.cluster.WithRole(role)
	return &kafka{at: at, role: role, committed: committed, log: log.Named(role), connecting: make(chan struct{}, 1)}
}

// close closes the connections.
func (k *kafka) close() {
	if client := k.client.Swap(nil); client != nil {
		client.Close()
	}
}

// connect returns the client, and creates it if necessary. Only one caller at a time looks up the brokers. Other
// callers wait until the lookup finishes or their contexts end.
func (k *kafka) connect(ctx context.Context) (*wire.Client, error) {
	select {
	case k.connecting <- struct{}{}:
		defer func() { <-k.connecting }()
	case <-ctx.Done():
		return nil, fmt.Errorf("cluster %s: %w", k.at.cluster.Name, ctx.Err())
	}
	if client := k.client.Load(); client != nil {
		return client, nil
	}
	cfg, err := k.at.config(ctx)
	if err != nil {
		return nil, err
	}
	client, err := wire.NewClient(cfg, k.log)
	if err != nil {
		return nil, fmt.Errorf("cluster %s: %w", cfg.Name, err)
	}
	k.client.Store(client)
	return client, nil
}

// config returns the cluster's configuration. If it has no bootstrap servers, config reads them from ZooKeeper.
func (e endpoint) config(ctx context.Context) (cluster.Config, error) {
	cfg := e.cluster
	if cfg.Known() {
		return cfg, nil
	}
	var err error
	cfg.Bootstrap, err = zkbrokers.Brokers(ctx, e.zookeeper, e.security)
	return cfg, err
}

// metadata sends a Metadata request. If the request fails and the brokers came from ZooKeeper, it discards the client,
// so that the next request looks up the brokers again.
func (k *kafka) metadata(ctx context.Context, topics ...string) (*wire.Client, *wire.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	client, err := k.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	m, err := client.Metadata(ctx, topics...)
	if err != nil {
		if len(k.at.cluster.Bootstrap) == 0 && ctx.Err() == nil && k.client.CompareAndSwap(client, nil) {
			client.Close()
		}
		if _, namesCluster := errors.AsType[*wire.LinkError](err); namesCluster {
			return nil, nil, err
		}
		return nil, nil, fmt.Errorf("%s: %s: %w", k, cluster.Classify(err), err)
	}
	return client, m, nil
}

// String implements controller.Kafka.
func (k *kafka) String() string {
	name := k.at.cluster.Name
	if name != k.role {
		name = k.role + " " + name
	}
	return name + " (" + cmp.Or(strings.Join(k.at.cluster.Bootstrap, ","), k.at.zookeeper) + ")"
}

// Counts implements controller.Kafka.
func (k *kafka) Counts(ctx context.Context, topics ...string) (map[string]int32, error) {
	_, m, err := k.metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	out := make(map[string]int32, len(m.Topics))
	for name, topic := range m.Topics {
		if topic.Err == nil && !topic.Internal && len(topic.Partitions) > 0 {
			out[name] = int32(len(topic.Partitions))
		}
	}
	return out, nil
}

// HiddenTopics implements controller.Kafka.
func (k *kafka) HiddenTopics(ctx context.Context, topics ...string) (map[string]error, error) {
	_, m, err := k.metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	hidden := map[string]error{}
	for name, topic := range m.Topics {
		if cluster.Classify(topic.Err) == cluster.Authorization {
			hidden[name] = topic.Err
		}
	}
	return hidden, nil
}

// TopicIDs implements controller.Kafka.
func (k *kafka) TopicIDs(ctx context.Context, topics ...string) (map[string]route.TopicID, error) {
	_, m, err := k.metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	ids := make(map[string]route.TopicID, len(m.Topics))
	for name, topic := range m.Topics {
		if topic.Err != nil {
			return nil, fmt.Errorf("cluster %s: topic %s: %w", k.at.cluster.Name, name, topic.Err)
		}
		ids[name] = topic.ID
	}
	return ids, nil
}

// Ends implements controller.Kafka.
func (k *kafka) Ends(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	return k.listEnds(ctx, parts, k.committed)
}

// LogEnds implements controller.Kafka.
func (k *kafka) LogEnds(ctx context.Context, parts []route.Partition) (map[route.Partition]route.Offset, error) {
	return k.listEnds(ctx, parts, false)
}

// listEnds lists the last stable offsets if stable is true, and otherwise the log end offsets. If a broker does not
// respond in time, it returns the offsets from the other brokers together with the error.
func (k *kafka) listEnds(ctx context.Context, parts []route.Partition, stable bool) (map[route.Partition]route.Offset, error) {
	out := make(map[route.Partition]route.Offset, len(parts))
	if len(parts) == 0 {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	client, leaders, err := k.leaders(ctx, parts)
	if err != nil {
		return nil, err
	}
	listed, err := client.ListOffsets(ctx, leaders, wire.AtEnd, stable)
	for p, end := range listed {
		if end.Err == nil {
			out[p] = end.Offset
		}
	}
	if err != nil {
		return out, fmt.Errorf("cluster %s: %w", k.at.cluster.Name, err)
	}
	return out, nil
}

// leaders returns the client and the broker IDs of the partitions' leaders. It omits partitions that have no leader.
func (k *kafka) leaders(ctx context.Context, parts []route.Partition) (*wire.Client, map[route.Partition]int32, error) {
	wanted := map[string]bool{}
	for _, p := range parts {
		wanted[p.Topic] = true
	}
	client, m, err := k.metadata(ctx, slices.Collect(maps.Keys(wanted))...)
	if err != nil {
		return nil, nil, err
	}
	leaders := make(map[route.Partition]int32, len(parts))
	for _, p := range parts {
		for _, known := range m.Topics[p.Topic].Partitions {
			if known.Partition == p.Partition && known.Leader >= 0 {
				leaders[p] = known.Leader
			}
		}
	}
	return client, leaders, nil
}
