package groupsync

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// sourcePartition is what a round knows about a source partition. All groups share it.
type sourcePartition struct {
	source   route.Partition
	template commit // the fields of a consumer's commit that do not depend on the group

	target       route.Partition // Partition is -1 if the target partition is unknown
	targetLog    wire.LogOffsets
	targetOrigin string // see originOf

	checkpoint *offsets.Checkpoint // shared with the store; the zero value if none is stored
	unmapped   []offsets.Span      // of the checkpoint
	topicID    string              // digest of the checkpoint's source topic ID
	// failedBack is true if the opposite route has stopped syncing the topic, so a synced offset cannot be synced back.
	failedBack  bool
	gaps        knownGaps
	notMirrored ranges // see findNotMirrored
	shared      string // see sharedReason
	// obstacle is why no offset of the partition can be translated. Its state is empty if there is no such reason.
	obstacle Result
	// The latest result of the offset map is cached, because a plan asks for the same offset several times.
	lookedUp    route.Offset
	translation offsets.Translation
}

// partition returns what the round knows about a source partition.
func (r *round) partition(source route.Partition) *sourcePartition {
	if r.latest == nil || r.latest.source != source { // a plan asks for each partition about ten times in a row
		r.latest = r.partitions[source]
	}
	if r.latest == nil {
		r.latest = r.describePartition(source)
		r.partitions[source] = r.latest
	}
	return r.latest
}

func (r *round) describePartition(source route.Partition) *sourcePartition {
	checkpoint := r.checkpoints[source]
	if checkpoint == nil {
		checkpoint = &offsets.Checkpoint{}
	}
	// If the source has stopped responding since the offsets were read, they belong to the topic that is mirrored.
	id := cmp.Or(r.source.topics[source.Topic].ID, checkpoint.SourceTopicID)
	digests := r.term.digests.of(r.source.listing.ClusterID, source.Topic, id)
	part := &sourcePartition{
		source:   source,
		template: commit{cluster: digests.cluster, topicID: digests.topicID, origin: digests.origin},
		target:   route.Partition{Topic: r.topics[source.Topic].Target, Partition: -1},

		checkpoint: checkpoint,
		topicID:    r.term.digests.of(r.source.listing.ClusterID, source.Topic, checkpoint.SourceTopicID).topicID,
		lookedUp:   route.NoOffset,
		unmapped:   slices.Collect(checkpoint.Unmapped()),
		failedBack: r.cutovers.FailedBack[source.Topic],
	}
	part.obstacle = r.findTarget(source, part)
	if part.obstacle.State == "" {
		part.obstacle = r.checkLogs(source, part)
	}
	part.shared = r.sharedReason(source, part.target)
	part.gaps = r.findGaps(source, part)
	part.notMirrored = part.findNotMirrored()
	if log, known := r.source.log(source); known {
		r.term.sourceStarts[source] = log.Start
	}
	return part
}

// findTarget sets the target partition, or returns why it is unknown.
func (r *round) findTarget(source route.Partition, partition *sourcePartition) Result {
	topic, mirrored := r.topics[source.Topic]
	onTarget := r.target.topics[topic.Target]
	switch err := cmp.Or(r.target.topicsErr, onTarget.Err); {
	case !mirrored && r.isCopy(source.Topic), topic.reversed && len(onTarget.Logs) > int(topic.Partitions):
		return resultOf(CopyOfTarget,
			fmt.Sprintf("topic %s is a copy of a topic of the target; its offsets are translated back only if the route "+
				"that writes it syncs the group too, and copies each partition of one topic to it, under another name",
				source.Topic))
	case !mirrored:
		return resultOf(TopicNotMirrored, fmt.Sprintf("topic %s is not mirrored", source.Topic))
	case topic.Target == "":
		return resultOf(NotMirroring, fmt.Sprintf("no worker has reported the target topic of topic %s yet", source.Topic))
	case errclass.Of(err) == errclass.NotFound:
		return resultOf(NotMirroring, fmt.Sprintf("target topic %s does not exist", topic.Target))
	case err != nil:
		return failure(TargetUnavailable, fmt.Errorf("describe target topic %s: %w", topic.Target, err))
	}

	// The checkpoint names the partition that its offset map describes, even if the target topic has grown since.
	n := source.Partition
	if c, stored := r.checkpoints[source]; stored && hasTarget(c) {
		n = c.TargetPartition()
	}
	if int(n) >= len(onTarget.Logs) {
		return resultOf(NotMirroring, fmt.Sprintf("target topic %s has no partition %d", topic.Target, n))
	}

	partition.target.Partition = n
	partition.targetLog = onTarget.Logs[n]
	partition.targetOrigin = r.term.digests.of(r.target.listing.ClusterID, topic.Target, onTarget.ID).origin
	return Result{}
}

// hasTarget reports whether a checkpoint names the target partition to which its source partition is copied.
func hasTarget(c *offsets.Checkpoint) bool { return !c.Foreign && c.SourceOffset >= 0 }

// checkLogs returns why the checkpoint cannot be used. The worker of an idle or paused partition may not have noticed
// yet that a topic was recreated or truncated.
func (r *round) checkLogs(partition route.Partition, part *sourcePartition) Result {
	checkpoint, stored := r.checkpoints[partition]
	switch suspended := r.topics[partition.Topic].Suspended[partition.Partition]; {
	case suspended != "":
		return resultOf(NotMirroring, suspended)
	case r.cutoversErr != nil:
		return resultOf(CheckpointsUnavailable, r.cutoversErr.Error())
	case !stored && r.loadErr != nil:
		return resultOf(CheckpointsUnavailable, "read the checkpoint: "+r.loadErr.Error())
	case !stored:
		return resultOf(NotMirroring, "the partition has not started")
	case part.targetLog.Err != nil:
		return failure(TargetUnavailable, fmt.Errorf("list the offsets of target partition %s: %w",
			part.target, part.targetLog.Err))
	case r.mayHaveOtherSources(part):
		return resultOf(TargetUnavailable, fmt.Sprintf(
			"cannot check whether another route writes to target topic %s: the groups %s* on the target cannot be read",
			part.target.Topic, lineage.GroupPrefix,
		))
	}

	// The source's topic ID is left out. An offset that was committed before the source topic was deleted or recreated
	// still belongs to the checkpoint, so translate compares the topic ID of each commit instead.
	sourceLog, sourceKnown := r.source.log(partition)
	source := offsets.LogState{End: sourceLog.End, EndKnown: sourceKnown}
	target := offsets.LogState{TopicID: r.target.topics[part.target.Topic].ID, End: part.targetLog.End, EndKnown: true}
	switch fit := checkpoint.Fit(source, target); {
	case fit.Target == offsets.LogReplaced:
		return resultOf(LogChanged, fmt.Sprintf("target topic %s was recreated after the last checkpoint", part.target.Topic))
	case fit.Target == offsets.LogTruncated:
		return resultOf(LogChanged, fmt.Sprintf(
			"target partition %s was truncated: its log ends at offset %d, and the checkpoint is at %d",
			part.target, part.targetLog.End, checkpoint.TargetOffset,
		))
	case fit.Source == offsets.LogTruncated:
		return resultOf(LogChanged, fmt.Sprintf(
			"source partition %s was truncated or recreated: its log ends at offset %d, and the checkpoint is at %d",
			partition, sourceLog.End, checkpoint.SourceOffset,
		))
	}
	return Result{}
}

// translate returns the target offset of a commit, or why it has none.
func (s *sourcePartition) translate(committed commit) (offsets.Translation, Result) {
	switch {
	case s.obstacle.State != "":
		return offsets.Translation{}, s.obstacle
	case s.cameFromTarget(committed):
		return offsets.Translation{}, resultOf(CameFromTarget,
			"another route synced this offset from the target to the source")
	case committed.topicID != s.topicID && committed.topicID != "" && s.topicID != "":
		return offsets.Translation{}, resultOf(LogChanged,
			"the source topic was recreated: the offset and the checkpoint have different topic IDs")
	case committed.beyond:
		return offsets.Translation{}, resultOf(BeyondSourceEnd,
			fmt.Sprintf("offset %d is beyond the log end offset of the source partition", committed.offset))
	}
	t := s.lookUp(max(0, committed.offset)) // a group without a commit has read nothing
	if t.Precision == offsets.Unknown {
		return t, resultOf(NotMirroring, t.Reason)
	}
	return t, Result{}
}

// cameFromTarget reports whether another route syncs the offset from the target to the source.
func (s *sourcePartition) cameFromTarget(committed commit) bool {
	return committed.synced && committed.origin == s.targetOrigin && !s.failedBack
}

// lookUp translates a source offset, which must not be negative, with the offset map.
func (s *sourcePartition) lookUp(offset route.Offset) offsets.Translation {
	if offset != s.lookedUp {
		s.lookedUp = offset
		s.translation = s.checkpoint.Translate(offset)
	}
	return s.translation
}

// hasUnreadCopyBefore reports whether the offset map shows that a group with the given committed source offset would skip
// a record at the given target offset. Records that the target has deleted do not count.
func (s *sourcePartition) hasUnreadCopyBefore(committed, target route.Offset) bool {
	next := max(0, committed)
	for _, span := range s.unmapped {
		if span.Source <= next && next < span.SourceEnd {
			next = span.SourceEnd
		}
	}
	t := s.lookUp(next)
	return t.Precision == offsets.Exact && max(t.Offset, s.targetLog.Start) < min(target, s.checkpoint.TargetOffset)
}
