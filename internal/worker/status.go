package worker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/connector/padding"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Snapshot returns the status of the data path, combined with the status of the cluster membership and of the
// checkpoint store.
func (w *Worker) Snapshot() api.Snapshot {
	s := w.dataPathSnapshot()
	s.Selection = w.mappings.Problems()
	membership := w.deps.Member.Status()
	_, suspended := w.model.Suspended()
	switch {
	case w.draining.Load():
		s.State, s.Reason = api.StateDraining, "shutting down"
	case suspended:
		s.State, s.Reason = api.StateSuspended, "ZooKeeper is not responding, so the partitions may be reassigned to another worker"
		if membership.Reason != "" {
			s.Reason += ": " + membership.Reason
		}
	case membership.Session == "":
		s.State, s.Reason = api.StateStarting, membership.Reason
	case s.State == api.StateMirroring:
		if err := w.deps.Store.LastError(); err != nil { // show the store's error here, because the blocked partitions do not report it
			s.State, s.Reason = api.StateDegraded, "checkpoint store: "+err.Error()
		}
	}
	return s
}

// dataPathSnapshot returns the connector's status in the API's format.
func (w *Worker) dataPathSnapshot() api.Snapshot {
	status := w.data.Status()
	s := api.Snapshot{State: status.State, Reason: status.Reason, Unreachable: status.Unreachable, Partitions: make([]api.Partition, len(status.Partitions))}
	for i := range status.Partitions {
		p := &status.Partitions[i]
		if status.Unreachable != "" { // the offsets that the lag is computed from are stale
			p.LagRecords, p.LagBytes = -1, -1
			if p.State == api.StateMirroring {
				p.State, p.Reason = api.StateDegraded, status.Reason
			}
		}
		s.Partitions[i] = api.Partition{
			Topic: p.Source.Topic, Partition: p.Source.Partition, TargetTopic: p.Target.Topic, TargetPartition: p.Target.Partition,
			Worker: w.deps.ID, State: p.State, Reason: p.Reason,
			LogOffsets: api.LogOffsets{SourceStart: p.LogOffsets.Start, SourceEnd: p.LogOffsets.End, SourceLastStable: p.LogOffsets.LastStable},
			Position:   p.Position, Acked: p.Acked, Committed: p.Committed, TargetEnd: p.TargetEnd,
			LagRecords: p.LagRecords, LagBytes: p.LagBytes, LagSeconds: p.LagSeconds, RecordsPerSecond: p.RecordsPerSecond, BytesPerSecond: p.BytesPerSecond,
			SpilledBytes: p.SpilledBytes, Path: p.Path, LastError: p.LastError, Risk: p.Risk, HeldBackRecords: p.HeldBack,
			Offsets: string(p.Offsets.Alignment), OffsetsReason: p.Offsets.Reason, Padding: paddingOf(p.Padding),
			SourceTopicID: p.SourceTopicID.String(), Throttled: p.Throttled, Delivery: status.Delivery,
			RecoveryPointSeconds: recoveryPointSeconds(p),
		}
	}
	return s
}

func paddingOf(p *padding.Progress) *api.Padding {
	if p == nil {
		return nil
	}
	out := &api.Padding{From: p.From, Reached: p.Reached, To: p.To, SecondsRemaining: -1}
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
	case p.State == api.StateMirroring && p.LagRecords == 0:
		return 0
	}
	return -1
}

// Excluded lists the topics that are not copied because they would form a replication loop.
func (w *Worker) Excluded() []api.Excluded {
	looping := w.data.LoopingTopics()
	out := make([]api.Excluded, 0, len(looping))
	for _, topic := range slices.Sorted(maps.Keys(looping)) {
		out = append(out, api.Excluded{Topic: topic, Reason: looping[topic]})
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
