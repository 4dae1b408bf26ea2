package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
)

// confirmTimeout limits how long a replica that does not respond delays the partitions of other brokers.
const confirmTimeout = 5 * time.Second

var errOtherLeadership = errors.New("its metadata has another leader or other replicas")

// ConfirmedLogEnds returns log end offsets that cannot be out of date: they follow each record that a consumer has read
// before the call, unless the cluster has lost that record. If it cannot prove that, the partition's entry has an error.
//
// EndOffsets does not guarantee this. A former leader responds until it learns of the election, which can take any time.
// Its successor was one of its replicas, so every replica must confirm the leader. The high watermark of a new leader can
// also lag, and a broker before KIP-207 returns it anyway. The log end offset does not lag.
func (c *Client) ConfirmedLogEnds(ctx context.Context, parts []route.Partition) map[route.Partition]ListedOffset {
	leaders, metadata, err := c.FindLeaders(ctx, parts)
	ends := make(map[route.Partition]ListedOffset, len(parts))
	for _, p := range parts { // the entry is replaced if the partition has a leader
		ends[p] = ListedOffset{Offset: route.NoOffset, Err: cmp.Or[error](err, kerr.LeaderNotAvailable)}
	}
	if err != nil {
		return ends
	}
	byReplica := map[int32][]route.Partition{}
	for p := range leaders {
		for _, replica := range metadata.Topics[p.Topic].partition(p.Partition).Replicas {
			byReplica[replica] = append(byReplica[replica], p)
		}
	}

	var mu sync.Mutex
	var wg sync.WaitGroup
	for replica, hosted := range byReplica {
		wg.Go(func() {
			topics, err := c.topicsKnownTo(ctx, replica, hosted)
			unconfirmed := fmt.Errorf("the replica on broker %d has not confirmed the leader: %w",
				replica, cmp.Or(err, errOtherLeadership))
			mu.Lock()
			defer mu.Unlock()
			for _, p := range hosted {
				if !sameLeadership(metadata.Topics[p.Topic], topics[p.Topic], p.Partition) {
					delete(leaders, p)
					ends[p] = ListedOffset{Offset: route.NoOffset, Err: unconfirmed}
				}
			}
		})
	}
	wg.Wait()

	listed, _ := c.ListOffsets(ctx, leaders, AtLogEnd, false) // each entry has its error
	maps.Copy(ends, listed)
	return ends
}

// topicsKnownTo returns one broker's metadata for the topics of some partitions.
func (c *Client) topicsKnownTo(
	ctx context.Context, broker int32, parts []route.Partition,
) (map[string]TopicMetadata, error) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	for name := range byTopic(parts) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(name)})
	}
	resp, err := request[*metadataResponse](ctx, c, broker, metadataRequest{req})
	if err != nil {
		return nil, err
	}
	return c.topicsOf(resp), nil
}

// sameLeadership reports whether two descriptions of a topic agree on the leader and the replicas of a partition.
func sameLeadership(one, other TopicMetadata, partition int32) bool {
	a := one.partition(partition)
	b := other.partition(partition)
	sameLeader := a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch
	return one.ID == other.ID && sameLeader && slices.Equal(a.Replicas, b.Replicas)
}

// partition returns the metadata of a partition. An unknown partition has no leader.
func (t TopicMetadata) partition(number int32) PartitionMetadata {
	if i := t.index(number); i >= 0 {
		return t.Partitions[i]
	}
	return PartitionMetadata{Partition: number, Leader: -1, LeaderEpoch: -1}
}
