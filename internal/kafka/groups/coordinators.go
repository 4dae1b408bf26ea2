package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// A broker responds to ListGroups and ListTransactions with the contents of those partitions of __consumer_offsets or
// __transaction_state that it has loaded. The response does not name the partitions. After a broker has died, all other
// brokers therefore respond without an error, although none of them has the groups of that broker yet. Metadata does not
// show the end of that period, because it names a new leader before that leader has begun to load the partition.
//
// Only a request for a name reveals it, with NOT_COORDINATOR. This file therefore describes one unused name of each
// partition, which is called a sample. A listing is complete if every broker has responded, every partition had a leader,
// every sample had a coordinator, and no leader has changed in the meantime.

const (
	// samplePrefix is covered by the ACL for the lineage records. If a broker denies the samples, only Metadata decides.
	samplePrefix = "__causeway.sample."
	// defaultPartitions is the default partition count of both topics. ACLs and hosted services can hide the actual count.
	defaultPartitions = 50
	// sampleInterval is how long the samples are not repeated while the leaders stay the same. They appear in the error
	// metrics of the brokers, and group sync lists the groups every few seconds.
	sampleInterval = time.Minute
)

// coordinatorType describes the group coordinators or the transaction coordinators.
type coordinatorType struct {
	topic   string
	listing string // what the coordinators list, for error messages
	// describe returns a broker's error code for each name.
	describe func(ctx context.Context, conn *wire.Conn, names []string) (map[string]int16, error)
}

func groupCoordinators() coordinatorType {
	describe := func(ctx context.Context, conn *wire.Conn, names []string) (map[string]int16, error) {
		resp, err := call[*kmsg.DescribeGroupsResponse](ctx, conn, &kmsg.DescribeGroupsRequest{Groups: names})
		if err != nil {
			return nil, err
		}
		codes := map[string]int16{}
		for i := range resp.Groups {
			codes[resp.Groups[i].Group] = resp.Groups[i].ErrorCode
		}
		return codes, nil
	}
	return coordinatorType{topic: "__consumer_offsets", listing: "groups", describe: describe}
}

func transactionCoordinators() coordinatorType {
	describe := func(ctx context.Context, conn *wire.Conn, names []string) (map[string]int16, error) {
		req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: names}
		resp, err := call[*kmsg.DescribeTransactionsResponse](ctx, conn, req)
		if err != nil {
			return nil, err
		}
		codes := map[string]int16{}
		for i := range resp.TransactionStates {
			codes[resp.TransactionStates[i].TransactionalID] = resp.TransactionStates[i].ErrorCode
		}
		return codes, nil
	}
	return coordinatorType{topic: "__transaction_state", listing: "transactions", describe: describe}
}

// placement is what Metadata shows of the coordinators of one type.
type placement struct {
	clusterID  string
	brokers    []int32
	partitions []wire.PartitionMetadata // empty if the topic does not exist yet, or is hidden
	denied     bool                     // the principal may not describe the topic
	read       time.Time
}

func (p *placement) equal(other *placement) bool {
	sameLeader := func(a, b wire.PartitionMetadata) bool { return a.Leader == b.Leader && a.LeaderEpoch == b.LeaderEpoch }
	return slices.Equal(p.brokers, other.brokers) && slices.EqualFunc(p.partitions, other.partitions, sameLeader)
}

// readPlacement omits the topic if denied is true, because brokers log every request that they deny.
func (c *Client) readPlacement(ctx context.Context, topic string, denied bool) (*placement, error) {
	var topics []string
	if !denied {
		topics = append(topics, topic)
	}
	m, err := c.metadata(ctx, topics)
	if err != nil {
		return nil, err
	}
	return &placement{
		clusterID:  m.ClusterID,
		brokers:    slices.Sorted(maps.Keys(m.Brokers)),
		partitions: m.Topics[topic].Partitions,
		denied:     denied || errclass.Of(m.Topics[topic].Err) == errclass.Authorization,
		read:       time.Now(),
	}, nil
}

// askCoordinators calls list concurrently for each broker. It returns a nil error only if the responses together cover all
// groups or transactions. The ID of the cluster is also valid with an error, unless no broker is reachable.
func (c *Client) askCoordinators(
	ctx context.Context, kind coordinatorType, list func(broker int32, conn *wire.Conn) error,
) (clusterID string, err error) {
	c.mu.Lock()
	sampled := c.sampled[kind.topic]
	c.mu.Unlock()
	recent := sampled != nil && time.Since(sampled.read) < sampleInterval
	before, err := c.readPlacement(ctx, kind.topic, recent && sampled.denied)
	if err != nil {
		return "", err
	}
	var samples []string
	if !recent || !before.equal(sampled) {
		sampled = before
		samples = sampleNames(max(len(before.partitions), defaultPartitions))
	}

	coordinated, err := c.askBrokers(ctx, kind, before.brokers, samples, list)
	if err == nil {
		err = c.checkComplete(ctx, kind, before, coordinated, len(samples))
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.sampled[kind.topic] = sampled
	if err != nil {
		delete(c.sampled, kind.topic)
	}
	return before.clusterID, err
}

// askBrokers describes the samples on each broker, and then calls list. It returns how many samples have a coordinator.
func (c *Client) askBrokers(
	ctx context.Context, kind coordinatorType, brokers []int32, samples []string, list func(int32, *wire.Conn) error,
) (int, error) {
	codes := make([]map[string]int16, len(brokers))
	errs := make([]error, len(brokers))
	var requests sync.WaitGroup
	for i, broker := range brokers {
		requests.Go(func() {
			errs[i] = c.onBroker(ctx, broker, func(conn *wire.Conn) (err error) {
				if len(samples) > 0 {
					codes[i], err = kind.describe(ctx, conn, samples)
				}
				if retriable(err) {
					return err
				}
				return list(broker, conn)
			})
		})
	}
	requests.Wait()

	coordinated := 0
	for _, name := range samples {
		if slices.ContainsFunc(codes, func(of map[string]int16) bool { return !isMoving(kerr.ErrorForCode(of[name])) }) {
			coordinated++
		}
	}
	return coordinated, firstRetriable(errs...)
}

// checkComplete returns an error if a coordinator was missing although all brokers have responded. The error is
// kerr.LeaderNotAvailable for an offline partition, which can last, and kerr.CoordinatorNotAvailable during a move.
func (c *Client) checkComplete(ctx context.Context, kind coordinatorType, before *placement, coordinated, samples int) error {
	incomplete := func(why string, code error) error {
		return fmt.Errorf("%s: the list of %s is incomplete, because %s: %w", c.wire.Label(), kind.listing, why, code)
	}
	for _, p := range before.partitions {
		if !slices.Contains(before.brokers, p.Leader) {
			return incomplete(fmt.Sprintf("partition %d of %s has no leader", p.Partition, kind.topic), kerr.LeaderNotAvailable)
		}
	}
	exists := len(before.partitions) > 0 || coordinated > 0
	if exists && coordinated < samples {
		return incomplete("no broker has loaded some partitions of "+kind.topic, kerr.CoordinatorNotAvailable)
	}

	after, err := c.readPlacement(ctx, kind.topic, before.denied)
	if err == nil && !after.equal(before) {
		return incomplete("the leaders of "+kind.topic+" may have just changed", kerr.CoordinatorNotAvailable)
	}
	return err
}

// sampleNames returns one name for each partition of a coordinator's topic. Kafka derives the partition from Java's
// String.hashCode. On a broker with another function, the names are a random sample.
func sampleNames(partitions int) []string {
	names := make([]string, partitions)
	for n, found := 0, 0; found < partitions; n++ {
		name := samplePrefix + strconv.Itoa(n)
		var hash int32
		for _, char := range name {
			hash = 31*hash + char
		}
		partition := int(max(hash, -hash, 0)) % partitions
		if names[partition] == "" {
			names[partition] = name
			found++
		}
	}
	return names
}

// onBroker calls send with a connection that no other call is using.
func (c *Client) onBroker(ctx context.Context, broker int32, send func(*wire.Conn) error) error {
	conn, err := c.acquire(ctx, broker)
	if err != nil {
		return err
	}
	defer c.release(broker, conn)
	return c.observe(ctx, broker, send(conn))
}

// isMoving reports whether an error means that a coordinator is missing, moving or loading.
func isMoving(err error) bool {
	return errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable) ||
		errors.Is(err, kerr.CoordinatorLoadInProgress)
}

func retriable(err error) bool { return err != nil && !errclass.DeniedOrUnsupported(err) }

// firstRetriable is like cmp.Or, but prefers an error that a retry may fix. Many callers continue after a missing ACL, so
// that error must not hide a failed coordinator.
func firstRetriable(errs ...error) error {
	if i := slices.IndexFunc(errs, retriable); i >= 0 {
		return errs[i]
	}
	return cmp.Or(errs...)
}
