package connector_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/causeway-mirror/causeway/internal/route"
)

func TestIdleRouteIsDegradedWhenAClusterIsUnreachable(t *testing.T) {
	t.Parallel()
	for _, side := range []string{"source", "target"} {
		t.Run(side, func(t *testing.T) {
			t.Parallel()
			clusters := map[string]*kfake.Cluster{"source": fakeCluster(t, "a", "idle"), "target": fakeCluster(t, "b", "idle")}
			c, _, _ := startSameName(t, clusters["source"], clusters["target"], t.TempDir(), shortTimers)
			c.Add(route.Partition{Topic: "idle"})
			awaitCopied(t, c, route.Partition{Topic: "idle"})
			require.Empty(t, c.Status().Unreachable)

			clusters[side].Close()
			require.Eventually(t, func() bool {
				s := c.Status()
				return s.State == "degraded" && s.Unreachable == side
			}, 15*time.Second, 10*time.Millisecond)
		})
	}
}
