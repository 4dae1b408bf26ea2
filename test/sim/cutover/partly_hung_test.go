package cutover

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/kafka/embedded"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// failoverLimit is the time that a failover gives its source, and the time for its own work on the simulated clock.
const failoverLimit = 5*time.Second + 2*time.Second

func brokerHost(s *site, broker int) string { return fmt.Sprint(s.name, "-", broker) }

// withThreeBrokers replaces the cluster of a site. Each broker has its own host, and leads one partition of each topic.
func (w *world) withThreeBrokers(s *site) {
	w.t.Helper()
	s.fake.Close()
	addresses := []string{s.address, w.freeAddress(), w.freeAddress()}
	started := 0
	listen := func(string, string) (net.Listener, error) {
		started++
		return w.bed.Network.Listen(brokerHost(s, started-1), addresses[started-1]), nil
	}
	c, err := embedded.NewCluster(w.hostContext(s.name), kfake.ClusterID(s.name), kfake.NumBrokers(3), kfake.ListenFn(listen))
	require.NoError(w.t, err)
	w.t.Cleanup(c.Close)

	s.fake = c
	s.address = strings.Join(addresses, ", ")
	s.create = func(topic string, partitions int32) {
		require.NoError(w.t, c.CreateTopic(topic, partitions, nil))
		for p := range partitions {
			require.NoError(w.t, c.MoveTopicPartition(topic, p, p%3))
		}
	}
	s.Reconnect()
}

// disaster is a route with all kinds of sync, whose source is about to fail.
type disaster struct {
	*world

	from, to *site
	mirror   *process
	gateway  *scripted // nil without a gateway
	unread   []string  // the records that the group has not read
}

// disasterSetup is a variant of a disaster.
type disasterSetup struct {
	reverse bool // the route has moved to b, which has got another topic since
	gateway bool
	restart bool // the process starts again during the outage
}

func (w *world) beforeDisaster(setup disasterSetup) *disaster {
	w.t.Helper()
	d := &disaster{world: w, from: w.a, to: w.b}
	w.withThreeBrokers(w.a)
	w.withThreeBrokers(w.b)
	w.file = fmt.Sprintf(`route:
  source: {name: a, bootstrap: [%s]}
  target: {name: b, bootstrap: [%s]}
  topics: {include: [".*"], discover_interval: 5s}
  sync: {groups: {include: [%s]}, acls: {enabled: true}}
coordination: {backend: kafka}
worker: {memory: %s}
`, w.a.address, w.b.address, group, memory)
	w.a.create(orders, 3)
	d.unread = w.a.produce(orders, 5)[2:]
	w.a.consume(orders, 2)
	w.a.allowWrites("User:shop", orders)
	d.mirror = w.run()
	d.mirror.caughtUp()

	if setup.reverse {
		d.mirror.cutover(cutover.Promote, route.DefaultName, "--reverse", "--to", "b")
		d.from, d.to = w.b, w.a
		w.b.create(replies, 3)
		w.a.AwaitValues(replies, w.b.produce(replies, 1))
	}
	if setup.gateway {
		d.gateway = d.mirror.gateway("one")
	}
	testkit.Sleep(w.t.Context(), 10*time.Second) // a round of each sync
	return d
}

func writeACL(principal, topic string) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(topic).Allow(principal).AllowHosts("*").Operations(kadm.OpWrite).
		ResourcePatternType(kadm.ACLPatternLiteral)
}

func (s *site) allowWrites(principal, topic string) {
	s.t.Helper()
	_, err := s.Admin.CreateACLs(s.t.Context(), writeACL(principal, topic))
	require.NoError(s.t, err)
}

func (s *site) requireWriter(principal, topic string) {
	s.t.Helper()
	found, err := s.Admin.DescribeACLs(s.t.Context(), writeACL(principal, topic))
	require.NoError(s.t, err)
	require.NotEmpty(s.t, found[0].Described, "%s cannot write to %s on site %s", principal, topic, s.name)
}

// failOver runs the dry run and the command. Each must end within failoverLimit.
func (d *disaster) failOver() (plan cutover.Plan) {
	d.t.Helper()
	command := []string{"failover", "--to", d.to.name, "--accept", string(status.RiskSourceReachable), "--api", d.mirror.base}
	start := time.Now()
	d.causeway(append(command, "--dry-run")...).OK(d.t)
	dryRun := time.Since(start)

	start = time.Now()
	report := d.causeway(append(command, "--yes", "-o", "json")...).OK(d.t)
	took := time.Since(start)
	require.NoError(d.t, json.Unmarshal([]byte(report), &plan))
	d.t.Logf("the dry run took %s, and the command %s, of which the checks took %s", dryRun, took, plan.Started.Sub(start))
	require.Less(d.t, dryRun, failoverLimit)
	require.Less(d.t, took, failoverLimit, "%+v", plan.Steps)
	require.Less(d.t, plan.ClientsPausedSeconds, 1.0)

	d.to.requireWriter("User:shop", orders)
	require.Equal(d.t, d.unread, d.to.consume(orders, all))
	require.Equal(d.t, d.gateway != nil, len(plan.Gateways) > 0)
	return plan
}

func TestFailoverIsShortWithAnySubsetOfTheBrokersFrozen(t *testing.T) {
	setups := []disasterSetup{{}, {reverse: true, gateway: true}, {reverse: true, restart: true}, {gateway: true}}
	for subset := 1; subset < 1<<3; subset++ {
		for i, setup := range setups {
			if !testkit.Long() && i != subset%len(setups) {
				continue
			}
			t.Run(fmt.Sprintf("brokers %03b, %+v", subset, setup), func(t *testing.T) {
				simulate(t, func(t *testing.T, w *world) {
					d := w.beforeDisaster(setup)
					for broker := range 3 {
						if subset&(1<<broker) != 0 {
							w.bed.Network.Set(brokerHost(d.from, broker), "*", simulation.Hanging)
						}
					}
					if setup.restart {
						d.mirror.Kill()
						d.mirror = w.run()
						testkit.Sleep(t.Context(), time.Minute) // the session of the killed process expires
					}
					testkit.Sleep(t.Context(), 6*time.Second) // the periodic rounds now wait for the source

					plan := d.failOver()
					require.EqualValues(t, -1, plan.Totals.Missing, "a frozen broker leads a partition")
					require.Zero(t, plan.Totals.ExactGroups)
				})
			})
		}
	}
}

func TestFailoverIsShortIfTheSourceIgnoresOneKindOfRequest(t *testing.T) {
	keys := []kmsg.Key{
		kmsg.ListOffsets, kmsg.OffsetFetch, kmsg.DescribeConfigs, kmsg.DescribeACLs, kmsg.Fetch,
		kmsg.ListGroups, kmsg.DescribeGroups, kmsg.FindCoordinator, kmsg.OffsetForLeaderEpoch, kmsg.DescribeProducers,
		kmsg.Produce, kmsg.Heartbeat,
	}
	if !testkit.Long() {
		keys = keys[:5]
	}
	for i, key := range keys {
		for j, setup := range []disasterSetup{{}, {reverse: true, gateway: true}} {
			if !testkit.Long() && j != i%2 {
				continue
			}
			t.Run(fmt.Sprintf("%s, %+v", key.Name(), setup), func(t *testing.T) {
				simulate(t, func(t *testing.T, w *world) {
					d := w.beforeDisaster(setup)
					d.from.ignore(key)
					testkit.Sleep(t.Context(), 6*time.Second) // the periodic rounds now wait for the source
					d.failOver()
				})
			})
		}
	}
}

// ignore makes the brokers stop responding to the requests of one kind.
func (s *site) ignore(key kmsg.Key) {
	s.fake.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		s.fake.KeepControl()
		return nil, nil, true
	})
}

// The periodic rounds have not seen the last commit and the last ACL.
func TestDrillReadsTheGroupsAndTheACLsAgain(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		d := w.beforeDisaster(disasterSetup{})
		w.a.consume(orders, 1)
		w.a.allowWrites("User:new", orders)
		plan := d.mirror.cutover(cutover.Failover, route.DefaultName, "--accept", string(status.RiskSourceReachable))

		w.b.requireWriter("User:new", orders)
		require.Equal(t, d.unread[1:], w.b.consume(orders, all))
		require.Equal(t, 1, plan.Totals.ExactGroups)
		require.Zero(t, plan.Totals.Missing)
	})
}
