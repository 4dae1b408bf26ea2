package node

import (
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestOnlyAProcessOfTheSameDeploymentUsesAnotherPort(t *testing.T) {
	t.Parallel()
	open := func(name, target, listen string) (*Node, error) {
		f := config.Default()
		f.UseKafka()
		f.Route.Source.Name, f.Route.Source.Bootstrap = "a", []string{"127.0.0.1:1"}
		f.Route.Target.Name, f.Route.Target.Bootstrap = "b", []string{target}
		f.Route.Topics.Include, f.Coordination.Name, f.Server.Listen = []string{"orders"}, name, listen
		n, err := Open(t.Context(), Config{File: &f, AnyPort: true}, hclog.NewNullLogger())
		if err == nil {
			var running sync.WaitGroup
			t.Cleanup(running.Wait)
			running.Go(func() { _ = n.Run(t.Context()) })
		}
		return n, err
	}
	first, err := open("one", "127.0.0.1:2", "127.0.0.1:0")
	require.NoError(t, err)
	taken := strings.TrimPrefix(first.ListenURL(), "http://")

	second, err := open("one", "127.0.0.1:2", taken)
	require.NoError(t, err)
	require.NotEqual(t, first.ListenURL(), second.ListenURL())
	_, err = open("two", "127.0.0.1:2", taken)
	require.ErrorContains(t, err, "address already in use")
	_, err = open("one", "127.0.0.1:3", taken)
	require.ErrorContains(t, err, "address already in use")
}
