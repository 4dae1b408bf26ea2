package api

import (
	"context"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
)

// fakeGroups has one group, billing.
type fakeGroups struct{}

func (fakeGroups) Enabled() bool { return true }

func (fakeGroups) Status() (*groupsync.Status, error) {
	now, skipped := time.Now(), groupsync.Result{State: groupsync.Skipped, Problem: groupsync.TopicNotMirrored, Reason: "not mirrored"}
	return &groupsync.Status{Interval: time.Second, Round: now, Current: now, Unmatched: []string{"typo"}, Groups: []groupsync.Group{{
		Group: "billing", Result: skipped, Topics: []string{"audit", "orders"}, PartitionCount: 2, ExactCount: 1, LastSync: now,
		Partitions: []groupsync.Partition{
			{Topic: "audit", SourceOffset: 3, TargetPartition: -1, TargetOffset: -1, Result: skipped},
			{Topic: "orders", SourceOffset: 7, TargetTopic: "orders", TargetOffset: 5, State: groupsync.Exact, LastSync: now},
		},
	}}}, nil
}

func (f fakeGroups) SyncNow(context.Context, groupsync.Request) (*groupsync.Status, error) {
	return f.Status()
}

// groupFor returns the group for which the server responds with the given HTTP status.
func groupFor(status int) string {
	if status == http.StatusNotFound {
		return "nosuch"
	}
	return "billing"
}
