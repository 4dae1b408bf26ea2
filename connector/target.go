package connector

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/mirror"
)

// topicsPerLook bounds one question about target topics: administration takes turns, and partitions that start wait behind it.
const topicsPerLook = 500

// targetLoop notices what others change of target topics. No answer to a batch tells of most of it.
func (c *Connector) targetLoop(ctx context.Context) {
	every(ctx, c.cfg.LoopInterval, func() {
		byTarget := c.byTarget()
		for topics := range slices.Chunk(slices.Sorted(maps.Keys(byTarget)), topicsPerLook) {
			if c.lookAtTargets(ctx, topics, byTarget) != nil {
				return // an unreachable target is told elsewhere
			}
		}
	})
}

// byTarget lists the partitions by their target topics, and has other topics forgotten.
func (c *Connector) byTarget() map[string][]*partition {
	byTarget := map[string][]*partition{}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.parts {
		if p.target.Topic != "" {
			byTarget[p.target.Topic] = append(byTarget[p.target.Topic], p)
		}
	}
	c.admin.sightings.keep(byTarget) // with the lock held, or the topic of a partition that starts just now would be forgotten
	return byTarget
}

// lookAtTargets tells what has changed of some topics, and starts the partitions anew whose plans no longer hold.
func (c *Connector) lookAtTargets(ctx context.Context, topics []string, byTarget map[string][]*partition) error {
	asking, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	target, err := c.target.Metadata(asking, topics...)
	if err != nil {
		return err
	}
	// The loss check runs last, because it waits for every partition leader.
	defer c.detectTargetLoss(ctx, target, byTarget)
	configs, _ := c.admin.target.NamedTopicConfigs(asking, watchedConfigs(), topics...) // what can't be read counts as unchanged
	for _, topic := range topics {
		now, parts := sight(target.Topics[topic], configs[topic]), byTarget[topic]
		if now.partitions == 0 {
			continue // its lanes tell that it is gone
		}
		c.drain(ctx, c.outdated(asking, parts, now))
		changes, had := c.admin.sightings.note(topic, now)
		if now.partitions > had && !c.grownWithSource(asking, sourceTopics(parts), now.partitions) {
			changes = append(changes, fmt.Sprintf("%d partitions instead of %d", now.partitions, had))
		}
		if len(changes) > 0 {
			c.deps.Events.Emit(events.Event{
				Type: events.TargetChanged, Severity: events.Warning, Topic: sourceTopics(parts)[0], Message: "the target topic was changed",
				Reason: "topic " + topic + ": " + strings.Join(changes, "; "),
			})
		}
	}
	return nil
}

func sourceTopics(parts []*partition) []string {
	topics := make([]string, 0, len(parts))
	for _, p := range parts {
		topics = append(topics, p.source.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}

// grownWithSource says that a target topic has no more partitions than the route gives it by itself, on this worker or another.
func (c *Connector) grownWithSource(ctx context.Context, sources []string, partitions int32) bool {
	if !c.cfg.CreateTopics {
		return false
	}
	m, err := c.source.Metadata(ctx, sources...)
	return err == nil && slices.ContainsFunc(sources, func(topic string) bool { return len(m.Topics[topic].Partitions) >= int(partitions) })
}

// outdated takes those of a target topic's partitions that would get another plan now, and could go on by it.
func (c *Connector) outdated(ctx context.Context, parts []*partition, now sighting) (taken []*partition) {
	c.mu.Lock()
	some := slices.ContainsFunc(parts, func(p *partition) bool { return c.outdatedLocked(p, now) })
	c.mu.Unlock()
	if !some {
		return nil
	}
	source, err := c.source.Metadata(ctx, sourceTopics(parts)...)
	if err != nil {
		return nil // nothing would start; the next look asks again
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range parts {
		// A start would halt where the source is gone or has outgrown the target, and set aside what is on disk where it was made anew.
		t := source.Topics[p.source.Topic]
		_, err := c.deps.Handler.Align(p.source.Topic, int32(len(t.Partitions)), now.partitions)
		if err == nil && !differ(p.origin, t.ID) && c.outdatedLocked(p, now) {
			p.gone = true
			taken = append(taken, p)
		}
	}
	return taken
}

// outdatedLocked says that a partition's plan no longer holds. One that is halted waits until it goes on: a changed setting must not end a halt that
// is an operator's to end.
func (c *Connector) outdatedLocked(p *partition, now sighting) bool {
	was := p.basis
	if c.suspended || p.lane == nil || p.gone || c.parts[p.source] != p || differ(was.id, now.id) || p.lane.Halted() {
		return false
	}
	if now.partitions > was.partitions && p.source.Partition%now.partitions != p.target.Partition {
		// What another owner has sent beyond the checkpoint, before us or beside us, would be copied to both partitions.
		return c.company(p.source.Topic) == mirror.Alone && p.lane.Even()
	}
	return now.configs != nil && (keepsTimes(now.configs) != keepsTimes(was.configs) || batchLimit(now.configs) != batchLimit(was.configs))
}
