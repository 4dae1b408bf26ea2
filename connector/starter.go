package connector

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/connector/recovery"
	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// starter starts the partitions of the table that have no lane. A startAttempt prepares their topics, and startTopic
// then takes the partitions of each topic from their checkpoints to running lanes.
type starter struct {
	maxBackoff time.Duration // between attempts
	dropLoops  bool          // see Config.DropLoops

	table    *partitionTable
	reporter *startReporter
	drainer  *drainer
	store    offsets.Store
	log      hclog.Logger

	// The components that decide whether a topic may start, and prepare its target topic.
	source, target *clients.Set
	handler        *handler.Handler
	admit          AdmitFunc        // nil admits every topic
	owners         *ownership.Table // nil if no other route can write to the target
	topics         *topics.Manager
	conflicts      *topics.ConflictMonitor
	loops          *lineage.Watch
	loopCheck      *lineage.Checker

	// The components that start a partition, in the order of their use.
	recovery    *recovery.Resolver
	workerNames *workerNames
	spiller     *spiller
	lanes       *laneBuilder
}

// run starts the assigned partitions that are not running, and retries with backoff. It returns an error if the
// store fails.
func (s *starter) run(ctx context.Context) error {
	const minBackoff = 200 * time.Millisecond
	delay := minBackoff
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		select {
		case <-s.table.startRequests:
		case <-retry.C:
		case <-ctx.Done():
			return nil
		}
		attempt := s.newAttempt()
		err := attempt.run(ctx)
		s.drainer.stopLooping(ctx) // a loop check may have finished while its topic was being started
		if _, failed := errors.AsType[*offsets.StorageError](err); failed {
			return err
		}
		// Only the start attempts of this goroutine set p.lane, so reading the field needs no lock.
		if slices.ContainsFunc(attempt.parts, func(p *partition) bool { return p.lane == nil }) {
			retry.Reset(delay)
			delay = min(2*delay, s.maxBackoff)
		} else {
			delay = minBackoff
		}
	}
}

func (s *starter) newAttempt() *startAttempt {
	attempt := &startAttempt{starter: s, topics: map[string]*topicStart{}}
	s.table.mu.Lock()
	mismatches := map[string][]string{}
	for _, p := range s.table.parts {
		if p.lane != nil {
			continue
		}
		topic := p.source.Topic
		if _, checked := mismatches[topic]; !checked {
			mapping, _ := s.handler.Topic(topic) // mapTopics reports the error
			mapping.Source = topic
			mismatches[topic] = s.table.mismatchLocked(mapping)
		}
		// The check precedes all other steps, so that no target topic or first checkpoint is created with other settings.
		p.mismatch = mismatches[topic]
		if len(p.mismatch) == 0 {
			attempt.parts = append(attempt.parts, p)
		}
	}
	s.table.mu.Unlock()

	slices.SortFunc(attempt.parts, compareSources)
	for _, p := range attempt.parts {
		if attempt.topics[p.source.Topic] == nil {
			attempt.topics[p.source.Topic] = &topicStart{}
		}
		attempt.topics[p.source.Topic].parts = append(attempt.topics[p.source.Topic].parts, p)
	}
	return attempt
}

// startTopic starts the partitions of one topic from their checkpoints. A partition that fails is removed from topic.parts
// and does not delay the others. The returned error applies to the partitions that remain in topic.parts.
func (s *starter) startTopic(ctx context.Context, topic *topicStart) error {
	s.table.setTargets(topic, topic.TargetOf)
	bySource := map[route.Partition]*partition{}
	inputs := make([]*recovery.Partition, len(topic.parts))
	for i, p := range topic.parts {
		bySource[p.source] = p
		inputs[i] = &p.resume
	}

	result, err := s.recovery.Resolve(ctx, &topic.Pair, inputs)
	for _, failure := range result.Failures {
		var parts []*partition
		for _, source := range failure.Partitions {
			parts = append(parts, bySource[source])
			delete(bySource, source)
		}
		switch {
		case errors.Is(failure.Err, recovery.ErrPadding):
			s.reporter.markWaiting(parts, awaitingPadding, failure.Err)
		case errors.Is(failure.Err, offsets.ErrSealed): // the leader is about to unassign the partitions
			s.reporter.markWaiting(parts, starting, failure.Err)
		default:
			s.reporter.markFailed(parts, failure.Err)
		}
	}

	topic.parts = slices.SortedFunc(maps.Values(bySource), compareSources)
	if err != nil {
		return err
	}
	for source, at := range result.Checkpoints {
		at.Run = bySource[source].run
		result.Checkpoints[source] = at
	}

	// Clear the Clean flag only after Resolve. Resolve reads the flag to find out whether the previous owner stopped
	// cleanly, and emits events accordingly.
	if err := s.workerNames.markInUse(ctx, result.Checkpoints); err != nil {
		return err
	}
	if err := s.confirmOwner(ctx, topic); err != nil {
		return err
	}

	s.loopCheck.AddProducers(topic.Mapping.Source, result.ProducerIDs, result.NewProducerID)
	if codec := topic.Configs["compression.type"]; codec != "" && codec != "producer" && len(topic.parts) > 0 {
		s.log.Warn("target topic sets compression.type; the broker recompresses batches that use another codec",
			"topic", topic.Mapping.Target, "compression_type", codec)
	}
	if err := s.openSpills(ctx, topic, result.Checkpoints); err != nil {
		return err
	}

	mapping := new(topic.Mapping) // a pointer into topic would keep its metadata and configs in memory
	for _, p := range topic.parts {
		s.lanes.startLane(ctx, &topic.Pair, mapping, p, result.Checkpoints[p.source])
	}
	return nil
}

// confirmOwner returns an error if another route has owned a topic since claimTopics.
func (s *starter) confirmOwner(ctx context.Context, t *topicStart) error {
	if s.owners == nil || len(t.parts) == 0 {
		return nil
	}
	return s.owners.Confirm(ctx, t.Mapping.Source, t.claim)
}

// openSpills opens the on-disk spill queues of the starting partitions. A partition that fails is removed from t.parts.
func (s *starter) openSpills(ctx context.Context, t *topicStart, at map[route.Partition]offsets.Checkpoint) error {
	if s.spiller.manager == nil {
		return nil
	}
	r, err := s.store.Route(ctx)
	if err != nil {
		return offsets.WrapError("load route", err)
	}
	t.parts = slices.DeleteFunc(t.parts, func(p *partition) bool {
		err := s.spiller.openQueue(p, s.spiller.origin(r.SourceCluster, at[p.source].SourceTopicID))
		if err != nil {
			s.reporter.markFailed([]*partition{p}, err)
		}
		return err != nil
	})
	return nil
}
