package verify

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

// side is the source or the target cluster in a comparison. Its records are decoded with kgo, so that a bug in the
// mirror's own decoder cannot hide a difference.
type side struct {
	name      string // source or target
	cluster   string // the name of the cluster in the configuration
	committed bool   // read with isolation level read_committed
	idle      time.Duration
	codecs    kgo.Decompressor
	admin     *kadm.Client
	client    *kgo.Client
	// explain reads topic configs, denied topics and committed offsets. It reads no records and no log offsets.
	explain *clients.Set

	partitions map[string]int32 // by topic; set by listTopics
	ids        map[string]route.TopicID
	hops       map[string][]lineage.Hop // by topic; set by readLineage
	hopsErr    error                    // why hops may be incomplete
}

func openSide(ctx context.Context, name string, cfg cluster.Config, committed bool, idle time.Duration) (*side, error) {
	set, err := clients.New(name, cfg, hclog.NewNullLogger())
	if err != nil {
		return nil, err
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), fetchByName)
	client, err := clients.NewFranz(ctx, set.Config, "verify", kgo.MaxVersions(versions))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}

	return &side{
		name:      name,
		cluster:   cfg.Name,
		committed: committed,
		idle:      idle,
		codecs:    kgo.DefaultDecompressor(),
		client:    client,
		admin:     kadm.NewClient(client),
		explain:   set,
	}, nil
}

func (s *side) close() {
	s.client.Close()
	s.explain.Close()
}

// listTopics reads the partition counts and the IDs of all topics except internal ones.
func (s *side) listTopics(ctx context.Context) error {
	topics, err := s.admin.ListTopics(ctx)
	if err != nil {
		return fmt.Errorf("failed to list topics on the %s: %w", s.name, err)
	}
	s.partitions = map[string]int32{}
	s.ids = map[string]route.TopicID{}
	for name, t := range topics {
		if t.Err == nil {
			s.partitions[name] = int32(len(t.Partitions))
			s.ids[name] = route.TopicID(t.ID)
		}
	}
	return nil
}

// listEnds returns the last stable offsets of topics if stable is true, and otherwise their log end offsets.
func (s *side) listEnds(ctx context.Context, stable bool, topics []string) (map[route.Partition]int64, error) {
	list := s.admin.ListEndOffsets
	if stable {
		list = s.admin.ListCommittedOffsets
	}
	listed, err := list(ctx, topics...)
	ends := map[route.Partition]int64{}
	listed.Each(func(o kadm.ListedOffset) { ends[route.Partition{Topic: o.Topic, Partition: o.Partition}] = o.Offset })
	if err != nil {
		return ends, err
	}
	return ends, listed.Error()
}

// logOffsets holds the log start offset and the end offset of a partition.
type logOffsets struct{ start, end int64 }

// listOffsets returns the start and end offsets of the topics' partitions. With read_committed, the end offset is the
// last stable offset.
func (s *side) listOffsets(ctx context.Context, topics []string) (map[route.Partition]logOffsets, error) {
	if len(topics) == 0 {
		return map[route.Partition]logOffsets{}, nil
	}
	starts, err := s.admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return nil, fmt.Errorf("failed to list log start offsets on the %s: %w", s.name, err)
	}
	if err = starts.Error(); err != nil {
		return nil, fmt.Errorf("failed to list log start offsets on the %s: %w", s.name, err)
	}
	ends, err := s.listEnds(ctx, s.committed, topics)
	if err != nil {
		return nil, fmt.Errorf("failed to list end offsets on the %s: %w", s.name, err)
	}
	out := map[route.Partition]logOffsets{}
	for p, end := range ends {
		start, _ := starts.Lookup(p.Topic, p.Partition)
		out[p] = logOffsets{start: start.Offset, end: end}
	}
	return out, nil
}
