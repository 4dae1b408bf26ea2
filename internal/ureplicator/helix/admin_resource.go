package helix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// AddResource creates a resource with the given ideal state and an empty config. It returns ErrExists if the resource
// already has an ideal state, and ErrNotFound if its state model is not defined.
func (a *Admin) AddResource(ctx context.Context, is *IdealState) error {
	r := is.Resource()
	if err := checkName("resource", r); err != nil {
		return err
	}
	if _, _, err := a.session.Get(ctx, a.cluster.stateModel(is.Record.Simple[keyStateModelRef]), nil); err != nil {
		return fmt.Errorf("add resource %s: %w", r, err)
	}
	data, err := is.Record.Encode()
	if err != nil {
		return err
	}
	config, err := NewRecord(r).Encode()
	if err != nil {
		return err
	}
	if err := a.create(ctx, a.cluster.configResource(r), config); err != nil && !errors.Is(err, ErrExists) {
		return fmt.Errorf("add resource %s: %w", r, err)
	}
	if err := a.create(ctx, a.cluster.idealState(r), data); err != nil {
		return fmt.Errorf("add resource %s: %w", r, err)
	}
	return nil
}

// IdealState reads the ideal state of a resource. It returns ErrNotFound if the znode does not exist, and ErrMalformed
// or ErrEmpty if the znode does not contain a record.
func (a *Admin) IdealState(ctx context.Context, resource string) (*IdealState, error) {
	record, stat, err := a.session.GetRecord(ctx, a.cluster.idealState(resource), nil)
	if err != nil {
		return nil, err
	}
	record.ID = resource // Helix identifies a resource by the znode name
	return &IdealState{Record: record, Version: stat.Version}, nil
}

// SetIdealState replaces a previously read ideal state with a compare-and-set on is.Version, and updates is.Version on
// success. It returns ErrBadVersion if another client changed the ideal state, and ErrNotFound if it was deleted. If
// the response is lost, it reads the znode to find out whether the write was applied.
func (a *Admin) SetIdealState(ctx context.Context, is *IdealState) error {
	data, err := is.Record.Encode()
	if err != nil {
		return err
	}
	path := a.cluster.idealState(is.Resource())
	err = a.transact(ctx, zkconn.SetOp(path, data, is.Version))
	if errors.Is(err, ErrLost) {
		now, stat, readErr := a.session.Get(ctx, path, nil)
		if readErr != nil {
			return readErr
		}
		switch {
		case stat.Version == is.Version+1 && slices.Equal(now, data):
			err = nil
		case stat.Version != is.Version:
			return &OpError{Op: "set", Path: path, Err: ErrBadVersion}
		}
	}
	if err != nil {
		return err
	}
	is.Version++
	return nil
}

// DropResource deletes the ideal state and the config of a resource. The controller then drops its partitions. A
// resource that does not exist is not an error.
func (a *Admin) DropResource(ctx context.Context, resource string) error {
	if err := checkName("resource", resource); err != nil {
		return err
	}
	return a.remove(ctx, a.cluster.idealState(resource), a.cluster.configResource(resource))
}

// CurrentStates returns the state that a live instance reports for each partition of a resource. It returns ErrNotFound
// if the instance is not live.
func (a *Admin) CurrentStates(ctx context.Context, instance, resource string) (map[string]State, error) {
	session, err := a.liveSession(ctx, instance)
	if err != nil {
		return nil, err
	}
	record, _, err := a.session.GetRecord(ctx, a.cluster.currentState(instance, session, resource), nil)
	if errors.Is(err, ErrNotFound) {
		return map[string]State{}, nil
	}
	if err != nil {
		return nil, err
	}
	return partitionStates(record), nil
}

func partitionStates(r *Record) map[string]State {
	states := make(map[string]State, len(r.Map))
	for partition, fields := range r.Map {
		if state := fields[keyCurrentState]; state != "" {
			states[partition] = State(state)
		}
	}
	return states
}

// liveSession returns the session ID of a live instance. Like newer Helix controllers, it uses the ephemeral owner of
// the live instance znode.
func (a *Admin) liveSession(ctx context.Context, instance string) (string, error) {
	_, stat, err := a.session.Get(ctx, a.cluster.liveInstance(instance), nil)
	return stat.Owner, err
}

// ResetPartitions sends ERROR→OFFLINE transitions to an instance. The controller then moves the partitions from OFFLINE
// to their ideal state.
//
// Every partition must be in the ideal state, be in ERROR on the instance, and have no pending message. Otherwise
// ResetPartitions sends nothing and returns ErrRejected. It returns ErrNotFound if the instance is not live or the
// resource does not exist.
func (a *Admin) ResetPartitions(ctx context.Context, instance, resource string, partitions ...string) error {
	reject := func(partition, reason string) error {
		return fmt.Errorf("reset partition %s of %s on %s: %w: %s", partition, resource, instance, ErrRejected, reason)
	}
	session, err := a.liveSession(ctx, instance)
	if err != nil {
		return fmt.Errorf("reset %s on %s: %w", resource, instance, err)
	}
	is, err := a.IdealState(ctx, resource)
	if err != nil {
		return fmt.Errorf("reset %s on %s: %w", resource, instance, err)
	}
	states, err := a.CurrentStates(ctx, instance, resource)
	if err != nil {
		return err
	}
	pending, err := a.pending(ctx, instance, resource)
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "causeway"
	}
	var ops []Op
	for _, p := range partitions {
		switch {
		case is.Record.Map[p] == nil:
			return reject(p, "the partition is not listed in the Helix ideal state")
		case states[p] != Error:
			return reject(p, "the partition is not in state ERROR")
		case pending[p]:
			return reject(p, "a state transition message is pending")
		}
		m := newTransition(Message{
			Source: host + "-ADMIN", Target: instance, TargetSession: session, Resource: resource, From: Error, To: Offline, Created: time.Now(),
		}, p)
		data, err := m.record().Encode()
		if err != nil {
			return err
		}
		ops = append(ops, zkconn.CreateOp(a.cluster.message(instance, m.ID), data))
	}
	for _, chunk := range zkconn.Chunks(ops, zkconn.DeletesPerTransaction) {
		if err := a.transact(ctx, chunk...); err != nil {
			return fmt.Errorf("reset %s on %s: %w", resource, instance, err)
		}
	}
	return nil
}

// pending returns the partitions of a resource that have a transition message in the instance's queue.
func (a *Admin) pending(ctx context.Context, instance, resource string) (map[string]bool, error) {
	names, err := a.session.Children(ctx, a.cluster.messages(instance), nil)
	if err != nil {
		return nil, err
	}
	found := make([]*Message, len(names))
	err = a.session.Each(ctx, len(names), func(ctx context.Context, i int) error {
		record, _, err := a.session.GetRecord(ctx, a.cluster.message(instance, names[i]), nil)
		if err == nil {
			found[i] = parseMessage(names[i], record)
		}
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty) {
			return nil
		}
		return err
	})
	pending := map[string]bool{}
	for _, m := range found {
		if m != nil && m.Type == msgTransition && m.Resource == resource {
			for _, p := range m.Partitions {
				pending[p] = true
			}
		}
	}
	return pending, err
}
