package cutover

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// Plan is a cutover: first its plan, then its progress, and finally its report.
type Plan struct {
	ID string `json:"id"` // empty for a dry run

	Options

	State planstate.State `json:"state"`
	// Unchanged is true in the response to a request that changes nothing, because its topics are in the requested state.
	// The other fields may be those of the earlier plan.
	Unchanged bool `json:"unchanged,omitempty"`
	// Joined is true in the response to a request that repeats a running plan. The plan keeps its topics and its options,
	// except that it takes a new timeout.
	Joined bool `json:"joined,omitempty"`
	// Reason explains why the plan is TimedOut, Failed or Canceled, and what it has changed.
	Reason string `json:"reason"`
	// Direction runs the plan. The cluster names do not identify it, because they can be equal.
	Direction route.Direction `json:"direction"`
	// Source and Target are the cluster names of Direction. A Failback mirrors from Target to Source.
	Source string `json:"source"`
	Target string `json:"target"`
	// Patterns selects the topics of the request by their names on Source.
	Patterns []string `json:"patterns,omitempty"`
	// WholeRoute is true if the plan also covers the topics that will match the route's patterns in the future.
	WholeRoute bool `json:"whole_route"`
	// Gateways lists the IDs of the gateways that were registered at the start, if the plan moves their clients.
	Gateways []string `json:"gateways,omitempty"`
	// Compared is true if all topics that a rebuild deletes were compared with the active cluster before the plan started.
	// Otherwise UniqueRecords may be incomplete.
	Compared bool `json:"compared,omitempty"`

	Started  time.Time `json:"started,omitzero"`
	Deadline time.Time `json:"deadline,omitzero"` // for the steps that change nothing
	Finished time.Time `json:"finished,omitzero"`
	// ClientsPausedSeconds is the time from the first request to pause the clients until the gateways have resumed them on
	// the other cluster. It is 0 until then, and -1 if the leader has changed in between.
	ClientsPausedSeconds float64 `json:"clients_paused_seconds,omitempty"`

	Topics    []string         `json:"topics"`    // the source topics, sorted
	Remaining []string         `json:"remaining"` // the topics that have not finished all steps, sorted
	Steps     []planstate.Step `json:"steps"`
	// Blockers are the reasons why the plan cannot start, what it is waiting for, or why it has ended early.
	Blockers []finding.Finding `json:"blockers"`
	// Warnings need the operator's attention, but do not stop the plan.
	Warnings []finding.Finding `json:"warnings"`
	Totals   Totals            `json:"totals"`
	// Next is what the operator does next for the finished topics. It is empty until a topic has finished.
	Next string `json:"next"`
	// StartClients is set while a promote is still running, but its stopped applications need not wait for the remaining steps.
	StartClients string `json:"start_clients,omitempty"`
	// Summary is set by the API. In a list of plans, it has only the headline.
	Summary *status.Summary `json:"summary,omitempty"`

	Report
}

// Command returns the command that starts the plan. Pass the name of the route in any case: the API omits --route from
// its responses if the deployment has one route.
func (p *Plan) Command(routeName string) cmdline.Cutover { return p.CommandFor(routeName, p.Patterns) }

// Obstacles returns the sorted codes because of which the cutover of a dry run would be refused, and those for which it
// would wait. A reachable source is no obstacle, because the dry run of a failover describes the loss of the source. Nor
// is a wait that ends when the operator stops the applications.
func (p *Plan) Obstacles() (refusing, waiting []status.Code) {
	for i := range p.Blockers {
		if code := p.Blockers[i].Code; code != status.SourceReachable {
			refusing = append(refusing, code)
		}
	}
	for i := range p.Warnings {
		warning := &p.Warnings[i]
		lasting := p.Kind == Failover || warning.Code.Entry().Failover == status.NotReady
		if warning.Effect == finding.Delays || warning.Effect == finding.Waits && lasting {
			waiting = append(waiting, warning.Code)
		}
	}
	slices.Sort(refusing)
	slices.Sort(waiting)
	return slices.Compact(refusing), slices.Compact(waiting)
}

// Rebuilds reports whether the plan rebuilds any topic.
func (p *Plan) Rebuilds() bool { return p.RebuildsAll() || len(p.RebuiltTopics()) > 0 }

// Standby returns the cluster on which a rebuild, an undo or a failback deletes topics.
func (p *Plan) Standby() string {
	if p.Kind == Rebuild || p.Kind == Undo {
		return p.Target
	}
	return p.Source
}

// Report holds the long lists of a plan. A dry run has a forecast, and a plan that has started has the results so far.
// Lists of plans omit the report.
type Report struct {
	Partitions []Partition `json:"partitions,omitempty"` // sorted
	Groups     []Group     `json:"groups,omitempty"`     // sorted
	// StayingGroups lists the groups that are not synced because they have read the source while it was the standby, sorted.
	StayingGroups []string `json:"staying_groups,omitempty"`
	// RecoveryPoints has, for each source topic, a time before which every record is proven to be on the target, or in a
	// known gap. It omits a topic for which no such time is known.
	RecoveryPoints map[string]time.Time `json:"recovery_points,omitempty"`
	// Changes lists the ACLs and topic configs that a promotion changes on the target.
	Changes []Difference `json:"changes,omitempty"`
	// Clients lists the clients of the gateways, and what the cutover means for each.
	Clients []clientswitch.Move `json:"clients,omitempty"`
	// Decisions states what a plan that may rebuild does with each topic, sorted. It omits a topic that cannot be read yet.
	Decisions []check.Decision `json:"decisions,omitempty"`
	// UniqueRecords lists the records that a rebuild deletes although the active cluster has no copy of them, sorted. A
	// plan that has started deletes no other such record.
	UniqueRecords []copyscan.UniqueRange `json:"unique_records,omitempty"`
}

// RebuiltTopics returns the topics that are rebuilt according to Decisions.
func (r *Report) RebuiltTopics() map[string]bool {
	rebuilt := map[string]bool{}
	for _, decision := range r.Decisions {
		if decision.Action == check.Rebuilt {
			rebuilt[decision.Topic] = true
		}
	}
	return rebuilt
}

// setDecisions replaces the decisions for some topics.
func (r *Report) setDecisions(decisions []check.Decision) {
	all := slices.Concat(decisions, r.Decisions)
	slices.SortStableFunc(all, func(a, b check.Decision) int { return cmp.Compare(a.Topic, b.Topic) })
	r.Decisions = slices.CompactFunc(all, func(a, b check.Decision) bool { return a.Topic == b.Topic })
}

// addStayingGroups adds the staying groups that read one of the selected topics. synced may be nil.
func (r *Report) addStayingGroups(synced *groupsync.Status, selected func(topic string) bool) {
	if synced == nil {
		return
	}
	names := slices.Clone(r.StayingGroups)
	for name, topics := range synced.Staying {
		if slices.ContainsFunc(topics, selected) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	r.StayingGroups = slices.Compact(names)
}

// addGroups adds where groups resume to a report, which may have the groups for other topics.
func (r *Report) addGroups(added []groupsync.Group) {
	all := map[string]Group{}
	for _, group := range r.Groups {
		all[group.Group] = group
	}
	for i := range added {
		group := &added[i]
		out := all[added[i].Group]
		if slices.Index(groupsync.States(), group.State) > slices.Index(groupsync.States(), groupsync.State(out.State)) {
			out.State = string(group.State)
			out.Reason = group.Reason
		}
		out.Group = group.Group
		out.Effect = out.Plus(group.Effect)
		out.Partitions = slices.Clone(out.Partitions)
		for j := range group.Partitions {
			row := &group.Partitions[j]
			out.Partitions = append(out.Partitions, GroupPartition{
				Topic:        row.Topic,
				Partition:    row.Partition,
				SourceOffset: row.SourceOffset,
				TargetOffset: row.TargetOffset,
				State:        string(row.State),
				Reason:       row.Reason,
				Effect:       row.Effect,
			})
		}
		slices.SortStableFunc(out.Partitions, func(a, b GroupPartition) int { return cmp.Compare(a.Topic, b.Topic) })
		all[group.Group] = out
	}
	r.Groups = slices.SortedFunc(maps.Values(all), func(a, b Group) int { return cmp.Compare(a.Group, b.Group) })
}

// setPartitions replaces the partitions of some topics in a report. observed is nil if the clusters were not read.
func (r *Report) setPartitions(promoted map[string]*topicstate.Promotion, observed *observe.Observation) {
	others := slices.DeleteFunc(slices.Clone(r.Partitions), func(p Partition) bool { return promoted[p.Topic] != nil })
	r.Partitions = slices.Concat(others, withDifferences(partitionsOf(promoted), observed))
	slices.SortFunc(r.Partitions, func(a, b Partition) int { return a.source().Compare(b.source()) })
}

// setRecoveryPoints replaces the recovery points of some topics in a report.
func (r *Report) setRecoveryPoints(promoted map[string]*topicstate.Promotion) {
	points := maps.Collect(maps.All(r.RecoveryPoints))
	for name, record := range promoted {
		points[name] = record.RecoveryPoint
	}
	maps.DeleteFunc(points, func(_ string, point time.Time) bool { return point.IsZero() })
	r.RecoveryPoints = points
}

// recoveryPointOf returns the recovery point of some topics together, or the zero time.
func (r *Report) recoveryPointOf(topics map[string]observe.Topic) (earliest time.Time) {
	for name := range topics {
		point, known := r.RecoveryPoints[name]
		if !known {
			return time.Time{}
		}
		earliest = status.Earliest(cmp.Or(earliest, point), point)
	}
	return earliest
}

// boundRepeats raises RepeatsAtMost to the cutover offsets. The mirror may have copied more records since the last round of
// group sync, and a group may have read them on the source. stale is true if that round may not have read the source.
func (r *Report) boundRepeats(promoted map[string]*topicstate.Promotion, stale bool) {
	ends := map[route.Partition]route.Offset{}
	for p, cut := range topicstate.Partitions(promoted) {
		ends[p] = cut.Ending.End // the cutover offset also counts the markers of the fence
	}

	groups := slices.Clone(r.Groups)
	changed := false
	for i := range groups {
		group := &groups[i]
		group.Partitions = slices.Clone(group.Partitions)
		for j := range group.Partitions {
			row := &group.Partitions[j]
			unread := int64(ends[route.Partition{Topic: row.Topic, Partition: row.Partition}] - row.TargetOffset)
			measured := !stale && row.Repeats != groupsync.Unknown
			if !measured && row.TargetOffset >= 0 && row.RepeatsAtMost != groupsync.Unknown && unread > row.RepeatsAtMost {
				group.Effect = group.Plus(groupsync.Effect{Repeats: groupsync.Unknown, RepeatsAtMost: unread - row.RepeatsAtMost})
				row.Repeats = groupsync.Unknown
				row.RepeatsAtMost = unread
				changed = true
			}
		}
	}
	if changed { // a new list is stored again
		r.Groups = groups
	}
}

// Totals summarizes the partitions and groups of a plan.
type Totals struct {
	Topics      int `json:"topics"`
	Partitions  int `json:"partitions"`
	Groups      int `json:"groups"` // -1 if that is unknown
	ExactGroups int `json:"exact_groups"`

	groupsync.Effect // the total of all groups

	// RecoveryPoint is the earliest of Report.RecoveryPoints. It is zero if that is unknown for a topic. For a whole route, it
	// also covers the selected topics that have no copy, so it can be earlier.
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`

	// Missing is the sum of Partition.Missing, or -1 if that is unknown for any partition.
	Missing int64 `json:"missing"`
	// MissingAtLeast counts the offsets up to the last known log end offsets of the source.
	MissingAtLeast int64 `json:"missing_at_least"`
	// UnknownPartitions is the number of partitions whose Missing is unknown.
	UnknownPartitions int `json:"unknown_partitions"`
	// InGaps is the sum of Partition.InGaps.
	InGaps int64 `json:"in_gaps,omitempty"`
	// NotCounted lists the values of Partition.NotCounted, and the differences that no partition shows.
	NotCounted []string `json:"not_counted,omitempty"`
}

func (t *Totals) setPartitions(parts []Partition) {
	t.Partitions = len(parts)
	t.MissingAtLeast = 0
	t.UnknownPartitions = 0
	t.InGaps = 0
	var omitted []string
	for i := range parts {
		t.InGaps += parts[i].InGaps
		omitted = append(omitted, parts[i].NotCounted...)
		t.MissingAtLeast += int64(max(0, parts[i].SourceEnd-parts[i].SourceOffset))
		if parts[i].Missing < 0 {
			t.UnknownPartitions++
		}
	}

	slices.Sort(omitted)
	t.NotCounted = slices.Compact(omitted)
	t.MissingAtLeast += t.InGaps
	t.Missing = t.MissingAtLeast
	if t.UnknownPartitions > 0 || len(parts) == 0 {
		t.Missing = -1
	}
}

func (t *Totals) setGroups(groups []Group) {
	t.Groups = len(groups)
	t.ExactGroups = 0
	t.Effect = groupsync.Effect{}
	for i := range groups {
		t.Effect = t.Plus(groups[i].Effect)
		if groups[i].State == string(groupsync.Exact) {
			t.ExactGroups++
		}
	}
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
	// InGaps is the part of Missing that lies before SourceOffset.
	InGaps int64 `json:"in_gaps,omitempty"`
	// NotCounted describes how else the target may differ, usually because of the configuration.
	NotCounted []string `json:"not_counted,omitempty"`
}

func (p *Partition) source() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

// partitionsOf lists the partitions of promoted topics, sorted.
func partitionsOf(promoted map[string]*topicstate.Promotion) (all []Partition) {
	for p, cut := range topicstate.Partitions(promoted) {
		part := Partition{
			Topic:           p.Topic,
			Partition:       p.Partition,
			TargetTopic:     promoted[p.Topic].Target,
			TargetPartition: p.Partition,
			SourceOffset:    cut.Source,
			TargetOffset:    cut.Target,
			SourceEnd:       cut.SourceEnd(),
			Missing:         cut.Missing(),
		}
		if cut.Assumed {
			part.NotCounted = []string{uncompared}
		}
		all = append(all, part)
	}
	return all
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

// Difference is a topic config or an ACL that differs between the source and the target, or that a cutover changes.
type Difference struct {
	Kind        string `json:"kind"`   // configs, acls or schemas
	Status      string `json:"status"` // as in the sync plan; withheld means that a cutover applies it
	Description string `json:"description"`
	Reason      string `json:"reason"`
}

func differenceOf(c *metasync.Change) Difference {
	return Difference{Kind: string(c.Kind), Status: string(c.Status), Description: c.String(), Reason: c.Reason}
}

// Promotion describes a promoted topic.
type Promotion struct {
	Topic       string    `json:"topic"`
	TargetTopic string    `json:"target_topic"`
	Kind        Kind      `json:"kind"` // Promote or Failover
	Plan        string    `json:"plan"` // the ID of the plan
	At          time.Time `json:"at"`
	// RecoveryPoint is that of the plan's report. It is zero if it is unknown.
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`
	// Generation grows with each cutover of the topic.
	Generation int64 `json:"generation"`
	// FailedBack is true if a failback has handed the topic to the opposite direction.
	FailedBack bool `json:"failed_back"`
	// Retired is when an operator declared the move final. It is zero otherwise.
	Retired time.Time `json:"retired,omitzero"`
	// Stranded is the number of source offsets after the cutover offsets, or -1 if the old source could not be read. It
	// no longer changes after a failback or a retirement.
	Stranded int64 `json:"stranded"`
	// Partitions is sorted. SourceEnd and Missing describe the stranded tail.
	Partitions []Partition `json:"partitions"`
	// StandbySettings has the configs of the target topic that the reverse direction neither copies nor compares. Only
	// Manager.DescribePromotions sets it, for a topic that was failed back.
	StandbySettings map[string]topicconfig.Setting `json:"standby_settings,omitempty"`

	written int64 // see topicstate.Promotion.Written
}

// listPromotions lists the promoted topics, sorted.
func listPromotions(state *topicstate.Table) []Promotion {
	all := make([]Promotion, 0, len(state.Promoted))
	for _, name := range slices.Sorted(maps.Keys(state.Promoted)) {
		record := state.Promoted[name]
		totals := Totals{}
		parts := append([]Partition{}, partitionsOf(map[string]*topicstate.Promotion{name: record})...)
		totals.setPartitions(parts)
		all = append(all, Promotion{
			Topic:         name,
			TargetTopic:   record.Target,
			Kind:          Kind(record.Kind),
			Plan:          record.Plan,
			At:            record.At,
			RecoveryPoint: record.RecoveryPoint,
			Generation:    record.Generation,
			FailedBack:    stageOf(record) == StageFailedBack,
			Retired:       record.RetiredAt,
			Stranded:      totals.Missing,
			Partitions:    parts,
			written:       record.Written(),
		})
	}
	return all
}
