package cli

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// generatedTopic is a topic that a generator fills.
type generatedTopic struct {
	Name       string
	Partitions int32
	codec      kgo.Opt
}

// generatedTopics cover every compression codec.
func generatedTopics() []generatedTopic {
	return []generatedTopic{
		{"clicks", 4, kgo.WithCompressor(smallBlockLZ4{})},
		{"customers", 2, kgo.ProducerBatchCompression(kgo.GzipCompression())},
		{"orders", 6, kgo.ProducerBatchCompression(kgo.ZstdCompression())},
		{"payments", 3, kgo.ProducerBatchCompression(kgo.SnappyCompression())},
		{"raw-events", 2, kgo.ProducerBatchCompression(kgo.NoCompression())},
	}
}

// smallBlockLZ4 compresses in blocks of 64 KiB, as the Java producer does. The client's default is 4 MiB. Under the race
// detector, sync.Pool drops buffers, and allocating those blocks would take most of the CPU time of the tests.
type smallBlockLZ4 struct{}

// Compress implements kgo.Compressor.
func (smallBlockLZ4) Compress(dst *bytes.Buffer, src []byte, _ ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	w := lz4.NewWriter(dst)
	if err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb)); err != nil {
		return nil, kgo.CodecError
	}
	if _, err := w.Write(src); err != nil {
		return nil, kgo.CodecError
	}
	if err := w.Close(); err != nil {
		return nil, kgo.CodecError
	}
	return dst.Bytes(), kgo.CodecLz4
}

// generator produces synthetic records.
type generator struct {
	rate    int // records per second over all topics
	clients []*kgo.Client
	topics  []generatedTopic
	random  *rand.Rand
	sent    atomic.Int64
	failure atomic.Pointer[error]
}

// newGenerator returns a generator for generatedTopics. The caller must call Close.
func newGenerator(bootstrap []string, perSecond int) (*generator, error) {
	g := &generator{rate: perSecond, topics: generatedTopics(), random: rand.New(rand.NewPCG(1, 2))}
	for _, t := range g.topics {
		client, err := kgo.NewClient(kgo.SeedBrokers(bootstrap...), kgo.ClientID("generator"),
			kgo.DefaultProduceTopic(t.Name),
			t.codec, kgo.ProducerLinger(20*time.Millisecond))
		if err != nil {
			g.Close()
			return nil, fmt.Errorf("failed to create the producer for topic %s: %w", t.Name, err)
		}
		g.clients = append(g.clients, client)
	}
	return g, nil
}

// Sent returns the number of records that the brokers have acknowledged.
func (g *generator) Sent() int64 { return g.sent.Load() }

// Close closes the clients.
func (g *generator) Close() {
	for _, c := range g.clients {
		c.Close()
	}
}

// Run produces records until ctx ends, and then waits until all of them are acknowledged.
func (g *generator) Run(ctx context.Context) error {
	const tick = 100 * time.Millisecond // each tick makes one batch for each partition
	startTime := time.Now()
	made := 0
	last := context.WithoutCancel(ctx) // do not abort records that are already buffered
	for ctx.Err() == nil {
		// Compute the number of records to produce from the elapsed time, because a busy machine wakes up late.
		for due := int(time.Since(startTime).Seconds() * float64(g.rate)); made < due; made++ {
			g.produce(last, made)
		}
		backoff.Sleep(ctx, tick)
	}

	limited, cancel := context.WithTimeout(last, 10*time.Second)
	defer cancel()
	for i, c := range g.clients {
		if err := c.Flush(limited); err != nil {
			return fmt.Errorf("failed to flush topic %s: %w", g.topics[i].Name, err)
		}
	}
	if p := g.failure.Load(); p != nil {
		return fmt.Errorf("failed to produce: %w", *p)
	}
	return nil
}

func (g *generator) produce(ctx context.Context, n int) {
	i := g.random.IntN(len(g.clients))
	g.clients[i].Produce(ctx, g.record(n), func(_ *kgo.Record, err error) {
		if err != nil {
			g.failure.CompareAndSwap(nil, &err)
			return
		}
		g.sent.Add(1)
	})
}

// record returns a random record. Some records have the edge cases that a mirror could get wrong: null keys, null or
// empty values, repeated headers and null header values.
func (g *generator) record(n int) *kgo.Record {
	id := g.random.IntN(5000)
	rec := &kgo.Record{
		Key: fmt.Appendf(nil, "id-%d", id),
		Value: fmt.Appendf(nil, `{"n":%d,"id":%d,"amount":%d.%02d,"note":%q}`,
			n, id, g.random.IntN(1000), g.random.IntN(100), strings.Repeat("causeway ", 1+g.random.IntN(30))),
		Timestamp: time.Now().Truncate(time.Millisecond),
	}

	switch g.random.IntN(20) {
	case 0:
		rec.Value = nil
	case 1:
		rec.Value = []byte{}
	case 2:
		rec.Key = nil
	case 3:
		rec.Headers = []kgo.RecordHeader{
			{
				Key:   "trace",
				Value: fmt.Appendf(nil, "%016x", g.random.Uint64()),
			}, {Key: "trace", Value: []byte("twice")}, {Key: "null", Value: nil},
		}
	}
	return rec
}
