package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// heldLogs holds the source partitions as they were when all gateways had confirmed HoldAll.
type heldLogs map[route.Partition]*heldLog

type heldLog struct {
	// end is the log end offset. Every record that a gateway has acknowledged precedes it.
	end route.Offset
	// producers was read before end, so it describes no later batch. It is read only if gateway_bypassed is accepted.
	producers []wire.ActiveProducer
	// bypassed is true if the switch no longer waits for the records after end.
	bypassed bool
}

// withoutBypass hides the unmirrored records that producers have written directly to the source during the hold. Such a
// producer could otherwise keep the mirror lagging forever. As soon as the target has all records from before the hold,
// the checkpoint counts as the log end offset. The later records are stranded, like those written after the switch.
func (held heldLogs) withoutBypass(observed *observe.Observation) *observe.Observation {
	source := *observed.Source
	source.Offsets = maps.Clone(source.Offsets)
	for p, first := range held {
		log := source.Of(p)
		mirrored := observed.CheckpointOf(p).SourceOffset
		first.bypassed = log.Err == nil && first.end <= mirrored && first.end < log.End
		if first.bypassed {
			log.End = min(log.End, mirrored)
			log.LastStable = log.End
			source.Offsets[p] = log
		}
	}
	next := *observed
	next.Source = &source
	return &next
}

// restoreProducers replaces the producer state of the bypassed partitions. Their current state may describe a batch that
// is not mirrored, and a gateway would discard the retry of that batch.
func (held heldLogs) restoreProducers(producers map[route.Partition][]wire.ActiveProducer) {
	for p, first := range held {
		if first.bypassed {
			producers[p] = first.producers
		}
	}
}

// checkLogEnds checks that the source ends at the observed offsets, and has got no record during HoldAll. It reads the
// log end offsets, because a batch with acks=1 is acknowledged before the high watermark passes it. The mirror cannot
// fetch such a batch yet, so the source would look drained, and the switch would lose an acknowledged record.
func (h *holder) checkLogEnds(ctx context.Context, try *attempt) (err error) {
	observed := try.undelayed()
	held := try.memory.held
	var producers map[route.Partition][]wire.ActiveProducer
	if try.accepts(status.GatewayBypassed) {
		if producers, err = h.source.Producers(ctx, observed.Names()); err != nil {
			return err
		}
	}

	ends, err := h.source.Client.ListOffsets(ctx, observed.Source.Leaders(), wire.AtLogEnd, false)
	grown := map[route.Partition]logscan.Range{}
	for _, partition := range observed.Partitions {
		end := ends[partition]
		log := observed.Source.Of(partition)
		if cause := cmp.Or(err, log.Err, end.Err); cause != nil {
			return fmt.Errorf("read the log end offset of %s on %s: %w", partition, try.data.Source, cause)
		}
		if first := held[partition]; first == nil {
			held[partition] = &heldLog{end: end.Offset, producers: producers[partition]}
		} else if log.End > first.end {
			grown[partition] = logscan.Range{From: first.end, To: log.End}
		}
		if !held[partition].bypassed {
			try.add(check.Replicated(observed, partition, end.Offset))
		}
	}
	try.add(check.OpenTransactions(observed.OpenTransactions(), openTransaction(try)))

	first, err := logscan.FirstRecords(ctx, h.source.Client, grown) // a late transaction marker is harmless
	try.add(check.WrittenDuringHold(observed, first))
	return err
}
