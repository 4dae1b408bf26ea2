package gateway

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// switchFixture is a gateway between two clusters with the topic t. The test acts as the leader, and nothing is mirrored.
type switchFixture struct {
	*fixture

	t        *testing.T
	clusters [2]*kfake.Cluster
	direct   [2]*kgo.Client

	directive atomic.Pointer[clientswitch.Directive]
	latest    atomic.Pointer[clientswitch.Report]
	survey    atomic.Pointer[clientswitch.Survey]
	down      atomic.Bool
}

func newSwitch(t *testing.T, opts ...kfake.Opt) *switchFixture {
	t.Helper()
	s := &switchFixture{t: t}
	for i := range s.clusters {
		s.clusters[i] = fake(t, append(opts, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"), kfake.ClusterID(strconv.Itoa(i)),
			kfake.BrokerConfigs(map[string]string{"group.consumer.heartbeat.interval.ms": "100"}))...)
		cl := kfaketest.NewClient(t, s.clusters[i])
		s.direct[i] = cl
	}
	s.directive.Store(&clientswitch.Directive{Route: "r", Active: clientswitch.Cluster{Name: "a", ID: "0"}, Standby: clientswitch.Cluster{Name: "b", ID: "1"}})
	return s
}

func (s *switchFixture) start(state kv.Store, adapt func(*Follow)) *switchFixture {
	s.latest.Store(&clientswitch.Report{})
	s.fixture = startWith(s.t, s.clusters[0].ListenAddrs(), 1, func(c *Config) {
		c.Follow.Target.Bootstrap, c.Follow.LateWriteWindow = s.clusters[1].ListenAddrs(), 0
		c.Follow.ConfirmTimeout = time.Hour
		if adapt != nil {
			adapt(&c.Follow)
		}
	}, Deps{Report: s.report, State: state})
	return s
}

func (s *switchFixture) report(ctx context.Context, _ string, r *clientswitch.Report) (*clientswitch.Directive, error) {
	s.latest.Store(r)
	if r.Survey != nil {
		s.survey.Store(r.Survey)
	}
	for began := time.Now(); !s.down.Load() && backoff.Sleep(ctx, time.Millisecond); {
		d := *s.directive.Load()
		if r.Leaving || r.Applied == nil || *r.Applied != d.Version || r.SurveyID != d.SurveyID || time.Since(began) > r.Timeout() {
			return &d, nil
		}
	}
	return nil, errors.New("unavailable")
}

// change changes the directive, and waits until the gateway has applied it.
func (s *switchFixture) change(change func(*clientswitch.Directive)) {
	d := *s.directive.Load()
	d.Revision++
	change(&d)
	s.directive.Store(&d)
	testkit.AwaitTrue(s.t, func() bool { r := s.latest.Load(); return r.Applied != nil && *r.Applied == d.Version })
}

func (s *switchFixture) hold(phase clientswitch.Phase, finishing ...clientswitch.Producer) {
	s.change(func(d *clientswitch.Directive) {
		d.Hold = &clientswitch.Hold{Plan: "p", Phase: phase, Finishing: finishing}
	})
}

func (s *switchFixture) resume() { s.change(func(d *clientswitch.Directive) { d.Hold = nil }) }

func (s *switchFixture) confirmed() bool { return s.latest.Load().Confirmed }

func (s *switchFixture) holdsRequest() bool { return s.follower.held.Pending() > 0 }

func (s *switchFixture) switchOver(sequences ...clientswitch.Sequence) {
	s.change(func(d *clientswitch.Directive) {
		d.Generation, d.OnTarget, d.Active, d.Standby, d.Hold = d.Generation+1, !d.OnTarget, d.Standby, d.Active, nil
		to := int(d.Generation % 2)
		d.Switch = &clientswitch.Switch{At: time.Now(), EpochShift: 1000 * d.Generation, Topics: map[string]clientswitch.MovedTopic{"t": {
			PublicID: s.clusters[0].TopicInfo("t").TopicID, ID: s.clusters[to].TopicInfo("t").TopicID,
			Offsets: []route.Offset{route.Offset(s.end(to))}, Sequences: sequences,
		}}}
	})
}

func (s *switchFixture) end(cluster int) int {
	return int(s.clusters[cluster].PartitionInfo("t", 0).HighWatermark)
}

func (s *switchFixture) write(cluster, n int) {
	for range n {
		require.NoError(s.t, s.direct[cluster].ProduceSync(s.t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	}
}

// poll returns the next n records.
func (s *switchFixture) poll(cl *kgo.Client, n int) (records []*kgo.Record) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), testkit.Timeout)
	defer cancel()
	for len(records) < n {
		records = append(records, cl.PollRecords(ctx, n-len(records)).Records()...)
		require.NoError(s.t, ctx.Err())
	}
	return records
}

func produceOf(version int16, producer int64, sequence int32) *kmsg.ProduceRequest {
	return &kmsg.ProduceRequest{Version: version, Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{
		{Records: encodeBatch(kmsg.RecordBatch{ProducerID: producer, FirstSequence: sequence}, 1)},
	}}}}
}

// begin sends a request, and returns a function that reads its response. The result is nil if the connection was closed.
func begin[R kmsg.Response](t *testing.T, conn net.Conn, req kmsg.Request) func() R {
	t.Helper()
	a, frame := ownRequest(req, 9)
	require.NoError(t, conn.SetDeadline(time.Now().Add(testkit.Timeout)))
	_, err := conn.Write(frame)
	require.NoError(t, err)
	return func() (resp R) {
		frame := make([]byte, 4)
		if _, err := io.ReadFull(conn, frame); err != nil {
			require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
			return resp
		}
		frame = make([]byte, 4+binary.BigEndian.Uint32(frame))
		_, err := io.ReadFull(conn, frame[4:])
		require.NoError(t, err)
		decoded, _, err := a.decodeWithin(frame, unlimited)
		require.NoError(t, err)
		return decoded.(R)
	}
}

// send pipelines one batch for each sequence number, and returns a function that reads the error codes.
func (s *switchFixture) send(conn net.Conn, producer int64, sequences ...int32) func() []int16 {
	var pending []func() *kmsg.ProduceResponse
	for _, sequence := range sequences {
		pending = append(pending, begin[*kmsg.ProduceResponse](s.t, conn, produceOf(8, producer, sequence)))
	}
	return func() (codes []int16) {
		for _, read := range pending {
			if resp := read(); resp != nil {
				require.Zero(s.t, resp.Topics[0].Partitions[0].Partition)
				codes = append(codes, resp.Topics[0].Partitions[0].ErrorCode)
			}
		}
		return codes
	}
}

func TestCollidingProducerIDsLoseNothingInAnyGeneration(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	next := map[int64]int32{}
	for generation := range 5 {
		// Each cluster issues the ID 0, and later the ID 1.
		s.clusters[generation%2].ControlKey(int16(kmsg.InitProducerID), func(req kmsg.Request) (kmsg.Response, error, bool) {
			return &kmsg.InitProducerIDResponse{Version: req.GetVersion(), ProducerID: int64(generation / 2)}, nil, true
		})
		conn, before := s.connect(t), s.end(generation%2)
		id := begin[*kmsg.InitProducerIDResponse](t, conn, &kmsg.InitProducerIDRequest{})().ProducerID
		require.Equal(t, []int16{0, 0}, s.send(conn, id, 0, 1)())
		for old := range next {
			if s.send(conn, old, next[old])()[0] != 0 { // see firstBatches.check
				require.Equal(t, []int16{0}, s.send(conn, old, next[old])())
			}
			next[old]++
		}
		next[id] = 2
		require.Equal(t, before+2+generation, s.end(generation%2))
		s.switchOver()
	}
}

func TestRetriedBatchesAreNotStoredAgain(t *testing.T) {
	t.Parallel()
	for _, last := range []int32{11, 0} { // the second retry wraps around
		s := newSwitch(t).start(nil, nil)
		s.write(1, 1)
		s.switchOver(clientswitch.Sequence{ID: 5, Last: last})
		require.Equal(t, []int16{0, 0, 0}, s.send(s.connect(t), 5, (last-1)&(1<<31-1), last, last+1)())
		require.Equal(t, 2, s.end(1))
		require.Equal(t, []int16{0}, s.send(s.connect(t), 6, last)())
		require.Equal(t, 3, s.end(1))
	}
}

func TestBatchDoesNotOvertakeAFailedFirstBatch(t *testing.T) {
	t.Parallel()
	for _, producer := range []int64{5, 6} { // the switch has no sequence number of the second producer
		s, code := newSwitch(t).start(nil, nil), kerr.NotEnoughReplicas.Code
		s.write(1, 1)
		s.switchOver(clientswitch.Sequence{ID: 5, Last: 9})
		s.clusters[1].ControlKey(keyProduce, func(req kmsg.Request) (kmsg.Response, error, bool) {
			return &kmsg.ProduceResponse{Version: req.GetVersion(), Topics: []kmsg.ProduceResponseTopic{
				{Topic: "t", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: code}}},
			}}, nil, true
		})
		conn := s.connect(t)
		require.Equal(t, slices.Repeat([]int16{code}, 5), s.send(conn, producer, 10, 11, 12, 13, 14)())
		require.Equal(t, make([]int16, 5), s.send(conn, producer, 10, 11, 12, 13, 14)())
		require.Equal(t, 6, s.end(1))
	}
}

func TestBatchDoesNotOvertakeABatchOfAnotherConnection(t *testing.T) {
	t.Parallel()
	for _, retry := range [][]int32{{10, 11, 12}, {11, 12}} { // batch 10 was lost, or has passed another gateway
		s, code := newSwitch(t).start(nil, nil), kerr.NotEnoughReplicas.Code
		s.write(1, 1)
		s.switchOver(clientswitch.Sequence{ID: 5, Last: 9})
		conn := s.connect(t)
		require.Equal(t, []int16{code, code}, s.send(conn, 5, 11, 12)())
		require.Equal(t, make([]int16, len(retry)), s.send(conn, 5, retry...)())
		require.Equal(t, []int16{0}, s.send(s.connect(t), 5, 13)())
		require.Equal(t, 2+len(retry), s.end(1))
	}
}

func TestConsumerContinuesAtItsPositionOrAtTheCutoverOffset(t *testing.T) {
	t.Parallel()
	for _, mirrored := range []int{3, 5, 7} {
		s := newSwitch(t).start(nil, nil)
		require.NoError(t, s.clusters[0].MoveTopicPartition("t", 0, 0)) // raises the leader epoch
		s.write(0, 5)
		s.write(1, mirrored)
		var paused sync.RWMutex
		cl := s.client(t, kgo.ConsumeTopics("t"), kgo.MetadataMinAge(10*time.Millisecond), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			paused.RLock()
			defer paused.RUnlock()
			return s.dial(ctx, network, address)
		}))
		last := s.poll(cl, 5)[4]
		paused.Lock()
		s.switchOver()
		s.write(1, 5) // the old position is valid again
		paused.Unlock()
		first := s.poll(cl, 1)[0]
		require.Equal(t, min(5, mirrored), int(first.Offset))
		require.Greater(t, first.LeaderEpoch, last.LeaderEpoch)

		// The cluster stores only its own leader epochs, so the client can leave the gateway.
		for record, want := range map[*kgo.Record]int32{last: -1, first: 0} {
			require.NoError(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), "g", kadm.OffsetsFromRecords(*record)))
			stored, err := kadm.NewClient(s.direct[1]).FetchOffsets(t.Context(), "g")
			require.NoError(t, err)
			require.Equal(t, want, stored["t"][0].LeaderEpoch)
		}
	}
}

func TestMembersCommitBeforeTheyAreReleased(t *testing.T) {
	t.Parallel()
	for name, protocol := range map[string]kgo.Opt{
		"eager": kgo.Balancers(kgo.RangeBalancer()), "cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()),
		"static": kgo.InstanceID("i"), "consumer": kgo.ServerSideBalancer(),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSwitch(t).start(nil, nil)
			cl := s.client(t, protocol, kgo.ConsumeTopics("t"), kgo.ConsumerGroup("g"), kgo.HeartbeatInterval(100*time.Millisecond), kgo.DisableAutoCommit(),
				kgo.MetadataMinAge(10*time.Millisecond),
				kgo.OnPartitionsRevoked(func(ctx context.Context, cl *kgo.Client, revoked map[string][]int32) {
					if len(revoked) > 0 {
						_ = cl.CommitUncommittedOffsets(ctx)
					}
				}))
			for offset := range int64(2) { // the first switch is canceled
				s.resume()
				s.write(0, 1)
				s.write(1, 1)
				require.Equal(t, offset, s.poll(cl, 1)[0].Offset)
				s.change(func(d *clientswitch.Directive) {
					d.Hold = &clientswitch.Hold{Plan: strconv.Itoa(int(offset)), Phase: clientswitch.HoldGroups}
				})
				testkit.AwaitTrue(t, func() bool { m := s.latest.Load().Members; return len(m) == 1 && m[0].Released })
				committed, err := kadm.NewClient(s.direct[0]).FetchOffsets(t.Context(), "g")
				require.NoError(t, err)
				require.Equal(t, offset+1, committed["t"][0].At)
				require.NoError(t, kadm.NewClient(s.direct[1]).CommitAllOffsets(t.Context(), "g", committed.Offsets()))
			}
			require.Equal(t, name == "consumer", s.latest.Load().Members[0].Protocol == clientswitch.ProtocolConsumer)
			s.switchOver()
			s.write(1, 1)
			require.Equal(t, int64(2), s.poll(cl, 1)[0].Offset)
			testkit.AwaitTrue(t, func() bool {
				groups, err := kadm.NewClient(s.direct[0]).ListGroups(t.Context())
				return err == nil && groups["g"].State == "Empty"
			})
		})
	}
}

func TestMemberOfAnUnknownGroupJoinsAgain(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	s.switchOver()
	s.clusters[1].ControlKey(int16(kmsg.ConsumerGroupHeartbeat), func(kmsg.Request) (kmsg.Response, error, bool) {
		return &kmsg.ConsumerGroupHeartbeatResponse{ErrorCode: kerr.GroupIDNotFound.Code}, nil, true
	})
	resp := begin[*kmsg.ConsumerGroupHeartbeatResponse](t, s.connect(t), &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 3})()
	require.Equal(t, kerr.UnknownMemberID.Code, resp.ErrorCode)
}

func TestOpenTransactionFinishesAndTheNextOneWaits(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	conn := s.connect(t)
	initialize := &kmsg.InitProducerIDRequest{TransactionalID: new("tx"), TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	id := begin[*kmsg.InitProducerIDResponse](t, conn, initialize)()
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "tx", ProducerID: id.ProducerID, Group: "g"}
	require.Zero(t, begin[*kmsg.AddOffsetsToTxnResponse](t, conn, add)().ErrorCode)

	s.hold(clientswitch.HoldTransactions)
	open := s.latest.Load().Transactions
	require.Len(t, open, 1)
	commit := begin[*kmsg.TxnOffsetCommitResponse](t, s.connect(t), &kmsg.TxnOffsetCommitRequest{TransactionalID: "tx", ProducerID: id.ProducerID, Group: "g"})
	testkit.AwaitTrue(t, s.holdsRequest)
	s.hold(clientswitch.HoldTransactions, open[0].Producer)
	require.NotNil(t, commit())
	require.Zero(t, begin[*kmsg.EndTxnResponse](t, conn, &kmsg.EndTxnRequest{TransactionalID: "tx", ProducerID: id.ProducerID, Commit: true})().ErrorCode)
	next := begin[*kmsg.AddOffsetsToTxnResponse](t, conn, add)
	testkit.AwaitTrue(t, func() bool { return s.holdsRequest() && len(s.latest.Load().Transactions) == 0 })

	s.switchOver()
	require.Nil(t, next())
	same, err := initialize.RequestWith(t.Context(), s.direct[1])
	require.NoError(t, err)
	require.Equal(t, id.ProducerID, same.ProducerID, "the IDs of the clusters must collide")
	require.NotZero(t, begin[*kmsg.AddOffsetsToTxnResponse](t, s.connect(t), add)().ErrorCode)
}

func TestHoldIsConfirmedOnlyWithoutWritesInFlight(t *testing.T) {
	t.Parallel()
	for _, forced := range []bool{false, true} {
		s := newSwitch(t).start(nil, nil)
		finishFirst := s.stall(s.connect(t), produceOf(8, 1, 0))
		s.hold(clientswitch.HoldAll)
		second := s.send(s.connect(t), 2, 0)
		testkit.AwaitTrue(t, s.holdsRequest)
		require.False(t, s.confirmed())
		if forced {
			s.change(func(d *clientswitch.Directive) {
				d.Hold = &clientswitch.Hold{Plan: "p", Phase: clientswitch.HoldAll, Forced: true}
			})
			testkit.AwaitTrue(t, s.confirmed)
		}
		require.Equal(t, forced, finishFirst() == nil)
		testkit.AwaitTrue(t, s.confirmed)
		require.LessOrEqual(t, s.end(0), 1)
		s.resume()
		require.Equal(t, []int16{0}, second())
	}
}

func TestOnlyAnEarlyPhaseIsAbandoned(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, func(f *Follow) { f.AbandonTimeout = 200 * time.Millisecond })
	s.hold(clientswitch.HoldGroups)
	s.down.Store(true)
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().Abandoned })
	s.down.Store(false)
	s.hold(clientswitch.HoldAll)
	require.Equal(t, []int16{0}, s.send(s.connect(t), 1, 0)())
	require.False(t, s.confirmed())

	s.change(func(d *clientswitch.Directive) {
		d.Hold = &clientswitch.Hold{Plan: "next", Phase: clientswitch.HoldAll}
	})
	s.down.Store(true)
	before := s.latest.Load().Number
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().Number > before+4 })
	require.True(t, s.confirmed())
}

func TestStartWithoutTheAPI(t *testing.T) {
	t.Parallel()
	state, err := bolt.Open(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { _ = state.Close() })
	s := newSwitch(t).start(state, nil)
	restart := func(with kv.Store) {
		require.NoError(t, s.finish())
		require.False(t, s.latest.Load().Leaving)
		s.down.Store(true)
		s.start(with, nil)
	}
	initial := s.directive.Load()
	s.switchOver()
	restart(state)
	require.Equal(t, []int16{0}, s.send(s.connect(t), 1, 0)())

	// A leader that has lost its state must not move the clients back.
	current, before := s.directive.Swap(initial), s.latest.Load().Number
	s.down.Store(false)
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().Number > before+2 })
	require.Equal(t, []int16{0}, s.send(s.connect(t), 1, 1)())
	s.directive.Store(current)

	s.hold(clientswitch.HoldAll)
	for _, with := range []kv.Store{state, nil} {
		restart(with)
		testkit.AwaitTrue(t, func() bool { return s.latest.Load().Number > 1 })
		s.send(s.connect(t), 1, 2)
		testkit.AwaitTrue(t, s.holdsRequest)
		require.Equal(t, with != nil, s.Ready() == nil)
	}
	require.NoError(t, s.finish())
	require.True(t, s.latest.Load().Leaving)
	require.Equal(t, []int{0, 2}, []int{s.end(0), s.end(1)})
}

func TestSwappedUpstreamsForwardNothing(t *testing.T) {
	t.Parallel()
	s := newSwitch(t)
	slices.Reverse(s.clusters[:])
	require.Empty(t, s.start(nil, nil).send(s.connect(t), 1, 0)())
	require.Zero(t, s.end(0))
}

func TestSurveyListsOnlyAuthenticatedClients(t *testing.T) {
	t.Parallel()
	for _, opts := range [][]kfake.Opt{nil, {kfake.EnableSASL()}} {
		s := newSwitch(t, opts...).start(nil, nil)
		s.send(s.connect(t), 7, 0)()
		s.dropConnections(1)
		// A connection test can time out on a slow machine.
		testkit.AwaitTrue(t, func() bool { return s.newSurvey().Active.Error == "" })
		survey := s.survey.Load()
		require.NotEmpty(t, survey.Standby.Error)
		if opts != nil {
			require.Empty(t, survey.Clients)
			continue
		}
		require.Equal(t, []clientswitch.Client{
			{
				ClientID: "causeway-gateway", Host: "127.0.0.1", Connections: 1, Produces: []string{"t"}, ProducerIDs: []int64{7},
				Requests: []clientswitch.Request{{Key: keyProduce, Version: 8}},
			},
		}, survey.Clients)
	}
}

func TestBatchDoesNotOvertakeALostBatchAfterAFailover(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	s.write(1, 1)
	s.switchOver()
	require.Equal(t, []int16{kerr.NotEnoughReplicas.Code, 0, 0}, s.send(s.connect(t), 5, 11, 10, 11)())
	require.Equal(t, 3, s.end(1))
}

func TestSwitchToAThirdClusterForwardsNothing(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	s.change(func(d *clientswitch.Directive) { d.Standby.ID = "2" })
	s.switchOver()
	require.Empty(t, s.send(s.connect(t), 1, 0)())
	require.Zero(t, s.end(1))
}

func TestIncompleteLargeRequestsDoNotDelayOtherClients(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	_, frame := ownRequest(listBrokers(), 1)
	binary.BigEndian.PutUint32(frame, 7<<20)
	for range 10 {
		_, err := s.connect(t).Write(frame)
		require.NoError(t, err)
	}
	testkit.AwaitTrue(t, func() bool { return s.memory.pools[requestFrames].Used() > 0 })
	require.NotNil(t, begin[*kmsg.MetadataResponse](t, s.connect(t), listBrokers())())
}

func TestStateOfAnotherGatewayIsNotUsed(t *testing.T) {
	t.Parallel()
	state, err := bolt.Open(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { _ = state.Close() })
	s := newSwitch(t).start(state, func(f *Follow) { f.ID = "original" })
	s.resume()
	require.NoError(t, s.finish())
	s.down.Store(true)
	s.start(state, func(f *Follow) { f.ID = "copy" })
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().Number > 1 })
	require.Error(t, s.Ready())
	require.Equal(t, "copy", s.latest.Load().ID)
}

// fullDisk is a store whose writes can be made to fail.
type fullDisk struct {
	kv.Store

	full atomic.Bool
}

func (d *fullDisk) Put(ctx context.Context, entries map[string][]byte) error {
	if d.full.Load() {
		return errors.New("no space left on device")
	}
	return d.Store.Put(ctx, entries)
}

// startWithDisk starts a gateway with a state directory whose disk is not full yet.
func startWithDisk(t *testing.T) (*switchFixture, *fullDisk) {
	t.Helper()
	s := newSwitch(t)
	state, err := bolt.Open(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { _ = state.Close() })
	disk := &fullDisk{Store: state}
	return s.start(disk, nil), disk
}

func TestUnwritableStateIsReportedUntilAWriteSucceeds(t *testing.T) {
	t.Parallel()
	s, disk := startWithDisk(t)
	s.resume()

	disk.full.Store(true)
	s.hold(clientswitch.HoldAll)
	require.NotEmpty(t, s.latest.Load().StateError)
	require.False(t, s.confirmed())

	disk.full.Store(false)
	testkit.AwaitTrue(t, s.confirmed)
	require.Empty(t, s.latest.Load().StateError)
}

func TestGatewayDoesNotStartFromAnUnwritableState(t *testing.T) {
	t.Parallel()
	s, disk := startWithDisk(t)
	s.resume()
	disk.full.Store(true)
	s.switchOver()
	require.NoError(t, s.finish())

	s.down.Store(true)
	s.start(disk, nil)
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().Number >= 2 })
	require.Nil(t, s.latest.Load().Applied, "the stored directive names the old cluster")

	disk.full.Store(false)
	s.down.Store(false)
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().OnTarget })
	require.NoError(t, s.finish())

	s.down.Store(true)
	s.start(disk, nil)
	testkit.AwaitTrue(t, func() bool { return s.latest.Load().OnTarget }, "the state is usable again")
}

func TestSwitchOfAnySizeIsStored(t *testing.T) {
	t.Parallel()
	s, state := startWithDisk(t)
	sequences := make([]clientswitch.Sequence, 30_000)
	for i := range sequences {
		sequences[i].ID = int64(i)
	}

	var stored []int
	for range 2 {
		s.switchOver(sequences...)
		require.Empty(t, s.latest.Load().StateError)
		keys, err := state.Keys(t.Context(), "")
		require.NoError(t, err)
		stored = append(stored, len(keys))
	}
	require.Equal(t, stored[0], stored[1], "the first switch is deleted")

	require.NoError(t, s.finish())
	s.down.Store(true)
	s.start(state, nil)
	testkit.AwaitTrue(t, func() bool { return s.follower.current.Load() != nil })
	require.Equal(t, sequences, s.follower.current.Load().policy.Load().directive.Switch.Topics["t"].Sequences)
}
