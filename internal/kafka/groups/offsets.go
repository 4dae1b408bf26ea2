package groups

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
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Committed is a committed offset with its metadata string.
type Committed struct {
	Offset   route.Offset
	Metadata string
}

// Offsets holds the committed offsets of one group.
type Offsets map[route.Partition]Committed

// Fetched is the result of reading the offsets of one group. A group that does not exist has no offsets and no error.
type Fetched struct {
	Offsets Offsets
	// Pending lists the partitions in which an unfinished transaction has an offset (KIP-447). Offsets omits them.
	Pending []route.Partition
	Err     error
}

// groupsPerFetch is the number of groups in one OffsetFetch request, if the broker supports batching (KIP-709).
const groupsPerFetch = 50

// Fetch returns an entry for each of the named groups.
func (c *Client) Fetch(ctx context.Context, names []string) map[string]Fetched {
	return c.fetchAll(ctx, names, nil)
}

// FetchStable is like Fetch for some partitions of each group, and also sets Fetched.Pending. The partitions must be
// named, because the response for all partitions omits a first commit that is still pending. Brokers before Kafka 2.5
// report no pending offsets.
func (c *Client) FetchStable(ctx context.Context, partitions map[string][]route.Partition) map[string]Fetched {
	return c.fetchAll(ctx, slices.Collect(maps.Keys(partitions)), partitions)
}

// stableIn holds the partitions of each group for a request with RequireStable. It is nil for a request for all offsets.
type stableIn map[string][]route.Partition

func (c *Client) fetchAll(ctx context.Context, names []string, stable stableIn) map[string]Fetched {
	out := make(map[string]Fetched, len(names))
	var mu sync.Mutex
	store := func(group string, result Fetched) {
		mu.Lock()
		defer mu.Unlock()
		out[group] = result
	}
	var brokers sync.WaitGroup
	for broker, groups := range c.locate(ctx, "Describe", names, func(group string, err error) {
		store(group, Fetched{Err: err})
	}) {
		brokers.Go(func() { c.fetchFrom(ctx, broker, groups, stable, store) })
	}
	brokers.Wait()
	return out
}

func (c *Client) fetchFrom(ctx context.Context, broker int32, groups []string, stable stableIn, store func(string, Fetched)) {
	const firstBatchedVersion = 8
	conn, err := c.acquire(ctx, broker)
	if err != nil {
		for _, group := range groups {
			store(group, Fetched{Err: c.groupError("Describe", group, err)})
		}
		return
	}
	defer c.release(broker, conn)

	size := groupsPerFetch
	if conn.MaxVersion(kmsg.OffsetFetch.Int16()) < firstBatchedVersion {
		size = 1
	}
	var requests errgroup.Group
	requests.SetLimit(maxInFlight)
	for chunk := range slices.Chunk(groups, size) {
		requests.Go(func() error {
			for group, result := range c.fetch(ctx, conn, chunk, stable) {
				_ = c.observe(ctx, broker, result.Err)
				store(group, result)
			}
			return nil
		})
	}
	_ = requests.Wait() // errors are stored per group
}

// fetch reads the offsets of some groups from their coordinator. It returns an entry for each group.
func (c *Client) fetch(ctx context.Context, conn *wire.Conn, groups []string, stable stableIn) map[string]Fetched {
	results, err := sendFetch(ctx, conn, groups, stable)
	out := make(map[string]Fetched, len(groups))
	for _, group := range groups {
		result, found := results[group]
		if !found {
			result.Err = cmp.Or[error](err, kerr.UnknownServerError)
		}
		result.Err = c.groupError("Describe", group, result.Err)
		out[group] = result
	}
	return out
}

// sendFetch sends one OffsetFetch request.
func sendFetch(ctx context.Context, conn *wire.Conn, groups []string, stable stableIn) (map[string]Fetched, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group = groups[0]
	req.RequireStable = stable != nil
	for _, group := range groups {
		g := kmsg.NewOffsetFetchRequestGroup()
		g.Group = group
		for _, p := range slices.SortedFunc(slices.Values(stable[group]), route.Partition.Compare) {
			if len(g.Topics) == 0 || g.Topics[len(g.Topics)-1].Topic != p.Topic {
				g.Topics = append(g.Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: p.Topic})
			}
			topic := &g.Topics[len(g.Topics)-1]
			topic.Partitions = append(topic.Partitions, p.Partition)
		}
		req.Groups = append(req.Groups, g)
	}
	for _, t := range req.Groups[0].Topics { // for a version without batching
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: t.Topic, Partitions: t.Partitions})
	}

	resp, err := call[*kmsg.OffsetFetchResponse](ctx, conn, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 { // convert the response of a version without batching
		g := kmsg.OffsetFetchResponseGroup{Group: req.Group, ErrorCode: resp.ErrorCode}
		for _, t := range resp.Topics {
			topic := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				topic.Partitions = append(topic.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition(p))
			}
			g.Topics = append(g.Topics, topic)
		}
		resp.Groups = append(resp.Groups, g)
	}

	results := make(map[string]Fetched, len(groups))
	for i := range resp.Groups {
		results[resp.Groups[i].Group] = fetched(&resp.Groups[i], stable != nil)
	}
	return results, nil
}

// fetched converts the response for a group. named is true if the request has named the partitions.
func fetched(g *kmsg.OffsetFetchResponseGroup, named bool) Fetched {
	if g.ErrorCode != 0 && g.ErrorCode != kerr.GroupIDNotFound.Code {
		return Fetched{Err: kerr.ErrorForCode(g.ErrorCode)}
	}
	count := 0
	for _, t := range g.Topics {
		count += len(t.Partitions)
	}
	result := Fetched{Offsets: make(Offsets, count)}
	for _, t := range g.Topics {
		for _, p := range t.Partitions {
			partition := route.Partition{Topic: t.Topic, Partition: p.Partition}
			hidden := p.ErrorCode == kerr.TopicAuthorizationFailed.Code || p.ErrorCode == kerr.UnknownTopicOrPartition.Code
			switch {
			case p.ErrorCode == kerr.UnstableOffsetCommit.Code && named:
				result.Pending = append(result.Pending, partition)
			case hidden && named: // the response for all partitions omits such a topic too
			case p.ErrorCode != 0: // an omitted offset would look like a deleted one
				return Fetched{Err: kerr.ErrorForCode(p.ErrorCode)}
			case p.Offset >= 0:
				committed := Committed{Offset: route.Offset(p.Offset)}
				if p.Metadata != nil {
					committed.Metadata = *p.Metadata
				}
				result.Offsets[partition] = committed
			}
		}
	}
	return result
}

// ErrActive means that the coordinator rejected a commit because the group has members.
var ErrActive = errors.New("the group has members")

// Failures holds the errors of the partitions whose offsets were not committed.
type Failures map[route.Partition]error

// Commit uses commitConnections connections in total, and at least minCommitConnections for each coordinator. A broker
// processes one request of a connection at a time, and a commit waits several milliseconds for the coordinator's
// batching and replication.
const commitConnections, minCommitConnections = 48, 8

// Commit commits offsets without joining the groups, and returns the failures by group. A coordinator accepts such a
// commit only while the group has no members; otherwise the error is ErrActive. No leader epoch is committed.
func (c *Client) Commit(ctx context.Context, commits map[string]Offsets) map[string]Failures {
	return c.commitAll(ctx, commits, commitRequests)
}

// CommitLasting is like Commit, but the offsets do not expire, whatever offsets.retention.minutes and the state of the group
// are. The next ordinary commit in a partition expires as usual. route.NoOffset removes the group's offset at once, and the
// coordinator deletes a group without offsets at its next cleanup.
//
// This uses the retention time of OffsetCommit versions 2 to 4, which Kafka 4 still applies. Other brokers may ignore it.
func (c *Client) CommitLasting(ctx context.Context, commits map[string]Offsets) map[string]Failures {
	return c.commitAll(ctx, commits, lastingRequests)
}

// lastingRetention is the retention time of an offset that must not expire. A shorter one would be worse than none: it also
// applies when the group stops for a moment, years later, and has not committed in an idle partition since.
const lastingRetention = 100 * 365 * 24 * time.Hour

// lastingRequests is commitRequests for CommitLasting.
func lastingRequests(group string, offsets Offsets) (requests []*kmsg.OffsetCommitRequest) {
	kept := Offsets{}
	removed := Offsets{}
	for p, committed := range offsets {
		if committed.Offset < 0 {
			removed[p] = committed
		} else {
			kept[p] = committed
		}
	}

	add := func(offsets Offsets, retention time.Duration) {
		for _, req := range commitRequests(group, offsets) {
			req.RetentionTimeMillis = retention.Milliseconds()
			requests = append(requests, req)
		}
	}
	add(kept, lastingRetention)
	add(removed, time.Millisecond)
	return requests
}

func (c *Client) commitAll(
	ctx context.Context, commits map[string]Offsets, requests func(string, Offsets) []*kmsg.OffsetCommitRequest,
) map[string]Failures {
	out := map[string]Failures{}
	var mu sync.Mutex
	store := func(group string, failures Failures) {
		mu.Lock()
		defer mu.Unlock()
		if len(failures) > 0 {
			out[group] = failures
		}
	}

	fail := func(group string, err error) { store(group, failAll(commits[group], err)) }
	var senders sync.WaitGroup
	byBroker := c.locate(ctx, "Read", slices.Collect(maps.Keys(commits)), fail)
	for broker, groups := range byBroker {
		connections := max(minCommitConnections, commitConnections/len(byBroker))
		for share := range slices.Chunk(groups, (len(groups)+connections-1)/connections) {
			senders.Go(func() {
				conn, err := c.acquire(ctx, broker)
				defer c.release(broker, conn)
				for _, group := range share {
					var failures Failures
					if err == nil {
						failures, err = c.commit(ctx, conn, group, requests(group, commits[group]))
					}
					if err != nil { // the connection has failed, so the remaining groups fail too
						failures = failAll(commits[group], c.groupError("Read", group, c.observe(ctx, broker, err)))
					}
					store(group, failures)
				}
			})
		}
	}
	senders.Wait()
	return out
}

func failAll(offsets Offsets, err error) Failures {
	failures := make(Failures, len(offsets))
	for p := range offsets {
		failures[p] = err
	}
	return failures
}

// commit commits the offsets of one group. It returns an error if the connection fails.
func (c *Client) commit(
	ctx context.Context, conn *wire.Conn, group string, requests []*kmsg.OffsetCommitRequest,
) (Failures, error) {
	failures := Failures{}
	for _, req := range requests {
		resp, err := call[*kmsg.OffsetCommitResponse](ctx, conn, req)
		if err != nil {
			return nil, err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					failures[route.Partition{
						Topic:     t.Topic,
						Partition: p.Partition,
					}] = c.commitError(group, t.Topic, p.ErrorCode)
				}
			}
		}
	}
	return failures, nil
}

func (c *Client) commitError(group, topic string, code int16) error {
	err := kerr.ErrorForCode(code)
	switch code {
	case kerr.UnknownMemberID.Code, kerr.IllegalGeneration.Code, kerr.RebalanceInProgress.Code,
		kerr.StaleMemberEpoch.Code:
		return fmt.Errorf("%w: %w", ErrActive, err)
	case kerr.TopicAuthorizationFailed.Code:
		return c.wire.Denied(cluster.TopicACL("Read", topic), err)
	}
	return c.groupError("Read", group, err)
}

// maxCommitBytes limits the size of one OffsetCommit request. The coordinator writes a commit as one record batch, and
// rejects it if the batch exceeds the maximum message size.
const maxCommitBytes = 256 << 10

// commitRequests splits the offsets of a group into requests.
func commitRequests(group string, offsets Offsets) (requests []*kmsg.OffsetCommitRequest) {
	const overhead = 100 // approximate bytes that the broker adds per offset
	var req *kmsg.OffsetCommitRequest
	remaining := 0
	for _, partition := range slices.SortedFunc(maps.Keys(offsets), route.Partition.Compare) {
		size := len(group) + len(partition.Topic) + len(offsets[partition].Metadata) + overhead
		if size > remaining {
			req = kmsg.NewPtrOffsetCommitRequest()
			remaining = maxCommitBytes
			req.Group = group
			requests = append(requests, req)
		}

		remaining -= size
		if len(req.Topics) == 0 || req.Topics[len(req.Topics)-1].Topic != partition.Topic {
			req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: partition.Topic})
		}
		// The leader epoch keeps its default of -1. With an epoch of the source cluster, a consumer would report log
		// truncation, or wait for metadata with that epoch (KIP-320).
		one := kmsg.NewOffsetCommitRequestTopicPartition()
		one.Partition = partition.Partition
		one.Offset = int64(offsets[partition].Offset)
		one.Metadata = new(offsets[partition].Metadata)
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, one)
	}
	return requests
}
