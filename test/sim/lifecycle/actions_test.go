package lifecycle

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

type actor int

const (
	operator actor = iota
	application
	fault
)

// commonWeight is the weight of the actions that every scenario uses. A lower weight is the chance that a scenario uses one.
const commonWeight = 5

// action is something that an operator or an application does, or a fault. It does nothing if it does not apply.
type action struct {
	name   string
	actor  actor
	weight int
	params [][]string // the values of each argument; a repeated value is more likely
	do     func(w *world, args arguments)
}

// After routine actions, a route that was ready still owes a flawless cutover. A promote must also be flawless if a
// harmless fault interrupts it, because such a fault changes no record, offset or ACL.
var (
	routine = strings.Fields(`produce consume transact lag outage cut-leader wait verify during at promote reverse failover undo
		repeat register set-compatibility registry-outage`)
	harmless = strings.Fields("kill kill-leader restart fail")
)

// keepsACLs lists the actions of applications and the faults after which synced ACLs are still synced.
var keepsACLs = strings.Fields(`produce consume transact lag outage register delete-version set-compatibility registry-outage
	lose-broker lose-two-brokers roll-brokers`)

// canInterrupt reports whether the action can happen within a cutover command.
func (a *action) canInterrupt() bool {
	return a.actor != operator || slices.Contains([]string{"cancel", "pause", "restart"}, a.name)
}

// arguments are those of a step. The first is usually a topic or "all", and the second the cluster by its role for that topic.
type arguments struct {
	w      *world
	values []string
}

func (a arguments) topic() *topic {
	if a.values[0] == "all" {
		return a.w.topics[0]
	}
	return a.w.topics[a.number(0)-1]
}

func (a arguments) selection() selection { return a.topic().selection(a.values[0] == "all") }

func (a arguments) site() *site {
	if a.values[1] == "standby" {
		return a.topic().active.other
	}
	return a.topic().active
}

// number returns the digit at the end of an argument such as p0.
func (a arguments) number(i int) int {
	n, _ := strconv.Atoi(a.values[i][len(a.values[i])-1:])
	return n
}

func (a arguments) partition(i int) int32  { return int32(a.number(i)) }
func (a arguments) process(i int) *process { return a.w.processes[a.number(i)%len(a.w.processes)] }
func (a arguments) is(word string) bool    { return slices.Contains(a.values, word) }

func (a arguments) duration(i int) time.Duration {
	d, _ := time.ParseDuration(a.values[i]) // parseScenario has checked it
	return d
}

func (a arguments) link() simulation.LinkState {
	if a.is("hang") {
		return simulation.Hanging
	}
	return simulation.Refused
}

func actionNamed(name string) *action {
	for _, a := range actions() {
		if a.name == name {
			return &a
		}
	}
	return nil
}

func actions() []action {
	var (
		topics     = []string{"t1", "t1", "t2", "t2", "t3"}
		some       = []string{"all", "all", "t1", "t2"}
		active     = []string{"active"}
		standby    = []string{"standby"}
		either     = []string{"active", "standby"}
		mostly     = []string{"active", "active", "standby"}
		partitions = []string{"p0", "p0", "p1", "p2"}
		amounts    = []string{"x1", "x3", "x9"}
		accept     = []string{"careful", "accept"}
		links      = []string{"refuse", "hang"}
		processes  = []string{"m0", "m1", "m2"}
		operations = []string{"read", "write"}
	)
	with := func(params ...[]string) [][]string { return params }
	produce := func(w *world, a arguments) { w.produce(a.topic(), a.site(), a.number(2)) }
	consume := func(w *world, a arguments) { w.consume(a.topic(), a.site(), a.values[2], a.values[3], a.number(4)) }
	cutOver := func(kind string) func(*world, arguments) {
		return func(w *world, a arguments) { w.cutOver(kind, a.selection(), a.is("accept")) }
	}
	consumer := with(groups, []string{"all", "all", "p0", "p1"}, amounts)
	return slices.Concat(gatewayActions(), standbyActions(), variationActions(), journeyActions(), schemaActions(), brokerActions(), []action{
		{"promote", operator, 1, with(some, accept), cutOver(promote)},
		{"reverse", operator, 1, with(some, accept), cutOver(reverse)},
		{"failover", operator, 1, with(some, accept), cutOver(failover)},
		{"failback", operator, 1, with(some, accept), cutOver(failback)},
		{"rebuild", operator, 1, with(some, accept), cutOver(rebuild)},
		{"rebuild-copy", operator, 0, with(some, accept), cutOver(rebuildCopy)},
		{"undo", operator, 1, with(some, accept), cutOver(undo)},
		{"retire", operator, 1, with(some), cutOver(retire)},
		{"repeat", operator, 0, with([]string{"with-to", "with-to", "without-to"}), func(w *world, a arguments) {
			w.repeat(a.is("with-to"))
		}},
		{"accept-gaps", operator, 2, with(some), func(w *world, a arguments) { w.acceptGaps(a.selection()) }},
		{"cancel", operator, 1, nil, func(w *world, _ arguments) { w.cancelCutovers() }},
		{"pause", operator, 2, with(some), func(w *world, a arguments) { w.pause(a.selection(), true) }},
		{"resume", operator, 1, with(some), func(w *world, a arguments) { w.pause(a.selection(), false) }},
		{"remove", operator, 1, with(topics), func(w *world, a arguments) { w.removeTopic(a.topic()) }},
		{"add", operator, 1, with(topics), func(w *world, a arguments) { w.addTopic(a.topic()) }},
		{"reload", operator, 1, nil, func(w *world, _ arguments) { w.reload() }},
		{"restart", operator, 2, nil, func(w *world, _ arguments) { w.restart() }},
		{"rename-route", operator, 0, nil, func(w *world, _ arguments) { w.renameRoute() }},
		{"backup", operator, 1, nil, func(w *world, _ arguments) { w.backUp() }},
		{"restore", operator, 1, nil, func(w *world, _ arguments) { w.restore() }},
		{"sync-group", operator, 1, with(topics, groups), func(w *world, a arguments) { w.syncGroup(a.values[1]) }},
		{"repair", operator, 2, nil, func(w *world, _ arguments) { w.followRemedies() }},
		{"wait", operator, 3, nil, func(w *world, _ arguments) { w.checkWait() }},
		{"verify", operator, 2, with(topics), func(w *world, a arguments) { w.checkVerify(a.topic(), false) }},
		{"settle", operator, 3, nil, func(w *world, _ arguments) { w.settle() }},
		{"during", operator, 0, with([]string{"10ms", "30ms", "60ms", "1s", "2050ms", "2150ms", "2300ms", "3s"}), func(w *world, a arguments) {
			w.delay = a.duration(0)
		}},

		{"produce", application, commonWeight, with(topics, active, amounts), produce},
		{"consume", application, commonWeight, append(with(topics, active), consumer...), consume},
		{"produce-wrong", application, 2, with(topics, standby, amounts), produce},
		{"consume-wrong", application, 2, append(with(topics, standby), consumer...), consume},
		{"transact", application, 4, with(topics, []string{"commit", "commit", "abort", "open"}), func(w *world, a arguments) {
			w.transact(a.topic(), a.values[1])
		}},
		{"rewind", application, 1, with(topics, groups), func(w *world, a arguments) { w.rewind(a.topic(), a.values[1]) }},
		{"create", application, 4, with([]string{"t3"}, mostly), func(w *world, a arguments) { w.create(a.topic(), a.site()) }},
		{"grow", application, 3, with(topics, mostly), func(w *world, a arguments) { w.grow(a.topic(), a.site()) }},
		{"purge", application, 2, with(topics, either, amounts), func(w *world, a arguments) { w.purge(a.topic(), a.site(), a.number(2)) }},
		{"delete", application, 1, with(topics, either), func(w *world, a arguments) { w.deleteTopic(a.topic(), a.site()) }},
		{"recreate", application, 2, with(topics, either), func(w *world, a arguments) {
			if w.deleteTopic(a.topic(), a.site()) {
				w.create(a.topic(), a.site())
			}
		}},
		{"configure", application, 2, with(topics, either, amounts), func(w *world, a arguments) {
			w.setRetention(a.topic(), a.site(), strconv.Itoa((a.number(2)+1)*1_000_000_000))
		}},
		{"grant", application, 2, with(topics, mostly, principals, operations), func(w *world, a arguments) {
			w.grant(a.topic(), a.site(), a.values[2], a.values[3])
		}},
		{"revoke", application, 4, with(topics, mostly, principals, operations), func(w *world, a arguments) {
			w.revoke(a.topic(), a.site(), a.values[2], a.values[3])
		}},

		{"outage", fault, 2, with(topics, either, links), func(w *world, a arguments) { w.outage(a.site(), a.link()) }},
		{"cut", fault, 4, with(topics, either, links, []string{"all", "all", "m0", "m1", "m2"}), func(w *world, a arguments) {
			for _, p := range w.processes {
				if a.is("all") || p == a.process(3) {
					w.noteUnreadable(a.site())
					w.breakLink(p.host, a.site().name, a.link())
				}
			}
		}},
		{"kill", fault, 3, with(processes, []string{"restart", "stay-down"}), func(w *world, a arguments) { w.kill(a.process(0), a.is("restart")) }},
		{"freeze", fault, 3, with(processes), func(w *world, a arguments) { w.freeze(a.process(0)) }},
		{"offline", fault, 3, with(topics, either, partitions), func(w *world, a arguments) { w.takeOffline(a.topic(), a.site(), a.partition(2)) }},
		{"lose-newest", fault, 3, with(topics, either, []string{"x1", "x2"}), func(w *world, a arguments) { w.loseNewest(a.topic(), a.site(), a.number(2)) }},
		{"replace", fault, 1, with(topics, standby), func(w *world, a arguments) { w.replace(a.site()) }},
		{"compact", fault, 3, with([]string{"t1"}, either), func(w *world, a arguments) { w.compact(a.topic(), a.site()) }},
		{"lag", fault, 3, with(topics, []string{"4s", "4s", "18s"}), func(w *world, a arguments) { w.lag(a.topic(), a.duration(1)) }},
		{"fail", fault, 2, with(topics, either, slices.Sorted(maps.Keys(failingRequests))), func(w *world, a arguments) {
			w.failRequests(a.site(), a.values[2])
		}},
		{"cut-leader", fault, 0, with(links), func(w *world, a arguments) { w.cutLeader(a.link()) }},
		{"heal", fault, 2, nil, func(w *world, _ arguments) { w.heal() }},
	})
}

// gatewayActions have no weight, because only generateWithGateways chooses them.
func gatewayActions() []action {
	var (
		gateways = []string{"w0", "w1"}
		restarts = []string{"restart", "restart", "stay-down"}
		phases   = []string{"groups", "transactions", "all", "all", "all", "switch", "switch"}
		// The first delay is shorter than the latency, so the step happens before the directive arrives.
		delays = []string{"1ms", "1ms", "3ms", "6ms", "12ms", "25ms", "50ms", "100ms", "300ms"}
	)
	onGateway := func(do func(*world, *gateway, arguments)) func(*world, arguments) {
		return func(w *world, a arguments) {
			if len(w.gateways) > 0 {
				do(w, w.gateways[a.number(0)%len(w.gateways)], a)
			}
		}
	}
	return []action{
		{"at", operator, 0, [][]string{phases, delays}, func(w *world, a arguments) {
			w.phase = a.values[0]
			w.delay = a.duration(1)
		}},
		{"traffic", application, 0, [][]string{{"off", "on"}}, func(w *world, a arguments) {
			if w.clients != nil {
				w.clients.setIdle(a.is("off"))
			}
		}},
		{"add-gateway", fault, 0, [][]string{{"state", "stateless"}}, func(w *world, a arguments) { w.addGateway(a.is("state")) }},
		{"kill-gateway", fault, 0, [][]string{gateways, restarts}, onGateway(func(w *world, g *gateway, a arguments) { w.killGateway(g, a.is("restart")) })},
		{"stop-gateway", fault, 0, [][]string{gateways, restarts}, onGateway(func(w *world, g *gateway, a arguments) { w.stopGateway(g, a.is("restart")) })},
		{"freeze-gateway", fault, 0, [][]string{gateways}, onGateway(func(w *world, g *gateway, _ arguments) { w.freezeGateway(g) })},
		{"cut-gateway", fault, 0, [][]string{gateways, {"api", "api", "active", "standby"}, {"refuse", "hang"}}, onGateway(func(w *world, g *gateway, a arguments) {
			w.cutGateway(g, a.values[1], a.link())
		})},
		{"lose-responses", fault, 0, [][]string{{"client", "client", "broker"}}, func(w *world, a arguments) { w.loseResponses(a.is("client")) }},
		{"forge-reports", fault, 0, nil, func(w *world, _ arguments) { w.forgeReports() }},
		{"kill-leader", fault, 0, [][]string{restarts}, func(w *world, a arguments) { w.kill(w.leader(), a.is("restart")) }},
		{"freeze-leader", fault, 0, nil, func(w *world, _ arguments) { w.freeze(w.leader()) }},
		{"kill-mirror", fault, 0, nil, func(w *world, _ arguments) {
			for _, p := range w.processes {
				w.kill(p, false)
			}
		}},
	}
}
