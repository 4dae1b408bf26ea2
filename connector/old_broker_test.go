package connector_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestUnsupportedKafkaVersionIsNamedAsTheReason(t *testing.T) {
	t.Parallel()
	for side, old := range map[string]struct {
		versions *kversion.Versions
		want     error
	}{"source": {kversion.V0_10_0(), wire.ErrSourceTooOld}, "target": {kversion.V0_10_2(), wire.ErrTargetTooOld}} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			addrs := map[string][]string{}
			for _, name := range []string{"source", "target"} {
				opts := []kfake.Opt{kfake.NumBrokers(1), kfake.ClusterID(name), kfake.SeedTopics(1, "orders")}
				if name == side {
					opts = append(opts, kfake.MaxVersions(old.versions))
				}
				kc, err := kfake.NewCluster(opts...)
				require.NoError(t, err)
				t.Cleanup(kc.Close)
				addrs[name] = kc.ListenAddrs()
			}
			c, _ := start(t, addrs["source"], addrs["target"], t.TempDir(), nil)
			c.Assignment.Add(parts("orders", 1)...)
			testkit.AwaitTrue(t, func() bool {
				reason := c.Shown()[0].Reason
				return strings.HasPrefix(reason, side) && strings.Contains(reason, old.want.Error())
			})
		})
	}
}
