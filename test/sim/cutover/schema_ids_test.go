package cutover

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// produceByRecordName writes a record as a serializer with RecordNameStrategy does, and returns its schema ID.
func (s *site) produceByRecordName(registry *registrytest.Registry, topic, record string) int {
	s.t.Helper()
	id, err := registry.Register("shop."+record, registrytest.Avro(record, "amount"))
	require.NoError(s.t, err)
	s.Produce(topic, string(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)))+"payload")
	return id
}

func TestSubjectsOfRecordNameStrategyFollowTheirTopicThereAndBack(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		theirs, err := a.Register("audit.Entry", registrytest.Avro("Entry", "text"))
		require.NoError(t, err)
		placed := w.a.produceByRecordName(a, "orders", "Placed")
		p := w.run()
		p.awaitProblems()
		requireID(t, b, placed)

		last := w.a.produceByRecordName(a, "orders", "Shipped")
		p.promoteAndReverse()
		requireID(t, b, last)
		_, copied := b.SchemaByID(theirs)
		require.False(t, copied)

		returned := w.b.produceByRecordName(b, "orders", "Returned")
		p.promoteAndReverse()
		requireID(t, a, returned)
	})
}

func TestSwitchSamplesTheRecordsThatPrecedeTheHold(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		p := w.run()
		p.awaitProblems()
		late := 0
		gateway := p.gateway("one")
		gateway.follows(func(phase clientswitch.Phase, _ *clientswitch.Report) {
			if phase == clientswitch.HoldAll && late == 0 {
				late = w.a.produceByRecordName(a, "orders", "Late")
			}
		})

		p.do(cutover.Promote)
		gateway.stop()
		requireID(t, b, late)
	})
}

func TestFailoverMustAcceptAConflictOfASampledID(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, b := w.registries(oneRoute)
		id := w.a.produceByRecordName(a, "orders", "Placed")
		b.SetMode("users-value", "IMPORT")
		theirs := registrytest.Version{Subject: "users-value", Version: 1, ID: id, Schema: registrytest.Avro("User", "age")}
		require.NoError(t, b.Import(theirs))
		p := w.run()
		conflicts := func(s *api.Status) bool { return status.Has(s.Route.Conditions, status.SchemaConflict) }
		verdict := p.awaitVerdict(p.Route, conflicts)
		require.False(t, verdict.Route.Healthy)
		require.Contains(t, verdict.Route.FailoverBlockers, status.SchemaConflict)
		p.caughtUp()
		p.refused(status.SchemaConflict, cutover.Promote, "orders")

		w.bed.Network.Set("registry-a", "*", simulation.Refused)
		w.bed.Network.Set("a", "*", simulation.Refused)
		p.refused(status.SchemaConflict, cutover.Failover)
		require.Equal(t, 1, p.count(events.SchemaConflict))

		plan := p.complete(accepting(cutover.Failover, status.SchemaConflict, status.SourceReachable))
		affected := map[status.Code][]string{}
		for _, warning := range plan.Warnings {
			affected[warning.Code] = warning.Subjects
		}
		require.Equal(t, []string{"orders"}, affected[status.SchemaConflict])
		require.Contains(t, affected[status.SchemaImportFailed], "payments")
	})
}

func TestLeaderWithoutASampleCanFailOver(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		a, _ := w.registries(oneRoute)
		w.a.produceByRecordName(a, "orders", "Placed")
		p := w.run()
		p.awaitProblems()
		p.caughtUp()

		w.bed.Network.Set("a", "*", simulation.Refused)
		p.Stop()
		p = w.run()
		p.awaitVerdict(p.Route, func(s *api.Status) bool { return s.Route.Unreachable == "source" && s.Route.FailoverPossible })
		require.Contains(t, codes(p.complete(request{Kind: cutover.Failover}).Warnings), status.SchemasNotCompared)
	})
}
