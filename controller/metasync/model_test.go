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

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var seeds = flag.Int("seeds", 10, "the number of seeds of the generated tests")

// The sides of a world. Direction n mirrors from side n to the other side.
const sideA, sideB = 0, 1

var (
	modelTopics = []string{"log", "pay.a", "pay.b"}
	modelGroups = []string{"g1", "g2", "h"}
	modelUsers  = []string{"User:u", "User:v", "User:w"}
	modelIDs    = []string{"g1", "tx"} // transactional IDs; one is also the name of a group
)

// futureTopic does not exist. An application may create it after a cutover, or a route may discover it before.
const futureTopic = "pay.new"

// modelTopic is the state of a topic.
type modelTopic struct {
	active   int  // the side of the applications
	mirrored bool // from the active side to the other one
	released bool // by a cutover to the active side
	// earlier has the ACLs that users had created on B before the topic's last promotion to B.
	earlier map[admin.Binding]bool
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
	byUser  [2]map[admin.Binding]bool // the ACLs that users have created
	seen    [2][]admin.Binding        // the ACLs of each side when its direction has last read them
	steps   []string
	// patterns is true if the route selects its topics with a pattern. discovers is then true for at most one direction.
	patterns  bool
	discovers [2]bool
}

func newWorld(t *testing.T, seed uint64, prefix string) *world {
	t.Helper()
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: time.Now(), prefix: [2]string{"", prefix}, topics: map[string]*modelTopic{}}
	w.patterns = seed%4 < 2
	w.discovers[sideA] = w.patterns
	for side, id := range []string{"a", "b"} {
		_, w.sides[side] = connect(t, cluster.RoleTarget, id, nil, w.prefix[side]+"log", w.prefix[side]+"pay.a", w.prefix[side]+"pay.b")
		w.byUser[side] = map[admin.Binding]bool{}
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
		deps.MayMirror = func(_ context.Context, req *Request) func(string) bool {
			return func(string) bool { return w.discovers[from] && !req.WholeRoute }
		}
		if from == sideB {
			deps.Forward = w.syncers[sideA].deps.Store
		}
		w.syncers[from] = New(Config{ACLs: true, Timeout: time.Minute}, deps)
		readers := Readers{}
		for _, group := range modelGroups {
			for _, name := range modelTopics {
				readers[group] = append(readers[group], w.prefix[from]+name)
			}
		}
		w.syncers[from].SetReaders(readers)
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

func (w *world) acls(side int) []admin.Binding {
	found, err := w.sides[side].Admin.Bindings(context.WithoutCancel(w.t.Context()))
	require.NoError(w.t, err)
	slices.SortFunc(found.All, func(a, b admin.Binding) int { return strings.Compare(a.String(), b.String()) })
	return found.All
}

func (w *world) grant(side int, all ...admin.Binding) {
	w.step("grant on", side, all)
	present := w.acls(side)
	for _, b := range all {
		w.byUser[side][b] = w.byUser[side][b] || !slices.Contains(present, b)
	}
	require.Empty(w.t, w.sides[side].Admin.CreateBindings(w.t.Context(), all))
}

func (w *world) revoke(side int, all ...admin.Binding) {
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

// futureAccesses returns the requests that change futureTopic.
func futureAccesses() []access {
	return accesses(kmsg.ACLResourceTypeTopic, []string{futureTopic}, kmsg.ACLOperationCreate, kmsg.ACLOperationWrite)
}

// producerAccesses returns the requests of producers that name no topic.
func producerAccesses() []access {
	return slices.Concat(accesses(kmsg.ACLResourceTypeTransactionalId, modelIDs, kmsg.ACLOperationWrite),
		accesses(kmsg.ACLResourceTypeCluster, []string{"kafka-cluster"}, kmsg.ACLOperationIdempotentWrite))
}

// clientAccesses returns the requests to groups of the users that may read one of the topics, and the producerAccesses of
// the users that may write to one of them.
func (w *world) clientAccesses(side int, all []admin.Binding, topics []string) []access {
	return slices.DeleteFunc(append(producerAccesses(), accesses(kmsg.ACLResourceTypeGroup, modelGroups, kmsg.ACLOperationRead)...), func(a access) bool {
		op := kmsg.ACLOperationWrite
		if a.kind == kmsg.ACLResourceTypeGroup {
			op = kmsg.ACLOperationRead
		}
		return !slices.ContainsFunc(topics, func(name string) bool {
			return w.authorizes(side, all, access{a.user, op, kmsg.ACLResourceTypeTopic, name})
		})
	})
}

func (w *world) applies(side int, b admin.Binding, a access) bool {
	if a.kind == kmsg.ACLResourceTypeTopic {
		a.name = w.prefix[side] + a.name
	}
	return b.Resource == a.kind && (b.Name == a.name || b.Name == "*" || b.Prefixed && strings.HasPrefix(a.name, b.Name)) &&
		(b.Principal == a.user || b.Principal == "User:*") && (b.Operation == a.op || b.Operation == kmsg.ACLOperationAll)
}

func (w *world) has(side int, all []admin.Binding, deny bool, a access) bool {
	return slices.ContainsFunc(all, func(b admin.Binding) bool { return b.Deny == deny && w.applies(side, b, a) })
}

// authorizes decides like Kafka's StandardAuthorizer.
func (w *world) authorizes(side int, all []admin.Binding, a access) bool {
	return w.has(side, all, false, a) && !w.has(side, all, true, a)
}

// namesUser reports whether an ALLOW on a topic names a user.
func (w *world) namesUser(side int, all []admin.Binding, topic, user string) bool {
	return slices.ContainsFunc(all, func(b admin.Binding) bool {
		return !b.Deny && b.Principal == user && b.Resource == kmsg.ACLResourceTypeTopic && b.Matches(w.prefix[side]+topic)
	})
}

// userDecides reports whether a user has created an ACL for a request. ACL sync never deletes such an ACL.
func (w *world) userDecides(side int, deny bool, a access) bool {
	return w.has(side, slices.DeleteFunc(slices.Collect(maps.Keys(w.byUser[side])), func(b admin.Binding) bool { return !w.byUser[side][b] }), deny, a)
}

// expected returns the ACLs of the source whose access a topic's clients must get on the target.
func (w *world) expected(from int, name string) []admin.Binding {
	return slices.DeleteFunc(slices.Clone(w.seen[from]), func(b admin.Binding) bool {
		return from == sideB && !b.Deny && w.topics[name].earlier[b]
	})
}

// unaffected returns a function that checks that a direction has not changed its source, or the access to the topics
// that are active on its target, and that the clients of released topics have lost no group or transactional ID.
func (w *world) unaffected(from int) func() {
	to := 1 - from
	source, before := w.acls(from), w.acls(to)
	active := topicAccesses(w.where(func(m *modelTopic) bool { return m.active == to })...)
	released := w.where(func(m *modelTopic) bool { return m.active == to && m.released })
	groups := w.clientAccesses(to, before, released)
	// A topic that is open to all does not show that a principal has moved, so a DENY of the source still applies to it.
	groups = slices.DeleteFunc(groups, func(a access) bool {
		named := slices.ContainsFunc(released, func(topic string) bool { return w.namesUser(to, before, topic, a.user) })
		return !named && w.has(from, slices.Concat(source, w.seen[from]), true, a)
	})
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
	check, before := w.unaffected(from), w.acls(to)
	_, err := w.syncers[from].Sync(w.t.Context())
	require.NoError(w.t, err)
	check()
	w.seen[from] = w.acls(from)
	target := w.acls(to)
	for _, b := range target {
		require.True(w.t, b.Resource == kmsg.ACLResourceTypeTopic || b.Resource == kmsg.ACLResourceTypeGroup || slices.Contains(before, b), "a round has created %s", b)
	}
	for _, a := range futureAccesses() {
		mirrored := w.discovers[from] || slices.Contains(names, "pay.a") || slices.Contains(names, "pay.b")
		require.False(w.t, mirrored && w.authorizes(to, target, a) && !w.userDecides(to, false, a), "the standby allows %v", a)
	}
	for _, a := range producerAccesses() {
		require.False(w.t, len(names) == len(modelTopics) && w.authorizes(to, target, a) && !w.userDecides(to, false, a), "the standby allows %v", a)
	}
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
	whole, synced := len(names) == len(w.mirroredFrom(from)) && w.rng.IntN(4) > 0, !withSource || w.rng.IntN(2) == 0
	var plan Plan
	if synced { // for a failover, the route must have seen the topics
		plan = w.syncers[from].Plan(w.t.Context())
		w.round(from)
	}
	w.step("cutover from", from, names, "with the source:", withSource, "whole route:", whole)
	to, check := 1-from, w.unaffected(from)
	moved := w.where(func(m *modelTopic) bool { return m.active == to || !m.mirrored })
	before := w.acls(to)
	request := Request{Topics: w.list(from, names), WholeRoute: whole, WithSource: withSource, DryRun: true}
	planned, err := w.syncers[from].Release(w.t.Context(), request)
	require.NoError(w.t, err)
	require.Equal(w.t, before, w.acls(to), "a dry run has changed ACLs")
	for _, name := range names {
		m := w.topics[name]
		m.active = to
		m.mirrored = false
		m.released = true
		if from == sideA {
			m.earlier = maps.Clone(w.byUser[sideB])
		}
	}
	w.discovers[from] = w.discovers[from] && !whole
	request.Cutover, request.DryRun = strconv.Itoa(len(w.steps)), false
	released, err := w.syncers[from].Release(w.t.Context(), request)
	require.NoError(w.t, err)
	require.Equal(w.t, asApplied(planned).Changes, released.Changes)
	require.Equal(w.t, planned.Warnings, released.Warnings)
	if whole && synced {
		withheld := slices.DeleteFunc(plan.Changes, func(c Change) bool { return c.Status != Withheld })
		require.Equal(w.t, descriptions(withheld), descriptions(released.Changes), "the sync plan differs from the cutover")
	}
	check()
	w.seen[from] = w.acls(from)
	target := w.acls(to)
	w.checkFutureTopic(from, names, released, before, target)
	for _, name := range names {
		w.checkReleased(from, name, released, target, len(moved) > 0)
	}
	_, err = w.syncers[from].Release(w.t.Context(), request)
	require.NoError(w.t, err)
	require.Equal(w.t, target, w.acls(to), "a repeated Release has changed ACLs")
	return released
}

func descriptions(changes []Change) (all []string) {
	for i := range changes {
		all = append(all, changes[i].String())
	}
	return all
}

// checkFutureTopic checks the prefixed ACLs of a cutover by their effect on a topic that does not exist yet.
func (w *world) checkFutureTopic(from int, names []string, released Released, before, after []admin.Binding) {
	to, pay := 1-from, slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "pay") })
	mirrored := w.discovers[from] || slices.Contains(w.mirroredFrom(from), "pay.a") || slices.Contains(w.mirroredFrom(from), "pay.b")
	warned := status.Has(released.Warnings, status.PrefixNotReleased)
	for _, a := range futureAccesses() {
		switch allowed := w.authorizes(to, after, a); {
		case allowed && !w.authorizes(to, before, a) && !w.userDecides(to, false, a):
			require.False(w.t, mirrored, "a topic that may still be mirrored allows %v", a)
			require.True(w.t, w.authorizes(from, w.seen[from], a), "silently granted: %v", a)
		case !allowed && pay >= 0 && a.op == kmsg.ACLOperationCreate && w.authorizes(from, w.expected(from, names[pay]), a):
			require.True(w.t, warned || w.has(to, after, true, a), "silently lost: %v", a)
		}
	}
	if len(names) == len(modelTopics) && !mirrored && from == sideA && !slices.ContainsFunc(w.seen[from], func(b admin.Binding) bool { return b.Deny }) {
		for _, a := range futureAccesses() {
			prefixed := slices.DeleteFunc(slices.Clone(w.seen[from]), func(b admin.Binding) bool { return !b.Prefixed })
			require.True(w.t, !w.authorizes(from, prefixed, a) || w.has(to, after, false, a), "a cutover of the whole prefix has lost %v", a)
		}
	}
}

func (w *world) checkReleased(from int, name string, released Released, target []admin.Binding, othersMoved bool) {
	to, expected := 1-from, w.expected(from, name)
	// A client ACL is not copied if a user of the target has given that name to another principal.
	narrowed := func(a access) bool {
		return a.kind != kmsg.ACLResourceTypeTopic && slices.ContainsFunc(w.seen[from], func(b admin.Binding) bool {
			warns := func(c status.Condition) bool {
				return c.Code == status.PrefixNotReleased && c.Subjects[0] == b.String()
			}
			return w.applies(from, b, a) && slices.ContainsFunc(released.Warnings, warns)
		})
	}
	// A topic that all principals may write to does not make them clients, so their producer ACLs are not copied.
	unnamed := func(a access) bool {
		return slices.Contains(producerAccesses(), a) && !w.namesUser(from, expected, name, a.user)
	}
	writable := false
	for _, a := range slices.Concat(topicAccesses(name), w.clientAccesses(from, expected, []string{name})) {
		scope := scopeOf(a.kind)
		writes := scope == status.ScopeTopic && a.op == kmsg.ACLOperationWrite
		switch allowed := w.authorizes(to, target, a); {
		case scope != status.ScopeTopic && othersMoved && (allowed || len(released.Unapplied) > 0):
			writable = writable || allowed && writes
		case allowed:
			writable = writable || writes
			require.True(w.t, w.authorizes(from, w.seen[from], a) || w.userDecides(to, false, a), "silently granted: %v", a)
		default:
			require.True(w.t, !w.authorizes(from, expected, a) || w.userDecides(to, true, a) || narrowed(a) || unnamed(a), "locked out: %v", a)
		}
	}
	warned := slices.ContainsFunc(released.Warnings, func(c status.Condition) bool {
		return c.Code == status.NoWriter && c.Subjects[0] == w.prefix[from]+name
	})
	require.False(w.t, writable && warned, "no_writer for topic %s", name)
}

// stopAndCutOver revokes the access of all producers of a topic just before its cutover.
func (w *world) stopAndCutOver(from int, name string) {
	w.round(from)
	producers := accesses(kmsg.ACLResourceTypeTopic, []string{name}, kmsg.ACLOperationWrite)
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
		require.True(w.t, !w.authorizes(1-from, target, a) || w.userDecides(1-from, false, a), "revoked access is back: %v", a)
	}
}

func pick[T any](w *world, all ...T) T { return all[w.rng.IntN(len(all))] }

func (w *world) some(names []string) []string {
	if w.rng.IntN(2) == 0 || len(names) == 0 {
		return names
	}
	return []string{pick(w, names...)}
}

func (w *world) randomACL(side int) admin.Binding {
	who := pick(w, "allow u", "allow u", "allow v", "allow v", "allow w", "allow w", "allow *", "deny u", "deny v")
	switch w.rng.IntN(10) {
	case 0, 1:
		return acl(who + " " + pick(w, "read", "read", "all") + " group " + pick(w, "g1", "g2", "h", "g+", "*"))
	case 2, 3:
		return acl(who + " " + pick(w, "write", "write", "all") + " transactionalid " + pick(w, "g1", "tx", "g+", "*"))
	case 4:
		return acl(pick(w, who+" idempotentwrite", who+" idempotentwrite", "deny u all") + " cluster kafka-cluster")
	}
	name := pick(w, "*", w.prefix[side]+"pay+", w.prefix[side]+"pay+", w.prefix[side]+pick(w, modelTopics...), w.prefix[side]+pick(w, modelTopics...))
	return acl(who + " " + pick(w, "read", "read", "write", "write", "all", "all", "create") + " topic " + name)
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
		w.resumeDiscovery()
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
	w.resumeDiscovery()
}

// resumeDiscovery lets a direction discover topics again if it mirrors all topics.
func (w *world) resumeDiscovery() {
	for side := range 2 {
		if w.patterns && len(w.mirroredFrom(side)) == len(modelTopics) {
			w.discovers[side], w.discovers[1-side] = true, false
		}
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

// withSeedsThatFoundFaults returns the seeds that the flag selects, and the given ones.
func withSeedsThatFoundFaults(all ...uint64) []uint64 {
	for seed := range uint64(*seeds) {
		all = append(all, seed)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

func TestGeneratedCutovers(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	for _, seed := range withSeedsThatFoundFaults(307, 316, 389) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, seed, []string{"", "a."}[seed%2])
			for range 12 {
				w.grant(sideA, w.randomACL(sideA))
			}
			for range w.rng.IntN(3) {
				if b := w.randomACL(sideB); !b.Deny || isClientACL(b) { // a DENY on a topic returns with the topic
					w.grant(sideB, b)
				}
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
					if b := pick(w, w.acls(side)...); b.Principal != "User:admin" && !isDirectionTag(b) {
						w.revoke(side, b)
					}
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
		require.False(t, slices.ContainsFunc(w.acls(side), func(b admin.Binding) bool { return b.Principal == "User:u" }), "side %d", side)
	}
}

func TestACLsThatWereRevokedOnTheOldSourceReturnOnlyWithTheClients(t *testing.T) {
	t.Parallel()
	w, granted := newWorld(t, 0, ""), acls("allow u read topic log; allow u write topic log; allow u read group g1")
	w.grant(sideA, granted...)
	w.settle()
	w.cutover(sideA, []string{"log"}, true)
	w.revoke(sideA, granted...)
	w.failback([]string{"log"})
	w.settle()
	require.Len(t, w.acls(sideA), 1, "only the administrator's ACL")
	require.Len(t, w.cutover(sideB, []string{"log"}, false).Changes, len(granted))
	require.Subset(t, w.acls(sideA), granted)
}

func TestDenyThatWasCreatedDuringADisasterReturnsWithTheClients(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 0, "")
	w.grant(sideA, acl("allow u write topic log"))
	w.settle()
	w.grant(sideB, acl("deny u all topic *"))
	w.cutover(sideA, modelTopics, false)
	w.goHome()
	require.False(t, w.authorizes(sideA, w.acls(sideA), access{"User:u", writes, kmsg.ACLResourceTypeTopic, "log"}))
}

func TestPartialCutoversAddUpToAPrefixedACL(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 0, "a.")
	w.grant(sideA, acl("allow u all topic pay+"))
	w.settle()
	for _, name := range []string{"pay.a", "pay.b"} {
		require.True(t, status.Has(w.cutover(sideA, []string{name}, true).Warnings, status.PrefixNotReleased))
	}
	require.NotContains(t, w.acls(sideB), acl("allow u all topic a.pay+"), "the route still discovers topics")
	w.discovers[sideA] = false
	w.cutover(sideA, []string{"log"}, false)
	require.Contains(t, w.acls(sideB), acl("allow u all topic a.pay+"))
}

func TestPartialCutoverWithdrawsThePrefixedACLOfAnUndoneCutover(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Config{ACLs: true}, nil, nil)
	f.grant(f.deps.Source, "allow app write topic ord+")
	topics := f.deps.Topics
	f.promote(true)
	f.requireTargetACLs("allow app write topic ord+")
	f.deps.Topics = topics // no round follows the undo
	f.deps.MayMirror = func(context.Context, *Request) func(string) bool { return func(string) bool { return true } }
	_, err := f.Release(t.Context(), Request{Cutover: "2", Topics: topics(), WithSource: true})
	require.NoError(t, err)
	f.requireTargetACLs("allow app write topic orders")
}
