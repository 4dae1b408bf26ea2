package registrytest

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// api implements the endpoints. It is not safe for concurrent use.
type api struct {
	*state
	// listRequests counts GET /schemas, for Product.ListOrderIsUnstable.
	listRequests int
}

// methods maps an HTTP method to its handler.
type methods map[string]func(*api, *request) (any, error)

var endpoints = map[string]methods{
	"subjects":                           {"GET": (*api).listSubjects},
	"subjects/*":                         {"POST": (*api).postLookup, "DELETE": (*api).removeSubject},
	"subjects/*/versions":                {"GET": (*api).listVersions, "POST": (*api).postVersion},
	"subjects/*/versions/*":              {"GET": (*api).getVersion, "DELETE": (*api).removeVersion},
	"subjects/*/versions/*/referencedby": {"GET": (*api).listReferrers},

	"schemas":                {"GET": (*api).listSchemas},
	"schemas/ids/*":          {"GET": (*api).getSchema},
	"schemas/ids/*/versions": {"GET": (*api).listVersionsWithID},

	"mode":     {"GET": (*api).getMode, "PUT": (*api).putMode},
	"mode/*":   {"GET": (*api).getMode, "PUT": (*api).putMode, "DELETE": (*api).removeMode},
	"config":   {"GET": (*api).getConfig, "PUT": (*api).putConfig},
	"config/*": {"GET": (*api).getConfig, "PUT": (*api).putConfig, "DELETE": (*api).removeConfig},

	"contexts":       {"GET": (*api).listContexts},
	"exporters":      {"GET": (*api).listExporters},
	"v1/metadata/id": {"GET": (*api).getServerID},
}

func (a *api) dispatch(r *request) (any, error) {
	endpoint, ok := endpoints[r.pattern]
	if !ok {
		return nil, errUnknownPath
	}
	handler, ok := endpoint[r.method]
	if !ok {
		return nil, errMethodNotAllowed
	}
	return handler(a, r)
}

func (a *api) postVersion(r *request) (any, error) {
	var body registration
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	stored, err := a.register(r.subject, body)
	if err != nil {
		return nil, err
	}
	if !a.product.DetailedResponses {
		return versionResponse{ID: stored.id}, nil
	}
	response := a.matchResponse(stored)
	response.Subject = ""
	return response, nil
}

func (a *api) postLookup(r *request) (any, error) {
	var schema Schema
	if err := r.decode(&schema); err != nil {
		return nil, err
	}
	stored, err := a.searchContexts(r.subject, func(subject subjectName) (*entry, error) {
		return a.lookUp(subject, schema, r.flag("deleted"))
	})
	if err != nil {
		return nil, err
	}
	return a.matchResponse(stored), nil
}

// searchContexts returns the result of find for a subject, or the first match in another context.
func (a *api) searchContexts(subject subjectName, find func(subjectName) (*entry, error)) (*entry, error) {
	stored, err := find(subject)
	if err == nil || !a.product.ReadsSearchContexts || subject.context != defaultContext {
		return stored, err
	}
	for _, context := range a.contexts() {
		if match, _ := find(subjectName{context, subject.name}); match != nil {
			return match, nil
		}
	}
	return nil, err
}

// matchResponse describes a version that was selected by its schema. Confluent finds the newest ID of a schema in an
// index and does not read the stored version. That response therefore lacks the field "deleted".
func (a *api) matchResponse(stored *entry) versionResponse {
	response := singleVersionResponse(a.product, stored)
	if a.store.hasNewestID(stored) {
		response.Deleted = nil
	}
	return response
}

func (a *api) getVersion(r *request) (any, error) {
	key, err := r.versionKey()
	if err != nil {
		return nil, err
	}
	stored, err := a.searchContexts(key.subject, func(subject subjectName) (*entry, error) {
		return a.store.find(versionKey{subject, key.version}, r.flag("deleted"))
	})
	if err != nil {
		return nil, err
	}
	return singleVersionResponse(a.product, stored), nil
}

func (a *api) removeVersion(r *request) (any, error) {
	key, err := r.versionKey()
	if err != nil {
		return nil, err
	}
	return a.deleteVersion(key, r.flag("permanent"))
}

func (a *api) removeSubject(r *request) (any, error) {
	return a.deleteSubject(r.subject, r.flag("permanent"))
}

func (a *api) listVersions(r *request) (any, error) {
	includeDeleted := r.flag("deleted")
	if err := a.store.requireSubject(r.subject, includeDeleted); err != nil {
		return nil, err
	}
	var versions []int
	for _, stored := range a.store.versions(r.subject) {
		if stored.visible(includeDeleted) {
			versions = append(versions, stored.version)
		}
	}
	return versions, nil
}

func (a *api) listReferrers(r *request) (any, error) {
	key, err := r.versionKey()
	if err != nil {
		return nil, err
	}
	target, err := a.store.find(key, true)
	if err != nil {
		return nil, err
	}
	ids := []int{}
	for _, referrer := range a.blockingReferrers(target, false) {
		ids = append(ids, referrer.id)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// subjectPrefix interprets the parameter subjectPrefix.
func (a *api) subjectPrefix(r *request) subjectName {
	if a.product.ListIgnoresParameters {
		return r.subject
	}
	prefix := r.query.Get("subjectPrefix")
	if !a.product.QualifiesSubjects {
		return subjectName{context: r.subject.context, name: prefix}
	}
	if name, ok := strings.CutPrefix(prefix, ":*:"); ok {
		return subjectName{context: anyContext, name: name}
	}
	return parseSubject(a.product, r.subject.context, prefix)
}

func (a *api) listSubjects(r *request) (any, error) {
	filter := listFilter{prefix: a.subjectPrefix(r), includeDeleted: r.flag("deleted")}
	isUnfiltered := !r.query.Has("subjectPrefix") && r.subject.context == defaultContext
	if isUnfiltered && a.product.QualifiesSubjects {
		filter.prefix.context = anyContext
	}

	names := []string{}
	for _, stored := range a.store.list.matching(filter) {
		names = append(names, displayName(a.product, stored))
	}
	_, contextExists := a.store.highestID[r.subject.context]
	if len(names) == 0 && contextExists && a.product.EmptySubjectListIsNull {
		return json.RawMessage("null"), nil
	}
	if a.product.ListOrder == OrderByID {
		slices.Sort(names)
	}
	return slices.Compact(names), nil
}

func (a *api) listSchemas(r *request) (any, error) {
	a.listRequests++
	isUnstable := a.product.ListOrderIsUnstable && a.product.ListOrder == OrderByID
	page := a.store.list.matching(listFilter{
		prefix:          a.subjectPrefix(r),
		includeDeleted:  r.flag("deleted") != a.product.ListInvertsDeleted,
		reverseEqualIDs: isUnstable && a.listRequests%2 == 1,
	})
	if !a.product.ListIgnoresParameters {
		page = page[min(r.count("offset"), len(page)):]
		page = truncate(page, r.count("limit"))
	}
	page = truncate(page, a.product.ListLimit)

	items := make([]versionResponse, len(page))
	for i, stored := range page {
		items[i] = listItemResponse(a.product, stored)
	}
	return items, nil
}

// truncate applies a limit. Zero means no limit.
func truncate(page []*entry, limit int) []*entry {
	if limit > 0 && limit < len(page) {
		return page[:limit]
	}
	return page
}

// resolveID finds the context of the ID in the path.
func (a *api) resolveID(r *request) (idKey, error) {
	id, err := strconv.Atoi(r.number)
	if err != nil {
		return idKey{}, errUnknownPath
	}
	if !a.product.QualifiesSubjects {
		return idKey{r.subject.context, id}, nil
	}

	hint := parseSubject(a.product, r.subject.context, r.query.Get("subject"))
	hasSubject := func(context string) bool {
		hasName := func(stored *entry) bool { return stored.subject.name == hint.name }
		return slices.ContainsFunc(a.store.versionsWithID(idKey{context, id}, true), hasName)
	}
	switch {
	case hint.name == "":
	case hint.context == defaultContext:
		// A deserializer sends a subject without a context. Confluent then searches for that subject in all contexts.
		for _, context := range a.contexts() {
			if hasSubject(context) {
				return idKey{context, id}, nil
			}
		}
	case !hasSubject(hint.context): // in another context, the subject must have the ID
		return idKey{}, nil // no schema has that key
	}
	return idKey{hint.context, id}, nil
}

func (a *api) getSchema(r *request) (any, error) {
	id, err := a.resolveID(r)
	if err != nil {
		return nil, err
	}
	schema, first, err := a.store.findID(id)
	if err != nil {
		return nil, err
	}
	if a.product.DetailedResponses && first != nil {
		response := entryResponse(a.product, first)
		response.ID = 0
		return response, nil
	}
	if a.product.MetadataBelongsToVersion {
		schema = schema.withoutMetadata()
	}
	return schemaResponse(a.product, schema), nil
}

func (a *api) listVersionsWithID(r *request) (any, error) {
	id, err := a.resolveID(r)
	if err != nil {
		return nil, err
	}
	_, _, err = a.store.findID(id)
	if err != nil && !a.product.UnknownIDHasEmptyVersions {
		return nil, err
	}
	items := []versionResponse{}
	for _, stored := range a.store.versionsWithID(id, r.flag("deleted")) {
		items = append(items, versionResponse{Subject: displayName(a.product, stored), Version: stored.version})
	}
	return items, nil
}

// inheritsSetting reports whether a request for a mode or config accepts an inherited value.
func (a *api) inheritsSetting(r *request) bool {
	contextHasDefault := r.subject.context == defaultContext || !a.product.ContextSettingsCanBeAbsent
	return r.subject.name == "" && contextHasDefault || r.flag("defaultToGlobal")
}

func (a *api) getMode(r *request) (any, error) {
	effective := modeBody{a.settings.effectiveMode(r.subject)}
	_, isSet := a.settings.modes[r.subject]
	if isSet || a.inheritsSetting(r) {
		return effective, nil
	}
	if !a.product.RejectsModeChanges {
		return nil, reject(codeModeNotFound, "subject %q has no mode", r.subject)
	}
	if err := a.store.requireSubject(r.subject, true); err != nil {
		return nil, err
	}
	return effective, nil
}

func (a *api) putMode(r *request) (any, error) {
	if a.product.RejectsModeChanges {
		return nil, errMethodNotAllowed
	}
	var body modeBody
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	if err := a.changeMode(r.subject, strings.ToUpper(body.Mode), r.flag("force")); err != nil {
		return nil, err
	}
	return body, nil
}

func (a *api) removeMode(r *request) (any, error) {
	if a.product.RejectsModeChanges {
		return nil, errMethodNotAllowed
	}
	mode, isSet := a.settings.modes[r.subject]
	if !isSet {
		return nil, reject(codeSubjectNotFound, "subject %q has no mode", r.subject)
	}
	delete(a.settings.modes, r.subject)
	return modeBody{mode}, nil
}

func (a *api) getConfig(r *request) (any, error) {
	_, isSet := a.settings.configs[r.subject]
	if !isSet && !a.inheritsSetting(r) {
		return nil, reject(codeConfigNotFound, "subject %q has no config", r.subject)
	}
	return a.settings.effectiveConfig(r.subject), nil
}

func (a *api) putConfig(r *request) (any, error) {
	var body config
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	if body == nil {
		return nil, reject(http.StatusBadRequest, "invalid request body: the config is null")
	}
	if err := a.settings.requireWritable(r.subject); err != nil {
		return nil, err
	}
	return a.settings.updateConfig(a.product.ConfigUpdate, r.subject, body)
}

func (a *api) removeConfig(r *request) (any, error) {
	if err := a.settings.requireWritable(r.subject); err != nil {
		return nil, err
	}
	_, wasSet := a.settings.configs[r.subject]
	previous := a.settings.effectiveConfig(r.subject)
	delete(a.settings.configs, r.subject)

	if a.product.ConfigDeleteAlwaysSucceeds {
		return config{requestLevelField: a.settings.effectiveLevel(r.subject)}, nil
	}
	if !wasSet {
		return nil, reject(codeSubjectNotFound, "subject %q has no config", r.subject)
	}
	return previous, nil
}

func (a *api) contexts() []string {
	return slices.Sorted(maps.Keys(a.store.highestID))
}

func (a *api) listContexts(*request) (any, error) {
	if !a.product.HasContexts {
		return nil, errUnknownPath
	}
	return a.contexts(), nil
}

func (a *api) listExporters(*request) (any, error) {
	if !a.product.HasExporters {
		return nil, errUnknownPath
	}
	return []string{}, nil
}

func (a *api) getServerID(*request) (any, error) {
	if a.product.ServerIDResponse == "" {
		return nil, errUnknownPath
	}
	return json.RawMessage(a.product.ServerIDResponse), nil
}
