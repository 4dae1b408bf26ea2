package lifecycle

// This file draws schema registries and the applications that use them. registries_test.go has their oracle.

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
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

// reservationSubject has the placeholders with which the mirror reserves IDs.
const reservationSubject = "causeway-reserved-ids"

// belongsToMirror reports whether only the mirror uses a subject, for placeholders or to test the mode IMPORT.
func belongsToMirror(subject string) bool {
	return subject == reservationSubject || strings.HasPrefix(subject, "causeway-check-")
}

// sideSubjectInfix precedes the ID in the name of a subject that holds a relocated version.
const sideSubjectInfix = ".causeway.id"

// importPhase is the phase of the action `at` that starts when a subject has entered the mode IMPORT.
const importPhase = "import"

// codeNotPermitted is the error code for a registration in the wrong mode.
const codeNotPermitted = 42205

// schemaActions have no weight, because only withSchemas chooses them.
func schemaActions() []action {
	var (
		topics        = []string{"t1", "t1", "t2", "t2", "t3"}
		kinds         = []string{"avro", "avro", "avro", "reference", "reference", "protobuf", "json", "reused", "lost"}
		levels        = []string{"NONE", "FULL", "FORWARD", "inherited"}
		roles         = []string{"active", "standby"}
		faults        = []string{"refuse", "hang", "unavailable", "cut"}
		interruptions = []string{"kill-leader", "kill-leader", "restart", "refuse", "hang", "cut"}
	)
	return []action{
		{"register", application, 0, [][]string{topics, kinds}, func(w *world, a arguments) {
			w.register(a.topic(), a.values[1])
		}},
		{"delete-version", application, 0, [][]string{topics, {"oldest", "latest"}}, func(w *world, a arguments) {
			w.deleteVersion(a.topic(), a.is("latest"))
		}},
		{"hard-delete-version", application, 0, [][]string{topics}, func(w *world, a arguments) {
			w.hardDeleteVersion(a.topic())
		}},
		{"interrupt-import", fault, 0, [][]string{topics, interruptions}, func(w *world, a arguments) {
			w.interruptImport(a.topic(), a.values[1])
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
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 5)), options: s.options}
	if !g.chance(33) || s.replacesTwice() {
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

// replacesTwice reports whether a registry could be lost twice, after which it can repeat an ID (docs/concepts/limits.md).
func (s scenario) replacesTwice() bool {
	return len(slices.DeleteFunc(slices.Clone(s.steps), func(st step) bool { return st[0] != "replace" })) > 1
}

// withUsedRegistries adds other teams, hard deletes and interrupted imports to the scenarios with registries. It has its own
// random numbers, so it does not change the other steps of a seed.
func withUsedRegistries(s scenario, seed uint64) scenario {
	if !s.has("schemas") {
		return s
	}
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 89)), scenario: s}
	g.choose(teamOptions)
	if !g.has("other-teams") {
		g.exclude("lower-ids-b teams-type")
	}
	g.focus = g.pick([]string{"t1", "t1", "t2"})

	for _, name := range []string{"interrupt-import", "interrupt-import", "hard-delete-version"} {
		if !g.chance(35) {
			continue
		}
		at := g.positionAfter(-1)
		later := g.steps[at:]
		g.steps = slices.Clone(g.steps[:at])
		g.add(name)
		g.steps = append(g.steps, later...)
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
		movesTopics := slices.Contains([]string{"promote", "reverse", "failover"}, next[0])
		if movesTopics && g.chance(30) {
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
	phase := g.pick([]string{importPhase, importPhase, "after-drain", "after-groups", "after-stop", "after-record"})
	g.add("at", phase, "1ms")
	g.addStep(g.pick([]string{"kill-leader restart", "kill-leader restart", "register", "registry-outage"}))
}

// registry is the schema registry of a cluster.
type registry struct {
	host          string
	server        *http.Server
	fake          atomic.Pointer[registrytest.Registry] // changes when the cluster is replaced
	unavailable   atomic.Bool                           // a load balancer responds with the status 503
	closed        chan struct{}
	importStarted chan struct{}         // it has a receiver only in the step interrupt-import
	replaced      atomic.Bool           // the registry has lost its data
	teamSchemas   atomic.Int64          // the number of schemas that other teams have written
	teamError     atomic.Pointer[error] // of a registration that the oracle has not checked yet

	failing       bool      // the mirror cannot use the registry
	down          bool      // applications cannot use it either
	lastFailure   time.Time // when the latest fault has ended
	seen          []registrytest.Version
	checkedWrites int // the number of the mirror's writes that the oracle has checked
	// importing holds when the oracle first saw the current mode of a subject.
	importing map[string]time.Time
	// mirrorDisturbed is when the oracle last saw a fault that can keep the mirror from finishing an import.
	mirrorDisturbed time.Time
	// standbySince is when the registry was started as an empty standby. It is zero for the first registry of a.
	standbySince time.Time
}

// schemaModel is what the applications know about schemas.
type schemaModel struct {
	usedIDs      []usedID
	drafts       int                  // the number of schemas so far
	softDeleted  map[int]bool         // the IDs of the versions that applications have deleted
	levelChanged map[*topic]time.Time // when an application last changed the compatibility level
	teamTypeID   int                  // the ID of the version that another team has in the sharedSubject, or 0
	// forked has the topics, and the sharedSubject, whose version numbers can differ for good. An application has deleted a
	// version permanently, or has registered one in a registry that lacked a version of the other registry.
	forked map[string]bool
}

// usedID is an ID that a registry has given to an application.
type usedID struct {
	id         int
	topic      *topic
	schema     draft
	meaning    string // see meaningOf
	at         time.Time
	site       *site
	generation int  // of the topic
	undone     bool // an undo has proven that no record on that cluster has the ID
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
	if r := s.registry; r != nil {
		w.forgetUnusedIDs(s)
		w.emptyRegistry(s)
		r.standbySince = time.Now()
		w.net.Reset(r.host)
		return
	}

	r := &registry{host: "registry-" + s.name, closed: make(chan struct{}), importStarted: make(chan struct{})}
	if s.name != "a" {
		r.standbySince = time.Now()
	}
	r.fake.Store(w.newFake(s))
	r.server = &http.Server{Handler: w.registryHandler(r), ReadHeaderTimeout: time.Hour}
	s.registry = r
	listener := w.net.Listen(r.host, s.registryAddress())
	go func() { _ = r.server.Serve(listener) }() // it returns an error when the run ends
}

func (w *world) newFake(s *site) *registrytest.Registry {
	fake := registrytest.New(w.productOf(s))
	fake.SetCompatibility("", w.globalLevelOf(s))
	return fake
}

// emptyRegistry lets the registry of a cluster lose its data.
func (w *world) emptyRegistry(s *site) {
	r := s.registry
	r.replaced.Store(true)
	r.fake.Store(w.newFake(s))
	r.seen = nil
	r.checkedWrites = 0
	r.importing = nil
}

// noteUndoneIDs marks the IDs that the applications of a topic have got since the cutover that is being undone.
func (w *world) noteUndoneIDs(t *topic) {
	for i, used := range w.usedIDs {
		if used.topic == t && used.generation == t.generation {
			w.usedIDs[i].undone = true
		}
	}
}

// forgetUnusedIDs drops the IDs that only a lost registry has had, and that no record has.
func (w *world) forgetUnusedIDs(lost *site) {
	w.usedIDs = slices.DeleteFunc(w.usedIDs, func(used usedID) bool {
		return used.undone && used.site == lost && !lost.other.registry.resolves(used)
	})
}

// outOfReach reports whether a fault may have kept the mirror from reserving IDs in a standby. The remedy of
// schema_ids_not_reserved then keeps the producers away.
func (r *registry) outOfReach() bool {
	return !r.standbySince.IsZero() && !r.hasPlaceholder() && r.failedSince(r.standbySince)
}

func (r *registry) hasPlaceholder() bool { return len(r.versions(reservationSubject)) > 0 }

// registryHandler delays each response, so that a fault can happen between two requests of the mirror. Other teams
// register a schema before each write of the mirror, which is when they are most likely to be affected.
func (w *world) registryHandler(r *registry) http.HandlerFunc {
	return func(response http.ResponseWriter, request *http.Request) {
		if r.unavailable.Load() {
			http.Error(response, "no healthy upstream", http.StatusServiceUnavailable)
			return
		}
		if request.Method != http.MethodGet {
			w.registerForTeam(r)
		}
		r.fake.Load().ServeHTTP(response, request)
		if subject, ok := strings.CutPrefix(request.URL.Path, "/mode/"); ok && request.Method == http.MethodPut {
			w.noteMode(r, subject)
		}
		select {
		case <-time.After(latency):
		case <-r.closed:
		}
	}
}

// noteMode starts the importPhase if a subject has entered the mode IMPORT.
func (w *world) noteMode(r *registry, subject string) {
	if r.fake.Load().Mode(subject) != importMode {
		return
	}
	w.tap.checkTrigger([]byte(importMode))
	if belongsToMirror(subject) {
		return
	}
	select {
	case r.importStarted <- struct{}{}:
	default:
	}
}

// interruptImport registers a schema, and causes a fault when its subject has entered the mode IMPORT on the standby.
func (w *world) interruptImport(t *topic, kind string) {
	if !w.has("schemas") {
		return
	}
	standby := t.active.other
	leader := w.leader()
	w.register(t, "avro")
	select {
	case <-standby.registry.importStarted:
	case <-time.After(statusAge):
		return
	}

	switch kind {
	case "kill-leader":
		w.kill(leader, true)
	case "restart":
		w.restart()
	default:
		w.registryOutage(standby, kind)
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
	if !w.has("schemas") {
		return
	}
	w.softDeleted = map[int]bool{}
	w.levelChanged = map[*topic]time.Time{}
	w.forked = map[string]bool{}
	w.startTeams()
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

// changeRegistry lets an application change the registry of the cluster on which its topic is active. The oracle does not
// blame the mirror for that change.
func (w *world) changeRegistry(t *topic, change func(s *site, fake *registrytest.Registry)) {
	s := t.active
	if !w.has("schemas") || !usable(t, s) || s.registry.down || s.registry.outOfReach() {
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
		if !found {
			return
		}
		before := len(w.usedIDs)
		if _, ok := w.registerDraft(t, s, w.subjectOn(s, t), schema); !ok {
			w.usedIDs = w.usedIDs[:before] // no record needs the dependency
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
		return draft{Type: "PROTOBUF", Text: text}
	case "json":
		return draft{Type: "JSON", Text: fmt.Sprintf(`{"type": "object", "title": %q}`, name)}
	case "reference":
		dependency := draft{Type: "AVRO", Text: fmt.Sprintf(record, "In"+name, `["null", "int"]`)}
		text := fmt.Sprintf(record, name, `["null", "In`+name+`"]`)
		return draft{Type: "AVRO", Text: text, dependency: &dependency}
	}
	return draft{Type: "AVRO", Text: fmt.Sprintf(record, name, `["null", "int"]`)}
}

// registerDraft registers the dependency of a schema, and then the schema. It returns the version of the schema. The
// application gives up during an import, whose duration checkSubjectModes limits.
func (w *world) registerDraft(t *topic, s *site, subject string, schema draft) (stored registrytest.Version, ok bool) {
	request := schema.Schema
	if schema.dependency != nil {
		referenced, ok := w.registerDraft(t, s, sharedSubject, *schema.dependency)
		if !ok {
			return stored, false
		}
		request.References = []registrytest.Reference{{Name: "Amount", Subject: sharedSubject, Version: referenced.Version}}
	}

	w.noteFork(t, s, subject)
	id, err := s.registry.fake.Load().Register(subject, request)
	if rejected, ok := errors.AsType[*registrytest.Error](err); ok && rejected.Code == codeNotPermitted {
		w.logf("%s on %s rejects a registration: %v", subject, s.name, err)
		return stored, false
	}
	require.NoError(w.t, err)
	w.usedIDs = append(w.usedIDs, usedID{
		id: id, topic: t, schema: schema, meaning: s.registry.meaningOf(request), at: time.Now(), site: s, generation: t.generation,
	})

	live := s.registry.liveVersions(subject)
	stored = live[slices.IndexFunc(live, func(v registrytest.Version) bool { return v.ID == id })]
	w.logf("version %d of %s on %s has the ID %d", stored.Version, subject, s.name, id)
	return stored, true
}

// noteFork notes whether the next version of a subject may get a number that the other registry has used.
func (w *world) noteFork(t *topic, s *site, subject string) {
	name := t.name
	otherSubject := w.subjectOn(s.other, t)
	if subject == sharedSubject {
		name = sharedSubject
		otherSubject = sharedSubject
	}
	if len(missingVersions(s.other, otherSubject, s, subject)) > 0 {
		w.forked[name] = true
	}
}

// hardDeleteVersion deletes the latest version permanently. Confluent gives its number to the next schema.
func (w *world) hardDeleteVersion(t *topic) {
	w.deleteVersion(t, true)
	w.changeRegistry(t, func(s *site, fake *registrytest.Registry) {
		versions := s.registry.versions(w.subjectOn(s, t))
		if len(versions) == 0 {
			return
		}
		latest := versions[len(versions)-1]
		sharesID := func(other registrytest.Version) bool { return other.ID == latest.ID && other.Subject != latest.Subject }
		// The topic would no longer need an ID that counts as used, and that another subject keeps in the registry.
		if len(latest.Schema.References) > 0 || slices.ContainsFunc(fake.Versions(), sharesID) {
			return
		}
		// Such a registry still resolves the ID but lists it nowhere, so the sync cannot find it. The limits state that.
		if _, copied := s.other.registry.fake.Load().SchemaByID(latest.ID); !copied && w.productOf(s).HardDeleteKeepsID {
			return
		}
		require.NoError(w.t, fake.HardDelete(latest.Subject, latest.Version))
		w.forked[t.name] = true
		w.levelChanged[t] = time.Now() // the level can disappear with the last version
		w.logf("version %d of %s on %s is hard-deleted", latest.Version, latest.Subject, s.name)
	})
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
