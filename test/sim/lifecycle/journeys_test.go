package lifecycle

// This file generates the journeys of the guides, and the mistakes that applications make around a cutover.

import (
	"math/rand/v2"
	"slices"
	"time"
)

// applicationOptions apply to every scenario without gateways.
var applicationOptions = []option{
	{"members", 45},         // the consumers stay in their groups
	{"bare-failback", 30},   // the operator runs `failback` without flags
	{"dry-runs", 50},        // the operator reads the status and the dry run before a failover
	{"slow-discovery", 15},  // route.topics.discover_interval is longer than a run
	{"same-cluster-id", 50}, // a replaced cluster gets the ID of its predecessor
}

// journeyActions have no weight, because only this file chooses them.
func journeyActions() []action {
	var (
		topics  = []string{"t1", "t2"}
		members = [][]string{topics, {"active", "standby"}, groups}
	)
	return []action{
		{"join", application, 0, members, func(w *world, a arguments) { w.join(a.topic(), a.site(), a.values[2]) }},
		{"crash-member", application, 0, members, func(w *world, a arguments) {
			w.crash(w.join(a.topic(), a.site(), a.values[2]))
		}},
		{"stop-misplaced", application, 0, nil, func(w *world, _ arguments) { w.stopMembers((*member).misplaced) }},
		{"consume-pending", application, 0, [][]string{topics}, func(w *world, a arguments) {
			w.consumeInTransaction(a.topic(), groups[0])
		}},
		{"grant-unsynced", application, 0, [][]string{topics}, func(w *world, a arguments) {
			w.grantUnsynced(a.topic(), a.topic().active)
		}},
		{"select-wave", operator, 0, nil, func(w *world, _ arguments) { w.selectWave() }},
		{"neighbor", operator, 0, [][]string{{"promote", "reverse"}}, func(w *world, a arguments) {
			w.runNeighbor(a.is("reverse"))
		}},
	}
}

func (s scenario) discoverInterval() time.Duration {
	if s.has("slow-discovery") {
		return time.Hour
	}
	return 10 * time.Second
}

// journey adds one or two of the procedures that the guides describe, and often gives up the standby at the end.
func (g *generator) journey() {
	g.options = append(g.options, "journey")
	if !g.has("pattern") && g.chance(50) {
		g.options = append(g.options, "pattern")
	}

	procedures := []func(){g.rehearsal, g.migration, g.migration, g.disaster, g.disaster}
	for range 1 + g.IntN(2) {
		procedures[g.IntN(len(procedures))]()
		g.noise(1)
	}
	if g.chance(45) {
		g.retirement()
	}
}

// rehearsal moves the applications to the standby and back. The disaster often follows.
func (g *generator) rehearsal() {
	for range 2 {
		g.add("reverse", "all", "accept")
		g.noise(1)
	}
	if g.chance(60) {
		g.disaster()
	}
}

// migration moves one topic after the other, while applications create a topic on either cluster.
func (g *generator) migration() {
	for _, i := range g.Perm(2) {
		name := []string{"t1", "t2"}[i]
		g.maybe(15, "create", "t3", g.pick([]string{"active", "standby"}))
		g.maybeInterrupt(nil)
		if g.chance(70) {
			g.add("reverse", name, "accept")
		} else {
			g.add("promote", name, "accept")
			g.maybe(80, "failback", name)
		}
		g.noise(1)
	}
	g.maybe(70, "create")
	g.maybe(50, "settle")
}

// disaster loses the active cluster, which returns with its data or empty.
func (g *generator) disaster() {
	group := g.pick(groups)
	g.progress(group)
	g.maybe(70, "settle")
	g.loseSource()
	g.add("failover", "all", "accept")
	if g.chance(70) {
		g.progress(group)
	}

	back := "failback"
	if g.chance(50) {
		g.add("replace", g.focus)
		back = "rebuild"
	}
	g.add("heal")
	if g.chance(25) {
		g.startWithOldSite(group)
	}
	g.noise(1)
	g.maybe(70, "settle")
	g.add(back, "all", "accept")
	g.maybe(50, "settle")
	g.maybe(70, "reverse", "all")
}

// retirement gives up the standby, which may be switched off already.
func (g *generator) retirement() {
	g.maybe(40, g.pick([]string{"promote", "reverse"}), "all", "accept")
	g.maybe(60, "settle")
	if g.chance(50) {
		g.add("outage", g.focus, "standby")
		g.maybe(70, "settle")
	}
	g.maybeInterrupt(nil)
	g.add("retire", g.pick([]string{"all", "all", "all", g.focus}))
	g.add("produce", g.focus)
	g.maybe(30, "restart")
	g.add("settle")
}

// mistake is something that goes wrong before one of some steps.
type mistake struct {
	before []string
	add    func(g *generator, group string)
}

var mistakes = []mistake{
	{[]string{"failover"}, (*generator).startOnStandby}, // DNS or automation has moved the applications
	{[]string{"failback", "rebuild"}, (*generator).startWithOldSite},
	{[]string{"promote", "reverse", "settle"}, (*generator).startWithOldSite},
	{[]string{"promote", "reverse"}, func(g *generator, group string) {
		g.add("crash-member", g.focus, g.pick([]string{"standby", "standby", "active"}), group)
		g.progress(group)
	}},
	{[]string{"promote", "reverse", "outage"}, func(g *generator, _ string) {
		g.progress(groups[0])
		g.add("produce", g.focus)
		g.add("consume-pending", g.focus)
	}},
	{[]string{"promote", "reverse", "settle"}, func(g *generator, _ string) { g.add("grant-unsynced", g.focus) }},
	{[]string{"promote", "reverse", "settle", "restart"}, func(g *generator, _ string) {
		g.add("neighbor")
		g.maybe(60, "restart")
	}},
}

// withMistakes adds the applicationOptions and up to two kinds of mistakes. It has its own random numbers, so it does not
// change the other steps of a seed.
func withMistakes(s scenario, seed uint64) scenario {
	if s.has("gateway") || s.sharesTarget() {
		return s
	}
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 2)), options: s.options}
	g.choose(applicationOptions)
	g.focus = g.pick([]string{"t1", "t1", "t2"})
	group := g.pick(groups)
	enabled := g.Perm(len(mistakes))[:g.IntN(3)]
	if len(enabled) > 0 {
		g.progress(group)
	}

	for i, st := range s.steps {
		interrupts := slices.ContainsFunc(s.steps[max(0, i-2):i], step.postpones)
		next := st[0]
		if st.postpones() && i+2 < len(s.steps) { // the mistake precedes the interruption of a cutover
			next = s.steps[i+2][0]
		}
		length := len(g.steps)
		for _, kind := range enabled {
			if slices.Contains(mistakes[kind].before, next) && !interrupts && g.chance(60) {
				mistakes[kind].add(g, group)
			}
		}

		mistaken := len(g.steps) > length
		if mistaken && st[0] != "settle" {
			g.maybe(40, "settle")
		}
		g.steps = append(g.steps, st)
		if mistaken && !st.postpones() {
			g.maybe(40, "stop-misplaced")
		}
	}
	return g.scenario
}

// progress lets a group read new records.
func (g *generator) progress(group string) {
	g.add("produce", g.focus)
	g.add("consume", g.focus, "active", group, "all", g.pick([]string{"x1", "x9", "x9"}))
}

func (g *generator) startOnStandby(group string) {
	g.add("join", g.focus, "standby", group)
	g.maybe(50, "produce-wrong", g.focus)
	g.maybe(70, "consume-wrong", g.focus, "standby", group)
}

// startWithOldSite lets an application run on both clusters.
func (g *generator) startWithOldSite(group string) {
	g.maybe(80, "join", g.focus, "active", group)
	g.progress(group)
	g.startOnStandby(group)
}
