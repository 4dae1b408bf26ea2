package lifecycle

// This file has the log cleaner of the embedded clusters.

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// compact removes the aborted records, the expired tombstones, and each record whose key has a later record. Like Kafka's
// log cleaner, it stops at the last stable offset, and keeps the offsets and sequences of a batch and the last batch of
// each producer. It keeps all transaction markers.
func (l *partitionLog) compact() {
	keys := map[string]bool{}
	producers := map[int64]bool{}
	stable := l.lastStable()
	for i, b := range slices.Backward(slices.Clone(l.batches)) {
		if b.Attributes&controlBit != 0 || b.FirstOffset >= stable {
			continue
		}

		var kept []kmsg.Record
		if !l.isAborted(&b) {
			kept = latestRecords(b, keys)
		}
		if nextOffset(&b) < l.end { // the last batch stands for the active segment, whose tombstones stay
			kept = l.expireTombstones(&b, kept)
		}

		l.batches[i] = withRecords(b, kept)
		if len(kept) == 0 && producers[b.ProducerID] {
			l.batches = slices.Delete(l.batches, i, i+1)
		}
		producers[b.ProducerID] = true
	}
	l.replay()
}

func (l *partitionLog) isAborted(b *kmsg.RecordBatch) bool {
	return slices.ContainsFunc(l.aborted, func(tx abortedTransaction) bool {
		return tx.producer == b.ProducerID && tx.first <= b.FirstOffset && b.FirstOffset < tx.marker
	})
}

// latestRecords returns the records of a batch whose keys have no later record, and adds their keys to the later ones.
func latestRecords(b kmsg.RecordBatch, laterKeys map[string]bool) (latest []kmsg.Record) {
	for _, r := range slices.Backward(batchRecords(b)) {
		if !laterKeys[string(r.Key)] {
			latest = slices.Insert(latest, 0, r)
		}
		laterKeys[string(r.Key)] = true
	}
	return latest
}

// expireTombstones follows KIP-534. The first pass replaces the base timestamp of a batch with its delete horizon, and a
// pass after that time removes the tombstones.
func (l *partitionLog) expireTombstones(b *kmsg.RecordBatch, records []kmsg.Record) []kmsg.Record {
	isTombstone := func(r kmsg.Record) bool { return r.Value == nil }
	hasHorizon := b.Attributes&deleteHorizonBit != 0
	if hasHorizon && time.Now().UnixMilli() >= b.FirstTimestamp {
		return slices.DeleteFunc(records, isTombstone)
	}
	if hasHorizon || !slices.ContainsFunc(records, isTombstone) {
		return records
	}

	horizon := time.Now().Add(l.deleteRetention).UnixMilli()
	for i := range records {
		r := &records[i]
		r.TimestampDelta64 += b.FirstTimestamp - horizon
		r.TimestampDelta = 0
		r.Length = 0 // it then takes one byte
		r.Length = int32(len(r.AppendTo(nil)) - 1)
	}
	b.Attributes |= deleteHorizonBit
	b.FirstTimestamp = horizon
	return records
}
