package cutover

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNoCommandIsAToggle(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.topics = "include: [orders, clicks], rename: 'copy.{topic}'"
		w.a.create("orders", 1)
		w.a.create("clicks", 1)
		m := w.run()
		expect := func(code int, line, text string) {
			t.Helper()
			result := m.command(strings.Fields(line)...)
			t.Logf("causeway %s\n%s%s", line, result.Stderr, result.Stdout)
			require.Equal(t, code, result.Code, line)
			require.Contains(t, result.Stdout+result.Stderr, text, line)
		}
		stays := func(cluster string) {
			t.Helper()
			for _, line := range []string{
				"promote", "promote --reverse --yes", "failover --dry-run", "failover --yes -o json",
				"promote --topics orders", "promote --topics copy.orders",
			} {
				expect(0, line+" --to "+cluster, "already on "+cluster)
			}
		}

		m.caughtUp()
		stays("a")
		expect(1, "promote --to c", "a or b")

		expect(0, "promote --yes", "done")
		stays("b")
		expect(0, "promote --reverse --to b", "causeway failback")
		expect(1, "promote --to a --yes", "causeway cutovers undo")
		expect(1, "promote --yes", "destination_required")
		expect(0, "cutovers undo --yes", "done")
		expect(0, "cutovers undo --yes", "nothing was changed")

		expect(0, "promote --to b --topics clicks --yes", "done")
		expect(0, "promote --reverse --to b --yes", "not mirrored back")
		expect(1, "promote --to a --yes", "--accept not_mirrored_back")
		expect(0, "failback --yes", "--to a")
		expect(0, "failback --yes", "nothing was changed")
		stays("b")
		expect(1, "promote --reverse --yes", "`causeway promote --reverse --to a")
		expect(1, "failover --dry-run", "`causeway failover --to a")

		expect(0, "promote --reverse --to a --topics orders --yes", "done")
		expect(0, "promote --reverse --to a --yes", "done")
		stays("a")
		expect(0, "failback --yes", "nothing was changed")
		m.awaitRoutes("default a>b")
	})
}
