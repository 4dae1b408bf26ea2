package lifecycle

// This file has the clusters of three brokers, their faults, and property 17.

import (
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/brokers"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// brokerOptions need each other in this order.
var brokerOptions = []option{
	{"three-brokers", 25},
	{"combined-quorum", 50}, // the loss of two brokers is also the loss of the KRaft quorum
}

const (
	// watchTime is how long the operator watches the status after the loss of brokers.
	watchTime = 90 * time.Second
	// failoverTime limits the command `failover` if the source is partly lost.
	failoverTime = 15 * time.Second
)

// brokerActions have no weight, because only withBrokers chooses them.
func brokerActions() []action {
	var (
		topics = []string{"t1", "t1", "t2"}
		either = []string{"active", "standby"}
		then   = []string{"continue", "watch"}
		// The mirror's own groups and its state topic are on any of the brokers.
		victims = []string{"coordinator", "coordinator", "leader", "b0", "b1", "b2"}
	)
	return []action{
		{"lose-broker", fault, 0, [][]string{topics, either, then, {"kill", "freeze", "stop"}, victims}, func(w *world, a arguments) {
			w.loseBrokers(a, 1)
		}},
		{"lose-two-brokers", fault, 0, [][]string{topics, either, then, {"kill", "freeze"}, victims}, func(w *world, a arguments) {
			w.loseBrokers(a, 2)
		}},
		{"roll-brokers", fault, 0, [][]string{topics, either, then}, func(w *world, a arguments) { w.rollBrokers(a) }},
	}
}

// withBrokers gives the clusters of some scenarios three brokers, and adds their faults. It has its own random numbers, so
// it does not change the other steps of a seed.
func withBrokers(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 13)), scenario: s}
	if !g.chance(brokerOptions[0].percent) && !*threeBrokers {
		return s
	}
	g.require("three-brokers")
	g.choose(brokerOptions[1:])
	g.focus = g.busiestTopic()

	g.steps = nil
	partlyLost := false
	for i, st := range s.steps {
		interrupted := slices.ContainsFunc(s.steps[max(0, i-2):i], step.postpones)
		switch {
		case st[0] == "outage" && g.chance(50):
			g.add("lose-two-brokers", st[1], st[2], "continue")
			partlyLost = true
			continue
		case st[0] == "failover" && partlyLost: // the last broker still responds
			st = step{"failover", st[1], "accept"}
		case st[0] == "heal":
			partlyLost = false
		}
		moves := slices.Contains([]string{"promote", "reverse", "failover", "failback"}, st[0])
		if moves && !interrupted && g.chance(25) {
			g.interruptWithBrokerFault(st[0])
		}
		g.steps = append(g.steps, st)
	}

	for range 1 + g.IntN(2) {
		g.insert(func() {
			g.add(g.pick([]string{"lose-broker", "lose-broker", "lose-broker", "lose-two-brokers", "roll-brokers"}))
			if g.steps[len(g.steps)-1][3] == "watch" || g.chance(30) {
				g.add("heal")
			}
		})
	}
	return g.scenario
}

// interruptWithBrokerFault lets the next step, which is a cutover, lose a broker or restart all of them.
func (g *generator) interruptWithBrokerFault(kind string) {
	switch {
	case g.chance(40):
		g.add("during")
	case kind == "failback":
		g.add("at", "after-"+g.pick(failbackSteps), "1ms")
	case g.has("gateway") && kind != "failover":
		g.add("at")
	default:
		g.add("at", "after-"+g.pick(promoteSteps), "1ms")
	}
	g.add(g.pick([]string{"lose-broker", "lose-broker", "lose-broker", "roll-brokers"}), g.focus,
		g.pick([]string{"active", "active", "standby"}), "continue")
}

// bootstrap returns the addresses of all brokers.
func (s *site) bootstrap() []string {
	if s.brokers == nil {
		return []string{s.address}
	}
	addresses := s.brokerAddresses()
	return addresses[:]
}

func (s *site) bootstrapList() string { return strings.Join(s.bootstrap(), ",") }

func (s *site) brokerAddresses() [brokers.Count]string {
	host, _, _ := net.SplitHostPort(s.address)
	return [...]string{s.address, host + ":9093", host + ":9094"}
}

// startBrokers puts three brokers in front of an embedded cluster, and returns the listener for their connections to it.
func (e *embedded) startBrokers(n *simulation.Network, s *site) net.Listener {
	const backend = "127.0.0.1:1"
	listener := e.private.Listen(apps, backend)
	e.brokers = brokers.Start(brokers.Config{
		Network:         n,
		Host:            s.name,
		Addresses:       s.brokerAddresses(),
		Dial:            func() (net.Conn, error) { return e.private.Dial(apps, backend, func(*simulation.Conn) {}) },
		Elected:         e.startEpoch,
		DefaultReplicas: 3,
		CombinedQuorum:  s.combinedQuorum,
	})
	s.brokers = e.brokers
	return listener
}

// startEpoch is a clean leader election.
func (e *embedded) startEpoch(topic string, partition int32) {
	e.each(topic, func(p int32, l *partitionLog) {
		if p == partition {
			l.epochStarts = append(l.epochStarts, l.end)
			e.wakeFetches()
		}
	})
}

// victim returns the broker that the last argument of a step names.
func (w *world) victim(a arguments) int32 {
	s := a.site()
	switch {
	case a.is("coordinator") && w.clients != nil:
		return s.brokers.Coordinator(memberGroup)
	case a.is("coordinator"):
		return s.brokers.Coordinator(groups[0])
	case a.is("leader"):
		return max(0, s.brokers.Leader(w.nameOn(s, a.topic()), 0))
	}
	return int32(a.number(len(a.values) - 1))
}

// loseBrokers takes brokers down until the next heal. One broker of a cluster always remains.
func (w *world) loseBrokers(a arguments, count int) {
	s := a.site()
	if s.brokers == nil {
		return
	}
	watches := w.startWatch(a)

	first := w.victim(a)
	for _, broker := range []int32{first, (first + 1) % brokers.Count}[:count] {
		if len(s.lostBrokers) < brokers.Count-1 && !slices.Contains(s.lostBrokers, broker) {
			w.loseBroker(s, broker, a.values[3])
		}
	}

	switch {
	case !watches:
	case count == 1:
		w.checkRidesOut(a, "lost-broker", func() { w.watchForErrors(a, "lost-broker", watchTime) })
	default:
		w.checkNotWritable(s)
	}
}

func (w *world) loseBroker(s *site, broker int32, how string) {
	w.logf("%s loses broker %d", s.name, broker)
	map[string]func(int32){"kill": s.brokers.Kill, "freeze": s.brokers.Freeze, "stop": s.brokers.Stop}[how](broker)
	s.lostBrokers = append(s.lostBrokers, broker)
	w.noteBrokerFault(s)
	if len(s.lostBrokers) > 1 {
		s.down = true
		return
	}

	w.addFault("brokers-"+s.name, func() {
		for _, broker := range s.lostBrokers {
			s.brokers.Restore(broker)
		}
		if len(s.lostBrokers) > 1 {
			s.down = false
			w.crashMembers(s)
		}
		s.lostBrokers = nil
	})
}

// noteBrokerFault records what any lost broker can cause: it may be the coordinator of the mirror or the leader of its state.
func (w *world) noteBrokerFault(s *site) {
	w.noteUnreadable(s)
	w.cutOff = true
	w.commitsBlocked = true
	w.disturbClients()
}

// rollBrokers restarts one broker after the other, with a controlled shutdown.
func (w *world) rollBrokers(a arguments) {
	const downTime, upTime = 4 * time.Second, 3 * time.Second
	s := a.site()
	if s.brokers == nil || len(s.lostBrokers) > 0 {
		return
	}
	pause := time.Sleep
	roll := func() {
		s.unreadable = append(s.unreadable, &period{time.Now(), time.Now().Add(brokers.Count * (downTime + upTime))})
		w.disturbClients()
		for broker := range int32(brokers.Count) {
			s.brokers.Stop(broker)
			pause(downTime)
			s.brokers.Restore(broker)
			pause(upTime)
		}
	}
	if !w.startWatch(a) {
		roll()
		return
	}
	pause = func(duration time.Duration) { w.watchForErrors(a, "rolling-restart", duration) }
	w.checkRidesOut(a, "rolling-restart", roll)
}

// waitsForBrokers reports whether the operator gives up a rebuild, because it would create topics with fewer replicas.
func (w *world) waitsForBrokers(refused cutoverResult) bool {
	lacksBroker := func(s *site) bool { return len(s.lostBrokers) > 0 }
	return slices.Contains(refused.codes, "topic_settings_lost") && slices.ContainsFunc(w.sites[:], lacksBroker)
}

// expectMemberToOutlast handles a planned switch whose only fault is the loss of one broker within the command. The member's
// session outlasts that fault, so it is no excuse for a repeated record. The caller passes the command's result to end.
func (w *world) expectMemberToOutlast(kind string) (end func(cutoverResult)) {
	planned := kind == promote || kind == reverse
	applies := w.clients != nil && planned && len(w.faults) == 0 && w.postponed != nil && w.postponed[0] == "lose-broker"
	excused := w.mayRepeat[memberClient]
	return func(result cutoverResult) {
		if applies && result.done {
			w.mayRepeat[memberClient] = excused // checkSwitch then adds what the operator has accepted
		}
	}
}

// startWatch reports whether the step asks for the checks of property 17, and the route is healthy before the fault.
func (w *world) startWatch(a arguments) bool {
	if !a.is("watch") || w.racing || len(w.faults) > 0 || w.transaction != nil || w.offsets != nil || w.registryFails() {
		return false
	}
	healthy := w.settle().healthy
	w.settled = false
	w.steady = false
	for _, t := range w.topics {
		t.ready = false
	}
	return healthy && !w.moving()
}

// survivesOneBroker reports whether Kafka keeps all topics of a cluster writable without one broker.
func (w *world) survivesOneBroker(s *site) bool {
	fragile := func(t *topic) bool { return t.on[s].exists() && t.on[s].replicas < brokers.Count }
	return !slices.ContainsFunc(w.topics, fragile)
}

// checkRidesOut checks that the route is healthy after a fault that Kafka repairs. A record is on its way during the fault.
func (w *world) checkRidesOut(a arguments, name string, fault func()) {
	if t := a.topic(); t.replicated() {
		w.produce(t, t.active, 1)
		w.read(true)
	}
	fault()
	if !w.survivesOneBroker(a.site()) {
		return
	}
	status := w.settle()
	w.steady = false
	if !status.healthy {
		w.violate(17, "unhealthy-after-"+name+"/"+strings.Join(status.problems(), "+"), a.topic(), "%s", status)
	}
}

// watchForErrors reads the status for a while. A condition with the severity error would page somebody.
func (w *world) watchForErrors(a arguments, name string, duration time.Duration) {
	const interval = 2 * time.Second
	start := time.Now()
	for time.Since(start) < duration {
		time.Sleep(min(interval, duration-time.Since(start)))
		for _, direction := range []string{forward, backward} {
			for _, c := range w.conditions(direction) {
				if c.Severity == "error" && w.survivesOneBroker(a.site()) {
					w.violate(17, "error-during-"+name+"/"+c.Code, a.topic(), "after %v: %s", time.Since(start), c.Message)
				}
			}
		}
	}
}

// checkNotWritable checks that the status is not healthy while applications cannot write to their cluster.
func (w *world) checkNotWritable(s *site) {
	time.Sleep(watchTime)
	status := w.status()
	for _, t := range w.topics {
		if t.replicated() && t.active == s && status.healthy {
			w.violate(17, "healthy-but-not-writable", t, "%s has one broker of three: %s", s.name, status)
		}
	}
}

// checkFailoverTime checks that a failover does not wait for a source that has lost brokers.
func (w *world) checkFailoverTime(s selection, result cutoverResult) {
	partlyLost := slices.Equal(w.faults, []string{"brokers-" + s.topic.active.name})
	if partlyLost && !result.disturbed && s.topic.phase == mirroring && result.took > failoverTime {
		w.violate(17, fmt.Sprint("slow-failover/", len(s.topic.active.lostBrokers), "-lost"), s.topic,
			"the command has taken %v: %s", result.took, result.output)
	}
}

// checkCopyReplicas checks that a topic that the mirror has just created is as durable as its source.
func (w *world) checkCopyReplicas(t *topic, s *site) {
	configured := s == w.sites[1] && w.has("standby-replicas")
	source := t.on[s.other]
	if s.brokers != nil && !configured && source.exists() && t.on[s].replicas < source.replicas {
		w.violate(17, "copy-has-fewer-replicas", t, "%s has %d replicas, and %s has %d",
			s.other.name, source.replicas, s.name, t.on[s].replicas)
	}
}
