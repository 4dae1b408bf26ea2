package cli

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckExitsWithOneOnlyForAnError(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t)
	args := []string{"check", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--topics", "orders,nosuch"}
	code, stdout, stderr := command(t.Context(), args...)
	require.Equal(t, exitOK, code, stdout+stderr)
	require.Contains(t, stdout, "nosuch")

	code, stdout, stderr = command(t.Context(), append(args, "--create-topics=false", "-o", "json")...)
	require.Equal(t, exitFailure, code, stdout+stderr)
	var findings []map[string]any
	require.NoError(t, json.Unmarshal([]byte(stdout), &findings))
	i := slices.IndexFunc(findings, func(f map[string]any) bool { return f["severity"] == "error" })
	require.Equal(t, []string{"key", "reason", "remedy", "severity", "topics", "value"}, slices.Sorted(maps.Keys(findings[i])))
	require.Equal(t, []any{"orders"}, findings[i]["topics"])
}

func TestCheckKnowsThatAClusterListensOnAllInterfacesByDefault(t *testing.T) {
	t.Parallel()
	args := []string{"check", "--source", "127.0.0.1:1", "--target", "127.0.0.1:2", "--topics", "orders"}
	_, stdout, _ := command(t.Context(), args...)
	require.NotContains(t, stdout, "server.listen")
	_, stdout, _ = command(t.Context(), append(args, "--config", writeFile(t, `coordination: {zookeeper: "127.0.0.1:3"}`))...)
	require.Regexp(t, `(?m)^error +server\.listen`, stdout)
}

func TestCheckReportsAnErrorOfTheLastRoute(t *testing.T) {
	t.Parallel()
	file := writeFile(t, fmt.Sprintf(`
clusters: {a: {bootstrap: [%q]}, b: {bootstrap: [%q]}, c: {bootstrap: ["127.0.0.1:1"]}}
routes:
  - {name: a-b, source: a, target: b, topics: {include: [orders]}}
  - {name: a-c, source: a, target: c, topics: {include: [orders]}}
offsets: {dir: %q}`, embedded(t, "orders").ListenAddrs()[0], embedded(t).ListenAddrs()[0], t.TempDir()))
	code, stdout, stderr := command(t.Context(), "check", "--config", file, "-o", "json")
	require.Equal(t, exitFailure, code, stderr)
	var findings []struct{ Route, Severity string }
	require.NoError(t, json.Unmarshal([]byte(stdout), &findings))
	failed := map[string]bool{}
	for _, f := range findings {
		failed[f.Route] = failed[f.Route] || f.Severity == "error"
	}
	require.Equal(t, map[string]bool{"a-b": false, "a-c": true}, failed)
	exits(t, exitOK, "check --route a-b --config", file)
}
