package cutover

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
)

// parseSnapshot returns a direction with some topics. A topic is a name, which the direction has assigned, or a record
// NAME:PHASE:ACTIVE:GENERATION. A further field "back" means that the topic was failed back before its retirement. For a
// deleted topic, the further field "last" is Deletion.Last.
func parseSnapshot(direction route.Direction, topics string) *snapshot {
	parsed := &snapshot{
		direction:     direction,
		plans:         &plan.List[planData]{},
		mirrored:      map[string]observe.Topic{},
		mirroredKnown: true,
		targetName:    func(topic string) string { return topic },
	}
	records := map[string]topicstate.Record{}
	for topic := range strings.FieldsSeq(topics) {
		fields := strings.Split(topic, ":")
		if len(fields) == 1 {
			parsed.mirrored[topic] = observe.Topic{Target: topic}
			continue
		}
		generation, _ := strconv.ParseInt(fields[3], 10, 64)
		state := topicstate.State{Phase: topicstate.Phase(fields[1]), Active: topicstate.Side(fields[2]), Generation: generation}
		record := topicstate.Record{State: state, Target: fields[0]}
		if state.Phase == topicstate.Deleted {
			record.Deletion = &topicstate.Deletion{Last: len(fields) > 4}
		} else if state.Active == topicstate.Target {
			record.Promotion = &topicstate.Promotion{State: state, Target: fields[0], Plan: "1", Kind: topicstate.KindPromote}
			if state.Phase == topicstate.Mirrored || len(fields) > 4 {
				record.Promotion.Failback = "2"
			}
		}
		records[fields[0]] = record
	}
	parsed.Table = topicstate.NewTable(records)
	return parsed
}

func TestUsesFollowFromTheRecords(t *testing.T) {
	t.Parallel()
	const unread = "?"
	both := route.Uses{}
	onlyReverse := route.Uses{Forward: route.Unlisted}
	stopped := route.Uses{Reverse: route.Stopped}
	for _, row := range []struct {
		name, forward, reverse string
		want                   route.Uses
	}{
		{"all mirrored back", "x:mirrored:target:2", "x x:mirrored:source:2", onlyReverse},
		{"next wave", "x:mirrored:target:2 y", "x x:mirrored:source:2", both},
		{"a promoted wave", "x:mirrored:target:2 y:promoted:target:1", "x x:mirrored:source:2", both},
		{"a retired wave", "x:mirrored:target:2 y:retired:target:2", "x x:mirrored:source:2", onlyReverse},
		{"failover back", "x:mirrored:target:2", "x:promoted:target:3", onlyReverse},
		{"round trip", "x x:mirrored:source:4", "x:mirrored:target:4", stopped},
		{"removed from the reverse direction", "x:mirrored:target:2 y", "x:mirrored:source:2", route.Uses{Reverse: route.Unlisted}},
		{"last topic deleted", "x:deleted:target:3:last y", "x:deleted:source:3:last", route.Uses{Reverse: route.Unlisted}},
		{"last topic deleted, and added to the forward direction", "x x:mirrored:source:4", "x:deleted:source:3:last", stopped},
		{"deleted during a round trip", "x:deleted:target:3 y y:mirrored:source:4", "x:deleted:source:3 y:mirrored:target:4", stopped},
		{"reverse direction has lost its state", "x:mirrored:target:2", "", route.Uses{Reverse: route.Unlisted}},
		{"forward direction has lost its state", "", "x x:mirrored:source:2", onlyReverse},
		{"retired on the source", "", "x:retired:target:4", onlyReverse},
		{"retired standby", "x:retired:target:3:back", "x:mirrored:source:2", stopped},
		{"retired standby that is switched off", "x:retired:target:3:back", unread, stopped},
		{"one of two standbys retired", "x:retired:target:3:back y:mirrored:target:2", unread, onlyReverse},
		{"source lost", "x:mirrored:target:2", unread, onlyReverse},
	} {
		given := directions{own: parseSnapshot(route.Forward, row.forward), oppositeExists: true}
		if row.reverse != unread {
			given.opposite = parseSnapshot(route.Reverse, row.reverse)
		}
		require.Equal(t, row.want, given.uses(onlyReverse), row.name)
	}
}

func TestActiveSideOfANewTopic(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		topic    newTopic
		want     topicstate.Side
		conflict bool
	}{
		"next wave":                     {topic: newTopic{onSource: true, recordsOnSource: true}, want: topicstate.Source},
		"on the target before the move": {topic: newTopic{recordsOnTarget: true}, want: topicstate.Source},
		"created after the move":        {topic: newTopic{createdOnTarget: true}, want: topicstate.Target},
		"target prepared for a wave":    {topic: newTopic{createdOnTarget: true, onSource: true, recordsOnSource: true}, want: topicstate.Source},
		"created on both, not written":  {topic: newTopic{createdOnTarget: true, onSource: true}},
		"created on both, then written": {topic: newTopic{createdOnTarget: true, onSource: true, recordsOnTarget: true}, want: topicstate.Target},
		"written on both": {
			topic:    newTopic{createdOnTarget: true, onSource: true, recordsOnSource: true, recordsOnTarget: true},
			conflict: true,
		},
	} {
		require.Equal(t, row.want, row.topic.activeSide(), name)
		require.Equal(t, row.conflict, row.topic.writtenOnBoth(), name)
	}
}
