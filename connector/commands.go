package connector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/translate"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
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
// not block.
func (c *Connector) Configure(topic string, t control.Topic) {
	t = t.Clone()
	c.mu.Lock()
	was := c.settings[topic]
	c.settings[topic] = t
	if t.IsZero() {
		delete(c.settings, topic)
	}
	for source, p := range c.parts {
		if source.Topic != topic {
			continue
		}
		if p.lane != nil {
			p.lane.Pause(t.IsPaused(source.Partition))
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
	return c.settings[p.Topic].IsPaused(p.Partition)
}

// SetLimits sets the rate limits for all partitions together.
func (c *Connector) SetLimits(l mirror.Limits) { c.mirror.SetLimits(l) }

// Translate finds the target offset of a source offset. If that is unknown, the result includes the reason. It returns
// ErrNotAssigned, or an error of a broker or the store.
func (c *Connector) Translate(ctx context.Context, p route.Partition, at route.Offset) (translate.Translation, error) {
	out, err := c.translate(ctx, p, at)
	// While the source is unreachable, topic discovery finds nothing, so no partition is assigned. In that case, return
	// the connection error instead of ErrNotAssigned.
	if errors.Is(err, ErrNotAssigned) {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if _, err := c.source.Metadata(ctx, p.Topic); err != nil {
			return out, fmt.Errorf("translate an offset of %s: the source cluster is unreachable, "+
				"but offset translation needs to read from both clusters: %w", p, err)
		}
	}
	return out, err
}

func (c *Connector) translate(ctx context.Context, source route.Partition, at route.Offset) (translate.Translation, error) {
	out := translate.Translation{Source: source, Offset: at, TargetOffset: route.NoOffset}
	c.mu.Lock()
	p := c.parts[source]
	if p == nil {
		c.mu.Unlock()
		return out, fmt.Errorf("translate an offset of %s: %w", source, ErrNotAssigned)
	}
	inactive, reason := p.state == halted || p.state == stopped, p.reason
	if out.Target = p.target; p.lane != nil {
		var laneState mirror.State
		laneState, reason = p.lane.State()
		inactive = laneState == mirror.Halted || laneState == mirror.Stopped
	}
	c.mu.Unlock()
	switch {
	case inactive:
		out.Reason = "the partition is not being mirrored: " + reason
		return out, nil
	case out.Target.Topic == "":
		return out, fmt.Errorf("translate an offset of %s: the partition has not started: %s", source, reason)
	}
	return translate.Translator{
		Store: c.deps.Store, Handler: c.deps.Handler, Source: c.source, Target: c.target,
		ReadCommitted: c.cfg.readCommitted(), DropLoops: c.cfg.DropLoops,
	}.Translate(ctx, source, out.Target, at)
}

// TranslateGroup translates the committed offsets of a source consumer group for this worker's partitions, in order.
func (c *Connector) TranslateGroup(ctx context.Context, group string) ([]translate.Translation, error) {
	committed, err := c.sourceAdmin.GroupOffsets(ctx, group)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	all := make([]translate.Translation, 0, len(committed))
	for _, p := range slices.SortedFunc(maps.Keys(committed), route.Partition.Compare) {
		if one, err := c.translate(ctx, p, committed[p]); err == nil {
			all = append(all, one)
		} else if !errors.Is(err, ErrNotAssigned) {
			return nil, err
		}
	}
	return all, nil
}
