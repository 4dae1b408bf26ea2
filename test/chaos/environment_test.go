package chaos_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkad"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

const (
	session    = 4 * time.Second // ZooKeeper session timeout; short, so that sessions expire quickly
	partitions = 4               // per topic
	memory     = 128             // memory limit of a worker in MiB
	group      = "chaos"         // Helix cluster name and offsets group

	recoveryTimeout = 2 * time.Minute  // time allowed from the last fault until the target has all records
	responseTimeout = 10 * time.Second // time allowed for an API response, in addition to any wait that was requested
)

// Each topic covers a different scenario.
const (
	plain          = "orders"
	transactional  = "payments" // written in transactions
	purged         = "clicks"   // records are deleted before they are copied
	recreatedTopic = "sessions" // deleted and recreated
)

// environment is the system under test: brokers, ZooKeeper, controllers, workers, and producers that write
// continuously.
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

// newEnvironment starts all components and returns when records are being mirrored.
func newEnvironment(t *testing.T, versions ...string) *environment {
	t.Helper()
	s := &environment{zookeeper: kafkatest.StartZooKeeper(t), feeds: map[string]*feed{}}
	for _, version := range versions {
		s.clusters = append(s.clusters, kafkatest.Start(t, kafkatest.Options{
			Version: version, Brokers: 3, Proxy: true, Heap: "256m", Config: map[string]string{"min.insync.replicas": "2"},
		}))
	}
	for i := range 2 {
		id := fmt.Sprintf("controller-%d", i+1)
		s.controllers = append(s.controllers, newActor(t, "controller", id, s.zookeeper.Addr(), func(zookeeper, listen string) string {
			return s.file(id, zookeeper, listen)
		}))
	}
	for i := range 3 {
		id := fmt.Sprintf("worker-%d", i+1)
		dir := filepath.Join(t.ArtifactDir(), id, "spill")
		if d := newDisk(t, dir); d != nil {
			s.disks = append(s.disks, d)
		}
		s.workers = append(s.workers, newActor(t, "worker", id, s.zookeeper.Addr(), func(zookeeper, listen string) string {
			return s.file(id, zookeeper, listen) + fmt.Sprintf(`worker:
  {id: %s, memory: %dMiB, commit_interval: 1s, spill: {dir: %q, max_bytes: 64MiB, overflow_timeout: 500ms}}
`, id, memory, dir)
		}))
	}
	for _, a := range s.actors() {
		require.NoError(t, a.Start())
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
		require.NoError(t, kafkad.Poll(t.Context(), time.Minute, func(ctx context.Context) error {
			return callAPI(ctx, http.MethodPost, s.controllers[0].base+"/topics", body, nil)
		}))
	}
	require.NoError(t, s.caughtUp(t.Context()))
	return s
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

// caughtUp waits until all records currently in the source have been mirrored and committed.
func (s *environment) caughtUp(ctx context.Context) error {
	deadline := time.Now().Add(recoveryTimeout)
	for topic := range s.feeds {
		if err := awaitNoLag(ctx, s.controllers[0], "topic="+topic, deadline); err != nil {
			var all json.RawMessage
			_ = callAPI(ctx, http.MethodGet, s.controllers[0].base+"/api/v1/partitions?limit=1000", "", &all) // best effort, only for the error message
			return fmt.Errorf("topic %s has not caught up: %w\n%s", topic, err, all)
		}
	}
	return nil
}

// awaitNoLag waits until a process reports no lag for the route and topic in query. Each request may use all the
// remaining time, because a new request waits for newer log end offsets. While the producers are running, short requests
// would all fail if the brokers need longer for a record than one request waits.
func awaitNoLag(ctx context.Context, of *actor, query string, deadline time.Time) error {
	return kafkad.Poll(ctx, time.Until(deadline)+responseTimeout, func(ctx context.Context) error {
		left := max(time.Until(deadline), responseTimeout)
		return sendRequest(ctx, http.MethodGet, fmt.Sprintf("%s/api/v1/wait?lag=0&timeout=%s&%s", of.base, left, query), "", nil)
	})
}

// callAPI is sendRequest with the time limit responseTimeout.
func callAPI(ctx context.Context, method, address, body string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	return sendRequest(ctx, method, address, body, into)
}

// sendRequest sends a request and decodes the JSON response into the argument "into", if that is not nil. Any status
// other than 2xx is an error.
func sendRequest(ctx context.Context, method, address, body string, into any) error {
	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return fmt.Errorf("create request: %w", err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return fmt.Errorf("send request: %w", err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return fmt.Errorf("read response: %w", err)
	}
	if resp.StatusCode/100 != 2 {
		return fmt.Errorf("%s %s: %d %s", method, address, resp.StatusCode, text)
	}
	if into == nil {
		return nil
	}
	if err := json.Unmarshal(text, into); err != nil {
		return fmt.Errorf("parse response from %s: %w", address, err)
	}
	return nil
}
