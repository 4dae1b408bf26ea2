package admin

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

// listAbsentReplica makes the list of all topics show a replica on a broker that is down.
func listAbsentReplica(fake *kfake.Cluster, absent int32) {
	var brokers []kmsg.MetadataResponseBroker
	for id, addr := range fake.ListenAddrs() {
		host, port, _ := net.SplitHostPort(addr)
		number, _ := strconv.Atoi(port)
		brokers = append(brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: host, Port: int32(number)})
	}
	fake.ControlKey(int16(kmsg.Metadata), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		if req, ok := request.(*kmsg.MetadataRequest); !ok || req.Topics != nil {
			return nil, nil, false
		}
		partitions := []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{0, 1, absent}, ISR: []int32{0, 1}}}
		topics := []kmsg.MetadataResponseTopic{{Topic: new("orders"), Partitions: partitions}}
		return &kmsg.MetadataResponse{Version: request.GetVersion(), Brokers: brokers, ControllerID: 1, Topics: topics}, nil, true
	})
}

// Like a controller in the ZooKeeper mode, kfake rejects a replication factor above the number of live brokers.
func TestBrokerThatIsDownGetsItsReplicas(t *testing.T) {
	t.Parallel()
	fake, client := newCluster(t, nil)
	listAbsentReplica(fake, 7)
	assignments := make(chan []kmsg.CreateTopicsRequestTopicReplicaAssignment, 1)
	fake.ControlKey(int16(kmsg.CreateTopics), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		req, ok := request.(*kmsg.CreateTopicsRequest)
		if !ok || len(req.Topics[0].ReplicaAssignment) == 0 {
			return nil, nil, false
		}
		if !req.ValidateOnly {
			assignments <- req.Topics[0].ReplicaAssignment
		}
		return &kmsg.CreateTopicsResponse{Version: req.Version, Topics: []kmsg.CreateTopicsResponseTopic{{Topic: req.Topics[0].Topic}}}, nil, true
	})

	fitted, failed := client.FitReplicas(t.Context(), map[string]int16{"payments": 5})
	require.Empty(t, failed)
	require.EqualValues(t, 3, fitted["payments"])
	err := client.CreateTopic(t.Context(), TopicSpec{Name: "payments", Partitions: 3, ReplicationFactor: 4})
	require.Equal(t, errclass.Invalid, errclass.Of(err))

	require.NoError(t, client.CreateTopic(t.Context(), TopicSpec{Name: "payments", Partitions: 3, ReplicationFactor: 3}))
	var leaders []int32
	for _, partition := range <-assignments {
		require.ElementsMatch(t, []int32{0, 1, 7}, partition.Replicas)
		leaders = append(leaders, partition.Replicas[0])
	}
	require.ElementsMatch(t, []int32{0, 1, 7}, leaders)
}

func TestDefaultReplicasAreThoseOfTheController(t *testing.T) {
	t.Parallel()
	fake, client := newCluster(t, nil)
	broker := map[string]string{"default.replication.factor": "1"}
	require.EqualValues(t, 2, client.DefaultReplicas(t.Context(), "payments", broker))
	require.Nil(t, fake.TopicInfo("payments"))
	require.EqualValues(t, 1, client.DefaultReplicas(t.Context(), "orders", broker), "the response has no number")
}
