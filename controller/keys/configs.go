package keys

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// policy describes how a source topic removes records. The zero value means that it has not been read.
type policy struct {
	readAt   time.Time
	configs  map[string]string // nil if neither cluster shows them
	ofSource bool
	// tombstoneRetention is delete.retention.ms. It is 0 if the configs are those of the target topic.
	tombstoneRetention time.Duration
}

// compacts reports whether a partition is compacted. A compacted range that a worker has fetched is evidence too, if the
// configs are unknown or older.
func (p policy) compacts(risk keyRisk) bool {
	if p.configs == nil {
		return risk.CompactedMs > 0
	}
	return topicconfig.Compacts(p.configs) || risk.CompactedMs > p.readAt.UnixMilli()
}

// policies caches the policies of the source topics. It is safe for concurrent use.
type policies struct {
	source, target Cluster

	mu      sync.Mutex
	byTopic map[string]policy
}

func (c *policies) of(topic string) policy {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byTopic[topic]
}

func (c *policies) set(topic string, read policy) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !read.readAt.Before(c.byTopic[topic].readAt) {
		c.byTopic[topic] = read
	}
}

// forget removes the policies that were read before a time.
func (c *policies) forget(before time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.byTopic, func(_ string, p policy) bool { return p.readAt.Before(before) })
}

// read updates the policies of topics, which it gets with their target topics. After a retriable error, a topic keeps
// its previous policy.
func (c *policies) read(ctx context.Context, targets map[string]string) {
	now := time.Now()
	configs, failed := c.source.describe(ctx, slices.Collect(maps.Keys(targets))...)
	hidden := map[string]string{}
	for topic, target := range targets {
		if own := configs[topic]; own != nil {
			c.set(topic, policy{readAt: now, configs: own, ofSource: true, tombstoneRetention: topicconfig.TombstoneRetention(own)})
		} else if permanent(failed[topic]) {
			hidden[topic] = target
		}
	}
	c.readFromTarget(ctx, hidden)
}

// readFromTarget is like read, for topics whose source does not show the configs. A copy normally has the same
// cleanup.policy.
func (c *policies) readFromTarget(ctx context.Context, targets map[string]string) {
	now := time.Now()
	configs, failed := c.target.describe(ctx, slices.Compact(slices.Sorted(maps.Values(targets)))...)
	for topic, target := range targets {
		if err := failed[target]; err == nil || permanent(err) {
			c.set(topic, policy{readAt: now, configs: configs[target]})
		}
	}
}

func permanent(err error) bool {
	return errclass.DeniedOrUnsupported(err) || errclass.Of(err) == errclass.Invalid || logscan.IsMissing(err)
}

// ConfigReader reads topic configs. *admin.Client implements it and documents the method.
type ConfigReader interface {
	DescribeTopicConfigs(
		ctx context.Context, names []string, topics ...string,
	) (map[string]map[string]string, map[string]error)
}

// Cluster is the source or the target of a direction.
type Cluster struct {
	Name    string
	Client  *wire.Client
	Configs ConfigReader
}

func (c Cluster) describe(ctx context.Context, topics ...string) (map[string]map[string]string, map[string]error) {
	if len(topics) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	names := []string{topicconfig.CleanupPolicy, topicconfig.DeleteRetentionMs, topicconfig.RetentionMs, topicconfig.RetentionBytes}
	return c.Configs.DescribeTopicConfigs(ctx, names, topics...)
}
