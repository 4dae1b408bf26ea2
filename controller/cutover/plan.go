package cutover

import (
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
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
	// Failback mirrors promoted topics in the opposite direction.
	Failback Kind = "failback"
	// Undo ends a promotion and resumes mirroring, if no application has written to the target.
	Undo Kind = "undo"
	// Retire declares the move of promoted topics final, and accepts their known gaps. Their old source is then no longer
	// watched, and they no longer make the route unhealthy. A later Failback or Undo ends the retirement.
	Retire Kind = "retire"
)

// promotes reports whether the kind applies to mirrored topics. The other kinds apply to promoted topics.
func (k Kind) promotes() bool { return k == Promote || k == Failover }

// Options are the parts of a Request that its Plan repeats.
type Options struct {
	Kind Kind `json:"kind"`
	// Accept lists the codes of blockers that become warnings. It applies only to the blockers that are marked as
	// acceptable. The codes stranded_records and known_gaps also accept the gaps that are known when the plan starts.
	Accept []status.Code `json:"accept,omitempty"`
	// Reverse adds a failback to a Promote, so that the source becomes the standby.
	Reverse bool `json:"reverse,omitempty"`
	// Rebuild makes a Failback delete the topics on the source, and copy them again in full.
	Rebuild bool `json:"rebuild,omitempty"`
}

// Request asks for a cutover.
type Request struct {
	Options

	// Topics holds regular expressions that match whole source topic names. Each must match a topic. Without
	// patterns, the request covers the whole route.
	Topics []string `json:"topics,omitempty"`
	// Discard lists the records that a rebuild may delete, for example because the client has exported them. The entries are
	// from Report.UniqueRecords of a dry run. Unless it is nil, Accept covers no other record.
	Discard []UniqueRange `json:"discard,omitzero"`
	// TimeoutSeconds limits the steps that change nothing; 0 means Config.Timeout.
	TimeoutSeconds float64 `json:"timeout_seconds,omitempty"`
	// DryRun returns the plan and changes no topic. It may find and store known gaps.
	DryRun bool `json:"dry_run,omitempty"`
}

// State is the state of a plan or of a step.
type State string

// The states. A step is Planned, Running, Done or Failed. With the last three states, Plan.Remaining lists the topics for
// which the plan has ended early. It has finished the other topics.
const (
	Planned  State = "planned" // not started; the state of a dry run
	Running  State = "running"
	Done     State = "done"
	TimedOut State = "timed_out"
	Failed   State = "failed" // a blocker appeared while the plan was running
	Canceled State = "canceled"
)

// Finished reports whether the state is final.
func (s State) Finished() bool { return s != Planned && s != Running }

// Plan is a cutover: first its plan, then its progress, and finally its report.
type Plan struct {
	ID string `json:"id"` // empty for a dry run

	Options

	State State `json:"state"`
	// Reason explains why the plan is TimedOut, Failed or Canceled, and what it has changed.
	Reason string `json:"reason"`
	// Source and Target are the cluster names of the direction to which the request was sent. A Failback mirrors from Target
	// to Source.
	Source string `json:"source"`
	Target string `json:"target"`
	// WholeRoute is true if the plan also covers the topics that will match the route's patterns in the future.
	WholeRoute bool `json:"whole_route"`
	// Gateways lists the IDs of the gateways that were registered at the start, if the plan moves their clients.
	Gateways []string `json:"gateways,omitempty"`
	// Compared is true if all topics that a rebuild deletes were compared with the target before the plan started. Otherwise
	// UniqueRecords may be incomplete.
	Compared bool `json:"compared,omitempty"`

	Started  time.Time `json:"started,omitzero"`
	Deadline time.Time `json:"deadline,omitzero"` // for the steps that change nothing
	Finished time.Time `json:"finished,omitzero"`

	Topics    []string `json:"topics"`    // the source topics, sorted
	Remaining []string `json:"remaining"` // the topics that have not finished all steps, sorted
	Steps     []Step   `json:"steps"`
	// Blockers are the reasons why the plan cannot start, what it is waiting for, or why it has ended early.
	Blockers []Finding `json:"blockers"`
	// Warnings need the operator's attention, but do not stop the plan.
	Warnings []Finding `json:"warnings"`
	Totals   Totals    `json:"totals"`
	// Next is what the operator does next for the finished topics. It is empty until a topic has finished.
	Next string `json:"next"`

	Report
}

// Report holds the long lists of a plan. A dry run has a forecast, and a plan that has started has the results so far. Lists
// of plans omit the report.
type Report struct {
	Partitions []Partition `json:"partitions,omitempty"` // sorted
	Groups     []Group     `json:"groups,omitempty"`     // sorted
	// Changes lists the ACLs and topic configs that a promotion changes on the target.
	Changes []Difference `json:"changes,omitempty"`
	// Clients lists the clients of the gateways, and what the cutover means for each.
	Clients []clientswitch.Move `json:"clients,omitempty"`
	// UniqueRecords lists the records that a rebuild deletes although the target has no copy of them, sorted. A plan that has
	// started deletes no other such record.
	UniqueRecords []UniqueRange `json:"unique_records,omitempty"`
}

// UniqueRange is a range of offsets on the source that has records of which the target has no copy.
type UniqueRange struct {
	Topic     string        `json:"topic"`
	TopicID   route.TopicID `json:"topic_id,omitzero"` // zero if the brokers have no topic IDs
	Partition int32         `json:"partition"`
	From      route.Offset  `json:"from"`
	To        route.Offset  `json:"to"` // the offset after the range
	// Records is the number of records without a copy. The range can also have other records.
	Records int64 `json:"records"`
	// Code is that of the blocker: stranded_records or only_copy.
	Code status.Code `json:"code"`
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

	// Acceptable is true if Options.Accept can turn this blocker into a warning.
	Acceptable bool `json:"acceptable"`
}

// String returns the summary, the message and the remedy.
func (f Finding) String() string { return strings.TrimSpace(f.Condition.String() + ". " + f.Remedy) }

// Totals summarizes the partitions and groups of a plan.
type Totals struct {
	Topics      int `json:"topics"`
	Partitions  int `json:"partitions"`
	Groups      int `json:"groups"`
	ExactGroups int `json:"exact_groups"`

	groupsync.Effect // the total of all groups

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
	// TargetOffset is the target offset after the last mirrored record. A failback starts here.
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
	State  string `json:"state"`
	Reason string `json:"reason"` // empty if State is exact

	groupsync.Effect // the total of all partitions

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

	groupsync.Effect
}

// Promotion describes a promoted topic.
type Promotion struct {
	Topic       string    `json:"topic"`
	TargetTopic string    `json:"target_topic"`
	Kind        Kind      `json:"kind"` // Promote or Failover
	Plan        string    `json:"plan"` // the ID of the plan
	At          time.Time `json:"at"`
	// FailedBack is true if a failback has handed the topic to the opposite direction.
	FailedBack bool `json:"failed_back"`
	// Retired is when an operator declared the move final. It is zero otherwise.
	Retired time.Time `json:"retired,omitzero"`
	// Stranded is the number of source offsets after the cutover offsets, or -1 if the old source could not be read. It
	// no longer changes after a failback or a retirement.
	Stranded int64 `json:"stranded"`
	// Partitions is sorted. SourceEnd and Missing describe the stranded tail.
	Partitions []Partition `json:"partitions"`

	written int64 // see promotion.written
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

// Difference is a topic config or an ACL that differs between the source and the target, or that a cutover changes.
type Difference struct {
	Kind        string `json:"kind"`   // configs or acls
	Status      string `json:"status"` // as in the sync plan; withheld means that a cutover applies it
	Description string `json:"description"`
	Reason      string `json:"reason"`
}
