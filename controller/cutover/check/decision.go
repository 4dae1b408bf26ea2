package check

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// Action is what a plan does with a topic.
type Action string

// The actions.
const (
	Continues Action = "continue" // mirroring starts at the cutover offsets
	Rebuilt   Action = "rebuild"  // the standby's topic is deleted if it has records, and is copied in full
	Copied    Action = "copy"     // the topic was created on the active cluster, and is copied for the first time
)

// Decision states what a failback, an undo or a rebuild does with a topic, and why.
type Decision struct {
	Topic  string `json:"topic"`
	Action Action `json:"action"`
	// Codes lists the risks of continuing. If the topic continues, the operator has accepted all of them.
	Codes  []status.Code `json:"codes,omitempty"`
	Reason string        `json:"reason"`
}

// Requested returns the decision for a topic whose rebuild the operator has requested.
func Requested(topic string) Decision {
	return Decision{Topic: topic, Action: Rebuilt, Reason: "requested"}
}

// Forced returns the decision of `failback --rebuild`. The source keeps its records if the target lacks the topic. The
// reason may have the placeholder {target}.
func Forced(observed *observe.Observation, name string) Decision {
	if observed.Target.Missing(route.Partition{Topic: observed.Topics[name].Target}) && !observed.Source.Empty(name) {
		return missingOnTarget(name)
	}
	return Requested(name)
}

func missingOnTarget(topic string) Decision {
	return Decision{Topic: topic, Action: Continues, Reason: "it does not exist on {target}, so nothing is copied"}
}

func mustRebuild(topic string, code status.Code, reason string) Decision {
	return Decision{Topic: topic, Action: Rebuilt, Codes: []status.Code{code}, Reason: reason}
}

func sourceReplaced(observed *observe.Observation, topic string) Decision {
	return mustRebuild(topic, status.SourceReplaced,
		"another cluster is at the address of {source}, with the ID "+observed.Source.ClusterID)
}

func sourceRecreated(topic string) Decision {
	return mustRebuild(topic, status.TopicRecreated, "it was deleted or recreated on {source}")
}

// DecideMirroredBack is like Decide, for a topic that the opposite direction mirrors without a failback. If the source
// returns empty, that direction has lost its state. Its first leader may not know the promotions, and then starts a new
// copy. decided is false unless the source has lost the promoted topic and the target still has it.
func DecideMirroredBack(observed *observe.Observation, name string) (decision Decision, decided bool) {
	record := observed.Promotions.Promoted[name]
	switch {
	case record == nil || observed.Target.Missing(route.Partition{Topic: record.Target}):
	case observed.Replacement != nil:
		return sourceReplaced(observed, name), true
	case observed.Source.Recreated(name, record.SourceID):
		return sourceRecreated(name), true
	}
	return Decision{}, false
}

// DecisionFacts is what Decide needs to know about a topic apart from its logs.
type DecisionFacts struct {
	SourceConfigs, TargetConfigs map[string]string // the effective configs; nil if unknown
	Accepted                     status.Accepted
	Now                          time.Time
}

// risk is a reason for a rebuild. Its text is empty if it does not apply.
type risk struct {
	code status.Code
	text string
}

// Decide decides whether a failback rebuilds a topic. The reason may have the placeholders {source} and {target}.
func Decide(measured *gaps.Measurement, name string, facts DecisionFacts) Decision {
	record := measured.Promoted[name]
	switch {
	case measured.Replacement != nil:
		return sourceReplaced(measured.Observation, name)
	case measured.Target.Missing(route.Partition{Topic: measured.Topics[name].Target}):
		return missingOnTarget(name)
	case record == nil && measured.Promotions.Promoted[name] != nil:
		return mustRebuild(name, status.CutoverInexact,
			"it was mirrored back and then retired, so its cutover offsets are outdated")
	case record == nil:
		return Decision{Topic: name, Action: Copied, Reason: "it was created on {target}"}
	case measured.SourceRecreated(name), record.Rebuilt.Deleted() && record.SourceID.IsZero():
		return sourceRecreated(name)
	}

	decision := Decision{Topic: name, Action: Continues}
	var reasons []string
	for _, one := range []risk{
		{status.TopicRecreated, targetRecreated(measured, name)},
		{status.CutoverInexact, inexactOffsets(measured, name, facts.Accepted)},
		{status.KeysDiffer, differingKeys(measured, name, facts)},
		{status.OffsetsDiffer, shiftedOffsets(measured, name)},
	} {
		if one.text == "" {
			continue
		}
		decision.Codes = append(decision.Codes, one.code)
		if facts.Accepted.Covers(one.code) {
			one.text += " (accepted)"
		} else {
			decision.Action = Rebuilt
		}
		reasons = append(reasons, string(one.code.Risk())+": "+one.text)
	}
	decision.Reason = cmp.Or(strings.Join(reasons, "; "), "no reason for a rebuild was found")
	return decision
}

func targetRecreated(measured *gaps.Measurement, name string) string {
	if record := measured.Promoted[name]; measured.Target.Recreated(record.Target, record.TargetID) {
		return "it was recreated on {target}"
	}
	return ""
}

func inexactOffsets(measured *gaps.Measurement, name string, accepted status.Accepted) string {
	for _, p := range measured.Source.Partitions(name) {
		if at := measured.Boundaries[p]; at.Inexact {
			return at.Reason
		}
		if measured.Hanging(p) && accepted.Covers(status.OpenTransaction) { // otherwise the plan waits for its end
			return "a hanging transaction hides the last mirrored records"
		}
	}
	return ""
}

// differingKeys returns why a key of a compacted topic could keep another value on the source than on the target.
func differingKeys(measured *gaps.Measurement, name string, facts DecisionFacts) string {
	record := measured.Promoted[name]
	written := false // applications have written to the target
	deleted := false // the target has deleted some of those records
	for p, cut := range topicstate.Partitions(map[string]*topicstate.Promotion{name: record}) {
		if measured.Keys[p].Differing > 0 {
			return "a comparison has found keys that differ"
		}
		log := measured.Target.Of(measured.TargetOf(p))
		written = written || log.End > cut.Target
		deleted = deleted || log.Start > cut.Target
	}

	// An accepted gap counts too. A reader that starts at the beginning does not skip it.
	hasGap := slices.ContainsFunc(measured.Gaps[name], func(g offsets.Gap) bool {
		if !g.OnTarget {
			return !measured.Source.Recreated(name, g.TopicID)
		}
		copiedNow := int(g.Partition) >= len(record.Partitions) || g.From >= record.Partitions[g.Partition].Target
		return !copiedNow && !measured.Target.Recreated(record.Target, g.TopicID)
	})
	switch {
	case !topicconfig.Compacts(facts.SourceConfigs) && !topicconfig.Compacts(facts.TargetConfigs):
	case hasGap || deleted:
		return "it is compacted, and one cluster has or had records that the other lacks"
	case written && topicconfig.RemovesTombstonesWithin(facts.TargetConfigs, facts.Now.Sub(record.At)):
		return "the cutover is older than delete.retention.ms, so {target} may have removed tombstones"
	}
	return ""
}

func shiftedOffsets(measured *gaps.Measurement, name string) string {
	if !measured.Filled {
		return ""
	}
	for _, p := range measured.Source.Partitions(name) {
		_, compared := measured.Boundaries[p]
		seed, exists := (&Reversal{Measurement: measured}).SeedOf(p)
		if compared && exists && seedShifts(&seed, measured.Target.Of(seed.Partition).Start) != "" {
			return "records would have other offsets on {source} than on {target}"
		}
	}
	return ""
}

// Decided lists the topics that are rebuilt, and the other topics whose keys may differ. Their other risks have checks of
// their own. requested is true if the operator has asked for the rebuild.
func Decided(decisions []Decision, requested bool) (found finding.Set) {
	reason := finding.Reason{Code: status.TopicRebuilt, Resolved: requested}
	for _, decision := range decisions {
		if decision.Action == Rebuilt {
			found.AddTopic(reason, decision.Topic, decision.Reason)
		} else if slices.Contains(decision.Codes, status.KeysDiffer) {
			found.AddTopic(finding.Of(status.KeysDiffer), decision.Topic, decision.Reason)
		}
	}
	return found
}
