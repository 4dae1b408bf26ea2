// Package companion defines how a system beside Kafka, such as a schema registry, takes part in cutovers.
//
// A companion serves all topics of a route, so it cannot move topic by topic. It derives its own role from where the
// topics are, and it keeps retrying until it has that role. A cutover therefore never depends on a companion to finish. It
// only waits for one before it commits, asks it to follow at once, and reports what it says.
package companion

import (
	"context"
	"slices"

	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Companion belongs to one direction of a route. Only the leader calls its methods.
type Companion interface {
	// CatchUp copies what the source has at the time of the call, and returns what still limits the readiness. If ctx
	// ends first, the result has a condition for which a promote waits. thorough also repeats the work that is too costly
	// for a client switch that has paused its clients.
	CatchUp(ctx context.Context, thorough bool) []status.Condition
	// Follow takes the role that follows from where the topics are now. It is idempotent, and does not need the source
	// to make the target active.
	Follow(ctx context.Context) Outcome
	// Preview returns what a cutover would do. It changes nothing.
	Preview(ctx context.Context, move Move) Outcome
	// Problems returns why the companion has not followed a cutover, or why its system cannot serve the applications that
	// have moved. Unlike the readiness, they still matter after all topics have moved. It does no I/O.
	Problems() []status.Condition
}

// Usage describes which cluster the applications use, as seen from one direction. It includes the other directions and routes
// that share the companion's system.
type Usage struct {
	// Mirrored maps the direction's mirrored topics to their target topics. The target is empty if the configuration does not
	// allow the topic.
	Mirrored map[string]string
	// Moved is like Mirrored, for the topics that the direction has promoted, and those that other routes have on the target.
	// Their applications depend on the companion of whichever route moves last.
	Moved map[string]string
	// HasPromoted is true if the direction itself has a promoted topic.
	HasPromoted bool

	OnSource, OnTarget Users
}

// Users lists what is active on a cluster.
type Users struct {
	Topics []string
	// Routes may have topics there that are not listed: this process has not read them, or they still discover topics.
	Routes []string
}

// Any reports whether the cluster may be in use.
func (u Users) Any() bool { return len(u.Topics)+len(u.Routes) > 0 }

// String returns a phrase such as "topics a and b".
func (u Users) String() string {
	topics := slices.Compact(slices.Sorted(slices.Values(u.Topics)))
	switch {
	case len(topics) == 1:
		return "topic " + topics[0]
	case len(topics) > 1:
		return "topics " + human.FirstNames(topics)
	case len(u.Routes) > 0:
		return "any further topics of route " + u.Routes[0]
	}
	return "no topics"
}

// Move describes a cutover that has not started.
type Move struct {
	After    Usage // when the cutover is done
	Reverses bool  // the opposite direction mirrors the topics afterwards
	Forced   bool  // the source may be lost, so the companion must not wait for it
	Switches bool  // gateways move the running clients
}

// Outcome is what a cutover reports about a companion.
type Outcome struct {
	Kind     string   // of the changes, such as "schemas"
	Changes  []string // each is a phrase that starts with a verb
	Warnings []status.Condition
	// Advice is a sentence for the operator who starts the applications. It may be empty.
	Advice string
}
