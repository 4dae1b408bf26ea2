package mirror

import (
	"cmp"
	"fmt"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Policy is the action that a partition takes on one kind of error.
type Policy string

// The possible actions. The Policies struct describes which actions apply to each kind of error.
const (
	Halt     Policy = "halt"     // wait until an operator fixes the cause or resets the offset
	Continue Policy = "continue" // continue with the records that the source has
	Recopy   Policy = "recopy"   // start again at the source's log start offset
	Skip     Policy = "skip"     // skip the record
	Raise    Policy = "raise"    // raise the target's max.message.bytes so that the record fits
	Stop     Policy = "stop"     // stop without reporting an error
	// DeadLetter writes the record to a dead-letter topic and then skips it.
	DeadLetter Policy = "dead-letter"
)

// Policies holds the policy for each kind of error. The fields correspond to the route.on.* configuration keys.
type Policies struct {
	// Truncated applies if the source deleted records before they were copied. Continue and Recopy both resume at the
	// log start offset.
	Truncated Policy
	// Recreated applies if the source topic was deleted and created again. Continue and Recopy both start at its first
	// record.
	Recreated Policy
	// Diverged applies if the source lost records that were already copied, as in an unclean leader election. Continue
	// resumes at the offset where the logs diverge.
	Diverged Policy
	// Deleted applies if the source topic no longer exists. With both Stop and Halt, the partition resumes
	// automatically if the topic reappears.
	Deleted Policy
	// TargetLost applies if the target has lost acknowledged records or its topic was recreated. Continue accepts the
	// loss. After Halt, an operator copies the lost records again with a reset.
	TargetLost Policy
	// ForeignWriter applies if another producer writes to the target partition.
	ForeignWriter Policy
	// Oversized applies if the target rejects a record as too large. With the policy Raise, the partition halts until
	// Causeway has increased the target topic's size limit.
	Oversized Policy
	// Refused applies if the target rejects a record as invalid, for example for its timestamp or a missing key. A
	// missing ACL always halts the partition.
	Refused Policy
}

// forRejection returns the policy for a Kafka error code from the target, and the policy's key under route.on.
func (p Policies) forRejection(code string) (Policy, string) {
	switch code {
	case codeTooLarge, codeBeyondSegment:
		return p.Oversized, "oversized"
	case codeInvalidTimestamp, codeInvalidRecord:
		return p.Refused, "refused"
	}
	return Halt, ""
}

// byKey maps the keys of route.Policies to the fields of p.
func (p *Policies) byKey() map[string]*Policy {
	return map[string]*Policy{
		"truncated":      &p.Truncated,
		"recreated":      &p.Recreated,
		"diverged":       &p.Diverged,
		"deleted":        &p.Deleted,
		"target_lost":    &p.TargetLost,
		"foreign_writer": &p.ForeignWriter,
		"oversized":      &p.Oversized,
		"refused":        &p.Refused,
	}
}

// PoliciesOf converts the route.on settings to Policies, with defaults for missing keys. It does not validate the
// values; package config does.
func PoliciesOf(settings map[string]string) Policies {
	var p Policies
	known := route.Policies()
	for key, policy := range p.byKey() {
		*policy = Policy(cmp.Or(settings[key], known[key][0]))
	}
	return p
}

// Cause is the reason why a partition cannot continue from its checkpoint in the same producer epoch.
type Cause int8

// The causes of an epoch bump. The zero value means that no bump is needed.
const (
	Recreated      Cause = iota + 1 // the source topic was recreated
	Uncounted                       // it is unknown which records the target has after the checkpoint; resume at the checkpoint
	Diverged                        // the source log has diverged; resume at the offset where it diverges
	CopyAgain                       // copy the source log again from its log start offset
	RecordSkipped                   // the target rejects a record and has acknowledged all earlier ones; resume after the record
	RecordsDeleted                  // the source deleted uncopied records and the target has all earlier ones; resume after them
	Lost                            // the target has lost acknowledged records; resume at the checkpoint without them

	// ProducerIDForgotten means that the target broker has lost its state for the producer ID and accepts only sequence
	// 0. The target has no records after the checkpoint. EpochBump.At is the checkpoint's source offset.
	ProducerIDForgotten
	// RecreatedWithoutID means that the source topic was recreated on a cluster without topic IDs. Only the fetcher can
	// detect this.
	RecreatedWithoutID
	// Compacted means that the source is compacted, and that a batch of another fetch may still arrive in the producer
	// epoch. The target had no records after the checkpoint. EpochBump.At is the checkpoint's source offset.
	Compacted
)

// EpochBump is a lane's request to restart its partition in a new producer epoch.
type EpochBump struct {
	Cause Cause
	// At is a source offset: the first diverging offset for Diverged, the rejected record for RecordSkipped, and the
	// first deleted record for RecordsDeleted.
	At route.Offset
	To route.Offset // RecordsDeleted: the source's log start offset
	// End is used for the cause RecordsDeleted. It is the target offset after the last copied record. If it is 0, the
	// checkpoint's target offset is used. For Lost, it is the offset at which the target has stored a batch after the
	// loss, or route.NoOffset.
	End         route.Offset
	LostOffsets int64  // RecordsDeleted: how many of the deleted offsets are not on the target
	Kind        string // RecordSkipped: "oversized" or "refused"
	Fills       bool   // Compacted: the new epoch begins with a hole that markers fill
	// Record is a batch with only the rejected record, if it must be written to the dead-letter topic.
	Record batch.Batch
	// LeaderEpoch is the source's leader epoch of the rejected record.
	LeaderEpoch int32
	Reason      string
	// ProducerID and ProducerEpoch are those that the lane was using. If the stored checkpoint has different ones,
	// another owner has already bumped the epoch.
	ProducerID    int64
	ProducerEpoch int16
}

// note returns the status reason of the restarted partition, or "" if no records were skipped. a may be nil.
func (a *EpochBump) note() string {
	if a == nil {
		return ""
	}
	switch a.Cause {
	case RecordSkipped:
		return fmt.Sprintf("the record at offset %d was skipped: %s", a.At, a.Kind)
	case RecordsDeleted:
		return a.Reason
	case Recreated, Uncounted, Diverged, CopyAgain, Lost, ProducerIDForgotten, RecreatedWithoutID, Compacted:
	}
	return ""
}
