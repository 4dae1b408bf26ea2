package operations

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestImpossibleFailbackLimitsTheReadiness(t *testing.T) {
	type row struct {
		settings string
		want     status.Readiness
	}
	simulateEach(t, map[string]row{
		"standby":   {"topics: {include: [orders]}", status.ReadyWithLimits},
		"one-way":   {"topics: {include: [orders]}, readiness: {ignore: ['request_refused:failback']}", status.Ready},
		"copy-only": {"topics: {include: [orders], shared: true}", status.NotAssessed},
	}, func(t *testing.T, d *deployment, r row) {
		d.a.create("orders")
		d.a.write("orders")
		d.a.ControlKey(int16(kmsg.Heartbeat), func(req kmsg.Request) (kmsg.Response, error, bool) { // no Read on groups
			d.a.KeepControl()
			resp := req.ResponseKind().(*kmsg.HeartbeatResponse)
			resp.ErrorCode = kerr.GroupAuthorizationFailed.Code
			return resp, nil, true
		})
		d.startRoutes("{name: ab, source: a, target: b, " + r.settings + "}")
		d.run("wait")
		testkit.Sleep(t.Context(), 20*time.Second)
		verdict := d.run("status -o json")
		require.Regexp(t, `"failover": ?"`+string(r.want)+`"`, verdict)
		if r.want != status.ReadyWithLimits {
			require.NotContains(t, verdict, string(status.FailbackImpossible))
			return
		}

		d.bed.Network.Set(d.a.address, "*", simulation.Refused)
		testkit.Sleep(t.Context(), 15*time.Minute)
		require.Contains(t, d.run("failover --to b --dry-run"), string(status.FailbackImpossible))
		d.run("failover --to b --yes")
		require.Nil(t, d.a.TopicInfo(stateTopic))
	})
}

func TestCheckUsesOnlyTheFindingsOfItsOwnDeployment(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders", "audit")
		d.start("--topics orders")
		d.run("wait", "routes pause default")
		paused := status.RoutePaused.Entry().Summary
		check := func(flags string) string { return d.run("check --topics audit --api " + d.address + flags) }

		require.Contains(t, check(d.aToB()), paused)
		require.NotContains(t, check(d.aToB()+" --name other"), paused)
		require.NotContains(t, check(" --source "+d.a.address+" --target "+d.c.address), paused)
	})
}
