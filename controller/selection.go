package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// mirroredKey is the name that messages use for the topics that were added by discovery or through the REST API.
const mirroredKey = "mirrored topics"

// Selection holds the result of the latest topic discovery: which source topics are not mirrored, and why. The Discoverer
// updates it. Its exported methods do no I/O, except List.
type Selection struct {
	events    *events.Log
	cluster   coordination.Cluster
	config    *atomic.Pointer[Discovery]
	source    Kafka
	agreement *agreement
	guard     *PromotionGuard

	problems   selection.Reporter
	report     atomic.Pointer[discoveryReport]  // never nil
	failure    atomic.Pointer[status.Condition] // why the last discovery failed; nil if it succeeded
	validUntil atomic.Pointer[time.Time]        // when the last result expires; nil until a discovery has succeeded

	recording sync.Mutex // allows one change of listing at a time
	listing   atomic.Pointer[Listing]
}

// discoveryReport is the result of the last discovery that could list the topics of the source cluster.
type discoveryReport struct {
	config   *Discovery
	excluded map[string]string   // topic → why it is not mirrored
	missing  map[string]bool     // mirrored topics that the source does not list
	sources  map[string][]string // for each target topic, the selected or mirrored source topics that map to it
	promoted map[string]bool
	listed   map[string]int32 // the partition counts of all source topics

	leaving   map[string]bool               // see Discoverer.dropDeleted
	deleted   map[string]route.DeletedTopic // see Records
	recreated []status.Condition            // see Discoverer.recreatedAfterRemoval

	foreign map[string]bool // the topics whose target topic has, or may have, another owner; Deps.Records reports them
	unread  error           // why a target topic could not be checked for that, if a retry may help
	pending error           // route.ErrComparisonPending, if a target topic is left for the next round

	partial bool // see route.Activity
}

// examined reports whether the discovery has decided about a topic that its patterns select.
func (r *discoveryReport) examined(topic string) bool {
	return r.listed[topic] > 0 && r.config.discovers(topic)
}

// block records why a selected topic must not start.
func (r *discoveryReport) block(topic string, reason error) {
	if errors.Is(reason, route.ErrComparisonPending) {
		r.pending = reason
		return
	}
	isForeign := errors.Is(reason, route.ErrForeignTopic)
	r.excluded[topic] = reason.Error()
	r.foreign[topic] = isForeign || errors.Is(reason, route.ErrComparisonFailed)
	// A principal often has no Read on the topic of another team.
	if !isForeign && errclass.Of(reason) != errclass.Authorization {
		r.unread = reason
	}
}

// Discovered reports whether discovery has determined which topics to mirror. Call it before Term.State, so that the
// state includes these topics.
func (s *Selection) Discovered() bool {
	cfg := s.config.Load()
	awaitsDiscovery := cfg.usesPatterns() && cfg.First <= 0 && s.source != nil
	return !awaitsDiscovery || s.validUntil.Load() != nil
}

// Excluded returns the topics that are not mirrored, each with the reason, as of the last discovery. It omits the
// topics that an operator or a cutover has added since, because config sync, ACL sync and the inventory must cover them.
func (s *Selection) Excluded() map[string]string {
	excluded := maps.Clone(s.report.Load().excluded)
	for name := range s.cluster.State().Topics {
		delete(excluded, name)
	}
	return excluded
}

// WouldMirror reports whether the route would mirror a topic that the source lists.
func (s *Selection) WouldMirror(topic string) bool {
	return s.config.Load().discovers(topic) && !s.cluster.State().Excluded[topic]
}

// Problems returns the topics and patterns that were ignored or matched nothing at the last discovery.
func (s *Selection) Problems() []selection.Problem { return s.problems.Problems() }

// Observation returns the result of the latest discovery. Call it before Term.State.
func (s *Selection) Observation(now time.Time) status.Observation {
	o := status.Observation{Conditions: append(s.problems.Conditions(), s.agreement.conditions(s.Excluded())...)}
	for _, condition := range s.report.Load().recreated {
		if s.cluster.State().Excluded[condition.Subjects[0]] {
			o.Conditions = append(o.Conditions, condition)
		}
	}
	if failure := s.failure.Load(); failure != nil {
		o.Conditions = append(o.Conditions, *failure)
	}
	if until := s.validUntil.Load(); until != nil && s.config.Load().usesPatterns() {
		o.ValidUntil = *until
	} else if s.Discovered() { // the topics come from the operators, or uReplicator's options delay the first discovery
		o.ValidUntil = now
	}
	return o
}

// check compares the configured topic lists and the mirrored topics with the topics of the source cluster. The
// parameter found contains the reasons why discovery did not add certain topics.
func (s *Selection) check(ctx context.Context, source map[string]int32, found *discoveryReport) {
	excluded := maps.Clone(found.excluded)
	maps.DeleteFunc(excluded, func(name, _ string) bool { return found.foreign[name] })
	copies := found.sources
	state := s.cluster.State()
	discovery := s.config.Load()
	names := slices.Sorted(maps.Keys(source))

	var incomplete []selection.Problem
	report := func(topic, reason, hint string) {
		incomplete = append(incomplete, selection.Problem{
			Key: mirroredKey, Text: topic,
			Reason:   reason,
			Hint:     hint,
			Blocking: true,
		})
	}
	for _, name := range names {
		topic, mirrored := state.Topics[name]
		switch {
		case mirrored && topic.Partitions < source[name]:
			report(name, fmt.Sprintf("has %d partitions on the source, but only %d are mirrored",
				source[name], topic.Partitions), "expand the topic")
		case !mirrored && s.guard.onlyInLineage(name) && discovery.unselected(name) == "":
			report(name, "is not mirrored: "+s.guard.reasonOnlyInLineage(), "")
		case mirrored || excluded[name] == "" || state.Excluded[name]:
		case discovery.SameCluster && copies[name] != nil: // the route's own target topics are skipped on purpose
		case len(discovery.Lists.Include) > 0 && discovery.SkipReason(name) == "":
			// uReplicator's auto-whitelist has no include list. It selects only the topics that both clusters have.
			report(name, "is selected but not mirrored: "+excluded[name], "")
		}
	}

	lists := discovery.Lists
	if found.partial {
		lists = selection.Lists{}
	}
	lists.Added = selection.Entries(mirroredKey, state.TopicNames()...)
	// A promoted or retired topic counts as mirrored, even after it has been deleted on the source. The configuration may
	// also still name a deleted topic.
	known := slices.AppendSeq(slices.Clone(names), maps.Keys(found.promoted))
	known = slices.AppendSeq(known, maps.Keys(found.leaving))
	known = slices.AppendSeq(known, maps.Keys(found.deleted))
	slices.Sort(known)
	problems := lists.Check(selection.Source{
		Topics:     slices.Compact(known),
		SkipReason: func(topic string) string { return excluded[topic] },
	})
	selection.ExplainHidden(ctx, problems, s.source.HiddenTopics)
	for i := range problems {
		p := &problems[i]
		missing := p.Key == mirroredKey && p.Reason == selection.ReasonMissing
		if missing && state.Topics[p.Text].Origin == coordination.OriginDiscovered {
			p.Deleted = true
			p.Hint = "" // a pattern selected the topic, so its name has no typing error
		}
	}

	s.problems.Update(s.events, slices.Concat(incomplete, problems, discovery.unknownOrigins(state)))
}
