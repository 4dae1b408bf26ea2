package lifecycle

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// The addresses of the load balancers for the API and for the gateways.
const (
	apiService     = "127.0.0.1:8079"
	gatewayService = "127.0.2.100"
	bootstrapPort  = "9092"
	maxGateways    = 3
)

// gateway is a `causeway gateway` that follows the route.
type gateway struct {
	process

	stateful bool                            // it has --state
	links    map[string]simulation.LinkState // to "api" and to the clusters; they outlast a restart
	// abandoned is true if the operator has accepted that the gateway does not respond. It ends when the mirror has settled.
	abandoned bool
	// removed is true if a cutover that ended early has said that the gateway stays removed. It ends with the faults.
	removed bool
	// canRestore is true if the gateway still has the directive that was lost with the standby.
	canRestore bool
}

// gatewayAddress has a port for each gateway, because all have the same host name, and the port is the rest of the ID.
func gatewayAddress(i int) string { return fmt.Sprintf("127.0.2.%d:%d", i+1, 9001+i) }

func (g *gateway) port() string {
	_, port, _ := net.SplitHostPort(g.address)
	return port
}

// wiretap observes and disturbs the connections of the gateways.
type wiretap struct {
	// The responses to Produce requests are lost before or after they have passed the gateway.
	loseAtBroker, loseAtClient atomic.Bool
	trigger                    atomic.Pointer[trigger]
	clients                    atomic.Pointer[runningClients]
	phase                      atomic.Value // of the latest directive that had one

	mu     sync.Mutex
	writes []forwardedWrite // in the order in which they were sent, until the oracle has checked them
}

// forwardedWrite is a request that a gateway has sent to a cluster, and that stores records or committed offsets.
type forwardedWrite struct {
	gateway *gateway
	cluster string
	key     kmsg.Key
	at      time.Time
}

// trigger closes a channel just before a gateway receives a matching directive, or when a process logs a matching line.
type trigger struct {
	start   *regexp.Regexp
	reached chan struct{}
}

// addGateway starts another gateway.
func (w *world) addGateway(stateful bool) {
	if i := len(w.gateways); w.has("gateway") && i < maxGateways {
		g := &gateway{id: fmt.Sprint("w", i), address: gatewayAddress(i), stateful: stateful, links: map[string]simulation.LinkState{}}
		w.gateways, w.mayWait = append(w.gateways, g), true
		w.disturbClients()
		w.launchGateway(g)
	}
}

func (w *world) launchGateway(g *gateway) {
	g.host = w.unique(g.id + "-")
	g.frozen = false
	w.mayWait = w.mayWait || !g.stateful
	host := w.net.Host(g.host)
	host.Dial = w.gatewayDialer(g)
	g.Process = w.startProcess(host, w.gatewayArgs(g)...)
	g.stop = g.Terminate
	w.applyLinks(g)
}

// apiHost is the host from which a gateway connects to the API, so that one fault covers all processes of the mirror.
func (g *gateway) apiHost() string { return g.host + "-api" }

func (w *world) applyLinks(g *gateway) {
	all := simulation.Up
	if g.stop == nil {
		all = simulation.Refused
	} else if g.frozen {
		all = simulation.Hanging
	}
	w.net.Set(g.host, "*", all)
	w.net.Set(g.apiHost(), "*", max(all, g.links["api"]))
	for _, s := range w.sites {
		w.net.Set(g.host, s.name, g.links[s.name])
	}
}

func (w *world) apiAddresses() (all []string) {
	for _, p := range w.processes {
		all = append(all, p.address)
	}
	return all
}

func (w *world) gatewayDialer(g *gateway) func(context.Context, string, string) (net.Conn, error) {
	host := g.host
	apiHost := g.apiHost()
	processes := w.apiAddresses()
	var turn atomic.Int32
	return func(_ context.Context, _, address string) (net.Conn, error) {
		if address == apiService {
			return w.net.Dial(apiHost, w.net.Balance(processes, int(turn.Add(1))), w.tap.watchDirectives)
		} else if slices.Contains(processes, address) {
			return w.net.Dial(apiHost, address, w.tap.watchDirectives)
		}
		return w.net.Dial(host, address, func(c *simulation.Conn) {
			watchRequests(c, &w.tap.loseAtBroker, func(key kmsg.Key) {
				if key == kmsg.Produce || key == kmsg.OffsetCommit {
					w.tap.mu.Lock()
					defer w.tap.mu.Unlock()
					w.tap.writes = append(w.tap.writes, forwardedWrite{g, c.Peer().Host(), key, time.Now()})
				}
			})
		})
	}
}

// clientDialer is the load balancer of the gateways. A client prefers one gateway, unless the scenario has "round-robin".
func (w *world) clientDialer(name string) func(context.Context, string, string) (net.Conn, error) {
	turn, step := new(atomic.Int32), int32(0)
	turn.Store(int32(slices.Index(clientNames, name)))
	if w.has("round-robin") {
		step = 1
	}
	return func(_ context.Context, _, address string) (net.Conn, error) {
		host, port, _ := net.SplitHostPort(address)
		if host != gatewayService {
			w.clients.fail("broker-address-leaked", "%s has connected to %s", name, address)
		}
		var backends []string
		for i := range maxGateways {
			backend := gatewayAddress(i)
			ip, _, _ := net.SplitHostPort(backend)
			if port != bootstrapPort {
				backend = net.JoinHostPort(ip, port)
			}
			backends = append(backends, backend)
		}
		return w.net.Dial(clientPrefix, w.net.Balance(backends, int(turn.Add(step))), func(c *simulation.Conn) {
			if name != transactionalClient { // its open transaction would prevent the switch that the retries are to cross
				watchRequests(c, &w.tap.loseAtClient, func(kmsg.Key) {})
			}
		})
	}
}

// watchRequests reports each Kafka request of a connection. While lose is set, a Produce response breaks the connection.
func watchRequests(c *simulation.Conn, lose *atomic.Bool, sent func(kmsg.Key)) {
	var unparsed []byte
	var produced atomic.Bool
	c.Peer().BeforeWrite = func([]byte) bool { return !produced.Load() || !lose.Load() }
	c.AfterWrite = func(b []byte) {
		for unparsed = append(unparsed, b...); len(unparsed) >= 4; {
			size := 4 + int(binary.BigEndian.Uint32(unparsed))
			if len(unparsed) < size {
				return
			}
			key := kmsg.Key(binary.BigEndian.Uint16(unparsed[4:]))
			produced.Store(key == kmsg.Produce)
			sent(key)
			unparsed = unparsed[size:]
		}
	}
}

func (tap *wiretap) checkTrigger(text []byte) {
	if t := tap.trigger.Load(); t != nil && t.start.Match(text) && tap.trigger.CompareAndSwap(t, nil) {
		close(t.reached)
	}
}

func (tap *wiretap) watchDirectives(c *simulation.Conn) {
	c.Peer().BeforeWrite = func(b []byte) bool {
		tap.checkTrigger(b)
		if phase := string(anyPhase.Find(b)); phase != "" && tap.phase.Swap(phase) != phase {
			tap.clients.Load().burst()
		}
		time.Sleep(latency)
		return true
	}
}

// killGateway cuts a gateway off before it is stopped, and so it cannot end its registration.
func (w *world) killGateway(g *gateway, restart bool) {
	if stop := g.stop; stop != nil {
		g.stop = nil
		w.applyLinks(g)
		w.endGateway(g, stop, restart)
	}
}

// stopGateway sends SIGTERM.
func (w *world) stopGateway(g *gateway, restart bool) {
	if g.stop != nil && !g.frozen {
		w.endGateway(g, g.stop, restart)
	}
}

func (w *world) endGateway(g *gateway, stop func(), restart bool) {
	stop()
	w.memberSeen = false
	w.disturbClients()
	select {
	case <-g.Exited(): // two instances must not share the state directory
	case <-time.After(commandTimeout):
		w.violate(5, "gateway-does-not-stop", nil, "%s still runs %v after SIGTERM", g.id, commandTimeout)
	}
	g.stop = nil
	w.applyLinks(g)
	g.canRestore = g.canRestore && g.stateful
	w.restartClientsIfGenerationLost()
	if restart {
		w.launchGateway(g)
	} else {
		w.addFault("gateway-down", func() { w.launchGateway(g) })
	}
}

// loseGatewayState notes that the stored directive may have been lost with the standby.
func (w *world) loseGatewayState() {
	if w.clients == nil || w.stateLost {
		return
	}
	w.stateLost = true
	for _, g := range w.gateways {
		g.canRestore = g.stateful || g.stop != nil
	}
	w.restartClientsIfGenerationLost()
}

// restartClientsIfGenerationLost follows "Replace a cluster" in operations.md. If neither the state on b nor a gateway has
// the directive, the gateways start again in generation 0, and the leader epochs of the clients are invalid.
func (w *world) restartClientsIfGenerationLost() {
	restorable := slices.ContainsFunc(w.gateways, func(g *gateway) bool { return g.canRestore })
	if w.clients == nil || !w.switched || !w.stateLost || restorable || w.topics[0].active != w.sites[0] {
		return
	}
	w.switched = false
	w.restartClients()
}

// createMissingTopics follows the remedy of topic_not_moved after a failover. Until then, the producers get errors.
func (w *world) createMissingTopics() {
	if len(w.uncreated) == 0 {
		return
	}
	for _, t := range w.uncreated {
		w.create(t, t.active)
	}
	w.uncreated = slices.DeleteFunc(w.uncreated, func(t *topic) bool { return t.on[t.active].exists() })
	if len(w.uncreated) == 0 {
		w.restartClients()
	}
	w.clients.locked(func() { delete(w.clients.failures, "producer-error") })
}

func (w *world) restartClients() {
	w.logf("the running clients are restarted")
	w.disturbClients()
	w.mayRepeat[assignedClient] = unsettled // it starts at the log start offset
	w.clients.restart()
}

func (w *world) freezeGateway(g *gateway) {
	g.frozen = true
	w.applyLinks(g)
	w.addFault("gateway-frozen", func() {
		g.frozen = false
		w.applyLinks(g)
	})
}

// cutGateway breaks the link to "api", or to the cluster that is "active" or "standby" for the running clients.
func (w *world) cutGateway(g *gateway, role string, state simulation.LinkState) {
	peer := map[string]string{"api": "api", "active": w.topics[0].active.name, "standby": w.topics[0].active.other.name}[role]
	g.links[peer] = state
	w.applyLinks(g)
	w.addFault("gateway-link-"+peer, func() {
		delete(g.links, peer)
		w.applyLinks(g)
	})
}

func (w *world) loseResponses(atClient bool) {
	lose := &w.tap.loseAtBroker
	if atClient {
		lose = &w.tap.loseAtClient
	}
	lose.Store(true)
	w.addFault("lost-responses", func() { lose.Store(false) })
}
