package schemasync_test

import (
	"context"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// failOverAndLose registers a schema that the target never gets, and returns its ID.
func failOverAndLose(t *testing.T, d *direction, record string) int {
	t.Helper()
	require.NotContains(t, d.round(), status.SchemaNotOnTarget)
	d.source.SetUnavailable(true)
	lost := d.source.add("orders-value", record)
	d.changeLeader()
	require.Empty(t, d.promote().Warnings)
	d.round()
	d.source.SetUnavailable(false)
	return lost
}

func mirrorBack(t *testing.T, forward *direction) *direction {
	t.Helper()
	return start(t, schemasync.Config{Reverse: true}, forward.target, forward.source, topics("orders"))
}

func TestLostIDIsNeverAssignedAgain(t *testing.T) {
	t.Parallel()
	forEachPair(t, registrytest.Products, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Order")
		d := mirror(t, a, b)
		lost := failOverAndLose(t, d, "Payment")

		require.Equal(t, 1_000_001, b.add("users-value", "User"))
		_, found := b.SchemaByID(lost)
		require.False(t, found)

		reads, _ := a.Requests()
		require.Empty(t, d.round())
		later, _ := a.Requests()
		require.Equal(t, reads, later, "the old source has no more influence")
		require.True(t, d.Report().Ended)
	})
}

func TestReservationIsAboveTheIDsOfSubjectsThatAreNotCopied(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	earlier := start(t, schemasync.Config{}, newRegistry(t, "Z", registrytest.Confluent), a, topics("users"))
	earlier.round()
	require.Empty(t, earlier.promote().Warnings) // another route has failed over to a
	d := mirror(t, a, b)

	lost := failOverAndLose(t, d, "Payment")
	require.Equal(t, 1_000_001, lost)
	require.Greater(t, b.add("users-value", "User"), lost+100_000)
}

func TestFailbackKeepsLostSchemasAndCopiesEveryID(t *testing.T) {
	t.Parallel()
	for _, next := range []string{"Lost", "Another"} { // the producer of the lost schema usually registers it again
		t.Run(next, func(t *testing.T) {
			t.Parallel()
			forEachPair(t, importers, func(t *testing.T, a, b *registry) {
				records := map[int]string{}
				add := func(r *registry, record string) { records[r.add("orders-value", record)] = record }
				requireAll := func(r *registry) {
					for id, record := range records {
						r.requireRecord(id, record)
					}
				}
				add(a, "Order")
				a.add("other-value", "Other")
				require.NoError(t, a.SoftDelete("other-value", 1))
				forward := mirror(t, a, b)
				records[failOverAndLose(t, forward, "Lost")] = "Lost"
				add(b, next)
				add(b, "Newest")

				preview := forward.Preview(t.Context(), companion.Move{Topics: topics("orders"), Reverses: true})
				require.Equal(t, codes(status.SchemasOnlyOnSource), codesOf(preview.Warnings))
				before := a.places()
				reverse := mirrorBack(t, forward)
				require.Equal(t, codes(status.SchemaRelocated), reverse.round())
				require.Subset(t, a.places(), before)
				requireAll(a)
				reverse.requireIdle()

				reverse.promote()
				add(a, "BackOnA")
				require.Empty(t, forward.move(usage{Mirrored: topics("orders")}).Warnings)
				require.Equal(t, codes(status.SchemaRelocated), forward.round())
				requireAll(b)
				require.Contains(t, latest(b, "orders-value"), "BackOnA")
				forward.requireIdle()
			})
		})
	}
}

// latest returns the text of the highest version of a subject.
func latest(r *registry, subject string) (text string) {
	for _, v := range r.Versions() {
		if v.Subject == subject {
			text = v.Schema.Text
		}
	}
	return text
}

func TestVersionIsRelocatedPastVersionsThatTheListOmits(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	forward := mirror(t, a, b)
	failOverAndLose(t, forward, "Lost")
	next := b.add("orders-value", "Next")
	a.setIntercept(func(w http.ResponseWriter, r *http.Request) bool { // AxonOps lists a name with a slash in its escaped form
		if r.URL.Path == "/schemas" {
			_, _ = io.WriteString(w, "[]")
		}
		return r.URL.Path == "/schemas"
	})

	reverse := mirrorBack(t, forward)
	require.Equal(t, codes(status.SchemaRelocated), reverse.round())
	a.requireRecord(next, "Next")
	require.Len(t, a.places(), 3)
}

func TestFailoverDoesNotWaitForAHangingSource(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	d := mirror(t, a, b)
	d.round()

	hanging := make(chan struct{}, 1)
	a.setIntercept(func(_ http.ResponseWriter, r *http.Request) bool {
		hanging <- struct{}{}
		<-r.Context().Done()
		return true
	})
	waiting, cancel := context.WithCancel(t.Context())
	cancel()
	require.Contains(t, codesOf(d.CatchUp(waiting, nil, false)), status.SchemasNotCompared)
	<-hanging

	started := time.Now()
	require.Empty(t, d.promote().Warnings)
	require.Less(t, time.Since(started), 10*time.Second, "the request to the source takes 15 s")
}

func TestBothDirectionsRunAtTheSameTime(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "Order")
		forward := start(t, schemasync.Config{}, a, b, topics("orders", "users"))
		require.Empty(t, forward.round())
		forward.move(usage{Mirrored: topics("users"), HasPromoted: true})
		reverse := mirrorBack(t, forward)

		records := map[int]string{}
		for _, n := range []string{"1", "2", "3"} {
			records[a.add("users-value", "User"+n)] = "User" + n
			records[b.add("orders-value", "Order"+n)] = "Order" + n
			require.Empty(t, forward.round())
			require.Empty(t, reverse.round())
		}
		require.Len(t, records, 6)
		for id, record := range records {
			a.requireRecord(id, record)
			b.requireRecord(id, record)
		}
		forward.requireIdle()
		reverse.requireIdle()
	})
}

func TestReplacedSourceRepeatsNoLostID(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	forward := mirror(t, a, b)
	require.Empty(t, forward.round())
	forward.promote()
	b.add("orders-value", "OnB")
	reverse := mirrorBack(t, forward)
	require.Empty(t, reverse.round())
	reverse.stop()
	lost := a.add("orders-value", "Lost")

	empty := a.replace(registrytest.Confluent)
	require.Empty(t, mirrorBack(t, forward).round())
	require.Greater(t, empty.add("orders-value", "New"), lost)
}

func TestFailoverBeforeAnyRoundReservesAHighRange(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.SetUnavailable(true)
	d := mirror(t, a, b)
	d.round()

	b.SetUnavailable(true)
	require.Equal(t, codes(status.SchemaIDsNotReserved), codesOf(d.promote().Warnings))
	d.changeLeader()
	b.SetUnavailable(false)
	d.round()
	require.Equal(t, codes(status.SchemasNeverSynced), codesOf(d.Problems()))
	require.Equal(t, 101_000_001, b.add("users-value", "User"))
}

func TestOneRegistryUnderTwoURLsGetsNoPlaceholder(t *testing.T) {
	t.Parallel()
	shared := newRegistry(t, "a", registrytest.Confluent)
	shared.add("orders-value", "Order")

	require.Equal(t, codes(status.SchemaIDsNotReserved), mirror(t, shared, shared).round())
	require.Len(t, shared.Versions(), 1)
}
