package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Report returns the status of the data path, combined with the status of the cluster membership and of the
// checkpoint store.
func (w *Worker) Report() *status.Report {
	data, now := w.data.Status(), time.Now()
	source, target := w.deps.Source.Status(), w.deps.Target.Status()
	r := &status.Report{Excluded: w.Excluded(), Partitions: make([]status.Partition, len(data.Partitions))}
	r.Conditions = slices.Concat(source.Current(now, status.SourceUnknown), target.Current(now, status.TargetUnknown), w.mappings.Conditions())
	membership := w.deps.Member.Status()
	switch _, suspended := w.model.Suspended(); {
	case w.draining.Load():
		r.Conditions = append(r.Conditions, status.Draining.OfRoute(""))
	case suspended:
		r.Conditions = append(r.Conditions, status.WorkerSuspended.OfRoute(membership.Reason))
	case membership.Session == "":
		r.Conditions = append(r.Conditions, status.RouteStarting.OfRoute(membership.Reason))
	}
	if err := w.deps.Store.LastError(); err != nil {
		r.Conditions = append(r.Conditions, status.StateUnavailable.OfRoute(err.Error()))
	}
	codes := map[string]status.Code{
		"halted": status.PartitionHalted, "paused": status.PartitionPaused, "degraded": status.TargetFailing, "padding": status.PartitionPadding,
		"stopped": status.SourceTopicDeleted, "draining": status.PartitionDraining,
	}
	for i := range data.Partitions {
		p := &data.Partitions[i]
		r.Partitions[i] = status.Partition{
			Topic: p.Source.Topic, Partition: p.Source.Partition, TargetTopic: p.Target.Topic, TargetPartition: p.Target.Partition,
			Worker: w.deps.ID, Copying: p.State == "mirroring",
			SourceStart: p.LogOffsets.Start, SourceEnd: p.LogOffsets.End, SourceLastStable: p.LogOffsets.LastStable,
			Position: p.Position, Acked: p.Acked, Committed: p.Committed, TargetEnd: p.TargetEnd,
			LagRecords: p.LagRecords, LagBytes: p.LagBytes, LagSeconds: p.LagSeconds, RecordsPerSecond: p.RecordsPerSecond, BytesPerSecond: p.BytesPerSecond,
			SpilledBytes: p.SpilledBytes, Path: p.Path, LastError: p.LastError, HeldBackRecords: p.HeldBack,
			Offsets: string(p.Offsets.Alignment), OffsetsReason: p.Offsets.Reason, Padding: paddingOf(p.Padding),
			SourceTopicID: p.SourceTopicID, Delivery: data.Delivery, RecoveryPointSeconds: recoveryPointSeconds(p),
		}
		if code, ok := codes[p.State]; ok {
			r.Partitions[i].Add(code, p.Reason)
		}
	}
	return r
}

// Status implements api.Mirror for a process that sees only the partitions of this worker.
func (w *Worker) Status() *status.Status { return status.OfWorker(w.deps.ID, w.Report(), time.Now()) }

// ConfirmTarget implements api.Mirror.
func (w *Worker) ConfirmTarget(ctx context.Context, topic string) error {
	if len(w.Status().Of(topic)) == 0 {
		return nil // all partitions are paused
	}
	_, _, err := w.WaitCaughtUp(ctx, topic, math.MaxInt64)
	return err
}

func paddingOf(p *padding.Progress) *status.PaddingProgress {
	if p == nil {
		return nil
	}
	out := &status.PaddingProgress{From: p.From, Reached: p.Reached, To: p.To, SecondsRemaining: -1}
	if p.Remaining >= 0 {
		out.SecondsRemaining = p.Remaining.Seconds()
	}
	return out
}

// recoveryPointSeconds returns the recovery point as far as the worker knows it, or -1. The leading controller corrects
// and completes this value (see package lag).
func recoveryPointSeconds(p *connector.PartitionStatus) float64 {
	switch {
	case !p.OldestQueued.IsZero():
		return max(time.Since(p.OldestQueued), time.Millisecond).Seconds()
	case p.State == "mirroring" && p.LagRecords == 0:
		return 0
	}
	return -1
}

// Excluded lists the topics that are not copied because they would form a replication loop.
func (w *Worker) Excluded() []status.Excluded {
	looping := w.data.LoopingTopics()
	out := make([]status.Excluded, 0, len(looping))
	for _, topic := range slices.Sorted(maps.Keys(looping)) {
		out = append(out, status.Excluded{Topic: topic, Reason: looping[topic]})
	}
	return out
}

// WaitCaughtUp implements api.Mirror. If topic is empty, it waits for all topics concurrently. The maximum lag then
// applies to each topic separately, and the returned lag is the sum over all topics.
func (w *Worker) WaitCaughtUp(ctx context.Context, topic string, lag int64) (present int64, ok bool, err error) {
	names := map[string]struct{}{topic: {}}
	if topic == "" {
		clear(names)
		for _, p := range w.data.Status().Partitions {
			names[p.Source.Topic] = struct{}{}
		}
	}
	var total atomic.Int64
	var behind atomic.Bool
	group, waiting := errgroup.WithContext(ctx)
	for name := range names {
		group.Go(func() error {
			remaining, caughtUp, err := w.data.WaitCaughtUp(waiting, name, lag)
			if total.Add(remaining); !caughtUp {
				behind.Store(true)
			}
			return err
		})
	}
	if err = group.Wait(); err != nil {
		return 0, false, fmt.Errorf("check the offsets: %w", err)
	}
	return total.Load(), !behind.Load(), nil
}

// Translate implements api.Translator.
func (w *Worker) Translate(ctx context.Context, p route.Partition, at route.Offset) (api.Translation, error) {
	one, err := w.data.Translate(ctx, p, at)
	if errors.Is(err, connector.ErrNotAssigned) {
		err = fmt.Errorf("%w: %w", control.ErrNotFound, err)
	}
	return translated(one), err
}

// TranslateGroup implements api.Translator.
func (w *Worker) TranslateGroup(ctx context.Context, group string) (all []api.Translation, err error) {
	found, err := w.data.TranslateGroup(ctx, group)
	for _, one := range found {
		all = append(all, translated(one))
	}
	return all, err
}

func translated(t connector.Translation) api.Translation {
	return api.Translation{
		Topic: t.Source.Topic, Partition: t.Source.Partition, Offset: int64(t.Offset), TargetTopic: t.Target.Topic,
		TargetPartition: t.Target.Partition, TargetOffset: int64(t.TargetOffset), Exact: t.Exact, Reason: t.Reason,
	}
}
