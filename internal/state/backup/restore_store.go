package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/offsets"
)

// Store is the checkpoint store of a running route, with the clients that check old checkpoints against the clusters.
type Store struct {
	Checkpoints    state.Store
	Source, Target *wire.Client
	// ReadTimeout limits each read from a cluster.
	ReadTimeout time.Duration
	// TargetName returns the name of a topic on the target.
	TargetName func(topic string) string
	// Uncompacted returns those of the source topics that are known not to be compacted.
	Uncompacted func(ctx context.Context, topics []string) map[string]bool
	// RestoreDocuments stores the missing documents, without the cutovers that have ended since the backup. The
	// cutover manager implements it, because it keeps these rows in memory. promoted does no I/O.
	RestoreDocuments func(ctx context.Context, saved offsets.Documents) (promoted func(topic string) bool, err error)
}

// restore adds the documents, the checkpoints and the route state of a backup to the store. It never changes a record
// that exists, so it cannot undo a later change, and it is idempotent.
//
// outdated lists the partitions that still have no checkpoint, because that of the backup could duplicate or lose
// records. The error wraps route.ErrUnsupported for a backup from other clusters.
func (s *Store) restore(ctx context.Context, saved *offsets.Contents) (outdated []route.Partition, err error) {
	if err := s.checkClusters(ctx, saved.Route); err != nil {
		return nil, err
	}
	stored, err := s.Checkpoints.Route(ctx)
	if err != nil {
		return nil, err
	}

	promoted, err := s.RestoreDocuments(ctx, saved.Documents)
	if err != nil {
		return nil, err
	}
	outdated, err = s.restoreCheckpoints(ctx, saved.Checkpoints, promoted)
	if err != nil {
		return nil, fmt.Errorf("restore the checkpoints: %w", err)
	}

	return outdated, offsets.UpdateRoute(ctx, s.Checkpoints, stored, func(r *offsets.Route) bool {
		if r.Discovered || r.ProducerID >= 0 { // the route has started without the backup
			return false
		}
		version := r.Version
		*r = saved.Route
		r.Version = version
		return true
	})
}

// checkClusters returns route.ErrUnsupported for a backup from other clusters.
func (s *Store) checkClusters(ctx context.Context, saved offsets.Route) error {
	targetID, err := s.clusterID(ctx, s.Target)
	if err != nil {
		return fmt.Errorf("read the cluster ID of the target: %w", err)
	}
	if err := requireSameCluster("target", saved.TargetCluster, targetID); err != nil {
		return err
	}

	sourceID, err := s.clusterID(ctx, s.Source)
	if err != nil {
		return nil //nolint:nilerr // a failover may need the restore while the source is unreachable
	}
	return requireSameCluster("source", saved.SourceCluster, sourceID)
}

func (s *Store) clusterID(ctx context.Context, client *wire.Client) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, s.ReadTimeout)
	defer cancel()
	return client.ClusterID(ctx)
}

func requireSameCluster(role, savedID, currentID string) error {
	if savedID == "" || savedID == currentID {
		return nil
	}
	return fmt.Errorf("%w: the backup's %s has the cluster ID %s, but the route's %s has %s",
		route.ErrUnsupported, role, savedID, role, currentID)
}

// restoreCheckpoints stores the checkpoints that are missing and safe, and returns the partitions of the unsafe ones.
func (s *Store) restoreCheckpoints(
	ctx context.Context, saved []offsets.Checkpoint, promoted func(topic string) bool,
) (outdated []route.Partition, err error) {
	missing, err := s.missingCheckpoints(ctx, saved)
	if err != nil || len(missing) == 0 {
		return nil, err
	}
	observed := s.observe(ctx, missing)

	var requests []offsets.BeginRequest
	for partition, checkpoint := range missing {
		target := s.targetOf(&checkpoint)
		sourceLog := observed.source.Of(partition)
		targetLog := observed.target.Of(target)
		sameTopic := !checkpoint.TargetTopicID.Differs(observed.target.Topics[target.Topic].ID)
		canCompare := sameTopic && observed.uncompacted[partition.Topic]

		switch {
		case promoted(partition.Topic): // the partition does not resume, and a failback needs its offset map
			checkpoint = checkpoint.Seal()
		case observed.target.Missing(target): // the worker reports that the target has lost the topic
		case targetLog.Err != nil:
			return nil, fmt.Errorf("list the offsets of target partition %s: %w", target, targetLog.Err)
		case targetLog.End == 0, sameTopic && targetLog.End <= checkpoint.TargetOffset:
		// Nothing was copied after the backup.
		case canCompare && canTakeOver(&checkpoint, sourceLog, targetLog, observed.producers[target]):
			// The next owner must do a takeover. The worker that has written the later records may still be running.
			checkpoint.Clean = false
			checkpoint.Owners = checkpoint.Owners.With(offsets.Owner{
				Worker:        checkpoint.Writer,
				ProducerID:    checkpoint.ProducerID,
				ProducerEpoch: checkpoint.ProducerEpoch,
				Partition:     checkpoint.TargetPartition(),
			})
		default:
			outdated = append(outdated, partition)
			continue
		}
		requests = append(requests, offsets.BeginRequest{Next: checkpoint})
	}

	err = s.Checkpoints.BeginAll(ctx, requests)
	if errors.Is(err, offsets.ErrConflict) { // a worker has stored a newer checkpoint in the meantime
		return outdated, nil
	}
	return outdated, err
}

// missingCheckpoints returns the saved checkpoints of the partitions that have none in the store.
func (s *Store) missingCheckpoints(
	ctx context.Context, saved []offsets.Checkpoint,
) (map[route.Partition]offsets.Checkpoint, error) {
	missing := map[route.Partition]offsets.Checkpoint{}
	for _, checkpoint := range saved {
		missing[checkpoint.Partition] = checkpoint
	}
	stored, err := s.Checkpoints.Load(ctx, slices.Collect(maps.Keys(missing)))
	if err != nil {
		return nil, err
	}
	for partition := range stored {
		delete(missing, partition)
	}
	return missing, nil
}

func (s *Store) targetOf(c *offsets.Checkpoint) route.Partition {
	return route.Partition{Topic: s.TargetName(c.Partition.Topic), Partition: c.TargetPartition()}
}

// canTakeOver reports whether a takeover can skip the records that were copied after a checkpoint, as it does after a
// crash.
//
// The producer epoch of the checkpoint must account for every later offset of the target. Records of another producer ID
// may be copies too, for example after a failback or with at-least-once delivery, and the takeover would copy them again.
// Both logs must also still have those records, because the takeover may have to compare them.
func canTakeOver(c *offsets.Checkpoint, source, target wire.LogOffsets, producers wire.Producers) bool {
	if source.Err != nil || source.Start > c.SourceOffset || target.Start > c.TargetOffset || !c.HasProducerID() {
		return false
	}
	for _, p := range producers.Active {
		if p.ID == c.ProducerID && p.Epoch == c.ProducerEpoch {
			return offsets.Ahead(c.Sequence, offsets.Plus(p.LastSequence, 1)) == int64(target.End-c.TargetOffset)
		}
	}
	return false
}

// observation is the current state of the partitions of some checkpoints.
type observation struct {
	source, target *logscan.Snapshot
	producers      map[route.Partition]wire.Producers // by target partition
	uncompacted    map[string]bool                    // by source topic
}

// observe reads both clusters. Failures are part of the result.
func (s *Store) observe(ctx context.Context, checkpoints map[route.Partition]offsets.Checkpoint) observation {
	sourceTopics := map[string]bool{}
	targetTopics := map[string]bool{}
	targets := map[route.Partition]bool{}
	for partition, checkpoint := range checkpoints {
		target := s.targetOf(&checkpoint)
		sourceTopics[partition.Topic] = true
		targetTopics[target.Topic] = true
		targets[target] = true
	}

	var observed observation
	observed.source = logscan.Describe(ctx, s.Source, slices.Collect(maps.Keys(sourceTopics)), s.ReadTimeout)
	observed.target = logscan.Describe(ctx, s.Target, slices.Collect(maps.Keys(targetTopics)), s.ReadTimeout)

	ctx, cancel := context.WithTimeout(ctx, s.ReadTimeout)
	defer cancel()
	leaders := observed.target.Leaders()
	maps.DeleteFunc(leaders, func(p route.Partition, _ int32) bool { return !targets[p] })
	observed.producers = s.Target.ActiveProducers(ctx, leaders)
	observed.uncompacted = s.Uncompacted(ctx, slices.Collect(maps.Keys(sourceTopics)))
	return observed
}
