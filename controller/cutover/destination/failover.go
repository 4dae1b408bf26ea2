package destination

import (
	"regexp"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover"
)

// failOver decides about a failover for which the inbound direction has the topics own. That direction always runs the
// request, so the result does not depend on the lost cluster. The other selected topics only cause a warning.
func failOver(asked query, inbound, outbound side, coming match, own topicList) Decision {
	handedOver := coming.topics.where(func(t placed) bool {
		return t.Stage == cutover.StageFailedBack && !asked.repeats(t.Running)
	})
	urgent := slices.ContainsFunc(own, func(t placed) bool { return t.Stage == cutover.StageMirrored || t.Running.ID != "" })

	// After a restart, the process does not find a direction whose state is on the lost cluster.
	all, _ := inbound.topics() // the caller has read them
	missing := !outbound.exists() && len(all.at(cutover.StageFailedBack)) > 0
	if !outbound.exists() && !missing {
		return asked.run(inbound, slices.Concat(coming.patterns, coming.unmatched))
	}

	// Only a pattern that may be a typo justifies a delay while topics have to move. A dry run on a healthy route is a check
	// of the readiness, and no disaster.
	onlyCheck := asked.req.DryRun && inbound.known().Healthy
	worthWaiting := len(coming.unmatched) > 0 || (!urgent || onlyCheck) && outbound.Listed
	if worthWaiting && !missing {
		if leaving, err := asked.patterns.in(outbound); err == nil {
			asked.req.Omitted = notOnDestination(leaving.topics.owned().without(own), handedOver)
			for _, stopped := range leaving.topics.at(cutover.StageFailedBack).without(coming.topics) {
				asked.req.Omitted[stopped.TargetTopic] = unplacedReason
			}
			return asked.run(inbound, slices.Concat(coming.patterns, unmatchedInBoth(coming, leaving)))
		}
	}

	asked.req.Omitted = map[string]string{}
	open := coming.unmatched
	if outbound.Listed || missing {
		open = openPatterns(asked.req.Topics, coming.topics)
	}
	for _, text := range open {
		asked.req.Omitted[text] = "may select topics of the other direction, whose active cluster is unknown"
	}
	for _, name := range handedOver.names() {
		asked.req.Omitted[name] = "belongs to the other direction, and its active cluster is unknown"
	}
	return asked.run(inbound, coming.patterns)
}

// notOnDestination returns Request.Omitted if the outbound direction has reported its topics.
func notOnDestination(outbound, handedOver topicList) map[string]string {
	reasons := map[string]string{}
	for _, name := range handedOver.without(outbound).names() {
		reasons[name] = unplacedReason
	}
	for i := range outbound {
		switch topic := &outbound[i]; {
		case topic.Running.ID != "":
			reasons[topic.Topic] = "cutover " + topic.Running.ID + " is running"
		case topic.Stage != cutover.StageMirrored:
			reasons[topic.Topic] = "active on {source}"
		}
	}
	return reasons
}

// openPatterns returns the patterns that are not just the name of a known topic.
func openPatterns(patterns []string, known topicList) []string {
	if len(patterns) == 0 {
		return []string{".*"}
	}
	names := map[string]bool{}
	for i := range known {
		for _, name := range []string{known[i].Topic, known[i].TargetTopic} {
			names[name] = true
			names[regexp.QuoteMeta(name)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(patterns), func(text string) bool { return names[text] })
}
