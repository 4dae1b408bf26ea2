package metasync

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
)

var seeds = flag.Int("seeds", 10, "the number of seeds of TestGeneratedCutovers")

// The sides of a world. Direction n mirrors from side n to the other side.
const sideA, sideB = 0, 1

var (
	modelTopics = []string{"log", "pay.a", "pay.b"}
	modelGroups = []string{"g1", "g2", "h"}
	modelUsers  = []string{"User:u", "User:v", "User:w"}
)

// modelTopic is the state of a topic.
type modelTopic struct {
	active   int  // the side of the applications
	mirrored bool // from the active side to the other one
	released bool // by a cutover to the active side
	// earlier has the ACLs that users had created on B before the topic's last promotion to B.
	earlier map[cluster.Binding]bool
}

// world is two clusters with a Syncer for each direction. Its checks use only the clusters' ACLs and the users' actions.
type world struct {
	t       *testing.T
	rng     *rand.Rand
	now     time.Time
	prefix  [2]string // of the topic names
	sides   [2]*clients.Set
	syncers [2]*Syncer
	topics  map[string]*modelTopic
	byUser  [2]map[cluster.Binding]bool // the ACLs that users have created
	seen    [2][]cluster.Binding        // the ACLs of each side when its direction has last read them
	steps   []string
}

func newWorld(t *testing.T, seed uint64, prefix string) *world {
	t.Helper()
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Now(), prefix: [2]string{"", prefix}, topics: map[string]*modelTopic{}}
	for side, id := range []string{"a", "b"} {
		_, w.sides[side] = connect(t, cluster.RoleTarget, id, nil, w.prefix[side]+"log", w.prefix[side]+"pay.a", w.prefix[side]+"pay.b")
		w.byUser[side] = map[cluster.Binding]bool{}
		w.grant(side, acls("allow admin alter cluster kafka-cluster")...)
	}
	for _, name := range modelTopics {
		w.topics[name] = &modelTopic{mirrored: true}
	}
	for from := range 2 {
		deps := newDeps(&faultyStore{})
		deps.Source, deps.Target = w.sides[from], w.sides[1-from]
		deps.Topics = func() []Topic { return w.list(from, w.mirroredFrom(from)) }
		deps.TargetName = func(name string) string { return w.prefix[1-from] + strings.TrimPrefix(name, w.prefix[from]) }
		if from == sideB {
			deps.Forward = w.syncers[sideA].deps.Store
		}
		w.syncers[from] = New(Config{ACLs: true, Timeout: time.Minute}, deps)
		w.syncers[from].clock = func() time.Time { return w.now }
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("steps:\n%s\nA: %s\nB: %s", strings.Join(w.steps, "\n"), w.acls(sideA), w.acls(sideB))
		}
	})
	return w
}

func (w *world) step(what ...any) {
	w.steps, w.now = append(w.steps, strings.TrimSpace(fmt.Sprintln(what...))), w.now.Add(time.Minute)
}

func (w *world) where(match func(*modelTopic) bool) []string {
	return slices.DeleteFunc(slices.Clone(modelTopics), func(name string) bool { return !match(w.topics[name]) })
}

func (w *world) mirroredFrom(side int) []string {
	return w.where(func(m *modelTopic) bool { return m.mirrored && m.active == side })
}

func (w *world) list(from int, names []string) (topics []Topic) {
	for _, name := range names {
		topics = append(topics, Topic{Source: w.prefix[from] + name, Target: w.prefix[1-from] + name, Partitions: 1})
	}
	return topics
}

func (w *world) acls(side int) []cluster.Binding {
	found, err := w.sides[side].Admin.Bindings(context.WithoutCancel(w.t.Context()))
	require.NoError(w.t, err)
	slices.SortFunc(found.All, func(a, b cluster.Binding) int { return strings.Compare(a.String(), b.String()) })
	return found.All
}

func (w *world) grant(side int, all ...cluster.Binding) {
	w.step("grant on", side, all)
	present := w.acls(side)
	for _, b := range all {
		w.byUser[side][b] = w.byUser[side][b] || !slices.Contains(present, b)
	}
	require.Empty(w.t, w.sides[side].Admin.CreateBindings(w.t.Context(), all))
}

func (w *world) revoke(side int, all ...cluster.Binding) {
	w.step("revoke on", side, all)
	for _, b := range all {
		delete(w.byUser[side], b)
	}
	require.Empty(w.t, w.sides[side].Admin.DeleteBindings(w.t.Context(), all))
}

// access is a request of a client. The name of a topic has no prefix.
type access struct {
	user string
	op   kmsg.ACLOperation
	kind kmsg.ACLResourceType
	name string
}

func accesses(kind kmsg.ACLResourceType, names []string, ops ...kmsg.ACLOperation) (all []access) {
	for _, name := range names {
		for _, user := range modelUsers {
			for _, op := range ops {
				all = append(all, access{user, op, kind, name})
			}
		}
	}
	return all
}

func topicAccesses(names ...string) []access {
	return accesses(kmsg.ACLResourceTypeTopic, names, kmsg.ACLOperationRead, kmsg.ACLOperationWrite)
}

// groupAccesses returns the requests to groups of the users that may read one of the topics.
func (w *world) groupAccesses(side int, all []cluster.Binding, topics []string) []access {
	return slices.DeleteFunc(accesses(kmsg.ACLResourceTypeGroup, modelGroups, kmsg.ACLOperationRead), func(a access) bool {
		return !slices.ContainsFunc(topics, func(name string) bool {
			return w.authorizes(side, all, access{a.user, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, name})
		})
	})
}

func (w *world) applies(side int, b cluster.Binding, a access) bool {
	if a.kind == kmsg.ACLResourceTypeTopic {
		a.name = w.prefix[side] + a.name
	}
	return b.Resource == a.kind && (b.Name == a.name || b.Name == "*" || b.Prefixed && strings.HasPrefix(a.name, b.Name)) &&
		(b.Principal == a.user || b.Principal == "User:*") && (b.Operation == a.op || b.Operation == kmsg.ACLOperationAll)
}

func (w *world) has(side int, all []cluster.Binding, deny bool, a access) bool {
	return slices.ContainsFunc(all, func(b cluster.Binding) bool { return b.Deny == deny && w.applies(side, b, a) })
}

// authorizes decides like Kafka's StandardAuthorizer.
func (w *world) authorizes(side int, all []cluster.Binding, a access) bool {
	return w.has(side, all, false, a) && !w.has(side, all, true, a)
}

// userDecides reports whether a user has created an ACL for a request. ACL sync never deletes such an ACL.
func (w *world) userDecides(side int, deny bool, a access) bool {
	return w.has(side, slices.DeleteFunc(slices.Collect(maps.Keys(w.byUser[side])), func(b cluster.Binding) bool { return !w.byUser[side][b] }), deny, a)
}

// expected returns the ACLs of the source whose access a topic's clients must get on the target.
func (w *world) expected(from int, name string) []cluster.Binding {
	return slices.DeleteFunc(slices.Clone(w.seen[from]), func(b cluster.Binding) bool {
		return from == sideB && !b.Deny && w.topics[name].earlier[b]
	})
}

// unaffected returns a function that checks that a direction has not changed its source, or the access to the topics
// that are active on its target, and that the clients of released topics have lost no group.
func (w *world) unaffected(from int) func() {
	to := 1 - from
	source, before := w.acls(from), w.acls(to)
	active := topicAccesses(w.where(func(m *modelTopic) bool { return m.active == to })...)
	groups := w.groupAccesses(to, before, w.where(func(m *modelTopic) bool { return m.active == to && m.released }))
	return func() {
		after := w.acls(to)
		require.Equal(w.t, source, w.acls(from))
		for _, a := range active {
			require.Equal(w.t, w.authorizes(to, before, a), w.authorizes(to, after, a), "the access to an active topic has changed: %v", a)
		}
		for _, a := range groups {
			require.False(w.t, w.authorizes(to, before, a) && !w.authorizes(to, after, a), "a client that has moved has lost %v", a)
		}
	}
}

func (w *world) round(from int) {
	names, to := w.mirroredFrom(from), 1-from
	if len(names) == 0 && (from == sideB || w.rng.IntN(2) == 0) { // the direction is stopped, or has ended as a whole
		return
	}
	w.step("round from", from)
	check := w.unaffected(from)
	_, err := w.syncers[from].Sync(w.t.Context())
	require.NoError(w.t, err)
	check()
	w.seen[from] = w.acls(from)
	target := w.acls(to)
	for _, a := range topicAccesses(names...) {
		want := a.op == kmsg.ACLOperationRead && w.authorizes(from, w.seen[from], a)
		if w.authorizes(to, target, a) {
			require.True(w.t, want || w.userDecides(to, false, a), "the standby allows %v", a)
		} else {
			require.True(w.t, !want || from == sideB || w.userDecides(to, true, a), "the standby denies %v", a)
		}
	}
}

func (w *world) settle() {
	for _, from := range []int{sideA, sideB, sideA} {
		w.round(from)
	}
}

// cutover promotes topics, or fails them over.
func (w *world) cutover(from int, names []string, withSource bool) Released {
	if !withSource { // the route must have seen the topics
		w.round(from)
	}
	w.step("cutover from", from, names, "with the source:", withSource)
	to, check := 1-from, w.unaffected(from)
	moved := w.where(func(m *modelTopic) bool { return m.active == to || !m.mirrored })
	before := w.acls(to)
	request := Request{Topics: w.list(from, names), WithSource: withSource, DryRun: true}
	planned, err := w.syncers[from].Release(w.t.Context(), request)
	require.NoError(w.t, err)
	require.Equal(w.t, before, w.acls(to), "a dry run has changed ACLs")
	for _, name := range names {
		m := w.topics[name]
		if m.active, m.mirrored, m.released = to, false, true; from == sideA {
			m.earlier = maps.Clone(w.byUser[sideB])
		}
	}
	request.Cutover, request.DryRun = strconv.Itoa(len(w.steps)), false
	released, err := w.syncers[from].Release(w.t.Context(), request)
	require.NoError(w.t, err)
	require.Equal(w.t, planned.Changes, released.Changes)
	require.Equal(w.t, planned.Warnings, released.Warnings)
	check()
	w.seen[from] = w.acls(from)
	target := w.acls(to)
	for _, name := range names {
		w.checkReleased(from, name, released, target, len(moved) > 0)
	}
	_, err = w.syncers[from].Release(w.t.Context(), request)
	require.NoError(w.t, err)
	require.Equal(w.t, target, w.acls(to), "a repeated Release has changed ACLs")
	return released
}

func (w *world) checkReleased(from int, name string, released Released, target []cluster.Binding, othersMoved bool) {
	to, expected := 1-from, w.expected(from, name)
	restored := func(scope status.Scope, user string) bool {
		return slices.ContainsFunc(released.Warnings, func(c status.Condition) bool {
			return c.Code == status.AccessRestored && c.Scope == scope && strings.Contains(c.Message, user) &&
				(scope == status.ScopeGroup || c.Subjects[0] == w.prefix[from]+name)
		})
	}
	writable := false
	for _, a := range slices.Concat(topicAccesses(name), w.groupAccesses(from, expected, []string{name})) {
		scope := status.ScopeTopic
		if a.kind == kmsg.ACLResourceTypeGroup {
			scope = status.ScopeGroup
		}
		switch allowed := w.authorizes(to, target, a); {
		case restored(scope, "User:*"), scope == status.ScopeGroup && othersMoved && (allowed || len(released.Unapplied) > 0):
			writable = writable || allowed && a.op == kmsg.ACLOperationWrite
		case allowed:
			writable = writable || a.op == kmsg.ACLOperationWrite
			require.True(w.t, w.authorizes(from, w.seen[from], a) || w.userDecides(to, false, a) || restored(scope, a.user), "silently granted: %v", a)
		default:
			require.True(w.t, !w.authorizes(from, expected, a) || w.userDecides(to, true, a), "locked out: %v", a)
		}
	}
	warned := slices.ContainsFunc(released.Warnings, func(c status.Condition) bool {
		return c.Code == status.NoWriter && c.Subjects[0] == w.prefix[from]+name
	})
	require.False(w.t, writable && warned, "no_writer for topic %s", name)
}

// stopAndCutOver stops the producers of a topic with ACLs, as an operator does before a promote.
func (w *world) stopAndCutOver(from int, name string) {
	w.round(from)
	expected, producers := w.expected(from, name), accesses(kmsg.ACLResourceTypeTopic, []string{name}, kmsg.ACLOperationWrite)
	if w.rng.IntN(2) == 0 {
		w.grant(from, acl("deny * write topic "+w.prefix[from]+name))
		defer w.revoke(from, acl("deny * write topic "+w.prefix[from]+name))
	} else {
		for _, b := range w.acls(from) {
			if !b.Deny && slices.ContainsFunc(append(producers, access{b.Principal, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, name}),
				func(a access) bool { return w.applies(from, b, a) }) {
				w.revoke(from, b)
			}
		}
	}
	w.round(from)
	w.cutover(from, []string{name}, w.rng.IntN(2) == 0)
	target := w.acls(1 - from)
	for _, a := range producers {
		require.True(w.t, !w.authorizes(from, expected, a) || w.authorizes(1-from, target, a) || w.userDecides(1-from, true, a), "stopped and locked out: %v", a)
	}
}

func pick[T any](w *world, all ...T) T { return all[w.rng.IntN(len(all))] }

func (w *world) some(names []string) []string {
	if w.rng.IntN(2) == 0 || len(names) == 0 {
		return names
	}
	return []string{pick(w, names...)}
}

func (w *world) randomACL(side int) cluster.Binding {
	who := pick(w, "allow u", "allow u", "allow v", "allow v", "allow w", "allow w", "allow *", "deny u", "deny v")
	if w.rng.IntN(3) == 0 {
		return acl(who + " " + pick(w, "read", "read", "all") + " group " + pick(w, "g1", "g2", "h", "g+", "*"))
	}
	name := pick(w, "*", w.prefix[side]+"pay+", w.prefix[side]+"pay+", w.prefix[side]+pick(w, modelTopics...), w.prefix[side]+pick(w, modelTopics...))
	return acl(who + " " + pick(w, "read", "write", "all") + " topic " + name)
}

// operate takes one step of an operator that changes no ACL.
func (w *world) operate() {
	side := w.rng.IntN(2)
	idle := w.some(w.where(func(m *modelTopic) bool { return !m.mirrored }))
	switch names, n := w.some(w.mirroredFrom(side)), w.rng.IntN(6); {
	case n < 3 && len(names) > 0:
		w.cutover(side, names, w.rng.IntN(2) == 0)
	case n == 3:
		w.step("undo", idle)
		for _, name := range idle {
			*w.topics[name] = modelTopic{active: 1 - w.topics[name].active, mirrored: true, earlier: w.topics[name].earlier}
		}
	case n == 4:
		w.failback(idle)
	default:
		w.round(side)
	}
}

func (w *world) failback(names []string) {
	w.step("failback", names)
	for _, name := range names {
		w.topics[name].mirrored = true
	}
}

// goHome makes A active for all topics again.
func (w *world) goHome() {
	w.failback(modelTopics)
	w.settle()
	if away := w.mirroredFrom(sideB); len(away) > 0 {
		w.cutover(sideB, away, true)
	}
	w.failback(modelTopics)
	w.settle()
}

func TestGeneratedCutovers(t *testing.T) {
	t.Parallel()
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, seed, []string{"", "a."}[seed%2])
			for range 8 {
				w.grant(sideA, w.randomACL(sideA))
			}
			for range w.rng.IntN(3) {
				w.grant(sideB, w.randomACL(sideB))
			}
			w.settle()
			a, b := w.acls(sideA), w.acls(sideB)
			w.cutover(sideA, w.some(modelTopics), true)
			for range 10 {
				w.operate()
			}
			w.goHome()
			require.Equal(t, a, w.acls(sideA), "round trips have changed the ACLs of A")
			require.Equal(t, b, w.acls(sideB), "round trips have changed the ACLs of B")

			for range 40 {
				switch side, n := w.rng.IntN(2), w.rng.IntN(12); {
				case n < 2:
					w.grant(side, w.randomACL(side))
				case n < 4:
					if b := pick(w, w.acls(side)...); b.Resource != kmsg.ACLResourceTypeCluster && !isMarker(b) {
						w.revoke(side, b)
					}
				case n == 4:
					w.step("a day passes")
					w.now = w.now.Add(recent)
				case n == 5 && len(w.mirroredFrom(side)) > 0:
					w.stopAndCutOver(side, pick(w, w.mirroredFrom(side)...))
				default:
					w.operate()
				}
			}
			w.goHome()
		})
	}
}

func TestRevocationAfterARoundTripRevokesOnBothClusters(t *testing.T) {
	t.Parallel()
	w, granted := newWorld(t, 0, ""), acls("allow u all topic pay+; allow u write topic *; allow u read group g+")
	w.grant(sideA, granted...)
	w.settle()
	w.cutover(sideA, modelTopics, true)
	w.goHome()
	w.revoke(sideA, granted...)
	w.settle()
	for side := range 2 {
		require.False(t, slices.ContainsFunc(w.acls(side), func(b cluster.Binding) bool { return b.Principal == "User:u" }), "side %d", side)
	}
}

func TestACLsThatWereRevokedOnTheOldSourceReturnOnlyWithTheClients(t *testing.T) {
	t.Parallel()
	w, granted := newWorld(t, 0, ""), acls("allow u read topic log; allow u write topic log; allow u read group g1")
	w.grant(sideA, granted...)
	w.settle()
	w.cutover(sideA, []string{"log"}, true)
	w.revoke(sideA, granted...)
	w.now = w.now.Add(10 * recent)
	w.failback([]string{"log"})
	w.settle()
	require.Len(t, w.acls(sideA), 1, "only the administrator's ACL")
	require.Len(t, w.cutover(sideB, []string{"log"}, false).Changes, len(granted))
	require.Subset(t, w.acls(sideA), granted)
}
