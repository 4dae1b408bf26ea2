package gateway

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"net"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/network"
)

// memoryConn returns its input in pieces, and collects its output.
type memoryConn struct {
	net.Conn

	in    *bytes.Reader
	piece int
	out   bytes.Buffer
}

func (c *memoryConn) Read(b []byte) (int, error)     { return c.in.Read(b[:min(len(b), c.piece)]) }
func (c *memoryConn) Write(b []byte) (int, error)    { return c.out.Write(b) }
func (*memoryConn) SetReadDeadline(time.Time) error  { return nil }
func (*memoryConn) SetWriteDeadline(time.Time) error { return nil }

// streamed passes a frame through convert, which starts at a position.
func streamed(t require.TestingT, frame []byte, position, piece int, convert func(*fields)) ([]byte, error) {
	conn := &memoryConn{in: bytes.NewReader(frame[position:]), piece: piece}
	frames := network.NewFrames(conn, network.Limits{Buffers: network.NewStreamBuffers(len(frame) % 2 * network.StreamBuffer)}) // either size
	f := &fields{Stream: frames.Stream(frames, frame[:position], len(frame)-position)}
	defer f.Release()
	convert(f)
	f.Skip(f.Remaining())
	require.Less(t, conn.out.Len(), len(frame), "a request must be incomplete until it is admitted")
	err := f.Finish()
	return conn.out.Bytes(), err
}

// encodeBatch completes a batch with one record, and computes its CRC from all bytes.
func encodeBatch(b kmsg.RecordBatch, valueSize int) []byte {
	record := kmsg.Record{Value: bytes.Repeat([]byte{7}, valueSize)}
	record.Length = int32(len(record.AppendTo(nil)) - 1)
	b.Magic, b.NumRecords, b.Records = 2, 1, record.AppendTo(nil)
	b.Length = int32(len(b.AppendTo(nil)) - 12)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b.AppendTo(nil)
}

func unlimited(int) error { return nil }

func switchedSession() *session {
	return &session{usage: observer{Connection: usage.NewLedger(0).Open("")}, firstBatches: firstBatches{}, mapping: newMapping(&clientswitch.Directive{
		Generation: 3,
		Switch:     &clientswitch.Switch{EpochShift: 1000, Topics: map[string]clientswitch.MovedTopic{"t": {PublicID: [16]byte{1}, ID: [16]byte{2}}}},
	})}
}

var (
	// The sizes put each field at the end of the stream's buffer.
	valueSizes = rapid.OneOf(rapid.IntRange(0, 200), rapid.IntRange(network.StreamBuffer-400, network.StreamBuffer), rapid.Just(200_000))
	pieces     = rapid.SampledFrom([]int{7, 1000, 1 << 20})
)

func TestStreamedFetchResponseEqualsTheEncodedOne(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		version := rapid.Int16Range(4, 15).Draw(t, "version")
		topics := rapid.SliceOfN(rapid.SliceOfN(rapid.SliceOfN(valueSizes, 0, 3), 0, 3), 0, 2).Draw(t, "batches")
		incomplete := rapid.IntRange(0, 60).Draw(t, "incomplete")
		build := func(id byte, shift int32) []byte {
			resp := &kmsg.FetchResponse{Version: version}
			for _, partitions := range topics {
				topic := kmsg.FetchResponseTopic{Topic: "t", TopicID: [16]byte{id}}
				for i, sizes := range partitions {
					p := kmsg.NewFetchResponseTopicPartition()
					for j, size := range sizes {
						p.RecordBatches = append(p.RecordBatches, encodeBatch(kmsg.RecordBatch{PartitionLeaderEpoch: int32(j) + shift}, size)...)
					}
					p.RecordBatches = append(p.RecordBatches, make([]byte, incomplete)...)
					if i == 1 {
						p.CurrentLeader.LeaderEpoch, p.DivergingEpoch.Epoch = 5+shift, 4+shift
						p.AbortedTransactions = make([]kmsg.FetchResponseTopicPartitionAbortedTransaction, 2)
					}
					topic.Partitions = append(topic.Partitions, p)
				}
				resp.Topics = append(resp.Topics, topic)
			}
			return responseFrame(resp, 1)
		}
		got, err := streamed(t, build(2, 0), headSize, pieces.Draw(t, "piece"), func(f *fields) { switchedSession().mapping.fetchResponse(f, version) })
		require.NoError(t, err)
		require.True(t, bytes.Equal(build(1, 1000), got))
	})
}

func TestStreamedProduceRequestEqualsTheEncodedOne(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		version, acks := rapid.Int16Range(0, 13).Draw(t, "version"), rapid.Int16Range(-1, 1).Draw(t, "acks")
		topics := rapid.SliceOfN(rapid.SliceOfN(valueSizes, 0, 4), 0, 2).Draw(t, "batches")
		transaction, producer := rapid.Ptr(rapid.Just("tx"), true).Draw(t, "transaction"), rapid.Int64Min(-1).Draw(t, "producer")
		build := func(id byte, producer int64) []byte {
			req := &kmsg.ProduceRequest{Version: version, Acks: acks, TransactionID: transaction}
			for _, sizes := range topics {
				topic := kmsg.ProduceRequestTopic{Topic: "t", TopicID: [16]byte{id}}
				for i, size := range sizes {
					p := kmsg.ProduceRequestTopicPartition{Partition: int32(i)}
					if size > 0 {
						p.Records = encodeBatch(kmsg.RecordBatch{ProducerID: producer}, size)
					}
					topic.Partitions = append(topic.Partitions, p)
				}
				req.Topics = append(req.Topics, topic)
			}
			return kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)
		}
		got, err := streamed(t, build(1, producer), requestHead, pieces.Draw(t, "piece"), func(f *fields) {
			req := readProduce(f, version)
			require.Equal(t, acks, req.acks)
			switchedSession().convertProduce(f, version, req, unlimited)
		})
		require.NoError(t, err)
		require.True(t, bytes.Equal(build(2, clientswitch.MapProducerID(producer, 3)), got))
	})
}

func FuzzProduce(f *testing.F) {
	for _, version := range []int16{3, 9, 13} {
		f.Add(version, kmsg.NewRequestFormatter().AppendRequest(nil, produceOf(version, 1, 0), 1)[requestHead:])
	}
	f.Fuzz(func(t *testing.T, version int16, b []byte) { // neither conversion may panic or hang
		frame := append(binary.BigEndian.AppendUint32(nil, uint32(len(b))), b...)
		_, _ = streamed(t, frame, 4, 50, func(f *fields) { switchedSession().convertProduce(f, version, readProduce(f, version), unlimited) })
		_, _ = streamed(t, frame, 4, 50, func(f *fields) { switchedSession().mapping.fetchResponse(f, version) })
	})
}

// A new version of kmsg can add an API with topic IDs or leader epochs, or change the type of such a field.
func TestEveryAPIWithTopicIDsOrLeaderEpochsIsConverted(t *testing.T) {
	t.Parallel()
	var fill func(v reflect.Value) bool
	fill = func(v reflect.Value) (found bool) {
		switch {
		case !v.CanSet():
		case v.Kind() == reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			return fill(v.Index(0))
		case v.Kind() == reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
			return fill(v.Elem())
		case v.Kind() == reflect.Struct:
			for field, value := range v.Fields() {
				found = fill(value) || found || field.Name == "TopicID" || field.Name == "LeaderEpoch"
			}
		}
		return found
	}
	var unconverted []kmsg.Key
	for key := range allowedVersions() {
		req, resp := kmsg.RequestForKey(key), kmsg.ResponseForKey(key)
		inRequest, inResponse := fill(reflect.ValueOf(req).Elem()), fill(reflect.ValueOf(resp).Elem())
		if !decoded(kmsg.Key(key)) {
			if inRequest || inResponse {
				unconverted = append(unconverted, kmsg.Key(key))
			}
		} else if convert := switchedSession().mapping.request(req); convert != nil {
			convert(resp)
		}
	}
	// Produce is streamed, a new topic has only one ID, and the epochs of the quorum do not belong to a topic.
	require.ElementsMatch(t, []kmsg.Key{kmsg.Produce, kmsg.CreateTopics, kmsg.DescribeQuorum}, unconverted)
}
