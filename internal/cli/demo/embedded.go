package demo

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
)

// errSharedEpoch is the reason why the demo rejects offset resets on embedded clusters. A reset bumps the producer
// epoch of one partition. kfake tracks one epoch per producer, so it would then reject the batches for all other
// partitions. Kafka brokers track the epoch per partition.
var errSharedEpoch = errors.New("offsets cannot be reset in this demo: " +
	"the embedded clusters track one epoch per producer, so a reset would halt all other partitions; " +
	"try resets with real Kafka clusters")

// embeddedClusters are two clusters in this process.
type embeddedClusters struct{ source, target *kfake.Cluster }

func (c embeddedClusters) addresses() (source, target []string) {
	return c.source.ListenAddrs(), c.target.ListenAddrs()
}

func (c embeddedClusters) close() {
	for _, k := range []*kfake.Cluster{c.source, c.target} {
		if k != nil {
			k.Close()
		}
	}
}

// startEmbedded starts both clusters. They store their data in dir, or in memory if dir is empty. The caller must close
// the result, even after an error.
func startEmbedded(ctx context.Context, dir string, endless bool) (embeddedClusters, error) {
	var clusters embeddedClusters
	var err error
	start := func(name string) (*kfake.Cluster, error) {
		opts := []kfake.Opt{kfake.NumBrokers(embeddedBrokers), kfake.ClusterID("demo-" + name)}
		if dir != "" {
			opts = append(opts, kfake.DataDir(filepath.Join(dir, name)))
		}
		cluster, startErr := NewCluster(ctx, opts...)
		if startErr != nil {
			return nil, fmt.Errorf("failed to start the %s cluster: %w", name, startErr)
		}
		return cluster, nil
	}
	if clusters.source, err = start("source"); err != nil {
		return clusters, err
	}
	if clusters.target, err = start("target"); err != nil {
		return clusters, err
	}
	return clusters, clusters.createTopics(endless)
}

func (c embeddedClusters) createTopics(endless bool) error {
	configs := map[string]string{}
	if endless {
		configs["retention.ms"] = strconv.FormatInt(endlessRetention.Milliseconds(), 10)
	}
	clusters := []*kfake.Cluster{c.source}
	if endless {
		// In an endless demo, create the topics on the target too, so that they get a short retention. In a demo with a
		// fixed duration, the mirror creates the target topics.
		clusters = append(clusters, c.target)
	}

	for _, t := range Topics() {
		for _, cluster := range clusters {
			if cluster.TopicInfo(t.Name) != nil {
				continue // an earlier demo in the same directory created the topic
			}
			if err := cluster.CreateTopic(t.Name, t.Partitions, configs); err != nil {
				return fmt.Errorf("failed to create topic %s: %w", t.Name, err)
			}
		}
	}
	return nil
}

// applyRetention deletes old records from the embedded clusters until ctx ends.
func (c embeddedClusters) applyRetention(ctx context.Context) {
	for backoff.Sleep(ctx, endlessRetention/10) {
		c.source.ApplyRetention()
		c.target.ApplyRetention()
	}
}

// NewCluster starts an embedded cluster; see embedded.NewCluster.
func NewCluster(ctx context.Context, opts ...kfake.Opt) (*kfake.Cluster, error) {
	return embedded.NewCluster(ctx, opts...)
}
