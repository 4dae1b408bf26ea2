package backend

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/kv/statelog"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

const (
	// minStateTimeout is the lowest timeout of a round trip to the state topic.
	minStateTimeout = 10 * time.Second
	// reportInterval is how often the backend's health is checked for the log.
	reportInterval = time.Second
)

// State is a process's connection to the state of its deployment, which is in a Kafka topic or in a local directory.
// Only OpenState depends on which of them it is.
type State struct {
	*coordination.Node

	Catalog coordination.Catalog

	store     kv.Store
	candidate bool
	log       hclog.Logger
}

// OpenState opens the state that a validated configuration names. It does not wait for Kafka. node holds the identity
// and the roles of the process. The caller must call Close.
func OpenState(ctx context.Context, f *config.File, node coordination.NodeConfig, log hclog.Logger) (*State, error) {
	log = log.Named("coordination")
	store, group, err := openStore(ctx, f, log)
	if err != nil {
		return nil, err
	}
	if node.Worker && f.Worker.Spill.MaxBytes > 0 && stateOnTarget(f) {
		log.Warn("the state topic is on the target, so a process that starts during a target outage cannot spill; see docs/guarantees.md")
	}
	node.Host, node.ForgetAfter = config.HostName("", ""), coordination.DefaultNodeConfig().ForgetAfter
	s := &State{
		Node: coordination.NewNode(ctx, node, store, group, log), Catalog: coordination.NewCatalog(store),
		store: store, candidate: node.Candidate, log: log,
	}
	s.SetPatterns(f)
	return s, nil
}

func openStore(ctx context.Context, f *config.File, log hclog.Logger) (kv.Store, coordination.Group, error) {
	if f.OnDisk() {
		store, err := bolt.Open(f.Offsets.Dir)
		if err != nil {
			return nil, nil, fmt.Errorf("offsets.dir (--state): %q: %w", f.Offsets.Dir, err)
		}
		return store, &coordination.LocalGroup{}, nil
	}
	topic, group := statelog.DefaultConfig(), coordination.DefaultKafkaGroup()
	topic.Cluster, topic.Topic, topic.ReplicationFactor = f.StateCluster(), f.StateName(), f.Coordination.Kafka.ReplicationFactor
	group.Cluster, group.Name, group.SessionTimeout = topic.Cluster, f.StateName(), f.Coordination.SessionTimeout.Duration()
	topic.Timeout = max(group.SessionTimeout, minStateTimeout)
	store, err := statelog.Open(ctx, topic, log)
	return store, group, err
}

// Close leaves the group and closes the store. Close the routes first.
func (s *State) Close() error {
	s.Node.Close()
	return s.store.Close()
}

func stateOnTarget(f *config.File) bool {
	name := f.StateCluster().Name
	return f.OnKafka() && slices.ContainsFunc(f.RouteSpecs(), func(r control.RouteSpec) bool { return r.Target == name })
}

// SetPatterns passes the names and topic patterns of the file's routes to the other processes, which compare them with
// their own.
func (s *State) SetPatterns(f *config.File) {
	if !s.candidate { // only the patterns of the leader select topics
		return
	}
	var names, all []string
	for _, r := range f.RouteSpecs() {
		names = append(names, r.Name)
		for _, pattern := range r.Topics {
			if r.Name != route.DefaultName {
				pattern = r.Name + routeSeparator + pattern
			}
			all = append(all, pattern)
		}
	}
	s.SetRoutes(names)
	s.SetTopics(all)
}

// routeSeparator is between the name of a route and one of its patterns. Neither a route name nor a topic name can
// contain it.
const routeSeparator = ": "

// foreignPatterns returns, by route, the include patterns that only other processes of the deployment have.
func (s *State) foreignPatterns() map[string][]string {
	byRoute := map[string][]string{}
	for _, text := range s.IgnoredPatterns() {
		name, pattern, named := strings.Cut(text, routeSeparator)
		if !named {
			name, pattern = route.DefaultName, text
		}
		byRoute[name] = append(byRoute[name], pattern)
	}
	return byRoute
}

// StateRoute is one route's part of the state.
type StateRoute struct {
	*coordination.RouteClient

	Store *kvstore.Store

	state *State
	name  string
}

// Route returns the part of the state that belongs to a route. The key is the route's name, so a renamed cluster keeps
// its checkpoints. The caller must close the result.
func (s *State) Route(name string) *StateRoute {
	return &StateRoute{RouteClient: s.Node.Route(name), Store: kvstore.New(s.store, name), state: s, name: name}
}

// IgnoredPatterns returns the route's include patterns that only other processes have. It does no I/O.
func (r *StateRoute) IgnoredPatterns() []string { return r.state.foreignPatterns()[r.name] }

// Monitor logs the problems of the store and the group until ctx ends. It logs a problem when two consecutive checks
// have seen one, because shorter problems are normal, for example while a partition leader changes. If the state file
// can no longer be written, Monitor returns that error, and the process must stop.
func (s *State) Monitor(ctx context.Context) error {
	failing, logged := false, ""
	for backoff.Sleep(ctx, reportInterval) {
		err := s.Problem()
		switch {
		case errors.Is(err, kv.ErrWriteFailed):
			return fmt.Errorf("%w: %w", program.ErrInternal, err)
		case err != nil && failing && err.Error() != logged:
			logged = err.Error()
			s.log.Error("coordination is failing; running partitions continue, but no partition starts or moves", "error", err)
		case err == nil && logged != "":
			logged = ""
			s.log.Info("coordination has recovered")
		}
		failing = err != nil
	}
	return nil
}
