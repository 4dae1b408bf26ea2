package cutover

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
)

const hostileName = "evil\x1b[2J\nFORGED\t\r\x7f\u0085\u009b\u202e\u200b\U000e0041`$(id)'"

// subcommands returns the commands of the CLI from its help, so that a test also covers a new command.
func (w *world) subcommands(parent ...string) (all []string) {
	help := w.causeway(append(slices.Clone(parent), "--help")...).Stdout
	if !strings.Contains(help, " [command]") {
		return []string{strings.Join(parent, " ")}
	}
	for line := range strings.Lines(w.causeway(slices.Concat([]string{"__complete"}, parent, []string{""})...).Stdout) {
		if name, _, found := strings.Cut(line, "\t"); found && name != "completion" && name != "help" {
			all = append(all, w.subcommands(append(slices.Clone(parent), name)...)...)
		}
	}
	return all
}

func requireEscaped(t *testing.T, result harness.Result) harness.Result {
	t.Helper()
	const unescaped = `(?m)[^\n\PC]|^(causeway: )?FORGED`
	require.NotRegexp(t, unescaped, result.Stdout+result.Stderr, "%q", result.Line)
	return result
}

func TestNoCommandPrintsTheControlCharactersOfAClient(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		w.a.create("orders", 1)
		w.a.produce("orders", 3)
		for _, name := range []string{hostileName, "unselected " + hostileName} {
			w.a.Commit(name, "orders", 0, 1)
		}
		w.file = "route: {source: {name: a, bootstrap: [" + w.a.address + "]}, target: {name: b, bootstrap: [" + w.b.address + "]}, " +
			"topics: {include: [orders]}, sync: {groups: {include: ['(?s)evil.*']}}}\nworker: {memory: " + memory + "}\n" + w.extra
		m := w.run()
		m.caughtUp()
		names := []string{hostileName}
		m.gateway("one").follows(func(_ clientswitch.Phase, r *clientswitch.Report) {
			r.Survey.Clients = []clientswitch.Client{{
				ClientID: hostileName, Host: hostileName, Software: hostileName, Connections: 1,
				Consumes: names, Produces: names, Commits: names, TransactionalIDs: names,
				Members: []clientswitch.Member{{Group: hostileName, ID: hostileName, Protocol: clientswitch.ProtocolShare}},
			}}
		})
		m.succeed("groups", "sync", hostileName)

		for format, decode := range map[string]func([]byte, any) error{"json": json.Unmarshal, "yaml": yaml.Unmarshal} {
			var described struct{ Group string }
			text := requireEscaped(t, m.command("groups", "describe", hostileName, "-o", format)).OK(t)
			require.NoError(t, decode([]byte(text), &described))
			require.Equal(t, hostileName, described.Group)
		}

		file := filepath.Join(t.TempDir(), "file")
		arguments := map[string][]string{
			"groups describe": names, "groups sync": names, "gateways remove": {hostileName, "--yes"},
			"topics describe": {"orders"}, "routes describe": {"default"}, "gaps export": {file}, "support-bundle": {"--file", file},
			"promote": {"--to", "b", "--yes"}, "failover": {"--to", "b", "--dry-run"}, "verify": {"--config", w.configFile()},
		}
		var withName []string
		for _, command := range w.subcommands() {
			if slices.Contains([]string{"run", "demo", "gateway"}, command) { // they do not end
				continue
			}
			for _, format := range [][]string{nil, {"-o", "json"}} {
				result := requireEscaped(t, m.command(slices.Concat(strings.Fields(command), arguments[command], format)...))
				if format == nil && strings.Contains(result.Stdout+result.Stderr, "evil") {
					withName = append(withName, command)
				}
			}
		}
		require.Subset(t, withName, []string{"promote", "failover", "gateways list", "groups list", "groups sync"})
		require.Contains(t, requireEscaped(t, m.command("status")).Stdout, "evil")
		require.Contains(t, requireEscaped(t, w.causeway("check", "--config", w.configFile())).Stdout, "evil")

		plan := m.complete(accepting(cutover.Failover, status.SourceReachable, status.TopicNotMoved))
		require.Contains(t, requireEscaped(t, m.command("cutovers", "describe", plan.ID)).Stdout, "evil")
		var metrics []byte
		require.NoError(t, m.Get(m.ctx(), "/metrics", nil, &metrics))
		require.NotContains(t, string(metrics), "evil", "clients must not choose the labels of metrics")
	})
}
