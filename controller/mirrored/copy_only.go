package mirrored

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file separates the standby topics from the copy-only topics. It collects the facts, and route.Copying.CopyOnly
// decides.

// copyOnlyTopics describes the topics that are only copied.
type copyOnlyTopics struct {
	reasons map[string]route.CopyOnly // by source topic
	targets map[string]int            // the number of source topics, by target topic
}

// storedFacts holds the facts that ForCutover has read from the checkpoints. With them, a failover separates the topics
// in the same way without the source and without the workers.
type storedFacts struct {
	// unassigned has the topics that only have checkpoints, because the source has not responded yet.
	unassigned map[string]observe.Topic
	// merging has the topics of which a partition is copied to a target partition with another number.
	merging map[string]bool
}

// CopyOnly returns the topics that are only copied, each with the reason. It does no I/O. The caller must not change the
// result.
func (t *Topics) CopyOnly() map[string]route.CopyOnly { return t.listCopyOnly().reasons }

// IsCopyOnlyTarget reports whether a target topic is the copy of a topic of CopyOnly. It does no I/O.
func (t *Topics) IsCopyOnlyTarget(target string) bool { return t.listCopyOnly().targets[target] > 0 }

// CopyOnlyByConfig returns why the configuration alone makes a source topic copy-only, or "". The topic need not exist.
func (t *Topics) CopyOnlyByConfig(topic string) route.CopyOnly {
	return t.deps.Copying(topic).CopyOnly()
}

// Standbys is like Copied, without the copy-only topics.
func (t *Topics) Standbys() []metasync.Topic {
	copied := t.Copied()
	copyOnly := t.CopyOnly()
	return slices.DeleteFunc(copied, func(topic metasync.Topic) bool { return copyOnly[topic.Source] != "" })
}

// OtherWriters returns why the target partition of a source partition is known to get other records too, or "". It does no
// I/O.
func (t *Topics) OtherWriters(source, target route.Partition) route.CopyOnly {
	if reason := t.otherWriters(source.Topic, target.Topic, t.listCopyOnly()); reason != "" {
		return reason
	}
	term, err := t.deps.Term()
	if err != nil || !t.deps.MayMergePartitions {
		return ""
	}

	assigned := term.State().Topics[source.Topic]
	polled := t.deps.Workers.Polled()
	for n := range assigned.Partitions {
		other := polled.Partition(assigned.Owner(n), route.Partition{Topic: source.Topic, Partition: n})
		otherTarget := n
		if other != nil {
			otherTarget = other.TargetPartition
		}
		if n != source.Partition && otherTarget == target.Partition {
			return route.CopyOnlyMerged
		}
	}
	return ""
}

// otherWriters returns why a whole target topic has other writers than a source topic, or "". At-least-once delivery and an
// irreversible rename make a topic copy-only, but add no writer.
func (t *Topics) otherWriters(source, target string, copyOnly copyOnlyTopics) route.CopyOnly {
	facts := t.deps.Copying(source)
	facts.AtLeastOnce = false
	facts.Irreversible = false
	facts.Merged = facts.Merged || target != "" && copyOnly.targets[target] > 1
	return facts.CopyOnly()
}

func (t *Topics) listCopyOnly() copyOnlyTopics {
	term, err := t.deps.Term()
	if err != nil {
		return copyOnlyTopics{}
	}
	return t.classify(t.inputsOf(term), t.stored.Load())
}

// classify returns the copy-only topics among all topics of the direction.
func (t *Topics) classify(now inputs, stored *storedFacts) copyOnlyTopics {
	assigned := t.describeAssigned(now)
	now.stored = stored
	return t.copyOnly.get(now, func() copyOnlyTopics {
		topics := maps.Clone(assigned)
		maps.Copy(topics, stored.unassigned)
		sources := make(map[string]int, len(topics)) // by target topic
		for _, topic := range topics {
			sources[topic.Target]++
		}
		reportedMerging := t.reportedMerging(now)

		found := copyOnlyTopics{reasons: map[string]route.CopyOnly{}, targets: map[string]int{}}
		for name, topic := range topics {
			facts := t.deps.Copying(name)
			// Without the mapping file, only the reports of the workers show that two topics have one target topic.
			sameTarget := topic.Target != "" && sources[topic.Target] > 1
			facts.Merged = facts.Merged || sameTarget || stored.merging[name] || reportedMerging[name]
			if reason := facts.CopyOnly(); reason != "" {
				found.reasons[name] = reason
				found.targets[topic.Target]++
			}
		}
		return found
	})
}

// reportedMerging returns storedFacts.merging according to the latest reports of the workers.
func (t *Topics) reportedMerging(now inputs) map[string]bool {
	if !t.deps.MayMergePartitions {
		return nil
	}
	merging := map[string]bool{}
	for _, report := range now.polled.ByWorker {
		for _, p := range report.Partitions {
			if p.TargetPartition != p.Partition {
				merging[p.Topic] = true
			}
		}
	}
	return merging
}

// readMerging returns storedFacts.merging. It reads the checkpoints of the partitions that no worker is copying.
func (t *Topics) readMerging(ctx context.Context, topics map[string]observe.Topic, now inputs) (map[string]bool, error) {
	merging := map[string]bool{}
	if !t.deps.MayMergePartitions {
		return merging, nil
	}

	var unreported []route.Partition
	for name, topic := range topics {
		if t.CopyOnlyByConfig(name) != "" {
			continue
		}
		for n := range topic.Partitions {
			p := route.Partition{Topic: name, Partition: n}
			reported := now.polled.Partition(now.state.Topics[name].Owner(n), p)
			if reported == nil || !reported.Copying {
				unreported = append(unreported, p)
			} else if reported.TargetPartition != n {
				merging[name] = true
			}
		}
	}
	if len(unreported) == 0 {
		return merging, nil
	}

	checkpoints, unreadable := boundary.ViewEach(ctx, t.deps.Store, unreported)
	for _, err := range unreadable {
		if !errors.Is(err, offsets.ErrCorrupt) { // a corrupt checkpoint must not prevent the failover of other topics
			return nil, fmt.Errorf("read the checkpoints: %w", err)
		}
	}
	for p, checkpoint := range checkpoints {
		if checkpoint.SourceOffset >= 0 && checkpoint.TargetPartition() != p.Partition {
			merging[p.Topic] = true
		}
	}
	return merging, nil
}

// keep stores the facts for CopyOnly, and returns them. Equal facts keep their address, so that the listing stays valid.
func (t *Topics) keep(facts *storedFacts) *storedFacts {
	previous := t.stored.Load()
	if maps.Equal(previous.unassigned, facts.unassigned) && maps.Equal(previous.merging, facts.merging) {
		return previous
	}
	t.stored.Store(facts)
	return facts
}
