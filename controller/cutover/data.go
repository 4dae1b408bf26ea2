package cutover

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// storedPlan is a plan as the engine keeps it.
type storedPlan = plan.Plan[planData]

// planData is what the steps store in a plan. Plan describes the fields that have no comment here.
type planData struct {
	Options

	Route      string          `json:"route,omitempty"` // the name, for the commands of remedies
	Direction  route.Direction `json:"direction"`
	Source     string          `json:"source"`
	Target     string          `json:"target"`
	WholeRoute bool            `json:"whole_route"`
	Gateways   []string        `json:"gateways,omitempty"`
	Compared   bool            `json:"compared,omitempty"`
	Totals     Totals          `json:"totals"`
	Next       string          `json:"next"`
	// Patterns is Request.Topics.
	Patterns []string `json:"patterns,omitempty"`
	// Skipped lists the selected topics for which the cutover was done before this plan, sorted.
	Skipped []string `json:"skipped,omitempty"`
	// RemovedGateways lists the unresponsive gateways that the request has removed. An early end does not revert that.
	RemovedGateways []string `json:"removed_gateways,omitempty"`
	// ExcludedGateways lists the gateways that did not confirm the hold in time.
	ExcludedGateways []string `json:"excluded_gateways,omitempty"`
	// Generation is that of the gateways before the plan moves their clients.
	Generation int32 `json:"generation,omitempty"`
	// GroupCount is the length of Report.Groups, or -1 if the groups were not checked. It is stored apart from that list,
	// so that a list that cannot be read does not count as empty.
	GroupCount int `json:"group_count,omitempty"`
	// AllTopicsUntil is status.Status.AllTopicsUntil at the last sync of the groups.
	AllTopicsUntil       time.Time `json:"all_topics_until,omitzero"`
	ClientsPausedSeconds float64   `json:"clients_paused_seconds,omitempty"`
	// CompanionAdvice is the last sentence of Next.
	CompanionAdvice string `json:"companion_advice,omitempty"`
	// Topics has an entry for each topic of the plan, by its name on the source.
	Topics map[string]observe.Topic `json:"topics,omitempty"`

	Report

	// growth starts with the dry run, so that the first step need not wait for a whole quiet period. It is not stored.
	growth *observe.Growth
	// sourceBudget starts with the dry run too, and is not stored. Only a failover uses it.
	sourceBudget *sourceBudget
	// requested is true if this leader has received the request for the plan. It is not stored.
	requested bool
}

func (d planData) movesClients() bool { return len(d.Gateways) > 0 }

// knowsGroups is false if Report.Groups lacks groups, because they were not checked, or because the stored list is corrupt.
func (d planData) knowsGroups() bool { return d.GroupCount == len(d.Groups) }

func (d planData) timeoutPolicy() gateways.TimeoutPolicy {
	return d.procedure().Move.TimeoutPolicy(d.Accept)
}

// omittedGateways lists the gateways without which the clients were moved.
func (d planData) omittedGateways() []string {
	return slices.Concat(d.RemovedGateways, d.ExcludedGateways)
}

// procedure returns the outline of the plan's procedure.
func (d planData) procedure() *procedure { return outlines.procedureOf(&d) }

// Steps implements plan.Data.
func (d planData) Steps() (steps []plan.Step) {
	names := strings.NewReplacer("{source}", d.Source, "{target}", d.Target)
	for _, s := range d.procedure().Steps {
		steps = append(steps, plan.Step{
			Name:              s.Name,
			Description:       names.Replace(s.Description),
			Commits:           s.Commits,
			CancelWhenOverdue: s.CancelWhenOverdue,
			Together:          s.BeforeSwitch,
			IfStopped:         d.ifStopped(s.IfStopped),
		})
	}
	return steps
}

const maxRemovedInReason = 10

// ifStopped adds the changes at the start of the plan to the text of a step.
func (d planData) ifStopped(text string) string {
	var changes []string
	if d.acceptsGaps() {
		changes = append(changes, "any gap that it has accepted stays accepted")
	}
	if d.movesClients() && d.Kind != Failover && d.Accept.Covers(status.OpenTransaction) {
		changes = append(changes, "any transaction that it has aborted stays aborted")
	}
	for i, id := range d.RemovedGateways {
		if i == maxRemovedInReason {
			changes = append(changes, "more gateways stay removed")
			break
		}
		changes = append(changes, "gateway "+id+" stays removed, so the next cutover does not wait for it")
	}
	if len(changes) == 0 {
		return text
	}
	return strings.Join(changes, "; ") + "; " + strings.Replace(text, NothingChanged, "nothing else was changed", 1)
}

// policy returns the policy of the plan's dry run, without route.readiness.ignore.
func (d planData) policy() finding.Policy {
	policy := d.Policy()
	if d.movesClients() {
		policy.Stages = []status.Case{status.StageWithGateways}
	}
	return policy
}

// Context implements plan.Data.
func (d planData) Context() finding.Context {
	return finding.Context{
		Route:      d.Route,
		Source:     d.Source,
		Target:     d.Target,
		Reverses:   d.procedure().Reverses,
		Command:    d.CommandFor(d.Route, d.Patterns),
		Gateways:   d.Gateways,
		Policy:     d.policy(),
		Procedures: d.procedure().Texts,
	}
}

// Clone implements plan.Data. Steps replace the other lists instead of changing them.
func (d planData) Clone() planData {
	d.Topics = maps.Collect(maps.All(d.Topics))
	d.Changes = slices.Clip(d.Changes)
	return d
}

// Summarized implements plan.Data.
func (d planData) Summarized() planData {
	d.Totals.Topics = len(d.Topics)
	d.Totals.setPartitions(d.Partitions)
	d.Totals.RecoveryPoint = d.recoveryPointOf(d.Topics)
	if d.WholeRoute || len(d.Patterns) == 0 {
		d.Totals.RecoveryPoint = status.Earliest(d.Totals.RecoveryPoint, d.AllTopicsUntil)
	}
	d.Totals.setGroups(d.Groups)
	if !d.knowsGroups() {
		d.Totals.Groups = groupsync.Unknown
		d.Totals.ExactGroups = 0
		d.Totals.Effect = groupsync.UnknownEffect()
	}
	return d
}

// Brief implements plan.Data.
func (d planData) Brief() planData {
	d.Topics = nil
	d.Skipped = nil
	d.Report = Report{}
	d.GroupCount = 0
	return d
}

// WithAppendix implements plan.Data. The appendix is the list of groups. Kafka clients decide its size, and would
// otherwise delay each step during which the gateways hold all clients.
func (d planData) WithAppendix(from planData) planData {
	d.Groups = from.Groups
	d.StayingGroups = from.StayingGroups
	return d
}

// SameAppendix implements plan.Data. It compares addresses, because steps replace the list instead of changing it.
func (d planData) SameAppendix(other planData) bool {
	sameGroups := len(d.Groups) == len(other.Groups) && (len(d.Groups) == 0 || &d.Groups[0] == &other.Groups[0])
	return sameGroups && slices.Equal(d.StayingGroups, other.StayingGroups)
}

// describe returns a plan as the API shows it.
func describe(stored *storedPlan) Plan {
	totals := stored.Data.Totals
	findings := slices.Concat(stored.Blockers, stored.Warnings)
	for i := range findings {
		totals.noteFinding(findings[i].Code)
	}

	return Plan{
		ID:         stored.ID,
		Options:    stored.Data.Options,
		State:      stored.State,
		Reason:     stored.Reason,
		Direction:  stored.Data.Direction,
		Source:     stored.Data.Source,
		Target:     stored.Data.Target,
		WholeRoute: stored.Data.WholeRoute,
		Gateways:   stored.Data.Gateways,
		Compared:   stored.Data.Compared,
		Started:    stored.Started,
		Deadline:   stored.Deadline,
		Finished:   stored.Finished,
		Patterns:   stored.Data.Patterns,
		Topics:     stored.Topics,
		Remaining:  stored.Remaining,
		Steps:      stored.Steps,
		Blockers:   stored.Blockers,
		Warnings:   stored.Warnings,
		Totals:     totals,
		Next:       stored.Data.Next,
		Report:     stored.Data.Report,

		StartClients:         earlyAdviceFor(stored),
		ClientsPausedSeconds: stored.Data.ClientsPausedSeconds,
	}
}
