package groupsync

import (
	"testing"

	"github.com/causeway-mirror/causeway/internal/route"
)

// newFanInRig returns a route that has copied 100 records of the returned partition, and then 100 records of orders-0, to
// one target partition. The group billing has read 10 and 50 of them.
func newFanInRig(t *testing.T) (*rig, route.Partition) {
	t.Helper()
	r := rigBetween(t, newFakeCluster("a", 1), newFakeCluster("b", 1))
	bills := route.Partition{Topic: "bills"}
	r.source.topics["bills"] = r.source.topics["orders"]
	r.more["bills"] = r.topic
	r.mirrored(0, 0, 0, 100)
	checkpoint := r.checkpoints[orders(0)]
	checkpoint.Partition = bills
	r.checkpoints[bills] = checkpoint
	r.mirrored(0, 0, 100, 100)
	r.source.commit("billing", bills, 10)
	r.source.commit("billing", orders(0), 50)
	return r, bills
}

func TestPromotedTopicHoldsSharedOffsetWithoutSyncRecord(t *testing.T) {
	t.Parallel()
	r, _ := newFanInRig(t)
	promoted := Cutovers{Promoted: map[string]bool{"bills": true}}
	r.withCutovers(promoted, nil)
	r.expect(10, Earlier)

	r.target.commit("billing", orders(0), 20)
	r.restart()
	r.withCutovers(promoted, nil)
	r.expect(20, Earlier)
	r.target.commit("billing", orders(0), 100)
	r.expect(150, Exact)
}

func TestRemovedTopicHoldsSharedOffsetUntilItsCopiesAreRead(t *testing.T) {
	t.Parallel()
	r, bills := newFanInRig(t)
	r.expect(10, Earlier)
	delete(r.more, "bills")
	for _, offset := range []route.Offset{10, 30, 5} {
		r.source.commit("billing", bills, offset)
		r.expect(offset, TopicNotMirrored)
		r.restart()
	}
	r.source.commit("billing", bills, 100)
	r.expect(150, TopicNotMirrored)
}
