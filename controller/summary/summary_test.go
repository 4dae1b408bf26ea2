package summary

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/copyscan"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// now is 19:30:00.9 UTC, in another time zone.
func now() time.Time {
	return time.Date(2027, 1, 4, 11, 30, 0, 9e8, time.FixedZone("PST", -8*60*60))
}

func texts() Context { return Context{Now: now(), Source: "sjc1", Target: "dca1"} }

// company is the size of a route.
type company struct{ topics, partitionsEach, groups int }

func small() company { return company{topics: 5, partitionsEach: 2, groups: 2} }
func large() company { return company{topics: 1000, partitionsEach: 10, groups: 500} }

func topicName(i int) string { return fmt.Sprintf("topic-%04d", i) }

func outage() status.Condition {
	message := "source cluster sjc1, broker 1 (kafka-a:9092): cannot connect: connection refused"
	return status.SourceUnreachable.OfRoute(message).From(now().Add(-36 * time.Second))
}

func grouped(conditions ...status.Condition) []status.Condition {
	return status.Group(conditions, cmdline.Scope{Source: "sjc1", Target: "dca1"}, now())
}

func (c company) healthy() *status.Route {
	verdict := &status.Route{
		Healthy: true, State: status.StateMirroring, Failover: status.Ready, FailoverPossible: true,
		Topics: c.topics, Groups: &status.GroupTotals{Count: c.groups},
	}
	verdict.Partitions = map[status.State]int{status.StateMirroring: c.topics * c.partitionsEach}
	verdict.RecoveryPoint = now().Add(-time.Second)
	verdict.LagRecords = 12
	return verdict
}

func (c company) with(conditions ...status.Condition) *status.Route {
	verdict := c.healthy()
	verdict.Conditions = grouped(conditions...)
	verdict.Healthy = false
	verdict.State = status.StateDegraded
	verdict.Summary = verdict.Conditions[0].Summary
	verdict.Failover = status.NotReady
	return verdict
}

func (c company) down() *status.Route {
	verdict := c.with(outage(), status.GroupRepeatsRecords.Of(status.ScopeGroup, "group-0", "the offset is the last known one"))
	verdict.Unreachable = "source"
	verdict.Failover = status.ReadyWithLimits
	verdict.LagRecords = -1
	verdict.RecoveryPoint = now().Add(-41 * time.Second)
	verdict.Groups = &status.GroupTotals{}
	for i := range c.groups {
		verdict.Groups.Add(fmt.Sprint("group-", i), 0, int64(i+1))
	}
	return verdict
}

// plan returns a cutover between reachable clusters that finds nothing.
func (c company) plan(kind cutover.Kind, state planstate.State) *cutover.Plan {
	plan := &cutover.Plan{
		Kind: kind, State: state, Source: "sjc1", Target: "dca1",
		Steps:  []planstate.Step{{Description: "Sync the groups", State: state}},
		Totals: cutover.Totals{Topics: c.topics, Partitions: c.topics * c.partitionsEach, RecoveryPoint: now().Add(-41 * time.Second)},
	}
	plan.RecoveryPoints = map[string]time.Time{}
	for i := range c.topics {
		plan.Topics = append(plan.Topics, topicName(i))
		plan.RecoveryPoints[topicName(i)] = plan.Totals.RecoveryPoint
		for n := range c.partitionsEach {
			plan.Partitions = append(plan.Partitions, cutover.Partition{Topic: topicName(i), Partition: int32(n)})
		}
	}
	for i := 0; kind.HasDestination() && i < c.groups; i++ {
		plan.Groups = append(plan.Groups, cutover.Group{Group: fmt.Sprint("group-", i)})
		plan.Totals.Groups++
	}

	if state != planstate.Planned {
		plan.Started = now().Add(-48 * time.Second)
		plan.Deadline = plan.Started.Add(5 * time.Minute)
	}
	if state.Finished() {
		plan.Finished = now()
	}
	if state == planstate.Done {
		plan.Next = "The advice of the procedure."
	}
	return plan
}

func (c company) failoverInOutage(state planstate.State) *cutover.Plan {
	plan := c.plan(cutover.Failover, state)
	plan.Totals.Missing = -1
	for i := range plan.Groups {
		plan.Groups[i].Effect = groupsync.Effect{Repeats: groupsync.Unknown, RepeatsAtMost: int64(i + 1)}
	}
	plan.Warnings = c.findings(finding.Warns, status.GroupRepeatsRecords, status.StrandedUnknown)
	return plan
}

// findings returns findings that concern every partition.
func (c company) findings(effect finding.Effect, codes ...status.Code) (all []finding.Finding) {
	for _, code := range codes {
		var each []status.Condition
		for i := range min(c.topics*c.partitionsEach, 2*status.MaxSubjects) {
			p := route.Partition{Topic: topicName(i / c.partitionsEach), Partition: int32(i % c.partitionsEach)}
			each = append(each, code.OfPartition(p, "the details of "+p.String()))
		}
		found := finding.Finding{Condition: grouped(each...)[0], Effect: effect, Risk: code.Risk(), Acceptable: code.Risk() != ""}
		found.Count = c.topics * c.partitionsEach
		found.Summary = code.Entry().Summary
		found.Remedy = "The remedy for " + strings.ReplaceAll(string(code), "_", " ") + "."
		all = append(all, found)
	}
	return all
}

func (c company) rebuilding(kind cutover.Kind, state planstate.State) *cutover.Plan {
	plan := c.plan(kind, state)
	plan.Compared = true
	for _, topic := range plan.Topics[1:] {
		plan.Decisions = append(plan.Decisions, check.Decision{Topic: topic, Action: check.Rebuilt})
		plan.UniqueRecords = append(plan.UniqueRecords, copyscan.UniqueRange{Topic: topic, Records: 2})
	}
	plan.Decisions = append(plan.Decisions, check.Decision{Topic: plan.Topics[0], Action: check.Continues})
	plan.Partitions[0].Missing = 5
	return plan
}

func ofPlan(plan *cutover.Plan) *status.Summary { return OfPlan(plan, Outlook{}, texts()) }

func changed(plan *cutover.Plan, change func(*cutover.Plan)) *status.Summary {
	change(plan)
	return ofPlan(plan)
}

type example struct {
	name    string
	summary *status.Summary
}

func (c company) examplesOfStatus() []example {
	defaults := Context{Now: now(), Source: "target", Target: "source"}
	blocked := c.down()
	blocked.FailoverPossible = false
	blocked.FailoverBlockers = []status.Code{status.GroupSkipsRecords}
	blocked.Conditions = grouped(outage(), status.FailoverBlocked.OfRoute("a group would skip records (group_skips_records)"))
	unknown := c.down()
	unknown.RecoveryPoint = time.Time{}
	unknown.Groups = nil
	unknown.Behind = &status.Behind{Topics: []string{"a", "b", "c"}, Count: 4, Others: now().Add(-24 * time.Hour)}

	return []example{
		{"healthy", OfRoute(c.healthy(), texts())},
		{"outage", OfRoute(c.down(), texts())},
		{"outage with the default names, after a failback", OfRoute(c.down(), defaults)},
		{"outage with a blocker", OfRoute(blocked, texts())},
		{"outage with unknown values", OfRoute(unknown, texts())},
		{"readiness in an outage", OfReadiness(&cutover.Readiness{
			Failover: status.ReadyWithLimits, FailoverPossible: true, Problems: c.down().Conditions,
			Totals: c.failoverInOutage(planstate.Planned).Totals, Groups: c.failoverInOutage(planstate.Planned).Groups,
		}, texts())},
	}
}

func (c company) examplesOfPlans() []example {
	const planned, done = planstate.Planned, planstate.Done
	reachable := c.plan(cutover.Failover, planned)
	reachable.Blockers = []finding.Finding{{Condition: status.SourceReachable.OfRoute(""), Acceptable: true, Risk: status.RiskSourceReachable}}
	exporting := texts()
	exporting.ExportFile = "saved.jsonl"

	return []example{
		{"failover, dry run", OfPlan(reachable, Outlook{Readiness: status.Ready}, texts())},
		{"failover, dry run in an outage", OfPlan(c.failoverInOutage(planned), Outlook{status.ReadyWithLimits, c.down().Conditions}, texts())},
		{"failover, refused", changed(c.failoverInOutage(planned), func(p *cutover.Plan) {
			p.Groups[0].Effect = groupsync.UnknownEffect()
			p.Groups[1].Skips = 3
			p.Blockers = c.findings(finding.Refuses, status.GroupSkipsRecords)
		})},
		{"failover, done", ofPlan(c.failoverInOutage(done))},
		{"failover, done with a topic that was behind", changed(c.failoverInOutage(done), func(p *cutover.Plan) {
			p.Totals.RecoveryPoint = now().Add(-time.Hour)
			p.RecoveryPoints[topicName(1)] = p.Totals.RecoveryPoint
			p.Totals.InGaps = 12794
			p.Totals.MissingAtLeast = 12800
			p.Warnings = c.findings(finding.Warns, status.KnownGaps)
			p.Warnings[0].Accepted = true
			p.Warnings[0].Remedy = ""
		})},
		{"promote, dry run", changed(c.plan(cutover.Promote, planned), func(p *cutover.Plan) {
			p.Reverse = true
			p.Warnings = c.findings(finding.Waits, status.SourceStillWritten)
		})},
		{"promote, running", changed(c.plan(cutover.Promote, planstate.Running), func(p *cutover.Plan) {
			p.Blockers = c.findings(finding.Waits, status.Lagging, status.SourceStillWritten)
		})},
		{"promote, timed out", changed(c.plan(cutover.Promote, planstate.TimedOut), func(p *cutover.Plan) {
			p.Blockers = c.findings(finding.Waits, status.Lagging, status.SourceStillWritten)
			p.Reason = "timed out: " + strings.TrimSuffix(finding.Messages(p.Blockers), ".") + "; nothing was changed"
		})},
		{"switch, done", changed(c.plan(cutover.Promote, done), func(p *cutover.Plan) {
			p.Totals.NotCounted = []string{"any differences that compaction has hidden", "any filtered records"}
			p.Gateways = []string{"a", "b"}
			p.Clients = slices.Repeat([]clientswitch.Move{{Outcome: "continues"}}, c.groups)
			p.Clients[1] = clientswitch.Move{ClientID: "shop", Outcome: "needs_restart"}
			p.ClientsPausedSeconds = 1.25
		})},
		{"failback, dry run", ofPlan(c.rebuilding(cutover.Failback, planned))},
		{"failback, dry run with an export", OfPlan(c.rebuilding(cutover.Failback, planned), Outlook{}, exporting)},
		{"failback, done", ofPlan(c.rebuilding(cutover.Failback, done))},
		{"rebuild, not compared", changed(c.plan(cutover.Rebuild, planned), func(p *cutover.Plan) { p.Patterns = []string{"topic-.*"} })},
		{"undo, done with a backlog", changed(c.plan(cutover.Undo, done), func(p *cutover.Plan) { p.Totals.Missing = 100 })},
		{"retire, dry run", changed(c.plan(cutover.Retire, planned), func(p *cutover.Plan) { p.Partitions[0].Missing = -1 })},
	}
}

func (c company) examples() []example {
	return slices.Concat(c.examplesOfStatus(), c.examplesOfPlans())
}

func TestSummariesOfTenThousandPartitions(t *testing.T) {
	var all strings.Builder
	for _, one := range large().examples() {
		fmt.Fprintf(&all, "=== %s\n%s\n\n", one.name, strings.Join(Lines(one.summary), "\n"))
	}
	testkit.Golden(t, "testdata/summaries.txt", all.String())
}

func TestLengthDoesNotDependOnTheSize(t *testing.T) {
	few := small().examples()
	for i, many := range large().examples() {
		lines := Lines(many.summary)
		require.Len(t, lines, len(Lines(few[i].summary)), many.name)
		require.LessOrEqual(t, Height(lines), 15, many.name)
	}
}

func TestAnOutageAloneHasNoException(t *testing.T) {
	c := small()
	for _, s := range []*status.Summary{
		OfRoute(c.down(), texts()),
		OfPlan(c.failoverInOutage(planstate.Planned), Outlook{status.ReadyWithLimits, c.down().Conditions}, texts()),
	} {
		require.Empty(t, s.Exceptions)
		require.Equal(t, []status.NextStep{{Label: labelFailOver, Command: "causeway failover --to dca1"}}, s.Next)
		require.Equal(t, 1, strings.Count(strings.Join(Lines(s), "\n"), "connection refused"))
	}
}

func TestStrandedRecordsAreUnknownWhilePartitionsOfTheSourceAreUnavailable(t *testing.T) {
	c := small()
	plan := c.plan(cutover.Failback, planstate.Planned)
	require.NotContains(t, strings.Join(Lines(ofPlan(plan)), "\n"), "unknown")
	plan.Warnings = c.findings(finding.Waits, status.SourcePartitionOffline)
	require.Contains(t, strings.Join(Lines(ofPlan(plan)), "\n"), "unknown")
}

// The texts are those of the catalogue, so the test also fails if its remedies become too long.
func TestHundredProblemsFitOnTwoScreens(t *testing.T) {
	c := large()
	var conditions []status.Condition
	for _, entry := range status.Catalogue()[:100] {
		for i := range 20 {
			conditions = append(conditions, entry.Code.Of(status.ScopeTopic, topicName(i), strings.Repeat("a long error, ", 50)))
		}
	}
	findings := func(effect finding.Effect) (all []finding.Finding) {
		for _, condition := range grouped(conditions...) {
			all = append(all, finding.Finding{Condition: condition, Effect: effect})
		}
		return all
	}
	refused := c.rebuilding(cutover.Failback, planstate.Planned)
	refused.Warnings = findings(finding.Warns)[:50]
	refused.Blockers = findings(finding.Refuses)[50:]

	for name, s := range map[string]*status.Summary{
		"status":  OfRoute(c.with(conditions...), texts()),
		"dry run": ofPlan(refused),
		"refusal": OfRefusal(findings(finding.Refuses), texts()),
		"report":  changed(c.plan(cutover.Promote, planstate.Done), func(p *cutover.Plan) { p.Warnings = findings(finding.Warns) }),
	} {
		text := strings.Join(Lines(s), "\n")
		t.Logf("%s:\n%s", name, text)
		require.LessOrEqual(t, Height(Lines(s)), 56, name)
		require.NotEmpty(t, s.Omitted, name)
		require.NotEmpty(t, s.Exceptions[0].Remedy, name)
		require.True(t, slices.IsSortedFunc(s.Exceptions, func(a, b status.Exception) int {
			return importance(a.Label) - importance(b.Label)
		}), name)
	}
	require.Contains(t, strings.Join(Lines(ofPlan(refused)), "\n"), "999 topics", "what is deleted is never omitted")
}

func TestProblemsOfOneConditionAreMergedOnlyIfSpaceIsShort(t *testing.T) {
	problems := func(effect finding.Effect, count int) (all []finding.Finding) {
		for i := range count {
			all = append(all, small().findings(effect, status.SourcePartitionOffline)...)
			all[i].Remedy += strconv.Itoa(i)
		}
		return all
	}
	warned := func(count int) *status.Summary {
		return changed(small().plan(cutover.Promote, planstate.Done), func(p *cutover.Plan) { p.Warnings = problems(finding.Warns, count) })
	}

	require.Len(t, warned(2).Exceptions, 2)
	require.Empty(t, warned(2).Omitted)
	require.Len(t, warned(10).Exceptions, 1)
	require.NotEmpty(t, warned(10).Omitted)
	require.Len(t, OfRefusal(problems(finding.Refuses, 10), texts()).Exceptions, 10, "each blocker keeps its remedy")
}

func TestRolesBecomeNames(t *testing.T) {
	c := texts()
	for text, want := range map[string]string{
		"the source has records that the target lacks":       "cluster sjc1 has records that cluster dca1 lacks",
		"The target now has it. Restore the source cluster.": "Cluster dca1 now has it. Restore cluster sjc1.",
		"written to the old source (orders)":                 "written to cluster sjc1 (orders)",
		"the source topic, and the target's ACLs":            "the source topic, and cluster dca1's ACLs",
		"run `echo the source` on the source":                "run `echo the source` on cluster sjc1",
		"the source-events topic, and the target.v2 topic":   "the source-events topic, and the target.v2 topic",
	} {
		require.Equal(t, want, c.withNames(text))
	}
}

func TestShortenPrefersTheEndOfAClause(t *testing.T) {
	require.Equal(t, "the group starts at a gap; …", shorten("the group starts at a gap; if no group needs it, accept it", 38))
	require.Equal(t, "The group starts at a gap. …", shorten("The group starts at a gap. If no group needs it, accept it", 38))
	require.Equal(t, "failed; the broker has rejected …", shorten("failed; the broker has rejected the request", 33))
}

func TestShortenNeverCutsACommand(t *testing.T) {
	require.Equal(t, "first run …", shorten("first run `causeway failback --topics orders`", 30))
	require.Equal(t, "a (x), …", shorten("a (x), b (a long detail)", 15))
}
