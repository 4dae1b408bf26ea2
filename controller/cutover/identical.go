package cutover

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file has the checks of route.preserve_offsets. They do nothing without that setting.

// checkOffsets adds the partitions of a promote or a failover for which an offset that an application has stored outside
// Kafka may be wrong on the target. proven holds the boundaries that were compared with the source.
func (t *term) checkOffsets(a *attempt, o *observation, proven map[route.Partition]boundary.Boundary) {
	for i := 0; t.deps.Target.Filled && i < len(a.Partitions); i++ {
		row := &a.Partitions[i]
		p := a.Partitions[i].source()
		if !o.selects(p.Topic) {
			continue
		}
		c := o.checkpointOf(p)
		if b, found := proven[p]; found {
			c = b.Checkpoint
		}
		a.addShifts(rule{code: status.OffsetsDiffer}, p, &c, o.source.Of(p).Start, c.TargetOffset < c.SourceOffset)
		// Only the source can prove the offsets of the copies after the checkpoint.
		if a.Kind == Failover && row.Missing != 0 {
			a.addPartition(rule{code: status.StoredOffsetsAhead}, p, fmt.Sprintf("offset %d", max(0, min(c.SourceOffset, row.SourceOffset))))
		}
	}
}

// checkSeed adds a partition whose offsets are not identical when mirroring continues from a seed. A worker fills a log that is
// too short, but it cannot shorten a log. start is the log start offset of the partition that is copied.
func (t *term) checkSeed(a *attempt, p route.Partition, seed *offsets.Checkpoint, start route.Offset, remedy string) {
	missing := seed.SourceOffset - seed.TargetOffset
	if t.deps.Target.Filled {
		r := rule{
			code:    status.OffsetsDiffer,
			summary: "records get different offsets on {source} and {target}",
			remedy:  remedy,
		}
		a.addShifts(r, p, seed, start, missing < 0 || missing > offsets.MaxMarkers)
	}
}

// realignHint states how to get identical offsets if a failback does not keep them.
func (t *term) realignHint() string {
	if key := t.deps.Route.ID(); key.Direction == route.Forward {
		return "`causeway failback --rebuild --topics TOPIC --route " + key.Name + "` makes them identical again."
	}
	// A reverse direction is removed after its failback, so that failback cannot be repeated.
	return "`causeway failback --rebuild --topics TOPIC` makes them identical again, in place of this failback or after the next promotion."
}

// addShifts adds a partition if records from the source offset start on may have other offsets on the target. atEnd is true if
// the difference between the checkpoint's own offsets counts too.
func (f *findings) addShifts(r rule, p route.Partition, c *offsets.Checkpoint, start route.Offset, atEnd bool) {
	var details []string
	if shifts := c.Shifted(start); len(shifts) > 0 {
		details = append(details, route.DescribeShifts(shifts))
	}
	if atEnd {
		details = append(details, fmt.Sprintf("offset %d becomes %d", c.SourceOffset, c.TargetOffset))
	}
	if len(details) > 0 {
		f.addPartition(r, p, strings.Join(details, "; "))
	}
}

// checkMarkersOnSource warns if the opposite direction cannot fill offset gaps. Other checks report an unreachable source.
func (d *draft) checkMarkersOnSource(ctx context.Context) {
	if !d.deps.Target.Filled {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.ReadTimeout)
	defer cancel()
	if err := d.deps.Source.Client.CheckMarkers(ctx); wire.MarkersRefused(err) {
		d.notes.add(rule{
			code:    status.OffsetsDiffer,
			summary: "{source} rejects abort markers, so the offsets will differ after a fence or another offset gap",
			remedy:  "Grant the mirror `ClusterAction` on {source} first.",
		}, err.Error())
	}
}

// recordEnds reads where the mirrored records of a promote end. The checkpoints do not show that, because they count filled
// offsets as records. The result omits the partitions that cannot be read.
func (t *term) recordEnds(ctx context.Context, a *attempt, o *observation) map[route.Partition]boundary.Ending {
	if !t.deps.Target.Filled || a.Kind != Promote {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	var parts []boundary.CutPartition
	for _, p := range o.parts {
		if c, started := o.started(p); started {
			parts = append(parts, boundary.CutPartition{Checkpoint: c, Target: o.targetOf(p), Returned: o.state.returned[p.Topic]})
		}
	}
	ends, _ := boundary.FindEndings(ctx, t.deps.Target, parts)
	return ends
}

// readableFillers is the rule for a target partition whose fillers the cutover cannot delete. It cannot be accepted, because
// consumers would take the fillers for records.
func readableFillers(padding offsets.Padding) rule {
	r := rule{code: status.PartitionPadding, effect: delays, summary: "{target} has filler records that consumers can read"}
	if padding.Copies() {
		r.summary = "an incomplete copy on {target} has filler records, or could not be searched for them"
		r.remedy = "If {source} is reachable, wait until the padding has ended. " +
			"Otherwise, to keep the records, make the log cleaner remove the tombstones of the key `" + logscan.FillerKey + "`: set " +
			"`min.compaction.lag.ms=0`, `max.compaction.lag.ms=1000` and `delete.retention.ms=0` on the topic on {target}, which removes its other " +
			"tombstones too. Produce a record with an unused key to each of these partitions every 30 seconds until this check passes. " +
			"Then restore the configs. Delete the copy only if that fails. "
	}
	r.remedy += "Save the records that you need from these partitions on {target}, add `delete` to the topic's `cleanup.policy` " +
		"temporarily with `retention.ms=-1`, and delete the records before the given offset with `kafka-delete-records.sh`."
	return r
}

// findFillers searches the unfinished copies of compacted partitions for fillers, and returns o. A search that exceeds the
// timeout does not delay the topic, because deleteFillers repeats every search after the fence.
func (o *observation) findFillers(ctx context.Context, target *boundary.Cluster, timeout time.Duration) *observation {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var parts []boundary.CutPartition
	for _, p := range o.parts {
		parts = append(parts, boundary.CutPartition{Checkpoint: o.checkpointOf(p), Target: o.targetOf(p)})
	}
	o.fillers = boundary.FindFillers(ctx, target, o.target, parts)
	return o
}

// delayPadding is like delayOffline, for partitions that are being padded. A failover deletes the fillers before the first
// record itself. It never deletes those of a compacted partition, because the records between them may have no other copy.
func (f *findings) delayPadding(o *observation, plan *Plan) {
	for _, p := range o.parts {
		switch c := o.checkpointOf(p); {
		case !c.Padding.Active():
		case plan.Kind == Promote:
			f.addPartition(rule{
				code:   status.PartitionPadding,
				effect: delays,
				remedy: "`causeway status` shows the progress.",
			}, p, o.reported(p).Reason)
		case o.fillers[p] != nil:
			f.addPartition(readableFillers(c.Padding), p, fmt.Sprintf("offset %d: %v", o.target.Of(o.targetOf(p)).End, o.fillers[p]))
		}
	}
	o.omit(f.delayed(plan))
}
