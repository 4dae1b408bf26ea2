package offsets

import "github.com/causeway-mirror/causeway/internal/route"

// LogState is what a cluster has reported about the log of a partition. The zero value means that nothing is known, for
// example because the cluster is unreachable.
type LogState struct {
	// Missing is true if the cluster has responded that the topic or the partition does not exist.
	Missing bool
	// TopicID is zero if it is unknown.
	TopicID route.TopicID
	// End is the log end offset, if EndKnown is true. It must have been listed after the checkpoint was read. Otherwise a
	// checkpoint that has advanced in the meantime looks like a truncation.
	End      route.Offset
	EndKnown bool
}

// LogChange says why the offset in a checkpoint is no longer valid for a log.
type LogChange int

const (
	// LogUnchanged means that nothing in the LogState contradicts the checkpoint. This is not a proof: a truncated log
	// may have grown beyond the checkpoint again.
	LogUnchanged LogChange = iota
	// LogReplaced means that the partition was deleted, or that its topic was recreated with another topic ID (KIP-516).
	LogReplaced
	// LogTruncated means that the log ends before the checkpoint. Without topic IDs, a recreated topic has this result
	// too.
	LogTruncated
)

// Fit is the result of [Checkpoint.Fit] for each of the two logs.
type Fit struct {
	Source, Target LogChange
}

// Fit compares the checkpoint with the current logs of its source partition and its target partition. A reader of a
// stored checkpoint must do so before it relies on the offsets, because the worker of an idle, paused or stopped
// partition may not have noticed that a log was recreated or truncated.
func (c Checkpoint) Fit(source, target LogState) Fit {
	return Fit{
		Source: source.changeSince(c.SourceTopicID, c.SourceOffset),
		Target: target.changeSince(c.TargetTopicID, c.TargetOffset),
	}
}

func (l LogState) changeSince(id route.TopicID, offset route.Offset) LogChange {
	switch {
	case l.Missing, id.Differs(l.TopicID):
		return LogReplaced
	case l.EndKnown && l.End < offset:
		return LogTruncated
	}
	return LogUnchanged
}
