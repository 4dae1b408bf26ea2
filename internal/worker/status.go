package worker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Report returns the facts and the conditions of the worker and its partitions. It does no I/O. The caller owns the
// result, but not the elements of its Partitions.
func (w *Worker) Report() *status.Report {
	conditions := w.conditions(time.Now())
	outage := slices.ContainsFunc(conditions, func(c status.Condition) bool {
		return c.Scope == status.ScopeRoute && c.Code.Entry().Records
	})
	return &status.Report{
		Conditions: conditions,
		Partitions: w.data.Status.Partitions(outage),
		Excluded:   w.data.Status.Excluded(),
	}
}

// storeFailingAfter is how long the store may fail before that is a condition. A leader change of the state topic takes
// less time, and so does the detection of the outage of its cluster.
const storeFailingAfter = 7 * time.Second

// conditions returns the conditions that do not belong to a partition. Its cost does not depend on the number of
// partitions.
func (w *Worker) conditions(now time.Time) []status.Condition {
	source := w.deps.Source.Status()
	target := w.deps.Target.Status()
	all := slices.Concat(source.Current(now, status.SourceUnknown), target.Current(now, status.TargetUnknown),
		w.data.Status.BrokerConditions(), w.mappings.Conditions(), w.expiry.conditions(),
		w.deps.Resources.memoryConditions(), offsets.Conditions(w.deps.Store))
	membership := w.deps.Member.Status()
	switch since, suspended := w.model.Suspended(); {
	case w.draining.Load():
		all = append(all, status.Draining.OfRoute(""))
	case suspended:
		all = append(all, status.WorkerSuspended.OfRoute(membership.Reason).From(since))
	case membership.Session == "":
		all = append(all, status.RouteStarting.OfRoute(membership.Reason))
	}
	if err := w.deps.Store.LastError(); err != nil {
		all = append(all, status.StateUnavailable.OfRoute(err.Error()))
	}
	w.since.Stamp(now, all)
	return slices.DeleteFunc(all, func(c status.Condition) bool {
		lasted := now.Sub(c.Since)
		briefOutage := c.Code == status.StateUnavailable && lasted < storeFailingAfter
		briefPeak := c.Code == status.MemoryExhausted && lasted < exhaustedAfter
		return briefOutage || briefPeak
	})
}

// Status implements api.Mirror for a process that sees only the partitions of this worker.
func (w *Worker) Status() *status.Status {
	return status.OfWorker(w.settings.Load().RouteName().ID().Name, w.deps.ID, w.Report(), time.Now())
}

// Excluded implements api.Mirror.
func (w *Worker) Excluded() []status.Excluded { return w.data.Status.Excluded() }

// ConfirmTarget checks that the target still has the records that it has acknowledged, for this worker's partitions of a
// topic ("" means all topics). It does not wait for the lag, and succeeds if the worker has no such partition.
func (w *Worker) ConfirmTarget(ctx context.Context, topic string) error {
	if topic != "" && !w.data.Assignment.HasTopic(topic) {
		return nil
	}
	_, _, err := w.WaitCaughtUp(ctx, topic, math.MaxInt64)
	return err
}

// WaitCaughtUp implements api.Mirror; see connector.Waiter.WaitCaughtUp.
func (w *Worker) WaitCaughtUp(ctx context.Context, topic string, lag int64) (present int64, ok bool, err error) {
	if present, ok, err = w.data.Waiter.WaitCaughtUp(ctx, topic, lag); err != nil {
		return 0, false, fmt.Errorf("check the offsets: %w", err)
	}
	return present, ok, nil
}

// Translate implements api.Translator.
func (w *Worker) Translate(ctx context.Context, p route.Partition, at route.Offset) (route.Translation, error) {
	one, err := w.data.Translator.Translate(ctx, p, at)
	if errors.Is(err, connector.ErrNotAssigned) {
		err = fmt.Errorf("%w: %w", route.ErrNotFound, err)
	}
	return translated(one), err
}

// TranslateGroup implements api.Translator.
func (w *Worker) TranslateGroup(ctx context.Context, group string) (all []route.Translation, err error) {
	found, err := w.data.Translator.TranslateGroup(ctx, group)
	for _, one := range found {
		all = append(all, translated(one))
	}
	return all, err
}

func translated(t connector.Translation) route.Translation {
	return route.Translation{
		Topic:           t.Source.Topic,
		Partition:       t.Source.Partition,
		Offset:          int64(t.Offset),
		TargetTopic:     t.Target.Topic,
		TargetPartition: t.Target.Partition,
		TargetOffset:    int64(t.TargetOffset),
		Exact:           t.Exact,
		Reason:          t.Reason,
	}
}
