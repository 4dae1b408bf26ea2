package gateway

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	runtimemetrics "runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// parkedCorrelation marks a request to which the scripted broker never responds.
const parkedCorrelation = 666

// scriptedBroker has one response for each API version, and needs almost no memory for a connection.
func scriptedBroker(t *testing.T, responses ...kmsg.Response) []string {
	t.Helper()
	frames := map[uint32][]byte{}
	for _, resp := range append(responses, &kmsg.MetadataResponse{Version: 4}) {
		frames[uint32(resp.Key())<<16|uint32(resp.GetVersion())] = responseFrame(resp, 0)
	}
	respond := func(_, _ context.Context, conn net.Conn) {
		for parked := false; ; {
			var head [12]byte
			if _, err := io.ReadFull(conn, head[:]); err != nil {
				return
			}
			_, _ = io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(head[:]))-8)
			parked = parked || binary.BigEndian.Uint32(head[8:]) == parkedCorrelation
			if frame := frames[binary.BigEndian.Uint32(head[4:])]; frame != nil && !parked {
				_, _ = (&net.Buffers{frame[:4], head[8:], frame[8:]}).WriteTo(conn)
			}
		}
	}
	listener := listen(t)
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { _ = network.Serve(t.Context(), listener, 0, respond) })
	return []string{listener.Addr().String()}
}

// startSwitched starts a gateway after a switch, when it decodes and encodes the most.
func startSwitched(t *testing.T, brokers []string, adapt func(*Config)) *fixture {
	t.Helper()
	report := func(context.Context, string, *clientswitch.Report) (*clientswitch.Directive, error) {
		return &clientswitch.Directive{Generation: 2, Switch: &clientswitch.Switch{}}, nil
	}
	return startWith(t, brokers, 1, func(c *Config) {
		c.Follow.Target.Bootstrap = []string{"127.0.0.1:1"}
		c.DrainTimeout = 0
		adapt(c)
	}, Deps{Report: report})
}

func metadataOf(topics, partitions int) *kmsg.MetadataResponse {
	replicas := []int32{1, 2, 3}
	topic := kmsg.MetadataResponseTopic{
		Topic:      new(strings.Repeat("t", 30)),
		Partitions: slices.Repeat([]kmsg.MetadataResponseTopicPartition{{Replicas: replicas, ISR: replicas}}, partitions),
	}
	return &kmsg.MetadataResponse{Version: 12, Topics: slices.Repeat([]kmsg.MetadataResponseTopic{topic}, topics)}
}

func fetchOf(partitions int) *kmsg.FetchRequest {
	all := slices.Repeat([]kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}, partitions)
	return &kmsg.FetchRequest{Version: 12, Topics: []kmsg.FetchRequestTopic{{Topic: "t", Partitions: all}}}
}

func joinOf(size int) *kmsg.JoinGroupRequest {
	return &kmsg.JoinGroupRequest{Group: "g", Protocols: []kmsg.JoinGroupRequestProtocol{{Metadata: make([]byte, size)}}}
}

func frameOf(req kmsg.Request, correlation int32) []byte {
	_, frame := ownRequest(req, correlation)
	return frame
}

// liveBytes uses the result of the collection, because HeapAlloc includes the garbage of the time since then.
func liveBytes() int {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its buffers for one cycle
	samples := []runtimemetrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	runtimemetrics.Read(samples)
	return int(samples[0].Value.Uint64() + samples[1].Value.Uint64())
}

// requireLiveBytesBelow repeats a high measurement, because a collection also keeps all that is allocated while it runs.
// It does not wait, since the gateway could evict the clients that exceed the limit in the meantime.
func requireLiveBytesBelow(t *testing.T, limit int) {
	t.Helper()
	for range 4 {
		if liveBytes() < limit {
			return
		}
	}
	require.Less(t, liveBytes(), limit)
}

func (s *fixture) rejections(label string) float64 {
	return testutil.ToFloat64(s.memory.rejected.WithLabelValues(label))
}

func (s *fixture) awaitNoReservations(t *testing.T) {
	t.Helper()
	for _, pool := range s.memory.pools {
		testkit.AwaitTrue(t, func() bool { return pool.Used() == 0 })
	}
}

func TestLargeMessagesFitIntoTheDefaultLimit(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	s := startSwitched(t, scriptedBroker(t, metadataOf(100_000, 1), &kmsg.FetchResponse{Version: 12}, &kmsg.ProduceResponse{Version: 9},
		&kmsg.JoinGroupResponse{Members: []kmsg.JoinGroupResponseMember{{ProtocolMetadata: make([]byte, 20<<20)}}},
	), func(*Config) {})
	records := produceOf(9, -1, 0)
	records.Topics[0].Partitions[0].Records = make([]byte, testkit.Size(20<<20, 100<<20-100))
	conn := s.connect(t)
	for _, req := range []kmsg.Request{&kmsg.MetadataRequest{Version: 12}, fetchOf(100_000), joinOf(13 << 20), records} {
		_, err := call(t, conn, req, 1)
		require.NoError(t, err, "%T", req)
	}
	s.awaitNoReservations(t)
}

func TestWaitingRequestsKeepNoPayload(t *testing.T) {
	s := startSwitched(t, scriptedBroker(t), func(*Config) {})
	frames := append(frameOf(fetchOf(20_000), parkedCorrelation), frameOf(joinOf(4<<20), 1)...)
	before := liveBytes()
	_, err := s.connect(t).Write(frames)
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool { return testutil.ToFloat64(s.metrics.in) >= float64(len(frames)) })
	s.awaitNoReservations(t)
	require.Less(t, liveBytes()-before, 1<<20)
	runtime.KeepAlive(frames)
}

// The test is not parallel, because it measures the heap of the process. All clients have the same address.
func TestMixedAttackStaysWithinTheLimitAndStopsNoClient(t *testing.T) {
	testkit.NotShort(t)
	testkit.SkipUnderRace(t)
	const limit = 64 << 20
	s := startSwitched(t, scriptedBroker(t, metadataOf(100, 400), &kmsg.FetchResponse{Version: 12}, &kmsg.ProduceResponse{Version: 9},
		&kmsg.HeartbeatResponse{}, &kmsg.JoinGroupResponse{},
	), func(c *Config) { c.Memory = limit })

	var tagged kmsg.FetchRequestTopic
	tagged.UnknownTags.Set(9, nil)
	records := produceOf(9, -1, 0)
	records.Topics[0].Partitions[0].Records = make([]byte, 200_000)
	var groups []byte
	for i := range 100 {
		groups = append(groups, frameOf(&kmsg.HeartbeatRequest{Group: strconv.Itoa(i), MemberID: strings.Repeat("m", 30_000)}, 1)...)
	}
	attacks := [][]byte{
		frameOf(&kmsg.FetchRequest{Version: 12, Topics: slices.Repeat([]kmsg.FetchRequestTopic{tagged}, 80_000)}, parkedCorrelation),
		frameOf(joinOf(3<<20), 1)[:2<<20],
		frameOf(records, 1)[:100_000],
		bytes.Repeat(frameOf(&kmsg.MetadataRequest{Version: 12}, 1), 20), // the responses are not read
		frameOf(&kmsg.MetadataRequest{Version: 12, Topics: make([]kmsg.MetadataRequestTopic, 20_000)}, parkedCorrelation),
		bytes.Repeat(frameOf(fetchOf(1), parkedCorrelation), 1000),
		frameOf(joinOf(1<<20), parkedCorrelation),
		groups,
		nil,
	}

	before := liveBytes()
	work := func(conn net.Conn, requests ...kmsg.Request) {
		for _, req := range append(requests, &kmsg.HeartbeatRequest{Group: "g"}, fetchOf(10), records) {
			_, err := call(t, conn, req, 1)
			require.NoError(t, err, "%T", req)
			requireLiveBytesBelow(t, before+limit*3/4)
		}
	}
	running := s.connect(t)
	work(running)

	var attackers sync.WaitGroup
	for i := range 2 * s.cfg.MaxConnections() {
		conn := s.connect(t)
		attack := attacks[i%len(attacks)]
		if i >= 20*len(attacks) { // the other connections only stay busy
			attack = frameOf(fetchOf(1), parkedCorrelation)
		}
		if attack != nil {
			_, _ = call(t, conn, listBrokers(), 1)
		}
		attackers.Go(func() { _, _ = conn.Write(attack) })
	}
	work(running)
	work(s.connect(t))
	for _, label := range []string{connectionsLabel, "request_frames", "decoded_requests", "connection_state"} {
		testkit.AwaitTrue(t, func() bool { return s.rejections(label) > 0 })
	}
	work(running, fetchOf(1000))
	t.Logf("%d MiB are live", (liveBytes()-before)>>20)
	runtime.KeepAlive(attacks)

	require.NoError(t, s.finish())
	attackers.Wait()
	s.awaitNoReservations(t)
}

// The measurement includes the client and the broker of each connection.
func TestConnectionsStayWithinTheirFixedSize(t *testing.T) {
	testkit.SkipUnderRace(t)
	const connections = 50
	ca := testkit.NewAuthority(t)
	cert, key := ca.Files(t, "gateway")
	for _, files := range []TLS{{}, {CertFile: cert, KeyFile: key}} {
		s := startSwitched(t, scriptedBroker(t, &kmsg.JoinGroupResponse{}), func(c *Config) { c.TLS = files })
		before := liveBytes()
		for range connections {
			conn := s.connect(t)
			if files.CertFile != "" {
				conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
			}
			_, err := call(t, conn, joinOf(200_000), 1)
			require.NoError(t, err)
		}
		s.awaitNoReservations(t) // the last request may still be in memory
		each := (liveBytes() - before) / connections
		t.Logf("%d bytes for each connection", each)
		require.Less(t, each, s.cfg.connectionBytes())
	}
}

func TestUnfinishedTLSHandshakeNeedsAReservation(t *testing.T) {
	t.Parallel()
	cert, key := testkit.NewAuthority(t).Files(t, "gateway")
	s := startGateway(t, scriptedBroker(t), 1, func(c *Config) { c.TLS = TLS{CertFile: cert, KeyFile: key} })
	conn := s.connect(t)
	record := append([]byte{22, 3, 1, 0x40, 0, 1, 0, 0xff, 0xff}, make([]byte, 1<<14-4)...) // the start of a large ClientHello
	_, err := conn.Write(record)
	require.NoError(t, err)
	testkit.AwaitTrue(t, func() bool { return s.memory.pools[requestFrames].Used() > len(record) })
	_, _ = conn.Write(bytes.Repeat(record, 3)) // the message is still incomplete
	s.awaitNoReservations(t)
}

func TestShareFetchAsksForNoMoreThanCanBeBuffered(t *testing.T) {
	t.Parallel()
	for version := range allowedVersions()[keyShareFetch].highest + 1 {
		build := func(maxBytes int32) []byte {
			req := &kmsg.ShareFetchRequest{Version: version, GroupID: new("g"), MaxBytes: maxBytes}
			return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
		}
		got, err := streamed(t, build(5000), requestHead, 7, func(f *fields) { limitShareFetch(f, 100) })
		require.NoError(t, err)
		require.Equal(t, build(100), got)
	}
}
