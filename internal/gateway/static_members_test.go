package gateway

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

func TestOnlyAMemberIDFromTheOldClusterIsNotFenced(t *testing.T) {
	t.Parallel()
	var (
		fenced  = kerr.FencedInstanceID.Code
		unknown = kerr.UnknownMemberID.Code
		loading = kerr.CoordinatorLoadInProgress.Code
	)
	type heartbeat struct {
		memberID         string
		fromBroker, want int16
	}
	for name, tc := range map[string]struct {
		age        time.Duration
		unswitched bool
		heartbeats []heartbeat
	}{
		"old member ID":       {heartbeats: []heartbeat{{"old", loading, loading}, {"old", fenced, unknown}, {"old", fenced, unknown}}},
		"accepted member ID":  {heartbeats: []heartbeat{{"new", 0, 0}, {"new", fenced, fenced}}},
		"fenced after rejoin": {heartbeats: []heartbeat{{"old", fenced, unknown}, {"new", fenced, fenced}}},
		"long after a switch": {age: clientswitch.RetryWindow, heartbeats: []heartbeat{{"old", fenced, fenced}}},
		"without a switch":    {unswitched: true, heartbeats: []heartbeat{{"old", fenced, fenced}}},
	} {
		last := &clientswitch.Switch{At: time.Now()}
		directive := &clientswitch.Directive{Switch: last}
		if tc.unswitched {
			directive.Switch = nil
		}
		member := staticMember{mapping: newMapping(directive)}
		for _, one := range tc.heartbeats {
			resp := &kmsg.HeartbeatResponse{ErrorCode: one.fromBroker}
			member.observe(&kmsg.HeartbeatRequest{MemberID: one.memberID}, resp, last.At.Add(tc.age))
			require.Equal(t, one.want, resp.ErrorCode, name)
		}
	}
}
