package cutover

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// An operator who reads "done" moves the applications, so the report of an earlier trip must not be the response.
func TestCutoverOnTheWrongRouteIsNotReportedAsDone(t *testing.T) {
	w := newWorld(t)
	w.a.create("orders", 1)
	written := w.a.produce("orders", 2)
	m := w.run()
	m.caughtUp()
	m.do(failover.Promote)
	written = append(written, w.b.produce("orders", 2)...)
	out, err := w.cli(m, "verify")
	require.NoError(t, err, out)

	back := m.on(m.do(failover.Failback).ReverseRoute)
	w.a.await("orders", written)
	out, err = w.cli(m, "verify")
	require.NoError(t, err, out)
	require.Contains(t, out, back.Route)
	m.refused(status.RouteConflict, failover.Promote)

	require.NoError(t, m.on("").Send(t.Context(), http.MethodDelete, "/api/v1/routes/"+back.Route, nil, nil))
	m.refused(status.RouteConflict, failover.Failback)
	m.awaitStatus(status.StatePromoted, 1, status.FailedOver)
	written = append(written, w.b.produce("orders", 2)...)
	await(t, func() error {
		return m.on("").post("routes", map[string]any{"name": back.Route, "source": "b", "target": "a", "topics": []string{"orders"}})
	})
	w.a.await("orders", written)
	m.awaitStatus(status.StatePromoted, 1)

	back.do(failover.Promote)
	back.awaitStatus(status.StatePromoted, 1, status.FailedOver)
	w.a.produce("orders", 2) // no route mirrors these records
	for _, kind := range []failover.Kind{failover.Promote, failover.Failover, failover.Failback} {
		m.refused(status.RouteConflict, kind)
	}
}

// cli runs a command that reads the configuration file, and returns its output.
func (w *world) cli(m *process, command string) (string, error) {
	out, err := exec.CommandContext(w.t.Context(), filepath.Join(programs, "causeway"), command, "--config", w.configFile(), "--api", m.base).CombinedOutput()
	return string(out), err
}

func TestPromoteIncludesATopicThatIsCreatedWhileItWaits(t *testing.T) {
	w := newWorld(t)
	w.a.create("orders", 1)
	m := w.run()
	m.caughtUp()
	stop := w.a.keepProducing("orders")
	plan, err := m.request(failover.Request{Kind: failover.Promote, Topics: []string{"orders.*"}})
	require.NoError(t, err)
	w.a.create("orders-eu", 1)
	w.a.create("other", 1)
	written := w.a.produce("orders-eu", 2)
	stop()
	require.Equal(t, []string{"orders", "orders-eu"}, m.finish(plan).Topics)
	require.Equal(t, written, w.b.values("orders-eu"))
}

func TestCutoversReportRecordsThatWereWrittenToTheTargetTooEarly(t *testing.T) {
	w := newWorld(t)
	w.a.create("orders", 1)
	m := w.run()
	written := w.a.produce("orders", 2)
	w.b.await("orders", written)
	w.b.await("orders", slices.Concat(written, w.b.produce("orders", 3), w.a.produce("orders", 1)))
	require.Contains(t, codes(m.do(failover.Promote).Warnings), status.TargetWritten)
	require.Contains(t, codes(m.do(failover.Failback).Warnings), status.TargetWritten)
}

// A partition cannot start without the source, so its spill files are not sent.
func TestFailoverReportsSpillFilesThatWereNotSent(t *testing.T) {
	w := newWorld(t)
	w.worker = fmt.Sprintf("spill: {dir: %q, max_bytes: 1GiB, overflow_timeout: 200ms}", filepath.Join(w.dir, "spill"))
	w.a.create("orders", 1)
	w.a.produce("orders", 2)
	m := w.run()
	m.caughtUp()
	w.b.down.Store(true)
	await(t, func() error {
		w.a.produce("orders", 1)
		var s api.Status
		err := m.Get(t.Context(), "/api/v1/status", nil, &s)
		if err == nil && s.Route.SpilledBytes == 0 {
			err = fmt.Errorf("the status is %+v", s.Route)
		}
		return err
	})
	require.NoError(t, m.run.Kill())
	w.a.down.Store(true)
	w.b.down.Store(false)
	require.Contains(t, codes(w.run().do(failover.Failover).Warnings), status.RecordsMissing)
}

// A process with a copy of the old state simulates a worker that was frozen during the failover.
func TestFailbackIsRefusedAfterAWorkerHasMirroredPastTheCutover(t *testing.T) {
	w := newWorld(t)
	w.a.create("orders", 1)
	written := w.a.produce("orders", 2)
	m := w.run()
	m.caughtUp()
	require.NoError(t, m.run.Stop())
	old := filepath.Join(w.dir, "old")
	require.NoError(t, os.CopyFS(old, os.DirFS(filepath.Join(w.dir, "state"))))
	written = append(written, w.a.produce("orders", 2)...)
	w.a.down.Store(true)
	m = w.run()
	m.do(failover.Failover)
	w.a.down.Store(false)
	// The loop marker would keep the outdated process from starting the topic. A worker that is only frozen has no such check.
	_, err := w.b.admin.DeleteGroup(t.Context(), loops.Group(route.Route{Source: "a", Target: "b", ID: config.Default().Route.ID}.String()))
	require.NoError(t, err)
	w.extra = fmt.Sprintf("offsets: {dir: %q}", old)
	w.run()
	w.b.await("orders", written)
	m.refused(status.MirroredAfterCutover, failover.Failback)
	// The status must not advise replaying records that the target has.
	require.Zero(t, m.awaitStatus(status.StatePromoted, 1, status.MirroredAfterCutover, status.FailedOver).LagRecords)
}

func TestRoundTripsWithOtherSettings(t *testing.T) { //nolint:tparallel // newWorld calls t.Parallel
	t.Parallel()
	for _, setting := range []string{"delivery: at-least-once", "preserve_offsets: true"} {
		t.Run(setting, func(t *testing.T) {
			w := newWorld(t)
			w.route = setting
			w.createTopics()
			roundTrips(w, w.run(), sameName, 2)
		})
	}
}
