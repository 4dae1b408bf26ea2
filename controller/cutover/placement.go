package cutover

import (
	"cmp"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Placement is what one direction knows about the cluster that the clients of each topic use. Package destination
// combines the placements of both directions.
type Placement struct {
	Topics []PlacedTopic `json:"topics"` // sorted
	// Deleted lists the topics that were deleted on their active cluster, sorted.
	Deleted []string `json:"deleted,omitempty"`
	// DiscoveryError is why a requested discovery has failed. Topics may then lack a new topic.
	DiscoveryError string `json:"discovery_error,omitempty"`
	// Healthy is true if the latest status of the direction is healthy, so that neither of its clusters is known to be lost.
	Healthy bool `json:"healthy,omitempty"`
}

// MayMirror reports whether the direction mirrors a topic, or may have one that it could not discover.
func (p Placement) MayMirror() bool {
	isMirrored := func(topic PlacedTopic) bool { return topic.Stage == StageMirrored }
	return p.DiscoveryError != "" || slices.ContainsFunc(p.Topics, isMirrored)
}

// Stage is the position of a topic in the cutovers of one direction.
type Stage string

// The stages.
const (
	StageMirrored   Stage = "mirrored"    // the clients use the source
	StagePromoted   Stage = "promoted"    // the clients use the target, and the topic is not mirrored back
	StageRetired    Stage = "retired"     // like StagePromoted, after a Retire
	StageFailedBack Stage = "failed_back" // only the opposite direction knows which cluster the clients use
)

// PlacedTopic is one topic of a Placement.
type PlacedTopic struct {
	Topic       string `json:"topic"`
	TargetTopic string `json:"target_topic"`
	Stage       Stage  `json:"stage"`
	// Rebuilding is true if a rebuild of a topic that was failed back has begun, and is neither done nor given up.
	Rebuilding bool `json:"rebuilding,omitempty"`
	// Running is the plan of this direction that still has work to do for the topic.
	Running PlanRef `json:"running,omitzero"`
	// Latest is the newest plan of either direction that is done, and that includes the topic. A Rebuild does not count.
	Latest PlanRef `json:"latest,omitzero"`
}

// PlanRef identifies a plan, and repeats some fields of its Plan.
type PlanRef struct {
	ID        string          `json:"id"`
	Kind      Kind            `json:"kind"`
	Reverse   bool            `json:"reverse"`
	Direction route.Direction `json:"direction"`
}

// TopicHistory says which direction has a topic name, according to one direction. It outlasts the removal of the topic.
type TopicHistory struct {
	Known bool `json:"known"`
	// Direction mirrors the topic, has mirrored it last, or has promoted it.
	Direction route.Direction `json:"direction"`
	// Generation is that of the topic's record. The response with the higher generation is right.
	Generation int64 `json:"generation"`
}

// historyOf returns the history of a name that a direction has a record for, on either of its clusters.
func historyOf(of *snapshot, name string) (found TopicHistory, recorded bool) {
	record := of.Records[name]
	for _, other := range of.Records {
		if record.Phase == topicstate.None && other.Target == name {
			record = other
		}
	}
	if record.Phase == topicstate.None {
		return found, false
	}

	found = TopicHistory{Known: true, Direction: of.direction, Generation: record.Generation}
	if record.Is(topicstate.Target, topicstate.Mirrored) || record.Is(topicstate.Target, topicstate.Deleted) {
		found.Direction = route.ID{Direction: of.direction}.Opposite().Direction
	}
	return found, true
}

// placementOf returns the placement of a direction. lost has the topics whose promotion only the lineage records show.
// Only this direction can store such a promotion again, whatever the opposite direction knows about the topic.
func placementOf(now *snapshot, lost map[string]observe.Topic, own route.Direction) Placement {
	topics := map[string]PlacedTopic{}
	for name, topic := range lost {
		topics[name] = PlacedTopic{Topic: name, TargetTopic: topic.Target, Stage: StagePromoted}
	}
	for name, topic := range now.mirrored {
		topics[name] = PlacedTopic{Topic: name, TargetTopic: topic.Target, Stage: StageMirrored}
	}
	for name, record := range now.Promoted {
		topics[name] = PlacedTopic{
			Topic:       name,
			TargetTopic: record.Target,
			Stage:       stageOf(record),
			Rebuilding:  record.Rebuilding(),
		}
	}
	for _, running := range now.plans.Running() {
		for name, topic := range running.Data.Topics {
			if !running.Active(name) {
				continue
			}
			// An undo ends the promotion before it assigns the topic, so only its plan may have the topic.
			placed := cmp.Or(topics[name], PlacedTopic{Topic: name, TargetTopic: topic.Target, Stage: StagePromoted})
			placed.Running = refOf(running)
			topics[name] = placed
		}
	}

	plans := now.plans.All()
	placement := Placement{Topics: make([]PlacedTopic, 0, len(topics))}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		placed := topics[name]
		placed.Latest = latestPlan(plans, &placed, own)
		placement.Topics = append(placement.Topics, placed)
	}
	for _, name := range slices.Sorted(maps.Keys(now.Records)) {
		if now.Records[name].Phase == topicstate.Deleted {
			placement.Deleted = append(placement.Deleted, name)
		}
	}
	return placement
}

func stageOf(record *topicstate.Promotion) Stage {
	switch record.Phase {
	case topicstate.Promoted:
		return StagePromoted
	case topicstate.Retired:
		return StageRetired
	default:
		return StageFailedBack
	}
}

func latestPlan(plans []*storedPlan, topic *PlacedTopic, own route.Direction) PlanRef {
	for _, stored := range slices.Backward(plans) {
		if stored.Data.Kind == Rebuild {
			continue
		}
		name := topic.Topic
		if stored.Data.Direction != own { // a failback has copied the plan from the opposite direction
			name = topic.TargetTopic
		}
		if _, included := slices.BinarySearch(stored.Topics, name); included && stored.State == planstate.Done {
			return refOf(stored)
		}
	}
	return PlanRef{}
}

func refOf(stored *storedPlan) PlanRef {
	return PlanRef{ID: stored.ID, Kind: stored.Data.Kind, Reverse: stored.Data.Reverse, Direction: stored.Data.Direction}
}
