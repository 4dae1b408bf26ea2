package handler

import "fmt"

// AlignmentError means that a target topic has fewer partitions than its source topic.
type AlignmentError struct {
	Topic, Target    string // source topic, target topic
	SourcePartitions int32
	TargetPartitions int32
}

// Error reports both partition counts and how to fix the mismatch.
func (e *AlignmentError) Error() string {
	return fmt.Sprintf("topic %s has %d partitions, target topic %s has %d: add partitions to %s until it has %d, or set partition_mismatch: %s",
		e.Topic, e.SourcePartitions, e.Target, e.TargetPartitions, e.Target, e.SourcePartitions, Modulo)
}

// Alignment maps the partitions of one source topic to those of its target topic.
type Alignment struct {
	source, target int32
	topicShared    bool // another source topic is mapped to the same target topic
}

// Target returns the target partition of source partition p, which must exist in the source topic.
//
// The result "shared" is true if other source partitions may write to the same target partition. Partition p then needs
// its own producer ID, because a broker tracks one sequence per producer ID and partition. The check is conservative:
// it uses only the configuration and the partition counts. Call Align again after partitions are added to either topic,
// because both results can change.
func (a Alignment) Target(p int32) (target int32, shared bool) {
	target = p % a.target
	alone := p < a.target && int64(p)+int64(a.target) >= int64(a.source)
	return target, a.topicShared || !alone
}

// Align maps source partition i to target partition i. The target topic may have more partitions than the source topic.
// If it has fewer, Align returns an *AlignmentError, unless PartitionMismatch is Modulo.
func (h *Handler) Align(topic string, sourcePartitions, targetPartitions int32) (Alignment, error) {
	r := h.rules.Load()
	target, err := r.mapping.target(topic)
	if err != nil {
		return Alignment{}, err
	}
	if sourcePartitions <= 0 || targetPartitions <= 0 || (targetPartitions < sourcePartitions && !r.modulo) {
		return Alignment{}, &AlignmentError{Topic: topic, Target: target, SourcePartitions: sourcePartitions, TargetPartitions: targetPartitions}
	}
	return Alignment{source: sourcePartitions, target: targetPartitions, topicShared: r.mapping.shared(topic, target)}, nil
}
