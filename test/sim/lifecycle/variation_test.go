package lifecycle

// This file adds options of the route and settings of the topics to a generated scenario, with the steps that make them matter.

import (
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
)

// wireOptions change how the mirror works, but not what applications find.
var wireOptions = []option{
	{"recompress", 10},     // route.target_codecs
	{"keep-batches", 10},   // worker.merge_batches
	{"progress-group", 10}, // route.progress_group
	{"start-target", 8},    // route.start, with empty target topics
}

// namingOptions need applications that know both names of a topic, so they exclude gateways.
var namingOptions = []option{
	{"rename-matching", 10}, // the names on the cluster b also match the pattern t.*
	{"mapping", 10},         // a rule gives t2 a fixed name
}

// compactionOptions apply to compacted topics.
var compactionOptions = []option{
	{"many-keys", 70},
	{"tombstones", 40},   // every third record
	{"expiring", 60},     // a short delete.retention.ms
	{"busy-cleaner", 40}, // both log cleaners run after each step
}

// variation is a set of options, and of episodes that can happen at any point of a scenario. An episode is a list of
// steps. The generator chooses TOPIC and the missing arguments.
type variation struct {
	percent  int
	options  string
	episodes []string
}

var variations = []variation{
	{25, "compacted expiring", []string{"delete-keys t1; expire t1 active", "delete-keys t1; expire t1", "delete-keys t1"}},
	{20, "compacted", []string{"produce t1; compact t1 active; compact t1 standby", "compact t1", "delete-keys t1"}},
	{12, "equal-retention", []string{"produce TOPIC; settle; clean TOPIC standby", "clean TOPIC"}},
	{12, "", []string{"purge TOPIC standby"}},
	{15, "late-markers", []string{"late-marker TOPIC", "wait; late-marker TOPIC; produce TOPIC"}},
	{8, "", []string{"grow TOPIC standby", "grow TOPIC"}},
	{6, "two-partitions fewer-partitions", nil}, // the mirror adds the missing partition
}

// stops are the ways in which the mirror misses an episode, each with the step that ends it.
var stops = [][2]string{
	{"stop-mirror", "heal"},
	{"kill-mirror", "heal"},
	{"cut TOPIC active refuse all", "heal"},
	{"outage TOPIC standby", "heal"},
	{"pause all", "resume all"},
}

// equalRetention is the retention.ms of both clusters with the option "equal-retention". It is less than the settleTime.
const equalRetention = "20000"

// variationActions have no weight, because only withDataOptions chooses them.
func variationActions() []action {
	var (
		topics  = []string{"t1", "t2"}
		either  = []string{"active", "standby"}
		amounts = []string{"x1", "x3"}
	)
	return []action{
		{"delete-keys", application, 0, [][]string{topics, amounts}, func(w *world, a arguments) {
			w.deleteKeys(a.topic(), a.number(1))
		}},
		{"expire", application, 0, [][]string{topics, either}, func(w *world, a arguments) { w.expire(a.topic(), a.site()) }},
		{"produce-second", application, 0, [][]string{amounts}, func(w *world, a arguments) { w.produceSecond(a.number(0)) }},
		{"late-marker", fault, 0, [][]string{topics}, func(w *world, a arguments) { w.writeLateMarker(a.topic()) }},
		{"stop-mirror", fault, 0, nil, func(w *world, _ arguments) { w.stopMirror() }},
	}
}

// withDataOptions varies a scenario. It has its own random numbers, so it does not change the other steps of a seed.
func withDataOptions(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 3)), scenario: s}
	if s.sharesTarget() {
		return s
	}
	if g.chance(10) {
		g.scenario = scenario{}
		return g.generateWithSharedTarget()
	}

	g.choose(wireOptions)
	if g.has("size-limit") { // a compressed record would fit
		g.exclude("recompress")
	}
	if g.has("gateway") {
		if g.chance(10) {
			g.insert(func() { g.add("rebuild-copy") })
		}
		return g.scenario
	}

	g.focus = g.busiestTopic()
	if g.chance(20) {
		g.addShortfall()
	}
	g.choose(namingOptions)
	if g.has("acls") { // a prefixed ACL cannot follow a mapping
		g.exclude("mapping")
	}
	for _, v := range variations {
		if g.chance(v.percent) {
			g.vary(v)
		}
	}
	if g.has("compacted") {
		g.choose(compactionOptions)
	}

	if g.chance(30) {
		g.require("rebuilds-copy")
		g.insert(g.rebuildCopySteps)
	}
	if g.chance(30) {
		g.require("avoids-rebuilds")
	}

	g.options = slices.Compact(slices.Sorted(slices.Values(g.options)))
	return g.scenario
}

// busiestTopic returns the topic that most steps name.
func (s scenario) busiestTopic() string {
	if text := s.String(); strings.Count(text, " t2") > strings.Count(text, " t1") {
		return "t2"
	}
	return "t1"
}

// addShortfall combines a standby that holds less with all faults. generateWithShortfalls uses only a few of them.
func (g *generator) addShortfall() {
	way := shortfalls[g.IntN(len(shortfalls))]
	g.require(way.options)
	g.exclude("recompress")
	g.insert(func() { g.shortfallSteps([]string{way.step}) })
}

func (g *generator) vary(v variation) {
	g.require(v.options)
	if len(v.episodes) == 0 {
		return
	}

	for range 1 + g.IntN(2) {
		episode := strings.Split(g.pick(v.episodes), ";")
		if g.chance(35) {
			stop := stops[g.IntN(len(stops))]
			episode = slices.Concat(stop[:1], episode, stop[1:])
		}
		g.insert(func() {
			for _, text := range episode {
				g.addStep(text)
			}
		})
	}
}

// insert lets a function add steps at a random point, but not between `during` or `at` and their cutover.
func (g *generator) insert(add func()) {
	at := 1 + max(g.IntN(len(g.steps)), g.IntN(len(g.steps))) // more can go wrong after the first cutover
	for slices.ContainsFunc(g.steps[max(0, at-2):at], step.postpones) {
		at--
	}

	rest := slices.Clone(g.steps[at:])
	g.steps = g.steps[:at]
	add()
	g.steps = append(g.steps, rest...)
}

// addStep is like add, for the text of a step.
func (g *generator) addStep(text string) {
	words := strings.Fields(strings.ReplaceAll(text, "TOPIC", g.focus))
	g.add(words[0], words[1:]...)
}

func (g *generator) require(options string) {
	g.exclude(options)
	g.options = append(g.options, strings.Fields(options)...)
}

func (g *generator) exclude(options string) {
	g.options = slices.DeleteFunc(g.options, func(o string) bool { return slices.Contains(strings.Fields(options), o) })
}

// stopMirror stops all processes with SIGTERM, until the next heal.
func (w *world) stopMirror() {
	for _, p := range w.processes {
		if p.stop != nil && !p.frozen {
			p.stop()
			<-p.Exited()
			p.stop = nil
			w.addFault("kill", func() { w.launch(p) })
		}
	}
}

// writeLateMarker lets the coordinator of a former active cluster abort a transaction that had added a partition, but had
// no record there.
func (w *world) writeLateMarker(t *topic) {
	standby := t.active.other
	if t.generation == 0 || !usable(t, standby) {
		return
	}

	const unusedProducers = 1 << 40
	w.serial++
	marker := kadm.TxnMarkers{ProducerID: unusedProducers + int64(w.serial)}
	marker.Topics.Add(w.nameOn(standby, t), 0)
	_, err := standby.admin.WriteTxnMarkers(w.t.Context(), marker)
	require.NoError(w.t, err)
	t.note("marker", standby)
}
