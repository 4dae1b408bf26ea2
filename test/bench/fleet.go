package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/statelog"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	largeRoute  = "large"
	largePrefix = "routes/" + largeRoute + "/"
	// lobbyRoute has no topics. The simulated workers are real members of it, which gives them a session in the group.
	lobbyRoute = "lobby"
)

// fleet simulates the workers of a route on the Kafka backend. Each worker is a real member of the group. One reader
// follows the assignment for all of them, and reports every assigned partition as ONLINE in the records that
// docs/development/formats.md describes. Fifty real workers would need fifty copies of the route's state on one machine.
type fleet struct {
	topic   statelog.Config
	group   coordination.KafkaGroup
	state   *statelog.Log
	running sync.WaitGroup
	nodes   map[string]*coordination.Node // of the live workers
	started int

	mu       sync.Mutex
	sessions map[string]string                        // of the live workers
	assigned map[string]map[string]map[string][]int32 // topic → worker → state → partitions
	counts   map[string]int                           // assigned partitions by worker, without zeros
	err      error
}

// openFleet creates the state topic. The caller must cancel ctx and then call close.
func openFleet(ctx context.Context, bootstrap []string, name string) (*fleet, error) {
	f := &fleet{
		topic: statelog.DefaultConfig(), group: coordination.DefaultKafkaGroup(), nodes: map[string]*coordination.Node{}, sessions: map[string]string{},
		assigned: map[string]map[string]map[string][]int32{}, counts: map[string]int{},
	}
	f.topic.Cluster, f.topic.Topic = cluster.Config{Name: "target", Bootstrap: bootstrap}, name
	f.group.Cluster, f.group.Name = f.topic.Cluster, name
	var err error
	if f.state, err = statelog.Open(ctx, f.topic, hclog.NewNullLogger()); err != nil {
		return nil, err
	}
	f.running.Go(func() { f.follow(ctx) })
	return f, nil
}

func (f *fleet) close() error {
	for _, node := range f.nodes {
		f.running.Go(node.Close)
	}
	f.running.Wait()
	f.state.Close()
	return f.err
}

// join starts n workers and waits until the route lists them.
func (f *fleet) join(ctx context.Context, n int) error {
	members := map[string]coordination.Member{}
	for range n {
		f.started++
		cfg := coordination.DefaultNodeConfig()
		cfg.ID = fmt.Sprintf("worker-%03d", f.started)
		cfg.Worker = true
		cfg.Address = "http://simulated"
		node := coordination.NewNode(ctx, cfg, f.state, f.group, hclog.NewNullLogger())
		lobby := node.Route(lobbyRoute)
		member := lobby.Member()
		members[cfg.ID], f.nodes[cfg.ID] = member, node
		f.running.Go(func() {
			defer lobby.Close()
			_ = member.Run(ctx, idleHandler{}) // Status reports a failure
		})
	}
	records := map[string][]byte{}
	for id, member := range members {
		var status coordination.Membership
		if err := until(ctx, assignmentTimeout, func() (bool, error) { status = member.Status(); return status.Session != "", nil }); err != nil {
			return fmt.Errorf("%s: %s: %w", id, status.Reason, err)
		}
		f.mu.Lock()
		f.sessions[id] = status.Session
		f.mu.Unlock()
		records[largePrefix+"workers/"+id] = fmt.Appendf(nil, `{"session":%q}`, status.Session)
	}
	return f.state.Put(ctx, records)
}

// remove makes a worker leave the group. For the leader, that is the same as an expired session.
func (f *fleet) remove(id string) {
	f.mu.Lock()
	delete(f.sessions, id)
	f.mu.Unlock()
	f.nodes[id].Close()
	delete(f.nodes, id)
}

// await waits until the assignment that the workers have read meets a condition.
func (f *fleet) await(ctx context.Context, done func(counts map[string]int) bool) error {
	return untilEvery(ctx, assignmentPoll, assignmentTimeout, func() (bool, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return done(f.counts), f.err
	})
}

// follow reads the assignment and reports the states of the partitions until ctx ends.
func (f *fleet) follow(ctx context.Context) {
	watch := f.state.Watch(largePrefix + "topics/")
	defer watch.Close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-watch.Ready():
		}
		var errs []error
		views := map[string][]byte{}
		for topic, text := range watch.Take() {
			errs = append(errs, f.apply(topic, text, views))
		}
		if err := errors.Join(append(errs, f.state.Put(ctx, views))...); err != nil && ctx.Err() == nil {
			f.mu.Lock()
			f.err = err
			f.mu.Unlock()
		}
	}
}

// apply records a topic's new assignment, and adds the reports that change to views.
func (f *fleet) apply(topic string, text []byte, views map[string][]byte) error {
	var stored struct {
		Assigned map[string]map[string][]int32 `json:"assigned"`
	}
	if err := json.Unmarshal(text, &stored); err != nil {
		return fmt.Errorf("assignment of %s: %w", topic, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	old := f.assigned[topic]
	f.assigned[topic] = stored.Assigned
	for id, states := range old {
		if f.counts[id] -= len(states[coordination.Online]); f.counts[id] == 0 {
			delete(f.counts, id)
		}
		if stored.Assigned[id] == nil && f.sessions[id] != "" {
			views[largePrefix+"views/"+topic+"/"+id] = nil
		}
	}
	for id, states := range stored.Assigned {
		f.counts[id] += len(states[coordination.Online])
		if maps.EqualFunc(old[id], states, slices.Equal) {
			continue
		}
		view, err := json.Marshal(map[string]any{"session": f.sessions[id], "states": states})
		if err != nil {
			return err
		}
		views[largePrefix+"views/"+topic+"/"+id] = view
	}
	return nil
}

// idleHandler is the worker of a route without topics.
type idleHandler struct {
	coordination.Handler // nil; the other methods need partitions
}

// Configure implements coordination.Handler.
func (idleHandler) Configure(map[string]route.TopicSettings) {}

// Reset implements coordination.Handler.
func (idleHandler) Reset(context.Context, []route.Partition) {}

// ServeCommands implements coordination.Handler.
func (idleHandler) ServeCommands(ctx context.Context, _ coordination.Commands) error {
	<-ctx.Done()
	return nil
}
