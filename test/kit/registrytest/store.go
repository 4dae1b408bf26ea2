package registrytest

import (
	"cmp"
	"slices"
	"strings"
)

const defaultContext = "."

// subjectName is a subject in a context. With an empty name it is the whole context, as the scope of a mode or config.
type subjectName struct {
	context string
	name    string
}

// parseSubject splits a name such as ":.dr:orders". A name without a context belongs to fallbackContext.
func parseSubject(product Product, fallbackContext, text string) subjectName {
	if product.HasContexts && strings.HasPrefix(text, ":.") {
		context, name, _ := strings.Cut(text[1:], ":")
		return subjectName{context: context, name: name}
	}
	return subjectName{context: fallbackContext, name: text}
}

func (n subjectName) String() string {
	if n.context == defaultContext {
		return n.name
	}
	return ":" + n.context + ":" + n.name
}

func (n subjectName) wholeContext() subjectName {
	return subjectName{context: n.context}
}

type versionKey struct {
	subject subjectName
	version int
}

type idKey struct {
	context string
	id      int
}

type fingerprintKey struct {
	context     string
	fingerprint string
}

// entry is a stored version. An entry is live unless it is soft-deleted.
type entry struct {
	versionKey
	id          int
	deleted     bool
	schema      Schema
	fingerprint string
	// qualifiedName and subjectSequence are sort keys.
	qualifiedName   string
	subjectSequence int
}

// subjectEntries holds the versions of a subject. It is never empty.
type subjectEntries struct {
	sequence      int
	ascending     []*entry
	byFingerprint map[string][]*entry
}

// idRecord is a schema ID and the versions that were stored with it.
type idRecord struct {
	schema      Schema
	fingerprint string
	// versions keeps the key of a version that an import replaced. Confluent does the same, so the old ID returns the
	// new schema.
	versions []versionKey
}

// store holds the versions and their indexes. It does not check whether a change is permitted.
type store struct {
	product         Product
	entries         map[versionKey]*entry
	subjects        map[subjectName]*subjectEntries
	subjectsCreated int
	ids             map[idKey]*idRecord
	// newestID is the ID that was most recently stored for a schema. An import can give a schema several IDs.
	newestID map[fingerprintKey]int
	// highestID has a key for each context. A hard delete does not lower the value.
	highestID map[string]int
	// highestVersion is the highest version number that a subject has had, for Product.HardDeleteKeepsSubject.
	highestVersion map[subjectName]int
	referrers      map[versionKey][]*entry
	list           versionList
}

func newStore(product Product) *store {
	return &store{
		product:        product,
		entries:        map[versionKey]*entry{},
		subjects:       map[subjectName]*subjectEntries{},
		ids:            map[idKey]*idRecord{},
		newestID:       map[fingerprintKey]int{},
		highestID:      map[string]int{defaultContext: 0},
		highestVersion: map[subjectName]int{},
		referrers:      map[versionKey][]*entry{},
		list:           versionList{order: product.ListOrder},
	}
}

// put stores a version, and replaces a version with the same key.
func (s *store) put(added *entry) {
	if replaced := s.entries[added.versionKey]; replaced != nil {
		s.unlink(replaced)
	}

	context := added.subject.context
	record := s.ids[idKey{context, added.id}]
	if record == nil {
		record = &idRecord{schema: added.schema, fingerprint: added.fingerprint}
		s.ids[idKey{context, added.id}] = record
	}
	// Equal schemas can differ in their formatting, but an ID has only one text.
	added.schema.Text = record.schema.Text
	record.versions = append(record.versions, added.versionKey)
	s.newestID[fingerprintKey{context, added.fingerprint}] = added.id
	s.highestID[context] = max(s.highestID[context], added.id)
	s.highestVersion[added.subject] = max(s.highestVersion[added.subject], added.version)

	subject := s.subjects[added.subject]
	if subject == nil {
		s.subjectsCreated++
		subject = &subjectEntries{sequence: s.subjectsCreated, byFingerprint: map[string][]*entry{}}
		s.subjects[added.subject] = subject
	}
	added.qualifiedName = added.subject.String()
	added.subjectSequence = subject.sequence
	subject.ascending = insertSorted(subject.ascending, added, compareVersions)
	sameSchema := subject.byFingerprint[added.fingerprint]
	subject.byFingerprint[added.fingerprint] = insertSorted(sameSchema, added, compareVersions)

	s.entries[added.versionKey] = added
	s.list.insert(added)
	for _, target := range s.referencedVersions(added.subject, added.schema) {
		s.referrers[target] = append(s.referrers[target], added)
	}
}

// unlink removes a version from all indexes except the index of IDs.
func (s *store) unlink(removed *entry) {
	subject := s.subjects[removed.subject]
	subject.ascending = removeSorted(subject.ascending, removed, compareVersions)
	sameSchema := subject.byFingerprint[removed.fingerprint]
	subject.byFingerprint[removed.fingerprint] = removeSorted(sameSchema, removed, compareVersions)
	if len(subject.ascending) == 0 {
		delete(s.subjects, removed.subject)
	}

	delete(s.entries, removed.versionKey)
	s.list.remove(removed)
	for _, target := range s.referencedVersions(removed.subject, removed.schema) {
		s.referrers[target] = slices.DeleteFunc(s.referrers[target], func(e *entry) bool { return e == removed })
	}
}

func (s *store) softDelete(deleted *entry) {
	deleted.deleted = true
	s.list.invalidate()
}

func (s *store) hardDelete(deleted *entry) {
	s.unlink(deleted)

	id := idKey{deleted.subject.context, deleted.id}
	record := s.ids[id]
	record.versions = slices.DeleteFunc(record.versions, func(key versionKey) bool { return key == deleted.versionKey })
	if len(record.versions) > 0 || s.product.HardDeleteKeepsID {
		return
	}
	delete(s.ids, id)
	if s.hasNewestID(deleted) {
		delete(s.newestID, fingerprintKey{id.context, deleted.fingerprint})
	}
}

func (s *store) hasNewestID(stored *entry) bool {
	return s.newestID[fingerprintKey{stored.subject.context, stored.fingerprint}] == stored.id
}

func (s *store) referencedVersions(referrer subjectName, schema Schema) []versionKey {
	var targets []versionKey
	for _, reference := range schema.References {
		subject := subjectName{referrer.context, reference.Subject}
		if s.product.QualifiesSubjects {
			subject = parseSubject(s.product, referrer.context, reference.Subject)
		}
		targets = append(targets, versionKey{subject, reference.Version})
	}
	return targets
}

// versions returns all versions of a subject in ascending order. The caller must not modify the slice.
func (s *store) versions(name subjectName) []*entry {
	if subject := s.subjects[name]; subject != nil {
		return subject.ascending
	}
	return nil
}

// versionsWithSchema returns the versions of a subject that have a schema, in ascending order.
func (s *store) versionsWithSchema(name subjectName, fingerprint string) []*entry {
	if subject := s.subjects[name]; subject != nil {
		return subject.byFingerprint[fingerprint]
	}
	return nil
}

func (s *store) nextVersion(name subjectName) int {
	if s.product.HardDeleteKeepsSubject {
		return s.highestVersion[name] + 1
	}
	if latest := lastEntry(s.versions(name), true); latest != nil {
		return latest.version + 1
	}
	return 1
}

func (s *store) requireSubject(name subjectName, includeDeleted bool) error {
	if lastEntry(s.versions(name), includeDeleted) == nil {
		return reject(codeSubjectNotFound, "subject %q not found", name)
	}
	return nil
}

// latestVersion is the version number that selects the highest version.
const latestVersion = -1

func (s *store) find(key versionKey, includeDeleted bool) (*entry, error) {
	if err := s.requireSubject(key.subject, includeDeleted); err != nil {
		return nil, err
	}
	if key.version == latestVersion {
		return lastEntry(s.versions(key.subject), includeDeleted), nil
	}
	found := s.entries[key]
	if found == nil || !found.visible(includeDeleted) {
		return nil, reject(codeVersionNotFound, "version %d of subject %q not found", key.version, key.subject)
	}
	return found, nil
}

// findID returns the schema of an ID, and the first version that was stored with the ID.
// The version is nil if the product keeps an ID after the hard delete of its versions.
func (s *store) findID(id idKey) (Schema, *entry, error) {
	record := s.ids[id]
	if record == nil {
		return Schema{}, nil, reject(codeSchemaNotFound, "schema %d not found", id.id)
	}
	for _, key := range record.versions {
		if first := s.entries[key]; first != nil {
			return first.schema, first, nil
		}
	}
	if s.product.HardDeleteKeepsID {
		return record.schema, nil, nil
	}
	return Schema{}, nil, reject(codeSchemaNotFound, "schema %d not found", id.id)
}

// versionsWithID returns the versions that have an ID, sorted by subject and version.
func (s *store) versionsWithID(id idKey, includeDeleted bool) []*entry {
	record := s.ids[id]
	if record == nil {
		return nil
	}
	var found []*entry
	for _, key := range record.versions {
		stored := s.entries[key]
		hasID := stored != nil && stored.id == id.id
		if hasID && stored.visible(includeDeleted) {
			found = append(found, stored)
		}
	}
	slices.SortFunc(found, compareSubjects)
	// A version that was imported twice has two keys in the record.
	return slices.Compact(found)
}

func (e *entry) visible(includeDeleted bool) bool {
	return includeDeleted || !e.deleted
}

// lastEntry returns the last visible entry, or nil.
func lastEntry(entries []*entry, includeDeleted bool) *entry {
	for _, stored := range slices.Backward(entries) {
		if stored.visible(includeDeleted) {
			return stored
		}
	}
	return nil
}

func compareVersions(a, b *entry) int {
	return cmp.Compare(a.version, b.version)
}

func compareSubjects(a, b *entry) int {
	return cmp.Or(strings.Compare(a.qualifiedName, b.qualifiedName), compareVersions(a, b))
}

func insertSorted(entries []*entry, added *entry, compare func(a, b *entry) int) []*entry {
	position, _ := slices.BinarySearchFunc(entries, added, compare)
	return slices.Insert(entries, position, added)
}

func removeSorted(entries []*entry, removed *entry, compare func(a, b *entry) int) []*entry {
	position, _ := slices.BinarySearchFunc(entries, removed, compare)
	return slices.Delete(entries, position, position+1)
}
