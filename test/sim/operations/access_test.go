package operations

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestSourceThatRevokesAllACLsIsNotLost(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a = d.newCluster(kfake.EnableSASL(), kfake.EnableACLs(),
			kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "mirror", "s3cret"))
		d.a.create("orders")
		client := d.a.Connect(kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()))
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
		acls := kadm.NewACLs().Allow("User:mirror").AllowHosts("*").Topics("*").Groups("*").Clusters().
			ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpAll)
		_, err := kadm.NewClient(client).CreateACLs(t.Context(), acls)
		require.NoError(t, err)

		d.useStateDir()
		flags := "--topics orders" + d.config("route: {source: {sasl: {mechanism: PLAIN, username: mirror, password: s3cret}}}")
		d.start(flags).run("wait")
		_, err = kadm.NewClient(client).DeleteACLs(t.Context(), acls)
		require.NoError(t, err)

		requireAlive := func() {
			testkit.Sleep(t.Context(), 2*time.Minute)
			shown := d.try("status").Stdout
			refusal := d.refused("failover --yes")
			require.Contains(t, shown, "grant this ACL")
			require.NotContains(t, shown, "--accept source_reachable")
			require.NotContains(t, shown, "unreachable")
			require.Contains(t, refusal, status.SourceReachable)
		}
		requireAlive()
		d.Stop()
		d.start(flags)
		requireAlive()
	})
}
