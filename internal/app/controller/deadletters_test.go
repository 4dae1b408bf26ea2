package controller

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/loops"
)

// If the reverse route does not know the producer ID of replayed records, it copies them back to their source.
func TestDeadLettersAreNotReplayedIfTheProducerIDCannotBeClaimed(t *testing.T) {
	t.Parallel()
	k, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "orders.dead-letter"))
	require.NoError(t, err)
	t.Cleanup(k.Close)
	f := config.Default()
	f.Route.Target.Bootstrap = k.ListenAddrs()
	s := settings{route: f.RouteName(), target: endpoint{cluster: f.Route.Target}, deadLetter: f.Route.DeadLetter.Topic}
	retry := func() error {
		office := newDeadLetterStore(&s, nil, hclog.NewNullLogger())
		office.mirrored = func(string) error { return nil }
		_, err := office.RetryDeadLetters(t.Context(), "orders")
		return err
	}
	err = retry()
	require.NoError(t, err)
	cl, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...))
	require.NoError(t, err)
	defer cl.Close()
	require.NoError(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders.dead-letter"}).FirstErr())
	s.dropsLoops = true
	err = retry()
	require.ErrorContains(t, err, loops.ErrUnannounced.Error())
}
