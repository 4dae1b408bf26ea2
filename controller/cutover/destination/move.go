package destination

import (
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// move decides about a promote or a failover to the target of the inbound direction.
func move(asked query, inbound, outbound side) (Decision, error) {
	coming, err := asked.patterns.in(inbound)
	if err != nil {
		return Decision{}, err
	}
	if inbound.id == route.Forward && len(coming.byCopy) > 0 {
		// With the names a.{topic}, a mistaken pattern a.* would otherwise move all topics.
		return Decision{}, cutover.NoMatchError(coming.byCopy[0])
	}

	// The inbound direction moves these topics, or returns the plan that is moving them or has moved them.
	isOwn := func(t placed) bool { return t.Stage != cutover.StageFailedBack || asked.repeats(t.Running) }
	own := coming.topics.where(isOwn)
	if len(own) > 0 && asked.req.Kind == cutover.Failover {
		return failOver(asked, inbound, outbound, coming, own), nil
	}
	if !outbound.exists() {
		return asked.run(inbound, slices.Concat(coming.patterns, coming.unmatched)), nil
	}

	leaving, err := asked.patterns.in(outbound)
	if err != nil {
		if len(own) > 0 && len(coming.unmatched) == 0 && !outbound.Listed { // it could only name omitted topics
			return asked.run(inbound, coming.patterns), nil
		}
		return withoutOutbound(asked, inbound, outbound, err)
	}
	others := leaving.topics.owned().without(own)
	// A rebuild stops its topic in the inbound direction, which would then move the other topics without it.
	rebuilding := leaving.topics.where(func(t placed) bool { return t.Rebuilding }).without(coming.topics)
	if found := obstacles(asked, slices.Concat(others, rebuilding), len(own) > 0); found.Blocks(asked.req.Policy()) {
		return asked.refuse(outbound, found), nil
	}

	arrived := others.at(cutover.StageMirrored)
	unknown := unmatchedInBoth(coming, leaving)
	// Neither direction has these topics, for example because an operator has removed them after a failback.
	unplaced := leaving.topics.at(cutover.StageFailedBack).without(coming.topics)
	switch {
	case len(own) > 0, inbound.exists() && len(unknown) > 0: // the direction discovers such a topic, or rejects the pattern
		asked.req.Omitted = map[string]string{}
		handedOver := coming.topics.where(func(t placed) bool { return !isOwn(t) }).without(others)
		for _, name := range slices.Concat(unplaced, handedOver).names() {
			asked.req.Omitted[name] = unplacedReason
		}
		return asked.run(inbound, slices.Concat(coming.patterns, unknown)), nil
	case !inbound.exists() && len(unplaced) > 0:
		return withoutInbound(asked, outbound, unplaced)
	case len(unknown) > 0:
		return Decision{}, cutover.NoMatchError(unknown[0])
	}

	unplaced = append(unplaced, coming.topics.without(others)...)
	return nothingToMove(asked, inbound, outbound, arrived, unplaced), nil
}

// unplacedReason is the detail of a finding about a topic that no direction has.
const unplacedReason = "neither direction mirrors it"

// nothingToMove decides about a request whose topics have either arrived on the destination, or are unplaced. An operator
// may have removed an unplaced topic on purpose, so it does not block a request for the whole route.
func nothingToMove(asked query, inbound, outbound side, arrived, unplaced topicList) Decision {
	namesUnplaced := len(unplaced) > 0 && len(asked.patterns) > 0
	if len(arrived) == 0 || namesUnplaced {
		return asked.refuse(outbound, notMirrored(asked, unplaced))
	}

	var found finding.Set
	for _, name := range unplaced.names() {
		found.AddTopic(finding.Of(status.TopicsOmitted), name, unplacedReason)
	}
	if reason := inbound.known().DiscoveryError; reason != "" {
		found.Add(finding.Of(status.TopicsOmitted), "{source} may have new topics: "+reason)
	}

	decision := asked.unchanged(inbound, outbound, arrived)
	if len(found) > 0 {
		decision.Warnings = found.List(asked.texts(inbound), finding.Warns, finding.Warns)
		decision.Earlier = "" // its report would say that all topics have moved
	}
	return decision
}

// obstacles returns why topics of the outbound direction are not on the destination, or will not stay there. The
// operator can leave promoted topics behind only if the request has other topics.
func obstacles(asked query, topics topicList, hasOthers bool) (found finding.Set) {
	notMirroredBack := asked.reason(status.NotMirroredBack)
	if !hasOthers {
		notMirroredBack.Case = status.CaseNothingElse
	}
	for i := range topics {
		switch topic := &topics[i]; {
		case topic.Running.ID != "":
			found.AddTopic(asked.reason(status.CutoverInProgress), topic.Topic, topic.Running.ID)
		case topic.Rebuilding:
			found.AddTopic(notMirroredBack.In(status.CaseRebuilding), topic.Topic, "its rebuild has ended early")
		case topic.Stage != cutover.StageMirrored:
			found.AddTopic(notMirroredBack, topic.Topic, "")
		}
	}
	return found
}

func notMirrored(asked query, topics topicList) finding.Set {
	var found finding.Set
	if len(topics) == 0 {
		found.Add(asked.reason(status.NothingMirrored), "")
	}
	for _, name := range topics.names() {
		found.AddTopic(asked.reason(status.ActiveClusterUnknown), name, unplacedReason)
	}
	return found
}

// withoutOutbound decides if only the outbound direction can know where topics are, and does not respond. A failover
// does not wait for it. The client still retries while the process may find the inbound direction.
func withoutOutbound(asked query, inbound, outbound side, cause error) (Decision, error) {
	if asked.req.Kind != cutover.Failover || !inbound.exists() && asked.route.ReverseUnknown {
		return Decision{}, cause
	}
	var found finding.Set
	detail := "no topic is mirrored to {source}"
	if len(asked.patterns) > 0 {
		detail = "no topic that matches " + strings.Join(asked.req.Topics, ",") + " is mirrored to {source}"
	}
	found.Add(asked.reason(status.ActiveClusterUnknown), detail+"; "+cause.Error())
	return asked.refuse(outbound, found), nil
}

// withoutInbound decides about topics that were failed back to a direction that the process has not found.
func withoutInbound(asked query, outbound side, topics topicList) (Decision, error) {
	if asked.route.ReverseUnknown {
		return Decision{}, fmt.Errorf("the direction from %s to %s has not been read from its state yet",
			outbound.target, outbound.source)
	}
	return asked.refuse(outbound, topics.findings(asked.reason(status.OppositeStateMissing))), nil
}

// moveByDefault decides about a promote or a failover without a destination. The destination is the configured target,
// unless a selected topic has left the configured source. One direction that shows such a topic is sufficient.
func moveByDefault(asked query, forward, reverse side) (Decision, error) {
	var back, there match
	var reverseErr, forwardErr error
	if reverse.Listed {
		back, reverseErr = asked.patterns.in(reverse)
	}
	mirroredBack := back.topics.at(cutover.StageMirrored)
	if forward.Listed || reverseErr == nil && len(mirroredBack) == 0 {
		there, forwardErr = asked.patterns.in(forward)
	} else if reverseErr != nil {
		return Decision{}, reverseErr
	}

	// The topics of a running plan that the request repeats count as not moved, so that the client follows that plan.
	staying := func(t placed) bool { return t.Stage == cutover.StageMirrored || asked.repeats(t.Running) }
	onSource := there.topics.where(staying)
	moved := there.topics.where(func(t placed) bool { return !staying(t) }).without(back.topics.owned())
	if reverse.exists() && reverseErr == nil && len(onSource) > 0 {
		moved = moved.owned() // neither direction has the other topics any more
	}
	mirroredBack = mirroredBack.without(onSource)

	if len(moved)+len(mirroredBack) > 0 {
		reason := asked.reason(status.DestinationRequired)
		reason.Case = destinationCase(onSource, moved.owned(), mirroredBack)
		reason.ToSource = asked.command(forward.source)
		reason.ToTarget = asked.command(forward.target)
		return asked.refuse(forward, slices.Concat(moved, mirroredBack).findings(reason)), nil
	}
	if forwardErr != nil {
		return Decision{}, forwardErr
	}
	asked.req.To = forward.target
	return move(asked, forward, reverse)
}

// destinationCase selects the remedy whose commands move the selected topics. During an outage, only the direction that
// can fail over has reported topics.
func destinationCase(onSource, promoted, mirroredBack topicList) status.Case {
	switch {
	case len(onSource) > 0 && len(mirroredBack) > 0:
		return status.CasePartlyMirroredBack
	case len(onSource) > 0:
		return status.CasePartlyMoved
	case len(promoted) > 0:
		return status.CasePromoted
	}
	return status.CaseMirroredBack
}
