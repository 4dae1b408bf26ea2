package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/causeway-mirror/causeway/controller/assign"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// legalTopic matches the topic names that Kafka accepts.
var legalTopic = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,249}$`)

func checkTopic(topic string, partitions int32) error {
	if !legalTopic.MatchString(topic) || topic == "." || topic == ".." {
		return &route.InvalidError{Key: "topic", Value: topic, Reason: "is not a valid topic name"}
	}
	if partitions < 0 || partitions > coordination.MaxPartitions {
		return &route.InvalidError{Key: "partitions", Value: partitions, Reason: "must be between 0 and 100000"}
	}
	return nil
}

// Topics returns the mirrored topics in sorted order.
func (t *Term) Topics() []string { return t.cluster.State().TopicNames() }

// State returns the latest snapshot of the cluster.
func (t *Term) State() *coordination.State { return t.cluster.State() }

// Topic returns the ideal state and the external view of a topic. The caller must not modify them. Errors:
// *route.NotFoundError, and *route.InvalidError if the ideal state is unreadable.
func (t *Term) Topic(name string) (coordination.Topic, coordination.Assignment, error) {
	s := t.cluster.State()
	return s.Topics[name], s.Views[name], s.CheckTopic(name)
}

// Add starts mirroring a topic and assigns its partitions to the least loaded workers. If no worker is available, the
// partitions stay unassigned until a worker joins. Add does not check that the topic exists on the source. If the topic
// was removed earlier, Add clears its exclusion from discovery and its old pauses and rate limits. Errors:
// *route.ExistsError and *route.InvalidError.
func (t *Term) Add(ctx context.Context, name string, partitions int32) error {
	if err := checkTopic(name, partitions); err != nil {
		return err
	}
	if selection.Internal(name) {
		return &route.InvalidError{Key: "topic", Value: name, Reason: selection.ReasonInternal}
	}
	if reason := t.discovery.config.Load().stopReason(name, coordination.OriginManual); reason != "" {
		return &route.InvalidError{Key: "topic", Value: name, Reason: reason + "; change route.topics.exclude first"}
	}
	if d := t.discovery.config.Load(); d.TargetName != nil {
		if d.TargetName(name) == "" {
			return &route.InvalidError{
				Key:    "topic",
				Value:  name,
				Reason: "the name of its target topic is invalid, or " + selection.ReasonInternalTarget,
			}
		}
		if err := d.permit(name, d.TargetName(name)); err != nil {
			return fmt.Errorf("%w: %w", route.ErrInvalid, err)
		}
	}
	if err := t.checkStateAllows(ctx, name); err != nil {
		return err
	}
	if t.cluster.State().Excluded[name] {
		if err := t.cluster.Exclude(ctx, false, name); err != nil {
			return err
		}
	}
	if err := t.saveAddedTopic(ctx, name); err != nil {
		t.deps.Log.Warn("failed to save the start position (route.start) for the added topic; the topic may be copied from its first record",
			"topic", name, "error", err)
	}
	topic := coordination.Topic{Name: name, Partitions: partitions, Origin: coordination.OriginManual}
	return t.change(ctx, func(s *coordination.State) error {
		if isNotFound(s.CheckTopic(name)) && !s.Settings[name].IsZero() {
			if err := t.cluster.Configure(ctx, name, func(old *route.TopicSettings) { *old = route.TopicSettings{} }); err != nil {
				return err
			}
		}
		return t.create(ctx, s, topic)
	})
}

// checkStateAllows returns an error if the stored state, or the lack of it, forbids adding a topic.
func (t *Term) checkStateAllows(ctx context.Context, name string) error {
	if err := t.requireRestored(ctx); errors.Is(err, errAwaitRestore) {
		return &route.InvalidError{Key: "topic", Value: name, Reason: "cannot be added: " + err.Error()}
	} else if err != nil {
		return err
	}
	if err := t.checkLineage(ctx); err != nil && t.cfg.StartAtTarget {
		return err
	}
	if err := t.rejectPromoted(ctx, name); err != nil {
		return err
	}
	return t.rejectTaken(ctx, name)
}

// AddFromSource is like Add, but uses the partition count of the source and returns it. Additional errors:
// *route.AbsentError and route.ErrNoSource.
func (t *Term) AddFromSource(ctx context.Context, name string) (int32, error) {
	n, err := t.InSource(ctx, name)
	if err != nil {
		return 0, err
	}
	return n, t.Add(ctx, name, n)
}

// InSource returns the partition count of a topic on the source. Errors: *route.AbsentError, *route.InvalidError
// and route.ErrNoSource.
func (t *Term) InSource(ctx context.Context, name string) (int32, error) {
	if err := checkTopic(name, 0); err != nil {
		return 0, err
	}
	if selection.Internal(name) {
		return 0, &route.InvalidError{Key: "topic", Value: name, Reason: selection.ReasonInternal}
	}
	if t.deps.Source == nil {
		return 0, route.ErrNoSource
	}
	counts, err := t.deps.Source.Counts(ctx, name)
	if err != nil {
		return 0, err
	}
	n, ok := counts[name]
	if !ok {
		hidden, _ := t.deps.Source.HiddenTopics(ctx, name) // the result only adds detail to the error message, so a failure is ignored
		return 0, &route.AbsentError{Topic: name, Denied: hidden[name]}
	}
	return n, nil
}

// create assigns and creates new topics. The caller must hold the write lock.
func (t *Term) create(ctx context.Context, s *coordination.State, topics ...coordination.Topic) error {
	if t.deps.CheckAuthority != nil {
		if err := t.deps.CheckAuthority(); err != nil {
			return err
		}
	}
	for _, topic := range topics {
		if _, ok := s.Topics[topic.Name]; ok {
			return &route.ExistsError{Topic: topic.Name}
		}
		if s.Unreadable[topic.Name] {
			return s.CheckTopic(topic.Name)
		}
	}
	if err := t.publishLocked(ctx, s, topics); err != nil {
		return err
	}
	return t.cluster.Create(ctx, t.place(s, topics)...)
}

// place assigns the unassigned partitions of new or expanded topics. The given topics override the entries in s.
func (t *Term) place(s *coordination.State, topics []coordination.Topic) []coordination.Topic {
	now := make(map[string]coordination.Topic, len(topics))
	for _, topic := range topics {
		now[topic.Name] = topic.Clone()
	}
	merged := &coordination.State{
		Topics:  make(map[string]coordination.Topic, len(s.Topics)+len(now)),
		Workers: s.Workers,
		Pins:    s.Pins,
	}
	maps.Copy(merged.Topics, s.Topics)
	maps.Copy(merged.Topics, now)
	workers, options := t.workers(merged, true)
	parts := t.weightedPartitions(merged)
	plan := t.deps.Pool.plan(t, parts, func(others [][]assign.Partition) assign.Plan {
		options.Others = others
		return assign.Place(workers, parts, options)
	})
	for _, m := range plan.Moves {
		if topic, ok := now[m.Partition.Topic]; ok && m.To != "" {
			topic.Assigned[m.Partition.Partition] = map[string]string{m.To: coordination.Online}
		}
	}
	out := make([]coordination.Topic, 0, len(topics))
	for _, topic := range topics {
		out = append(out, now[topic.Name])
	}
	return out
}

// Expand increases the partition count of a topic. Existing partitions keep their owners, and a lower count has no
// effect. Errors: *route.NotFoundError and *route.InvalidError.
func (t *Term) Expand(ctx context.Context, name string, partitions int32) error {
	if err := checkTopic(name, partitions); err != nil {
		return err
	}
	return t.change(ctx, func(s *coordination.State) error {
		if err := s.CheckTopic(name); err != nil {
			return err
		}
		topic := s.Topics[name]
		if partitions <= topic.Partitions {
			return nil
		}
		topic.Partitions = partitions
		return t.cluster.Write(ctx, t.place(s, []coordination.Topic{topic}))
	})
}

// Delete stops mirroring a topic. Its checkpoints stay stored, so the topic resumes from them if it is added again. If
// discovery is enabled, Delete also excludes the name from discovery, even if the topic is not mirrored. It returns
// *route.NotFoundError if the topic is not mirrored.
func (t *Term) Delete(ctx context.Context, name string) error {
	discoverable := checkTopic(name, 0) == nil // another tool may have created an ideal state with an invalid topic name
	if discoverable && t.discovers() && !t.cluster.State().Excluded[name] {
		if err := t.cluster.Exclude(ctx, true, name); err != nil {
			return err
		}
	}
	return t.change(ctx, func(s *coordination.State) error {
		if _, ok := s.Topics[name]; !ok && !s.Unreadable[name] {
			return &route.NotFoundError{What: "topic", Name: name}
		}
		return t.drop(ctx, false, name)
	})
}

// Exclude excludes a topic from discovery, or removes the exclusion. It does not stop a topic that is already mirrored.
func (t *Term) Exclude(ctx context.Context, name string, on bool) error {
	if err := checkTopic(name, 0); err != nil {
		return err
	}
	if !on {
		if err := t.rejectPromoted(ctx, name); err != nil {
			return err
		}
	}
	return t.cluster.Exclude(ctx, on, name)
}

// Blacklist stops mirroring one partition if off is true, and resumes it otherwise. Errors: *route.NotFoundError,
// *route.AlreadyError, and *route.InvalidError if no worker is available to own the partition.
func (t *Term) Blacklist(ctx context.Context, p route.Partition, off bool) error {
	return t.change(ctx, func(s *coordination.State) error {
		if err := s.CheckPartition(p); err != nil {
			return err
		}
		topic := s.Topics[p.Topic]
		state := coordination.Online
		if off {
			state = coordination.Offline
		}
		if !off && s.Settings[p.Topic].Partitions[p.Partition].Paused { // see PausePartition and savePartitionPauses
			if err := t.cluster.Configure(ctx, p.Topic, func(now *route.TopicSettings) { now.Pause(p.Partition, false) }); err != nil {
				return err
			}
		}
		owner := topic.Owner(p.Partition)
		if owner != "" && topic.Blacklisted(p.Partition) == off {
			return &route.AlreadyError{State: state}
		}
		topic = t.place(s, []coordination.Topic{topic})[0]
		owner = topic.Owner(p.Partition)
		if owner == "" {
			return &route.InvalidError{
				Key:    "partition",
				Value:  p.String(),
				Reason: "no worker is available to own the partition",
			}
		}
		topic.Assigned[p.Partition] = map[string]string{owner: state}
		return t.cluster.Write(ctx, []coordination.Topic{topic})
	})
}

// PausePartition is like Blacklist, except that repeating it is not an error.
func (t *Term) PausePartition(ctx context.Context, p route.Partition, on bool) error {
	if on && t.cfg.PauseAsSetting {
		if err := t.cluster.State().CheckPartition(p); err != nil {
			return err
		}
		return t.configure(ctx, p.Topic, func(s *route.TopicSettings) { s.Pause(p.Partition, true) })
	}
	if err := t.Blacklist(ctx, p, on); !errors.Is(err, route.ErrAlready) {
		return err
	}
	return nil
}

// Blacklisted returns the blacklisted partitions in sorted order.
func (t *Term) Blacklisted() []route.Partition {
	s := t.cluster.State()
	return slices.DeleteFunc(s.Partitions(), func(p route.Partition) bool { return !s.Topics[p.Topic].Blacklisted(p.Partition) })
}

// Move assigns a partition to a worker and pins it there, so that balancing does not move it. While that worker is
// draining, disabled or down, another worker runs the partition, and it moves back afterwards. An empty worker name
// removes the pin without moving the partition. Errors: *route.NotFoundError and *route.InvalidError.
func (t *Term) Move(ctx context.Context, p route.Partition, worker string) error {
	return t.change(ctx, func(s *coordination.State) error {
		if err := s.CheckPartition(p); err != nil {
			return err
		}
		topic := s.Topics[p.Topic]
		w, ok := s.Workers[worker]
		switch {
		case worker == "":
			return t.cluster.Pin(ctx, p, "")
		case !ok:
			return &route.NotFoundError{What: "worker", Name: worker}
		case !w.Usable():
			return &route.InvalidError{
				Key:    "worker",
				Value:  worker,
				Reason: "cannot take partitions because it is down, draining or disabled",
			}
		case !t.silent()[worker].IsZero():
			return &route.InvalidError{Key: "worker", Value: worker, Reason: "is not responding"}
		}
		if owner := topic.Owner(p.Partition); owner != worker && t.hasSpilled(owner, p) {
			return &route.InvalidError{
				Key:   "worker",
				Value: worker,
				Reason: "worker " + owner + " has spilled records of " + p.String() +
					" on its disk that the source may have deleted; retry after they have been written to the target",
			}
		}
		if err := t.cluster.Pin(ctx, p, worker); err != nil {
			return err
		}
		if topic.Owner(p.Partition) == worker {
			return nil
		}
		return t.cluster.Write(ctx, applied(s, []assign.Move{{Partition: p, To: worker}}))
	})
}

// hasSpilled reports whether the worker had spilled records of the partition at the latest poll.
func (t *Term) hasSpilled(worker string, p route.Partition) bool {
	return t.deps.Liveness != nil && slices.Contains(t.deps.Liveness.Spilled()[worker], p)
}

// isNotFound reports whether err is a *route.NotFoundError.
func isNotFound(err error) bool {
	_, is := errors.AsType[*route.NotFoundError](err)
	return is
}
