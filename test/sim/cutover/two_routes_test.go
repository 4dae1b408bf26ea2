package cutover

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// runTwoRoutes is runWithGroup with a second route from a to b, whose section topics is given. Both select all groups.
func (w *world) runTwoRoutes(topics string) (first, second *process) {
	w.t.Helper()
	w.file = fmt.Sprintf(`clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}}
routes:
  - {name: default, source: a, target: b, topics: {include: [orders]}, sync: {groups: {include: [".*"]}}}
  - {name: second, source: a, target: b, topics: {%s}, sync: {groups: {include: [".*"]}}}
worker: {memory: %s}
`, w.a.address, w.b.address, topics, memory)
	w.a.create("payments", 1)
	w.a.produce("payments", 10)
	first = w.runWithGroup()
	second = first.on("second")
	second.caughtUp()
	return first, second
}

// After the first route has moved, its topic on the standby is a copy in which the group still has its last commit.
func TestRoutesThatSelectTheSameGroupMoveOneAfterTheOther(t *testing.T) {
	for name, read := range map[string][]string{"one route": {"orders"}, "both routes": {"orders", "payments"}} {
		t.Run("the group reads "+name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				first, second := w.runTwoRoutes("include: [payments]")
				for _, active := range []*site{w.a, w.b, w.a} {
					for _, topic := range read {
						require.Len(t, active.consume(topic, 1), 1)
					}
					first.promoteAndReverse()
					first.caughtUp()
					second.complete(request{Kind: cutover.Promote, Reverse: true, TimeoutSeconds: 10})
					second.caughtUp()
				}
				require.Len(t, w.b.consume("orders", all), 3)
			})
		})
	}
}

func TestConsumerOnTheStandbyOfAnotherRouteDoesNotMoveItsGroup(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		first, second := w.runTwoRoutes(`include: [payments], rename: "a.{topic}"`)
		w.a.consume("payments", 2)
		second.promoteAndReverse()
		second.caughtUp()
		w.b.consume("a.payments", 1)
		w.a.AwaitCommitted(group, "payments", 0, 3)

		w.a.consume("payments", 5)
		second.command("groups", "sync", group, "--route", second.Route)
		first.command("groups", "sync", group, "--route", first.Route)
		require.Len(t, w.b.consume("a.payments", all), 7)
	})
}

func TestTwoCopiesOfATopicAreNotBothMirroredBack(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		first, second := w.runTwoRoutes(`include: [orders], rename: "a.{topic}"`)
		first.promoteAndReverse()
		first.caughtUp()
		second.refuses(status.FailbackImpossible, request{Kind: cutover.Promote, Reverse: true})
	})
}

// After a round trip, the only offset of the group on the source is one that the other route has synced.
func TestGroupOfAnotherRouteDoesNotBlockAFailover(t *testing.T) {
	simulate(t, func(_ *testing.T, w *world) {
		first, second := w.runTwoRoutes("include: [payments]")
		first.promoteAndReverse()
		first.caughtUp()
		w.b.consume("orders", 1)
		first.promoteAndReverse()
		second.command("groups", "sync", group, "--route", second.Route)

		w.bed.Network.Set("a", "*", simulation.Refused)
		second.complete(accepting(cutover.Failover, status.SourceReachable))
	})
}

// runOppositeRoutes mirrors orders from a to b with a prefix, and payments from b to a. Both routes select all groups.
func (w *world) runOppositeRoutes(prefix string) (first, second *process) {
	w.t.Helper()
	w.file = fmt.Sprintf(`clusters: {a: {bootstrap: [%s]}, b: {bootstrap: [%s]}}
routes:
  - {name: default, source: a, target: b, topics: {include: ["orders.*"], rename: "%s{topic}"}, sync: {groups: {include: [".*"]}}}
  - {name: second, source: b, target: a, topics: {include: [payments]}, sync: {groups: {include: [".*"]}}}
worker: {memory: %s}
`, w.a.address, w.b.address, prefix, memory)
	w.a.create("orders", 1)
	w.a.produce("orders", 10)
	w.a.consume("orders", 4)
	w.b.create("payments", 1)
	first = w.run()
	second = first.on("second")
	first.caughtUp()
	return first, second
}

func TestGroupsDescribeNamesTheCopiesThatAreTranslatedBack(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		first, second := w.runOppositeRoutes("a.")
		w.b.AwaitCommitted(group, "a.orders", 0, 4)
		w.b.consume("a.orders", 3)
		w.a.AwaitCommitted(group, "orders", 0, 7)

		second.command("groups", "sync", group, "--route", second.Route)
		require.Regexp(t, `Translated back: +a\.orders`, string(second.succeed("groups", "describe", group, "--route", second.Route)))
		require.NotContains(t, string(first.succeed("groups", "describe", group, "--route", first.Route)), "Translated back")
	})
}

// The routes have opposite directions, but different topics. The group leaves its commits on b when it moves back.
func TestOppositeRouteIgnoresTheStandbyAfterARoundTrip(t *testing.T) {
	for name, prefix := range map[string]string{"same names": "", "renamed": "a."} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				first, second := w.runOppositeRoutes(prefix)
				first.promoteAndReverse()
				w.b.create(prefix+"orders-new", 1)
				w.a.AwaitValues("orders-new", w.b.produce(prefix+"orders-new", 2))
				w.b.consume(prefix+"orders-new", 1)
				w.b.consume(prefix+"orders", 1)
				first.caughtUp()
				first.promoteAndReverse()
				first.caughtUp()

				w.b.consume(prefix+"orders", 3) // a stray consumer
				first.command("groups", "sync", group, "--route", first.Route)
				second.command("groups", "sync", group, "--route", second.Route)
				second.awaitProblems()
				require.Len(t, w.a.consume("orders", all), 5)
			})
		})
	}
}
