package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file decides which topics a request applies to, and whether the request repeats an earlier one.

// selector is the part of a procedure that selects the topics.
type selector struct {
	// Mirrored is true if the procedure applies to mirrored topics. Otherwise it applies only to promoted topics.
	Mirrored bool
	// Promoted decides about a topic that is promoted.
	Promoted func(both directions, name string, record *topicstate.Promotion) choice
	// KeepsRetired is true if a request without patterns leaves the retired topics alone, as long as there are others.
	KeepsRetired bool
	// WithoutSource skips discovery. The procedure then also selects the topics whose promotion only the lineage records
	// show, because it can record that promotion again from the checkpoints, and the deleted topics that a request names.
	WithoutSource bool
	// ReplacesAny is true if the request replaces a waiting plan of any kind, and not only of its own kind.
	ReplacesAny bool
	// EndsPromotion is true if the topics have no promotion afterwards, which would lead a repetition to the plan.
	EndsPromotion bool
	// SkipsDiscovery is true if new topics do not matter, and the source may be switched off.
	SkipsDiscovery bool
	// NotInPromotion is true if the promotions do not name the procedure's plan.
	NotInPromotion bool
	// BeforeFailback is true if a topic that was failed back counts as not promoted.
	BeforeFailback bool
	// ReadsOpposite is true if only the opposite direction shows whether the request applies to a topic that was failed
	// back. After an election, another process may lead that direction for a moment. After a restart, the process may not
	// have read its state yet. The client must then retry.
	ReadsOpposite bool
}

// choice is what a request does with a promoted topic.
type choice int8

const (
	includeTopic choice = iota
	alreadyDone         // the request is a repetition
	// wrongDirection means that the topic was failed back. An operator moves applications after a cutover that is done,
	// so an earlier report must not be the response if the opposite direction has changed since.
	wrongDirection
)

func chooseForPromote(_ directions, _ string, record *topicstate.Promotion) choice {
	if stageOf(record) == StageFailedBack {
		return wrongDirection
	}
	return alreadyDone
}

func chooseForFailover(both directions, name string, record *topicstate.Promotion) choice {
	if !record.Recorded && !both.own.plans.Busy(name) { // its plan was lost, for example with a restored backup
		return includeTopic
	}
	return chooseForPromote(both, name, record)
}

func chooseForFailback(both directions, name string, record *topicstate.Promotion) choice {
	switch {
	case both.movedBack(name):
		return wrongDirection
	case record.Phase != topicstate.Mirrored:
		return includeTopic
	case both.mirrorsBack(record.Target):
		return alreadyDone
	}
	return wrongDirection
}

// chooseForRebuild leaves the refusal of a promoted topic to check.Mirrored.
func chooseForRebuild(directions, string, *topicstate.Promotion) choice { return includeTopic }

func chooseForForcedFailback(both directions, name string, record *topicstate.Promotion) choice {
	// A rebuild that has ended early leaves the topic stopped in the opposite direction.
	mayHaveMoved := record.FailedBack() && both.oppositeExists && both.opposite == nil
	if mayHaveMoved || both.movedBack(name) {
		return wrongDirection
	}
	return includeTopic
}

func chooseForUndo(_ directions, _ string, record *topicstate.Promotion) choice {
	if record.FailedBack() {
		return wrongDirection
	}
	return includeTopic
}

func chooseForRetire(both directions, name string, record *topicstate.Promotion) choice {
	switch {
	case both.movedBack(name):
		return wrongDirection
	case record.Phase == topicstate.Retired:
		return alreadyDone
	case both.own.direction == route.Reverse && both.handedOver(record) && !both.unfinished(name):
		return wrongDirection // the topic has returned to the configured source
	}
	return includeTopic
}

// selected is the result of selectTopics.
type selected struct {
	names        []string // the mirrored and promoted topics that match, sorted
	mirrored     map[string]observe.Topic
	copyOnly     []string // the copy-only topics that match, sorted
	both         directions
	discoveryErr error // why mirrored may lack a new topic

	topics     map[string]observe.Topic         // those of the new plan
	finished   map[string]*topicstate.Promotion // those for which the cutover is done
	wholeRoute bool
	found      finding.Set
	rejected   bool // found explains why the request does not apply to a topic that it names
}

// topicSelector finds the topics of a request, and those that are created while its plan waits.
type topicSelector struct {
	route     route.Route
	selection Selection
	topology  Topology
	own       direction
	observer  *observe.Observer
	pair      *directionPair
}

// selectTopics returns the topics of a request.
func (s *topicSelector) selectTopics(ctx context.Context, patterns []string, by selector) (*selected, error) {
	var discoveryErr error
	if !by.WithoutSource && !by.SkipsDiscovery {
		discoveryErr = s.discoverFor(ctx, patterns)
	}

	chosen, err := s.matchTopics(ctx, patterns, by)
	if err != nil {
		return nil, err
	}
	returned := chosen.classify(by)
	chosen.reportCopyOnly(patterns)
	// Package destination has decided about the returned topics. They never block a failover of other topics.
	leavesReturned := by.WithoutSource || by.Mirrored && chosen.both.oppositeExists
	switch nothing := len(chosen.topics)+len(chosen.finished) == 0 && !chosen.rejected; {
	case len(returned) > 0 && (nothing || len(patterns) > 0 && !leavesReturned):
		if by.ReadsOpposite && (chosen.both.oppositeUnknown() || s.topology.Reverse().Unread) {
			return nil, fmt.Errorf("read the topics of the direction from %s to %s: %w",
				s.route.Target, s.route.Source, route.ErrNotLeader)
		}
		for _, name := range returned {
			chosen.refuseReturned(name, by)
		}
	case nothing && by.Mirrored:
		chosen.found.Add(finding.Of(status.NothingMirrored), "")
	case nothing:
		chosen.found = append(chosen.found, finding.Fact{
			Reason: finding.Of(status.NotPromoted),
			Scope:  status.ScopeRoute,
			Detail: "this route has no promoted topic",
			Topics: chosen.stillMirrored(),
		})
	}
	chosen.discoveryErr = discoveryErr
	chosen.wholeRoute = by.Mirrored && len(chosen.stillMirrored()) == 0
	return chosen, nil
}

// matchTopics matches patterns. Without patterns it selects all topics to which the procedure can apply.
func (s *topicSelector) matchTopics(ctx context.Context, patterns []string, by selector) (*selected, error) {
	mirrored, err := s.observer.Topics(ctx)
	if err != nil {
		return nil, err
	}
	if by.WithoutSource {
		all, err := s.selection.LostPromotions(ctx)
		if err != nil {
			return nil, err
		}
		maps.Copy(all, mirrored)
		mirrored = s.deletedAmong(ctx, selection.Literals(patterns))
		maps.Copy(mirrored, all)
	}

	both := s.pair.directions()
	names := slices.Collect(maps.Keys(both.own.Promoted))
	if by.Mirrored || len(patterns) > 0 {
		names = slices.AppendSeq(names, maps.Keys(mirrored))
	}
	if by.KeepsRetired && len(patterns) == 0 && both.hasUnretired() {
		names = slices.DeleteFunc(names, func(name string) bool { return both.own.Promoted[name].Phase == topicstate.Retired })
	}

	// A topic that has become copy-only after its promotion still needs a failback, an undo or a retirement.
	leftAlone := func(name string) bool { return both.own.copyOnly[name] != "" && both.own.Promoted[name] == nil }
	matched, err := match(patterns, slices.AppendSeq(names, maps.Keys(both.own.copyOnly)))
	if err != nil {
		return nil, err
	}

	chosen := &selected{mirrored: mirrored, both: both}
	for _, name := range matched {
		if leftAlone(name) {
			chosen.copyOnly = append(chosen.copyOnly, name)
		} else {
			chosen.names = append(chosen.names, name)
		}
	}
	return chosen, nil
}

// deletedAmong returns those of some topics that the source has deleted, and whose copy exists. A failover that names such a
// topic lets its applications continue on the copy.
func (s *topicSelector) deletedAmong(ctx context.Context, names []string) map[string]observe.Topic {
	records := s.own.snapshot().Records
	deleted := map[string]observe.Topic{}
	for _, name := range names {
		if record := records[name]; record.Is(topicstate.Source, topicstate.Deleted) {
			partitions := s.observer.Target(ctx, record.Target).Partitions(record.Target)
			deleted[name] = observe.Topic{Target: record.Target, Partitions: int32(len(partitions))}
		}
	}
	maps.DeleteFunc(deleted, func(_ string, topic observe.Topic) bool { return topic.Partitions == 0 })
	return deleted
}

// reportCopyOnly names the copy-only topics that the request leaves alone. It refuses a request with a pattern that
// selects only such topics, and any request if the direction has no other topic.
func (s *selected) reportCopyOnly(patterns []string) {
	if len(s.copyOnly) == 0 {
		return
	}
	var refused []string
	if len(s.names) == 0 && len(s.mirrored) == 0 {
		refused = slices.Clone(s.copyOnly)
	}
	for _, pattern := range patterns {
		if others, _ := match([]string{pattern}, s.names); len(others) == 0 {
			named, _ := match([]string{pattern}, s.copyOnly)
			refused = append(refused, named...)
		}
	}
	refused = slices.Compact(slices.Sorted(slices.Values(refused)))

	if len(refused) == 0 {
		s.found = append(s.found, s.copyOnlyFacts(s.copyOnly, "")...)
		return
	}
	s.rejected = true
	s.found = append(s.found, s.copyOnlyFacts(refused, status.CaseNothingElse)...)
}

func (s *selected) copyOnlyFacts(topics []string, in status.Case) (found finding.Set) {
	for _, name := range topics {
		found.AddTopic(finding.Of(status.CopyOnly).In(in), name, string(s.both.own.copyOnly[name]))
	}
	return found
}

// match returns the sorted names that the patterns select. A pattern that selects nothing is probably a typo, and the
// topics that it was meant for would stay on the source.
func match(patterns, names []string) ([]string, error) {
	if len(patterns) == 0 {
		return slices.Compact(slices.Sorted(slices.Values(names))), nil
	}
	var selected []string
	for _, pattern := range patterns {
		re, err := selection.TopicNames.Compile(pattern)
		if err != nil {
			return nil, &route.InvalidError{Key: "topics", Value: pattern, Reason: err.Error()}
		}
		found := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !re.MatchString(name) })
		if len(found) == 0 {
			return nil, NoMatchError(pattern)
		}
		selected = append(selected, found...)
	}
	return match(nil, selected)
}

// NoMatchError returns the *route.InvalidError for a pattern of a request that selects no topic.
func NoMatchError(pattern string) error {
	return &route.InvalidError{Key: "topics", Value: pattern, Reason: "matches no mirrored or promoted topic of this route"}
}

// classify decides about each topic that matches, and returns those that belong to the opposite direction.
func (s *selected) classify(by selector) (returned []string) {
	s.topics = map[string]observe.Topic{}
	s.finished = map[string]*topicstate.Promotion{}
	for _, name := range s.names {
		record := s.both.own.Promoted[name]
		if record == nil {
			if by.Mirrored {
				s.topics[name] = s.mirrored[name]
			} else {
				s.rejected = true
				s.found.AddTopic(finding.Of(status.NotPromoted), name, "")
			}
			continue
		}
		switch by.Promoted(s.both, name, record) {
		case includeTopic:
			s.topics[name] = observe.TopicOf(record)
		case alreadyDone:
			s.finished[name] = record
			s.found.AddTopic(finding.Of(status.AlreadyDone), name, "")
		case wrongDirection:
			returned = append(returned, name)
		}
	}
	return returned
}

// refuseReturned records why the request does not apply to a topic that was failed back.
func (s *selected) refuseReturned(name string, by selector) {
	switch record := s.both.own.Promoted[name]; {
	case !s.both.oppositeExists && record.Phase != topicstate.Retired:
		s.found.AddTopic(finding.Of(status.OppositeStateMissing), name, "")
	case by.BeforeFailback && !s.both.movedBack(name):
		s.found.AddTopic(finding.Of(status.NotPromoted), name, "a failback has ended its promotion")
	default:
		s.found.AddTopic(finding.Of(status.RouteConflict), name, "")
	}
}

func (s *selected) includes(name string) bool {
	_, included := s.topics[name]
	return included
}

// stillMirrored returns the topics that the direction would mirror after a promotion of the selected ones.
func (s *selected) stillMirrored() []string {
	return slices.DeleteFunc(slices.Collect(maps.Keys(s.mirrored)), func(name string) bool {
		return s.includes(name) || s.both.own.Promoted[name] != nil
	})
}

// repeated returns a running plan that the request repeats, or nil. A plan that leaves no promotion is also repeated
// if it is the latest plan.
func (s *selected) repeated(req *Request, by selector) *storedPlan {
	if all := s.both.own.plans.All(); by.EndsPromotion && len(all) > 0 && len(s.topics) == 0 {
		latest := all[len(all)-1]
		if latest.Data.Kind == req.Kind && latest.Outcome == "" && slices.Equal(latest.Data.Patterns, req.Topics) {
			return latest
		}
	}
	for _, running := range s.both.own.plans.Running() {
		options := running.Data.Options
		same := options.Kind == req.Kind && options.Reverse == req.Reverse && options.Rebuild == req.Rebuild
		acceptsMore := slices.ContainsFunc(req.Accept, func(risk status.Risk) bool {
			return !slices.Contains(options.Accept, risk)
		})
		selectsMore := slices.ContainsFunc(s.names, func(name string) bool {
			return s.includes(name) && !running.Active(name)
		})
		if same && !acceptsMore && !selectsMore && slices.ContainsFunc(s.names, running.Active) {
			return running
		}
	}
	if req.Reverse && len(s.topics)+len(s.finished) == 0 {
		return s.reversingPlan()
	}
	return nil
}

// reversingPlan returns the promote that has just handed selected topics to the opposite direction, or nil. It does that
// in its last step, where a request that accepts more codes can no longer replace it. The plan may also have finished
// since package destination chose this direction for the request.
func (s *selected) reversingPlan() *storedPlan {
	for _, earlier := range slices.Backward(s.both.own.plans.All()) {
		reversed := func(name string) bool {
			record := s.both.own.Promoted[name]
			if record == nil || record.Failback != earlier.ID {
				return false
			}
			return earlier.Active(name) || earlier.State == planstate.Done && s.both.mirrorsBack(record.Target)
		}
		if earlier.Data.Reverse && slices.ContainsFunc(s.names, reversed) {
			return earlier
		}
	}
	return nil
}

// overlapping checks the running plans that have topics of the request, and returns the IDs of those that the request
// replaces. The source may be lost while another plan is waiting, and an operator may decide to accept a blocker.
func (s *selected) overlapping(req *Request, by selector) (replaced []string, found finding.Set) {
	for _, running := range s.both.own.plans.Running() {
		// A failover is done for a promoted topic, unless an undo is about to mirror the topic again.
		endsPromotion := outlines.procedureFor(running.Data.Options).Select.EndsPromotion
		steps := map[string]bool{} // at which the topics of both plans are
		for _, name := range s.names {
			if running.Active(name) && (s.includes(name) || endsPromotion) {
				steps[running.Progress[name].Step] = true
			}
		}
		committed := slices.ContainsFunc(running.ActiveSteps(), func(name string) bool {
			return steps[name] && running.Step(name).Commits
		})

		switch {
		case len(steps) == 0:
		case !committed && (by.ReplacesAny || req.Kind == running.Data.Kind):
			replaced = append(replaced, running.ID)
		default:
			found.Add(finding.Of(status.CutoverInProgress), running.ID)
		}
	}
	return replaced, found
}

// earlierPlan returns the plan that has done the cutover, or is finishing it. It returns nil if several plans have done
// it, or if the plan was deleted.
func (s *selected) earlierPlan(by selector) *storedPlan {
	if by.NotInPromotion {
		return nil
	}
	ids := map[string]bool{}
	for _, record := range s.finished {
		ids[cmp.Or(record.Failback, record.Plan)] = true
	}
	for _, earlier := range s.both.own.plans.All() {
		if ids[earlier.ID] && (earlier.State == planstate.Running || earlier.State == planstate.Done && len(ids) == 1) {
			return earlier
		}
	}
	return nil
}
