package lifecycle

// This file has the other teams that use the schema registries, and the part of property 14 that protects them.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// teamOptions apply to the scenarios with the option "schemas".
var teamOptions = []option{
	{"other-teams", 50},  // both registries have the teamSubject, which gets new versions all the time
	{"lower-ids-b", 50},  // with other-teams, the registry of b starts with the lower IDs
	{"teams-type", 30},   // with other-teams, the registry of b starts with its own sharedSubject
	{"global-level", 40}, // the registries have different global compatibility levels
}

// teamSubject is named after a topic that the route does not have. Each registry has other schemas in it.
const teamSubject = "billing-value"

// higherFirstID is the first ID of the registry that starts with the higher IDs. No scenario has that many schemas.
const higherFirstID = 20_000

// globalLevelOf returns the global compatibility level that the registry of a cluster must keep.
func (w *world) globalLevelOf(s *site) string {
	if w.has("global-level") && s.name == "a" {
		return "FULL"
	}
	return "BACKWARD"
}

// startTeams gives both registries their first schemas, with IDs that do not collide.
func (w *world) startTeams() {
	if !w.has("other-teams") {
		return
	}
	a := w.sites[0].registry
	b := w.sites[1].registry
	higher := b
	if w.has("lower-ids-b") {
		higher = a
	}
	first := registrytest.Version{Subject: teamSubject, ID: higherFirstID, Schema: higher.newTeamSchema()}
	require.NoError(w.t, higher.fake.Load().Import(first))
	w.registerForTeams()

	if w.has("teams-type") {
		id, err := b.fake.Load().Register(sharedSubject, b.newTeamSchema())
		require.NoError(w.t, err)
		user := b.newTeamSchema()
		user.References = []registrytest.Reference{{Name: "Amount", Subject: sharedSubject, Version: 1}}
		_, err = b.fake.Load().Register(teamSubject, user)
		require.NoError(w.t, err)
		w.teamTypeID = id
		w.forked[sharedSubject] = true
	}
}

func (r *registry) newTeamSchema() registrytest.Schema {
	return registrytest.Avro(fmt.Sprint(strings.ReplaceAll(r.host, "-", "_"), r.teamSchemas.Add(1)))
}

func (w *world) registerForTeams() {
	for _, s := range w.sites {
		w.registerForTeam(s.registry)
	}
}

// registerForTeam is safe for concurrent use. A replaced registry starts with the ID 1 again, so the teams wait until it has
// a placeholder. They would otherwise cause a conflict that only an operator can resolve.
func (w *world) registerForTeam(r *registry) {
	if !w.has("other-teams") || r.replaced.Load() && !r.hasPlaceholder() {
		return
	}
	if _, err := r.fake.Load().Register(teamSubject, r.newTeamSchema()); err != nil {
		r.teamError.Store(&err)
	}
}

// checkTeams checks that the other teams can use a registry as if the mirror did not exist.
func (w *world) checkTeams(s *site, writes []string) {
	if err := s.registry.teamError.Swap(nil); err != nil {
		w.violate(14, "team-cannot-register", nil, "on %s: %v", s.name, *err)
	}
	fake := s.registry.fake.Load()
	if mode, level := fake.Mode(""), fake.Compatibility(""); mode != readWrite || level != w.globalLevelOf(s) {
		w.violate(14, "global-setting-changed", nil, "the registry of %s has the mode %s and the level %s", s.name, mode, level)
	}

	for _, write := range writes {
		subject := subjectOfWrite(write)
		if !w.mayWrite(s, subject) {
			w.violate(14, "foreign-subject-written", nil, "the registry of %s has received %s", s.name, write)
		}
	}
}

// subjectOfWrite returns the subject in a request such as "PUT /mode/S". It returns "" for a global setting.
func subjectOfWrite(write string) string {
	_, resource, _ := strings.Cut(write, " /")
	_, rest, _ := strings.Cut(resource, "/")
	subject, _, _ := strings.Cut(rest, "/")
	return subject
}

// mayWrite reports whether the mirror may change a subject in the registry of a cluster.
func (w *world) mayWrite(s *site, subject string) bool {
	if subject == sharedSubject { // it belongs to another team for as long as only that team has one of its versions
		hasTeamType := slices.ContainsFunc(s.registry.versions(subject), func(v registrytest.Version) bool { return v.ID == w.teamTypeID })
		return !hasTeamType || s.other.registry.resolves(usedID{id: w.teamTypeID})
	}
	main, _, _ := strings.Cut(subject, sideSubjectInfix)
	ofTopic := slices.ContainsFunc(w.topics, func(t *topic) bool { return main == w.subjectOn(s, t) })
	return ofTopic || main == sharedSubject || belongsToMirror(subject)
}
