package chaos_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	session    = 4 * time.Second // ZooKeeper session timeout; short, so that sessions expire quickly
	partitions = 4               // per topic
	memory     = 128             // memory limit of a worker in MiB
	group      = "chaos"         // Helix cluster name and offsets group
)

// Each topic covers a different scenario.
const (
	plain          = "orders"
	transactional  = "payments" // written in transactions
	purged         = "clicks"   // records are deleted before they are copied
	recreatedTopic = "sessions" // deleted and recreated
)

// environment is the system on the ZooKeeper backend: brokers, ZooKeeper, controllers, workers, and producers that
// write continuously.
type environment struct {
	clusters    []*kafkatest.Cluster // source and target, or a single cluster that is both
	zookeeper   *kafkatest.ZooKeeper
	controllers []*actor
	workers     []*actor
	disks       []*disk // one per worker; empty if mounting is not allowed
	feeds       map[string]*feed
}

func (s *environment) source() *kafkatest.Cluster { return s.clusters[0] }
func (s *environment) target() *kafkatest.Cluster { return s.clusters[len(s.clusters)-1] }
func (s *environment) actors() []*actor {
	return append(append([]*actor{}, s.controllers...), s.workers...)
}

// newEnvironment starts all components, waits until records are being mirrored, and injects the faults that every run
// has. A short run has one cluster.
func newEnvironment(t *testing.T, duration time.Duration) system {
	t.Helper()
	versions := []string{kafkatest.Kafka4}
	if duration > time.Minute {
		versions = []string{kafkatest.Kafka3, kafkatest.Kafka4}
	}
	s := &environment{zookeeper: kafkatest.StartZooKeeper(t), feeds: map[string]*feed{}}
	for _, version := range versions {
		s.clusters = append(s.clusters, kafkatest.Start(t, kafkatest.Options{
			Version: version, Brokers: 3, Proxy: true, Heap: "256m", Config: map[string]string{"min.insync.replicas": "2"},
		}))
	}
	for i := range 2 {
		id := fmt.Sprintf("controller-%d", i+1)
		s.controllers = append(s.controllers, newActor(t, "causeway-controller", id, s.zookeeper.Addr(), func(zookeeper, listen string) string {
			return s.file(id, zookeeper, listen)
		}))
	}
	for i := range 3 {
		id := fmt.Sprintf("worker-%d", i+1)
		dir := filepath.Join(t.ArtifactDir(), id, "spill")
		if d := newDisk(t, dir); d != nil {
			s.disks = append(s.disks, d)
		}
		s.workers = append(s.workers, newActor(t, "causeway-worker", id, s.zookeeper.Addr(), func(zookeeper, listen string) string {
			return s.file(id, zookeeper, listen) + fmt.Sprintf(`worker:
  {id: %s, memory: %dMiB, commit_interval: 1s, spill: {dir: %q, max_bytes: 64MiB, overflow_timeout: 500ms}}
`, id, memory, dir)
		}))
	}
	for _, a := range s.actors() {
		a.Start()
	}
	topics := []string{plain, transactional, purged, recreatedTopic}
	if preservesOffsets() {
		topics = append(topics, refunds)
	}
	for _, topic := range topics {
		s.target().CreateTopic(t, topic+".copy", partitions, nil) // first, because the mirror creates it when it discovers the source topic
		s.source().CreateTopic(t, topic, partitions, nil)
		s.feeds[topic] = &feed{
			topic: topic, bootstrap: s.source().Bootstrap(), rate: feedRate(), txn: topic == transactional || topic == refunds, ledger: map[int32][]entry{},
			tiny: topic == plain || topic == transactional,
		}
		s.feeds[topic].start(t.Context())
		t.Cleanup(func() { _ = s.feeds[topic].end() }) // the producer has already stopped, unless the test failed
		body := fmt.Sprintf(`{"topic":%q,"numPartitions":%d}`, topic, partitions)
		s.controllers[0].api.Await(http.MethodPost, "/topics", body)
	}
	s.awaitCaughtUp()
	s.outlastSessions(t)
	return s
}

// outlastSessions injects faults that last longer than a session, because a short random schedule may have none. Either
// controller can be the leader. ZooKeeper's own outage is last, because no session expires while ZooKeeper is down.
func (s *environment) outlastSessions(t *testing.T) {
	t.Helper()
	const duration = session + time.Second
	require.NoError(t, play(t, []action{
		{subject: "worker-1", kind: paused, duration: duration},
		{subject: "worker-2", kind: blackholed, duration: duration},
		{subject: "controller-1", kind: paused, duration: duration},
		{subject: "controller-2", kind: refused, duration: duration},
		{subject: "zookeeper", kind: killed, duration: duration, at: duration},
	}, testkit.Timeout, s.inject))
}

func (s *environment) file(id, zookeeper, listen string) string {
	return fmt.Sprintf(`route:
  source: {name: src, bootstrap: [%s]}
  target: {name: dst, bootstrap: [%s]}
  topics: {rename: "{topic}.copy"}
  preserve_offsets: %t
coordination: {zookeeper: "%s", cluster: %s, session_timeout: %s}
offsets: {group: %s}
controller: {id: %s, lag_interval: 1s, validate_interval: 1s, rebalance: {settle_time: 5s, min_interval: 1s}}
server: {listen: %q}
`, strings.Join(s.source().ProxyBootstrap(), ", "), strings.Join(s.target().ProxyBootstrap(), ", "),
		preservesOffsets(), zookeeper, group, session, group, id, listen)
}

// awaitCaughtUp waits until all records currently in the source have been mirrored and committed.
func (s *environment) awaitCaughtUp() {
	for topic := range s.feeds {
		s.controllers[0].awaitNoLag("topic=" + topic)
	}
}

func (s *environment) subjects() []subject {
	return allSubjects(len(s.clusters), len(s.workers), len(s.disks))
}

func (s *environment) finish(t *testing.T) {
	t.Helper()
	for _, c := range s.clusters {
		require.NoError(t, inSync(t.Context(), c))
	}
	s.awaitCaughtUp()
	for topic := range s.feeds {
		s.source().AwaitGrowth(t, topic) // the recovered system must also copy new records
	}
	for _, f := range s.feeds {
		require.NoError(t, f.end())
	}
	s.awaitCaughtUp()
	online := fmt.Sprintf(`"numOnlineTopicPartitions":%d`, len(s.feeds)*partitions)
	s.controllers[1].api.AwaitBody("/validation", http.StatusOK, online)
	for _, a := range s.actors() {
		a.sample()
	}

	s.verify(t)
	if preservesOffsets() {
		s.verifyOffsets(t)
	}
	for _, a := range s.actors() {
		a.Stop()
	}
}
