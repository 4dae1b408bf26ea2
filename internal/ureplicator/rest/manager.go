package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/control"
)

// ManagerConfig has the settings of uReplicator's manager that affect its responses.
type ManagerConfig struct {
	ID               string   // the name of this process; the leader appears as the controller of every route
	Sources, Targets []string // the clusters that a pipeline may read from and write to
}

// Allows reports whether topics may be added to a pipeline.
func (c ManagerConfig) Allows(p Pipeline) bool {
	return p.Source != p.Target && slices.Contains(c.Sources, p.Source) && slices.Contains(c.Targets, p.Target)
}

// Federation is the deployment that the manager's API controls.
type Federation interface {
	// Ready returns the reason why this process cannot serve requests, such as control.ErrNotLeader, or nil.
	Ready() error
	// Problem returns the reason why the deployment is unhealthy, or nil. It does no I/O.
	Problem() error
	// Pipelines returns the pipelines that have a route, in sorted order. It does no I/O.
	Pipelines() []Pipeline
	// Term returns the leader's term for the route of a pipeline. The error matches control.ErrNotFound if there is no
	// such route, and control.ErrNotLeader if the route is not running.
	Term(ctx context.Context, p Pipeline) (*controller.Term, error)
	// AddTopic starts mirroring a topic, and adds the pipeline's route if necessary. Errors: control.ErrAbsent and
	// control.ErrExists.
	AddTopic(ctx context.Context, p Pipeline, topic string) error
	// RemovePipeline removes the route of a pipeline. Errors: control.ErrNotFound and *NotEmptyError.
	RemovePipeline(ctx context.Context, p Pipeline) error
	// UpdateSettings changes the stored settings and returns the result. It may call change more than once.
	UpdateSettings(ctx context.Context, change func(*ManagerSettings)) (ManagerSettings, error)
	// Settings returns the stored settings.
	Settings(ctx context.Context) (ManagerSettings, error)
}

// ManagerSettings are the switches of uReplicator's manager. They control how workers are allotted to routes. All of
// Causeway's workers serve all routes, so the settings are only stored for the clients that read them back.
type ManagerSettings struct {
	AutoScaling   bool           `json:"auto_scaling"`
	AutoBalancing bool           `json:"auto_balancing"`          // if false, POST /admin/manual_rebalance does nothing
	WorkerNumbers map[string]int `json:"worker_number_overrides"` // by route name; never nil
}

// NotEmptyError means that a pipeline cannot be removed, because it still has topics.
type NotEmptyError struct{ Partitions int }

func (e *NotEmptyError) Error() string {
	return fmt.Sprintf("Delete non-empty pipeline is not allowed, serving number of partitions: %d", e.Partitions)
}

// Manager serves the REST API of uReplicator's manager.
type Manager struct {
	cfg        ManagerConfig
	federation Federation
}

// NewManager returns the HTTP handler for uReplicator's manager API.
func NewManager(cfg ManagerConfig, federation Federation) *Manager {
	return &Manager{cfg: cfg, federation: federation}
}

func (m *Manager) resources() map[string]resource {
	return map[string]resource{
		"topics": {
			counts: []int{0, 1}, slash: true, allow: []string{http.MethodGet, http.MethodPut, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet: m.getTopics, http.MethodPost: m.postTopic, http.MethodPut: m.putTopic, http.MethodDelete: m.deleteTopic,
			},
		},
		"admin": {
			counts: []int{0, 1}, allow: []string{http.MethodGet, http.MethodDelete, http.MethodPost},
			methods: map[string]func(http.ResponseWriter, request){
				http.MethodGet: m.getAdmin, http.MethodPost: m.postAdmin, http.MethodDelete: m.deleteAdmin,
			},
		},
		"health": {
			counts: []int{0}, slash: true, negotiated: true, allow: []string{http.MethodGet},
			methods: map[string]func(http.ResponseWriter, request){http.MethodGet: m.getHealth},
		},
	}
}

// ServeHTTP implements http.Handler.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	serve(w, r, m.resources(), func(*request) bool {
		err := m.federation.Ready()
		if err != nil {
			writeManagerFailure(w, err, http.StatusServiceUnavailable, "The manager is not ready")
		}
		return err == nil
	})
}

func (m *Manager) getHealth(w http.ResponseWriter, _ request) {
	if err := m.federation.Problem(); err != nil {
		writeText(w, http.StatusServiceUnavailable, "Unhealthy: %s\n", err)
		return
	}
	writeText(w, http.StatusOK, "OK\n")
}

// terms returns the terms of all pipelines. It fails if a route is not running, because a client could not distinguish an
// incomplete response from a complete response.
func (m *Manager) terms(ctx context.Context) (map[Pipeline]*controller.Term, error) {
	terms := map[Pipeline]*controller.Term{}
	for _, p := range m.federation.Pipelines() {
		switch term, err := m.federation.Term(ctx, p); {
		case err == nil:
			terms[p] = term
		case !errors.Is(err, control.ErrNotFound): // otherwise the pipeline has just been removed
			return nil, err
		}
	}
	return terms, nil
}

// writeMessage writes the manager's envelope, which repeats the status code.
func writeMessage(w http.ResponseWriter, code int, message any) {
	writeJSONStatus(w, code, map[string]any{"status": code, "message": message})
}

func writeMessagef(w http.ResponseWriter, code int, format string, args ...any) {
	writeMessage(w, code, fmt.Sprintf(format, args...))
}

// writeManagerFailure reports that an operation failed. The status is 503 instead of code if a retry can reach a
// leader.
func writeManagerFailure(w http.ResponseWriter, err error, code int, operation string) {
	if errors.Is(err, control.ErrNotLeader) {
		code = http.StatusServiceUnavailable
	}
	writeMessagef(w, code, "%s due to exception: %s", operation, err)
}
