package summary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	// maxTopics is the number of topics that a line names, and maxDeleted is that of the topics that a cutover deletes.
	maxTopics  = 3
	maxDeleted = 10

	knownGaps = "the known gaps"
)

// addResults adds the facts of a plan: the forecast of a dry run, or else the results so far.
func (c *Context) addResults(s *status.Summary, plan *cutover.Plan, problems []problem) {
	// The numbers of a plan that has moved no topic are an outdated forecast.
	current := plan.State == planstate.Planned || plan.State == planstate.Done || plan.Next != ""
	if plan.State == planstate.Planned {
		add(s, "Effect", c.effectOf(plan))
	}
	// The response to a repeated request may not have read the clusters, so it does not claim that nothing is missing.
	unread := plan.Unchanged && plan.ID == "" && plan.Totals.Missing == 0
	if current && plan.Totals.Partitions > 0 && !unread {
		c.addDataOfPlan(s, plan)
	}
	add(s, factTopics, topicsOfPlan(plan))
	if plan.Rebuilds() {
		c.addDeletions(s, plan)
	}

	// Nor does such a response claim that there is no group.
	if current && plan.Kind.HasDestination() && (!plan.Unchanged || plan.Totals.Groups != 0) {
		var totals *status.GroupTotals
		if plan.Totals.Groups >= 0 {
			totals = groupTotals(plan.Totals.Groups, plan.Groups)
		}
		addGroups(s, totals, problems, plan.Kind == cutover.Failover)
		addStayingGroups(s, plan)
	}
	if len(plan.Gateways) > 0 {
		addClients(s, plan)
	}
}

// effectOf explains the cutovers whose names do not say what happens to the clients and to the standby.
func (c *Context) effectOf(plan *cutover.Plan) string {
	source := cluster(c.Source)
	target := cluster(c.Target)
	switch {
	case plan.Kind == cutover.Promote && plan.Reverse:
		return "The clients move to " + target + ", and " + source + " becomes their standby."
	case plan.Kind == cutover.Promote:
		return "The clients move to " + target + ", and then have no standby. With --reverse, " + source + " becomes it."
	case plan.Kind == cutover.Failback:
		return "The clients stay on " + target + ", and " + source + " becomes their standby."
	case plan.Kind == cutover.Undo:
		return "The clients stay on " + source + ", and " + target + " becomes their standby again."
	case plan.Kind == cutover.Retire:
		return "The clients stay on " + target + ". The topics give up " + source + ", with any records that only it has."
	}
	return ""
}

func (c *Context) addDataOfPlan(s *status.Summary, plan *cutover.Plan) {
	switch plan.Kind {
	case cutover.Failover:
		add(s, factData, c.dataOfFailover(&plan.Totals, plan.State == planstate.Planned)...)
		c.addBehind(s, status.FurthestBehind(plan.Totals.RecoveryPoint, plan.Topics, plan.RecoveryPoints))
	case cutover.Promote:
		add(s, factData, c.dataOfPromote(plan))
	case cutover.Failback, cutover.Retire:
		add(s, factData, c.strandedOf(plan))
	case cutover.Undo, cutover.Rebuild: // mirroring copies what the target lacks
	}
}

// lacking returns what the target lacks although it has caught up. A known gap has no number, because the target may have
// most records of an inexact one.
func lacking(totals *cutover.Totals) []string {
	if totals.InGaps > 0 {
		return append([]string{knownGaps}, totals.NotCovered()...)
	}
	return totals.NotCovered()
}

// dataOfFailover says what the target has, and what stays on the source.
func (c *Context) dataOfFailover(totals *cutover.Totals, forecast bool) []string {
	later := "Later records stay on " + cluster(c.Source)
	measured := "at the time of the cutover"
	if forecast {
		measured = "now"
		later = "Later records would stay on " + cluster(c.Source)
	}
	switch behind := totals.MissingAtLeast - totals.InGaps; {
	case totals.Missing >= 0 && behind == 0:
		later += " (none " + measured + ")"
	case totals.Missing >= 0:
		later += " (at most " + human.Count(behind) + " " + measured + ")"
	case behind > 0:
		later += "; their number is unknown (the last known lag was " + human.Count(behind) + ")"
	default:
		later += "; their number is unknown"
	}
	return []string{c.recoveryPoint(totals.RecoveryPoint, lacking(totals)), later + "."}
}

func (c *Context) dataOfPromote(plan *cutover.Plan) string {
	totals := &plan.Totals
	source := cluster(c.Source)
	target := cluster(c.Target)
	switch behind := totals.Missing - totals.InGaps; {
	case plan.State == planstate.Planned:
		return "The promote waits until " + target + " has every record" + apartFrom(lacking(totals)) + "."
	case totals.Missing < 0:
		return "It is unknown whether " + target + " has every record of " + source + "."
	case behind > 0:
		return sentence(fmt.Sprintf("%s lacks up to %s of %s%s", target, human.Plural(behind, "record"), source,
			apartFrom(lacking(totals))))
	}
	return sentence(target + " has every record of " + source + apartFrom(lacking(totals)))
}

// keptTails describes the records that the old source has after the cutover offsets, in the topics that are not rebuilt.
type keptTails struct {
	someTopic bool     // a topic is not rebuilt
	unknown   bool     // a partition has not been measured
	records   int64    // an upper bound
	topics    []string // those with such records
}

func keptTailsOf(plan *cutover.Plan) (kept keptTails) {
	if plan.RebuildsAll() || plan.Kind == cutover.Undo { // an undo mirrors those records
		return kept
	}
	rebuilt := plan.RebuiltTopics()
	for i := range plan.Partitions {
		p := &plan.Partitions[i]
		if rebuilt[p.Topic] {
			continue
		}
		kept.someTopic = true
		kept.unknown = kept.unknown || p.Missing < 0
		if p.Missing > p.InGaps {
			kept.records += p.Missing - p.InGaps
			kept.topics = append(kept.topics, p.Topic)
		}
	}
	kept.topics = slices.Compact(kept.topics)
	return kept
}

// strandedOf describes the kept tails. addDeletions has the records of a rebuilt topic.
func (c *Context) strandedOf(plan *cutover.Plan) string {
	kept := keptTailsOf(plan)
	where := ""
	if plan.Rebuilds() { // the reader must not take these records for those of a deleted topic
		where = ", in " + firstNames(kept.topics, maxTopics)
	}

	source := cluster(c.Source)
	target := cluster(c.Target)
	findings := slices.Concat(plan.Blockers, plan.Warnings)
	inexact := hasFinding(findings, status.CutoverInexact, status.CutoverRewound)
	// A topic that waits for the source has not been measured, so the report lacks its partitions.
	unread := slices.ContainsFunc(findings, func(f finding.Finding) bool { return f.Code.DegradesSource() })
	switch {
	case !kept.someTopic:
		return ""
	case kept.unknown || unread || kept.records > 0 && inexact:
		return sentence(source + " may have records that were never mirrored to " + target + "; their number is unknown")
	case kept.records > 0:
		return sentence(source + " keeps up to " + human.Plural(kept.records, "record") + " that never reached " + target + where)
	case plan.Totals.InGaps > 0:
		return sentence(target + " lacks only the records of " + knownGaps)
	}
	if plan.Rebuilds() {
		return "No record was left behind in the topics that " + source + " keeps."
	}
	return "No record was left behind on " + source + "."
}

func topicsOfPlan(plan *cutover.Plan) string {
	text := topicCount(len(plan.Topics), plan.Totals.Partitions)
	if len(plan.Topics) > 0 {
		text += ": " + firstNames(plan.Topics, maxTopics)
	}
	copied := 0
	for _, decision := range plan.Decisions {
		if decision.Action == check.Copied {
			copied++
		}
	}
	if copied > 0 {
		text += "; " + human.Count(copied) + " copied for the first time"
	}
	if plan.Next != "" && len(plan.Remaining) > 0 {
		text += "; not finished: " + firstNames(plan.Remaining, maxTopics)
	}
	return text
}

// addStayingGroups names the groups that the cutover does not move.
func addStayingGroups(s *status.Summary, plan *cutover.Plan) {
	if len(plan.StayingGroups) == 0 {
		return
	}
	staying := status.GroupAmount{Groups: len(plan.StayingGroups), Most: plan.StayingGroups[0]}
	add(s, "Stays", fmt.Sprintf("Not synced to %s: %s, which read %s while it was the standby.",
		plan.Target, groupNames(&staying), plan.Source))
}

// addDeletions says which topics a plan deletes, and which records exist only there.
func (c *Context) addDeletions(s *status.Summary, plan *cutover.Plan) {
	standby := cluster(plan.Standby())
	active := cluster(plan.Source)
	if plan.Standby() == plan.Source {
		active = cluster(plan.Target)
	}
	topics := slices.Sorted(maps.Keys(plan.RebuiltTopics()))
	if plan.RebuildsAll() && len(plan.Decisions) < len(plan.Topics) { // a topic that cannot be read yet has no decision
		topics = plan.Topics
	}
	if len(topics) == 0 {
		return
	}

	label := "To delete"
	if plan.State == planstate.Done {
		label = "Deleted"
	} else if plan.State.Finished() && !strings.Contains(plan.Reason, cutover.NothingChanged) {
		label = "May be deleted"
	}
	add(s, label, fmt.Sprintf("%s on %s, to be copied from %s in full: %s", human.Plural(len(topics), "topic"), standby, active,
		firstNames(topics, maxDeleted)))

	var records int64
	var partitions []string
	for i := range plan.UniqueRecords {
		records += plan.UniqueRecords[i].Records
		partitions = append(partitions, plan.UniqueRecords[i].Source().String())
	}
	onlyThere := " that only " + standby + " has"
	if plan.State == planstate.Done {
		onlyThere = " that only " + standby + " had"
	}
	unique := human.Plural(records, "record") + onlyThere + ", in " + firstNames(slices.Compact(partitions), maxTopics)
	switch {
	case plan.Compared && records == 0:
		add(s, "Lost", "no record")
	case plan.Compared && c.ExportFile != "":
		if kept := keptTailsOf(plan); kept.records > 0 { // the file has those too
			unique += ", and also those that " + standby + " keeps in " + firstNames(kept.topics, maxTopics)
		}
		add(s, "Export", c.ExportFile+": "+unique)
	case plan.Compared && plan.State == planstate.Planned:
		add(s, "Lost", unique)
	case plan.Compared: // the server does not know of an export
		add(s, "Lost", unique+", unless they were exported")
	case plan.State == planstate.Planned:
		add(s, "Lost", "unknown, because the records have not been compared")
	default:
		add(s, "Lost", "at most "+human.Plural(records, "record")+onlyThere)
	}
}

// addClients says what a switch means for the clients of the gateways.
func addClients(s *status.Summary, plan *cutover.Plan) {
	counts := map[string]int{}
	var disturbed []string
	for i := range plan.Clients {
		client := &plan.Clients[i]
		counts[client.Outcome]++
		if client.Outcome != "continues" && client.Outcome != "rejoins" {
			disturbed = append(disturbed, shorten(cmp.Or(client.ClientID, client.Host), maxName))
		}
	}
	var outcomes []string
	for _, outcome := range slices.Sorted(maps.Keys(counts)) {
		outcomes = append(outcomes, strings.ReplaceAll(outcome, "_", " ")+": "+human.Count(counts[outcome]))
	}

	text := human.Count(len(plan.Clients)) + " through " + human.Plural(len(plan.Gateways), "gateway")
	if len(outcomes) == 0 {
		text = "none reported by " + human.Plural(len(plan.Gateways), "gateway")
	} else {
		text += " (" + strings.Join(outcomes, ", ") + ")"
	}
	if plan.ClientsPausedSeconds < 0 {
		text += ", paused for an unknown time"
	} else if plan.ClientsPausedSeconds > 0 {
		text += ", paused for " + duration(time.Duration(plan.ClientsPausedSeconds*float64(time.Second)))
	}
	if len(disturbed) > 0 {
		text += "; check " + firstNames(disturbed, maxTopics)
	}
	add(s, "Clients", text)
}
