package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// step is one request of a rule with its correct response, or one comparison with the log.
type step interface {
	run(ctx context.Context, t *trial) error
}

// outcome is what a broker must do with a batch.
type outcome int

const (
	appended  outcome = iota
	duplicate         // acknowledged with the offset of the first batch with these sequences, and not stored
	rejected
)

// produce sends a batch.
type produce struct {
	connection   int
	plain        bool  // the batch has no producer ID
	epoch        int16 // is added to the epoch from InitProducerId
	sequence     int32
	records      int  // 0 means 2
	otherRecords bool // a duplicate has only the sequences of its original, and not the records

	want      outcome
	rejection *kerr.Error // an error code that is a correct response; the lane's recovery depends on the code
}

// String names the batch for a message.
func (p produce) String() string {
	if p.plain {
		return "a batch without a producer ID"
	}
	return fmt.Sprintf("the batch with epoch %d and sequence %d", p.epoch, p.sequence)
}

func (p produce) run(ctx context.Context, t *trial) error {
	sent, err := p.newBatch(ctx, t)
	if err != nil {
		return err
	}
	var original ackedBatch
	if p.want == duplicate {
		original = t.acked[slices.IndexFunc(t.acked, func(a ackedBatch) bool { return a.Producer == sent.Producer })]
		if !p.otherRecords {
			sent.Numbers = original.Numbers
			sent.Timestamp = original.Timestamp
		}
	}

	ack, err := t.partition.Produce(ctx, sent)
	if err != nil {
		return p.judgeError(t, err)
	}
	if t.first == route.NoOffset {
		t.first = max(ack.Offset, 0)
		t.end = t.first
	}
	switch {
	case p.want == rejected:
		return conclude(Broken, "%v was acknowledged, but Kafka rejects it with %s", p, p.rejection.Message)
	case p.want == duplicate && ack.Offset != original.Offset:
		return conclude(Broken, "%v was acknowledged at offset %d, and again at offset %d", p, original.Offset, ack.Offset)
	case p.want == appended && ack.Offset != t.end:
		return conclude(Broken, "%v was acknowledged at offset %d, but the next offset was %d", p, ack.Offset, t.end)
	}

	t.acked = append(t.acked, ackedBatch{Batch: sent, Ack: ack, duplicate: p.want == duplicate})
	if p.want == appended {
		for i, number := range sent.Numbers {
			producer := sent.Producer
			producer.Sequence = offsets.Plus(producer.Sequence, int32(i))
			t.expect(Entry{Number: number, Producer: producer})
		}
	}
	return nil
}

// newBatch returns a batch whose records and timestamp differ from those of the trial's other batches.
func (p produce) newBatch(ctx context.Context, t *trial) (Batch, error) {
	b := Batch{
		Connection: p.connection,
		Producer:   batch.Producer{ID: -1, Epoch: -1, Sequence: -1},
		Timestamp:  t.now.Add(-time.Second).UnixMilli() + int64(t.numbers), // brokers can reject a time in the future
	}
	for range cmp.Or(p.records, 2) {
		b.Numbers = append(b.Numbers, t.numbers)
		t.numbers++
	}
	if p.plain {
		return b, nil
	}
	identity, err := t.identity(ctx)
	b.Producer = batch.Producer{ID: identity.ID, Epoch: identity.Epoch + p.epoch, Sequence: p.sequence}
	return b, err
}

func (p produce) judgeError(t *trial, err error) error {
	code := rejectionOf(err)
	isFirst := t.first == route.NoOffset
	switch {
	case code == nil, errors.Is(code, kerr.TopicAuthorizationFailed), isFirst && p.plain:
		return fmt.Errorf("produce %v: %w", p, err)
	case isFirst && p.sequence != 0:
		return conclude(NotTested, "the target rejects a high first sequence with %s, and the probe cannot send 2^31 records",
			code.Message)
	case isFirst:
		return conclude(Unavailable, "the target rejects the first batch of an idempotent producer: %v", err)
	case p.rejection == nil:
		return conclude(Broken, "%v was rejected with %s, but Kafka acknowledges it", p, code.Message)
	case !errors.Is(code, p.rejection):
		return conclude(Broken, "%v was rejected with %s, but Kafka returns %s", p, code.Message, p.rejection.Message)
	}
	return nil
}

// producerFields checks that a Fetch response has the producer ID, the epoch and the sequence of each record.
type producerFields struct{}

func (producerFields) run(ctx context.Context, t *trial) error {
	entries, err := t.verifiedLog(ctx)
	if err != nil {
		return err
	}
	for i, entry := range entries {
		if want := t.expected[i].Producer; entry.Producer != want {
			return conclude(Broken, "offset %d was produced with %+v, but is fetched with %+v", entry.Offset, want, entry.Producer)
		}
	}
	return nil
}

// responseTimestamps checks the log append time of the Produce responses. With CreateTime, only the response to a
// duplicate has one: the maximum timestamp of the stored batch. That is how a lane detects the batch of another owner.
type responseTimestamps struct{}

func (responseTimestamps) run(ctx context.Context, t *trial) error {
	entries, err := t.verifiedLog(ctx)
	if err != nil {
		return err
	}
	for _, acked := range t.acked {
		stored := entries[acked.Offset-t.first]
		switch {
		case acked.duplicate && acked.LogAppendTime != stored.Timestamp:
			return conclude(Broken, "the response to a duplicate does not have the timestamp of the stored batch")
		case !acked.duplicate && !stored.AppendTime && acked.LogAppendTime > 0:
			return conclude(Broken, "the response to a new batch has a log append time, although the topic uses CreateTime")
		}
	}
	return nil
}

// describeProducer checks the state of the trial's producer ID.
type describeProducer struct {
	epoch        int16 // see produce
	lastSequence int32
}

func (d describeProducer) run(ctx context.Context, t *trial) error {
	entries, err := t.verifiedLog(ctx)
	if err != nil {
		return err
	}
	active, err := t.partition.DescribeProducers(ctx)
	if code := rejectionOf(err); code != nil { // a lane reads the log instead only if the request is not offered
		return conclude(Broken, "the target offers the request, but rejects it with %s", code.Message)
	}
	if err != nil {
		return unavailableIfRefused("DescribeProducers", err)
	}

	correct := func(a wire.ActiveProducer) bool {
		return a.ID == t.producer.ID && a.Epoch == t.producer.Epoch+d.epoch && a.LastSequence == d.lastSequence &&
			a.LastTimestamp == entries[len(entries)-1].Timestamp
	}
	if !slices.ContainsFunc(active, correct) {
		return conclude(Broken, "the response does not have the epoch, sequence and timestamp of the producer's last batch")
	}
	return nil
}

// writeMarkers appends abort markers outside a transaction. Each marker must take one offset.
type writeMarkers struct {
	count            int
	fence            bool // the marker fences the producer ID of the records, instead of having its own ID
	coordinatorEpoch int32
	rejection        *kerr.Error // the correct response, if the markers must not be appended
}

func (w writeMarkers) run(ctx context.Context, t *trial) error {
	marker := wire.Marker{ProducerID: offsets.MarkerID(t.producer.ID), CoordinatorEpoch: w.coordinatorEpoch}
	if w.fence {
		marker.ProducerID = t.producer.ID
		marker.ProducerEpoch = wire.FenceEpoch
	}
	isFirst := !slices.ContainsFunc(t.expected, func(e Entry) bool { return e.Marker })

	err := t.partition.WriteMarkers(ctx, slices.Repeat([]wire.Marker{marker}, w.count))
	code := rejectionOf(err)
	switch {
	case err == nil && w.rejection != nil:
		return conclude(Broken, "a marker with an older coordinator epoch was acknowledged, but Kafka rejects it with %s",
			w.rejection.Message)
	case err == nil:
		for range w.count {
			t.expect(Entry{Marker: true})
		}
		return nil
	case isFirst || code == nil:
		return unavailableIfRefused("WriteTxnMarkers", err)
	case w.rejection == nil || !errors.Is(code, w.rejection):
		return conclude(Broken, "a marker with coordinator epoch %d was rejected with %s", w.coordinatorEpoch, code.Message)
	}
	return nil
}

// deleteRecords moves the log start offset. The other records and the log end offset must stay.
type deleteRecords struct {
	keep int // the number of records at the end of the log
}

func (d deleteRecords) run(ctx context.Context, t *trial) error {
	before := t.end - route.Offset(d.keep)
	if err := t.partition.DeleteRecords(ctx, before); err != nil {
		return unavailableIfRefused("DeleteRecords", err)
	}
	t.start = before
	t.expected = t.expected[len(t.expected)-d.keep:]
	_, err := t.verifiedLog(ctx)
	return err
}
