package destination

import (
	"regexp"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

type placed = cutover.PlacedTopic

// topicList holds topics of one direction.
type topicList []placed

func (l topicList) where(keep func(placed) bool) (kept topicList) {
	for i := range l {
		if keep(l[i]) {
			kept = append(kept, l[i])
		}
	}
	return kept
}

func (l topicList) at(stages ...cutover.Stage) topicList {
	return l.where(func(t placed) bool { return slices.Contains(stages, t.Stage) })
}

// owned omits the topics that belong to the opposite direction.
func (l topicList) owned() topicList {
	return l.where(func(t placed) bool { return t.Stage != cutover.StageFailedBack })
}

// without omits the topics that a list of the opposite direction has.
func (l topicList) without(opposite topicList) topicList {
	names := opposite.names()
	return l.where(func(t placed) bool {
		_, found := slices.BinarySearch(names, t.TargetTopic)
		return !found
	})
}

// names returns the names on the source of the direction, sorted.
func (l topicList) names() []string {
	names := make([]string, len(l))
	for i := range l {
		names[i] = l[i].Topic
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (l topicList) findings(reason finding.Reason) (found finding.Set) {
	for _, name := range l.names() {
		found.AddTopic(reason, name, "")
	}
	return found
}

type pattern struct {
	text   string
	regexp *selection.Pattern
}

// patternList is Request.Topics. An empty list selects all topics.
type patternList []pattern

func compile(texts []string) (patternList, error) {
	var all patternList
	for _, text := range texts {
		compiled, err := selection.TopicNames.Compile(text)
		if err != nil {
			return nil, &route.InvalidError{Key: "topics", Value: text, Reason: err.Error()}
		}
		all = append(all, pattern{text: text, regexp: compiled})
	}
	return all, nil
}

// match is the result of applying patterns to one direction.
type match struct {
	topics    topicList
	patterns  []string // select the same topics by their names on the source of the direction
	unmatched []string
	byCopy    []string // the patterns that select mirrored topics only by their names on the target
}

// in reads a direction, and selects its topics.
//
// A route can rename its topics, and a command must select the same topics before and after they have moved. A pattern
// that matches no name on the source of the direction is therefore applied to the names on its target. In the
// reverse direction, so is a pattern that selects fewer topics by those names, or as many other ones. With the names
// copy.{topic}, the pattern c.* would otherwise move one topic to the target, and all topics back.
func (l patternList) in(direction side) (match, error) {
	all, err := direction.topics()
	if len(l) == 0 {
		return match{topics: all}, err
	}

	var result match
	for _, one := range l {
		bySource := all.where(func(t placed) bool { return one.regexp.MatchString(t.Topic) })
		byTarget := all.where(func(t placed) bool { return one.regexp.MatchString(t.TargetTopic) })
		otherTopics := len(byTarget) <= len(bySource) && !slices.Equal(byTarget.names(), bySource.names())
		matchesOtherCopies := direction.id == route.Reverse && len(byTarget) > 0 && otherTopics
		if len(bySource) > 0 && !matchesOtherCopies {
			result.topics = append(result.topics, bySource...)
			result.patterns = append(result.patterns, one.text)
			continue
		}

		if len(byTarget) == 0 {
			result.unmatched = append(result.unmatched, one.text)
		}
		if len(byTarget.at(cutover.StageMirrored)) > 0 {
			result.byCopy = append(result.byCopy, one.text)
		}
		result.topics = append(result.topics, byTarget...)
		for _, name := range byTarget.names() {
			result.patterns = append(result.patterns, regexp.QuoteMeta(name))
		}
	}
	return result, err
}

// unmatchedInBoth returns the patterns that select no topic of either direction.
func unmatchedInBoth(one, other match) []string {
	return slices.DeleteFunc(slices.Clone(one.unmatched), func(text string) bool {
		return !slices.Contains(other.unmatched, text)
	})
}
