package cutover

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newSiteOfThree starts an embedded cluster with three brokers. See brokers.Config for combinedQuorum.
func (w *world) newSiteOfThree(name string, combinedQuorum bool) (*site, *brokers.Cluster) {
	w.t.Helper()
	addresses := [brokers.Count]string{w.freeAddress(), w.freeAddress(), w.freeAddress()}
	three, backend := w.bed.StartThreeBrokers(testbed.ThreeBrokers{Host: name, Addresses: addresses, CombinedQuorum: combinedQuorum})

	s := siteAt(w.t, name, addresses[0], kgo.Dialer(program.HostOf(w.hostContext(simulation.Apps)).Dial))
	s.address = strings.Join(addresses[:], ", ")
	s.fake = backend
	s.create = func(topic string, partitions int32) {
		require.NoError(w.t, backend.CreateTopic(topic, partitions, nil))
	}
	return s, three
}

func TestSourceWithOneOfThreeBrokersGetsAdviceThatWorks(t *testing.T) {
	for name, test := range map[string]struct {
		combinedQuorum bool
		lose           func(*brokers.Cluster, int32)
		want           status.Code
	}{
		"killed":                  {false, (*brokers.Cluster).Kill, status.SourceBelowMinISR},
		"frozen without a quorum": {true, (*brokers.Cluster).Freeze, status.SourceBrokerUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				var source *brokers.Cluster
				w.a, source = w.newSiteOfThree("a", test.combinedQuorum)
				w.a.create("orders", 3)
				w.a.produce("orders", 2)
				w.a.consume("orders", 1)
				w.discoverInterval = time.Minute
				m := w.run()
				m.caughtUp()
				m.awaitVerdict(m.Route, func(s *api.Status) bool { return s.Route.Failover != status.NotReady })

				coordinator := source.Coordinator(group)
				test.lose(source, coordinator)
				test.lose(source, (coordinator+1)%brokers.Count)
				testkit.Sleep(t.Context(), 4*time.Minute) // longer than the validity of the inventory

				verdict := m.awaitVerdict(m.Route, func(*api.Status) bool { return true }).Route
				require.Equal(t, test.want, verdict.Conditions[0].Code)
				require.Equal(t, status.Error, verdict.Conditions[0].Severity)
				require.Equal(t, status.ReadyWithLimits, verdict.Failover, "%+v", verdict.Conditions)
				require.Zero(t, m.count(events.RouteRecovered))

				const works = "causeway failover --to b --accept source_reachable"
				for _, line := range []string{"status", "failover --to b --dry-run", "failover --to b --yes", "promote --to b --dry-run"} {
					result := m.command(strings.Fields(line)...)
					output := result.Stdout + result.Stderr
					require.Contains(t, output, works, line)
					require.NotContains(t, output, "causeway promote", line)
				}
				forecast := m.begin(request{Kind: cutover.Promote, DryRun: true})
				require.Len(t, forecast.Groups, 1, "the group of a delayed topic is still synced")
				m.succeed(append(strings.Fields(works)[1:], "--yes")...)
			})
		})
	}
}
