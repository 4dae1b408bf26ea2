package lifecycle

import (
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// cluster is the storage of a Kafka cluster. Its methods are the faults that no client can cause.
type cluster interface {
	// loseNewest removes the last batches of each partition of a topic, as an unclean leader election does.
	loseNewest(topic string, batches int)
	// compact runs the log cleaner on a topic.
	compact(topic string)
	// setOffline takes away or restores the leader of a partition. It reports whether the cluster can do that.
	setOffline(topic string, partition int32, offline bool) bool
	// delayWrites holds the mirror's Produce requests for a topic until a time, if the cluster can do that.
	delayWrites(topic string, until time.Time)
	// failRequests closes each connection on which the mirror sends a type of request until a time, if the cluster can do that.
	failRequests(key kmsg.Key, until time.Time)
	// delayListGroups delays each ListGroups request of the mirror, if the cluster can do that.
	delayListGroups(delay time.Duration)
	// replicas returns the replication factor that the cluster can give a topic instead of the wanted one.
	replicas(wanted int) int
	close()
}

// latency is the duration of a request of the mirror. Without it, no fault could happen between the steps of a cutover.
const latency = 2 * time.Millisecond

// embedded is a cluster in this process. kfake serves topics, groups, configs and ACLs. The logs are partitionLogs, because
// kfake has no leaderless partitions, cannot truncate a log, and tracks a producer's epoch for all partitions together.
type embedded struct {
	fake     *kfake.Cluster
	listener net.Listener
	private  *simulation.Network // connects to kfake
	brokers  *brokers.Cluster    // nil without the option "three-brokers"

	mu        sync.Mutex
	appended  chan struct{} // closed and replaced after each write
	ids       map[string][16]byte
	logs      map[[16]byte][]*partitionLog
	failing   map[kmsg.Key]time.Time // see failRequests
	listDelay time.Duration          // see delayListGroups
	// heartbeats has a request for the latest generation of each group member of the mirror, by member ID.
	heartbeats map[string]*kmsg.HeartbeatRequest

	// The transaction coordinator of the running clients.
	transactions map[string]*transactionState
	nextProducer int64
}

func startEmbedded(t *testing.T, n *simulation.Network, s *site, id string) cluster {
	t.Helper()
	e := &embedded{private: simulation.NewNetwork(), appended: make(chan struct{}), ids: map[string][16]byte{}, logs: map[[16]byte][]*partitionLog{}}
	e.transactions = map[string]*transactionState{}
	e.failing = map[kmsg.Key]time.Time{}
	e.heartbeats = map[string]*kmsg.HeartbeatRequest{}
	var err error
	e.fake, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID(id), kfake.GroupMaxSessionTimeout(runningSession),
		kfake.ListenFn(func(_, _ string) (net.Listener, error) { return e.private.Listen(apps, s.address), nil }))
	require.NoError(t, err)
	if s.threeBrokers {
		e.listener = e.startBrokers(n, s)
	} else {
		e.listener = n.Listen(s.name, s.address)
	}
	go simulation.Serve(e.listener, func(client net.Conn) {
		if fake, err := e.private.Host(apps).Dial(t.Context(), "tcp", s.address); err == nil {
			defer fake.Close()
			for err == nil {
				err = e.serveRequest(client, fake)
			}
		}
	})
	return e
}

func (e *embedded) close() {
	if e.brokers != nil {
		e.brokers.Close()
	}
	e.listener.Close()
	e.fake.Close()
	e.private.Reset("*")
}

func (e *embedded) each(topic string, change func(int32, *partitionLog)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for p, l := range e.logs[e.ids[topic]] {
		change(int32(p), l)
	}
}

func (e *embedded) loseNewest(topic string, batches int) {
	e.each(topic, func(_ int32, l *partitionLog) { l.elect(batches) })
}

func (e *embedded) compact(topic string) {
	e.each(topic, func(_ int32, l *partitionLog) { l.compact() })
}

func (e *embedded) setOffline(topic string, partition int32, offline bool) bool {
	e.each(topic, func(p int32, l *partitionLog) {
		if p == partition && l.offline != offline {
			l.offline = offline
			l.elect(0)
		}
	})
	return true
}

func (e *embedded) delayWrites(topic string, until time.Time) {
	e.each(topic, func(_ int32, l *partitionLog) { l.delayedUntil = until })
}

func (e *embedded) failRequests(key kmsg.Key, until time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.failing[key] = until
}

func (e *embedded) delayListGroups(delay time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.listDelay = delay
}

// faultsOf returns what the three methods above mean for a request of the mirror.
func (e *embedded) faultsOf(request kmsg.Request) (delay time.Duration, fails bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if request.Key() == kmsg.ListGroups.Int16() {
		delay = e.listDelay
	}
	if produce, ok := request.(*kmsg.ProduceRequest); ok {
		for _, t := range produce.Topics {
			if l, _ := e.logLocked(t.Topic, t.TopicID, 0, -1); l != nil {
				delay = max(delay, time.Until(l.delayedUntil))
			}
		}
	}
	return delay, time.Now().Before(e.failing[kmsg.Key(request.Key())])
}

func (*embedded) replicas(wanted int) int { return wanted }

// withOneReplica returns the frame of a request that kfake accepts, although it has only one broker. The metadata still
// reports the requested replication factor.
func withOneReplica(header []byte, request kmsg.CreateTopicsRequest) []byte {
	request.Topics = slices.Clone(request.Topics)
	for i := range request.Topics {
		request.Topics[i].ReplicationFactor = min(request.Topics[i].ReplicationFactor, 1)
	}
	return frameOf(header, &request)
}

// frameOf returns the frame of a changed request. header begins with the size of the original frame.
func frameOf(header []byte, request kmsg.Request) []byte {
	frame := request.AppendTo(slices.Clone(header))
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

func readFrame(r io.Reader) ([]byte, error) {
	frame := make([]byte, 4)
	if _, err := io.ReadFull(r, frame); err != nil {
		return nil, err
	}
	frame = slices.Concat(frame, make([]byte, binary.BigEndian.Uint32(frame)))
	_, err := io.ReadFull(r, frame[4:])
	return frame, err
}

func (e *embedded) serveRequest(client, fake net.Conn) error {
	frame, err := readFrame(client)
	if err != nil {
		return err
	}
	r := kbin.Reader{Src: frame[4:]}
	request := kmsg.RequestForKey(r.Int16())
	request.SetVersion(r.Int16())
	header := kbin.AppendInt32(make([]byte, 4), r.Int32())
	id := r.NullableString()
	byApplication := id != nil && strings.HasPrefix(*id, apps)
	if !byApplication {
		time.Sleep(latency)
	}
	if request.IsFlexible() {
		kmsg.SkipTags(&r)
		header = append(header, 0)
	}
	if err = request.ReadFrom(r.Src); err != nil {
		return err
	}
	if create, ok := request.(*kmsg.CreateTopicsRequest); ok {
		frame = withOneReplica(frame[:len(frame)-len(r.Src)], *create)
	}
	if versions, ok := request.(*kmsg.ApiVersionsRequest); ok && versions.NodeID > 0 {
		versions.NodeID = 0 // see addBrokers; from v5, a broker rejects a connection that is meant for another broker
		frame = frameOf(frame[:len(frame)-len(r.Src)], versions)
	}
	var response kmsg.Response
	if id != nil && strings.HasPrefix(*id, clientPrefix) {
		response = e.coordinate(request)
	} else if !byApplication {
		delay, fails := e.faultsOf(request)
		if fails {
			return net.ErrClosed
		}
		time.Sleep(delay)
		if keepAlive := e.keepWaitingMember(request); keepAlive != nil {
			defer keepAlive.Stop()
		}
	}
	if response == nil {
		response = e.handle(request)
	}
	if response == nil {
		_, _ = fake.Write(frame) // an error also fails the read
		if frame, err = readFrame(fake); err != nil {
			return err
		}
		response = e.observe(request, frame[len(header):])
	}
	if metadata, ok := response.(*kmsg.MetadataResponse); ok && !byApplication { // the oracle's reads must take no time
		addBrokers(metadata)
	}
	if response != nil {
		response.SetVersion(request.GetVersion())
		frame = response.AppendTo(header)
		binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	}
	_, err = client.Write(frame)
	return err
}

// mirrorSession is the session timeout and the rebalance timeout of the mirror's processes.
const mirrorSession = 10 * time.Second

// keepWaitingMember schedules a heartbeat for a member that waits for a JoinGroup or SyncGroup response. It returns nil if
// none is needed. Kafka does not expire such a member. kfake expires it together with the dead member that it waits for, and
// sends no response, which delays an election by up to two more session timeouts.
func (e *embedded) keepWaitingMember(request kmsg.Request) *time.Timer {
	e.mu.Lock()
	defer e.mu.Unlock()
	var heartbeat *kmsg.HeartbeatRequest
	switch request := request.(type) {
	case *kmsg.JoinGroupRequest:
		heartbeat = e.heartbeats[request.MemberID]
	case *kmsg.SyncGroupRequest:
		heartbeat = &kmsg.HeartbeatRequest{Group: request.Group, Generation: request.Generation, MemberID: request.MemberID}
		e.heartbeats[request.MemberID] = heartbeat
	}
	if heartbeat == nil {
		return nil
	}

	return time.AfterFunc(mirrorSession/2, func() {
		fake, err := e.private.Host(apps).Dial(context.Background(), "tcp", e.fake.ListenAddrs()[0])
		if err != nil {
			return // the cluster is closed
		}
		defer fake.Close()
		_, _ = fake.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(apps)).AppendRequest(nil, heartbeat, 0))
		_, _ = readFrame(fake) // an error means that the member or the cluster is gone
	})
}

// observe keeps the logs in line with kfake's topics. It returns the response to send instead of kfake's, or nil.
func (e *embedded) observe(request kmsg.Request, body []byte) kmsg.Response {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch request := request.(type) {
	case *kmsg.CreateTopicsRequest:
		for _, t := range request.Topics {
			e.refreshLocked(t.Topic, max(int(t.ReplicationFactor), 1))
		}
	case *kmsg.CreatePartitionsRequest, *kmsg.DeleteTopicsRequest, *kmsg.IncrementalAlterConfigsRequest, *kmsg.AlterConfigsRequest:
		for topic := range e.ids {
			e.refreshLocked(topic, 1)
		}
	case *kmsg.MetadataRequest:
		response := &kmsg.MetadataResponse{Version: request.Version}
		_ = response.ReadFrom(body) // kfake has encoded it
		for _, t := range response.Topics {
			for i := range t.Partitions {
				p := &t.Partitions[i]
				l, code := e.logLocked(*t.Topic, t.TopicID, p.Partition, -1)
				for l != nil && len(p.Replicas) < l.replicas {
					p.Replicas = append(p.Replicas, int32(len(p.Replicas)))
				}
				if code == 0 {
					p.LeaderEpoch = l.epoch()
					p.ISR = p.Replicas
				} else if l != nil {
					p.ErrorCode, p.Leader, p.LeaderEpoch, p.ISR = kerr.LeaderNotAvailable.Code, -1, l.epoch(), nil
				}
			}
		}
		return response
	}
	return nil
}

// addBrokers reports a broker for each replica, with the address of the only real one. A rebuild needs enough live brokers.
func addBrokers(response *kmsg.MetadataResponse) {
	for _, t := range response.Topics {
		for len(t.Partitions) > 0 && len(response.Brokers) < len(t.Partitions[0].Replicas) {
			alias := response.Brokers[0]
			alias.NodeID = int32(len(response.Brokers))
			response.Brokers = append(response.Brokers, alias)
		}
	}
}

// refreshLocked uses the replication factor only if the topic is new.
func (e *embedded) refreshLocked(topic string, replicas int) {
	info := e.fake.TopicInfo(topic)
	if info == nil {
		delete(e.logs, e.ids[topic])
		delete(e.ids, topic)
		return
	}
	e.ids[topic] = info.TopicID
	if known := e.logs[info.TopicID]; len(known) > 0 {
		replicas = known[0].replicas
	}
	for range len(e.fake.PartitionInfos(topic)) - len(e.logs[info.TopicID]) {
		e.logs[info.TopicID] = append(e.logs[info.TopicID], newPartitionLog(replicas))
	}

	config := func(key string) string { return *cmp.Or(info.Configs[key], new("")) }
	for _, l := range e.logs[info.TopicID] {
		l.appendTime = config(timestampType) == "LogAppendTime"
		l.sizeLimit, _ = strconv.Atoi(config("max.message.bytes"))                                      // 0 if it is not set
		l.deleteRetention, _ = time.ParseDuration(cmp.Or(config(deleteRetentionMs), "86400000") + "ms") // it is a number
	}
}

// logLocked finds a partition by the name or the ID of its topic, and checks the client's leader epoch unless it is -1.
func (e *embedded) logLocked(topic string, id [16]byte, partition, epoch int32) (*partitionLog, int16) {
	if topic != "" {
		id = e.ids[topic]
	} else if e.logs[id] == nil {
		return nil, kerr.UnknownTopicID.Code
	}
	if int(partition) >= len(e.logs[id]) {
		return nil, kerr.UnknownTopicOrPartition.Code
	}
	switch l := e.logs[id][partition]; {
	case l.offline:
		return l, kerr.NotLeaderForPartition.Code
	case epoch >= 0 && epoch < l.epoch():
		return l, kerr.FencedLeaderEpoch.Code
	case epoch > l.epoch():
		return l, kerr.UnknownLeaderEpoch.Code
	default:
		return l, 0
	}
}

// handle serves the requests that concern logs, and returns nil for all others.
func (e *embedded) handle(request kmsg.Request) kmsg.Response {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch request := request.(type) {
	case *kmsg.FetchRequest:
		return e.awaitFetch(request)
	case *kmsg.ListOffsetsRequest:
		return e.listOffsets(request)
	case *kmsg.OffsetForLeaderEpochRequest:
		return e.offsetForLeaderEpoch(request)
	case *kmsg.DescribeProducersRequest:
		return e.describeProducers(request)
	case *kmsg.DescribeLogDirsRequest:
		return e.describeLogDirs(request)
	case *kmsg.DeleteRecordsRequest:
		return e.deleteRecords(request)
	case *kmsg.ProduceRequest:
		defer e.wakeFetches()
		return e.produce(request)
	case *kmsg.WriteTxnMarkersRequest:
		defer e.wakeFetches()
		return e.writeMarkers(request)
	case *kmsg.EndTxnRequest:
		if request.TransactionalID == offsetsTransaction { // kfake has the offsets
			return nil
		}
		e.appendMarkers(request.ProducerID, request.ProducerEpoch+1, request.Commit) // KIP-890
		return &kmsg.EndTxnResponse{ProducerID: request.ProducerID, ProducerEpoch: request.ProducerEpoch + 1}
	}
	return nil
}

func (e *embedded) wakeFetches() {
	close(e.appended)
	e.appended = make(chan struct{})
}

func (e *embedded) awaitFetch(request *kmsg.FetchRequest) kmsg.Response {
	deadline := time.Now().Add(time.Duration(request.MaxWaitMillis) * time.Millisecond)
	for {
		response, ready := e.fetch(request)
		if ready || request.MinBytes == 0 || !time.Now().Before(deadline) {
			return response
		}
		appended := e.appended
		e.mu.Unlock()
		select {
		case <-appended:
		case <-time.After(time.Until(deadline)):
		}
		e.mu.Lock()
	}
}

// fetch creates no fetch session, like a broker whose session cache is full.
func (e *embedded) fetch(request *kmsg.FetchRequest) (response *kmsg.FetchResponse, ready bool) {
	response = kmsg.NewPtrFetchResponse()
	for _, t := range request.Topics {
		topic := kmsg.FetchResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out := kmsg.NewFetchResponseTopicPartition()
			l, code := e.logLocked(t.Topic, t.TopicID, p.Partition, p.CurrentLeaderEpoch)
			out.Partition = p.Partition
			out.ErrorCode = code
			out.HighWatermark = -1
			out.RecordBatches = []byte{}
			if code == 0 {
				l.fetch(&p, request.IsolationLevel == 1, &out)
			}
			ready = ready || out.ErrorCode != 0 || len(out.RecordBatches) > 0 || out.DivergingEpoch.EndOffset >= 0
			topic.Partitions = append(topic.Partitions, out)
		}
		response.Topics = append(response.Topics, topic)
	}
	return response, ready
}

func (l *partitionLog) fetch(p *kmsg.FetchRequestTopicPartition, committed bool, out *kmsg.FetchResponseTopicPartition) {
	stable := l.lastStable()
	out.HighWatermark = l.end
	out.LastStableOffset = stable
	out.LogStartOffset = l.start
	switch {
	case p.LastFetchedEpoch >= 0 && p.FetchOffset >= l.start && l.endOfEpoch(p.LastFetchedEpoch) < p.FetchOffset:
		out.DivergingEpoch.Epoch, out.DivergingEpoch.EndOffset = p.LastFetchedEpoch, l.endOfEpoch(p.LastFetchedEpoch)
		return
	case p.FetchOffset < l.start || p.FetchOffset > l.end:
		out.ErrorCode = kerr.OffsetOutOfRange.Code
		return
	case committed:
		out.AbortedTransactions = l.abortedFrom(p.FetchOffset)
	default:
		stable = l.end
	}
	first := sort.Search(len(l.batches), func(i int) bool { return nextOffset(&l.batches[i]) > p.FetchOffset })
	for i := first; i < len(l.batches) && max(l.batches[i].FirstOffset, p.FetchOffset) < stable; i++ {
		out.RecordBatches = l.batches[i].AppendTo(out.RecordBatches)
		if len(out.RecordBatches) >= int(p.PartitionMaxBytes) {
			return
		}
	}
}

func (e *embedded) produce(request *kmsg.ProduceRequest) kmsg.Response {
	response := kmsg.NewPtrProduceResponse()
	for _, t := range request.Topics {
		topic := kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out := kmsg.NewProduceResponseTopicPartition()
			l, code := e.logLocked(t.Topic, t.TopicID, p.Partition, -1)
			var b kmsg.RecordBatch
			if code == 0 && b.ReadFrom(p.Records) != nil {
				code = kerr.CorruptMessage.Code
			}
			if code == 0 && l.sizeLimit > 0 && len(p.Records) > l.sizeLimit {
				code = kerr.MessageTooLarge.Code
			}
			if code == 0 {
				code = e.verifyBatch(request, &b)
			}
			if code == 0 && l.appendTime {
				b = withAppendTime(b)
				out.LogAppendTime = b.MaxTimestamp
			}
			if code == 0 {
				end := l.end
				if out.BaseOffset, code = l.append(b); code == 0 && l.end == end { // a broker returns the timestamp of a duplicate
					out.LogAppendTime = b.MaxTimestamp
				}
				out.LogStartOffset = l.start
			}
			out.Partition, out.ErrorCode = p.Partition, code
			topic.Partitions = append(topic.Partitions, out)
		}
		response.Topics = append(response.Topics, topic)
	}
	return response
}

func (e *embedded) listOffsets(request *kmsg.ListOffsetsRequest) kmsg.Response {
	response := kmsg.NewPtrListOffsetsResponse()
	for _, t := range request.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			l, code := e.logLocked(t.Topic, [16]byte{}, p.Partition, p.CurrentLeaderEpoch)
			out := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, ErrorCode: code, Offset: -1, Timestamp: -1, LeaderEpoch: -1}
			switch {
			case code != 0:
			case p.Timestamp == -2:
				out.Offset = l.start
			case p.Timestamp == -1 && request.IsolationLevel == 1:
				out.Offset = l.lastStable()
			case p.Timestamp == -1:
				out.Offset = l.end
			default:
				out.Offset, out.Timestamp = l.offsetAt(p.Timestamp)
			}
			for out.Offset >= 0 && out.LeaderEpoch < l.epoch() && l.epochStarts[out.LeaderEpoch+1] <= out.Offset {
				out.LeaderEpoch++
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		response.Topics = append(response.Topics, topic)
	}
	return response
}

func (e *embedded) offsetForLeaderEpoch(request *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	response := kmsg.NewPtrOffsetForLeaderEpochResponse()
	for _, t := range request.Topics {
		topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			l, code := e.logLocked(t.Topic, [16]byte{}, p.Partition, p.CurrentLeaderEpoch)
			out := kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: p.Partition, ErrorCode: code, LeaderEpoch: -1, EndOffset: -1}
			if code == 0 && p.LeaderEpoch >= 0 && p.LeaderEpoch <= l.epoch() {
				out.LeaderEpoch, out.EndOffset = p.LeaderEpoch, l.endOfEpoch(p.LeaderEpoch)
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		response.Topics = append(response.Topics, topic)
	}
	return response
}

func (e *embedded) describeProducers(request *kmsg.DescribeProducersRequest) kmsg.Response {
	response := kmsg.NewPtrDescribeProducersResponse()
	for _, t := range request.Topics {
		topic := kmsg.DescribeProducersResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			l, code := e.logLocked(t.Topic, [16]byte{}, p, -1)
			out := kmsg.DescribeProducersResponseTopicPartition{Partition: p, ErrorCode: code}
			if code == 0 {
				for _, producer := range l.producers {
					out.ActiveProducers = append(out.ActiveProducers, producer)
				}
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		response.Topics = append(response.Topics, topic)
	}
	return response
}

// describeLogDirs treats a log as one segment, so its size includes the batches before the log start offset.
func (e *embedded) describeLogDirs(request *kmsg.DescribeLogDirsRequest) kmsg.Response {
	dir := kmsg.NewDescribeLogDirsResponseDir()
	for _, t := range request.Topics {
		topic := kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Topic}
		for p, l := range e.logs[e.ids[t.Topic]] {
			out := kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: int32(p)}
			for _, b := range l.batches {
				out.Size += int64(len(b.AppendTo(nil)))
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		dir.Topics = append(dir.Topics, topic)
	}
	return &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{dir}}
}

func (e *embedded) deleteRecords(request *kmsg.DeleteRecordsRequest) kmsg.Response {
	response := kmsg.NewPtrDeleteRecordsResponse()
	for _, t := range request.Topics {
		topic := kmsg.DeleteRecordsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			l, code := e.logLocked(t.Topic, [16]byte{}, p.Partition, -1)
			out := kmsg.DeleteRecordsResponseTopicPartition{Partition: p.Partition, ErrorCode: code, LowWatermark: -1}
			switch {
			case code != 0:
			case p.Offset > l.end:
				out.ErrorCode = kerr.OffsetOutOfRange.Code
			case p.Offset == -1:
				l.start, out.LowWatermark = l.end, l.end
			default:
				l.start = max(l.start, p.Offset)
				out.LowWatermark = l.start
			}
			topic.Partitions = append(topic.Partitions, out)
		}
		response.Topics = append(response.Topics, topic)
	}
	return response
}

func (e *embedded) writeMarkers(request *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	response := kmsg.NewPtrWriteTxnMarkersResponse()
	for _, m := range request.Markers {
		marker := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				l, code := e.logLocked(t.Topic, [16]byte{}, p, -1)
				if code == 0 {
					code = l.appendMarker(m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch, m.Committed)
				}
				topic.Partitions = append(topic.Partitions, kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: p, ErrorCode: code})
			}
			marker.Topics = append(marker.Topics, topic)
		}
		response.Markers = append(response.Markers, marker)
	}
	return response
}

// appendMarkers ends the transaction of a producer in all partitions.
func (e *embedded) appendMarkers(producer int64, epoch int16, commit bool) {
	for _, logs := range e.logs {
		for l := range slices.Values(logs) {
			if p, ok := l.producers[producer]; ok && p.CurrentTxnStartOffset >= 0 {
				l.appendMarker(producer, epoch, 0, commit)
			}
		}
	}
	e.wakeFetches()
}
