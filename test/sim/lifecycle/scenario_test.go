package lifecycle

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

// step is the name of an action and its arguments.
type step []string

// postpones reports whether the step moves the next one into a cutover.
func (st step) postpones() bool { return st[0] == "during" || st[0] == "at" }

// changesStandbySettings reports whether a step changes the configs or the partitions of a topic on its standby.
func (st step) changesStandbySettings() bool {
	return len(st) > 2 && slices.Contains([]string{"configure", "grow", "recreate"}, st[0]) && st[2] == "standby"
}

// scenario is everything that a run needs. Its text is "OPTION...; STEP; STEP...".
type scenario struct {
	options []string
	steps   []step
}

type option struct {
	name    string
	percent int
}

// options change the deployment or the applications. Without options, one process mirrors the topics t1 and t2 by their
// names, with group sync, and each topic has one partition.
var options = []option{
	{"three-processes", 30},
	{"pattern", 50},        // the route selects t.*, and so the topic t3, which does not exist at the start
	{"two-partitions", 60}, // of every new topic
	{"compacted", 25},      // the topic t1
	{"acls", 30},           // ACL sync is on, and each principal starts with Read and Write
	{"same-offsets", 40},   // route.preserve_offsets
	{"rename", 15},         // the topics have a prefix on the cluster b
	{"latest", 50},         // auto.offset.reset of the groups
	{"slow-commits", 30},   // checkpoints are minutes older than the target
	// withProcessor adds the option "processor".
}

// gatewayOptions replace the options in a scenario with gateways.
var gatewayOptions = []option{
	{"gateway", 100}, // idempotent producers and a group member use t1 through a gateway
	{"state", 50},    // that gateway has --state
	{"second-gateway", 65},
	{"second-state", 50},
	{"round-robin", 50},  // the connections of one client use different gateways
	{"both-topics", 40},  // the clients also use t2
	{"transactions", 70}, // a transactional producer runs too
	{"same-offsets", 85}, // otherwise a planned switch can be refused
	{"old-clients", 25},  // the API versions of Kafka 3.7
	{"kip-848", 40},      // the group protocol; the default is the classic protocol with a cooperative assignor
	{"eager", 40},
	{"three-processes", 30},
	{"pattern", 30},
	{"two-partitions", 50},
	{"slow-commits", 30},
}

// needs names the option without which an action has little or no effect.
var needs = map[string]string{"grant": "acls", "revoke": "acls", "compact": "compacted", "create": "pattern", "freeze": "three-processes"}

func (s scenario) has(option string) bool { return slices.Contains(s.options, option) }

// firstMove returns the index of the first promote or failover, or -1.
func (s scenario) firstMove() int {
	return slices.IndexFunc(s.steps, func(st step) bool {
		return slices.Contains([]string{"promote", "reverse", "failover"}, st[0])
	})
}

func (s scenario) String() string {
	parts := []string{strings.Join(s.options, " ")}
	for _, st := range s.steps {
		parts = append(parts, strings.Join(st, " "))
	}
	return strings.Join(parts, "; ")
}

// parseScenario rejects unknown words. A mistyped regression would otherwise test something else, and always pass.
func parseScenario(text string) (scenario, error) {
	parts := strings.Split(text, ";")
	s := scenario{options: strings.Fields(parts[0])}
	for _, name := range s.options {
		if !slices.Contains(optionNames(), name) {
			return s, fmt.Errorf("%q is not an option; a scenario without options starts with a semicolon", name)
		}
	}
	for _, part := range parts[1:] {
		st := step(strings.Fields(part))
		if len(st) == 0 || actionNamed(st[0]) == nil || !slices.EqualFunc(st[1:], actionNamed(st[0]).params, validArgument) {
			return s, fmt.Errorf("%q is not an action with its arguments", part)
		}
		s.steps = append(s.steps, st)
	}
	return s, nil
}

func optionNames() []string {
	names := []string{"processor", "second-deployment", "journey", "waves", "rebuilds-copy", "avoids-rebuilds"}
	for _, o := range slices.Concat(options, gatewayOptions, hostileClientOptions, applicationOptions, settingOptions,
		wireOptions, namingOptions, compactionOptions, prefixOptions, ruleOptions, schemaOptions, teamOptions, brokerOptions) {
		names = append(names, o.name)
	}
	for _, v := range variations {
		names = append(names, strings.Fields(v.options)...)
	}
	for _, way := range sharings {
		names = append(names, strings.Fields(way)...)
	}
	for _, s := range shortfalls {
		names = append(names, strings.Fields(s.options)...)
	}
	return names
}

// argumentKinds match the values that may replace each other, although an action draws only some of them at random.
var argumentKinds = []*regexp.Regexp{
	regexp.MustCompile(`^\d+m?s$`),
	regexp.MustCompile(`^x\d$`),
	regexp.MustCompile(`^t[1-3]$`),
	regexp.MustCompile(`^(switch|deletion|import|after-(delete|` + strings.Join(slices.Concat(promoteSteps, failbackSteps), "|") + `))$`),
}

func validArgument(value string, choices []string) bool {
	for _, kind := range argumentKinds {
		if kind.MatchString(value) && slices.ContainsFunc(choices, kind.MatchString) {
			return true
		}
	}
	return slices.Contains(choices, value)
}

// generator builds a scenario from a seed.
type generator struct {
	*rand.Rand
	scenario

	enabled []*action
	focus   string // the topic that most steps use, so that they affect each other
}

// generate returns a few cutovers with random actions before, within and after them. Independent random steps would
// rarely complete a round trip. Each seed uses only a few of the actions (swarm testing), so that a rare action is
// frequent in some scenarios, and an action that hides a fault is absent from others.
func generate(seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	if seed%3 == 0 {
		return g.generateWithGateways()
	}
	if seed%3 == 2 {
		return g.generateWithShortfalls()
	}
	g.choose(options)
	var unusual []*action
	for _, a := range actions() {
		if a.weight >= commonWeight {
			g.enabled = append(g.enabled, &a)
		} else {
			unusual = append(unusual, slices.Repeat([]*action{&a}, a.weight)...)
		}
	}
	for range 1 + g.IntN(6) {
		a := unusual[g.IntN(len(unusual))]
		g.enabled = append(g.enabled, a)
		if needs[a.name] != "" && !g.has(needs[a.name]) {
			g.options = append(g.options, needs[a.name])
		}
	}
	g.applyProcessCount()
	g.focus = g.pick([]string{"t1", "t1", "t2"})
	g.add("produce", g.focus)
	if g.has("same-offsets") { // holes are frequent
		g.enabled = append(g.enabled, actionNamed("transact"), actionNamed("transact"))
		g.maybe(70, "transact", g.focus)
		if g.has("compacted") {
			g.enabled = append(g.enabled, actionNamed("compact"))
		}
	}
	g.maybe(60, "consume", g.focus)
	if seed%2 == 0 {
		g.journey()
		return g.scenario
	}
	for range g.IntN(3) {
		if topics, mirrored := g.cutover(); !mirrored {
			g.add(g.pick([]string{"failback", "failback", "failback", "failback", "rebuild", "undo"}), topics)
		}
	}
	g.cutover() // the repair at the end of each run fails back
	if g.chance(50) {
		g.withProcessor()
	}
	return g.scenario
}

// withinAssumptions keeps either the losses on the standby of a topic, or the writes of other producers there. Causeway can
// miss a loss whose offsets another producer has filled (docs/concepts/limits.md).
func withinAssumptions(s scenario, seed uint64) scenario {
	random := rand.New(rand.NewPCG(seed, 9))
	for _, topic := range []string{"t1", "t2", "t3"} {
		loses := func(st step) bool { return st[0] == "lose-newest" && st[1] == topic && st[2] == "standby" }
		writes := func(st step) bool { return (st[0] == "produce-wrong" || st[0] == "late-marker") && st[1] == topic }
		if !slices.ContainsFunc(s.steps, loses) || !slices.ContainsFunc(s.steps, writes) {
			continue
		}

		dropped := loses
		if random.IntN(2) == 0 {
			dropped = writes
		}
		s.steps = slices.Clone(s.steps)
		for i, st := range s.steps {
			if dropped(st) { // the step is replaced, because `during` or `at` may refer to it
				s.steps[i] = step{"produce", topic, "active", "x1"}
			}
		}
	}
	return s
}

func (g *generator) choose(options []option) {
	for _, o := range options {
		if g.chance(o.percent) {
			g.options = append(g.options, o.name)
		}
	}
}

func (g *generator) applyProcessCount() {
	if *processCount > 0 {
		g.options = slices.DeleteFunc(g.options, func(o string) bool { return o == "three-processes" })
	}
	if *processCount > 1 {
		g.options = append(g.options, "three-processes")
	}
}

// generateWithGateways returns a few switches. It omits the actions that delete records or topics of the running clients.
// The actions produce and transact bypass the gateways.
func (g *generator) generateWithGateways() scenario {
	g.choose(gatewayOptions)
	g.applyProcessCount()
	g.focus = "t1"
	faults := strings.Fields(`kill-gateway kill-gateway stop-gateway freeze-gateway add-gateway cut-gateway cut-gateway lose-responses
		lose-responses kill-leader kill-leader freeze-leader cancel restart produce outage cut lag`)
	others := strings.Fields("forge-reports produce transact consume traffic kill offline replace grow create reload repair wait settle heal")
	for _, names := range [][]string{faults, faults, others} {
		g.enabled = append(g.enabled, actionNamed(g.pick(names)))
	}
	for range 1 + g.IntN(3) {
		if g.chance(30) { // clients must not notice this
			outage := strings.Fields(g.pick([]string{"kill-mirror", "freeze-leader", "outage t1 standby", "cut-gateway w0 api"}))
			g.add(outage[0], outage[1:]...)
			g.maybe(30, "kill-gateway", "w0", "restart")
			if outage[0] == "outage" {
				g.maybe(50, "stop-gateway", "w0", "restart")
				g.maybe(50, "add-gateway")
			}
			g.add("settle")
			g.add("heal")
		}
		g.maybe(60, "settle")
		g.clientSwitch(faults)
	}
	g.choose(hostileClientOptions)
	return g.scenario
}

// clientSwitch adds a cutover that moves the running clients, and the steps after which their topics are mirrored again.
func (g *generator) clientSwitch(faults []string) {
	kind := g.pick([]string{"reverse", "reverse", "reverse", "promote", "promote", "failover", "failover"})
	topics := g.pick([]string{"all", "all", "all", "all", "all", "all", "t1", "t2"})
	back := g.pick([]string{"failback", "failback", "rebuild", "rebuild"})
	if g.chance(50) {
		g.noise(2)
	}
	if kind == "failover" {
		if g.chance(40) { // the consumers get ahead of the mirror
			g.add("cut", "t1", "active", "refuse", "all")
			g.add("wait")
		}
		g.maybe(70, "outage", "t1", "active")
	}
	if g.chance(70) {
		switch {
		case g.chance(15):
			g.add("during")
		case kind == "failover":
			g.add("at", g.pick([]string{"all", "switch"}))
		default:
			g.add("at")
		}
		g.add(g.pick(faults))
	}
	g.add(kind, topics, g.pick([]string{"careful", "accept", "accept", "accept"}))
	g.noise(1)
	g.maybe(40, "settle")
	g.maybe(90, "heal")
	if kind != "reverse" {
		g.maybe(50, "settle")
		g.maybeInterrupt(nil)
		g.add(back, topics, "accept")
	}
}

// withProcessor lets a group write results, and lets it run before the cutovers, often while its output lags.
func (g *generator) withProcessor() {
	steps := g.steps
	g.options, g.steps = append(g.options, "processor"), nil
	for i, st := range steps {
		interrupts := i > 0 && steps[i-1].postpones() || i > 1 && steps[i-2].postpones()
		if slices.Contains([]string{"outage", "failover", "promote", "reverse", "failback", "settle"}, st[0]) && !interrupts && g.chance(50) {
			g.add("produce", "t1")
			lags := g.chance(50)
			if lags {
				g.add("pause", "t2")
			}
			g.add("consume", "t1", "active", processor)
			g.maybe(70, "sync-group", "t1", processor)
			if lags && st[0] != "outage" && st[0] != "failover" {
				g.add("resume", "t2")
			}
		}
		g.steps = append(g.steps, st)
	}
}

// cutover adds a promote or a failover, and returns its topics and whether they are mirrored afterwards.
func (g *generator) cutover() (topics string, mirrored bool) {
	topics = g.pick([]string{"all", "all", g.focus})
	g.noise(4)
	g.maybe(50, "settle")
	g.noise(2)
	if g.chance(50) {
		g.maybeLag("4s")
		g.maybeInterrupt(promoteSteps)
		if mirrored = g.chance(35); mirrored {
			g.add("reverse", topics)
		} else {
			g.add("promote", topics)
		}
	} else {
		g.loseSource()
		g.maybeInterrupt(promoteSteps)
		g.add("failover", topics)
	}
	g.noise(2)
	g.maybe(30, "produce", g.focus)
	g.maybe(90, "heal")
	if !mirrored {
		g.maybeDiverge()
	}
	g.noise(3)
	g.maybeInterrupt(failbackSteps)
	return topics, mirrored
}

// loseSource adds the steps before a failover.
func (g *generator) loseSource() {
	if g.has("three-processes") && g.chance(30) { // a false alarm
		g.add("settle")
		g.add("cut-leader")
		return
	}
	g.maybe(50, "produce", g.focus)
	g.noise(1)
	if g.chance(35) { // the mirror is otherwise too fast to leave a stranded tail
		g.add("cut", g.focus, "active", "refuse", "all")
		g.add("produce", g.focus, "active", "x3")
	} else {
		g.maybeLag("18s") // the operator needs 15 s to decide
	}
	g.maybe(85, "outage", g.focus, "active")
}

// maybeLag lets a group get ahead of the mirror, which is otherwise caught up when a cutover starts.
func (g *generator) maybeLag(duration string) {
	if g.chance(40) {
		g.add("lag", g.focus, duration)
		g.add("produce", g.focus)
		g.add("consume", g.focus)
	}
}

// maybeDiverge changes one cluster in a way that the failback must report, while nothing mirrors the topic.
func (g *generator) maybeDiverge() {
	if g.chance(15) {
		g.add("produce-wrong", g.focus)
		return
	}
	if g.chance(15) {
		g.add("produce", g.focus)
		g.add("purge", g.focus, "active", "x9")
	}
}

// The steps of the cutovers after which something can still go wrong. A failover has the steps of a promote.
var (
	promoteSteps  = []string{"drain", "drain", "drain", "groups", "stop", "record"}
	failbackSteps = []string{"prepare", "check", "offsets"}
)

// maybeInterrupt lets an action happen within the next cutover: at a random time, or between two of its steps.
func (g *generator) maybeInterrupt(steps []string) {
	a := g.enabled[g.IntN(len(g.enabled))]
	switch {
	case a.canInterrupt() && g.chance(25):
		g.add("during")
		g.add(a.name)
	case len(steps) > 0 && g.chance(40):
		g.add("at", "after-"+g.pick(steps), "1ms")
		interruption := strings.Fields(g.pick([]string{"produce TOPIC", "consume TOPIC", "kill-leader restart", "fail TOPIC"}))
		g.add(interruption[0], strings.Replace(interruption[1], "TOPIC", g.focus, 1))
	}
}

func (g *generator) noise(most int) {
	for range g.IntN(most + 1) {
		a := g.enabled[g.IntN(len(g.enabled))]
		g.add(a.name)
		if a.actor != operator && a.weight < commonWeight { // the mirror may not have noticed the change yet
			g.maybe(30, "wait")
		}
	}
}

// add appends a step, and chooses the arguments that are not given.
func (g *generator) add(name string, args ...string) {
	for _, choices := range actionNamed(name).params[len(args):] {
		if slices.Contains(choices, g.focus) && g.chance(50) {
			choices = []string{g.focus}
		}
		args = append(args, g.pick(choices))
	}
	g.steps = append(g.steps, append(step{name}, args...))
}

// positionAfter chooses where to insert a step after the one with an index. It keeps a postponed step with its cutover.
func (g *generator) positionAfter(index int) int {
	at := index + 1 + g.IntN(len(g.steps)-index)
	for at < len(g.steps) && slices.ContainsFunc(g.steps[max(0, at-2):at], step.postpones) {
		at++
	}
	return at
}

func (g *generator) maybe(percent int, name string, args ...string) {
	if g.chance(percent) {
		g.add(name, args...)
	}
}

func (g *generator) chance(percent int) bool      { return g.IntN(100) < percent }
func (g *generator) pick(choices []string) string { return choices[g.IntN(len(choices))] }

// shrink removes steps and options for as long as the scenario fails. An action does nothing if it does not apply, so
// every subsequence is a valid scenario.
func shrink(s scenario, fails func(*scenario) bool) scenario {
	try := func(smaller scenario) {
		if fails(&smaller) { // it also removes the steps after the violation
			s = smaller
		}
	}
	try(scenario{nil, s.steps})
	for i := range slices.Backward(s.options) {
		try(scenario{slices.Concat(s.options[:i], s.options[i+1:]), s.steps})
	}
	for _, size := range []int{len(s.steps) / 2, 4, 1} {
		for end := len(s.steps); end > 0 && size > 0; end = min(end-size, len(s.steps)) {
			try(scenario{s.options, slices.Concat(s.steps[:max(0, end-size)], s.steps[end:])})
		}
	}
	return s
}
