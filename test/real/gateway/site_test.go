package gateway_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/kafkad"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	st "github.com/causeway-mirror/causeway/test/kit/switchtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	eventsTopic   = "events"   // of the idempotent producers
	paymentsTopic = "payments" // of the transactional producers
	partitions    = 3
)

// cluster is a cluster with a direct client.
type cluster struct {
	*kafkatest.Cluster

	client *kgo.Client
	admin  *kadm.Client
}

// site has two clusters, a mirror, gateways and the applications.
type site struct {
	st.Deployment

	t               *testing.T
	active, standby *cluster
	generation      int
	bootstrap       string   // of the balancer
	apiFlags        []string // of every command
	apps            st.Applications
	running         []*st.Client
	acts            []act
	// Records that were acknowledged before failedAt can be lost. Groups can repeat records until recoveredAt.
	failedAt, recoveredAt time.Time
}

// openSite starts only the clusters.
func openSite(t *testing.T, source, target kafkatest.Options) *site {
	t.Helper()
	kafkatest.Require(t)
	dir := t.ArtifactDir()
	s := &site{t: t, Program: testkit.Program(t, "causeway"), Dir: dir, apps: st.Applications{Dir: dir}}
	s.startClusters(source, target)
	t.Cleanup(func() {
		s.apps.Close()
		processes, _ := os.ReadDir(dir) // the mirror, each gateway and each client library have a directory
		for _, p := range processes {
			testkit.KeepLog(t, p.Name(), (&kafkad.Process{Dir: filepath.Join(dir, p.Name())}).Log)
		}
		require.NoError(t, s.Close())
		t.Log(s.summary())
	})
	for _, find := range []func(context.Context, ...string) kadm.FindCoordinatorResponses{
		s.active.admin.FindGroupCoordinators, s.active.admin.FindTxnCoordinators,
	} {
		testkit.Await(s.t, func() error { return find(s.t.Context(), "any").Error() })
	}
	return s
}

// newSite starts a source with three brokers, a target with one, the mirror, and two gateways behind the balancer.
func newSite(t *testing.T) *site {
	t.Helper()
	s := openSite(t, clusterOptions(3), clusterOptions(1))
	for _, topic := range []string{eventsTopic, paymentsTopic} {
		s.active.CreateTopic(t, topic, partitions, nil)
		s.raiseLeaderEpochs(topic)
	}
	// The applications get higher producer IDs than the standby will have issued after the first switch.
	for _, b := range s.active.Brokers() {
		for range 200 {
			s.takeProducerID(b.ID())
		}
	}
	source, target := strings.Join(s.active.Bootstrap(), ","), s.standby.Bootstrap()[0]
	config := filepath.Join(t.TempDir(), "causeway.yaml") // the target's single replica is intended
	require.NoError(t, os.WriteFile(config, []byte("route: {topics: {replication_factor: 1}}\n"), 0o600))
	require.NoError(t, s.StartMirror(t.Context(), "--config", config,
		"--source", strings.Join(s.active.ProxyBootstrap(), ","), "--target", target,
		"--topics", eventsTopic+","+paymentsTopic+",.*-streams-.*", "--groups", ".*"))
	var err error
	s.bootstrap, err = s.StartBalanced(t.Context(), "--upstream", source, "--target-upstream", target)
	require.NoError(t, err)
	return s
}

func clusterOptions(brokers int) kafkatest.Options {
	return kafkatest.Options{Brokers: brokers, Proxy: true, Secure: true, LongSessions: true, Config: map[string]string{
		"group.initial.rebalance.delay.ms": "3000",                                          // Kafka's default
		"log.cleaner.backoff.ms":           "15000", "broker.heartbeat.interval.ms": "2000", // also the defaults, which need less CPU time
		// A busy machine must not cause an election.
		"replica.lag.time.max.ms": "60000", "controller.quorum.fetch.timeout.ms": "30000",
	}}
}

func (s *site) startClusters(source, target kafkatest.Options) {
	var (
		wg       sync.WaitGroup
		clusters [2]cluster
		errs     [2]error
	)
	for i, options := range []kafkatest.Options{source, target} {
		wg.Go(func() {
			clusters[i].Cluster, errs[i] = kafkatest.Open(s.t.Context(), options)
		})
	}
	wg.Wait()
	for i := range clusters {
		c := &clusters[i]
		if errs[i] == nil {
			s.t.Cleanup(func() {
				require.NoError(s.t, c.Close())
			})
			for _, b := range c.Brokers() {
				testkit.KeepLog(s.t, fmt.Sprintf("cluster-%d-%s", i, b.Name), b.Log)
			}
			c.client = c.Client(s.t)
			c.admin = kadm.NewClient(c.client)
		}
	}
	require.NoError(s.t, errors.Join(errs[:]...))
	s.active, s.standby = &clusters[0], &clusters[1]
}

// startSecureGateway returns the gateway's address and CA. Each cluster has another CA.
func (s *site) startSecureGateway(flags ...string) (bootstrap, caFile string) {
	authority := testkit.NewAuthority(s.t)
	cert, key := authority.Files(s.t, "gateway")
	flags = append(flags, "--tls-cert", cert, "--tls-key", key)
	for flag, c := range map[string]*cluster{"--upstream": s.active, "--target-upstream": s.standby} {
		file := filepath.Join(s.t.TempDir(), "client.properties")
		require.NoError(s.t, os.WriteFile(file, kafkad.Render(map[string]string{
			"security.protocol": "SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": c.Secure().CAFile,
		}), 0o600))
		flags = append(flags, flag, strings.Join(c.Secure().Bootstrap, ","), flag+"-config", file)
	}
	g, err := s.StartGateway(s.t.Context(), flags...)
	require.NoError(s.t, err)
	return g.Bootstrap, authority.File
}

func (s *site) newClient(library, kind, suffix string) *st.Client {
	c := &st.Client{
		Name: library + "-" + kind + suffix, Library: library, Kind: kind, Bootstrap: s.bootstrap,
		Topics: []string{eventsTopic, paymentsTopic}, Partitions: partitions,
		Rate: 2, FetchWait: 1500 * time.Millisecond, // all clients together would saturate a small machine
	}
	switch kind {
	case st.Idempotent, st.Streams:
		c.Topics = []string{eventsTopic}
	case st.Transactional:
		c.Topics, c.Rate = []string{paymentsTopic}, 3
	case st.Cooperative, st.KIP848:
		c.Members = 2
	}
	return c
}

// startApplications starts two franz-go producers and the clients that match the pattern, and waits until all of them work.
func (s *site) startApplications(pattern string) {
	secure, caFile := s.startSecureGateway()
	committing := s.newClient(st.Java4, st.KIP848, "-commits-lost")
	committing.CommitsLost = true
	committing.Members = 1 // the coordinator accepts that commit only while the group is empty
	all := []*st.Client{s.newClient(st.Java4, st.Manual, "-lagging"), committing}
	for library, more := range map[string][]string{
		st.Java3: {st.Streams}, st.Java4: {st.Streams, st.KIP848}, st.Librdkafka: {st.KIP848}, st.Franz: {st.KIP848}, st.Sarama: nil,
	} {
		for _, kind := range append(more, st.Idempotent, st.Transactional, st.Eager, st.Cooperative, st.Static, st.Manual) {
			all = append(all, s.newClient(library, kind, ""))
		}
		for _, kind := range []string{st.Idempotent, st.Eager} {
			c := s.newClient(library, kind, "-sasl")
			c.Bootstrap = secure
			c.CAFile = caFile
			c.User = s.active.Secure().User
			c.Password = s.active.Secure().Password
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *st.Client) int { return strings.Compare(a.Name, b.Name) })
	all = named(all, pattern+"|^franz-(idempotent|transactional)$")
	for _, c := range named(all, st.Streams) {
		s.active.CreateTopic(s.t, c.Name+"-output", 1, nil)
	}
	// The producers start after the first rebalances, so that only a switch can cause a repeated record.
	s.start(slices.DeleteFunc(slices.Clone(all), (*st.Client).Produces)...)
	s.awaitStableGroups()
	s.start(named(all, "idempotent|transactional")...)
	s.awaitProgress()
}

func (s *site) start(clients ...*st.Client) {
	for _, c := range clients {
		require.NoError(s.t, s.apps.Start(s.t.Context(), c))
	}
	s.running = append(s.running, clients...)
}

func (s *site) stop(clients ...*st.Client) {
	require.NoError(s.t, s.apps.Stop(s.t.Context(), clients...))
	s.ignore(clients)
}

// ignore excludes clients from the later waits.
func (s *site) ignore(clients []*st.Client) {
	s.running = slices.DeleteFunc(s.running, func(c *st.Client) bool { return slices.Contains(clients, c) })
}

// named returns the clients whose names contain a match of the pattern.
func named(clients []*st.Client, pattern string) []*st.Client {
	re := regexp.MustCompile(pattern)
	return slices.DeleteFunc(slices.Clone(clients), func(c *st.Client) bool { return !re.MatchString(c.Name) })
}

func (s *site) awaitProgress() {
	s.t.Helper()
	require.NoError(s.t, s.apps.AwaitProgress(s.t.Context(), s.running))
}

// awaitStableGroups waits until each group has exactly its running members on the active cluster.
func (s *site) awaitStableGroups() {
	s.t.Helper()
	groups := named(s.running, "eager|cooperative|static|kip848|streams")
	require.NoError(s.t, s.apps.Await(s.t.Context(), groups, s.checkStableGroup))
}

func (s *site) checkStableGroup(c *st.Client) error {
	ctx := s.t.Context()
	classic, err := s.active.admin.DescribeGroups(ctx, c.Name)
	state, members := classic[c.Name].State, len(classic[c.Name].Members)
	if c.Kind == st.KIP848 {
		var groups kadm.DescribedConsumerGroups
		groups, err = s.active.admin.DescribeConsumerGroups(ctx, c.Name)
		state, members = groups[c.Name].State, len(groups[c.Name].Members)
	}
	if err == nil && (state != "Stable" || members != max(1, c.Members)) {
		err = fmt.Errorf("the group is in state %q with %d members", state, members)
	}
	return err
}

// cli runs a command against the mirror's API. Its limit is above the timeout of a cutover.
func (s *site) cli(args ...string) harness.Result {
	line := slices.Concat([]string{"causeway"}, testkit.WithDetails(args), s.apiFlags)
	return harness.Command{Line: line, Env: []string{"CAUSEWAY_API=" + s.API}, Timeout: 2 * testkit.Timeout}.Run(s.t)
}

// command runs a command and decodes its output, which a failed cutover also has.
func (s *site) command(into any, args ...string) error {
	result := s.cli(append(args, "-o", "json")...)
	return errors.Join(result.Err(), json.Unmarshal([]byte(result.Stdout), into))
}

// raiseLeaderEpochs moves the leadership of each partition at least twice.
func (s *site) raiseLeaderEpochs(topic string) {
	admin := s.active.admin
	for round := range int32(3) {
		var assignments kadm.AlterPartitionAssignmentsReq
		for p := range int32(partitions) {
			assignments.Assign(topic, p, []int32{(p + round) % 3, (p + round + 1) % 3, (p + round + 2) % 3})
		}
		testkit.Await(s.t, func() error {
			_, errAssign := admin.AlterPartitionAssignments(s.t.Context(), assignments)
			_, errElect := admin.ElectLeaders(s.t.Context(), kadm.ElectPreferredReplica, nil)
			topics, err := admin.ListTopics(s.t.Context(), topic)
			for p := range int32(partitions) {
				if topics[topic].Partitions[p].Leader != (p+round)%3 {
					return errors.Join(errAssign, errElect, err, fmt.Errorf("partition %d has its old leader", p))
				}
			}
			return nil
		})
	}
}

// takeProducerID uses up the next producer ID of a broker of the active cluster.
func (s *site) takeProducerID(broker int) (id int64) {
	testkit.Await(s.t, func() error {
		resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(s.t.Context(), s.active.client.Broker(broker))
		if err != nil {
			return err
		}
		id = resp.ProducerID
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	return id
}
