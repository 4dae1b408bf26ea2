package lifecycle

// This file draws schema registries and the applications that use them. registries_test.go has their oracle.

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/registrytest"
	"github.com/causeway-mirror/causeway/test/simulation"
)

// schemaOptions apply to the scenarios with the option "schemas", which gives each cluster a Confluent registry.
var schemaOptions = []option{
	{"schemas", 100},
	{"axonops-a", 40},
	{"axonops-b", 40},
	{"karapace-a", 50},       // it replaces axonops-a, if the cluster a never becomes a standby
	{"empty-registries", 15}, // otherwise t1 and t2 start with a schema
	{"loses-registry", 30},   // the active registry loses its data after the last cutover
}

// The modes of a registry.
const (
	readWrite  = "READWRITE"
	importMode = "IMPORT"
)

// sharedSubject has the schemas that others reference. It is named after no topic.
const sharedSubject = "shared.Amount"

// The placeholders with which the mirror reserves IDs.
const (
	reservationSubject = "causeway-reserved-ids"
	firstReservedID    = 1_000_000
)

// reservationPhase is the phase of the action `at` that starts when a registry has stored the placeholder for a range
// of IDs. The registry is not writable yet.
const reservationPhase = "reservation"

// schemaActions have no weight, because only withSchemas chooses them.
func schemaActions() []action {
	var (
		topics = []string{"t1", "t1", "t2", "t2", "t3"}
		kinds  = []string{"avro", "avro", "avro", "reference", "reference", "protobuf", "json", "reused", "lost"}
		levels = []string{"NONE", "FULL", "FORWARD", "inherited"}
		roles  = []string{"active", "standby"}
		faults = []string{"refuse", "hang", "unavailable", "cut"}
	)
	return []action{
		{"register", application, 0, [][]string{topics, kinds}, func(w *world, a arguments) {
			w.register(a.topic(), a.values[1])
		}},
		{"delete-version", application, 0, [][]string{topics, {"oldest", "latest"}}, func(w *world, a arguments) {
			w.deleteVersion(a.topic(), a.is("latest"))
		}},
		{"set-compatibility", application, 0, [][]string{topics, levels}, func(w *world, a arguments) {
			w.setCompatibility(a.topic(), a.values[1])
		}},
		{"registry-outage", fault, 0, [][]string{topics, roles, faults}, func(w *world, a arguments) {
			w.registryOutage(a.site(), a.values[2])
		}},
	}
}

// withSchemas adds registries to a third of the scenarios. It has its own random numbers, so it does not change the other
// steps of a seed.
func withSchemas(s scenario, seed uint64) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 5)), scenario: scenario{options: s.options}}
	if !g.chance(33) {
		return s
	}
	g.choose(schemaOptions)
	if !s.sharesTarget() { // every other run can end with a failback, and Karapace cannot import
		g.exclude("karapace-a")
	}
	g.focus = g.pick([]string{"t1", "t1", "t2"})

	for i, st := range s.steps {
		interrupts := slices.ContainsFunc(s.steps[max(0, i-2):i], step.postpones)
		if !interrupts {
			g.schemaStepsBefore(st)
		}
		g.steps = append(g.steps, st)
		if slices.Contains(cutoverActions, st[0]) {
			g.schemaStepsAfterCutover()
		}
	}
	return g.scenario
}

// schemaStepsBefore adds the steps that precede a step of the original scenario.
func (g *generator) schemaStepsBefore(next step) {
	switch {
	case next[0] == "outage" && g.chance(75): // the registry is lost with its cluster, and often with a new schema
		g.maybe(70, "register", g.focus)
		g.maybe(15, "delete-version", g.focus)
		g.add("registry-outage", next[1], next[2], next[3])
	case slices.Contains(cutoverActions, next[0]) || next.postpones():
		g.maybe(15, "registry-outage", g.focus)
		if g.chance(50) {
			g.changeSchemas()
		}
		movesRegistry := slices.Contains([]string{"promote", "reverse", "failover"}, next[0])
		if movesRegistry && g.chance(30) {
			g.interruptForSchemas()
		}
	case g.chance(15):
		g.changeSchemas()
	case g.chance(4):
		g.add("registry-outage")
	case g.chance(2):
		g.add("register")
		g.add("kill-leader", "restart")
	}
}

// schemaStepsAfterCutover lets applications use the new registry at once, when it is most likely to repeat an ID.
func (g *generator) schemaStepsAfterCutover() {
	g.maybe(60, "register")
	g.maybe(35, "register", g.focus, "lost")
	if g.chance(20) {
		g.changeSchemas()
	}
}

func (g *generator) changeSchemas() {
	g.add(g.pick([]string{"register", "register", "register", "register", "delete-version", "set-compatibility"}))
}

// interruptForSchemas postpones a step into the next cutover.
func (g *generator) interruptForSchemas() {
	phase := g.pick([]string{reservationPhase, reservationPhase, "after-drain", "after-groups", "after-stop", "after-record"})
	g.add("at", phase, "1ms")
	g.addStep(g.pick([]string{"kill-leader restart", "kill-leader restart", "register", "registry-outage"}))
}

// registry is the schema registry of a cluster.
type registry struct {
	host        string
	server      *http.Server
	fake        atomic.Pointer[registrytest.Registry] // changes when the cluster is replaced
	unavailable atomic.Bool                           // a load balancer responds with the status 503
	closed      chan struct{}

	failing     bool      // the mirror cannot use the registry
	down        bool      // applications cannot use it either
	lastFailure time.Time // when the latest fault has ended
	seen        []registrytest.Version
	modeChanged atomic.Pointer[time.Time] // when the mirror last set the global mode
	// standbySince is when the registry was started as an empty standby. It is zero for the first registry of a.
	standbySince time.Time
}

// schemaModel is what the applications know about schemas.
type schemaModel struct {
	usedIDs      []usedID
	drafts       int                  // the number of schemas so far
	softDeleted  map[int]bool         // the IDs of the versions that applications have deleted
	levelChanged map[*topic]time.Time // when an application last changed the compatibility level
	// forked is true if an application has registered a schema in a registry that lacked a version of the other one.
	// Version numbers can then differ for good.
	forked bool
}

// usedID is an ID that a registry has given to an application.
type usedID struct {
	id      int
	topic   *topic
	schema  draft
	meaning string // see meaningOf
	at      time.Time
}

// draft is a schema as an application has it. The version in its reference depends on the registry.
type draft struct {
	registrytest.Schema

	dependency *draft // nil without a reference
}

func (w *world) productOf(s *site) registrytest.Product {
	switch {
	case w.has("karapace-" + s.name):
		return registrytest.Karapace
	case w.has("axonops-" + s.name):
		return registrytest.AxonOps
	}
	return registrytest.Confluent
}

func (s *site) registryAddress() string { return strings.Replace(s.address, ":9092", ":8081", 1) }

// startRegistry gives a new or replaced cluster an empty registry. The registry has a host of its own, so that it can fail
// with or without its cluster.
func (w *world) startRegistry(s *site) {
	if !w.has("schemas") {
		return
	}
	empty := registrytest.New(w.productOf(s))
	if r := s.registry; r != nil {
		w.forgetUnknowableIDs(s)
		r.fake.Store(empty)
		r.seen = nil
		r.standbySince = time.Now()
		w.net.Reset(r.host)
		return
	}

	r := &registry{host: "registry-" + s.name, closed: make(chan struct{})}
	if s.name != "a" {
		r.standbySince = time.Now()
	}
	r.fake.Store(empty)
	r.server = &http.Server{Handler: w.registryHandler(r), ReadHeaderTimeout: time.Hour}
	s.registry = r
	listener := w.net.Listen(r.host, s.registryAddress())
	go func() { _ = r.server.Serve(listener) }() // it returns an error when the run ends
}

// forgetUnknowableIDs drops the IDs of a lost registry of which no trace remains, because the other registry has stayed
// writable and has never got them. That happens after an undo, which has proven that no record has these IDs.
func (w *world) forgetUnknowableIDs(lost *site) {
	other := lost.other.registry
	highest := 0
	for _, v := range other.fake.Load().Versions() {
		highest = max(highest, v.ID)
	}
	w.usedIDs = slices.DeleteFunc(w.usedIDs, func(used usedID) bool {
		return used.id > max(highest, firstReservedID) && other.mode() == readWrite
	})
}

// outOfReach reports whether a fault may have kept the mirror from both putting a standby into IMPORT mode and reserving IDs in
// it. The remedy of registry_not_switched then keeps the producers away.
func (r *registry) outOfReach() bool {
	return r.neverActive() && r.failedSince(r.standbySince)
}

// activeSince reports whether the registry has been writable all the time since a moment.
func (r *registry) activeSince(start time.Time) bool {
	changed := r.modeChanged.Load()
	return r.mode() == readWrite && (changed == nil || changed.Before(start))
}

func (r *registry) neverActive() bool {
	return !r.standbySince.IsZero() && len(r.versions(reservationSubject)) == 0
}

// registryHandler delays each response, so that a fault can happen between two requests of the mirror.
func (w *world) registryHandler(r *registry) http.HandlerFunc {
	return func(response http.ResponseWriter, request *http.Request) {
		if r.unavailable.Load() {
			http.Error(response, "no healthy upstream", http.StatusServiceUnavailable)
			return
		}
		if request.Method == http.MethodPut && request.URL.Path == "/mode" {
			r.modeChanged.Store(new(time.Now()))
		}
		r.fake.Load().ServeHTTP(response, request)
		w.tap.checkTrigger([]byte(request.Method + " " + request.URL.Path))
		select {
		case <-time.After(latency):
		case <-r.closed:
		}
	}
}

func (w *world) closeRegistries() {
	for _, s := range w.sites {
		if s.registry != nil {
			close(s.registry.closed)
			_ = s.registry.server.Close() // the simulated listener never fails
		}
	}
}

// registryOutage lasts until the next heal. With "cut", applications can still use the registry.
//
// The outage is not in w.faults. The other properties therefore excuse nothing because of it.
func (w *world) registryOutage(s *site, kind string) {
	r := s.registry
	if r == nil {
		return
	}
	r.failing = true
	r.down = r.down || kind != "cut"
	switch kind {
	case "unavailable":
		r.unavailable.Store(true)
	case "hang":
		w.net.Set(r.host, "*", simulation.Hanging)
	default:
		w.net.Set(r.host, "*", simulation.Refused)
	}

	w.repairs = append(w.repairs, func() {
		r.failing = false
		r.down = false
		r.lastFailure = time.Now()
		r.unavailable.Store(false)
		w.net.Set(r.host, "*", simulation.Up)
	})
}

// registerFirstSchemas runs before the mirror starts.
func (w *world) registerFirstSchemas() {
	w.softDeleted = map[int]bool{}
	w.levelChanged = map[*topic]time.Time{}
	if !w.has("empty-registries") {
		w.register(w.topics[0], "avro")
		w.register(w.topics[1], "avro")
	}
}

// subjectOn returns the subject of a topic in the registry of a cluster. Merged topics keep the names of their subjects.
func (w *world) subjectOn(s *site, t *topic) string {
	if w.has("fan-in") && t != w.topics[2] {
		s = w.sites[0]
	}
	return w.nameOn(s, t) + "-value"
}

// writableRegistry returns the cluster whose registry the applications of a topic can change, or nil. They prefer the
// registry of their own cluster.
func (w *world) writableRegistry(t *topic) *site {
	if !w.has("schemas") || !usable(t, t.active) {
		return nil
	}
	for _, s := range []*site{t.active, t.active.other} {
		if s.registry.fake.Load().Mode(w.subjectOn(s, t)) != readWrite {
			continue
		}
		if s != t.active && s.registry.neverActive() { // no plan has named it as the registry to use
			return nil
		}
		if s.registry.down || s.registry.outOfReach() { // an outage is no reason to write to the other registry
			return nil
		}
		return s
	}
	return nil
}

// changeRegistry lets an application change a registry. The oracle does not blame the mirror for that change.
func (w *world) changeRegistry(t *topic, change func(s *site, fake *registrytest.Registry)) {
	s := w.writableRegistry(t)
	if s == nil {
		return
	}
	w.checkVersionsKept(s)
	change(s, s.registry.fake.Load())
	s.registry.seen = s.registry.fake.Load().Versions()
}

// register registers a schema as a serializer does. With "reused", it is the latest schema of another topic. With "lost",
// it is the latest schema of the topic whose ID the registry does not have.
func (w *world) register(t *topic, kind string) {
	w.changeRegistry(t, func(s *site, _ *registrytest.Registry) {
		schema, found := w.chooseSchema(t, kind, s)
		if found {
			w.forked = w.forked || w.lacksVersions(s)
			w.registerDraft(t, s, w.subjectOn(s, t), schema)
		}
	})
}

func (w *world) chooseSchema(t *topic, kind string, s *site) (schema draft, found bool) {
	if kind != "reused" && kind != "lost" {
		return w.newDraft(kind), true
	}
	for _, used := range slices.Backward(w.usedIDs) {
		lost := used.topic == t && !s.registry.resolves(used)
		if kind == "lost" && lost || kind == "reused" && used.topic != t {
			return used.schema, true
		}
	}
	return draft{}, false
}

// newDraft returns a schema with a unique name. Its fields have defaults, so every compatibility level accepts it.
func (w *world) newDraft(kind string) draft {
	const record = `{"type": "record", "name": %q, "fields": [{"name": "amount", "type": %s, "default": null}]}`
	name := fmt.Sprint("Schema", w.drafts)
	w.drafts++
	switch kind {
	case "protobuf":
		text := fmt.Sprintf("syntax = \"proto3\";\nmessage %s {\n  int32 amount = 1;\n}\n", name)
		return draft{Schema: registrytest.Schema{Type: "PROTOBUF", Text: text}}
	case "json":
		return draft{Schema: registrytest.Schema{Type: "JSON", Text: fmt.Sprintf(`{"type": "object", "title": %q}`, name)}}
	case "reference":
		dependency := draft{Schema: registrytest.Schema{Type: "AVRO", Text: fmt.Sprintf(record, "In"+name, `["null", "int"]`)}}
		text := fmt.Sprintf(record, name, `["null", "In`+name+`"]`)
		return draft{Schema: registrytest.Schema{Type: "AVRO", Text: text}, dependency: &dependency}
	}
	return draft{Schema: registrytest.Schema{Type: "AVRO", Text: fmt.Sprintf(record, name, `["null", "int"]`)}}
}

// registerDraft registers the dependency of a schema, and then the schema. It returns the version of the schema.
func (w *world) registerDraft(t *topic, s *site, subject string, schema draft) registrytest.Version {
	request := schema.Schema
	if schema.dependency != nil {
		referenced := w.registerDraft(t, s, sharedSubject, *schema.dependency)
		request.References = []registrytest.Reference{{Name: "Amount", Subject: sharedSubject, Version: referenced.Version}}
	}

	fake := s.registry.fake.Load()
	id, err := fake.Register(subject, request)
	require.NoError(w.t, err)
	w.usedIDs = append(w.usedIDs, usedID{id: id, topic: t, schema: schema, meaning: s.registry.meaningOf(request), at: time.Now()})

	live := s.registry.liveVersions(subject)
	stored := live[slices.IndexFunc(live, func(v registrytest.Version) bool { return v.ID == id })]
	w.logf("version %d of %s on %s has the ID %d", stored.Version, subject, s.name, id)
	return stored
}

// deleteVersion soft-deletes a version. The records that have its ID must stay readable.
func (w *world) deleteVersion(t *topic, latest bool) {
	w.changeRegistry(t, func(s *site, fake *registrytest.Registry) {
		live := s.registry.liveVersions(w.subjectOn(s, t))
		if len(live) == 0 {
			return
		}
		deleted := live[0]
		if latest {
			deleted = live[len(live)-1]
		}
		require.NoError(w.t, fake.SoftDelete(deleted.Subject, deleted.Version))
		w.softDeleted[deleted.ID] = true
		w.logf("version %d of %s on %s is soft-deleted", deleted.Version, deleted.Subject, s.name)
	})
}

func (w *world) setCompatibility(t *topic, level string) {
	w.changeRegistry(t, func(s *site, fake *registrytest.Registry) {
		subject := w.subjectOn(s, t)
		if len(s.registry.liveVersions(subject)) > 0 {
			fake.SetCompatibility(subject, strings.TrimPrefix(level, "inherited"))
			w.levelChanged[t] = time.Now()
		}
	})
}
