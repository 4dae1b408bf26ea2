package routecheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

const (
	// ProbeTimeout limits how long a starting process tries to read the ID of an unreachable Kafka cluster. After this
	// time, the process continues to start without the ID.
	ProbeTimeout   = 2 * time.Second
	retryInterval  = 5 * time.Second
	requestTimeout = 30 * time.Second
)

// ErrOverlap means that two routes of a deployment would copy a topic to the same target topic.
var ErrOverlap = errors.New("two routes select the topic")

// Probe reads the ID of a Kafka cluster. The ID is empty if the brokers do not report one.
type Probe func(ctx context.Context) (string, error)

// ClusterID returns a function that reads the Kafka cluster ID. The function opens a new broker connection for each
// call.
func ClusterID(cfg cluster.Config) Probe {
	return func(ctx context.Context) (string, error) {
		client, err := wire.NewClient(cfg, hclog.NewNullLogger()) // the data path reports connection errors
		if err != nil {
			return "", err
		}
		defer client.Close()
		return client.ClusterID(ctx)
	}
}

// Checker compares the configuration of one process with the stored route record.
type Checker struct {
	Store coordination.RouteStore
	// Route holds the offsets group and the topic rename pattern of the process, if the process knows them.
	Route coordination.Route
	// TargetTopic returns the target topic for a source topic, or "" if the process does not know the mapping or does
	// not select the topic. The function may be nil.
	TargetTopic func(topic string) string
	// Source and Target read the IDs of the two Kafka clusters. Each is nil if the process has no configuration for
	// that cluster.
	Source, Target Probe
	// SourceBootstrap and TargetBootstrap are the configured bootstrap addresses. They are set only for a controller in
	// cluster mode, which compares them with the recorded addresses while it cannot read a cluster ID.
	SourceBootstrap, TargetBootstrap []string
	// Overlaps is process.Route.Overlaps. It may be nil.
	Overlaps func(targets map[string]string) map[string]string
	// Hint is coordination.RouteMismatchError.Hint.
	Hint string
	Log  hclog.Logger
}

// New returns the checker for a process. The configuration file f must be validated. h is nil if the process does not
// have the topic mapping file.
func New(store coordination.RouteStore, f *config.File, h *handler.Handler, log hclog.Logger) Checker {
	c := Checker{
		Store: store, Route: coordination.Route{Rename: f.RenamePattern()}, Log: log,
		Source: ClusterID(f.Route.Source), Target: ClusterID(f.Route.Target),
	}
	if f.OnKafka() {
		c.Route.ID = f.Route.ID
		c.Hint = "Correct the configuration, or give this route its own coordination.name (--name). To change a route on " +
			"purpose, stop all of its processes, and start them with a new name and with route.start (--start) set to target"
	} else if f.Offsets.Store != config.StoreFile {
		c.Route.Group = f.Group()
	}
	filter, _ := f.Filter() // ValidateRoute has already reported any error
	c.TargetTopic = func(topic string) string {
		// Skip topics that the configuration does not select, because an operator may remove a topic's mapping together
		// with its include pattern. Admit checks the topics that were added by hand.
		if h == nil || filter.Exclusion(topic) != "" || len(f.Route.Topics.Include) > 0 && filter.SkipReason(topic, false) != "" {
			return ""
		}
		return h.TargetName(topic)
	}
	return c
}

// ForController is like New, for a process that can become the leader of a cluster.
func ForController(store coordination.RouteStore, f *config.File, h *handler.Handler, log hclog.Logger) Checker {
	c := New(store, f, h, log)
	c.SourceBootstrap, c.TargetBootstrap = f.Route.Source.Bootstrap, f.Route.Target.Bootstrap
	return c
}

// Run checks the route's configuration and then calls the given function to join the cluster. If the configured route
// differs from the recorded route, Run returns a *coordination.RouteMismatchError. If the process has already joined by
// then, it leaves the cluster first.
func (c Checker) Run(ctx context.Context, join func(context.Context) error) error {
	c.probe(ctx, ProbeTimeout)
	if err := c.check(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mismatch error
	var background sync.WaitGroup
	background.Go(func() {
		for (c.Source != nil || c.Target != nil) && backoff.Sleep(ctx, retryInterval) {
			if !c.probe(ctx, requestTimeout) {
				continue
			}
			if mismatch = c.check(ctx); mismatch != nil {
				cancel()
			}
		}
	})
	err := join(ctx)
	cancel()
	background.Wait()
	return errors.Join(mismatch, err)
}

// probe reads the Kafka cluster IDs that are still unknown into c.Route. It sets c.Source or c.Target to nil after a
// successful read, and reports whether it learned a new ID.
func (c *Checker) probe(ctx context.Context, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	source, target := c.Route.SourceID, c.Route.TargetID
	var probes sync.WaitGroup
	for probe, id := range map[*Probe]*string{&c.Source: &c.Route.SourceID, &c.Target: &c.Route.TargetID} {
		if *probe == nil {
			continue
		}
		probes.Go(func() {
			if read, err := (*probe)(ctx); err == nil {
				*id, *probe = read, nil
			}
		})
	}
	probes.Wait()
	return source != c.Route.SourceID || target != c.Route.TargetID
}

// check merges this process's route configuration into the stored route record. It retries until it has a result or ctx
// ends. The only error that it returns is *coordination.RouteMismatchError.
func (c *Checker) check(ctx context.Context) error {
	for {
		err := c.Store.UpdateRoute(ctx, func(recorded *coordination.Route) error {
			own := c.Route
			own.Topics = map[string]string{}
			for topic := range recorded.Topics {
				if c.TargetTopic != nil {
					own.Topics[topic] = c.TargetTopic(topic)
				}
			}
			if err := c.mismatch(recorded.Merge(own)); err != nil {
				return err
			}
			return errors.Join(
				confirm("route.source.bootstrap", c.SourceBootstrap, c.Source == nil, &recorded.SourceBootstrap),
				confirm("route.target.bootstrap", c.TargetBootstrap, c.Target == nil, &recorded.TargetBootstrap),
			)
		})
		if _, mismatch := errors.AsType[*coordination.RouteMismatchError](err); mismatch {
			return err
		}
		if err == nil || ctx.Err() != nil {
			return nil //nolint:nilerr // the process is stopping
		}
		c.Log.Warn("failed to compare the configuration with the stored route record; retrying", "record", c.Store.RouteLocation(), "error", err, "backoff", retryInterval)
		backoff.Sleep(ctx, retryInterval)
		c.probe(ctx, requestTimeout)
	}
}

// confirm checks and updates the bootstrap addresses in the route record. If the Kafka cluster ID was read, confirm
// stores the configured addresses. Otherwise at least one configured address must already be in the record.
//
// Controllers need this check, because Admit runs only on workers. Without the check, a controller of another route
// could become the leader. That controller would stop this route's topics and assign its own topics to the workers.
func confirm(key string, own []string, hasID bool, recorded *string) error {
	isOwn := func(address string) bool { return slices.Contains(own, address) }
	switch {
	case len(own) == 0:
	case hasID:
		*recorded = strings.Join(own, ",")
	case *recorded != "" && !slices.ContainsFunc(strings.Split(*recorded, ","), isOwn):
		return fmt.Errorf("%s: cannot read the cluster ID from %s, and the recorded route uses other addresses (%s); "+
			"the controller waits until it can read the cluster ID, which must match the ID in the recorded route", key, strings.Join(own, ","), *recorded)
	}
	return nil
}

// Admit is a connector.AdmitFunc. It stores the target topic name for each new source topic. It rejects a source topic
// if a different target name is already stored. The other topics keep running, which allows a rolling change of the
// topic mapping.
func (c Checker) Admit(ctx context.Context, sourceID, targetID string, targets map[string]string) (map[string]error, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	own := c.Route
	own.SourceID, own.TargetID = sourceID, targetID
	rejected, overlaps := map[string]error{}, map[string]string{}
	if c.Overlaps != nil {
		overlaps = c.Overlaps(targets)
	}
	err := c.Store.UpdateRoute(ctx, func(recorded *coordination.Route) error {
		clear(rejected)
		routeErr := c.mismatch(recorded.Merge(own))
		for topic, target := range targets {
			switch was := recorded.Topics[topic]; {
			case routeErr != nil:
				rejected[topic] = routeErr
			case was != "" && was != target:
				rejected[topic] = c.mismatch([]coordination.Difference{{Key: coordination.MappingKey + topic, Recorded: was, Own: target}})
			case was == "" && overlaps[topic] != "": // a route that already mirrors the topic continues
				rejected[topic] = fmt.Errorf("%w: route %s also copies %s to %s, so every record would be stored twice; "+
					"exclude the topic from one of the routes", ErrOverlap, overlaps[topic], topic, target)
			default:
				recorded.Topics[topic] = target
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("check the route record: %w", err)
	}
	return rejected, nil
}

func (c Checker) mismatch(differences []coordination.Difference) error {
	if differences == nil {
		return nil
	}
	return &coordination.RouteMismatchError{Location: c.Store.RouteLocation(), Differences: differences, Hint: c.Hint}
}
