package coordination

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
)

// leaderCluster implements Cluster for one term of leadership.
type leaderCluster struct {
	route *RouteClient
	over  <-chan struct{}
}

// check returns route.ErrNotLeader if the term has ended as of the given snapshot.
func (l *leaderCluster) check(s *snapshot) error {
	node := l.route.node
	select {
	case <-l.over:
	default:
		if status, _ := node.snapshot(); node.leads(status) && s.leader == node.session {
			return nil
		}
	}
	return route.ErrNotLeader
}

func (l *leaderCluster) awaitEnd() {
	for {
		_, nodeChanged := l.route.node.snapshot()
		s, changed := l.route.snapshot()
		if l.check(s) != nil {
			return
		}
		select {
		case <-nodeChanged:
		case <-changed:
		case <-l.over:
		}
	}
}

// write is like update, but only for the current leader. The leader record is checked after the process has seen all
// completed writes, so a leader that was paused and replaced writes nothing. A write that was already sent can still
// succeed, but only for a key that the new leader has not changed.
func write[V any](ctx context.Context, t *leaderCluster, keys []string, change func(key string, old *V) (*V, error)) error {
	if err := t.check(t.route.refresh()); err != nil {
		return err
	}
	return update(ctx, t.route, keys, func(key string, old *V) (*V, error) {
		if err := t.check(t.route.refresh()); err != nil {
			return nil, err
		}
		return change(key, old)
	})
}

// setFlag creates or deletes records whose presence is their meaning.
func (l *leaderCluster) setFlag(ctx context.Context, on bool, keys ...string) error {
	return write(ctx, l, keys, func(string, *bool) (next *bool, _ error) {
		if on {
			next = &on
		}
		return next, nil
	})
}

// State implements Cluster.
func (l *leaderCluster) State() *State {
	s, _ := l.route.snapshot()
	return &s.State
}

// Changed implements Cluster.
func (l *leaderCluster) Changed() <-chan struct{} {
	_, changed := l.route.snapshot()
	return changed
}

func (l *leaderCluster) writeTopics(
	ctx context.Context, topics []Topic, change func(Topic, *storedTopic) (*storedTopic, error),
) error {
	byKey := make(map[string]Topic, len(topics))
	for _, topic := range topics {
		byKey[keyTopic+topic.Name] = topic
	}
	return write(ctx, l, slices.Collect(maps.Keys(byKey)), func(key string, old *storedTopic) (*storedTopic, error) {
		return change(byKey[key], old)
	})
}

// Create implements Cluster.
func (l *leaderCluster) Create(ctx context.Context, topics ...Topic) error {
	return l.writeTopics(ctx, topics, func(topic Topic, old *storedTopic) (*storedTopic, error) {
		if old != nil {
			return nil, &route.ExistsError{Topic: topic.Name}
		}
		topic.Version = 0
		return storeTopic(topic), nil
	})
}

// Write implements Cluster.
func (l *leaderCluster) Write(ctx context.Context, topics []Topic) error {
	return l.writeTopics(ctx, topics, func(topic Topic, old *storedTopic) (*storedTopic, error) {
		if old == nil || old.Version != topic.Version {
			return nil, route.ErrConflict
		}
		topic.Version++
		return storeTopic(topic), nil
	})
}

// Drop implements Cluster. It deletes the assignment last, so that the call can be repeated after a
// failure.
func (l *leaderCluster) Drop(ctx context.Context, topics ...string) error {
	keys := prefixed(keyPins, topics)
	for p := range l.route.refresh().commands {
		if slices.Contains(topics, p.Topic) {
			keys = append(keys, commandKey(p))
		}
	}
	remove := func(string, *any) (next *any, _ error) { return next, nil }
	if err := write(ctx, l, keys, remove); err != nil {
		return err
	}
	return write(ctx, l, prefixed(keyTopic, topics), remove)
}

func prefixed(prefix string, names []string) []string {
	keys := make([]string, len(names))
	for i, name := range names {
		keys[i] = prefix + name
	}
	return keys
}

// Drain implements Cluster.
func (l *leaderCluster) Drain(ctx context.Context, worker string, on bool) error {
	if _, known := l.State().Workers[worker]; !known {
		return &route.NotFoundError{What: "worker", Name: worker}
	}
	return l.setFlag(ctx, on, keyDraining+worker)
}

// SetBalancing implements Cluster.
func (l *leaderCluster) SetBalancing(ctx context.Context, on bool) error {
	return l.setFlag(ctx, !on, keyFrozen)
}

// Exclude implements Cluster.
func (l *leaderCluster) Exclude(ctx context.Context, on bool, topics ...string) error {
	return l.setFlag(ctx, on, prefixed(keyExcluded, topics)...)
}

// Pin implements Cluster.
func (l *leaderCluster) Pin(ctx context.Context, p route.Partition, worker string) error {
	keys := []string{keyPins + p.Topic}
	return write(ctx, l, keys, func(_ string, old *map[int32]string) (next *map[int32]string, _ error) {
		pins := map[int32]string{}
		if old != nil {
			maps.Copy(pins, *old)
		}
		pins[p.Partition] = worker
		if worker == "" {
			delete(pins, p.Partition)
		}
		if len(pins) > 0 {
			next = &pins
		}
		return next, nil
	})
}

// Configure implements Cluster.
func (l *leaderCluster) Configure(ctx context.Context, topic string, change func(*route.TopicSettings)) error {
	keys := []string{keySettings + topic}
	return write(ctx, l, keys, func(_ string, old *route.TopicSettings) (next *route.TopicSettings, _ error) {
		if old == nil {
			old = &route.TopicSettings{}
		}
		settings := old.Clone()
		change(&settings)
		if !settings.IsZero() {
			next = &settings
		}
		return next, settings.Validate()
	})
}

// Command implements Cluster.
func (l *leaderCluster) Command(ctx context.Context, p route.Partition, c route.Command) error {
	return write(ctx, l, []string{commandKey(p)}, func(_ string, old *storedCommand) (*storedCommand, error) {
		if pending, ok := old.pending(); ok && !c.Replaces(pending) {
			return old, nil
		}
		next := &storedCommand{Fields: map[string]string{}}
		if old != nil {
			next.Version = old.Version + 1
		}
		c.Write(next.Fields)
		return next, nil
	})
}

// Pending implements Cluster.
func (l *leaderCluster) Pending(ctx context.Context) ([]Command, error) {
	s, err := l.route.sync(ctx)
	if err != nil {
		return nil, err
	}
	return s.pendingCommands(), nil
}

// AwaitCommand implements Cluster.
func (l *leaderCluster) AwaitCommand(ctx context.Context, p route.Partition, c route.Command) (string, error) {
	for {
		s, changed := l.route.snapshot()
		switch stored := s.commands[p]; {
		case stored == nil:
			return "", nil
		case stored.Done:
			if done, err := route.ReadCommand(stored.Fields); err == nil && done.String() == c.String() {
				return stored.Rejection, nil
			}
			return "", nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", ctx.Err()
		}
	}
}

// Reset implements Cluster.
func (l *leaderCluster) Reset(ctx context.Context, worker, topic string, partitions ...int32) error {
	s, err := l.route.sync(ctx)
	if err != nil {
		return err
	}
	if err := l.check(s); err != nil {
		return err
	}
	for _, p := range partitions {
		if s.Views[topic][p][worker] != Failed {
			return ErrNotFailed
		}
	}
	requested := slices.Concat(s.resets[topic][worker], partitions)
	slices.Sort(requested)
	return l.route.put(ctx, map[string][]byte{keyReset + topic + "/" + worker: encode(slices.Compact(requested))})
}

// forgetWorkers deletes the records of the workers that have been gone for NodeConfig.ForgetAfter and have no partitions.
// A worker that returns writes its records again.
func (l *leaderCluster) forgetWorkers(ctx context.Context) {
	after := l.route.node.cfg.ForgetAfter
	var gone map[string]time.Time
	backoff.Every(ctx, after/4, func() {
		s, _ := l.route.snapshot()
		since := map[string]time.Time{}
		deleted := map[string][]byte{}
		for _, id := range s.unusedWorkers() {
			since[id] = gone[id]
			if since[id].IsZero() {
				since[id] = time.Now()
			}
			if time.Since(since[id]) >= after {
				for _, key := range s.keysOfWorker(id) {
					deleted[key] = nil
				}
			}
		}
		gone = since
		if err := l.route.put(ctx, deleted); err != nil && ctx.Err() == nil {
			l.route.log.Warn("failed to delete the records of former workers; retrying later", "error", err)
		}
	})
}

// unusedWorkers lists the workers that are not live, and that neither an assignment nor a pin refers to.
func (s *snapshot) unusedWorkers() []string {
	unused := maps.Clone(s.Workers)
	maps.DeleteFunc(unused, func(_ string, w Worker) bool { return w.Live })
	for _, worker := range s.Pins {
		delete(unused, worker)
	}
	for _, topic := range s.Topics {
		for _, workers := range topic.Assigned {
			for worker := range workers {
				delete(unused, worker)
			}
		}
	}
	return slices.Collect(maps.Keys(unused))
}

// keysOfWorker lists the plain keys that belong to a worker.
func (s *snapshot) keysOfWorker(id string) []string {
	keys := []string{keyWorker + id}
	for topic, views := range s.views {
		if _, ok := views[id]; ok {
			keys = append(keys, keyView+topic+"/"+id)
		}
	}
	for topic, resets := range s.resets {
		if _, ok := resets[id]; ok {
			keys = append(keys, keyReset+topic+"/"+id)
		}
	}
	return keys
}
