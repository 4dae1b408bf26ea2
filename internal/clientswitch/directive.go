package clientswitch

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// PollTimeout is the usual result of Report.Timeout.
	PollTimeout      = time.Second
	progressInterval = 30 * time.Millisecond
	// ConfirmTimeout is how long a gateway waits for the writes in flight before it confirms a phase of a planned hold.
	ConfirmTimeout = 750 * time.Millisecond
)

// Version orders the directives of a route, across leaders and directions. A gateway ignores a lower version than its own.
type Version struct {
	Generation int32 `json:"generation"` // the number of switches so far
	Revision   int64 `json:"revision"`   // rises with each change of the hold within a generation
}

// Compare returns -1, 0 or 1 if v is older than, equal to or newer than other.
func (v Version) Compare(other Version) int {
	return cmp.Or(cmp.Compare(v.Generation, other.Generation), cmp.Compare(v.Revision, other.Revision))
}

// Directive is the leader's response to a Report. The leader sends it only after it has stored the gateway's registration.
type Directive struct {
	Version

	Route string `json:"route"` // the name of the route, without a direction
	// Active is the cluster to which the gateway forwards, and Standby is the other one.
	Active  Cluster `json:"active"`
	Standby Cluster `json:"standby"`
	// OnTarget is true if Active is the target of the route as it is configured (--target-upstream).
	OnTarget bool `json:"on_target"`
	// Switch began this generation. It is nil in generation 0, and if the report already has this generation.
	Switch *Switch `json:"switch,omitempty"`
	// Hold is nil outside a cutover.
	Hold *Hold `json:"hold,omitempty"`
	// SurveyID asks for a new Survey whenever it changes. It is not part of the version.
	SurveyID string `json:"survey_id,omitempty"`
	// Seal proves to a later leader that a leader has sent this directive. A gateway only stores it; see Report.Restore.
	Seal string `json:"seal,omitempty"`
}

// WithoutSequences returns the part of a directive that can be restored. Only the sequence numbers make a gateway discard
// batches, so they never come from a report. Without them, a retry from before the switch can be stored twice.
func (d Directive) WithoutSequences() *Directive {
	if full := d.Switch; full != nil {
		d.Switch = &Switch{At: full.At, EpochShift: full.EpochShift, Drained: full.Drained, Topics: map[string]MovedTopic{}}
		for name, topic := range full.Topics {
			d.Switch.Topics[name] = MovedTopic{PublicID: topic.PublicID, ID: topic.ID, Offsets: topic.Offsets}
		}
	}
	return &d
}

// Cluster identifies a cluster of the route.
type Cluster struct {
	Name string `json:"name"`
	ID   string `json:"id"` // the Kafka cluster ID; empty if it is unknown
}

// Phase states which requests a gateway holds. Each phase includes the earlier ones.
type Phase string

// The phases, in order.
const (
	// HoldGroups stops the delivery of records, and makes group members revoke their partitions and commit.
	HoldGroups Phase = "groups"
	// HoldTransactions holds the requests of all transactions except Hold.Finishing. It does not hold EndTxn.
	HoldTransactions Phase = "transactions"
	// HoldAll holds all other requests.
	HoldAll Phase = "all"
)

// Hold prepares a switch.
type Hold struct {
	Plan  string `json:"plan"` // the ID of the cutover
	Phase Phase  `json:"phase"`
	// Finishing lists the open transactions that may continue in HoldTransactions, with the IDs that the brokers see.
	Finishing []Producer `json:"finishing,omitempty"`
	// Forced is set with HoldAll in a failover. The gateway closes its connections and does not wait for responses.
	Forced bool `json:"forced,omitempty"`
	// MayExcludeLate is true if the operator has accepted that the leader excludes gateways that confirm too late.
	MayExcludeLate bool `json:"may_exclude_late,omitempty"`
}

// Producer is a producer ID with its producer epoch.
type Producer struct {
	ID    int64 `json:"id"`
	Epoch int16 `json:"epoch"`
}

// Switch holds what a gateway needs to make the new cluster look like the old cluster after a leader election.
type Switch struct {
	At time.Time `json:"at"`
	// Drained is true if the new cluster got all records of the old one. Otherwise a consumer's position can be beyond
	// MovedTopic.Offsets.
	Drained bool `json:"drained,omitempty"`
	// EpochShift is added to the leader epochs of the active cluster. See NextEpochShift.
	EpochShift int32                 `json:"epoch_shift"`
	Topics     map[string]MovedTopic `json:"topics"` // by name
}

// MovedTopic is the part of a Switch for one topic.
type MovedTopic struct {
	// PublicID is the topic ID that clients have known since before their first switch, and ID is the topic ID on the active
	// cluster. Each is zero if it is unknown.
	PublicID route.TopicID `json:"public_id"`
	ID       route.TopicID `json:"id"`
	// Offsets holds the log end offsets of the new cluster at the switch, by partition. An unknown offset is -1.
	Offsets []route.Offset `json:"offsets"`
	// Sequences lists the last batches that were mirrored. A gateway acknowledges a retry of such a batch without storing it,
	// so an entry for a batch that was not mirrored would lose records.
	Sequences []Sequence `json:"sequences,omitempty"`
}

// Sequence is the last sequence number of a producer in a partition.
type Sequence struct {
	Producer // with the ID that the client knows; see MapProducerID

	Partition int32 `json:"partition"`
	Last      int32 `json:"last"`
}

// RetryWindow is how long after a switch a gateway expects batches and offset commits from before it. Sequence numbers
// wrap around at 2^31, so an old Sequence would eventually match a new batch.
const RetryWindow = 30 * time.Minute

// epochMargin covers the leader epochs that clients have seen and that no gateway has reported. It allows about 30,000
// switches before a leader epoch overflows.
const epochMargin = 1 << 16

// NextEpochShift returns the EpochShift of the next generation. highest is the maximum of all Report.HighestEpoch.
func NextEpochShift(current, highest int32) int32 { return max(current, highest) + epochMargin }

// ProducerRangeBits is the number of low bits of a producer ID that MapProducerID does not change.
const ProducerRangeBits = 36

// MapProducerID converts between the producer ID that a client knows and the ID that the brokers see in a generation. It is
// its own inverse, and changes nothing in generation 0.
//
// In the generation in which a producer got its ID, the brokers see the ID that they issued. In each later generation they
// see an ID from a new range. That ID collides neither with the IDs of the new cluster, which also counts from 0, nor with the
// outdated sequence numbers that the cluster has from an earlier visit of the same producer. No transaction coordinator
// knows the ID, so a transaction cannot continue on another cluster.
func MapProducerID(id int64, generation int32) int64 {
	if id < 0 || generation == 0 {
		return id
	}
	hash := sha256.Sum256(binary.BigEndian.AppendUint32(nil, uint32(generation)))
	return id ^ int64(binary.BigEndian.Uint64(hash[:])>>(ProducerRangeBits+1)<<ProducerRangeBits)
}
