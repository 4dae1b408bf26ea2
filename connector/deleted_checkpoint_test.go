package connector_test

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"time"

	zookeeper "github.com/go-zookeeper/zk"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkoffsets"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// connectZooKeeper returns a connected ZooKeeper client.
func connectZooKeeper(t *testing.T, server string) *zookeeper.Conn {
	t.Helper()
	conn, states, err := zookeeper.Connect([]string{server}, time.Minute, zookeeper.WithLogInfo(false))
	require.NoError(t, err)
	t.Cleanup(conn.Close)
	for e := range states { // the client retries until the test times out
		if e.State == zookeeper.StateHasSession {
			break
		}
	}
	return conn
}

// If an operator deletes the checkpoint of a running partition, the worker can no longer commit, and the partition must
// halt immediately. The partition resumes when the operator stores an offset or requests a reset. Resuming must work
// even if the whole checkpoint was deleted and the target still has sequence numbers for the route's producer ID.
func TestPartitionHaltsWhenItsCheckpointIsDeleted(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	server := kafkatest.SharedZooKeeper(t).Addr()
	operator := connectZooKeeper(t, server)
	for name, tc := range map[string]struct {
		topic   string
		deleted []string // znodes to delete, relative to the consumer group's znode
		reset   bool     // the operator resets the partition instead of writing its offset
	}{
		"the partition's nodes":               {"deleted", []string{"offsets/deleted/0", "causeway/deleted/0"}, false},
		"the offset":                          {"no-offset", []string{"offsets/no-offset/0"}, false},
		"all nodes of the topic":              {"forgotten", []string{"offsets/forgotten/0", "causeway/forgotten/0", "causeway/forgotten"}, false},
		"the partition's nodes, then a reset": {"deleted-reset", []string{"offsets/deleted-reset/0", "causeway/deleted-reset/0"}, true},
		"the offset, then a reset":            {"no-offset-reset", []string{"offsets/no-offset-reset/0"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k.CreateTopic(t, tc.topic, 1, nil)
			load := func(first int) {
				kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: tc.topic, First: first, Records: 100})
			}
			_, err := operator.Create("/gone-"+tc.topic, nil, 0, zookeeper.WorldACL(zookeeper.PermAll))
			require.NoError(t, err)
			cfg := zkoffsets.DefaultConfig()
			cfg.Address, cfg.Group = server+"/gone-"+tc.topic, "g"
			store, err := zkoffsets.Open(t.Context(), cfg, hclog.NewNullLogger())
			require.NoError(t, err)
			load(0)
			c, eventLog, _ := startWith(t, k.Bootstrap(), k.Bootstrap(), store, nil)
			part := route.Partition{Topic: tc.topic}
			c.Assignment.Add(part)
			testkit.AwaitTrue(t, func() bool { return stateOf(c, part).Committed == 100 })

			group := "/gone-" + tc.topic + "/consumers/g/"
			for _, node := range tc.deleted {
				require.NoError(t, operator.Delete(group+node, -1))
			}
			load(100)
			awaitState(t, c, part, status.StateHalted)
			require.Contains(t, stateOf(c, part).Reason, offsets.ErrMissing.Error())
			testkit.AwaitTrue(t, func() bool { return slices.Contains(eventTypes(eventLog, part), events.CheckpointMissing) })

			ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
			defer cancel()
			if tc.reset {
				require.NoError(t, c.Commands.Reset(ctx, part, connector.Reset{To: offsetSpec(t, "target")}))
			} else {
				ends, err := kadm.NewClient(k.Client(t)).ListEndOffsets(t.Context(), tc.topic+"-copy") // the operator looks up how much was copied
				require.NoError(t, err)
				end, ok := ends.Lookup(tc.topic+"-copy", 0)
				require.True(t, ok)
				_, err = operator.Create(group+"offsets/"+tc.topic+"/0", strconv.AppendInt(nil, end.Offset, 10), 0, zookeeper.WorldACL(zookeeper.PermAll))
				require.NoError(t, err)
			}
			load(200)
			caughtUp(t, c, tc.topic)
			equal(t, k, tc.topic)
		})
	}
}

// A topic is removed from the route together with its stored state, and is later added again with other records. It
// must not reuse its old producer ID and epoch: the target would reject its batches, or drop one as a duplicate.
func TestRemovedTopicIsCopiedWhenAddedAgain(t *testing.T) {
	t.Parallel()
	k := kafkatest.Shared(t, kafkatest.Kafka3)
	server := kafkatest.SharedZooKeeper(t).Addr()
	const topic, records = "back-again", 100
	admin := kadm.NewClient(k.Client(t))
	operator := connectZooKeeper(t, server)
	_, err := operator.Create("/"+topic, nil, 0, zookeeper.WorldACL(zookeeper.PermAll))
	require.NoError(t, err)
	cfg := zkoffsets.DefaultConfig()
	cfg.Address, cfg.Group = server+"/"+topic, "g"
	copied := func(first int) {
		testkit.AwaitTrue(t, func() bool { // creating the topic fails while the brokers are still deleting the old one
			made, err := admin.CreateTopic(t.Context(), 1, 1, nil, topic)
			return err == nil && made.Err == nil
		})
		kafkatest.Load(t, k.Bootstrap(), kafkatest.LoadOptions{Topic: topic, First: first, Records: records})
		store, err := zkoffsets.Open(t.Context(), cfg, hclog.NewNullLogger())
		require.NoError(t, err)
		c, stop := startOn(t, k.Bootstrap(), k.Bootstrap(), store, nil)
		part := route.Partition{Topic: topic}
		c.Assignment.Add(part)
		if first > 0 { // the target has records of this route, so the operator has to decide where to start
			awaitState(t, c, part, status.StateHalted)
			require.NoError(t, c.Commands.Reset(t.Context(), part, connector.Reset{To: offsetSpec(t, "earliest")}))
		}
		caughtUp(t, c, topic)
		stop()
	}
	copied(0)
	_, err = admin.DeleteTopics(t.Context(), topic)
	require.NoError(t, err)
	for _, node := range []string{"offsets/" + topic + "/0", "causeway/" + topic + "/0", "causeway/" + topic} {
		require.NoError(t, operator.Delete("/"+topic+"/consumers/g/"+node, -1))
	}
	copied(records)
	values := map[string]bool{}
	for _, r := range read(t, k.Bootstrap(), topic+"-copy", 2*records) {
		values[string(r.Value)] = true
	}
	require.Len(t, values, 2*records, "the records of the old and the new topic")
}
