package summary

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

const labelFailOver = "To fail over"

// Verdict returns the verdict on a route in a few words, such as "healthy, mirroring". The context may be empty.
func Verdict(verdict *status.Route, c Context) string {
	cause := c.withNames(verdict.Summary)
	switch {
	case copiesNothing(verdict):
		name := c.Source
		if verdict.Unreachable == "target" {
			name = c.Target
		}
		if name == "" || verdict.Unreachable == "" {
			return "not mirroring: " + cause
		}
		return "not mirroring: " + cluster(name) + " is unreachable"
	case strings.HasPrefix(cause, string(verdict.State)): // such as "paused by an operator"
		return cause
	case strings.HasPrefix(cause, string(status.StateHalted)):
		return string(verdict.State) + ": some partitions are " + cause
	case cause != "":
		return string(verdict.State) + ": " + cause
	case verdict.Partial:
		return string(verdict.State) + " in this process"
	}
	return "healthy, " + string(verdict.State)
}

func copiesNothing(verdict *status.Route) bool {
	return verdict.CutOffFrom() != "" && verdict.State == status.StateDegraded
}

// OfRoute summarizes the status of one direction of a route.
func OfRoute(verdict *status.Route, c Context) *status.Summary {
	s := &status.Summary{Headline: Verdict(verdict, c)}
	problems := problemsOf(verdict.Conditions)
	for i := range problems {
		problems[i].Message = withoutCodes(problems[i].Message, verdict.FailoverBlockers)
	}

	problems = slices.DeleteFunc(problems, func(p problem) bool { // the headline says all of it
		return p.Summary == verdict.Summary && p.Message == "" && p.Remedy == ""
	})

	// A route that has no standby topics cannot fail over, so the outage is an ordinary error, such as a wrong address.
	outage, down := outageOf(verdict.Conditions)
	assessed := verdict.Failover != "" && verdict.Failover != status.NotAssessed && !verdict.Promoted
	down = down && assessed && verdict.Topics > 0
	if down {
		c.addOutage(s, &outage)
		problems = c.inOutage(problems)
	}
	addReadiness(s, verdict, down)
	advisesFailover := down && !status.LacksState(verdict.Conditions)
	if advisesFailover {
		c.addAdvice(s)
	}
	c.addData(s, verdict, down)
	if status.Has(verdict.Conditions, status.StrandedUnknown) { // it is normal after a failover
		add(s, "Left behind", "The number of records that only "+cluster(c.Source)+" has is unknown until it can be read.")
		problems = without(problems, status.StrandedUnknown)
	}
	add(s, factTopics, topicsOf(verdict))
	if assessed && verdict.Topics > 0 {
		addGroups(s, verdict.Groups, problems, down)
	}
	addOffsets(s, &verdict.Totals)
	c.setExceptions(s, problems)

	failover := c.command(cutover.Options{Kind: cutover.Failover, To: c.Target}, nil)
	switch {
	case !advisesFailover:
	case verdict.FailoverPossible:
		s.Next = []status.NextStep{{Label: labelFailOver, Command: failover}}
	default:
		s.Next = []status.NextStep{{Label: "To see what a failover needs", Command: failover + " --dry-run"}}
	}
	return s
}

func (c *Context) command(options cutover.Options, patterns []string) string {
	return options.CommandFor(c.Route, patterns).String()
}

// withoutCodes removes the reasons that a message has in parentheses.
func withoutCodes(message string, codes []status.Code) string {
	for _, code := range codes {
		message = strings.ReplaceAll(message, " ("+string(code)+")", "")
	}
	return message
}

// explained returns the readiness for a reader who has just learned whether the failover would succeed.
func explained(readiness status.Readiness) string {
	if readiness == status.NotReady {
		return string(readiness) + ", because of what follows"
	}
	return string(readiness)
}

func addReadiness(s *status.Summary, verdict *status.Route, down bool) {
	readiness := string(verdict.Failover)
	switch {
	case verdict.Failover == status.NotAssessed:
		add(s, factFailover, readiness+": this direction has only copy-only topics")
	case down && verdict.FailoverPossible:
		add(s, factFailover, "would succeed now; "+explained(verdict.Failover))
	case down:
		add(s, factFailover, "would be refused now, or would wait; "+explained(verdict.Failover))
	default:
		add(s, factFailover, readiness)
	}
}

func (c *Context) addData(s *status.Summary, verdict *status.Route, down bool) {
	if verdict.Promoted || verdict.Topics == 0 {
		return
	}

	gaps := verdict.NotCovered
	if status.Has(verdict.Conditions, status.KnownGaps) || status.Has(verdict.Conditions, status.StrandedRecords) {
		gaps = append([]string{knownGaps}, gaps...)
	}
	var later, heldBack, spilled, duplicates string
	switch {
	case down:
		later = "A failover leaves later records on " + cluster(c.Source) + "."
	case verdict.LagRecords < 0:
		later = "The lag is unknown."
	default:
		later = "The lag is " + human.Plural(verdict.LagRecords, "record") + "."
	}
	if verdict.HeldBackRecords > 0 {
		heldBack = "Open transactions hold back " + human.Plural(verdict.HeldBackRecords, "record") + "."
	}
	if verdict.SpilledBytes > 0 {
		spilled = "The workers have " + human.Bytes(verdict.SpilledBytes) + " on disk for " + cluster(c.Target) + "."
	}
	if verdict.Delivery == route.AtLeastOnce {
		duplicates = "The delivery is at-least-once, so a failure can store records twice."
	}
	add(s, factData, c.recoveryPoint(verdict.RecoveryPoint, gaps), later, heldBack, spilled, duplicates)
	c.addBehind(s, verdict.Behind)
}

// topicsOf counts the topics and partitions. It lists the states only if the headline does not stand for all partitions.
func topicsOf(verdict *status.Route) string {
	if verdict.Topics == 0 {
		return "none"
	}
	partitions := 0
	var states []string
	for _, state := range slices.Sorted(maps.Keys(verdict.Partitions)) {
		partitions += verdict.Partitions[state]
		states = append(states, human.Count(verdict.Partitions[state])+" "+string(state))
	}

	text := topicCount(verdict.Topics, partitions)
	if verdict.Partitions[verdict.State] < partitions && !copiesNothing(verdict) {
		text = strings.TrimSuffix(text, ")") + ": " + strings.Join(states, ", ") + ")"
	}
	if verdict.Partial {
		text += ", only in this process"
	}
	if verdict.RecordsPerSecond >= 1 && !copiesNothing(verdict) { // the rate is an average
		text += fmt.Sprintf(", %s/s, %s", human.Plural(int64(verdict.RecordsPerSecond), "record"),
			human.Throughput(verdict.BytesPerSecond))
	}
	return text
}

// addOffsets adds the facts of a route that preserves offsets.
func addOffsets(s *status.Summary, totals *status.Totals) {
	if p := totals.Padding; p != nil {
		text := fmt.Sprintf("%s of %s offsets", human.Count(p.Offsets-p.RemainingOffsets), human.Count(p.Offsets))
		if p.SecondsRemaining >= 0 {
			text += ", about " + human.Duration(time.Duration(p.SecondsRemaining*float64(time.Second))) + " left"
		}
		add(s, "Padding", text)
	}

	var counts []string
	for _, alignment := range []string{status.AlignmentIdentical, status.AlignmentDifferent, status.AlignmentUnknown} {
		if n := totals.Offsets[alignment]; n > 0 {
			counts = append(counts, alignment+" in "+human.Plural(n, "partition"))
		}
	}
	if len(counts) > 1 || len(counts) == 1 && totals.Offsets[status.AlignmentIdentical] == 0 {
		counts[len(counts)-1] += "; `causeway partitions list` shows the reasons"
	}
	add(s, "Offsets", strings.Join(counts, ", "))
}

// OfReadiness summarizes what a failover would leave behind.
func OfReadiness(readiness *cutover.Readiness, c Context) *status.Summary {
	s := &status.Summary{Headline: c.title(cutover.Options{Kind: cutover.Failover}) + ": "}
	problems := problemsOf(readiness.Problems)
	for i := range problems {
		problems[i].Message = withoutCodes(problems[i].Message, readiness.FailoverBlockers)
	}

	switch {
	case !readiness.FailoverPossible:
		s.Headline += "would be refused, or would wait."
	case readiness.SourceReachable && status.Has(readiness.Problems, status.StateOnSource):
		s.Headline += "would be impossible if the site of " + cluster(c.Source) + " were lost now."
	case readiness.SourceReachable:
		s.Headline += "would succeed if " + cluster(c.Source) + " were lost now."
	default:
		s.Headline += "would succeed."
	}
	outage, down := outageOf(readiness.Problems)
	if down {
		c.addOutage(s, &outage)
		problems = c.inOutage(problems)
	}
	add(s, "Readiness", explained(readiness.Failover))
	if down && !status.LacksState(readiness.Problems) {
		c.addAdvice(s)
	}
	add(s, factData, c.dataOfFailover(&readiness.Totals, true)...)
	points := readiness.RecoveryPoints
	if len(points) == readiness.Totals.Topics { // the readiness does not name the topics whose time is unknown
		c.addBehind(s, status.FurthestBehind(readiness.Totals.RecoveryPoint, slices.Sorted(maps.Keys(points)), points))
	}
	add(s, factTopics, topicCount(readiness.Totals.Topics, readiness.Totals.Partitions))
	addGroups(s, groupTotals(readiness.Totals.Groups, readiness.Groups), problems, down)
	c.setExceptions(s, problems)

	failover := c.command(cutover.Options{Kind: cutover.Failover, To: c.Target}, nil)
	switch {
	case !readiness.FailoverPossible:
		s.Next = []status.NextStep{{Label: "To see what a failover needs", Command: failover + " --dry-run"}}
	case readiness.SourceReachable:
		s.Next = []status.NextStep{{Label: "If " + cluster(c.Source) + " is lost", Command: failover}}
	default:
		s.Next = []status.NextStep{{Label: labelFailOver, Command: failover}}
	}
	return s
}
