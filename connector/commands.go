package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/translate"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/offsets"
)

// Reset is an operator's request to move a partition's checkpoint.
type Reset = recovery.Reset

var (
	// ErrNotAssigned means that a partition is not assigned to this worker.
	ErrNotAssigned = errors.New("the partition is not assigned to this worker")
	// ErrBusy means that an earlier reset of the partition has not finished.
	ErrBusy = errors.New("an earlier reset of the partition is still in progress")
)

// ResetRejected reports whether err means that the offset of a reset is invalid. Such a reset must not be retried.
func ResetRejected(err error) bool { return recovery.ResetRejected(err) }

// Reset drains a partition and restarts it from another offset, in a new producer epoch. It returns when the new
// checkpoint is stored or the reset is rejected, and waits while a cluster or the store is unavailable. It can return
// *recovery.RangeError, *recovery.NoMatchError, ErrNotAssigned, ErrBusy or the error of r.SaveFrom. If ctx ends, the
// reset is canceled.
func (c *Connector) Reset(ctx context.Context, source route.Partition, r Reset) error {
	request := &recovery.ResetRequest{Reset: r, Result: make(chan error, 1)}
	c.mu.Lock()
	p := c.parts[source]
	switch {
	case p == nil || p.unassigned:
		c.mu.Unlock()
		return fmt.Errorf("reset %s: %w", source, ErrNotAssigned)
	case !p.resume.Reset.CompareAndSwap(nil, request):
		c.mu.Unlock()
		return fmt.Errorf("reset %s: %w", source, ErrBusy)
	}
	c.drainLocked(ctx, p)
	c.mu.Unlock()
	c.requestStart()
	select {
	case err := <-request.Result:
		return err
	case <-p.removed:
		return fmt.Errorf("reset %s: %w", source, ErrNotAssigned)
	case <-ctx.Done():
		c.mu.Lock()
		defer c.mu.Unlock()
		if current := c.parts[source]; current != nil { // a restart may have replaced p with a new value
			current.resume.Reset.CompareAndSwap(request, nil)
		}
		return fmt.Errorf("reset %s: %w", source, ctx.Err())
	}
}

// Retry retries a halted partition at once. It returns false if the partition is not on this worker.
func (c *Connector) Retry(source route.Partition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.parts[source]
	if p == nil {
		return false
	}
	if p.lane != nil {
		p.lane.Retry()
	}
	c.requestStart()
	return true
}

// Configure replaces the pauses and limits of a topic. They also apply to partitions that are assigned later. It does
// not block. The topic control.AllTopics pauses the whole route.
func (c *Connector) Configure(topic string, t control.Topic) {
	t = t.Clone()
	c.mu.Lock()
	was := c.settings[topic]
	c.settings[topic] = t
	if t.IsZero() {
		delete(c.settings, topic)
	}
	for source, p := range c.parts {
		if source.Topic != topic && topic != control.AllTopics {
			continue
		}
		if p.lane != nil {
			p.lane.Pause(c.pausedLocked(source))
		}
		c.updateSpillHoldLocked(p)
	}
	c.mu.Unlock()
	c.limitTopic(topic)
	for number := range was.Partitions {
		if _, still := t.Partitions[number]; !still {
			c.mirror.SetPartitionLimits(route.Partition{Topic: topic, Partition: number}, mirror.Limits{})
		}
	}
	for number, s := range t.Partitions {
		c.mirror.SetPartitionLimits(route.Partition{Topic: topic, Partition: number}, mirror.Limits(s.Limits))
	}
}

// Reconfigure applies a reloaded configuration. It updates the topic selection, which is used for loop detection and
// for merged topics, and applies the Handler's current topic rate limits. Calls must not overlap.
func (c *Connector) Reconfigure(selection loops.Selection) {
	c.loops.SetSelection(&selection)
	c.topics.SetSelection(&selection)
	c.limitConfiguredTopics()
}

// limitConfiguredTopics applies the topic rate limits from the configuration, and removes the limits that are no longer
// configured.
func (c *Connector) limitConfiguredTopics() {
	before := c.configuredLimits
	c.configuredLimits = slices.Collect(maps.Keys(c.deps.Handler.Limits()))
	for _, topic := range slices.Concat(before, c.configuredLimits) {
		c.limitTopic(topic)
	}
}

// limitTopic applies an operator's rate limits to a topic. The configuration's limits apply where the operator set none.
func (c *Connector) limitTopic(topic string) {
	c.limiting.Lock()
	defer c.limiting.Unlock()
	c.mu.Lock()
	set := c.settings[topic].Limits
	c.mu.Unlock()
	configured := c.deps.Handler.Limits()[topic]
	c.mirror.SetTopicLimits(topic, mirror.Limits{
		RecordsPerSecond: cmp.Or(set.RecordsPerSecond, configured.RecordsPerSecond),
		BytesPerSecond:   cmp.Or(set.BytesPerSecond, float64(configured.BytesPerSecond)),
	})
}

// pausedLocked reports whether an operator has paused a partition.
func (c *Connector) pausedLocked(p route.Partition) bool {
	return c.settings[p.Topic].IsPaused(p.Partition) || c.settings[control.AllTopics].Paused
}

// SetLimits sets the rate limits for all partitions together.
func (c *Connector) SetLimits(l mirror.Limits) { c.mirror.SetLimits(l) }

// Translate finds the target offset of a source offset. If that is unknown, the result includes the reason. The
// partition need not be assigned to this worker, because the translation starts from the stored checkpoint. Translate
// returns ErrNotAssigned for an unassigned partition without a checkpoint, or an error of a broker or the store.
func (c *Connector) Translate(ctx context.Context, source route.Partition, at route.Offset) (translate.Translation, error) {
	out := translate.Translation{Source: source, Offset: at, TargetOffset: route.NoOffset}
	stored, err := c.deps.Store.Load(ctx, []route.Partition{source})
	if err != nil {
		return out, fmt.Errorf("load checkpoint: %w", err)
	}
	from, found := stored[source]
	c.mu.Lock()
	p, reason := c.parts[source], ""
	if p != nil {
		out.Target, reason = p.target, inactiveReasonLocked(p)
	}
	c.mu.Unlock()
	switch {
	case reason != "":
		out.Reason = reason
		return out, nil
	case !found && p == nil:
		return out, fmt.Errorf("translate an offset of %s: %w", source, ErrNotAssigned)
	case !found:
		from = offsets.Checkpoint{Partition: source, SourceOffset: route.NoOffset}
	}
	return translate.Translator{
		Handler: c.deps.Handler, Source: c.source, Target: c.target,
		ReadCommitted: c.cfg.readCommitted(), DropLoops: c.cfg.DropLoops, SourceTimeout: translateSourceTimeout,
	}.Translate(ctx, from, at)
}

// inactiveReasonLocked returns why a halted or stopped partition is not mirrored, or "" for any other partition.
func inactiveReasonLocked(p *partition) string {
	inactive, reason := p.state == halted || p.state == stopped, p.reason
	if p.lane != nil {
		var laneState mirror.State
		laneState, reason = p.lane.State()
		inactive = laneState == mirror.Halted || laneState == mirror.Stopped
	}
	if !inactive {
		return ""
	}
	return "the partition is not being mirrored: " + reason
}

// translateSourceTimeout is how long an offset translation waits for a source that does not respond.
const translateSourceTimeout = 10 * time.Second

// TranslateGroup translates the committed offsets of a source consumer group for this worker's partitions, in order.
func (c *Connector) TranslateGroup(ctx context.Context, group string) ([]translate.Translation, error) {
	committed, err := c.sourceAdmin.GroupOffsets(ctx, group)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	all := make([]translate.Translation, 0, len(committed))
	for _, p := range slices.SortedFunc(maps.Keys(committed), route.Partition.Compare) {
		c.mu.Lock()
		assigned := c.parts[p] != nil
		c.mu.Unlock()
		if !assigned {
			continue
		}
		one, err := c.Translate(ctx, p, committed[p])
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}
