package failover

import (
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Kind is the kind of a cutover.
type Kind string

// The kinds of cutovers.
const (
	// Promote is a planned cutover. Both clusters are up, and no record is left on the source.
	Promote Kind = "promote"
	// Failover is a cutover without the source.
	Failover Kind = "failover"
	// Failback starts the reverse route at the cutover offsets of promoted topics.
	Failback Kind = "failback"
)

// Request asks for a cutover.
type Request struct {
	Kind Kind `json:"kind"`
	// Topics holds regular expressions that match whole source topic names. Each must match a topic. Without
	// patterns, the request covers the whole route (for Failback: all promoted topics).
	Topics []string `json:"topics,omitempty"`
	// TimeoutSeconds limits the wait for the mirror to drain; 0 means Config.Timeout.
	TimeoutSeconds float64 `json:"timeout_seconds,omitempty"`
	// Force ignores the blockers that are marked as forceable.
	Force bool `json:"force,omitempty"`
	// DryRun returns the plan and changes nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// ReverseRoute names the route that Failback creates or uses. If it is empty, Failback uses an existing route in
	// the opposite direction, or creates one that is named TARGET-SOURCE.
	ReverseRoute string `json:"reverse_route,omitempty"`
}

// State is the state of a plan or of a step.
type State string

// The states. A step is Planned, Running, Done or Failed.
const (
	Planned State = "planned" // not started; the state of a dry run
	Running State = "running"
	Done    State = "done"
	// TimedOut means that the mirror did not drain in time. Nothing was changed.
	TimedOut State = "timed_out"
	// Failed means that a blocker appeared while the plan was running. Nothing was changed.
	Failed State = "failed"
	// Canceled means that an operator canceled the plan. Nothing was changed.
	Canceled State = "canceled"
)

// Finished reports whether the state is final.
func (s State) Finished() bool { return s != Planned && s != Running }

// Plan is a cutover: first its plan, then its progress, and finally its report.
type Plan struct {
	ID    string `json:"id"` // empty for a dry run
	Kind  Kind   `json:"kind"`
	State State  `json:"state"`
	// Reason explains why the plan is TimedOut, Failed or Canceled.
	Reason string `json:"reason"`
	// Source and Target are the cluster names of the route to which the request was sent.
	Source string `json:"source"`
	Target string `json:"target"`
	// ReverseRoute is the name of the route that a Failback starts.
	ReverseRoute string `json:"reverse_route,omitempty"`
	Force        bool   `json:"force"`

	Started  time.Time `json:"started,omitzero"`
	Deadline time.Time `json:"deadline,omitzero"` // the end of the wait for the mirror to drain
	Finished time.Time `json:"finished,omitzero"`

	Topics []string `json:"topics"` // the source topics, sorted
	Steps  []Step   `json:"steps"`
	// Blockers are the reasons why the plan cannot start, what it is waiting for, or why it has ended early.
	Blockers []Finding `json:"blockers"`
	// Warnings need the operator's attention, but do not stop the plan.
	Warnings []Finding `json:"warnings"`
	Totals   Totals    `json:"totals"`

	// Partitions and Groups are sorted. A dry run has a forecast, and a plan that is Done has the result. Lists of
	// plans omit them.
	Partitions []Partition `json:"partitions,omitempty"`
	Groups     []Group     `json:"groups,omitempty"`
}

// Step is one idempotent step of a plan.
type Step struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	State       State  `json:"state"`
	// Detail is what a running step is waiting for, or the error after which it is being retried.
	Detail   string    `json:"detail"`
	Finished time.Time `json:"finished,omitzero"`
}

// Finding is a blocker or a warning of a plan. Its message names the first subjects, with their details.
type Finding struct {
	status.Condition

	// Forceable is true if Request.Force ignores this blocker.
	Forceable bool `json:"forceable"`
}

// String returns the summary, the message and the remedy.
func (f Finding) String() string { return strings.TrimSpace(f.Condition.String() + ". " + f.Remedy) }

// Totals summarizes the partitions and groups of a plan.
type Totals struct {
	Topics      int `json:"topics"`
	Partitions  int `json:"partitions"`
	Groups      int `json:"groups"`
	ExactGroups int `json:"exact_groups"`
	// Missing is the sum of Partition.Missing, or -1 if that is unknown for any partition.
	Missing int64 `json:"missing"`
	// MissingAtLeast counts the offsets up to the last known log end offsets of the source.
	MissingAtLeast int64 `json:"missing_at_least"`
	// UnknownPartitions is the number of partitions whose Missing is unknown.
	UnknownPartitions int `json:"unknown_partitions"`
}

// Partition holds the cutover offsets of one source partition. Unknown numbers are -1.
type Partition struct {
	Topic           string `json:"topic"`
	Partition       int32  `json:"partition"`
	TargetTopic     string `json:"target_topic"`
	TargetPartition int32  `json:"target_partition"`
	// SourceOffset is the first source offset that was not mirrored. The stranded tail starts here.
	SourceOffset route.Offset `json:"source_offset"`
	// TargetOffset is the target offset after the last mirrored record. The reverse route starts here.
	TargetOffset route.Offset `json:"target_offset"`
	// SourceEnd is the last known log end offset of the source. For a Failback, the stranded tail ends here.
	SourceEnd route.Offset `json:"source_end"`
	// Missing is the number of offsets that are not on the target, including transaction markers and aborted records. It
	// is unknown if the source could not be read, because the log may have grown beyond SourceEnd.
	Missing int64 `json:"missing"`
}

// Group states where a consumer group resumes.
type Group struct {
	Group string `json:"group"`
	// State is the worst state of the group's partitions: exact, earlier, skipped or failed, as in group sync.
	State      string           `json:"state"`
	Reason     string           `json:"reason"` // empty if State is exact
	Partitions []GroupPartition `json:"partitions,omitempty"`
}

// GroupPartition states where a consumer group resumes in one partition. Unknown offsets are -1.
type GroupPartition struct {
	Topic        string       `json:"topic"` // the source topic
	Partition    int32        `json:"partition"`
	SourceOffset route.Offset `json:"source_offset"` // the last known committed offset on the source
	TargetOffset route.Offset `json:"target_offset"` // the committed offset on the target
	State        string       `json:"state"`
	Reason       string       `json:"reason,omitempty"`
}

// Promotion describes a promoted topic.
type Promotion struct {
	Topic       string    `json:"topic"`
	TargetTopic string    `json:"target_topic"`
	Kind        Kind      `json:"kind"` // Promote or Failover
	Plan        string    `json:"plan"` // the ID of the plan
	At          time.Time `json:"at"`
	// ReverseRoute is the route that mirrors the topic back, or "" before a failback.
	ReverseRoute string `json:"reverse_route"`
	// Retired is when an operator declared the move final. It is zero otherwise.
	Retired time.Time `json:"retired,omitzero"`
	// Stranded is the number of source offsets after the cutover offsets, or -1 if the old source could not be read. It
	// no longer changes after a failback or a retirement.
	Stranded int64 `json:"stranded"`
	// Partitions is sorted. SourceEnd and Missing describe the stranded tail.
	Partitions []Partition `json:"partitions"`

	written int64           // see watched.written
	late    map[int32]int64 // see watched.late
}

// RetireRequest asks to declare the move of promoted topics final.
type RetireRequest struct {
	Topics []string `json:"topics,omitempty"` // as in Request; without patterns, all promoted topics
	DryRun bool     `json:"dry_run,omitempty"`
}

// Retirement is the result of a RetireRequest.
type Retirement struct {
	Topics []string `json:"topics"` // sorted
	// WholeRoute is true if the route has no other topic, so that it stops using the source.
	WholeRoute bool      `json:"whole_route"`
	Totals     Totals    `json:"totals"` // Missing is the size of the stranded tails
	Warnings   []Finding `json:"warnings"`
}

// Readiness describes what a failover would leave behind if the source were lost now.
type Readiness struct {
	// Failover, FailoverPossible and Problems are copied from status.Route. They always cover the whole route.
	Failover         status.Readiness `json:"failover"`
	Ready            bool             `json:"ready"` // Failover is status.Ready
	FailoverPossible bool             `json:"failover_possible"`
	// Problems lists the conditions that limit Failover. Lag alone is not a problem.
	Problems []status.Condition `json:"problems"`

	At              time.Time `json:"at"`
	SourceReachable bool      `json:"source_reachable"`
	// InventoryReadAt is when the inventory was last read. It is zero if this leader has never read it.
	InventoryReadAt time.Time `json:"inventory_read_at,omitzero"`
	// RecoveryPointSeconds is the age of the oldest record that is not on the target, or -1 if it is unknown.
	RecoveryPointSeconds float64 `json:"recovery_point_seconds"`
	// RecoveryPointRecords is the number of offsets that are not on the target, or -1 if it is unknown.
	RecoveryPointRecords int64 `json:"recovery_point_records"`

	Totals         Totals `json:"totals"` // of the topics that are not promoted
	PromotedTopics int    `json:"promoted_topics"`
	GroupSync      bool   `json:"group_sync"` // whether group sync is on
	// Groups lists the groups that would not resume exactly, without their partitions.
	Groups []Group `json:"groups"`
	// Differences lists the topic configs and ACLs that differ. It is nil if they could not be compared.
	Differences []Difference `json:"differences"`
}

// Difference is a topic config or an ACL that differs between the source and the target.
type Difference struct {
	Kind        string `json:"kind"`   // configs or acls
	Status      string `json:"status"` // as in the sync plan; withheld means that a cutover applies it
	Description string `json:"description"`
	Reason      string `json:"reason"`
}

// StrandedPage is a part of the stranded tail of one partition.
type StrandedPage struct {
	Records []StrandedRecord `json:"records"`
	// Next is the offset at which the next page starts, or -1 after the last page.
	Next route.Offset `json:"next"`
	// Deleted is the number of offsets at the start of the page that the source's retention has deleted.
	Deleted int64 `json:"deleted"`
}

// StrandedRecord is a committed record that only the old source has. JSON encodes the bytes in base64.
type StrandedRecord struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    route.Offset `json:"offset"`
	Timestamp int64        `json:"timestamp"` // in milliseconds since 1970
	Key       []byte       `json:"key"`
	Value     []byte       `json:"value"`
	Headers   []Header     `json:"headers"`
}

// Header is a record header.
type Header struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}
