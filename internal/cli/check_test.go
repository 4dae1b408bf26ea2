package cli

import (
	"encoding/json"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckRejectsInvalidConfigBeforeConnecting(t *testing.T) {
	t.Parallel()
	code, stdout, stderr := command(t.Context(), "check", "--source", "127.0.0.1:1", "--topics", "a(")
	require.Equal(t, 1, code)
	require.Empty(t, stdout)
	require.Contains(t, stderr, "route.target (--target): bootstrap: no broker is configured")
	require.Contains(t, stderr, "route.topics.include[0] (--topics) \"a(\"")
}

func TestCheckExitsWithOneOnlyForAnError(t *testing.T) {
	t.Parallel()
	source, target := embedded(t, "orders"), embedded(t)
	args := []string{"check", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--topics", "orders,nosuch"}
	code, stdout, stderr := command(t.Context(), args...)
	require.Equal(t, exitOK, code, stdout+stderr)
	require.Contains(t, stdout, "\n0 errors, 1 warning\n")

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
	require.Contains(t, stdout, "error    server.listen")
}
