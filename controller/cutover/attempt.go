package cutover

import (
	"cmp"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// attempt is one attempt at a step, or the dry run of a plan.
type attempt struct {
	*plan.Attempt[planData]

	data         *planData // of Attempt.Plan
	procedure    *procedure
	memory       *memory
	found        finding.Set
	discoveryErr error          // why the plan may lack a new topic
	policy       finding.Policy // gives the effects of found and notes

	// What step.Observe and the checks have read, for the functions that follow them.
	observed  *observe.Observation
	newTarget bool // see observeAnyTarget
	opposite  direction
	measured  *gaps.Measurement
	reversal  *check.Reversal
	deleted   map[string][]offsets.Gap // the first result of check.Seeds
	clients   *gateways.Clients
	held      *gateways.View // in which all gateways have confirmed HoldAll

	// Only the dry run has these fields.
	request    *Request
	notes      finding.Set // the findings that no step repeats, whose warnings the plan therefore keeps
	background sync.WaitGroup
}

// memory is what one leader remembers between the attempts of a plan. The next leader starts with an empty one.
type memory struct {
	growth        *observe.Growth
	source        *sourceBudget // a failover reads its source only through it
	awaitsMarkers bool          // see awaitListed

	fetched  map[route.Partition]route.Offset // the positions of the workers at the first attempt of flush
	complete map[route.Partition]time.Time    // the recovery points of a failover, from before the workers were stopped

	firstSeen    map[string]time.Time // when the step "ready" first had each topic
	unreleased   finding.Set          // the latest result of awaitMembers, for the report of a later attempt
	transactions openTransactions
	pausedAt     time.Time // when this leader began the hold; zero if an earlier leader did
	heldAt       time.Time // when all gateways had first confirmed HoldAll; holdAll then requests the surveys
	held         heldLogs

	announced bool // events.ClientsSwitched was emitted

	releaseErrors []error // of the attempts that count towards releaseAttempts

	replacer  *topicReplacer
	compacted map[route.Partition]finding.Set // check.CompactedRecords, if the plan has started without a comparison
}

func (s *steps) newMemory(data *planData) *memory {
	standby, _ := s.tools.rebuildClusters(!data.procedure().Reverses)
	return &memory{
		growth:       cmp.Or(data.growth, &observe.Growth{}),
		source:       cmp.Or(data.sourceBudget, &sourceBudget{}),
		firstSeen:    map[string]time.Time{},
		transactions: openTransactions{aborted: map[string][]string{}},
		held:         heldLogs{},
		compacted:    map[route.Partition]finding.Set{},
		replacer:     newTopicReplacer(standby),
	}
}

func (s *steps) newAttempt(at *plan.Attempt[planData], remembered *memory) *attempt {
	try := &attempt{Attempt: at, data: &at.Plan.Data, procedure: s.procedureOf(&at.Plan.Data), memory: remembered}
	try.policy = try.data.policy()
	try.policy.Ignored = s.ignored()
	return try
}

// enter adjusts the policy to the step of a running plan.
func (a *attempt) enter(current *step) {
	a.policy.Procedure = cmp.Or(current.Effects, a.policy.Procedure)
	a.policy.Stages = append(a.policy.Stages, status.StageRunning)
	if current.Commits {
		a.policy.Stages = append(a.policy.Stages, status.StageCommitted)
	}
	if time.Now().After(a.Plan.Deadline) {
		a.policy.Stages = append(a.policy.Stages, status.StageOverdue)
	}
}

// context returns what the findings of the attempt depend on.
func (a *attempt) context() finding.Context {
	in := a.data.Context()
	in.Policy = a.policy
	return in
}

// started is false in the dry run.
func (a *attempt) started() bool { return a.request == nil }

// topics returns the topics that are at the step.
func (a *attempt) topics() map[string]observe.Topic {
	topics := map[string]observe.Topic{}
	for _, name := range a.Names() {
		topics[name] = a.data.Topics[name]
	}
	return topics
}

// addTopic adds a topic to the step, or changes its description.
func (a *attempt) addTopic(name string, topic observe.Topic) {
	a.Include(name)
	a.data.Topics[name] = topic
}

// addGroups adds the groups that read some topics to the report. See observe.GroupsIn for the arguments.
func (a *attempt) addGroups(synced *groupsync.Status, selected func(topic string) bool) {
	noResult := synced != nil && (synced.Outdated || synced.Round.IsZero())
	if noResult || !a.data.knowsGroups() {
		a.data.GroupCount = groupsync.Unknown
		return
	}
	a.data.addGroups(observe.GroupsIn(synced, selected))
	a.data.GroupCount = len(a.data.Groups)
	a.data.addStayingGroups(synced, selected)
}

// add records the result of a check.
func (a *attempt) add(found finding.Set) { a.found = append(a.found, found...) }

func (a *attempt) note(found finding.Set) { a.notes = append(a.notes, found...) }

func (a *attempt) accepts(code status.Code) bool { return a.data.Accept.Covers(code) }

// blocked reports whether the findings so far keep all topics at the step.
func (a *attempt) blocked() bool { return a.Step.Blocked(a.found, a.policy) }

// delayed returns the topics that the findings so far delay.
func (a *attempt) delayed() map[string]bool { return a.found.Delayed(a.policy) }

// undelayed returns the observation of the other topics.
func (a *attempt) undelayed() *observe.Observation { return a.observed.Without(a.delayed()) }
