package controlplane

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/test/kfaketest"
)

// If the reverse route does not know the producer ID of replayed records, it copies them back to their source.
func TestDeadLettersAreNotReplayedIfTheProducerIDCannotBeClaimed(t *testing.T) {
	t.Parallel()
	k := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders", "orders.dead-letter"))
	f := config.Default()
	f.Route.Target.Bootstrap = k.ListenAddrs()
	target := clientsOf(t, cluster.RoleTarget, f.Route.Target)
	retry := func() error {
		_, err := newDeadLetterQueue(f.SectionRoute(), target).Replay(t.Context(), "orders", "orders.dead-letter")
		return err
	}
	err := retry()
	require.NoError(t, err)
	cl := kfaketest.NewClient(t, k)
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders.dead-letter"}).FirstErr())
	f.Route.Loops = config.LoopsDrop
	err = retry()
	require.ErrorContains(t, err, lineage.ErrUnannounced.Error())
}

func clientsOf(t *testing.T, role string, cfg cluster.Config) *clients.Set {
	t.Helper()
	set, err := clients.New(role, cfg, hclog.NewNullLogger())
	require.NoError(t, err)
	t.Cleanup(set.Close)
	return set
}
