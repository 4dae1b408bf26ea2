package cli

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const mirrorMakerFlows = `clusters = a, b
a.bootstrap.servers = kafka-a:9092
b.bootstrap.servers = kafka-b:9092
b.security.protocol = SASL_SSL
b.sasl.mechanism = SCRAM-SHA-512
b.sasl.jaas.config = org.apache.kafka.common.security.scram.ScramLoginModule required username="me" password="` + canary + `";
a->b.enabled = true
a->b.sync.group.offsets.enabled = true
a->b.config.properties.exclude = .*
b->a.enabled = true
`

func TestImportedConfigurationIsValid(t *testing.T) {
	t.Setenv("B_SASL_PASSWORD", "null") // the value must stay a string
	code, imported, stderr := command(t.Context(), "config", "import", "--mirrormaker2", writeFile(t, mirrorMakerFlows))
	require.Equal(t, 0, code, stderr)
	requireNoCanary(t, imported)
	for _, mode := range [][]string{nil, {"--name", "for-run"}} {
		code, _, stderr = command(t.Context(), append([]string{"config", "validate", "--config", writeFile(t, imported)}, mode...)...)
		require.Equal(t, 0, code, stderr)
	}
}

func TestAnIncompleteImportFailsAndIsNotValid(t *testing.T) {
	t.Setenv("B_SASL_PASSWORD", "x")
	code, imported, stderr := command(t.Context(), "config", "import", "--mirrormaker2", writeFile(t, mirrorMakerFlows+"replication.policy.class = com.example.Policy"))
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "replication.policy.class")
	code, _, stderr = command(t.Context(), "config", "validate", "--config", writeFile(t, imported))
	require.Equal(t, 1, code)
	require.Contains(t, stderr, "rename")
}
