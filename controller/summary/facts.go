package summary

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// The labels of the facts that several summaries have.
const (
	factData     = "Data"
	factTopics   = "Topics"
	factGroups   = "Groups"
	factFailover = "Failover"
)

// Context is what a summary depends on, apart from its subject.
type Context struct {
	Now time.Time
	// Route is the value of --route in commands. The API removes that flag if the deployment has one route.
	Route string
	// Source and Target are the names of the clusters. OfPlan takes them from the plan.
	Source, Target string
	// ExportFile is the file to which the CLI saves the records that a plan gives up. It may be empty.
	ExportFile string
}

// add adds a fact, unless all its sentences are empty.
func add(s *status.Summary, label string, sentences ...string) {
	sentences = slices.DeleteFunc(sentences, func(text string) bool { return text == "" })
	if len(sentences) > 0 {
		s.Facts = append(s.Facts, status.Fact{Label: label, Text: strings.Join(sentences, " ")})
	}
}

// outageOf returns the condition of a source that no process reaches.
func outageOf(conditions []status.Condition) (outage status.Condition, found bool) {
	outage, found = status.Find(conditions, status.SourceUnreachable)
	return outage, found && len(outage.Workers) == 0
}

// clusterLabel matches what the errors of a Kafka client begin with.
var clusterLabel = regexp.MustCompile(`^source cluster( [^ ,:]+)?[,:] `)

// addOutage says since when the source is unreachable, and why.
func (c *Context) addOutage(s *status.Summary, outage *status.Condition) {
	text := "unreachable"
	if !outage.Since.IsZero() {
		text += fmt.Sprintf(" since %s (%s)", Clock(outage.Since, c.Now), human.Duration(max(0, c.Now.Sub(outage.Since))))
	}
	if outage.Message != "" {
		text += ": " + shorten(clusterLabel.ReplaceAllString(outage.Message, ""), maxMessage)
	}
	add(s, c.Source, text)
}

// addAdvice says when to fail over. The mirror cannot tell a lost cluster from a lost connection.
func (c *Context) addAdvice(s *status.Summary) {
	add(s, "Advice", "Fail over if the applications cannot use "+cluster(c.Source)+" either, and cannot wait.",
		"If it returns first, mirroring resumes by itself.")
}

// recoveryPoint says up to what time the target is complete.
func (c *Context) recoveryPoint(at time.Time, exceptions []string) string {
	if at.IsZero() {
		return "It is unknown up to what time " + cluster(c.Target) + " has every record."
	}
	return sentence(cluster(c.Target) + " has every record written before " + Clock(at, c.Now) + apartFrom(exceptions))
}

func apartFrom(exceptions []string) string {
	if len(exceptions) == 0 {
		return ""
	}
	return ", apart from " + human.And(exceptions)
}

// addBehind names the topics that hold back the recovery point.
func (c *Context) addBehind(s *status.Summary, behind *status.Behind) {
	if behind == nil {
		return
	}
	names := cmp.Or(strings.Join(behind.Topics, ", "), "Selected topics may have no copy")
	if more := behind.Count - len(behind.Topics); more > 0 {
		names += " and " + human.Plural(more, "more topic")
	}
	add(s, "Behind", names+". The other topics have every record written before "+Clock(behind.Others, c.Now)+".")
}

// groupTotals returns the totals for a list that has at least the groups that do not resume exactly.
func groupTotals(count int, groups []cutover.Group) *status.GroupTotals {
	totals := &status.GroupTotals{}
	for i := range groups {
		totals.Add(groups[i].Group, groups[i].Skips, groups[i].RepeatsAtMost)
	}
	totals.Count = count
	return totals
}

// addGroups says whether the consumer groups can resume, and what they skip and repeat. totals is nil if that is unknown.
// sourceLost is true if the totals come from the last sync, and the source may have later commits.
func addGroups(s *status.Summary, totals *status.GroupTotals, problems []problem, sourceLost bool) {
	if totals == nil {
		add(s, factGroups, "unknown")
		return
	}
	unsynced := 0
	for i := range problems {
		if problems[i].Code == status.GroupNotSelected {
			unsynced = max(unsynced, problems[i].Count)
		}
	}
	if totals.Count == 0 {
		add(s, factGroups, "No consumer group is synced.")
		return
	}

	resuming := totals.Count - totals.Unknown.Groups
	text := fmt.Sprintf("%s of %s can resume", human.Count(resuming), human.Count(totals.Count+unsynced))
	if unsynced > 0 {
		text += "; " + human.Count(unsynced) + " not synced"
	}
	if slices.ContainsFunc(problems, func(p problem) bool { return p.Code == status.InventoryUnknown }) {
		text += "; other groups may not be synced"
	}
	if unknown := &totals.Unknown; unknown.Groups > 0 {
		text += "; " + groupNames(unknown) + " may skip or repeat any number of records"
	}
	if resuming == 0 {
		add(s, factGroups, text+".")
		return
	}

	none := "None"
	if resuming < totals.Count+unsynced {
		none = "None of those that can resume"
	}
	if slices.ContainsFunc(problems, func(p problem) bool { return p.Code == status.GroupReadsOtherTopics }) {
		none = "In the mirrored topics, n" + none[1:] // the totals omit the other topics
	}
	later := ""
	if sourceLost {
		later = "Commits after the last sync are unknown."
	}
	if totals.Skipping.Groups == 0 && totals.Repeating.Groups == 0 {
		add(s, factGroups, text+".", none+" skips or repeats a record.", later)
		return
	}
	add(s, factGroups, text+".",
		cmp.Or(amount(&totals.Skipping, "skip"), none+" skips a record."),
		cmp.Or(amount(&totals.Repeating, "repeat"), none+" repeats a record."),
		later)
}

const maxName = 60

func groupNames(groups *status.GroupAmount) string {
	if groups.Groups == 1 {
		return "group " + shorten(groups.Most, maxName)
	}
	return human.AndMore("group "+shorten(groups.Most, maxName), groups.Groups-1)
}

// amount returns a sentence about the groups that skip or repeat records, or "" if there is none. A number of offsets is an
// upper bound for the number of records.
func amount(groups *status.GroupAmount, verb string) string {
	records := human.Plural(groups.Offsets, "record")
	switch {
	case groups.Groups == 0:
		return ""
	case groups.Offsets < 0:
		return "G" + groupNames(groups)[1:] + " may " + verb + " an unknown number of records."
	case groups.Groups == 1:
		return "G" + groupNames(groups)[1:] + " " + verb + "s up to " + records + "."
	}
	return fmt.Sprintf("%s %s up to %s; most in %s.", human.Plural(groups.Groups, "group"), verb, records,
		shorten(groups.Most, maxName))
}

// topicCount returns a text such as "51 (602 partitions)".
func topicCount(topics, partitions int) string {
	if partitions == 0 {
		return human.Count(topics)
	}
	return human.Count(topics) + " (" + human.Plural(partitions, "partition") + ")"
}
