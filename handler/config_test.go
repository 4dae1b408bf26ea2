package handler

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

func TestConfigFromYAML(t *testing.T) {
	t.Parallel()
	got := DefaultConfig()
	require.NoError(t, yamlconf.Decode([]byte(`
rename: "{source}.{topic}"
mapping_file:
partition_mismatch: modulo
rules:
  - {match: a, rename: b, configs: {retention.ms: 5}}
  - match: orders
    filter: {header: {name: region, matches: "^eu-"}, key: {matches: x}, tombstones: drop}
    transform: {add_headers: {origin: sjc1}}
`), &got, nil))
	require.Equal(t, Config{
		Rename: "{source}.{topic}", PartitionMismatch: Modulo,
		Rules: []Rule{{Match: "a", Rename: "b", Configs: map[string]string{"retention.ms": "5"}}, {
			Match:     "orders",
			Filter:    &FilterConfig{Header: &HeaderMatch{Name: "region", Matches: "^eu-"}, Key: &KeyMatch{Matches: "x"}, Tombstones: DropTombstones},
			Transform: &TransformConfig{AddHeaders: map[string]string{"origin": "sjc1"}},
		}},
	}, got)
	require.NoError(t, got.Validate())
	err := yamlconf.Decode([]byte("rules: [{match: a, filter: {headers: {name: x}}}]"), &got, nil)
	require.ErrorContains(t, err, "rules[0].filter.headers")
	require.ErrorContains(t, err, `"header"`, "the suggested key")
}
