package lifecycle

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// keepsRepetition lists the actions after which the latest cutover command still has nothing to do. The other actions
// can add or remove topics, or replace the state.
var keepsRepetition = strings.Fields(`repeat produce consume produce-wrong consume-wrong transact rewind traffic wait verify
	settle heal restart kill kill-leader freeze freeze-leader outage cut lag grant revoke configure backup sync-group
	register delete-version set-compatibility`)

var cutoverActions = strings.Fields("promote reverse failover failback rebuild undo retire")

// repeatable is a cutover command that has succeeded.
type repeatable struct {
	selection

	kind  string
	flags []string // select the topics
}

// withRepetitions lets the operator repeat cutover commands, at once or some steps later. It has its own random numbers,
// so it does not change the other steps of a seed.
func withRepetitions(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), options: s.options}
	percent := 0
	for _, st := range s.steps {
		g.steps = append(g.steps, st)
		switch {
		case slices.Contains(cutoverActions, st[0]):
			percent = 50
		case slices.Contains(keepsRepetition, st[0]):
			percent = min(percent, 20)
		default:
			percent = 0
		}
		g.maybe(percent, "repeat")
	}
	return g.scenario
}

// repeat runs the latest cutover command again, and checks that it moves nothing.
func (w *world) repeat(withDestination bool) {
	last := w.repeatable
	if last == nil || w.moving() {
		return
	}
	sourceLost := last.kind == failover && slices.Equal(w.faults, []string{"outage-" + last.topic.active.other.name})
	if len(w.faults) > 0 && !sourceLost {
		return
	}
	if last.kind == rebuild { // it copies the topics again, so the checks of a rebuild apply
		w.perform(step{"rebuild", last.topic.name, "careful"})
		return
	}

	// After a move to the cluster a, the command without --to is no repetition: it means the cluster b.
	omits := promotes(last.kind) && !withDestination && last.route == forward
	start := time.Now()
	out := w.repeatCommand(last, omits)
	started := w.cutoversSince(start, last.topic.route)
	if !sourceLost {
		started = append(started, w.cutoversSince(start, opposite(last.topic.route))...)
	}
	if len(started) > 0 {
		w.violate(5, "repetition-starts-cutover/"+last.kind, last.topic, "%v: %s", started, out.text)
	}

	// The command also selects the topics that the first one has left behind, or that no direction mirrors any more.
	mayBeRefused := slices.ContainsFunc(w.topics, func(t *topic) bool {
		leftBehind := promotes(last.kind) && t.active != last.topic.active
		return (last.whole || t == last.topic) && (leftBehind || t.removed || t.had("deleted", "replaced"))
	})
	switch {
	case mayBeRefused:
	case omits && (out.ok || !strings.Contains(out.text, destinationRequired)):
		w.violate(5, "repetition-without-destination/"+last.kind, last.topic, "%s", out.text)
	case !omits && !out.ok:
		w.violate(5, "repetition-refused/"+last.kind, last.topic, "%s", out.text)
	}
}
