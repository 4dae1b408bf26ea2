package backend

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/coordination/kafka"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	kafkastore "github.com/causeway-mirror/causeway/offsets/kafka"
)

const (
	// routeName is the key of a deployment's only route in the state topic. It does not depend on the configuration. A
	// renamed cluster therefore keeps its checkpoints, and a process of another route finds the stored route record and
	// is refused.
	routeName = "default"
	// minStateTimeout is the lowest timeout of a round trip to the state topic.
	minStateTimeout = 10 * time.Second
	// reportInterval is how often the backend's health is checked for the log.
	reportInterval = time.Second
)

// Roles are the roles of a process in its deployment.
type Roles struct{ Worker, Controller bool }

// Kafka is a process's connection to the Kafka backend.
type Kafka struct {
	Store *kafkastore.Store

	state *statelog.Log
	node  *kafka.Node
	route *kafka.Route
}

// OpenKafka connects a process to the backend, which closes together with the process. It does not wait for the
// cluster. The caller must have validated f, and called p.Listen if the process serves HTTP.
func OpenKafka(ctx context.Context, p *process.Process, f *config.File, roles Roles) (*Kafka, error) {
	log := p.Log.Named("coordination")
	if roles.Worker && f.Worker.Spill.MaxBytes > 0 && !f.StateOnSource() {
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

	cfg := kafka.DefaultConfig()
	cfg.Cluster, cfg.Group, cfg.SessionTimeout = topic.Cluster, f.StateName(), f.Coordination.SessionTimeout.Duration()
	cfg.ID, cfg.Address, cfg.Host = p.ID(), p.Address(), config.HostName("", "")
	cfg.Worker, cfg.Candidate = roles.Worker, roles.Controller
	node, err := kafka.NewNode(ctx, cfg, state, log)
	if err != nil {
		return nil, err
	}
	if roles.Controller { // only the patterns of the leader select topics
		node.SetTopics(f.Route.Topics.Include)
		p.OnReload(func(next *config.File) { node.SetTopics(next.Route.Topics.Include) })
	}
	k := &Kafka{Store: kafkastore.New(state, routeName), state: state, node: node, route: node.Route(routeName)}
	p.OnClose(func() error { k.route.Close(); node.Close(); return nil })
	p.Go(func(ctx context.Context) { k.report(ctx, log) })
	return k, nil
}

// Member returns the connection of the process's worker. Call it once.
func (k *Kafka) Member() coordination.Member { return k.route.Member() }

// Coordinator returns the connection of the process's controller.
func (k *Kafka) Coordinator() coordination.Coordinator { return coordinator{k.route, k.node} }

type coordinator struct {
	*kafka.Route

	node *kafka.Node
}

// Campaign leaves the group when the controller stops, so that the next leader need not wait for the process to exit.
func (c coordinator) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	defer c.node.Close()
	return c.Route.Campaign(ctx, lead)
}

// Problem returns the reason why the state topic or the group is unusable at the moment, or nil. It does no I/O.
func (k *Kafka) Problem() error { return cmp.Or(k.state.Problem(), k.node.Problem()) }

// IgnoredPatterns returns the include patterns that only other processes of the deployment have. It does no I/O.
func (k *Kafka) IgnoredPatterns() []string { return k.node.IgnoredPatterns() }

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
