package lifecycle

// This file has property 14. It reads the contents of the registries, and not what the mirror has recorded about them.

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/registrytest"
)

// schemaCodes matches the codes of all conditions, blockers and warnings of schema sync.
var schemaCodes = regexp.MustCompile(`schema|registry`)

const (
	schemaRelocated      = "schema_relocated"
	schemaDiffers        = "schema_differs"
	idsNotReserved       = "schema_ids_not_reserved"
	registryLacksSchemas = "registry_lacks_schemas"
	wrongSourceRegistry  = "wrong_source_registry"
)

// meaningOf returns what a deserializer reads with a schema: its text and those of its references, in any formatting.
func (r *registry) meaningOf(schema registrytest.Schema) string {
	text := strings.Join(strings.Fields(schema.Text), "")
	var parsed any
	if json.Unmarshal([]byte(text), &parsed) == nil {
		sorted, _ := json.Marshal(parsed) // every parsed value can be encoded
		text = string(sorted)
	}

	meanings := []string{schema.Type + " " + text}
	for _, reference := range schema.References {
		referenced, _ := findVersion(r.fake.Load().Versions(), reference.Subject, reference.Version)
		meanings = append(meanings, "("+r.meaningOf(referenced.Schema)+")")
	}
	return strings.Join(meanings, " with ")
}

func findVersion(versions []registrytest.Version, subject string, number int) (registrytest.Version, bool) {
	for _, v := range versions {
		if v.Subject == subject && v.Version == number {
			return v, true
		}
	}
	return registrytest.Version{}, false
}

// versions includes the soft-deleted versions of a subject.
func (r *registry) versions(subject string) []registrytest.Version {
	return slices.DeleteFunc(r.fake.Load().Versions(), func(v registrytest.Version) bool { return v.Subject != subject })
}

func (r *registry) liveVersions(subject string) []registrytest.Version {
	return slices.DeleteFunc(r.versions(subject), func(v registrytest.Version) bool { return v.Deleted })
}

func (r *registry) resolves(used usedID) bool {
	_, found := r.fake.Load().SchemaByID(used.id)
	return found
}

// failedSince reports whether a fault has kept the mirror from the registry after a time.
func (r *registry) failedSince(start time.Time) bool { return r.failing || r.lastFailure.After(start) }

// registryFails reports whether the mirror cannot use one of the registries.
func (w *world) registryFails() bool {
	return w.has("schemas") && (w.sites[0].registry.failing || w.sites[1].registry.failing)
}

// activeRegistryFails reports whether a fault may keep the mirror from making the registry of the active cluster writable.
func (w *world) activeRegistryFails() bool {
	active := w.onlyActiveSite()
	return w.has("schemas") && active != nil && active.registry.failedSince(time.Now().Add(-statusAge))
}

// registryFailedRecently is like registryFails, but includes the faults that the mirror may still report.
func (w *world) registryFailedRecently() bool {
	start := time.Now().Add(-statusAge)
	return w.has("schemas") && (w.sites[0].registry.failedSince(start) || w.sites[1].registry.failedSince(start))
}

// missingVersions returns the versions of a subject that its copy does not have with the same number and ID.
func missingVersions(from *site, subject string, to *site, copiedSubject string) []registrytest.Version {
	copies := to.registry.versions(copiedSubject)
	return slices.DeleteFunc(from.registry.versions(subject), func(v registrytest.Version) bool {
		copied, _ := findVersion(copies, copiedSubject, v.Version)
		return copied.ID == v.ID || isSuperseded(v, copies)
	})
}

// isSuperseded reports whether a soft-deleted version was registered again. Confluent then removes the old version itself.
func isSuperseded(old registrytest.Version, versions []registrytest.Version) bool {
	return old.Deleted && slices.ContainsFunc(versions, func(v registrytest.Version) bool {
		return v.ID == old.ID && v.Version > old.Version
	})
}

// checkRegistries checks the parts of the property that always hold.
func (w *world) checkRegistries() {
	if !w.has("schemas") {
		return
	}
	for _, s := range w.sites {
		w.checkMeanings(s)
		w.checkVersionsKept(s)

		writes := s.registry.fake.Load().Writes()[s.registry.checkedWrites:]
		s.registry.checkedWrites += len(writes)
		w.checkTeams(s, writes)
		w.checkSubjectModes(s, writes)
	}
	w.checkRecordsNotDelayed()
	w.registerForTeams()
}

// importTime is the longest time for which an undisturbed import may keep applications from registering.
const importTime = 250 * time.Millisecond

// checkSubjectModes checks that a subject has a mode only during an import, and until the mirror has recovered from a fault.
// The recovery needs the registry and the state on its cluster, but not the other cluster.
func (w *world) checkSubjectModes(s *site, writes []string) {
	r := s.registry
	if !w.onlyFaults("outage-" + s.other.name) {
		r.mirrorDisturbed = time.Now()
	}
	recovery := time.Now().Add(-settleTime + time.Second)
	restarted := slices.ContainsFunc(w.processes, func(p *process) bool { return p.stateOpened.After(recovery) })
	recovering := restarted || r.mirrorDisturbed.After(recovery) || r.failedSince(recovery)

	importing := map[string]time.Time{}
	for subject, mode := range r.fake.Load().Modes() {
		since, known := r.importing[subject]
		if !known || slices.Contains(writes, "DELETE /mode/"+subject) {
			since = time.Now()
		}
		importing[subject] = since
		if time.Since(since) > importTime && !recovering && !belongsToMirror(subject) {
			w.violate(14, "subject-keeps-mode", nil, "%q on %s has had the mode %s for %s", subject, s.name, mode, time.Since(since))
		}
	}
	r.importing = importing
}

// checkMeanings checks that each used ID resolves to its own schema, or not at all.
func (w *world) checkMeanings(s *site) {
	for _, used := range w.usedIDs {
		schema, found := s.registry.fake.Load().SchemaByID(used.id)
		if !found {
			continue
		}
		if meaning := s.registry.meaningOf(schema); meaning != used.meaning {
			w.violate(14, "id-has-other-schema", used.topic, "the ID %d means %s, but on %s it is %s", used.id, used.meaning, s.name, meaning)
		}
	}
}

// checkVersionsKept checks that the mirror has only added versions, and repeated the soft deletes of applications.
func (w *world) checkVersionsKept(s *site) {
	versions := s.registry.fake.Load().Versions()
	for _, old := range s.registry.seen {
		now, found := findVersion(versions, old.Subject, old.Version)
		switch {
		case !found:
			old.Deleted = old.Deleted || w.softDeleted[old.ID] // one round can delete the version and import its successor
			if !isSuperseded(old, s.registry.versions(old.Subject)) {
				w.violate(14, "version-removed", nil, "%s no longer has %+v", s.name, old)
			}
		case now.ID != old.ID || now.Schema.Text != old.Schema.Text:
			w.violate(14, "version-replaced", nil, "%+v on %s has become %+v", old, s.name, now)
		case old.Deleted && !now.Deleted:
			w.violate(14, "version-restored", nil, "%+v on %s is no longer deleted", old, s.name)
		case now.Deleted && !old.Deleted && !w.softDeleted[old.ID]:
			w.violate(14, "version-deleted", nil, "no application has deleted %+v on %s", old, s.name)
		}
	}
	s.registry.seen = versions
}

// checkRecordsNotDelayed checks that a ready topic is mirrored as fast as ever while only a registry fails.
func (w *world) checkRecordsNotDelayed() {
	_, simulated := w.sites[0].cluster.(*embedded) // a real broker may need longer than the stepPause for a fetch
	lags := time.Since(w.lagEnd) < stepPause
	if !w.registryFails() || !simulated || len(w.faults) > 0 || lags || w.transaction != nil {
		return
	}
	for _, t := range w.topics {
		overdue := func(e entry) bool { return time.Since(e.at) >= stepPause }
		if t.ready && t.replicated() && slices.ContainsFunc(w.unmirrored(t), overdue) {
			w.violate(14, "registry-outage-delays-records", t, "%s lacks %v", t.active.other.name, w.unmirrored(t))
		}
	}
}

// checkSchemasCopied checks a claim that a registry has the schemas of a topic, apart from the changes after a time. An ID
// that the other registry lacks too was lost earlier.
func (w *world) checkSchemasCopied(claim string, t *topic, to *site, until time.Time) {
	from := to.other
	complete := true
	for _, used := range w.usedIDs {
		switch {
		case used.topic != t:
		case !used.at.Before(until):
			complete = false
		case from.registry.resolves(used) && !to.registry.resolves(used):
			w.violate(14, claim+"-but-id-missing", t, "the registry of %s lacks the ID %d", to.name, used.id)
		}
	}

	subject := w.subjectOn(from, t)
	copiedSubject := w.subjectOn(to, t)
	if missing := missingVersions(from, subject, to, copiedSubject); len(missing) > 0 && complete && !w.forked[t.name] {
		w.violate(14, claim+"-but-version-missing", t, "%s on %s lacks %+v", copiedSubject, to.name, missing)
	}

	level := from.registry.fake.Load().Compatibility(subject)
	copiedLevel := to.registry.fake.Load().Compatibility(copiedSubject)
	hasSubject := len(from.registry.liveVersions(subject)) > 0
	if level != copiedLevel && hasSubject && w.levelChanged[t].Before(until) {
		w.violate(14, claim+"-but-compatibility-differs", t, "the level is %s on %s, and %s on %s", level, from.name, copiedLevel, to.name)
	}
}

// checkSchemaStatus checks the verdicts. Nothing may have changed for settleTime.
func (w *world) checkSchemaStatus(verdict status) {
	if !w.has("schemas") || w.moving() {
		return
	}
	for _, t := range w.topics {
		route := verdict.routes[t.route]
		if !t.replicated() || t.stopped || route == nil {
			continue
		}
		limited := slices.ContainsFunc(without(route.limits, schemaRelocated), schemaCodes.MatchString)
		if route.failover == ready || route.failover == readyWithLimits && !limited {
			w.checkSchemasCopied("ready", t, t.active.other, time.Now())
		}
		otherProblem := func(c condition) bool {
			return !schemaCodes.MatchString(c.Code) && (c.Severity != "info" || c.Failover != "")
		}
		if w.settled && w.registryFails() && !slices.ContainsFunc(route.conditions, otherProblem) {
			w.checkCopied("only-registry-fails", t)
		}
	}
	if !w.settled {
		return
	}

	for direction, route := range verdict.routes {
		source := w.sites[slices.Index([]string{forward, backward}, direction)]
		for _, c := range route.conditions {
			if schemaCodes.MatchString(c.Code) && !w.explainsSchemaCode(c.Code, source) {
				w.violate(14, "false-alarm/"+c.Code, nil, "%s: %v: %s", direction, c.Subjects, c.Message)
			}
		}
	}
	if !w.registryFails() {
		w.checkSettledSchemas(verdict)
	}
}

// onlyActiveSite returns the cluster on which the applications use all topics, or nil.
func (w *world) onlyActiveSite() *site {
	for _, s := range w.sites {
		if w.hasActiveTopic(s) && !w.hasActiveTopic(s.other) {
			return s
		}
	}
	return nil
}

func (w *world) hasActiveTopic(s *site) bool {
	return slices.ContainsFunc(w.topics, func(t *topic) bool { return t.isActiveOn(s) })
}

// isActiveOn includes a deleted topic, because the route has it until discovery has noticed the deletion.
func (t *topic) isActiveOn(s *site) bool {
	return t.active == s && (t.on[s].exists() || t.had("deleted") && !t.removed)
}

// checkSettledSchemas checks that the standby of each topic has its schemas when nothing fails.
func (w *world) checkSettledSchemas(verdict status) {
	for _, t := range w.topics {
		route := verdict.routes[t.route]
		stopsRoute := func(c condition) bool { return c.Code == "route_failed" || c.Code == "state_unavailable" }
		awaitsOperator := t.stopped || t.paused || route == nil || slices.ContainsFunc(route.conditions, stopsRoute)
		if t.replicated() && !awaitsOperator {
			w.checkSchemasCopied("settled", t, t.active.other, time.Now())
		}
	}
}

// explainsSchemaCode reports whether the scenario has given the direction with this source a cause for a code.
func (w *world) explainsSchemaCode(code string, source *site) bool {
	target := source.other
	recently := time.Now().Add(-statusAge)
	switch code {
	case "source_registry_unreachable":
		return source.registry.failedSince(recently)
	case "target_registry_unreachable":
		return target.registry.failedSince(recently)
	case idsNotReserved: // a direction also reports it for an opposite direction that is not listed
		return w.registryFailedRecently()
	case "schemas_not_compared", "schema_not_on_target":
		return w.registryFailedRecently()
	case "schemas_never_synced":
		return !source.registry.lastFailure.IsZero() || !target.registry.lastFailure.IsZero() || w.registryFails()
	case schemaRelocated:
		return len(w.forked) > 0
	case schemaDiffers:
		deletionPending := w.deletedOnlyOn(source) && target.registry.failedSince(recently)
		lastReadIsOld := target.registry.hasDeletedVersion() && source.registry.failedSince(recently)
		return w.deletedOnlyOn(target) || deletionPending || lastReadIsOld
	}
	return false
}

// hasDeletedVersion reports whether a registry has a soft-deleted version.
func (r *registry) hasDeletedVersion() bool {
	return slices.ContainsFunc(r.fake.Load().Versions(), func(v registrytest.Version) bool { return v.Deleted })
}

// deletedOnlyOn reports whether a version is soft-deleted in only one registry. On a standby, a cutover has lost the soft
// delete, and the mirror never restores such a version.
func (w *world) deletedOnlyOn(s *site) bool {
	for _, t := range w.topics {
		live := s.other.registry.liveVersions(w.subjectOn(s.other, t))
		for _, v := range s.registry.versions(w.subjectOn(s, t)) {
			if v.Deleted && slices.ContainsFunc(live, func(other registrytest.Version) bool { return other.ID == v.ID }) {
				return true
			}
		}
	}
	return false
}

// checkSchemaBlockers checks that a failover needs neither registry, and that no command waits for schemas without a cause.
func (w *world) checkSchemaBlockers(kind string, s selection, result cutoverResult) {
	if !w.has("schemas") {
		return
	}
	undisturbed := len(w.faults) == 0 && !result.disturbed && !w.registryFailedRecently()
	for _, b := range result.blockers {
		switch {
		case !schemaCodes.MatchString(b.Code):
		case kind == failover || !b.Acceptable:
			w.violate(14, "blocked/"+kind+"/"+b.Code, s.topic, "%s", result.output)
		case undisturbed && !w.explainsSchemaCode(b.Code, s.topic.active):
			w.violate(14, "false-blocker/"+kind+"/"+b.Code, s.topic, "%s", result.output)
		}
	}
}

// checkSchemaCutover checks the registries after a promote or a failover of a topic, before its applications move.
func (w *world) checkSchemaCutover(t *topic, c *cutover) {
	if !w.has("schemas") || !t.on[t.active].exists() {
		return
	}
	target := t.active.other
	if c.kind != failover && !w.hasAccepted(schemaCodes) {
		w.checkSchemasCopied(c.kind, t, target, c.started)
	}
	if warning := c.warnings[idsNotReserved]; warning != nil && !target.registry.failedSince(c.started) {
		w.violateAt(14, "registry-warning-without-cause", flaw{topic: t, cutover: c}, "%v", warning)
	}
}

// useRegistries registers a schema for each topic, which shows whether its registry repeats an ID.
func (w *world) useRegistries() {
	for _, t := range w.topics {
		w.register(t, "avro")
	}
	w.checkRegistries()
}

// checkLostRegistry empties the registry that the last cutover has made the active one. The status must report that, and the
// registry must not repeat an ID. The other checks do not allow for that loss, so the run must end afterwards.
func (w *world) checkLostRegistry() {
	if !w.has("schemas") || !w.has("loses-registry") || w.over() {
		return
	}
	w.settle()
	active := w.onlyActiveSite()
	if w.over() || active == nil || !active.registry.hasPlaceholder() {
		return
	}

	w.emptyRegistry(active)
	time.Sleep(settleTime)
	verdict := w.status()
	reported := false
	for _, route := range verdict.routes {
		reported = reported || slices.ContainsFunc(route.conditions, func(c condition) bool { return c.Code == registryLacksSchemas })
	}
	if !reported {
		// That condition comes with a new range of IDs. Without one, the registry would only repeat its IDs.
		w.violateAt(14, "lost-registry-not-reported", flaw{site: active}, "%s", verdict)
		return
	}
	w.useRegistries()
}

// reportsLostSourceRegistry reports whether the mirror only reads the registry of a site, as it does before the first
// cutover, and whether the route is not ready because of that registry.
func (w *world) reportsLostSourceRegistry(s *site) bool {
	usesReverse := slices.ContainsFunc(w.topics, func(t *topic) bool { return t.route == backward })
	if s != w.sites[0] || usesReverse {
		return false
	}
	route := w.status().routes[forward]
	return route != nil && route.failover == notReady && slices.Contains(route.limits, wrongSourceRegistry)
}
