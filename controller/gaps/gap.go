package gaps

import (
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// Gap is a known gap, with the names that identify its log after any number of changes of direction.
type Gap struct {
	offsets.Gap

	Topic        string `json:"topic"`         // the source topic of the route's present direction
	Cluster      string `json:"cluster"`       // the name of the cluster that has or had the records
	ClusterTopic string `json:"cluster_topic"` // the name of the topic on that cluster
	// Code is the condition that the gap causes until it is accepted.
	Code status.Code `json:"code"`
}

// CodeOf returns the condition that a gap causes until it is accepted.
func CodeOf(g *offsets.Gap) status.Code {
	if !g.OnTarget && (g.Kind == offsets.GapStranded || g.Kind == offsets.GapForeign) {
		return status.StrandedRecords
	}
	if !g.OnTarget && g.Kind == offsets.GapDeleted {
		return status.TargetDeletedRecords
	}
	return status.KnownGaps
}

// HasOriginalsOnTarget reports whether a gap has records that applications wrote to the target while it was active.
func HasOriginalsOnTarget(g *offsets.Gap) bool { return g.OnTarget && g.Kind != offsets.GapSurplus }

// Codes returns the possible results of CodeOf.
func Codes() []status.Code {
	return []status.Code{status.StrandedRecords, status.TargetDeletedRecords, status.KnownGaps}
}

// HasStranded reports whether a gap has the code stranded_records, and is not accepted.
func HasStranded(gaps []offsets.Gap) bool {
	return slices.ContainsFunc(gaps, func(g offsets.Gap) bool {
		return g.Accepted.IsZero() && CodeOf(&g) == status.StrandedRecords
	})
}

// Describe returns a text such as "stranded: offsets 10 to 19 on a".
func Describe(g *offsets.Gap, source, target string) string {
	if g.OnTarget {
		source = target
	}
	if g.Inexact {
		source += "; the other cluster may have some of these records"
	}
	return fmt.Sprintf("%s: offsets %d to %d on %s", g.Kind, g.From, g.To-1, source)
}

// Flipped returns gaps as the opposite direction sees them.
func Flipped(gaps []offsets.Gap) []offsets.Gap {
	gaps = slices.Clone(gaps)
	for i := range gaps {
		gaps[i].OnTarget = !gaps[i].OnTarget
	}
	return gaps
}

// WithoutCopied removes the source offsets that a direction copies if it starts at a seed. An example is the records
// that producers wrote to a standby after the last mirrored record, before that standby was promoted. It works in
// place.
func WithoutCopied(gaps []offsets.Gap, seed *offsets.Checkpoint) []offsets.Gap {
	for i := range gaps {
		if g := &gaps[i]; !g.OnTarget && g.Partition == seed.Partition.Partition && !g.TopicID.Differs(seed.SourceTopicID) {
			g.To = min(g.To, max(g.From, seed.SourceOffset))
		}
	}
	return slices.DeleteFunc(gaps, func(g offsets.Gap) bool { return g.From == g.To })
}

// WithReusedOffsets corrects the gaps on the target for a direction that starts at a seed. A gap extends past the seed only
// if the target has lost the end of its log, and new copies then get those offsets.
func WithReusedOffsets(gaps []offsets.Gap, seed *offsets.Checkpoint) []offsets.Gap {
	return offsets.AfterTruncation(gaps, offsets.Gap{
		OnTarget:  true,
		TopicID:   seed.TargetTopicID,
		Partition: seed.Partition.Partition,
		From:      seed.TargetOffset,
	})
}

// Contains reports whether a stored gap has all offsets of a gap that a client has listed. A stranded tail can grow in
// between.
func Contains(stored *offsets.Gap, listed *Gap) bool {
	return stored.OnTarget == listed.OnTarget && stored.Partition == listed.Partition && stored.TopicID == listed.TopicID &&
		stored.From <= listed.From && listed.From < listed.To && listed.To <= stored.To
}

// SetLeaderEpochs sets offsets.Gap.NextLeaderEpoch of new gaps, from an observation that was made before their records were
// read. found is by source topic.
func SetLeaderEpochs(observed *observe.Observation, found map[string][]offsets.Gap) {
	for name, gaps := range found {
		for i := range gaps {
			gap := &gaps[i]
			ofApplications := gap.Kind == offsets.GapStranded || gap.Kind == offsets.GapForeign
			if !ofApplications || gap.NextLeaderEpoch != 0 {
				continue
			}
			listed := observed.Source
			p := route.Partition{Topic: name, Partition: gap.Partition}
			if gap.OnTarget {
				listed = observed.Target
				p.Topic = observed.Topics[name].Target
			}
			gap.NextLeaderEpoch = listed.LeaderEpoch(p) + 1
		}
	}
}
