package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Restore adds the documents, the checkpoints and the route state of a backup to the store. It never changes a record
// that exists, so it cannot undo a later change. Documents are never deleted, so a row that was deleted after the backup,
// such as a promotion that has ended, does not return either. The loop markers outlast the state, so they decide about
// the promotions that they list.
//
// outdated lists the partitions that still have no checkpoint, because that of the backup could cause a duplicate or a
// gap. Restore is idempotent. It is a method of Manager, because a term keeps the cutovers in memory.
func (m *Manager) Restore(ctx context.Context, saved *offsets.Contents) (outdated []route.Partition, err error) {
	t, err := m.leading(ctx)
	if err != nil {
		return nil, err
	}
	stored, err := t.checkClusters(ctx, saved.Route)
	if err != nil {
		return nil, err
	}
	marks, err := t.deps.Mirror.Marks(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the promoted topics from the loop markers on the target: %w", err)
	}
	if err = t.restoreDocuments(ctx, maps.Clone(saved.Documents), marks); err != nil {
		return nil, fmt.Errorf("restore the promotions and the other tables: %w", err)
	}
	if outdated, err = t.restoreCheckpoints(ctx, saved.Checkpoints); err != nil {
		return nil, fmt.Errorf("restore the checkpoints: %w", err)
	}
	return outdated, offsets.UpdateRoute(ctx, t.deps.Store, stored, func(r *offsets.Route) bool {
		if r.Discovered || r.ProducerID >= 0 { // the route has started without the backup
			return false
		}
		version := r.Version
		*r = saved.Route
		r.Version = version
		return true
	})
}

// checkClusters returns the stored route state, or route.ErrUnsupported for a backup from other clusters. An unreachable
// source is not compared, because a failover may need the restore.
func (t *term) checkClusters(ctx context.Context, saved offsets.Route) (offsets.Route, error) {
	for role, cluster := range map[string]*Cluster{"source": t.deps.Source, "target": t.deps.Target} {
		limited, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
		id, err := cluster.Client.ClusterID(limited)
		cancel()
		was := map[string]string{"source": saved.SourceCluster, "target": saved.TargetCluster}[role]
		switch {
		case err != nil && cluster == t.deps.Target:
			return saved, fmt.Errorf("read the cluster ID of the target: %w", err)
		case err == nil && was != "" && was != id:
			return saved, fmt.Errorf("%w: the backup's %s has the cluster ID %s, but the route's %s has %s", route.ErrUnsupported, role, was, role, id)
		}
	}
	return t.deps.Store.Route(ctx)
}

// restoreDocuments stores the missing documents. It omits a plan that was running during the backup. That plan has
// probably ended since, and a failback that ran again would move the checkpoints of the opposite direction back.
//
// It also omits a promotion that has ended or was replaced, because a failback from its offsets would duplicate records.
// A promotion that is still current is added even to an existing document, which a truncation may have left.
func (t *term) restoreDocuments(ctx context.Context, documents offsets.Documents, marks map[string]lineage.Promotion) error {
	rows, err := cutovers(documents).Load(ctx)
	if err != nil {
		return err
	}
	var omitted, current []string
	for key, r := range rows {
		switch mark := marks[strings.TrimPrefix(key, keyPromoted)]; {
		case r.Plan != nil && r.Plan.State == Running:
			omitted = append(omitted, key)
		case r.Promoted == nil || mark.Plan == "" || mark.Plan < r.Promoted.Plan:
		case mark.Ended || mark.Plan > r.Promoted.Plan:
			omitted = append(omitted, key)
		default:
			current = append(current, key)
		}
	}
	// The table was readable, and it only shrinks, so this cannot fail.
	_ = cutovers(documents).Update(ctx, omitted, func(string, row, bool) (row, bool) { return row{}, false })
	t.writing.Lock()
	defer t.writing.Unlock()
	var writes errgroup.Group
	for name, text := range documents {
		writes.Go(func() error {
			if err := t.deps.Store.SwapDocument(ctx, name, nil, text); !errors.Is(err, offsets.ErrConflict) {
				return err
			}
			return nil
		})
	}
	if err = writes.Wait(); err != nil {
		return err
	}
	err = cutovers(t.deps.Store).Update(ctx, current, func(key string, old row, _ bool) (row, bool) { return cmp.Or(old, rows[key]), true })
	if err != nil {
		return err
	}
	if rows, err = t.readRows(ctx); err != nil {
		return err
	}
	s := t.state.Load()
	for _, p := range s.running() { // run.replace recognizes a running plan by its address
		delete(rows, keyPlan+p.ID)
	}
	t.state.Store(s.with(rows))
	return errors.Join(t.readGaps(ctx), t.gateways.Load(ctx))
}

// restoreCheckpoints stores the checkpoints that are missing and safe, and returns the partitions of the unsafe ones.
func (t *term) restoreCheckpoints(ctx context.Context, saved []offsets.Checkpoint) (outdated []route.Partition, err error) {
	missing := map[route.Partition]offsets.Checkpoint{}
	for _, c := range saved {
		missing[c.Partition] = c
	}
	stored, err := t.deps.Store.Load(ctx, slices.Collect(maps.Keys(missing)))
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(missing, func(p route.Partition, _ offsets.Checkpoint) bool {
		_, exists := stored[p]
		return exists
	})
	if len(missing) == 0 {
		return nil, nil
	}
	names := map[string]bool{}
	targetNames := map[string]bool{}
	targets := map[route.Partition]route.Partition{}
	wanted := map[route.Partition]bool{}
	for p, c := range missing {
		targets[p] = route.Partition{Topic: t.deps.TargetName(p.Topic), Partition: c.TargetPartition()}
		names[p.Topic] = true
		targetNames[targets[p].Topic] = true
		wanted[targets[p]] = true
	}
	source := t.deps.Source.describe(ctx, slices.Collect(maps.Keys(names)), t.cfg.ReadTimeout)
	target := t.deps.Target.describe(ctx, slices.Collect(maps.Keys(targetNames)), t.cfg.ReadTimeout)
	limited, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	producers := t.deps.Target.activeProducers(limited, target, wanted)
	uncompacted := t.deps.Uncompacted(limited, slices.Collect(maps.Keys(names)))
	promoted := t.state.Load().promoted
	var requests []offsets.BeginRequest
	for p, c := range missing {
		to := target.of(targets[p])
		sameTopic := !c.TargetTopicID.Differs(target.topics[targets[p].Topic].ID)
		switch {
		case promoted[p.Topic] != nil: // the partition does not resume, and a failback needs its offset map
			c = c.Seal()
		case target.missing(targets[p]): // the worker reports that the target has lost the topic
		case to.Err != nil:
			return nil, fmt.Errorf("list the offsets of target partition %s: %w", targets[p], to.Err)
		case to.End == 0, sameTopic && to.End <= c.TargetOffset: // nothing was copied after the backup
		case sameTopic && uncompacted[p.Topic] && canTakeOver(&c, source.of(p), to, producers[targets[p]]):
			c.Clean = false // and the worker that has written the later records may still be running
			c.Owners = c.Owners.With(offsets.Owner{
				Worker:        c.Writer,
				ProducerID:    c.ProducerID,
				ProducerEpoch: c.ProducerEpoch,
				Partition:     c.TargetPartition(),
			})
		default:
			outdated = append(outdated, p)
			continue
		}
		requests = append(requests, offsets.BeginRequest{Next: c})
	}
	if err = t.deps.Store.BeginAll(ctx, requests); errors.Is(err, offsets.ErrConflict) {
		err = nil // a worker has stored a newer checkpoint in the meantime
	}
	return outdated, err
}

// canTakeOver reports whether a takeover can skip the records that were copied after a checkpoint, as it does after a crash.
//
// The producer epoch of the checkpoint must account for every later offset of the target. Records of another producer ID
// may be copies too, for example after a failback or with at-least-once delivery, and the takeover would copy them again.
// Both logs must also still have those records, because the takeover may have to compare them.
func canTakeOver(c *offsets.Checkpoint, source, target wire.LogOffsets, producers wire.Producers) bool {
	if source.Err != nil || source.Start > c.SourceOffset || target.Start > c.TargetOffset || !c.Idempotent() {
		return false
	}
	for _, p := range producers.Active {
		if p.ID == c.ProducerID && p.Epoch == c.ProducerEpoch {
			return offsets.Ahead(c.Sequence, offsets.Plus(p.LastSequence, 1)) == int64(target.End-c.TargetOffset)
		}
	}
	return false
}
