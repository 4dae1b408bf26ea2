package recovery

import (
	"context"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/events"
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
	onStored       []func()           // run after next has been stored in a new epoch
}

func (a *attempt) newDecision(p *Partition, at offsets.Checkpoint) *decision {
	return &decision{attempt: a, part: p, source: p.Source, target: a.pair.TargetOf(p.Source), at: at, next: at}
}

// seek moves d.next to a source offset whose leader epoch is unknown.
func (d *decision) seek(offset route.Offset) { d.next.SourceOffset, d.next.LeaderEpoch = offset, -1 }

// rebase updates d.next with the current IDs of the source and target topics, and with the current mapping fingerprint.
func (d *decision) rebase() {
	d.next.SourceTopicID, d.next.TargetTopicID, d.next.Fingerprint = d.pair.Source.ID, d.pair.Target.ID, d.fingerprint(d.source)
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
	return d.event(events.DuplicatesPossible, events.Warning, "records that were in flight after the checkpoint may be stored twice", reason)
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

// flushEvents stores the emitted events. It must be called before storing a checkpoint that skips or repeats records.
func (d *decision) flushEvents(ctx context.Context) error {
	if err := d.deps.Events.Flush(ctx); err != nil {
		return offsets.WrapError("store events", err)
	}
	return nil
}

// haltWithEvent returns a *route.HaltError for a cause, and emits an error event once for each key.
func (d *decision) haltWithEvent(key string, kind events.Type, message string, cause error) error {
	d.emitOnce(key, d.event(kind, events.Error, message+"; the partition is halted", cause.Error()))
	return route.Halt(cause)
}

// epochKey returns the stored producer ID and epoch as a string, for use in the keys that deduplicate events. The same
// offset can cause another event in a later epoch, for example after a reset.
func (d *decision) epochKey() string {
	return fmt.Sprintf("%d/%d", d.at.ProducerID, d.at.ProducerEpoch)
}
