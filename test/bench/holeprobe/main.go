// Command holeprobe is the baseline for filling holes. It alternates a batch of ten records and one abort marker in
// partition 0 of a topic. It reads nothing, and pipelines all requests on one connection. A mirror cannot do that, because
// a marker would overtake a rejected batch. The cluster must have one broker.
package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	batchRecords = 10
	maxInFlight  = 16
)

func main() {
	broker := flag.String("broker", "", "address of the broker")
	topic := flag.String("topic", "", "an empty topic")
	records := flag.Int("records", 0, "number of records")
	linger := flag.Duration("linger", 0, "how long to keep running afterwards, so that the process can be measured")
	flag.Parse()
	if err := run(context.Background(), *broker, *topic, int32(*records/batchRecords)); err != nil {
		fmt.Fprintln(os.Stderr, "holeprobe:", err)
		os.Exit(1)
	}
	<-time.After(*linger)
}

func run(ctx context.Context, broker, topic string, holes int32) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		return err
	}
	defer cl.Close()
	id, _, err := cl.ProducerID(ctx)
	for deadline := time.Now().Add(time.Minute); err != nil && time.Now().Before(deadline); { // a new broker has no IDs yet
		id, _, err = cl.ProducerID(ctx)
	}
	if err != nil {
		return fmt.Errorf("get a producer ID: %w", err)
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", broker)
	if err != nil {
		return err
	}
	marker := &kmsg.WriteTxnMarkersRequest{Version: 1, Markers: []kmsg.WriteTxnMarkersRequestMarker{{
		ProducerID: id, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}},
	}}}
	inFlight := make(chan kmsg.Request, maxInFlight)
	go func() {
		defer close(inFlight)
		for i := range holes {
			for _, req := range []kmsg.Request{produce(topic, id, i), marker} {
				inFlight <- req
				_, _ = conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID("holeprobe")).AppendRequest(nil, req, 0)) // receive fails too
			}
		}
	}()
	for req := range inFlight {
		if err = receive(conn, req.ResponseKind()); err != nil {
			break
		}
	}
	return errors.Join(err, conn.Close())
}

// produce returns the request for the nth batch. The value of a record is the offset that the record must get.
func produce(topic string, id int64, n int32) kmsg.Request {
	const lengthAt, lengthEnd, crcAt, crcEnd = 8, 12, 17, 21
	var records []byte
	for i := range int64(batchRecords) {
		offset := strconv.FormatInt(int64(n)*(batchRecords+1)+i, 10)
		body := binary.AppendVarint([]byte{0, 0}, i) // attributes, timestamp delta, offset delta
		body = append(kbin.AppendVarintString(kbin.AppendVarintString(body, "key-"+offset), offset), 0)
		records = kbin.AppendVarintBytes(records, body)
	}
	now := time.Now().UnixMilli()
	raw := (&kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, LastOffsetDelta: batchRecords - 1, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: id, FirstSequence: n * batchRecords, NumRecords: batchRecords, Records: records,
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(raw[lengthAt:], uint32(len(raw)-lengthEnd))
	binary.BigEndian.PutUint32(raw[crcAt:], crc32.Checksum(raw[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return &kmsg.ProduceRequest{
		Version: 9, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}},
	}
}

// receive reads one response and returns its error.
func receive(conn net.Conn, resp kmsg.Response) error {
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return err
	}
	if err := resp.ReadFrom(frame[5:]); err != nil { // after the correlation ID and the empty tags
		return err
	}
	var code int16
	switch resp := resp.(type) {
	case *kmsg.ProduceResponse:
		code = resp.Topics[0].Partitions[0].ErrorCode
	case *kmsg.WriteTxnMarkersResponse:
		code = resp.Markers[0].Topics[0].Partitions[0].ErrorCode
	}
	return kerr.ErrorForCode(code)
}
