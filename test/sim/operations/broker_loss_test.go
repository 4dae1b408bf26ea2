package operations

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/testbed"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newThreeBrokers starts a cluster with three brokers. Its address lists all of them.
func (d *deployment) newThreeBrokers(combinedQuorum bool) (*cluster, *brokers.Cluster) {
	d.t.Helper()
	addresses := [brokers.Count]string{d.bed.FreeAddress(), d.bed.FreeAddress(), d.bed.FreeAddress()}
	front, fake := d.bed.StartThreeBrokers(testbed.ThreeBrokers{
		Host: addresses[0], Addresses: addresses, CombinedQuorum: combinedQuorum, LeaderEpochs: true,
	})
	site := d.bed.Connect(addresses[:]...)
	return &cluster{Cluster: fake, Site: site, t: d.t, address: strings.Join(addresses[:], ",")}, front
}

// brokerFault is a way to lose the brokers of one side of a route.
type brokerFault struct {
	lose           func(*brokers.Cluster, int32)
	onTarget       bool
	combinedQuorum bool
}

// brokerLoss is a route between two clusters of three brokers, with two processes.
type brokerLoss struct {
	*deployment

	faulty    *brokers.Cluster
	processes []*process
}

func newBrokerLoss(d *deployment, fault brokerFault) *brokerLoss {
	d.t.Helper()
	var source, target *brokers.Cluster
	d.a, source = d.newThreeBrokers(fault.combinedQuorum)
	d.b, target = d.newThreeBrokers(fault.combinedQuorum)
	loss := &brokerLoss{deployment: d, faulty: source}
	if fault.onTarget {
		loss.faulty = target
	}
	require.NoError(d.t, d.a.CreateTopic("orders", brokers.Count, nil))
	for _, id := range []string{"first", "second"} {
		loss.processes = append(loss.processes, d.start("--topics orders --id "+id))
		d.awaitProbe("/readyz")
	}
	testkit.AwaitTrue(d.t, func() bool {
		good, _ := loss.step()
		return good
	})
	return loss
}

// step lets a second pass under load. It returns whether all processes call the route healthy and ready, and their errors.
func (l *brokerLoss) step() (good bool, errs []status.Condition) {
	l.t.Helper()
	for partition := range int32(brokers.Count) {
		l.a.Send(&kgo.Record{Topic: "orders", Partition: partition})
	}
	testkit.Sleep(l.t.Context(), time.Second)

	good = true
	for _, p := range l.processes {
		var verdict struct{ Route status.Route }
		require.NoError(l.t, json.Unmarshal([]byte(p.get("/api/v1/status").Body), &verdict))
		good = good && verdict.Route.Healthy && verdict.Route.Failover == status.Ready
		for _, c := range verdict.Route.Conditions {
			if c.Severity == status.Error {
				errs = append(errs, c)
			}
		}
	}
	return good, errs
}

// The brokers take turns, so each role is lost once: the first bootstrap address, the controller, the leader of the state
// topic, and the coordinator of the mirror's group. The faults together last longer than the grace period.
func TestLossOfOneBrokerIsNoError(t *testing.T) {
	// The clients need some seconds to find the new leaders, but must not wait for the timeouts of their requests.
	const recovery = brokers.SessionTimeout + 15*time.Second
	simulateEach(t, map[string]brokerFault{
		"source killed": {lose: (*brokers.Cluster).Kill},
		"source frozen": {lose: (*brokers.Cluster).Freeze},
		"target killed": {lose: (*brokers.Cluster).Kill, onTarget: true},
		"target frozen": {lose: (*brokers.Cluster).Freeze, onTarget: true},
	}, func(t *testing.T, d *deployment, fault brokerFault) {
		loss := newBrokerLoss(d, fault)
		for broker := range int32(brokers.Count) {
			lost := time.Now()
			fault.lose(loss.faulty, broker)
			for time.Since(lost) < testkit.Size(recovery+7*time.Second, 10*time.Minute) {
				good, errs := loss.step()
				require.Empty(t, errs, "%v after the loss of broker %d", time.Since(lost), broker)
				if !good && time.Since(lost) > recovery {
					t.Fatalf("%v after the loss of broker %d: %s", time.Since(lost), broker, d.try("status"))
				}
			}
			loss.faulty.Restore(broker)
			loss.step()
		}
		d.run("wait")
		d.requireEqual("orders")
	})
}

func TestProcessStartsWhileTheFirstBootstrapAddressIsFrozen(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		var source, target *brokers.Cluster
		d.a, source = d.newThreeBrokers(false)
		d.b, target = d.newThreeBrokers(false)
		require.NoError(t, d.a.CreateTopic("orders", brokers.Count, nil))
		loss := &brokerLoss{deployment: d}
		first := d.start("--topics orders")
		first.run("wait")
		first.Stop()
		source.Freeze(0)
		target.Freeze(0)
		testkit.Sleep(t.Context(), 2*brokers.SessionTimeout)

		loss.processes = []*process{d.start("--topics orders")}
		started := time.Now()
		testkit.AwaitTrue(t, func() bool {
			good, errs := loss.step()
			require.Empty(t, errs, "%v after the start", time.Since(started))
			return good
		})
		t.Logf("healthy and ready after %v", time.Since(started))
	})
}

func TestLossOfTwoBrokersBecomesAnErrorInTime(t *testing.T) {
	// Prometheus needs up to 45 seconds more, and must page within two minutes.
	const limit = 75 * time.Second
	simulateEach(t, map[string]brokerFault{
		"source killed":                  {lose: (*brokers.Cluster).Kill},
		"source frozen, with its quorum": {lose: (*brokers.Cluster).Freeze, combinedQuorum: true},
		"target frozen":                  {lose: (*brokers.Cluster).Freeze, onTarget: true},
		"target killed, with its quorum": {lose: (*brokers.Cluster).Kill, onTarget: true, combinedQuorum: true},
	}, func(t *testing.T, d *deployment, fault brokerFault) {
		loss := newBrokerLoss(d, fault)
		lost := time.Now()
		fault.lose(loss.faulty, 0)
		fault.lose(loss.faulty, 1)
		for time.Since(lost) < limit+30*time.Second {
			_, errs := loss.step()
			if time.Since(lost) > limit {
				require.NotEmpty(t, errs, "after %v", time.Since(lost))
			}
		}

		loss.faulty.Restore(0)
		loss.faulty.Restore(1)
		d.awaitProbe("/readyz")
	})
}
