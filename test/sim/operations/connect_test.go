package operations

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
)

func TestCutoversNameTheConnectorsThatUseTheClusterThatIsLeft(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		require.NoError(t, d.a.CreateTopic("etl-configs", 1, map[string]string{"cleanup.policy": "compact"}))
		addresses := map[string]string{"ignored": "${env:KAFKA}", "uses-b": d.b.address}
		for n := range 7 {
			addresses[fmt.Sprint("uses-a", n)] = d.a.address
		}
		for name, address := range addresses {
			value := fmt.Appendf(nil, `{"properties":{"%s.bootstrap.servers":%q,"password":"hunter2"}}`, name, address)
			d.a.Send(&kgo.Record{Topic: "etl-configs", Key: []byte("connector-" + name), Value: value})
		}
		flags := "--topics etl-configs" + d.config("route: {readiness: {ignore: ['application_state:ignored']}}")
		d.start(flags).run("wait")

		requireNamed := func(line, named, other string) {
			t.Helper()
			out := d.run(line)
			require.Contains(t, out, string(status.ConnectorUsesSource))
			require.Contains(t, out, named)
			for _, text := range []string{other, "ignored.bootstrap", "hunter2"} {
				require.NotContains(t, out, text)
			}
		}
		requireNamed("failover --dry-run", "uses-a6", "uses-b")
		requireNamed("promote --dry-run", "uses-a6", "uses-b")
		d.run("promote --reverse --yes", "wait")
		requireNamed("promote --to source --dry-run", "uses-b", "uses-a")

		d.run("promote --reverse --to source --yes", "wait")
		d.Stop()
		d.a.Close()
		d.start(flags)
		d.awaitExit(exitOK, "failover --to target --dry-run")
		requireNamed("failover --to target --dry-run", "uses-a6", "uses-b")
		requireNamed("failover --to target --yes", "uses-a6", "uses-b")
	})
}
