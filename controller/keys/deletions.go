package keys

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// clockSkew is how far the clock of a source broker may be ahead of the leader's clock.
const clockSkew = time.Minute

// retainedSince returns the oldest timestamp that the retention of a topic keeps, or 0 if it keeps all records. certain
// is false if retention.bytes can delete records of any age.
func retainedSince(configs map[string]string, now time.Time) (since int64, certain bool) {
	retention := topicconfig.Policy{}.Retention(configs, configs, topicconfig.Original{})
	return retention.KeepsSince(now.Add(clockSkew)), !retention.LimitsSize()
}

// deletion describes the copies whose originals precede the log start offset of the source.
type deletion struct {
	source, target route.Partition
	beganMs        int64
	sourceStart    route.Offset
	copies         route.Range
}

// deletions finds the compacted partitions whose source has deleted records that had not expired. DeleteRecords removes a
// key without a tombstone, so the key stays on the target. It is safe for concurrent use.
type deletions struct {
	target     Cluster
	policies   *policies
	partitions *partitionStates

	mu       sync.Mutex
	examined map[route.Partition]deletion
	failed   map[route.Partition]error
}

// examine makes those partitions suspect. It does no I/O unless a log start offset has advanced.
func (d *deletions) examine(ctx context.Context, facts *Facts) {
	for since, due := range d.due(facts) {
		leaders := facts.Target.Leaders()
		targets := map[route.Partition]int32{}
		for _, one := range due {
			targets[one.target] = leaders[one.target]
		}
		unexpired, _ := d.target.Client.ListOffsets(ctx, targets, cmp.Or(since, wire.AtStart), false) // each has its own error

		for _, one := range due {
			early, err := d.isEarly(ctx, one, unexpired[one.target], since)
			if early {
				err = d.partitions.noteDeletion(ctx, one)
			}
			d.finish(one, err)
		}
	}
}

// due returns the deletions that have not been examined, by the result of retainedSince.
func (d *deletions) due(facts *Facts) map[int64][]deletion {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	due := map[int64][]deletion{}
	for p := range facts.Checkpoints {
		if known := d.policies.of(p.Topic); known.ofSource && topicconfig.Compacts(known.configs) {
			one, exists := facts.deletionOf(p)
			since, certain := retainedSince(known.configs, now)
			if exists && certain && d.examined[p] != one {
				due[since] = append(due[since], one)
				continue
			}
		}
		delete(d.failed, p)
	}
	return due
}

func (f *Facts) deletionOf(p route.Partition) (found deletion, exists bool) {
	checkpoint := f.Checkpoints[p]
	to := route.Partition{Topic: f.Targets[p.Topic], Partition: p.Partition}
	source := f.Source.Of(p)
	target := f.Target.Of(to)
	start := min(source.Start, checkpoint.SourceOffset)
	recreated := f.Source.Recreated(p.Topic, checkpoint.SourceTopicID) || f.Target.Recreated(to.Topic, checkpoint.TargetTopicID)
	if source.Err != nil || target.Err != nil || recreated || checkpoint.Sealed || start <= checkpoint.Continuity.Start.Source {
		return found, false
	}

	found = deletion{source: p, target: to, beganMs: checkpoint.Continuity.BeganMs, sourceStart: start}
	found.copies.From = max(target.Start, checkpoint.Continuity.Start.Target)
	found.copies.To = checkpoint.Translate(start).Offset
	return found, found.copies.From < found.copies.To
}

// isEarly reports whether one of the copies has not expired. After ordinary retention, the first unexpired offset shows
// that there is none. Otherwise a fetch confirms it, because that offset can be a transaction marker.
func (d *deletions) isEarly(ctx context.Context, one deletion, unexpired wire.ListedOffset, since int64) (early bool, err error) {
	if unexpired.Err != nil || unexpired.Offset < 0 || unexpired.Offset >= one.copies.To {
		return false, unexpired.Err
	}
	log, err := logscan.Open(ctx, d.target.Client, one.target, false)
	if err != nil {
		return false, err
	}
	err = log.Each(ctx, max(one.copies.From, unexpired.Offset), one.copies.To, func(b batch.Batch) (bool, error) {
		// With LogAppendTime, a copy does not show the age of its original.
		early = since == 0 || !b.AppendTime() && b.MaxTimestamp() >= since
		return !early && !b.AppendTime(), nil
	})
	return early, err
}

func (d *deletions) finish(one deletion, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil {
		d.examined[one.source] = one
		delete(d.failed, one.source)
	} else if d.examined[one.source] != one {
		d.failed[one.source] = err
	}
}

// failures returns a verdict for each partition of facts that could not be examined.
func (d *deletions) failures(facts *Facts) map[route.Partition]Verdict {
	d.mu.Lock()
	defer d.mu.Unlock()
	verdicts := map[route.Partition]Verdict{}
	for p, err := range d.failed {
		if facts.Targets[p.Topic] != "" {
			verdicts[p] = Verdict{Detail: "failed to check whether the records that the source has deleted had expired: " + err.Error()}
		}
	}
	return verdicts
}
