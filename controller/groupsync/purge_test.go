package groupsync

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

const repartitionTopic = "billing-count-repartition"

// repartitionMirror is a rig whose topic has the name of a repartition topic.
type repartitionMirror struct{ *rig }

func (m repartitionMirror) Topics([]string, map[string]bool) map[string]Topic {
	return map[string]Topic{repartitionTopic: {Target: repartitionTopic, Partitions: 1, Shared: m.topic.Shared}}
}

// The route has copied the source offsets 100 to 199 to the target offsets 0 to 99.
func TestPurgeOfACopyKeepsWhatAFailoverNeeds(t *testing.T) {
	t.Parallel()
	p := route.Partition{Topic: repartitionTopic}
	for name, row := range map[string]struct {
		start, committed route.Offset // on the source
		change           func(*rig, *Cutovers)
		want             route.Offset // 0 if nothing may be deleted
	}{
		"up to the source's log start offset": {start: 130, committed: 150, want: 30},
		"up to the offset on the target":      {start: 150, committed: 130, want: 30},
		"not the last copy":                   {start: 300, committed: 300, want: 99},
		"nothing was purged":                  {start: 100, committed: 150},
		"the commit on the target fails": {start: 150, committed: 150, want: 20, change: func(r *rig, _ *Cutovers) {
			r.target.commit("billing", p, 20)
			r.target.commitErr = errDown
		}},
		"no commit on the target": {start: 150, committed: 150, change: func(r *rig, _ *Cutovers) { r.target.commitErr = errDown }},
		"a shared topic": {start: 150, committed: 150, change: func(r *rig, _ *Cutovers) {
			r.target.commit("billing", p, 50)
			r.topic.Shared = route.CopyOnlyShared
		}},
		"at-least-once delivery": {start: 150, committed: 150, change: func(r *rig, _ *Cutovers) {
			c := r.checkpoints[p]
			c.ProducerID = -1
			r.checkpoints[p] = c
		}},
		"the source is down": {start: 150, committed: 150, change: func(r *rig, _ *Cutovers) { r.source.err = errDown }},
		"promoted": {start: 150, committed: 150, change: func(r *rig, c *Cutovers) {
			r.target.commit("billing", p, 50)
			c.Promoted = map[string]bool{p.Topic: true}
		}},
		"a gap that is not accepted": {start: 150, committed: 150, want: 10, change: func(r *rig, c *Cutovers) {
			r.target.commit("billing", p, 50)
			c.Gaps = map[string][]offsets.Gap{p.Topic: {{Kind: offsets.GapStranded, OnTarget: true, From: 10, To: 20}}}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rigBetween(t, newFakeCluster("a", 1), newFakeCluster("b", 1))
			r.mirrored(0, 100, 0, 100)
			r.checkpoints[p], r.source.topics[p.Topic], r.target.topics[p.Topic] = r.checkpoints[orders(0)], r.source.topics["orders"], r.target.topics["orders"]
			r.source.topics[p.Topic].Logs[0].Start = row.start
			r.source.commit("billing", p, row.committed)
			var cutovers Cutovers
			var deleted route.Offset
			r.deps.Mirror = repartitionMirror{r}
			r.deps.Cutovers = func(context.Context) (Cutovers, error) { return cutovers, nil }
			r.deps.PurgeCopies = func(_ context.Context, purges map[route.Partition]groups.Purge) error {
				deleted = max(deleted, purges[p].Before)
				return nil
			}
			if row.change != nil {
				row.change(r, &cutovers)
			}
			r.round()
			r.round()
			require.Equal(t, row.want, deleted)
		})
	}
}
