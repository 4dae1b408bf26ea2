package cli

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVerifyFailsForAnEqualCopyThatTheTargetWillDelete(t *testing.T) {
	t.Parallel()
	source, target := embedded(t), embedded(t, "orders")
	require.NoError(t, source.CreateTopic("orders", 2, map[string]string{"retention.ms": "-1"}))
	fill(t, source, "orders", sampleRecords()...)
	fill(t, target, "orders", sampleRecords()...)
	args := []string{"verify", "--source", source.ListenAddrs()[0], "--target", target.ListenAddrs()[0], "--topics", "orders"}

	code, stdout, stderr := command(t.Context(), append(args, "-o", "json")...)
	require.Equal(t, 1, code, stdout+stderr)
	var found struct {
		Equal  bool     `json:"equal"`
		AtRisk []string `json:"at_risk"`
	}
	require.NoError(t, json.Unmarshal([]byte(stdout), &found))
	require.False(t, found.Equal)
	require.Len(t, found.AtRisk, 1)

	_, stdout, _ = command(t.Context(), args...)
	require.Contains(t, stdout, "retention.ms=604800000")

	intended := writeFile(t, "route: {sync: {configs: {exclude: [retention.ms]}}}\n")
	code, stdout, stderr = command(t.Context(), append(args, "--config", intended)...)
	require.Equal(t, 0, code, stdout+stderr)
}
