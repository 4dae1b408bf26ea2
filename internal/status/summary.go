package status

import (
	"slices"
	"time"
)

// Summary is a short answer for a person: first the headline and the facts, then the exceptions, then what to do next. Its
// length does not depend on the number of partitions or groups. Package controller/summary builds it, and the CLI and the
// web UI only render it. Its texts are not an interface, and may have commands in backquotes.
type Summary struct {
	Headline   string      `json:"headline"`
	Facts      []Fact      `json:"facts,omitempty"`
	Exceptions []Exception `json:"exceptions,omitempty"` // the most important first
	Omitted    string      `json:"omitted,omitempty"`    // says what did not fit
	Next       []NextStep  `json:"next,omitempty"`
	Risks      []RiskInfo  `json:"risks,omitempty"` // those that the findings of a dry run have, for a form that accepts them
}

// Fact is one line of a Summary.
type Fact struct {
	Label string `json:"label"`
	Text  string `json:"text"`
}

// Exception is a condition that a Summary lists.
type Exception struct {
	// Label is blocker, waits, error, warning, accepted, limit or note.
	Label     string `json:"label"`
	Condition Type   `json:"condition"`
	Text      string `json:"text"`
	Remedy    string `json:"remedy,omitempty"`
}

// NextStep is a command with its purpose. Without a command, the label is whole sentences.
type NextStep struct {
	Label   string `json:"label"`
	Command string `json:"command,omitempty"`
}

// GroupTotals states what consumer groups would do if they moved to the target now. The unit is offsets.
type GroupTotals struct {
	Count int `json:"count"`
	// Unknown has the groups for which it is unknown where they would resume. The other fields omit those groups.
	Unknown GroupAmount `json:"unknown"`
	// Skipping has the groups that would skip records, and Repeating has those that would or might repeat some. Its amounts
	// are upper bounds.
	Skipping  GroupAmount `json:"skipping"`
	Repeating GroupAmount `json:"repeating"`
}

// GroupAmount is a sum over some consumer groups.
type GroupAmount struct {
	Groups  int    `json:"groups"`
	Offsets int64  `json:"offsets"`        // -1 if the amount of a group is unknown
	Most    string `json:"most,omitempty"` // the group with the largest amount, or the first with an unknown one

	most int64
}

// Add adds a group. A negative amount means unknown.
func (t *GroupTotals) Add(group string, skips, repeatsAtMost int64) {
	t.Count++
	if skips < 0 {
		t.Unknown.add(group, skips)
		return
	}
	t.Skipping.add(group, skips)
	t.Repeating.add(group, repeatsAtMost)
}

func (a *GroupAmount) add(group string, offsets int64) {
	if offsets == 0 {
		return
	}
	a.Groups++

	switch {
	case a.Offsets < 0:
	case offsets < 0:
		a.Offsets = -1
		a.Most = group
	default:
		a.Offsets += offsets
		if offsets > a.most {
			a.most = offsets
			a.Most = group
		}
	}
}

// Behind has the topics whose recovery points are much earlier than those of the other topics, or are unknown.
type Behind struct {
	Topics []string  `json:"topics"` // the first few, the earliest first
	Count  int       `json:"count"`
	Others time.Time `json:"others"` // the recovery point of the other topics
}

// behindTolerance is the difference of recovery points from which a topic counts as behind.
const behindTolerance = time.Minute

// FurthestBehind returns nil unless the recovery point of all topics together is much earlier than that of some. points omits
// the unknown recovery points. The result names no topic if the cause is a selected topic that has no copy.
func FurthestBehind(ofAll time.Time, topics []string, points map[string]time.Time) *Behind {
	const named = 3
	var latest time.Time
	for _, point := range points {
		if point.After(latest) {
			latest = point
		}
	}

	behind := &Behind{Topics: []string{}, Others: latest}
	for _, topic := range topics {
		if point := points[topic]; point.Before(latest.Add(-behindTolerance)) {
			behind.Topics = append(behind.Topics, topic)
		} else if point.Before(behind.Others) {
			behind.Others = point
		}
	}
	if len(behind.Topics) == 0 && !ofAll.Before(behind.Others.Add(-behindTolerance)) {
		return nil
	}

	slices.SortStableFunc(behind.Topics, func(a, b string) int { return points[a].Compare(points[b]) })
	behind.Count = len(behind.Topics)
	behind.Topics = behind.Topics[:min(named, behind.Count)]
	return behind
}

// furthestBehind returns Route.Behind.
func (s *Status) furthestBehind(now time.Time) *Behind {
	if now.Sub(s.Route.RecoveryPoint) <= behindTolerance { // the usual case costs nothing for each topic
		return nil
	}

	var topics []string
	points := map[string]time.Time{}
	for i, p := range s.Partitions {
		first := i == 0 || p.Topic != s.Partitions[i-1].Topic
		if first && !p.Promoted() && !Has(p.Conditions, SourceTopicDeleted) {
			topics = append(topics, p.Topic)
			points[p.Topic] = s.RecoveryPointOf(p.Topic)
		}
	}
	return FurthestBehind(s.Route.RecoveryPoint, topics, points)
}
