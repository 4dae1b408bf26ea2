package cutover

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/cli/verify"
)

func TestVerifyCannotCompareRecordsThatWereCopiedBackWithoutTheTransform(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = "include: [orders, payments], rules: [{match: '.*', transform: {add_headers: {origin: a}}}]"
		for _, topic := range []string{"orders", "payments"} {
			w.a.create(topic, 1)
			w.a.produce(topic, 3)
		}
		m := w.run()
		m.caughtUp()
		m.complete(request{Kind: cutover.Promote, Reverse: true, Topics: []string{"orders"}})
		w.b.produce("orders", 1)
		m.caughtUp()

		compare := func() (result verify.Result, exitCode int) {
			printed := m.command("verify", "--config", w.configFile(), "-o", "json")
			require.NoError(t, json.Unmarshal([]byte(printed.Stdout), &result))
			return result, printed.Code
		}
		result, exitCode := compare()
		require.Equal(t, 2, exitCode)
		require.Empty(t, result.Difference)
		require.Len(t, result.NotCompared, 1)
		require.EqualValues(t, 3, result.Records)

		// A topic that was never reversed has no such excuse.
		w.topics = strings.Replace(w.topics, "origin: a", "origin: other", 1)
		result, exitCode = compare()
		require.Equal(t, 1, exitCode)
		require.Contains(t, result.Difference, "payments")
	})
}

func TestVerifyOfSomeTopicsDoesNotWarnOfTheRulesOfOthers(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		const transform = "transform: {add_headers: {origin: a}}"
		w.topics += ", rules: [{match: payments, " + transform + "}, {match: missing, " + transform + "}]"
		w.a.create("orders", 1)
		w.a.create("payments", 1)
		w.a.produce("orders", 1)
		m := w.run()
		m.caughtUp()

		for _, flag := range []string{"--topics=orders", "--exclude=payments"} {
			var result verify.Result
			printed := m.command("verify", "--config", w.configFile(), flag, "-o", "json")
			require.NoError(t, json.Unmarshal([]byte(printed.Stdout), &result))
			require.Len(t, result.Warnings, 1, flag)
			require.Contains(t, result.Warnings[0], `"missing"`)
		}
	})
}

func TestVerifyComparesTheTopicsThatAnOperatorHasAdded(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = "include: [other]"
		w.a.create("other", 1)
		w.a.create("orders", 1)
		m := w.run()
		m.awaitSuccess("topics", "add", "orders")
		w.b.AwaitValues("orders", w.a.produce("orders", 2))
		m.caughtUp()

		var result verify.Result
		printed := m.command("verify", "--config", w.configFile(), "-o", "json")
		require.NoError(t, printed.Err())
		require.NoError(t, json.Unmarshal([]byte(printed.Stdout), &result))
		require.Equal(t, 2, result.Topics)
	})
}
