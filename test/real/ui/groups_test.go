package ui_test

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/route"
)

// fakeGroups has a group in each state. Forcing the group "shipping" makes it exact.
type fakeGroups struct{ forced atomic.Bool }

func (*fakeGroups) Enabled() bool { return true }

func (f *fakeGroups) Status() (*groupsync.Status, error) {
	now, exact := time.Now(), groupsync.Result{State: groupsync.Exact}
	shipping := groupsync.Result{
		State: groupsync.Skipped, Problem: groupsync.TargetOffsetWins,
		Reason: "a consumer or an operator has committed this offset on the target; it is kept until the group moves past it on the source",
	}
	if f.forced.Load() {
		shipping = exact
	}
	group := func(name string, result groupsync.Result, age time.Duration) groupsync.Group {
		g := groupsync.Group{Group: name, Result: result, Topics: []string{"topic-0001"}, PartitionCount: 6, LastSync: now.Add(-age)}
		for n := range int32(g.PartitionCount) {
			offset := route.Offset(1_204_000 + 317*n)
			g.Partitions = append(g.Partitions, groupsync.Partition{
				Topic: "topic-0001", Partition: n, SourceOffset: offset, TargetTopic: "sjc1.topic-0001", TargetPartition: n,
				TargetOffset: offset - 200_000, Result: result, LastSync: g.LastSync,
			})
		}
		if result.State == groupsync.Exact {
			g.ExactCount = g.PartitionCount
		}
		return g
	}
	return &groupsync.Status{
		Interval: 5 * time.Second, Round: now, Current: now.Add(-95 * time.Second),
		Unmatched: []string{`route.sync.groups.include (--groups): "audit.*" matches no consumer group on the source that the principal may describe`},
		Groups: []groupsync.Group{
			group("analytics", groupsync.Result{State: groupsync.Earlier, Reason: "the offset is ahead of the mirrored position"}, 2*time.Second),
			group("billing", exact, 2*time.Second),
			group("fraud-detection", groupsync.Result{
				State: groupsync.Failed, Problem: groupsync.Unauthorized,
				Reason: "GROUP_AUTHORIZATION_FAILED: target cluster dca1 denies Read on group fraud-detection to principal User:mirror; grant this ACL",
			}, 95*time.Second),
			group("shipping", shipping, 3*time.Hour),
		},
	}, nil
}

func (f *fakeGroups) SyncNow(_ context.Context, req groupsync.Request) (*groupsync.Status, error) {
	f.forced.Store(req.Force == "shipping")
	return f.Status()
}
