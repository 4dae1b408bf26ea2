package groupsync

import (
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// State is the result of syncing a partition. The state of a group is the worst state of its partitions.
type State string

// The states, from best to worst.
const (
	// Exact means that the group continues on the target with the first record that it has not read. Its Effect is zero.
	Exact State = "exact"
	// Earlier means that the group may read some records again.
	Earlier State = "earlier"
	// Skipped means that a rule prevents the sync.
	Skipped State = "skipped"
	// Failed means that an error prevents the sync.
	Failed State = "failed"
)

// States returns all states, from best to worst.
func States() []State { return []State{Exact, Earlier, Skipped, Failed} }

// Problem is the kind of reason why a partition is not synced. The values appear in the API and in metric labels.
type Problem string

// The problems of skipped partitions.
const (
	ActiveOnTarget   Problem = "active_on_target"
	TargetOffsetWins Problem = "target_offset_wins"
	BeyondSourceEnd  Problem = "beyond_source_end"
	TopicNotMirrored Problem = "topic_not_mirrored"
	NotMirroring     Problem = "partition_not_mirroring" // the partition has not started, is padding or is halted
	CameFromTarget   Problem = "came_from_target"        // the opposite route wrote the source offset
	CopyOfTarget     Problem = "copy_of_target"          // the opposite route writes the source topic
	SharedPartition  Problem = "shared_partition"        // the target partition has other writers
	OtherApplication Problem = "other_application"       // a group with the same name reads other topics on the target
)

// The problems of failed partitions.
const (
	SourceUnavailable      Problem = "source_unavailable"
	TargetUnavailable      Problem = "target_unavailable"
	CheckpointsUnavailable Problem = "checkpoints_unavailable"
	Unauthorized           Problem = "unauthorized"
	LogChanged             Problem = "log_changed" // a topic was recreated or truncated after the checkpoint
	RecordsDeleted         Problem = "records_deleted"
	RecordsNotMirrored     Problem = "records_not_mirrored"
	OtherRoute             Problem = "other_route"
)

// failures returns the problems whose state is Failed.
func failures() []Problem {
	return []Problem{
		SourceUnavailable, TargetUnavailable, CheckpointsUnavailable, Unauthorized, LogChanged, RecordsDeleted,
		RecordsNotMirrored, OtherRoute,
	}
}

// Expected reports whether the problem is a normal result of mirroring in both directions, which needs no operator.
func (p Problem) Expected() bool { return p == CameFromTarget || p == CopyOfTarget }

// Result is a state with its explanation.
type Result struct {
	State   State   `json:"state"`
	Problem Problem `json:"problem"` // empty if State is Exact or Earlier
	Reason  string  `json:"reason"`  // empty if State is Exact
}

// resultOf returns the result for a problem.
func resultOf(problem Problem, reason string) Result {
	if slices.Contains(failures(), problem) {
		return Result{State: Failed, Problem: problem, Reason: reason}
	}
	return Result{State: Skipped, Problem: problem, Reason: reason}
}

// worse reports whether r has a worse state than other. An expected problem must not hide another one of the same state.
func (r Result) worse(other Result) bool {
	if r.State == other.State {
		return other.Problem.Expected() && !r.Problem.Expected()
	}
	return slices.Index(States(), r.State) > slices.Index(States(), other.State)
}

// Partition is the sync status of one group in one source partition. Unknown offsets and partitions are -1.
type Partition struct {
	Topic           string       `json:"topic"`
	Partition       int32        `json:"partition"`
	SourceOffset    route.Offset `json:"source_offset"` // the last known committed offset on the source; -1 if it has none
	TargetTopic     string       `json:"target_topic"`
	TargetPartition int32        `json:"target_partition"`
	TargetOffset    route.Offset `json:"target_offset"` // the committed offset on the target, from any client

	Result
	Effect

	before        Effect // the effect of the offset that the group had on the target before the round
	reversed      bool   // the topic is a copy of the target topic
	copyOnly      bool   // see Topic.CopyOnly
	passed        bool   // a client has committed an offset on the target that may be after the next record of the group
	pending       bool   // the group may repeat records only because a transaction has a later offset
	obsolete      bool   // the group no longer reads the topic, so the row is omitted unless the removal of the offset fails
	dropsMetadata bool   // the target offset lacks the metadata string of the source offset

	// The fields of Risk.
	cause             Cause
	byClient, routine bool

	// ReadOnSource is true if members of the group may be reading the topic on the source.
	ReadOnSource bool `json:"-"`
	// LastSync is when the target offset was last known to correspond to the source offset. It is zero if unknown.
	LastSync time.Time `json:"last_sync,omitzero"`
}

func (p *Partition) source() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

// Group is the sync status of one consumer group.
type Group struct {
	Group string `json:"group"`

	Result
	Effect // the total of all partitions

	Topics         []string  `json:"topics"` // the source topics, sorted
	PartitionCount int       `json:"partition_count"`
	ExactCount     int       `json:"exact_count"`
	LastSync       time.Time `json:"last_sync,omitzero"` // the latest LastSync of the partitions
	// Outputs holds the mirrored topics that the group writes. A commit is synced only after they are mirrored up to it.
	Outputs []string `json:"outputs,omitempty"`
	// TranslatedBack holds those of Topics that count as the copies of a two-way mirror. A commit in such a copy moves the
	// group in the original topic.
	TranslatedBack []string `json:"translated_back,omitempty"`
	// Partitions is sorted. The API omits it from lists.
	Partitions []Partition `json:"partitions,omitempty"`

	// SourceFailure is why the round could not read the group on the source. It is zero if the round has read the group.
	SourceFailure Result `json:"source_failure,omitzero"`
	// Held is why the latest commit of the group is not synced yet. It is empty if the commit is synced.
	Held string `json:"-"`

	application application
}

// Stale reports whether the source offsets are those of an earlier round.
func (g *Group) Stale() bool { return g.SourceFailure.State != "" }

// Synced reports whether the round has read the group on the source, and has synced all that it should.
func (g *Group) Synced() bool { return !g.Stale() && (g.Problem == "" || g.Problem.Expected()) }

// summarize sets the fields that follow from the partitions. An outage of the source does not fail a group with known
// offsets, because the group can resume from them on the target.
func (g *Group) summarize() {
	g.Topics = []string{}
	g.PartitionCount = len(g.Partitions)
	if g.SourceFailure.Problem != SourceUnavailable {
		g.Result = g.SourceFailure
	}
	if g.Stale() && len(g.Partitions) == 0 {
		g.Result = g.SourceFailure
		g.Effect = UnknownEffect()
	}
	for i := range g.Partitions {
		row := &g.Partitions[i]
		if len(g.Topics) == 0 || g.Topics[len(g.Topics)-1] != row.Topic {
			g.Topics = append(g.Topics, row.Topic)
		}
		if row.reversed && !slices.Contains(g.TranslatedBack, row.Topic) {
			g.TranslatedBack = append(g.TranslatedBack, row.Topic)
		}
		if row.State == Exact {
			g.ExactCount++
		}
		if row.LastSync.After(g.LastSync) {
			g.LastSync = row.LastSync
		}
		if row.worse(g.Result) {
			g.Result = row.Result
		}
		g.Effect = g.Plus(row.Effect)
	}
}

// In returns the status of the group in the selected source topics, and false if the group does not read them. The result
// omits the copy-only topics. It has the partitions of the copies of target topics, because they move with the group and no
// cutover can select them. A group whose offsets have never been read is returned unchanged, because it may read any topic.
// The partitions of the result must not be changed.
func (g *Group) In(selected func(topic string) bool) (Group, bool) {
	if len(g.Partitions) == 0 {
		return *g, true
	}
	moves := func(row Partition) bool {
		return !row.copyOnly && selected(row.Topic) || row.reversed || row.Problem == CopyOfTarget
	}
	if !slices.ContainsFunc(g.Partitions, moves) {
		return Group{Group: g.Group}, false
	}
	omitted := func(row Partition) bool { return !moves(row) }

	// The rows are shared if possible. Clients decide how many there are, and every verdict calls In for all groups.
	part := Group{Group: g.Group, SourceFailure: g.SourceFailure, Held: g.Held, Partitions: slices.Clip(g.Partitions)}
	if slices.ContainsFunc(g.Partitions, omitted) {
		part.Partitions = slices.DeleteFunc(slices.Clone(g.Partitions), omitted)
	}
	part.summarize()
	return part, true
}

// Status is the result of the latest round. It must not be changed.
type Status struct {
	Interval time.Duration
	Round    time.Time // when the latest round started; zero before the first round has finished
	// Current is the time up to which all groups have been handled without a failure. The sync age is measured from it.
	Current time.Time
	// Error is why the groups of a cluster could not all be listed, or "".
	Error string
	// Tolerated is true if the round has a transient failure that is too recent for the route's status to show.
	Tolerated bool
	// Outdated is set by a caller that has needed a later round, and has stopped waiting for it.
	Outdated bool
	// WithoutSource is Request.WithoutSource of the round. A Stale group is then no evidence of a fault of the source.
	WithoutSource bool
	// Unmatched describes the include patterns that select no group.
	Unmatched []string
	Groups    []Group // sorted by name
	// Removed lists the groups that are not in Groups because neither cluster has their offsets after this round.
	Removed []string
	// Staying holds the groups that are not synced because they have read the source while it was the standby, with the topics
	// that they have read.
	Staying map[string][]string

	observation    status.Observation
	observedTopics map[string]Topic // the result of Mirror.Copied in the round that has made observation
	totals         *status.GroupTotals
	unsettled      bool // the round had a problem that usually ends within seconds
}

// Group returns the status of one group.
func (s *Status) Group(name string) (Group, bool) {
	i, found := slices.BinarySearchFunc(s.Groups, name, func(g Group, name string) int {
		return strings.Compare(g.Group, name)
	})
	if !found {
		return Group{}, false
	}
	return s.Groups[i], true
}
