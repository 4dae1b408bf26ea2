package schemasync_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover/companion"
	"github.com/causeway-mirror/causeway/controller/schemasync"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/registrytest"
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

		checked := schemasync.Check(t.Context(), schemasync.Config{}, a.address(), b.address(), topics("orders"))
		require.True(t, checked.Ended)
		require.Empty(t, checked.Conditions, "the active registry must not be put into IMPORT mode")
	})
}

func TestReservationIsAboveTheIDsOfSubjectsThatAreNotCopied(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	earlier := mirror(t, newRegistry(t, "z", registrytest.Confluent), a)
	earlier.round()
	require.Empty(t, earlier.promote().Warnings) // another route has failed over to a
	d := mirror(t, a, b)

	lost := failOverAndLose(t, d, "Payment")
	require.Equal(t, 1_000_001, lost)
	require.Greater(t, b.add("users-value", "User"), lost+100_000)
}

func TestRegistriesGetSeparateRangesWithoutReadingEachOther(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	forward := mirror(t, a, b)
	a.add("orders-value", "Order")
	forward.round()
	forward.promote()
	onB := b.add("orders-value", "OnB")

	b.SetUnavailable(true)
	reverse := mirrorBack(t, forward)
	reverse.round()
	require.True(t, a.isReadOnly())
	require.Empty(t, reverse.promote().Warnings)
	require.Greater(t, a.add("orders-value", "OnA"), onB+100_000)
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

				preview := forward.Preview(t.Context(), companion.Move{After: usage{promoted: topics("orders")}.full(), Reverses: true})
				require.Equal(t, codes(status.SchemasOnlyOnSource, status.RegistryHasOtherSubjects), codesOf(preview.Warnings))
				before := a.places()
				reverse := mirrorBack(t, forward)
				require.Equal(t, codes(status.SchemaRelocated), reverse.round())
				require.Subset(t, a.places(), before)
				require.True(t, a.isReadOnly())
				requireAll(a)
				reverse.requireIdle()

				reverse.promote()
				add(a, "BackOnA")
				require.Empty(t, forward.move(usage{mirrored: topics("orders")}).Warnings)
				require.Equal(t, codes(status.SchemaRelocated), forward.round())
				require.True(t, b.isReadOnly())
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
	reverse.requireIdle()
}

func TestRegistryMovesWithTheLastTopic(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	forward := start(t, schemasync.Config{}, a, b, topics("orders", "users"))
	forward.round()

	partly := usage{mirrored: topics("users"), promoted: topics("orders")}
	preview := forward.Preview(t.Context(), companion.Move{After: partly.full(), Reverses: true})
	require.Equal(t, codes(status.RegistryShared), codesOf(preview.Warnings))
	require.Empty(t, preview.Changes)
	forward.move(partly)
	reverse := start(t, schemasync.Config{Reverse: true}, b, a, nil)
	reverse.move(usage{mirrored: topics("orders"), onTarget: true})

	// The producers of both topics use a.
	second := a.add("orders-value", "Second")
	require.Empty(t, forward.round())
	require.Empty(t, reverse.round())
	b.requireRecord(second, "Second")
	require.True(t, b.isReadOnly())

	forward.move(usage{promoted: topics("orders", "users")})
	reverse.move(usage{mirrored: topics("orders")})
	third := b.add("orders-value", "Third")
	require.Empty(t, reverse.round())
	a.requireRecord(third, "Third")
	require.True(t, a.isReadOnly())
}

func TestSchemasThatAMovedTopicRegistersUnderItsNewNameAreCopied(t *testing.T) {
	t.Parallel()
	forEachPair(t, importers, func(t *testing.T, a, b *registry) {
		a.add("orders-value", "First")
		a.add("orders-value", "Second")
		a.SetCompatibility("orders-value", "FULL")
		renamed := map[string]string{"orders": "a.orders"}
		forward := start(t, schemasync.Config{}, a, b, renamed)
		forward.round()
		forward.move(usage{mirrored: topics("users"), promoted: renamed})
		reverse := start(t, schemasync.Config{Reverse: true}, b, a, nil)
		reverse.move(usage{mirrored: map[string]string{"a.orders": "orders"}, onTarget: true})

		a.add("a.orders-value", "Second")
		third := a.add("a.orders-value", "Third")
		require.Equal(t, codes(status.SchemaRelocated), forward.thoroughRound())
		b.requireRecord(third, "Third")
		require.Contains(t, latest(b, "a.orders-value"), "Third")
		require.Equal(t, "FULL", b.Compatibility("a.orders-value"))
		require.Empty(t, reverse.round())
		forward.requireIdle()
	})
}

// Two subjects of the source then have one subject on the target, and their imports must not get the same place.
func TestParallelImportsDoNotReplaceEachOther(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	records := map[int]string{}
	for n := range 100 { // after these, the imports run in parallel
		a.add(fmt.Sprint("audit-com.example.R", n), fmt.Sprint("Audit", n))
	}
	for _, subject := range []string{"orders-value", "orders2-value"} {
		record := "Of" + strings.TrimSuffix(subject, "-value")
		records[a.add(subject, record)] = record
	}
	d := start(t, schemasync.Config{}, a, b, nil)
	d.move(usage{mirrored: topics("audit"), promoted: map[string]string{"orders": "orders2"}})

	require.Equal(t, codes(status.SchemaRelocated), d.round())
	for id, record := range records {
		b.requireRecord(id, record)
	}
	require.Len(t, b.places(), 102)
}

func TestRegistryStaysReadOnlyUntilIDsAreReserved(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	d := mirror(t, a, b)
	d.round()

	b.setIntercept(func(w http.ResponseWriter, r *http.Request) bool {
		fails := r.Method == http.MethodPost
		if fails {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return fails
	})
	require.Equal(t, codes(status.RegistryNotSwitched), codesOf(d.promote().Warnings))
	require.Equal(t, codes(status.RegistryNotSwitched), codesOf(d.Problems()))
	require.True(t, b.isReadOnly())

	d.changeLeader()
	b.setIntercept(nil)
	d.round()
	require.Empty(t, d.Problems())
	require.Equal(t, 1_000_001, b.add("users-value", "User"))
}

func TestRetriesUseUpNoRange(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	d := mirror(t, a, b)
	require.Empty(t, d.round())

	b.setIntercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return r.Method == http.MethodPut
	})
	require.NotEmpty(t, d.promote().Warnings)
	d.changeLeader()
	d.round()
	b.setIntercept(nil)
	d.round()
	require.Equal(t, 1_000_001, b.add("users-value", "User"))
}

func TestInterruptedChangeOfTheModeIsUndone(t *testing.T) {
	t.Parallel()
	a := newRegistry(t, "a", registrytest.Confluent)
	b := newRegistry(t, "b", registrytest.Confluent)
	a.add("orders-value", "Order")
	d := mirror(t, a, b)
	d.round()

	b.setIntercept(func(w http.ResponseWriter, r *http.Request) bool { // the response is lost
		if r.Method != http.MethodPut {
			return false
		}
		b.SetMode("", "READWRITE")
		w.WriteHeader(http.StatusBadGateway)
		return true
	})
	require.NotEmpty(t, d.promote().Warnings)
	d.stop()
	b.setIntercept(nil)
	d.usage = usage{mirrored: topics("orders")}
	d.lead()

	require.Empty(t, d.round())
	require.True(t, b.isReadOnly())
}

func TestWritableTargetGetsAReservationOrAWarning(t *testing.T) {
	t.Parallel()
	for _, product := range append(registrytest.Products, registrytest.Apicurio) {
		a := newRegistry(t, "a", registrytest.Confluent)
		b := newRegistry(t, "b", product)
		b.add("foreign", "Foreign")
		warnings := mirror(t, a, b).promote().Warnings
		reserved := b.add("users-value", "User") > 1_000_000
		require.Equal(t, !product.RegistrationIgnoresMode, reserved, product.Name)
		require.Equal(t, reserved, len(warnings) == 0, product.Name)
	}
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
	require.Contains(t, codesOf(d.CatchUp(waiting, false)), status.SchemasNotCompared)
	<-hanging

	started := time.Now()
	require.Empty(t, d.promote().Warnings)
	require.Less(t, time.Since(started), 10*time.Second, "the request to the source takes 15 s")
	require.Equal(t, "READWRITE", b.Mode(""))
}

func TestOneRegistryUnderTwoURLsStaysWritable(t *testing.T) {
	t.Parallel()
	shared := newRegistry(t, "a", registrytest.Confluent)
	shared.add("orders-value", "Order")
	reverse := start(t, schemasync.Config{Reverse: true}, shared, shared, topics("orders"))

	reverse.round()
	problems := reverse.Problems()
	reverse.stop()
	require.Len(t, problems, 1)
	require.False(t, shared.isReadOnly(), strings.Join(shared.Writes(), "\n"))
}

func TestRegistriesOfAChainCanBecomeStandbysAtTheSameTime(t *testing.T) {
	t.Parallel()
	b := newRegistry(t, "b", registrytest.Confluent)
	c := newRegistry(t, "c", registrytest.Confluent)
	c.setIntercept(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut {
			b.SetMode("", "IMPORT")
		}
		return false
	})

	require.NotContains(t, mirror(t, b, c).round(), status.RegistryNotInImportMode)
	require.True(t, c.isReadOnly())
}

func TestRegistryThatWaitsForAnUnreadRouteIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newRegistry(t, "b", registrytest.Confluent)
		d := mirror(t, newRegistry(t, "a", registrytest.Confluent), b)
		defer d.stop()
		require.Empty(t, d.round())
		d.stop()
		d.usage = usage{promoted: topics("orders"), unread: []string{"second"}}
		d.lead()

		d.round()
		require.Empty(t, d.Problems(), "a new leader needs a moment to read the other routes")
		letTimePass(t, time.Minute)
		require.Equal(t, codes(status.RegistryNotSwitched), codesOf(d.Problems()))
		require.Contains(t, d.Problems()[0].Message, "second")
		require.True(t, b.isReadOnly())

		require.Empty(t, d.promote().Warnings)
		require.Empty(t, d.Problems())
		require.False(t, b.isReadOnly())
	})
}

// The opposite direction has put the source into IMPORT mode meanwhile, so no registry would accept a schema.
func TestPostponedChangeIsFinishedAfterATopicHasMovedBack(t *testing.T) {
	t.Parallel()
	b := newRegistry(t, "b", registrytest.Confluent)
	d := mirror(t, newRegistry(t, "a", registrytest.Confluent), b)
	require.Empty(t, d.round())
	b.SetUnavailable(true)
	require.NotEmpty(t, d.promote().Warnings)

	d.move(usage{mirrored: topics("users"), promoted: topics("orders")})
	d.changeLeader()
	require.Contains(t, d.round(), status.SchemasNotCompared)
	require.Equal(t, codes(status.RegistryNotSwitched), codesOf(d.Problems()))

	b.SetUnavailable(false)
	d.round()
	require.Empty(t, d.Problems())
	require.Equal(t, 1_000_001, b.add("orders-value", "Order"))
}
