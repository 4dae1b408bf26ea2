package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

const (
	// Goals of the assignment benchmark, in seconds.
	firstAssignmentGoal = 10
	replanGoal          = 1

	assignmentPoll    = 5 * time.Millisecond
	assignmentTimeout = 2 * time.Minute
)

// assignment measures how fast the controller assigns a very large route on the Kafka backend.
func (l *testEnv) assignment(ctx context.Context) (*report, error) {
	workers, shapes := 50, []simulatedSource{{topics: 1000, partitions: 100}, {topics: 10_000, partitions: 10}}
	if l.opts.quick {
		workers, shapes = 5, []simulatedSource{{topics: 20, partitions: 10}}
	}
	metrics := newMetricLog()
	var errs []error
	for _, source := range shapes {
		l.logf("assignment: %s", source)
		name := fmt.Sprint(selection.StatePrefix, "assignment-", source.topics)
		errs = append(errs, l.assignmentCase(ctx, name, source, workers, metrics), l.target.clean(ctx, name))
	}
	about := fmt.Sprintf("One route and %d simulated workers. The controller, its Kafka backend and the broker are real.", workers)
	return &report{about: about, results: metrics.ownTable()}, errors.Join(errs...)
}

func (l *testEnv) assignmentCase(ctx context.Context, name string, source simulatedSource, workers int, metrics *metricLog) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f, err := openFleet(ctx, l.target.Bootstrap(), name)
	if err != nil {
		return err
	}
	defer func() { cancel(); err = errors.Join(err, f.close()) }()
	if err := f.join(ctx, workers); err != nil {
		return err
	}
	start := time.Now()
	leader, err := startLeader(ctx, f, source)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, leader.close()) }()
	total := source.topics * source.partitions
	if err := f.await(ctx, func(counts map[string]int) bool { return sumOf(counts) == total }); err != nil {
		return fmt.Errorf("first assignment: %w", err)
	}
	metrics.note(metric{event: source.String(), name: "first assignment, s", decimals: 2, goal: firstAssignmentGoal}, time.Since(start).Seconds())
	for range l.opts.pairs {
		if err := leader.awaitOnline(ctx, total); err != nil {
			return err
		}
		if err := leader.loseWorker(ctx, f, source.String(), metrics); err != nil {
			return fmt.Errorf("lost worker: %w", err)
		}
		if err := leader.awaitOnline(ctx, total); err != nil {
			return err
		}
		if err := f.join(ctx, 1); err != nil {
			return err
		}
		if err := f.await(ctx, func(counts map[string]int) bool { return len(counts) == workers }); err != nil {
			return fmt.Errorf("new worker: %w", err)
		}
	}
	return nil
}

func sumOf(counts map[string]int) (sum int) {
	for _, n := range counts {
		sum += n
	}
	return sum
}

// simulatedSource is a source cluster with topics of equal size, and the load of their partitions.
type simulatedSource struct {
	controller.Kafka // nil; the other methods are needed only to measure lag

	topics, partitions int
}

// String implements controller.Kafka.
func (s simulatedSource) String() string {
	return fmt.Sprintf("%s topics with %d partitions each", thousands(float64(s.topics)), s.partitions)
}

// Counts implements controller.Kafka.
func (s simulatedSource) Counts(context.Context, ...string) (map[string]int32, error) {
	counts := make(map[string]int32, s.topics)
	for i := range s.topics {
		counts[fmt.Sprint("topic-", i)] = int32(s.partitions)
	}
	return counts, nil
}

// Rates implements controller.Workload. The rates differ between topics by a factor of up to 100.
func (s simulatedSource) Rates(context.Context) (map[route.Partition]controller.Rate, error) {
	rates := make(map[route.Partition]controller.Rate, s.topics*s.partitions)
	for i := range s.topics {
		topic := fmt.Sprint("topic-", i)
		for p := range s.partitions {
			rates[route.Partition{Topic: topic, Partition: int32(p)}] = controller.Rate{Bytes: float64(10_000*(1+i%100) + p)}
		}
	}
	return rates, nil
}

// largeLeader is the real controller, with its own connection to the state topic.
type largeLeader struct {
	*controller.Controller

	lobby *coordination.RouteClient
	close func() error
}

func startLeader(ctx context.Context, f *fleet, source simulatedSource) (*largeLeader, error) {
	log := hclog.NewNullLogger()
	state, err := statelog.Open(ctx, f.topic, log)
	if err != nil {
		return nil, err
	}
	self := coordination.DefaultNodeConfig()
	self.ID, self.Candidate = "controller", true
	node := coordination.NewNode(ctx, self, state, f.group, log)
	large := node.Route(largeRoute)
	registry := prometheus.NewRegistry()
	name := route.Route{Source: "source", Target: "target"}
	cfg := controller.DefaultConfig()
	cfg.Rebalance.SettleTime, cfg.Discovery.SkipReason = 0, func(string) string { return "" } // as in `causeway run`
	c, err := controller.New(cfg, controller.Deps{
		Log: log, Registerer: registry, Route: name, ID: self.ID, Coordinator: large, Source: source, Workload: source,
		Events: events.NewLog(name, self.ID, 1000, log, registry),
	})
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	var runErr error
	l := &largeLeader{Controller: c, lobby: node.Route(lobbyRoute)}
	l.close = func() error {
		cancel()
		running.Wait()
		large.Close()
		l.lobby.Close()
		node.Close()
		_ = state.Close()
		return runErr
	}
	if err != nil {
		return nil, errors.Join(err, l.close())
	}
	running.Go(func() { runErr = c.Run(ctx) })
	return l, nil
}

// awaitOnline waits until the leader has seen the report of every partition's owner.
func (l *largeLeader) awaitOnline(ctx context.Context, total int) error {
	return untilEvery(ctx, time.Second, assignmentTimeout, func() (bool, error) {
		term, err := l.Term()
		if err != nil {
			return false, err
		}
		s, online := term.State(), 0
		for name, topic := range s.Topics {
			for p, workers := range topic.Assigned {
				if maps.Equal(workers, s.Views[name][p]) {
					online++
				}
			}
		}
		return online == total, nil
	})
}

// loseWorker removes a worker from the group, and measures the time until its partitions have other owners.
func (l *largeLeader) loseWorker(ctx context.Context, f *fleet, event string, metrics *metricLog) error {
	id := slices.Min(slices.Collect(maps.Keys(f.nodes)))
	left := time.Now()
	f.remove(id)
	err := untilEvery(ctx, assignmentPoll, assignmentTimeout, func() (bool, error) {
		live, err := l.lobby.Workers(ctx)
		return live[id].Session == "", err
	})
	noticed := time.Now()
	if err = errors.Join(err, f.await(ctx, func(counts map[string]int) bool { return counts[id] == 0 })); err != nil {
		return err
	}
	metrics.note(metric{event: event, name: "lost worker: group rebalance, s", decimals: 2, goal: none}, noticed.Sub(left).Seconds())
	metrics.note(metric{event: event, name: "lost worker: replanning, s", decimals: 2, goal: replanGoal}, time.Since(noticed).Seconds())
	return nil
}
