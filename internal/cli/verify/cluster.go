package verify

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// side is one of the two clusters that are compared. It reads with kgo, so that our own decoder does not judge itself.
type side struct {
	name      string // source or target
	cfg       cluster.Config
	committed bool // leave out what transactions have not committed
	idle      time.Duration
	codecs    kgo.Decompressor
	admin     *kadm.Client
	client    *kgo.Client
}

func openSide(name string, cfg cluster.Config, committed bool, idle time.Duration) (*side, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(cfg.Bootstrap...), kgo.ClientID("causeway-verify"), kgo.DialTimeout(10 * time.Second)}
	tlsConfig, err := cfg.TLSConfig()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if tlsConfig != nil {
		opts = append(opts, kgo.DialTLSConfig(tlsConfig))
	}
	mechanism, err := cfg.Mechanism()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if mechanism != nil {
		opts = append(opts, kgo.SASL(mechanism))
	}
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), fetchByName)
	client, err := kgo.NewClient(append(opts, kgo.MaxVersions(versions))...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return &side{name: name, cfg: cfg, committed: committed, idle: idle, codecs: kgo.DefaultDecompressor(), client: client, admin: kadm.NewClient(client)}, nil
}

func (s *side) close() { s.client.Close() }

// partitionCounts lists the topics of the cluster, internal ones left out.
func (s *side) partitionCounts(ctx context.Context) (map[string]int32, error) {
	topics, err := s.admin.ListTopics(ctx)
	if err != nil {
		return nil, fmt.Errorf("list topics of the %s: %w", s.name, err)
	}
	counts := map[string]int32{}
	for name, t := range topics {
		if t.Err == nil {
			counts[name] = int32(len(t.Partitions))
		}
	}
	return counts, nil
}

// logOffsets is where a partition begins and ends.
type logOffsets struct{ start, end int64 }

// listOffsets reads start and end offsets of topics. The end is the last stable offset where only committed data counts.
func (s *side) listOffsets(ctx context.Context, topics []string) (map[route.Partition]logOffsets, error) {
	if len(topics) == 0 {
		return map[route.Partition]logOffsets{}, nil
	}
	starts, err := s.admin.ListStartOffsets(ctx, topics...)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("list start offsets of the %s: %w", s.name, err)
	}
	list := s.admin.ListEndOffsets
	if s.committed {
		list = s.admin.ListCommittedOffsets
	}
	ends, err := list(ctx, topics...)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("list end offsets of the %s: %w", s.name, err)
	}
	out := map[route.Partition]logOffsets{}
	ends.Each(func(o kadm.ListedOffset) {
		start, _ := starts.Lookup(o.Topic, o.Partition)
		out[route.Partition{Topic: o.Topic, Partition: o.Partition}] = logOffsets{start: start.Offset, end: o.Offset}
	})
	return out, nil
}
