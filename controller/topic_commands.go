package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// addedTopicTimeout limits how long an unreachable checkpoint store delays a request to add a topic.
const addedTopicTimeout = 5 * time.Second

// TopicCommands executes the admin commands that add, expand and remove topics.
type TopicCommands struct {
	startAtTarget bool
	log           hclog.Logger
	cluster       coordination.Cluster
	config        *atomic.Pointer[Discovery]
	source        Kafka
	writer        *writer
	planner       *planner
	assigner      *assigner
	owners        *topicOwners
	restore       *restoreGate
	guard         *PromotionGuard
	starts        *startPositions
	records       Records
}

// Topic returns the ideal state and the external view of a topic. The caller must not modify them. Errors:
// *route.NotFoundError, and *route.InvalidError if the ideal state is unreadable.
func (c *TopicCommands) Topic(name string) (coordination.Topic, coordination.Assignment, error) {
	state := c.cluster.State()
	return state.Topics[name], state.Views[name], state.CheckTopic(name)
}

// Add starts mirroring a topic and assigns its partitions to the least loaded workers. If no worker is available, the
// partitions stay unassigned until a worker joins. Add does not check that the topic exists on the source. If the topic
// was removed earlier, Add clears its exclusion from discovery and its old pauses and rate limits. Errors:
// *route.ExistsError and *route.InvalidError.
func (c *TopicCommands) Add(ctx context.Context, name string, partitions int32) error {
	if err := c.checkAddition(ctx, name, partitions); err != nil {
		return err
	}
	if err := c.records.CheckTarget(ctx, name); err != nil {
		return err
	}
	return c.add(ctx, name, partitions)
}

// AddExistingCopy is like Add, but the operator confirms that the records of the target topic are an earlier copy.
func (c *TopicCommands) AddExistingCopy(ctx context.Context, name string, partitions int32) error {
	if c.config.Load().Reversed { // a reverse direction continues an earlier copy only after a failback
		return c.Add(ctx, name, partitions)
	}
	if err := c.checkAddition(ctx, name, partitions); err != nil {
		return err
	}
	return c.add(ctx, name, partitions)
}

// checkAddition returns an error if the name, the configuration or the state forbids adding a topic.
func (c *TopicCommands) checkAddition(ctx context.Context, name string, partitions int32) error {
	if err := coordination.ValidateTopic(name, partitions); err != nil {
		return err
	}
	if selection.Internal(name) {
		return &route.InvalidError{Key: "topic", Value: name, Reason: selection.ReasonInternal}
	}
	if err := c.checkConfigAllows(name); err != nil {
		return err
	}
	return c.checkStateAllows(ctx, name)
}

func (c *TopicCommands) add(ctx context.Context, name string, partitions int32) error {
	if err := c.records.Adding(ctx, name); err != nil {
		return err
	}
	defer c.records.Added(ctx)

	if c.cluster.State().Excluded[name] {
		if err := c.cluster.Exclude(ctx, false, name); err != nil {
			return err
		}
	}
	if err := c.starts.saveAddedTopic(ctx, name); err != nil {
		c.log.Warn("failed to save the start position (route.start) for the added topic; "+
			"the topic may be copied from its first record",
			"topic", name, "error", err)
	}

	topic := coordination.Topic{Name: name, Partitions: partitions, Origin: coordination.OriginManual}
	return c.writer.change(ctx, func(state *coordination.State) error {
		if isNotFound(state.CheckTopic(name)) && !state.Settings[name].IsZero() {
			clearAll := func(old *route.TopicSettings) { *old = route.TopicSettings{} }
			if err := c.cluster.Configure(ctx, name, clearAll); err != nil {
				return err
			}
		}
		return c.assigner.create(ctx, state, topic)
	})
}

// checkConfigAllows returns an error if the configuration forbids adding a topic.
func (c *TopicCommands) checkConfigAllows(name string) error {
	cfg := c.config.Load()
	if reason := cfg.stopReason(name, coordination.OriginManual); reason != "" {
		return &route.InvalidError{Key: "topic", Value: name, Reason: reason + "; change route.topics.exclude first"}
	}
	// A worker with the same file would copy the topic without a rule that the newer file has for it.
	if keys := cfg.outdated(c.cluster.State()); slices.Contains(keys, route.KeyFilters) || slices.Contains(keys, route.KeyRenames) {
		const reason = "cannot be added, because the leader has an earlier value of route.topics.rules; reload its file first"
		return &route.InvalidError{Key: "topic", Value: name, Reason: reason}
	}
	if cfg.TargetName == nil {
		return nil
	}

	target := cfg.TargetName(name)
	if target == "" {
		return &route.InvalidError{
			Key:    "topic",
			Value:  name,
			Reason: "the name of its target topic is invalid, or " + selection.ReasonInternalTarget,
		}
	}
	if err := cfg.permit(name, target); err != nil {
		return fmt.Errorf("%w: %w", route.ErrInvalid, err)
	}
	return nil
}

// checkStateAllows returns an error if the stored state, or the lack of it, forbids adding a topic.
func (c *TopicCommands) checkStateAllows(ctx context.Context, name string) error {
	if err := c.restore.requireRestored(ctx); errors.Is(err, errAwaitRestore) {
		return &route.InvalidError{Key: "topic", Value: name, Reason: "cannot be added: " + err.Error()}
	} else if err != nil {
		return err
	}
	if err := c.guard.checkLineage(ctx); err != nil && c.startAtTarget {
		return err
	}
	deleted, err := c.records.Deleted(ctx)
	if err != nil {
		return err
	}
	if !deleted[name].OnTarget { // the applications may now use the copy of a topic that they have deleted there
		if err = c.guard.rejectPromoted(ctx, name); err != nil {
			return err
		}
	}

	collisions, err := c.owners.collisions(ctx, c.cluster.State(), []string{name})
	if err != nil {
		return err
	}
	if reason := collisions[name]; reason != "" {
		return &route.InvalidError{Key: "topic", Value: name, Reason: "cannot be added: " + reason}
	}
	return c.owners.rejectTaken(ctx, name)
}

// AddFromSource is like Add, but uses the partition count of the source and returns it. Additional errors:
// *route.AbsentError and route.ErrNoSource.
func (c *TopicCommands) AddFromSource(ctx context.Context, name string) (int32, error) {
	n, err := c.InSource(ctx, name)
	if err != nil {
		return 0, err
	}
	return n, c.Add(ctx, name, n)
}

// InSource returns the partition count of a topic on the source. Errors: *route.AbsentError, *route.InvalidError
// and route.ErrNoSource.
func (c *TopicCommands) InSource(ctx context.Context, name string) (int32, error) {
	if err := coordination.ValidateTopic(name, 0); err != nil {
		return 0, err
	}
	if selection.Internal(name) {
		return 0, &route.InvalidError{Key: "topic", Value: name, Reason: selection.ReasonInternal}
	}
	if c.source == nil {
		return 0, route.ErrNoSource
	}

	counts, err := c.source.Counts(ctx, name)
	if err != nil {
		return 0, err
	}
	n, ok := counts[name]
	if !ok {
		// The result only adds detail to the error message, so a failure is ignored.
		hidden, _ := c.source.HiddenTopics(ctx, name)
		return 0, &route.AbsentError{Topic: name, Denied: hidden[name]}
	}
	return n, nil
}

// Expand increases the partition count of a topic. Existing partitions keep their owners, and a lower count has no
// effect. Errors: *route.NotFoundError and *route.InvalidError.
func (c *TopicCommands) Expand(ctx context.Context, name string, partitions int32) error {
	if err := coordination.ValidateTopic(name, partitions); err != nil {
		return err
	}
	return c.writer.change(ctx, func(state *coordination.State) error {
		if err := state.CheckTopic(name); err != nil {
			return err
		}
		topic := state.Topics[name]
		if partitions <= topic.Partitions {
			return nil
		}
		topic.Partitions = partitions
		return c.cluster.Write(ctx, c.planner.place(state, []coordination.Topic{topic}))
	})
}

// Delete stops mirroring a topic. Its checkpoints stay stored, so the topic resumes from them if it is added again. If
// discovery is enabled, Delete also excludes the name from discovery, even if the topic is not mirrored. It returns
// *route.NotFoundError if the topic is not mirrored, unless it has left the route because the source has deleted it.
func (c *TopicCommands) Delete(ctx context.Context, name string) error {
	if _, assigned := c.cluster.State().Topics[name]; !assigned {
		deleted, _ := c.records.Deleted(ctx) // after an error, the topic is not found
		if _, wasDeleted := deleted[name]; wasDeleted {
			return c.cluster.Exclude(ctx, true, name)
		}
	}

	// Another tool may have created an ideal state with an invalid topic name.
	discoverable := coordination.ValidateTopic(name, 0) == nil
	if discoverable && c.config.Load().usesPatterns() && !c.cluster.State().Excluded[name] {
		if err := c.cluster.Exclude(ctx, true, name); err != nil {
			return err
		}
	}

	return c.writer.change(ctx, func(state *coordination.State) error {
		if _, ok := state.Topics[name]; !ok && !state.Unreadable[name] {
			return &route.NotFoundError{What: "topic", Name: name}
		}
		return c.assigner.drop(ctx, false, name)
	})
}

// Exclude excludes a topic from discovery, or removes the exclusion. It does not stop a topic that is already mirrored.
func (c *TopicCommands) Exclude(ctx context.Context, name string, on bool) error {
	if err := coordination.ValidateTopic(name, 0); err != nil {
		return err
	}
	if !on {
		if err := c.guard.rejectPromoted(ctx, name); err != nil {
			return err
		}
	}
	return c.cluster.Exclude(ctx, on, name)
}

// isNotFound reports whether err is a *route.NotFoundError.
func isNotFound(err error) bool {
	_, is := errors.AsType[*route.NotFoundError](err)
	return is
}
