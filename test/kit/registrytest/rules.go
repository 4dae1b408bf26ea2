package registrytest

import "slices"

// state decides whether the product permits a change, and applies the change. It is not safe for concurrent use.
type state struct {
	product  Product
	store    *store
	settings *settings
}

// registration is the body of POST /subjects/S/versions. An ID or version that is not positive is absent.
type registration struct {
	Schema
	ID      int `json:"id"`
	Version int `json:"version"`
}

// register returns the version that the response describes. That version can be an old one with another ID.
func (s *state) register(subject subjectName, request registration) (*entry, error) {
	if s.product.RegistrationIgnoresMode {
		request.ID = 0
		request.Version = 0
	}
	isImport := request.ID > 0
	if isImport && s.product.ImportDropsMetadata {
		request.Schema = request.withoutMetadata()
	}

	schema, fingerprint, err := prepareSchema(s.product, request.Schema)
	if err != nil {
		return nil, err
	}
	candidate := &entry{
		versionKey:  versionKey{subject, max(request.Version, 0)},
		id:          max(request.ID, 0),
		schema:      schema,
		fingerprint: fingerprint,
	}

	known := s.findKnown(candidate)
	if known != nil && s.product.KnownSchemaBypassesMode {
		return known, nil
	}
	if err := s.checkMode(subject, isImport); err != nil {
		return nil, err
	}
	if err := s.validate(candidate, isImport); err != nil {
		return nil, err
	}
	if known != nil {
		return known, nil
	}

	if isImport {
		return s.importVersion(candidate)
	}
	return s.appendVersion(candidate)
}

// findKnown returns the live version that makes the registration of the candidate unnecessary, or nil.
func (s *state) findKnown(candidate *entry) *entry {
	skipsAnyMatch := candidate.id != 0 && s.product.ImportSkipsKnownSchema
	for _, stored := range slices.Backward(s.store.versionsWithSchema(candidate.subject, candidate.fingerprint)) {
		if stored.deleted {
			continue
		}
		idMatches := candidate.id == 0 || candidate.id == stored.id
		versionMatches := candidate.version == 0 || candidate.version == stored.version
		isRepetition := idMatches && versionMatches && stored.schema.hasSameMetadata(candidate.schema)
		if isRepetition || skipsAnyMatch {
			return stored
		}
	}
	return nil
}

func (s *state) checkMode(subject subjectName, isImport bool) error {
	if s.product.RegistrationIgnoresMode {
		return nil
	}
	required := modeReadWrite
	if isImport {
		required = modeImport
	}
	if mode := s.settings.effectiveMode(subject); mode != required {
		return reject(codeNotPermitted, "subject %q is in the mode %s instead of %s", subject, mode, required)
	}
	return nil
}

func (s *state) validate(candidate *entry, isImport bool) error {
	acceptsDeleted := isImport && s.product.ImportAcceptsDeletedReferences
	for _, key := range s.store.referencedVersions(candidate.subject, candidate.schema) {
		target := s.store.entries[key]
		if target == nil || !target.visible(acceptsDeleted) {
			return reject(codeInvalidSchema, "referenced version %d of subject %q not found", key.version, key.subject)
		}
	}

	acceptsInvalidDefaults := s.product.AcceptsInvalidDefaults || (isImport && s.product.ImportAcceptsInvalidDefaults)
	if acceptsInvalidDefaults {
		return nil
	}
	return validateDefaults(candidate.schema)
}

func (s *state) importVersion(candidate *entry) (*entry, error) {
	record := s.store.ids[idKey{candidate.subject.context, candidate.id}]
	if record != nil && record.fingerprint != candidate.fingerprint {
		return nil, reject(codeNotPermitted, "ID %d belongs to another schema", candidate.id)
	}
	if candidate.version == 0 {
		candidate.version = s.store.nextVersion(candidate.subject)
	}

	existing := s.store.entries[candidate.versionKey]
	if existing != nil && !s.product.ImportReplacesVersion {
		if existing.deleted {
			return nil, reject(codeStoreFailed, "version %d exists and is soft-deleted", existing.version)
		}
		return existing, nil
	}

	s.put(candidate)
	return candidate, nil
}

func (s *state) appendVersion(candidate *entry) (*entry, error) {
	subject := candidate.subject
	latest := lastEntry(s.store.versions(subject), false)
	if latest != nil && s.settings.effectiveLevel(subject) != levelNone {
		if field, found := newRequiredField(latest.schema, candidate.schema); found {
			return nil, reject(s.product.IncompatibleCode, "incompatible schema: new field %q has no default", field)
		}
	}

	next := s.store.nextVersion(subject)
	if candidate.version != 0 && candidate.version != next {
		return nil, reject(codeInvalidSchema, "the next version is %d, not %d", next, candidate.version)
	}
	candidate.version = next

	candidate.id = s.store.newestID[fingerprintKey{subject.context, candidate.fingerprint}]
	if candidate.id == 0 {
		candidate.id = s.store.highestID[subject.context] + 1
	}
	s.put(candidate)
	return candidate, nil
}

func (s *state) put(added *entry) {
	s.store.put(added)
	if !s.product.RegistrationPurgesDeleted {
		return
	}
	for _, stored := range slices.Clone(s.store.versionsWithSchema(added.subject, added.fingerprint)) {
		isSuperseded := stored.deleted && stored.id == added.id && stored.version < added.version
		if isSuperseded && len(s.store.referrers[stored.versionKey]) == 0 {
			s.store.hardDelete(stored)
		}
	}
}

// lookUp returns the highest version of a subject that has a schema.
func (s *state) lookUp(subject subjectName, schema Schema, includeDeleted bool) (*entry, error) {
	if err := s.store.requireSubject(subject, includeDeleted); err != nil {
		return nil, err
	}
	_, fingerprint, err := prepareSchema(s.product, schema)
	if err != nil {
		return nil, err
	}
	found := lastEntry(s.store.versionsWithSchema(subject, fingerprint), includeDeleted)
	if found == nil {
		return nil, reject(codeSchemaNotFound, "subject %q does not have the schema", subject)
	}
	return found, nil
}

// deleteVersion returns the number of the deleted version.
func (s *state) deleteVersion(key versionKey, permanent bool) (int, error) {
	includeDeleted := permanent || key.version != latestVersion
	target, err := s.store.find(key, includeDeleted)
	if err != nil {
		return 0, err
	}
	if target.deleted && !permanent {
		return 0, reject(s.product.AlreadyDeletedCode, "version %d is already soft-deleted", target.version)
	}
	if err := s.settings.requireWritable(key.subject); err != nil {
		return 0, err
	}
	if !target.deleted && permanent {
		return 0, reject(codeVersionNotSoftDeleted, "version %d must be soft-deleted first", target.version)
	}
	if len(s.blockingReferrers(target, permanent)) > 0 {
		return 0, referenceExists(target)
	}

	s.remove(target, permanent)
	return target.version, nil
}

// deleteSubject returns the numbers of the deleted versions.
func (s *state) deleteSubject(subject subjectName, permanent bool) ([]int, error) {
	if err := s.store.requireSubject(subject, true); err != nil {
		return nil, err
	}
	hasLiveVersion := lastEntry(s.store.versions(subject), false) != nil
	if !hasLiveVersion && !permanent {
		return nil, reject(codeSubjectSoftDeleted, "subject %q is already soft-deleted", subject)
	}
	if err := s.settings.requireWritable(subject); err != nil {
		return nil, err
	}
	if hasLiveVersion && permanent {
		return nil, reject(codeSubjectNotSoftDeleted, "subject %q must be soft-deleted first", subject)
	}

	var targets []*entry
	for _, stored := range s.store.versions(subject) {
		if !stored.visible(permanent) {
			continue
		}
		for _, referrer := range s.blockingReferrers(stored, permanent) {
			if referrer.subject != subject {
				return nil, referenceExists(stored)
			}
		}
		targets = append(targets, stored)
	}

	var versions []int
	for _, target := range targets {
		s.remove(target, permanent)
		versions = append(versions, target.version)
	}
	if permanent {
		s.forget(subject)
	}
	return versions, nil
}

func (s *state) blockingReferrers(target *entry, permanent bool) []*entry {
	includeDeleted := permanent && s.product.DeletedReferrerBlocksHardDelete
	var blocking []*entry
	for _, referrer := range s.store.referrers[target.versionKey] {
		if referrer.visible(includeDeleted) {
			blocking = append(blocking, referrer)
		}
	}
	return blocking
}

func referenceExists(target *entry) error {
	return reject(codeReferenceExists, "a schema references version %d of subject %q", target.version, target.subject)
}

func (s *state) remove(target *entry, permanent bool) {
	if !permanent {
		s.store.softDelete(target)
		return
	}
	s.store.hardDelete(target)
	if len(s.store.versions(target.subject)) == 0 && !s.product.HardDeleteKeepsSubject {
		s.forget(target.subject)
	}
}

// forget removes what remains of a subject without versions.
func (s *state) forget(subject subjectName) {
	delete(s.settings.modes, subject)
	delete(s.settings.configs, subject)
	delete(s.store.highestVersion, subject)
}

func (s *state) changeMode(scope subjectName, mode string, force bool) error {
	if !slices.Contains(validModes, mode) {
		return reject(codeInvalidMode, "invalid mode %q", mode)
	}
	startsImport := mode == modeImport && s.settings.effectiveMode(scope) != modeImport
	if startsImport && !force {
		if err := s.prepareForImport(scope); err != nil {
			return err
		}
	}
	s.settings.modes[scope] = mode
	return nil
}

// prepareForImport checks that a subject or context has no live version.
func (s *state) prepareForImport(scope subjectName) error {
	versions := slices.Clone(s.store.versions(scope))
	if scope.name == "" {
		versions = s.store.list.matching(listFilter{prefix: scope, includeDeleted: true})
	}
	if lastEntry(versions, false) != nil {
		return reject(codeNotPermitted, "the mode IMPORT needs force=true because schemas exist")
	}
	if !s.product.ImportModePurgesDeleted {
		return nil
	}

	for _, stored := range versions {
		if len(s.blockingReferrers(stored, true)) > 0 {
			return referenceExists(stored)
		}
	}
	for _, stored := range versions {
		s.store.hardDelete(stored)
	}
	return nil
}
