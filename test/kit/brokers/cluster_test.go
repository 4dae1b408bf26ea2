package brokers_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

func TestMain(m *testing.M) { simulation.Main(m) }

const (
	topic = "orders"
	group = "billing"
)

var addresses = [brokers.Count]string{"127.0.1.1:9092", "127.0.1.1:9093", "127.0.1.1:9094"}

// fixture is a cluster with a topic that has three partitions and three replicas.
type fixture struct {
	*brokers.Cluster

	t       *testing.T
	network *simulation.Network
	client  *kgo.Client
	admin   *kadm.Client
}

func start(t *testing.T, combinedQuorum bool) *fixture {
	t.Helper()
	private := simulation.NewNetwork()
	listen := func(_, _ string) (net.Listener, error) { return private.Listen(simulation.Apps, addresses[0]), nil }
	backend, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen))
	require.NoError(t, err)
	t.Cleanup(backend.Close)

	f := &fixture{t: t, network: simulation.NewNetwork()}
	f.Cluster = brokers.Start(brokers.Config{
		Network: f.network, Host: "a", Addresses: addresses, CombinedQuorum: combinedQuorum,
		Dial: func() (net.Conn, error) {
			return private.Dial(simulation.Apps, addresses[0], func(*simulation.Conn) {})
		},
		Elected: func(topic string, partition int32) { _ = backend.MoveTopicPartition(topic, partition, 0) },
	})
	t.Cleanup(f.Close)
	f.client = f.newClient("client")
	f.admin = kadm.NewClient(f.client)
	_, err = f.admin.CreateTopic(t.Context(), 3, 3, nil, topic)
	require.NoError(t, err)
	require.NoError(t, f.produce(f.client))
	return f
}

func (f *fixture) newClient(host string, options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(addresses[:]...), kgo.Dialer(f.network.Host(host).Dial),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	require.NoError(f.t, err)
	f.t.Cleanup(client.Close)
	return client
}

// produce writes a record to each partition.
func (f *fixture) produce(client *kgo.Client) error {
	records := []*kgo.Record{{Topic: topic, Partition: 0}, {Topic: topic, Partition: 1}, {Topic: topic, Partition: 2}}
	return client.ProduceSync(f.t.Context(), records...).FirstErr()
}

// ask sends a request to one broker, without retries.
func (f *fixture) ask(broker int32, request kmsg.Request) kmsg.Response {
	response, err := f.client.Broker(int(broker)).Request(f.t.Context(), request)
	require.NoError(f.t, err)
	return response
}

func (f *fixture) metadata(broker int32) *kmsg.MetadataResponse {
	return f.ask(broker, kmsg.NewPtrMetadataRequest()).(*kmsg.MetadataResponse)
}

// writeError returns the error for a write with acks=all that the brokers do not pass to the backend.
func (f *fixture) writeError(broker int32) error {
	request := kmsg.NewPtrProduceRequest()
	request.Topics = []kmsg.ProduceRequestTopic{
		{Topic: topic, TopicID: f.metadata(broker).Topics[0].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 0}}},
	}
	return kerr.ErrorForCode(f.ask(broker, request).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

func TestClientsOutlastTheLossOfEachBroker(t *testing.T) {
	faults := map[string]func(*brokers.Cluster, int32){
		"kill": (*brokers.Cluster).Kill, "freeze": (*brokers.Cluster).Freeze, "stop": (*brokers.Cluster).Stop,
	}
	for name, lose := range faults {
		t.Run(name, func(t *testing.T) {
			simulation.Test(t, func(t *testing.T) {
				f := start(t, false)
				consumer := f.newClient("client", kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group))
				for broker := range int32(brokers.Count) {
					lost := time.Now()
					lose(f.Cluster, broker)
					require.NoError(t, f.produce(f.client))
					require.Equal(t, name != "stop", time.Since(lost) >= brokers.SessionTimeout, "writes wait for the ISR")
					require.Len(t, f.metadata((broker + 1) % brokers.Count).Topics[0].Partitions[0].ISR, 2)
					f.Restore(broker)
				}

				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				consumed := 0
				for consumed < 12 && ctx.Err() == nil {
					consumed += consumer.PollFetches(ctx).NumRecords()
				}
				require.Equal(t, 12, consumed)
				require.NoError(t, consumer.CommitUncommittedOffsets(ctx))
			})
		})
	}
}

func TestGroupOfALostCoordinatorIsMissingUntilItIsLoaded(t *testing.T) {
	simulation.Test(t, func(t *testing.T) {
		f := start(t, false)
		f.newClient("client", kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group), kgo.SessionTimeout(10*time.Second)).PollFetches(t.Context())
		lost := f.Coordinator(group)
		next := (lost + 1) % brokers.Count
		list := func() *kmsg.ListGroupsResponse {
			return f.ask(next, kmsg.NewPtrListGroupsRequest()).(*kmsg.ListGroupsResponse)
		}
		describe := func() kmsg.DescribeGroupsResponseGroup {
			return f.ask(next, &kmsg.DescribeGroupsRequest{Groups: []string{group}}).(*kmsg.DescribeGroupsResponse).Groups[0]
		}

		f.Kill(lost)
		require.Equal(t, kerr.NotCoordinator.Code, describe().ErrorCode)

		time.Sleep(brokers.SessionTimeout + time.Millisecond)
		require.Equal(t, kerr.CoordinatorLoadInProgress.Code, describe().ErrorCode)
		require.Zero(t, list().ErrorCode)
		require.Empty(t, list().Groups)

		time.Sleep(brokers.LoadTime)
		require.Len(t, list().Groups, 1)
		require.Len(t, describe().Members, 1)
	})
}

func TestOneBrokerOfThreeRejectsWrites(t *testing.T) {
	simulation.Test(t, func(t *testing.T) {
		f := start(t, false)
		require.ErrorIs(t, f.writeError(f.Leader(topic, 1)), kerr.NotLeaderForPartition)

		f.Stop(1)
		f.Stop(2)
		time.Sleep(brokers.LoadTime)

		require.ErrorIs(t, f.writeError(0), kerr.NotEnoughReplicas)
		created := f.ask(0, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 2}}})
		require.Equal(t, kerr.InvalidReplicationFactor.Code, created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
		initialized := f.ask(0, &kmsg.InitProducerIDRequest{TransactionalID: new("payments")})
		require.Equal(t, kerr.CoordinatorNotAvailable.Code, initialized.(*kmsg.InitProducerIDResponse).ErrorCode)
		require.NoError(t, f.produce(f.newClient(simulation.Apps)), "no fault affects this host")
	})
}

func TestMetadataStaysStaleWithoutAQuorum(t *testing.T) {
	simulation.Test(t, func(t *testing.T) {
		f := start(t, true)
		survivor := f.Leader(topic, 0)

		f.Freeze(f.Leader(topic, 1))
		f.Freeze(f.Leader(topic, 2))
		time.Sleep(10 * brokers.SessionTimeout)

		require.Len(t, f.metadata(survivor).Brokers, brokers.Count)
		require.ErrorIs(t, f.writeError(survivor), kerr.RequestTimedOut)
	})
}
