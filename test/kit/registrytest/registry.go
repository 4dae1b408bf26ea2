package registrytest

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
)

// Version is one version of a subject.
type Version struct {
	// Subject includes the context, unless the context is the default context.
	Subject string
	Version int
	ID      int
	// Deleted reports whether the version is soft-deleted.
	Deleted bool
	Schema  Schema
}

// Registry is a fake schema registry. Its methods copy the schemas that they accept and return.
type Registry struct {
	mu          sync.Mutex
	state       *state
	api         *api
	unavailable bool
	reads       int
	writes      []string
}

// New returns an empty registry in the mode READWRITE, with the compatibility level BACKWARD.
func New(product Product) *Registry {
	shared := &state{
		product:  product,
		store:    newStore(product),
		settings: &settings{modes: map[subjectName]string{}, configs: map[subjectName]config{}},
	}
	return &Registry{state: shared, api: &api{state: shared}}
}

func (r *Registry) parse(subject string) subjectName {
	return parseSubject(r.state.product, defaultContext, subject)
}

// Register registers a schema as a serializer does. It obeys the mode and the compatibility level.
func (r *Registry) Register(subject string, schema Schema) (id int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	stored, err := r.state.register(r.parse(subject), registration{Schema: schema})
	if err != nil {
		return 0, err
	}
	return stored.id, nil
}

// Import stores a version with its ID and number, whatever the mode is. The number zero selects the next version.
// Later registrations get higher IDs.
func (r *Registry) Import(version Version) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	schema, fingerprint, err := prepareSchema(r.state.product, version.Schema)
	if err != nil {
		return err
	}
	_, err = r.state.importVersion(&entry{
		versionKey:  versionKey{r.parse(version.Subject), version.Version},
		id:          version.ID,
		deleted:     version.Deleted,
		schema:      schema,
		fingerprint: fingerprint,
	})
	return err
}

// SchemaByID returns the schema that a deserializer receives for an ID in the default context.
func (r *Registry) SchemaByID(id int) (Schema, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	schema, _, err := r.state.store.findID(idKey{defaultContext, id})
	if r.state.product.MetadataBelongsToVersion {
		schema = schema.withoutMetadata()
	}
	return schema.clone(), err == nil
}

// Versions returns the versions of all contexts, including soft-deleted versions, sorted by subject and version.
func (r *Registry) Versions() []Version {
	r.mu.Lock()
	defer r.mu.Unlock()
	var versions []Version
	for _, stored := range slices.SortedFunc(slices.Values(r.state.store.list.entries), compareSubjects) {
		versions = append(versions, Version{
			Subject: stored.qualifiedName,
			Version: stored.version,
			ID:      stored.id,
			Deleted: stored.deleted,
			Schema:  stored.schema.clone(),
		})
	}
	return versions
}

// SoftDelete soft-deletes a version. It fails if the version is referenced, or if the mode is READONLY.
func (r *Registry) SoftDelete(subject string, version int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.state.deleteVersion(versionKey{r.parse(subject), version}, false)
	return err
}

// HardDelete permanently deletes a version. As in a real registry, the version must be soft-deleted first.
func (r *Registry) HardDelete(subject string, version int) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, err := r.state.deleteVersion(versionKey{r.parse(subject), version}, true)
	return err
}

// Mode returns the mode that applies to a subject, which can be inherited. The subject "" selects the global mode.
func (r *Registry) Mode(subject string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.settings.effectiveMode(r.parse(subject))
}

// Modes returns the modes that are set, by subject. The global mode has the key "", and the mode of a context has a key
// such as ":.dr:".
func (r *Registry) Modes() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	modes := map[string]string{}
	for scope, mode := range r.state.settings.modes {
		modes[scope.String()] = mode
	}
	return modes
}

// SetMode sets a mode without any checks. The subject "" selects the global mode. The mode "" removes the setting.
func (r *Registry) SetMode(subject, mode string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if mode == "" {
		delete(r.state.settings.modes, r.parse(subject))
		return
	}
	r.state.settings.modes[r.parse(subject)] = mode
}

// Compatibility returns the compatibility level that applies to a subject, which can be inherited.
// The subject "" selects the global level.
func (r *Registry) Compatibility(subject string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state.settings.effectiveLevel(r.parse(subject))
}

// SetCompatibility sets a compatibility level without any checks. The subject "" selects the global level.
// The level "" removes the subject's config.
func (r *Registry) SetCompatibility(subject, level string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if level == "" {
		delete(r.state.settings.configs, r.parse(subject))
		return
	}
	r.state.settings.mergeConfig(r.parse(subject), config{responseLevelField: level})
}

// Requests returns the number of HTTP requests so far, including rejected requests.
// A lookup (POST /subjects/S) is a read.
func (r *Registry) Requests() (reads, writes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.reads, len(r.writes)
}

// Writes returns "METHOD path" for each HTTP write so far, including rejected writes.
// The path is percent-encoded, and has no query.
func (r *Registry) Writes() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.writes)
}

// SetUnavailable makes every HTTP request fail with status 503, or ends that failure. Other methods still work.
func (r *Registry) SetUnavailable(unavailable bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unavailable = unavailable
}

// ServeHTTP serves the REST API. It does not hold the lock during network I/O, so a stalled client cannot block
// other clients or stop a simulated clock.
func (r *Registry) ServeHTTP(w http.ResponseWriter, httpRequest *http.Request) {
	request, err := readRequest(r.state.product, httpRequest)
	var response any
	if err == nil {
		response, err = r.handle(request)
	}

	status := http.StatusOK
	if rejected, ok := errors.AsType[*Error](err); ok {
		status = rejected.status()
		response = rejected
	}
	isRoutingError := errors.Is(err, errUnknownPath) || errors.Is(err, errMethodNotAllowed)
	if isRoutingError && r.state.product.PlainRoutingErrors {
		w.Header().Set("Content-Type", "text/plain")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, http.StatusText(status))
		return
	}

	w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(response) // The write only fails if the client has disconnected.
}

func (r *Registry) handle(request *request) (any, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if request.isRead() {
		r.reads++
	} else {
		r.writes = append(r.writes, request.method+" "+request.path)
	}
	if r.unavailable {
		return nil, reject(http.StatusServiceUnavailable, "the registry is unavailable")
	}
	return r.api.dispatch(request)
}
