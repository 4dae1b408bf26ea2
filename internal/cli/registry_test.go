package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRegistryFlagsKeepTheOtherSettingsOfTheCluster(t *testing.T) {
	t.Parallel()
	file := writeFile(t, `route: {source: {schema_registry: {url: "http://old", username: mirror, password: s3cr3t}}}`)
	properties := writeFile(t, "bootstrap.servers=kafka-a:9092")
	args := strings.Fields("config show --topics orders --target kafka-b:9092 " +
		"--source-registry http://registry-a --target-registry https://me:s3cr3t@registry-b")

	code, stdout, stderr := command(t.Context(), append(args, "--config", file, "--source-config", properties)...)
	require.Zero(t, code, stderr)
	require.Contains(t, stdout, "url: http://registry-a")
	require.Contains(t, stdout, "username: mirror")
	require.Contains(t, stdout, "@registry-b")
	require.NotContains(t, stdout, "s3cr3t")
}
