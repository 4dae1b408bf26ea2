package cutover

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/cli/verify"
)

func TestVerifyExplainsRecordsThatWereCopiedBackWithoutTheTransform(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics += ", rules: [{match: orders, transform: {add_headers: {origin: a}}}]"
		require.NoError(t, w.a.fake.CreateTopic("orders", 1, nil))
		w.a.produce("orders", 3)
		m := w.run()
		m.caughtUp()
		m.promoteAndReverse()
		w.b.produce("orders", 1)
		m.caughtUp()

		var result verify.Result
		printed := m.command("verify", "--config", w.configFile(), "--topics", "orders", "-o", "json")
		require.NoError(t, json.Unmarshal([]byte(printed.Stdout), &result))
		require.NotEmpty(t, result.Difference)
		require.Len(t, result.Warnings, 1)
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
