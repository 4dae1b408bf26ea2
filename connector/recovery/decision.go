package recovery

import (
	"context"
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// decision computes the checkpoint from which one partition starts.
type decision struct {
	*attempt

	part           *Partition
	source, target route.Partition
	at             offsets.Checkpoint // the stored checkpoint; only storePadding changes it
	next           offsets.Checkpoint // the checkpoint that is being computed; not valid after an error
	sourceReplaced bool               // the source topic was recreated, even if it has no topic ID that shows it
	repeatsStrays  bool               // a reset copies records again that reached a recreated target topic (see locateTarget)
	unmatched      bool               // a reset to the target's last record found no source record to compare (see locateTarget)
	hasHoles       bool               // copying resumes after records on the target that may have markers between them
	fills          bool               // the new epoch begins with markers that fill a hole
	sourceLost     route.Offset       // the leader epochs show that the source has lost this many offsets before the checkpoint
	targetLost     route.Offset       // the lane's value of at.LostOffsets, which is not stored if the last commit has failed
	onStored       []func()           // run after next has been stored in a new epoch
}

func (a *attempt) newDecision(p *Partition, at offsets.Checkpoint) *decision {
	return &decision{attempt: a, part: p, source: p.Source, target: a.pair.TargetOf(p.Source), at: at, next: at}
}

// seek moves d.next to a source offset whose leader epoch is unknown.
func (d *decision) seek(offset route.Offset) {
	d.next.SourceOffset = offset
	d.next.LeaderEpoch = -1
}

// rebase updates d.next with the current IDs of the source and target topics, and with the current fingerprint and mode.
func (d *decision) rebase() {
	d.next.SourceTopicID = d.pair.Source.ID
	d.next.TargetTopicID = d.pair.Target.ID
	d.setMode(&d.next)
}

func (d *decision) history() *history {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.histories[d.source] == nil {
		d.histories[d.source] = &history{}
	}
	return d.histories[d.source]
}

// markReplaced records that a topic was recreated. This takes effect only after the new checkpoint is stored.
func (d *decision) markReplaced(old route.TopicID) {
	d.onStored = append(d.onStored, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.replaced[old] = true
	})
}

// event returns an event for this partition. Its offset range starts and ends at the checkpoint's source offset.
func (d *decision) event(kind events.Type, severity events.Severity, message, reason string) events.Event {
	return events.Of(d.source, kind, severity, message).Range(d.at.SourceOffset, d.at.SourceOffset).Because(reason)
}

// inFlightEvent warns that the target may already have records that follow the checkpoint. The broker cannot
// deduplicate those records in a new producer epoch.
func (d *decision) inFlightEvent(reason string) events.Event {
	return d.event(events.DuplicatesPossible, events.Warning,
		"records that were in flight after the checkpoint may be stored twice", reason)
}

// recopyEvent warns that some records are copied a second time, because the new checkpoint (d.next) is earlier than the
// stored checkpoint.
func (d *decision) recopyEvent(reason string) events.Event {
	return d.event(events.DuplicatesPossible, events.Warning, "records that were already copied are copied again", reason).
		Range(d.next.SourceOffset, d.at.SourceOffset-1)
}

// emitWhenStored emits an event after the checkpoint is stored. An attempt that fails emits nothing.
func (d *decision) emitWhenStored(e events.Event) {
	d.onStored = append(d.onStored, func() { d.deps.Events.Emit(e) })
}

// warnIfUnclean emits a warning about possible duplicates after the new checkpoint is stored. There is no warning if
// the previous owner stopped with no batches in flight.
func (d *decision) warnIfUnclean(reason string) {
	if !d.at.Clean {
		d.emitWhenStored(d.inFlightEvent(reason))
	}
}

// emitOnce emits events immediately, unless an earlier start attempt has already emitted events with the same key.
func (d *decision) emitOnce(key string, all ...events.Event) {
	if h := d.history(); h.eventKey != key {
		h.eventKey = key
		for _, e := range all {
			d.deps.Events.Emit(e)
		}
	}
}

// flushEvents stores the emitted events and the added gaps. It must be called before storing a checkpoint that skips or
// repeats records.
func (d *decision) flushEvents(ctx context.Context) error {
	if err := d.deps.Events.Flush(ctx); err != nil {
		return offsets.WrapError("store events", err)
	}
	return nil
}

// haltWithEvent returns halt, which is a *status.HaltError, and emits an error event once for each key.
func (d *decision) haltWithEvent(key string, kind events.Type, message string, halt error) error {
	d.emitOnce(key, d.event(kind, events.Error, message+"; the partition is halted", halt.Error()))
	return halt
}

// epochKey returns the stored producer ID and epoch as a string, for use in the keys that deduplicate events. The same
// offset can cause another event in a later epoch, for example after a reset. The key includes the target topic ID,
// because a rebuilt copy can start with the same producer ID and epoch.
func (d *decision) epochKey() string {
	return fmt.Sprintf("%s/%d/%d", d.at.TargetTopicID, d.at.ProducerID, d.at.ProducerEpoch)
}

// wrap adds a prefix to an error. It returns nil for nil.
func wrap(prefix string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", prefix, err)
}

type (
	listed = map[route.Partition]wire.ListedOffset
	// lister is the ListOffsets method of a wire.Client.
	lister func(ctx context.Context, leaders map[route.Partition]int32, at int64, committed bool) (listed, error)
)

// offsetsAt lists source offsets for a ListOffsets timestamp. A partition with no record at or after the timestamp gets
// its end offset. The end offsets are listed first, because a record that is appended between the requests must not be
// skipped.
func offsetsAt(
	ctx context.Context, list lister, leaders map[route.Partition]int32, at int64, committed bool,
) (listed, error) {
	var ends listed
	if at >= 0 {
		var err error
		if ends, err = list(ctx, leaders, wire.AtEnd, committed); err != nil {
			return nil, fmt.Errorf("source: %w", err)
		}
	}
	found, err := list(ctx, leaders, at, committed)
	for p, o := range found {
		if at >= 0 && o.Err == nil && o.Offset < 0 {
			found[p] = ends[p]
		}
	}
	return found, wrap("source", err)
}

// sourceOffset returns the source partition's offset for a ListOffsets timestamp, at the route's isolation level.
func (d *decision) sourceOffset(ctx context.Context, at int64) (route.Offset, error) {
	broker, err := topics.Leader(d.pair.Source, d.source)
	if err != nil {
		return 0, fmt.Errorf("source: %w", err)
	}
	found, err := offsetsAt(ctx, d.deps.Source.ListOffsets, map[route.Partition]int32{d.source: broker}, at,
		d.cfg.ReadCommitted)
	if err != nil {
		return 0, err
	}
	return found[d.source].Offset, wrap("source", found[d.source].Err)
}

// moveToTargetEnd sets the target offset of d.next to the target partition's log end offset.
func (d *decision) moveToTargetEnd(ctx context.Context) error {
	broker, err := topics.Leader(d.pair.Target, d.target)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	ends, err := d.deps.Target.ListOffsets(ctx, map[route.Partition]int32{d.target: broker}, wire.AtEnd, false)
	if err != nil {
		return fmt.Errorf("target: %w", err)
	}
	d.next.TargetOffset = ends[d.target].Offset
	return wrap("target", ends[d.target].Err)
}

// openSource opens a source partition's log with the route's isolation level and record filter.
func (a *attempt) openSource(ctx context.Context, p route.Partition) (*logscan.Source, error) {
	log, err := logscan.Open(ctx, a.deps.Source, p, a.cfg.ReadCommitted)
	return &logscan.Source{Log: log, Records: a.pair.Mapping.Records}, wrap("source", err)
}

// openTarget opens the target partition's log, including the records after an open transaction.
func (d *decision) openTarget(ctx context.Context) (logscan.Log, error) {
	log, err := logscan.Open(ctx, d.deps.Target, d.target, false)
	return log, wrap("target", err)
}

// producerState returns the last batch of a producer ID on the target partition's leader. The batch may not be
// replicated yet. If there is no such batch, or on an error, the returned epoch and sequence number are -1.
func (d *decision) producerState(ctx context.Context, id int64) (wire.ActiveProducer, error) {
	none := wire.ActiveProducer{ID: id, Epoch: -1, LastSequence: -1}
	broker, err := topics.Leader(d.pair.Target, d.target)
	if err != nil {
		return none, fmt.Errorf("target: %w", err)
	}
	all, err := d.deps.Target.DescribeProducers(ctx, broker, []route.Partition{d.target})
	for _, producer := range all[d.target].Active {
		if producer.ID == id {
			return producer, nil
		}
	}
	if err != nil {
		return none, fmt.Errorf("target: %w", err)
	}
	return none, wrap("target", all[d.target].Err)
}

// cannotDescribe reports whether DescribeProducers (KIP-664) is unavailable: before Kafka 2.8, or without the Read ACL.
func cannotDescribe(err error) bool { return errors.Is(err, wire.ErrUnsupported) || denied(err) }

func denied(err error) bool { return errclass.Of(err) == errclass.Authorization }
