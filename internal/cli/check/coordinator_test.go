package check

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCheckReportsAnOffsetsTopicThatCannotBeCreated(t *testing.T) {
	t.Parallel()
	l := newFixture(t, nil, []kfake.Opt{kfake.BrokerConfigs(map[string]string{"offsets.topic.replication.factor": "3"})})
	l.reads = []string{"Heartbeat"}
	f := l.file(t, "include: [orders]", "", "coordination: {backend: kafka}")
	require.Contains(t, requireFinding(t, l.check(t, f), Error, "group coordinator", f.StateName()).Fix, "offsets.topic.replication.factor")
}

func TestCheckReportsAnOfflineGroupCoordinator(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("waits 10 s for the coordinator; skipped with -short")
	}
	l := newFixture(t, nil, []kfake.Opt{kfake.SeedTopics(1, "__consumer_offsets")})
	l.reads = []string{"Heartbeat", "FindCoordinator"}
	l.target.ControlKey(int16(kmsg.FindCoordinator), func(r kmsg.Request) (kmsg.Response, error, bool) {
		l.target.KeepControl()
		missing := []kmsg.FindCoordinatorResponseCoordinator{{NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code}}
		return &kmsg.FindCoordinatorResponse{Version: r.GetVersion(), Coordinators: missing}, nil, true
	})
	f := l.file(t, "include: [orders]", "", "coordination: {backend: kafka}")
	require.Contains(t, requireFinding(t, l.check(t, f), Error, "group coordinator", f.StateName()).Reason, "no group coordinator")
}
