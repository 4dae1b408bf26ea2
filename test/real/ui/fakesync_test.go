package ui_test

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
)

type fakeSyncPlanner struct{}

// Plan returns one change for each status.
func (fakeSyncPlanner) Plan(context.Context) metasync.Plan {
	config := func(topic, key, values string, status metasync.Status, reason string) metasync.Change {
		current, desired, _ := strings.Cut(values, " ")
		return metasync.Change{
			Kind: metasync.Configs, Action: metasync.Set, Topic: topic, Name: key, Current: current, Desired: desired, Status: status, Reason: reason,
		}
	}
	acl := func(text string, status metasync.Status, reason string) metasync.Change {
		return metasync.Change{Kind: metasync.ACLs, Action: metasync.Create, Name: text + " from host *", Status: status, Reason: reason}
	}
	synced := metasync.State{Enabled: true, LastSync: new(time.Now().Add(-12 * time.Second))}
	return metasync.Plan{Configs: synced, ACLs: synced, Changes: []metasync.Change{
		config("topic-0001", "retention.ms", "604800000 2592000000", metasync.Pending, ""),
		config("topic-0002", "retention.bytes", "1073741824 -1", metasync.Blocked, "POLICY_VIOLATION: retention.bytes must be at most 1 GiB"),
		config("topic-0003", "compression.type", "producer zstd", metasync.Skipped, "the mirror did not create the target topic"),
		acl("ALLOW User:billing READ on TOPIC topic-0004", metasync.Waiting, "partition topic-0004-0 has not started yet, or is being padded"),
		acl("ALLOW User:shop WRITE on TOPIC prefix topic-", metasync.Withheld, "only the mirror may change the target topic while it is mirrored"),
	}}
}

func (fakeSyncPlanner) ApplyHeld(context.Context, metasync.ApplyRequest) (metasync.HeldTopics, error) {
	return metasync.HeldTopics{}, errors.New("the web UI applies no held change")
}
