package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// mirrored is a target topic and the source topics that are mirrored into it.
type mirrored struct {
	name    string
	sources []Topic
	// waiting describes why the topic must be left alone for now, or is empty.
	waiting string
	// copied has the IDs of the source topics that the checkpoints refer to.
	copied map[string]route.TopicID
}

// promoted reports whether applications may write to the target topic.
func (m *mirrored) promoted() bool {
	return !slices.ContainsFunc(m.sources, func(t Topic) bool { return !t.Promoted })
}

func (m *mirrored) sourceNames() []string {
	names := make([]string, len(m.sources))
	for i, topic := range m.sources {
		names[i] = topic.Source
	}
	return names
}

// declaredWriter returns the result of topicconfig.DeclaredWriter.
func (m *mirrored) declaredWriter(cfg Config) string {
	shared := slices.ContainsFunc(m.sources, func(t Topic) bool { return t.Shared })
	return topicconfig.DeclaredWriter(shared, cfg.DropLoops)
}

// snapshot is the state that both planners need.
type snapshot struct {
	topics         []*mirrored // sorted
	records        map[string]topicconfig.Record
	holdings       map[string]topicconfig.Holding // only readHoldings sets it
	source, target *wire.Metadata                 // see Metadata; source is nil if the source is not read
	sourceID       string                         // the source's cluster ID; empty if unknown
}

// read returns the state of the route and the metadata of the clusters.
func (s *Syncer) read(ctx context.Context, topics func() []Topic, withSource bool) (*snapshot, error) {
	var err error
	now := &snapshot{}
	// The records are read before the topics are listed. A record that a worker has just stored then always belongs to
	// a listed topic, and is not removed as obsolete.
	if s.deps.Store != nil {
		if now.records, err = topicconfig.Records(s.deps.Store).Load(ctx); err != nil {
			return nil, fmt.Errorf("read which topics the route created: %w", err)
		}
	}
	now.topics = groupByTarget(topics())
	if withSource {
		if now.source, err = Metadata(ctx, s.deps.Source, now.sourceNames()); err != nil {
			return nil, err
		}
		now.sourceID = now.source.ClusterID
	}
	targets := now.targetNames()
	if s.cfg.ACLs { // a prefixed ACL also applies to the topics of others
		targets = nil
	}
	if now.target, err = Metadata(ctx, s.deps.Target, targets); err != nil {
		return nil, err
	}
	if s.deps.Store == nil {
		return now, nil
	}
	return now, s.readCheckpoints(ctx, now)
}

// Metadata returns those of the named topics that exist and that the principal may describe. nil names all topics. A
// route requests only its own topics if possible, because many routes may share a large cluster.
func Metadata(ctx context.Context, c *clients.Set, names []string) (*wire.Metadata, error) {
	m, err := c.Control.Metadata(ctx, names...)
	if err != nil {
		return nil, err
	}
	c.Admin.SetBootstrapTopic(m.BootstrapTopic())
	maps.DeleteFunc(m.Topics, func(_ string, t wire.TopicMetadata) bool {
		return errors.Is(t.Err, kerr.UnknownTopicOrPartition) || errors.Is(t.Err, kerr.TopicAuthorizationFailed)
	})
	return m, nil
}

// sourceNames lists the mirrored source topics. The result is not nil.
func (now *snapshot) sourceNames() []string {
	names := []string{}
	for _, m := range now.topics {
		for _, t := range m.sources {
			names = append(names, t.Source)
		}
	}
	return names
}

// targetNames lists the target topics that are mirrored or have a record. The result is not nil.
func (now *snapshot) targetNames() []string {
	names := slices.AppendSeq([]string{}, maps.Keys(now.records))
	for _, m := range now.topics {
		if _, listed := now.records[m.name]; !listed {
			names = append(names, m.name)
		}
	}
	return names
}

func groupByTarget(topics []Topic) []*mirrored {
	byTarget := map[string][]Topic{}
	for _, t := range topics {
		byTarget[t.Target] = append(byTarget[t.Target], t)
	}
	all := make([]*mirrored, 0, len(byTarget))
	for _, name := range slices.Sorted(maps.Keys(byTarget)) {
		all = append(all, &mirrored{name: name, sources: byTarget[name], copied: map[string]route.TopicID{}})
	}
	return all
}

// readCheckpoints checks that the clusters and the target topics are the ones that the route has written to.
func (s *Syncer) readCheckpoints(ctx context.Context, now *snapshot) error {
	stored, err := s.deps.Store.Route(ctx)
	if err != nil {
		return err
	}
	if now.source == nil {
		now.sourceID = stored.SourceCluster
	}
	for _, id := range [][2]string{{stored.SourceCluster, now.sourceID}, {stored.TargetCluster, now.target.ClusterID}} {
		if id[0] != "" && id[0] != id[1] {
			return fmt.Errorf("the checkpoints are for the cluster with the ID %s, "+
				"but its address now leads to the cluster %s", id[0], id[1])
		}
	}
	var parts []route.Partition
	for _, m := range now.topics {
		parts = append(parts, m.partitions()...)
	}
	checkpoints, err := offsets.View(ctx, s.deps.Store, parts)
	if err != nil && !errors.Is(err, offsets.ErrCorrupt) { // a corrupt checkpoint delays only its own topic
		return err
	}
	for _, m := range now.topics {
		m.compareCheckpoints(checkpoints, now.target.Topics[m.name].ID)
	}
	return nil
}

func (m *mirrored) partitions() (parts []route.Partition) {
	for _, t := range m.sources {
		for p := range t.Partitions {
			parts = append(parts, route.Partition{Topic: t.Source, Partition: p})
		}
	}
	return parts
}

// compareCheckpoints makes a topic wait until every partition has a source offset. A partition has none while it is
// padded. The worker then needs its own cleanup.policy on the topic, and consumers must not read the filler records.
func (m *mirrored) compareCheckpoints(checkpoints map[route.Partition]*offsets.Checkpoint, target route.TopicID) {
	for _, p := range m.partitions() {
		switch c, found := checkpoints[p]; {
		case !found || c.SourceOffset < 0:
			m.waiting = fmt.Sprintf("partition %s has not started yet, or is being padded", p)
			return
		case c.TargetTopicID.Differs(target):
			m.waiting = fmt.Sprintf("target topic %s was recreated, and partition %s has not resumed", m.name, p)
			return
		default:
			m.copied[p.Topic] = c.SourceTopicID
		}
	}
}
