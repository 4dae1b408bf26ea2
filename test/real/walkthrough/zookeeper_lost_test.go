package walkthrough_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// lostSite follows "If ZooKeeper is lost with sjc1" in docs/guides/zookeeper.md. The mirror reaches sjc1 and ZooKeeper
// through proxies.
type lostSite struct {
	*twoSites

	zookeeper *kafkatest.ZooKeeper
	// controller and worker are the commands of the old deployment.
	controller, worker harness.Step
	processes          []*harness.Process
}

// newLostSite mirrors 100 records, and the offset 40 of the group.
func newLostSite(t *testing.T) *lostSite {
	t.Helper()
	s := &lostSite{zookeeper: kafkatest.SharedZooKeeper(t)}
	s.twoSites = newTwoSites(t, "guides/zookeeper.md", "orders",
		"zk1:2181", s.zookeeper.Proxy().Addr(), "new-mirror", kafkatest.Name(t, "new"),
		"zookeeper_site: independent, cluster: dr-mirror", "zookeeper_site: sjc1, cluster: "+kafkatest.Name(t, "old"), documentedServer, "")
	programs := s.Block("start")
	s.controller = programs[0].With("--listen " + s.address)
	s.worker = programs[1].With("--listen 127.0.0.1:0")

	s.sjc1.CreateTopic(t, s.topic, 1, nil)
	s.produce(t, s.sjc1, 100)
	s.sjc1.CommitOffset(t, s.group, s.topic, 40)
	s.processes = []*harness.Process{s.start("controller", s.controller), s.start("worker", s.worker)}
	s.api.AwaitCaughtUp(s.topic)
	kafkatest.NewSite(t, s.dca1.Bootstrap()).AwaitCommitted(s.group, s.topic, 0, 40)
	s.awaitRoute(hasStateOnSource)
	return s
}

func hasStateOnSource(r *status.Route) bool {
	return r.Healthy && r.Failover == status.NotReady && status.Has(r.Conditions, status.StateOnSource)
}

func (s *lostSite) stopMirror() {
	for _, p := range s.processes {
		p.Stop()
	}
}

// moveClients leaves 7 records and a later commit on sjc1, and continues on dca1.
func (s *lostSite) moveClients(t *testing.T) {
	t.Helper()
	s.produce(t, s.sjc1, 7)
	s.sjc1.CommitOffset(t, s.group, s.topic, 105)
	require.EqualValues(t, 40, s.committed(t, s.dca1))
	s.produce(t, s.dca1, 30)
	s.dca1.CommitOffset(t, s.group, s.topic, 110)
}

// requireClientsUnaffected checks that the repair has changed nothing on dca1.
func (s *lostSite) requireClientsUnaffected(t *testing.T) {
	t.Helper()
	require.EqualValues(t, 130, s.dca1.RecordCount(t, s.topic))
	require.EqualValues(t, 110, s.committed(t, s.dca1))
}

func TestZooKeeperReturnsWithItsSite(t *testing.T) {
	testkit.LongOnly(t)
	t.Parallel()
	s := newLostSite(t)
	links := []*kafkatest.Proxy{s.zookeeper.Proxy(), s.sjc1.Broker(0).Proxy()}
	for _, link := range links {
		link.Refuse()
	}
	failOver := s.Block("lost-failover")[0]
	refused := s.Try(failOver.With("--timeout 1s").Line)
	require.Error(t, refused.Err())
	require.Contains(t, refused.Stderr, api.CodeStateUnavailable)
	require.Contains(t, refused.Stderr, s.zookeeper.Proxy().Addr())

	// The sessions would otherwise stay until they expire. The guide's operator has that time.
	require.NoError(t, s.zookeeper.Proxy().Heal())
	s.awaitRoute(func(r *status.Route) bool { return !status.LacksState(r.Conditions) })
	s.stopMirror()
	s.moveClients(t)

	require.NoError(t, links[1].Heal())
	s.start("controller2", s.controller)
	s.awaitAPI("/api/v1/groups/"+s.group, "target_offset_wins")
	s.Run(failOver)
	s.start("worker2", s.worker)
	s.Run(
		command("causeway failback --export-stranded stranded.jsonl --accept stranded_records --yes"),
		command("causeway wait"),
	)
	require.Equal(t, 7, strings.Count(s.ReadFile("stranded.jsonl"), "\n"))
	require.EqualValues(t, 137, s.sjc1.RecordCount(t, s.topic))
	s.requireClientsUnaffected(t)
	s.awaitReady() // ZooKeeper is now at the site of the standby

	home := command("causeway promote --reverse --to sjc1")
	require.Contains(t, s.Run(home.With("--dry-run -o json")), status.StateOnTarget)
	s.Run(home.With("--yes"))
	s.awaitRoute(hasStateOnSource)
	require.EqualValues(t, 110+7, s.committed(t, s.sjc1))
}

func TestZooKeeperNeverReturns(t *testing.T) { //nolint:tparallel // each subtest runs a whole site
	testkit.LongOnly(t)
	t.Parallel()
	for name, scenario := range map[string]struct{ newEnsemble, replaced bool }{
		"kafka":              {},
		"kafka replaced":     {replaced: true},
		"zookeeper":          {newEnsemble: true},
		"zookeeper replaced": {newEnsemble: true, replaced: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newLostSite(t)
			s.stopMirror()
			s.zookeeper.Proxy().Refuse()
			s.moveClients(t)
			if scenario.replaced {
				s.sjc1.DeleteTopic(t, s.topic)
			}
			if scenario.newEnsemble {
				ensemble := `zookeeper: "` + s.zookeeper.Addr() + `", zookeeper_site: independent, cluster: new-mirror}`
				file := strings.Replace(s.Files["new.yaml"], "backend: kafka, name: new-mirror}", ensemble, 1)
				s.WriteFile("new.yaml", file+"   offsets: {group: new-mirror}\n") // indented as in the document
			}

			s.deleteOwnOffsets(t, s.dca1)
			s.start("new-controller", s.controller.Replace("causeway.yaml", "new.yaml"))
			s.start("new-worker", s.worker.Replace("causeway.yaml", "new.yaml"))
			rebuild := s.Block("lost-rebuild")
			if scenario.replaced {
				s.api.AwaitCaughtUp(s.topic)
			} else {
				s.awaitAPI("/api/v1/excluded-topics", s.topic)
				s.Run(rebuild...)
				require.Equal(t, 7, strings.Count(s.ReadFile("stranded.jsonl"), "\n"))
			}
			s.step("lost-verify")
			s.requireClientsUnaffected(t)
			s.awaitReady()
			s.Block("lost-failover") // TestZooKeeperReturnsWithItsSite runs it
			requireSectionRun(t, s.Document, "lost-")

			s.Run(command("causeway promote --reverse --to sjc1 --yes"))
			require.EqualValues(t, 110, s.committed(t, s.sjc1))
			require.EqualValues(t, 130, s.sjc1.RecordCount(t, s.topic))
		})
	}
}

// deleteOwnOffsets does the work of `kafka-consumer-groups.sh --delete-offsets` for the groups of the mirror.
func (s *lostSite) deleteOwnOffsets(t *testing.T, on *kafkatest.Cluster) {
	t.Helper()
	admin := kafkatest.NewSite(t, on.Bootstrap()).Admin
	groups, err := admin.ListGroups(t.Context())
	require.NoError(t, err)
	for _, group := range groups.Groups() {
		if strings.HasPrefix(group, lineage.GroupPrefix) {
			// Another test may delete its group at any time. If an offset remains, the new route halts.
			_, _ = admin.DeleteOffsets(t.Context(), group, map[string]map[int32]struct{}{s.topic: {0: {}}})
		}
	}
}
