package connector

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Translation is the result of translating a consumer's source offset (Offset). It gives the target offset at which
// that consumer can resume.
type Translation struct {
	Source route.Partition
	Offset route.Offset // on the source
	Target route.Partition
	// TargetOffset is the offset at which the consumer resumes on the target. The consumer then misses no copied record
	// that it had not yet read on the source. TargetOffset is route.NoOffset if it is unknown.
	TargetOffset route.Offset
	// Exact is set if TargetOffset points exactly to the consumer's next record, which may not have been copied yet.
	// Otherwise TargetOffset may be too low, and the consumer may read some records again.
	Exact  bool
	Reason string // why TargetOffset is unknown or not exact
}

// Translator finds the target offset that corresponds to a source offset.
//
// The result comes from the offset map in the stored checkpoint, after the checkpoint has been compared with the target
// log. The source is not needed. If the source is reachable, the checkpoint is also compared with the source log, and a
// result that is not exact is refined by reading both logs.
//
// The refinement finds a source record on the target by its sequence number. The checkpoint has a known sequence
// number, so it needs only the number of records between the source record and the checkpoint. That number is first
// estimated as the difference of the two source offsets, which is exact for a log without holes. If the estimate is
// wrong, the source log is read and its records are counted. The result is verified by comparing the two records.
type Translator struct {
	readCommitted  bool
	table          *partitionTable
	status         *Status
	source, target *clients.Set
	store          offsets.Store
	handler        *handler.Handler
}

// Translate finds the target offset of a source offset. If that is unknown, the result includes the reason. The
// partition need not be assigned to this worker, because the translation starts from the stored checkpoint. Translate
// returns ErrNotAssigned for an unassigned partition without a checkpoint, or an error of a broker or the store.
func (t *Translator) Translate(ctx context.Context, source route.Partition, at route.Offset) (Translation, error) {
	out := Translation{Source: source, Offset: at, TargetOffset: route.NoOffset}
	stored, err := t.store.Load(ctx, []route.Partition{source})
	if err != nil {
		return out, fmt.Errorf("load checkpoint: %w", err)
	}

	from, found := stored[source]
	t.table.mu.Lock()
	p := t.table.parts[source]
	reason := ""
	if p != nil {
		out.Target = p.target
		reason = t.status.inactiveReasonLocked(p)
	}
	t.table.mu.Unlock()

	switch {
	case reason != "":
		out.Reason = reason
		return out, nil
	case !found && p == nil:
		return out, fmt.Errorf("translate an offset of %s: %w", source, ErrNotAssigned)
	case !found:
		from = offsets.Checkpoint{Partition: source, SourceOffset: route.NoOffset}
	}

	out.Target = route.Partition{Topic: t.handler.TargetName(source.Topic), Partition: from.TargetPartition()}
	err = t.findTargetOffset(ctx, from, &out)
	if rejected, ok := errors.AsType[*untranslatableError](err); ok {
		out.Reason = rejected.why
		err = nil
	}
	return out, err
}

// TranslateGroup translates the committed offsets of a source consumer group for this worker's partitions, in order.
func (t *Translator) TranslateGroup(ctx context.Context, group string) ([]Translation, error) {
	committed, err := t.source.Groups.GroupOffsets(ctx, group)
	if err != nil {
		return nil, fmt.Errorf("source: %w", err)
	}
	all := make([]Translation, 0, len(committed))
	for _, p := range slices.SortedFunc(maps.Keys(committed), route.Partition.Compare) {
		if !t.table.has(p) {
			continue
		}
		one, err := t.Translate(ctx, p, committed[p].Offset)
		if err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	return all, nil
}

// findTargetOffset fills in the target offset, after it has checked that the checkpoint still describes the logs.
func (t *Translator) findTargetOffset(ctx context.Context, from offsets.Checkpoint, out *Translation) (err error) {
	if from.Foreign || from.SourceOffset < 0 {
		return untranslatable("no records of the partition have been copied yet")
	}
	search := lookup{from: from}
	if search.source, err = t.openSource(ctx, from); err != nil {
		return err
	}
	if search.fit().Source == offsets.LogReplaced {
		return recreatedError("source", from.Partition, search.source.TopicID, from.SourceTopicID)
	}
	search.target, err = logscan.Open(ctx, t.target.Data, out.Target, false)
	if err != nil {
		return openError("target", out.Target, err)
	}
	if search.fit().Target == offsets.LogReplaced {
		return recreatedError("target", out.Target, search.target.TopicID, from.TargetTopicID)
	}
	if search.confirmed, err = search.check(ctx); err != nil {
		return err
	}
	return search.find(ctx, out)
}

// translateSourceTimeout is how long an offset translation waits for a source that does not respond.
const translateSourceTimeout = 10 * time.Second

// openSource opens the source log. It returns nil if the source is unavailable.
func (t *Translator) openSource(ctx context.Context, from offsets.Checkpoint) (*logscan.Source, error) {
	p := from.Partition
	records, err := t.recordsOf(ctx, from)
	if err != nil {
		return nil, fmt.Errorf("translate an offset of %s: %w", p, err)
	}
	ctx, cancel := context.WithTimeout(ctx, translateSourceTimeout)
	defer cancel()
	log, err := logscan.Open(ctx, t.source.Data, p, t.readCommitted)
	if logscan.IsMissing(err) {
		return nil, openError("source", p, err)
	}
	if err != nil {
		return nil, nil //nolint:nilnil // the offset map does not need the source
	}
	return &logscan.Source{Log: log, Records: records}, nil
}

// recordsOf returns the function through which the records of a checkpoint's partition pass. It is nil if they are forwarded
// raw.
func (t *Translator) recordsOf(
	ctx context.Context, from offsets.Checkpoint,
) (func(*batch.Record) (batch.Verdict, error), error) {
	topic, err := t.handler.Topic(from.Partition.Topic)
	if err != nil || !from.Mode.DropLoops {
		return topic.Records, err
	}

	stored, err := t.store.Route(ctx)
	if err != nil {
		return nil, fmt.Errorf("load route: %w", err)
	}
	source := handler.Location{ClusterID: stored.SourceCluster, Topic: topic.Source, TopicID: from.SourceTopicID}
	target := handler.Location{ClusterID: stored.TargetCluster, Topic: topic.Target, TopicID: from.TargetTopicID}
	provenance, err := handler.NewProvenance(source, target)
	if err != nil {
		return nil, err
	}
	return provenance.Wrap(topic.Records), nil
}
