package backend

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kv/statelog"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

const (
	// minStateTimeout is the lowest timeout of a round trip to the state topic.
	minStateTimeout = 10 * time.Second
	// reportInterval is how often the backend's health is checked for the log.
	reportInterval = time.Second
)

// Roles are the roles of a process in its deployment.
type Roles struct {
	Worker, Controller bool
	Standalone         bool // the only process, on the local backend
}

// Kafka is a process's connection to the Kafka backend.
type Kafka struct {
	catalog coordination.Catalog
	state   *statelog.Log
	node    *coordination.Node
	roles   Roles
}

// openKafka connects a process to the backend, which closes together with the process. It does not wait for the
// cluster. The caller must have validated f, and called p.Listen if the process serves HTTP.
func openKafka(ctx context.Context, p *process.Process, f *config.File, roles Roles) (*Kafka, error) {
	log := p.Log.Named("coordination")
	if roles.Worker && f.Worker.Spill.MaxBytes > 0 && stateOnTarget(f) {
		log.Warn("the state topic is on the target, so a process that starts during a target outage cannot spill; see docs/guarantees.md")
	}
	topic := statelog.DefaultConfig()
	topic.Cluster, topic.Topic, topic.ReplicationFactor = f.StateCluster(), f.StateName(), f.Coordination.Kafka.ReplicationFactor
	topic.Timeout = max(f.Coordination.SessionTimeout.Duration(), minStateTimeout)
	state, err := statelog.Open(ctx, topic, log)
	if err != nil {
		return nil, err
	}
	p.OnClose(func() error { state.Close(); return nil })

	cfg := coordination.DefaultNodeConfig()
	cfg.Cluster, cfg.Group, cfg.SessionTimeout = topic.Cluster, f.StateName(), f.Coordination.SessionTimeout.Duration()
	cfg.ID, cfg.Address, cfg.Host = p.ID(), p.Address(), config.HostName("", "")
	cfg.Worker, cfg.Candidate = roles.Worker, roles.Controller
	node, err := coordination.NewNode(ctx, cfg, state, log)
	if err != nil {
		return nil, err
	}
	k := &Kafka{catalog: coordination.NewCatalog(state), state: state, node: node, roles: roles}
	k.setPatterns(f)
	p.OnClose(func() error { node.Close(); return nil })
	p.Go(func(ctx context.Context) { k.report(ctx, log) })
	return k, nil
}

func stateOnTarget(f *config.File) bool {
	name := f.StateCluster().Name
	return slices.ContainsFunc(f.RouteSpecs(), func(r control.RouteSpec) bool { return r.Target == name })
}

// setPatterns passes the names and topic patterns of the file's routes to the other processes, which compare them with
// their own.
func (k *Kafka) setPatterns(f *config.File) {
	if !k.roles.Controller { // only the patterns of the leader select topics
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
	k.node.SetRoutes(names)
	k.node.SetTopics(all)
}

// routeSeparator is between the name of a route and one of its patterns. Neither a route name nor a topic name can
// contain it.
const routeSeparator = ": "

// foreignPatterns returns, by route, the include patterns that only other processes of the deployment have.
func (k *Kafka) foreignPatterns() map[string][]string {
	byRoute := map[string][]string{}
	for _, text := range k.node.IgnoredPatterns() {
		name, pattern, named := strings.Cut(text, routeSeparator)
		if !named {
			name, pattern = route.DefaultName, text
		}
		byRoute[name] = append(byRoute[name], pattern)
	}
	return byRoute
}

// KafkaRoute is one route's connection to the Kafka backend.
type KafkaRoute struct {
	*Kafka

	Store       *kvstore.Store
	Coordinator *coordination.RouteClient

	name string
}

// Route connects a route to the backend, until the route is closed. The route's name is its key in the state topic, so
// a renamed cluster keeps its checkpoints.
func (k *Kafka) Route(p *process.Route) *KafkaRoute {
	name := p.Name().Key()
	r := &KafkaRoute{Kafka: k, Store: kvstore.New(k.state, name), Coordinator: k.node.Route(name), name: name}
	p.OnClose(func() error { r.Coordinator.Close(); return nil })
	return r
}

// IgnoredPatterns returns the route's include patterns that only other processes have. It does no I/O.
func (r *KafkaRoute) IgnoredPatterns() []string { return r.foreignPatterns()[r.name] }

// Problem returns the reason why the state topic or the group is unusable at the moment, or nil. It does no I/O.
func (k *Kafka) Problem() error { return cmp.Or(k.state.Problem(), k.node.Problem()) }

// String names the backend for an operator.
func (*Kafka) String() string { return "the Kafka group coordinator" }

// report logs each new problem that two consecutive checks have seen. Shorter problems are normal, for example while a
// partition leader changes.
func (k *Kafka) report(ctx context.Context, log hclog.Logger) {
	failing, logged := false, ""
	backoff.Every(ctx, reportInterval, func() {
		err := k.Problem()
		switch {
		case err != nil && failing && err.Error() != logged:
			logged = err.Error()
			log.Error("coordination is failing; running partitions continue, but no partition starts or moves", "error", err)
		case err == nil && logged != "":
			logged = ""
			log.Info("coordination has recovered")
		}
		failing = err != nil
	})
}
