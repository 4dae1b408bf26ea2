package check

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// stateKey is the name of the state directory setting, as the report shows it.
const stateKey = "offsets.dir (--state)"

// Config describes one run of the checks.
type Config struct {
	// File is the validated configuration of the mirror.
	Route *config.Route
	// TransactionWait is how long the check waits for an open transaction on the source to end. A transaction that is
	// still open after this time is reported.
	TransactionWait time.Duration
}

// checker holds the inputs and the report of one run.
type checker struct {
	Report

	file            *config.Route
	handler         *handler.Handler
	filter          config.Filter
	transactionWait time.Duration
}

// Run runs all checks, but skips the checks of a cluster that is unreachable. If ctx interrupts a request, that is
// listed in the report. An error means that the configuration is invalid.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	p := &checker{file: cfg.Route, transactionWait: cfg.TransactionWait}
	r := cfg.Route
	var err error
	if p.handler, err = handler.New(r.Topics.Config, r.Source.Name, r.Target.Name); err != nil {
		return nil, config.TopicErrors(err)
	}
	if p.filter, err = cfg.Route.Filter(); err != nil {
		return nil, err
	}
	source, err := newClusterInfo(cluster.RoleSource, r.Source)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	target, err := newClusterInfo(cluster.RoleTarget, r.Target)
	if err != nil {
		return nil, err
	}
	defer target.Close()
	p.checkAPI(ctx)
	source.connect(ctx, &p.Report)
	target.connect(ctx, &p.Report)
	p.checkDelivery(target)
	p.checkExperimental()
	switch {
	case p.file.Coordination.OnKafka():
		if err = p.checkState(ctx, source, target); err != nil {
			return nil, err
		}
	case p.file.Coordination.OnZooKeeper():
		p.checkZooKeeperTrees(ctx)
	default:
		p.checkStateDir(p.file.Offsets.Dir)
	}
	p.checkSpill()
	if source.reachable && target.reachable {
		p.checkTopics(ctx, source, target)
		p.checkGroups(ctx, source, target)
	}
	return &p.Report, nil
}

// concurrently calls f for each item, at most maxConcurrentRequests at a time. It returns the results in the order of the items.
func concurrently[T, R any](items []T, f func(T) R) []R {
	results := make([]R, len(items))
	var calls errgroup.Group
	calls.SetLimit(maxConcurrentRequests)
	for i, item := range items {
		calls.Go(func() error {
			results[i] = f(item)
			return nil
		})
	}
	_ = calls.Wait() // the calls return no error
	return results
}
