package ureplicator

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/program"
)

func TestManagerEndsWithItsExitCode(t *testing.T) {
	t.Parallel()
	clusters := filepath.Join(t.TempDir(), "clusters.properties")
	require.NoError(t, os.WriteFile(clusters, []byte(`kafka.source.clusters=a
kafka.cluster.zkStr.a=127.0.0.1:1
kafka.cluster.servers.a=a:9092
kafka.cluster.servers.b=b:9092
`), 0o600))
	valid := func(more ...string) []string {
		args := []string{"-config", clusters, "-zookeeper", "127.0.0.1:1", "-managerPort", "0", "-deployment", "d"}
		return append(args, more...)
	}
	for name, row := range map[string]struct {
		args []string
		code int
		says []string
	}{
		"no options":         {nil, program.OK, []string{"-managerPort"}},
		"unknown option":     {valid("-nosuch", "1"), program.Usage, []string{"-nosuch"}},
		"missing options":    {[]string{"-env", "dc1.x"}, program.Failure, []string{"-zookeeper", "-managerPort", "-deployment", "-config"}},
		"no offsets address": {valid("-srcClusters", "b", "-destClusters", "a"), program.Failure, []string{"kafka.cluster.zkStr.b"}},
		"unknown cluster":    {valid("-destClusters", "typo"), program.Failure, []string{"kafka.cluster.servers.typo"}},
		"no security file":   {valid("-destClusters", "b", "-secureClusters", "b"), program.Failure, []string{"-secureConfig"}},
		"stopped while it waits for ZooKeeper": {
			valid("-destClusters", "b", "-maxNumWorkersPerRoute", "9"), program.OK, []string{"-maxNumWorkersPerRoute"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			var out strings.Builder
			require.Equal(t, row.code, RunManager(ctx, row.args, &out, &out), out.String())
			for _, text := range row.says {
				require.Contains(t, out.String(), text)
			}
		})
	}
}
