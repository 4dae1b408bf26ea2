package lifecycle

// This file renames the route. The model does not change, because a renamed route continues with all of its state.

import (
	"math/rand/v2"
	"os"
	"slices"

	"github.com/stretchr/testify/require"
)

// defaultRouteName is the name of the route in the section `route`.
const defaultRouteName = "default"

// renameRoute gives the route a new name in the file, and restarts the processes.
func (w *world) renameRoute() {
	if len(w.faults) > 0 || w.moving() || !w.allowsRenames() {
		return
	}

	w.routeName = w.unique("route-")
	w.writeConfig()
	require.NoError(w.t, os.RemoveAll(w.path("backup.json"))) // a backup belongs to the name that the route had
	w.restart()
}

// allowsRenames is false with gateways, which know the route by its name, and with a target that several routes share.
func (s scenario) allowsRenames() bool { return !s.has("gateway") && !s.sharesTarget() }

// withRenames renames the route in some scenarios, usually after the first cutover. It has its own random numbers, so it
// does not change the other steps of a seed.
func withRenames(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 12)), scenario: s}
	if !s.allowsRenames() || !g.chance(35) {
		return s
	}

	for range 1 + g.IntN(2) {
		earliest := g.firstMove()
		if g.chance(20) {
			earliest = -1
		}
		g.steps = slices.Insert(slices.Clone(g.steps), g.positionAfter(earliest), step{"rename-route"})
	}
	return g.scenario
}
