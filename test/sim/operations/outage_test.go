package operations

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// All timers have their default values. The state is on the target, unless the row uses a state directory.
func TestC28FailureIsReportedWithin30Seconds(t *testing.T) {
	source := func(state simulation.LinkState) func(*deployment) {
		return func(d *deployment) { d.bed.Network.Set(d.a.address, "*", state) }
	}
	target := func(state simulation.LinkState) func(*deployment) {
		return func(d *deployment) { d.bed.Network.Set(d.b.address, "*", state) }
	}
	denyWrites := func(d *deployment) {
		d.b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "orders", Err: kerr.TopicAuthorizationFailed, Count: -1})
	}
	type row struct {
		inject   func(*deployment)
		want     status.Code
		stateDir bool
	}
	simulateEach(t, map[string]row{
		"source refuses":                       {source(simulation.Refused), status.SourceUnreachable, false},
		"source hangs":                         {source(simulation.Hanging), status.SourceUnreachable, false},
		"target refuses":                       {target(simulation.Refused), status.TargetUnreachable, false},
		"target hangs":                         {target(simulation.Hanging), status.TargetUnreachable, false},
		"target hangs, with a state directory": {target(simulation.Hanging), status.TargetUnreachable, true},
		"partition halts":                      {denyWrites, status.ACLMissing, false},
	}, func(t *testing.T, d *deployment, row row) {
		if row.stateDir {
			d.useStateDir()
		}
		d.a.create("orders")
		d.a.write("orders")
		d.start("--topics orders").run("wait", "status")
		d.awaitProbe("/readyz")

		failed := time.Now()
		row.inject(d)
		d.a.write("orders")
		d.awaitCondition(row.want)
		var verdict struct{ Route status.Route }
		require.NoError(t, json.Unmarshal([]byte(d.get("/api/v1/status").Body), &verdict))
		require.Contains(t, []status.State{status.StateDegraded, status.StateHalted}, verdict.Route.State)
		d.awaitNotReady(row.want.Entry().Text().For("source", "target").Summary)
		require.LessOrEqual(t, time.Since(failed), 30*time.Second)
	})
}

// Regression test: during an outage, the timeouts of the steps of a shutdown added up to more than the documented limit.
func TestC13ShutdownTimeoutLimitsAShutdownDuringAnOutage(t *testing.T) {
	const timeout, margin = 5 * time.Second, 10 * time.Second // docs/reference/commands.md states the margin
	simulateEach(t, map[string]bool{"Kafka": false, "state directory": true}, func(t *testing.T, d *deployment, stateDir bool) {
		if stateDir {
			d.useStateDir()
		}
		// Several partitions would move to dedicated connections, which ends their requests in flight.
		require.NoError(t, d.a.CreateTopic("orders", 1, nil))
		d.a.Produce("orders", "copied")
		d.start("--topics orders" + d.config("worker: {commit_interval: 1h, shutdown_timeout: "+timeout.String()+"}")).run("wait")

		// The shutdown has a batch in flight, and must store a checkpoint and an event.
		d.bed.Network.Set(d.b.address, "*", simulation.Hanging)
		d.a.Produce("orders", "in flight")
		d.awaitCondition(status.TargetUnreachable)
		d.bed.Network.Set(d.a.address, "*", simulation.Hanging)

		signaled := time.Now()
		d.Stop()
		require.Less(t, time.Since(signaled), timeout+margin)
		require.Contains(t, d.Log(), events.DrainIncomplete, "the shutdown had nothing to wait for")
	})
}
