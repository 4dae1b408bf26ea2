package gaps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// SettingsReader reads topic configs. *admin.Client implements it and documents the method.
type SettingsReader interface {
	DescribeTopicSettings(
		ctx context.Context, names []string, topics ...string,
	) (map[string]admin.TopicSettings, map[string]error)
}

// Expiry decides whether retention explains why the target has deleted records that the source still has.
//
// Retention and DeleteRecords both advance the log start offset, so the offsets do not show the cause. But a broker
// deletes a segment by time only if all its records have expired, and by size only if the rest of the log reaches the
// limit. Metadata shows both. Records are read only to confirm a loss, because an offset that has not expired can be a
// transaction marker, or an aborted, filtered or superseded record.
type Expiry struct {
	Source, Target               *boundary.Cluster
	SourceConfigs, TargetConfigs SettingsReader
	Policy                       topicconfig.Policy
	Store                        offsets.DocumentStore
}

// clockSkew is how far the clock of a target broker may be ahead of the leader's clock.
const clockSkew = time.Minute

// expiryCheck is a deletion that classify has not decided yet.
type expiryCheck struct {
	*deletion

	allowed   topicconfig.Retention
	since     int64        // the oldest timestamp that has not expired, or 0
	unexpired route.Offset // the first source offset with such a timestamp
	targetErr error        // why allowed lacks the configs of the target, which can only shorten it
}

// decide stores an outcome. An error replaces an earlier result without a loss, because the retention may be longer now.
// A known loss stays, and a canceled command shows nothing about the clusters.
func (c *expiryCheck) decide(early bool, err error) {
	survivesError := c.known() && (c.early || errors.Is(err, context.Canceled))
	if err == nil || !survivesError {
		c.outcome = outcome{retention: c.allowed, early: early, err: err}
	}
	c.checkedAt = time.Now()
}

// unchanged reports whether there is an earlier result for the same offsets and the same retention.
func (c *expiryCheck) unchanged() bool { return c.known() && c.retention == c.allowed }

// classify sets the outcomes of deletions. Each stage returns those that it cannot decide.
func (e *Expiry) classify(ctx context.Context, observed *observe.Observation, all []*deletion) {
	if len(all) == 0 {
		return
	}
	undecided := e.readRetention(ctx, all)
	undecided = e.checkRetentionMs(ctx, observed.Source, undecided)
	undecided = e.checkRetentionBytes(ctx, observed.Target, undecided)
	e.confirm(ctx, undecided)
}

func (e *Expiry) readRetention(ctx context.Context, all []*deletion) (undecided []*expiryCheck) {
	targetOf := map[string]string{}
	for _, one := range all {
		targetOf[one.source.Topic] = one.target.Topic
	}
	names := slices.Collect(maps.Keys(targetOf))
	targetNames := slices.Compact(slices.Sorted(maps.Values(targetOf)))
	sources, sourceErrs := e.SourceConfigs.DescribeTopicSettings(ctx, topicconfig.RetentionKeys(), names...)
	targets, targetErrs := e.TargetConfigs.DescribeTopicSettings(ctx, topicconfig.RetentionKeys(), targetNames...)
	originals, storeErr := topicconfig.Originals(e.Store).Get(ctx, names)

	now := time.Now().Add(clockSkew)
	for _, one := range all {
		name := one.source.Topic
		next := &expiryCheck{deletion: one, targetErr: targetErrs[one.target.Topic]}
		next.allowed = e.Policy.For(name).Retention(sources[name].Effective, targets[one.target.Topic].Effective, originals[name])
		next.since = next.allowed.KeepsSince(now)
		switch err := cmp.Or(sourceErrs[name], storeErr); {
		case err != nil:
			next.decide(false, fmt.Errorf("read the retention: %w", err))
		case next.unchanged() && !next.early: // records that have expired stay expired
			next.decide(false, nil)
		default:
			undecided = append(undecided, next)
		}
	}
	return undecided
}

// checkRetentionMs decides the deletions whose records had all expired. It also notices a source that has deleted the
// records since the observation, as during a purge.
func (e *Expiry) checkRetentionMs(
	ctx context.Context, source *logscan.Snapshot, all []*expiryCheck,
) (undecided []*expiryCheck) {
	leaders := source.Leaders()
	bySince := map[int64]map[route.Partition]int32{}
	for _, one := range all {
		if bySince[one.since] == nil {
			bySince[one.since] = map[route.Partition]int32{}
		}
		bySince[one.since][one.source] = leaders[one.source]
	}
	firsts := map[route.Partition]wire.ListedOffset{}
	for since, parts := range bySince {
		listed, _ := e.Source.Client.ListOffsets(ctx, parts, cmp.Or(since, wire.AtStart), false) // each has its own error
		maps.Copy(firsts, listed)
	}

	for _, one := range all {
		switch first := firsts[one.source]; {
		case first.Err != nil:
			one.decide(false, fmt.Errorf("find the oldest unexpired record on %s: %w", e.Source.Name, first.Err))
		case first.Offset < 0 || first.Offset >= one.unexplained[len(one.unexplained)-1].To:
			one.decide(false, nil)
		case one.targetErr != nil:
			one.decide(false, fmt.Errorf("read the retention: %w", one.targetErr))
		default:
			one.unexpired = first.Offset
			undecided = append(undecided, one)
		}
	}
	return undecided
}

// checkRetentionBytes decides the deletions that the size of the target log explains.
func (e *Expiry) checkRetentionBytes(
	ctx context.Context, target *logscan.Snapshot, all []*expiryCheck,
) (undecided []*expiryCheck) {
	leaders := target.Leaders()
	byLeader := map[int32][]route.Partition{}
	for _, one := range all {
		if one.allowed.LimitsSize() {
			byLeader[leaders[one.target]] = append(byLeader[leaders[one.target]], one.target)
		}
	}
	sizes := map[int32]map[route.Partition]int64{}
	failed := map[int32]error{}
	for leader, parts := range byLeader {
		sizes[leader], failed[leader] = e.Target.Client.LogSizes(ctx, leader, parts)
	}

	for _, one := range all {
		leader := leaders[one.target]
		log := target.Of(one.target)
		switch size, listed := sizes[leader][one.target]; {
		case log.Start >= log.End && one.allowed.KeepsBytes():
			undecided = append(undecided, one)
		case one.allowed.MayHaveBeenFull(size):
			one.decide(false, nil)
		case one.allowed.LimitsSize() && !listed:
			cause := cmp.Or[error](failed[leader], kerr.NotLeaderForPartition)
			one.decide(false, fmt.Errorf("read the size of the log on broker %d of %s: %w", leader, e.Target.Name, cause))
		default:
			undecided = append(undecided, one)
		}
	}
	return undecided
}

// confirm reads the source until it finds a record that the target should have.
func (e *Expiry) confirm(ctx context.Context, all []*expiryCheck) {
	if len(all) == 0 {
		return
	}
	parts := make([]route.Partition, len(all))
	for i, one := range all {
		parts[i] = one.source
	}
	logs := logscan.OpenAll(ctx, e.Source.Client, parts)
	defer logs.Close()

	boundary.Concurrently(all, func(one *expiryCheck) {
		log, err := logs.Log(one.source, e.Source.ReadCommitted)
		if err != nil || one.unchanged() {
			one.decide(one.early, err)
			return
		}
		source := &logscan.Source{Log: log}
		if e.Source.Records != nil {
			source.Records = e.Source.Records(one.source.Topic)
		}
		one.decide(one.hasLostRecord(ctx, source))
	})
}

// One pass of the search for later records of the same keys follows maxLostKeys keys. It assumes a loss if it has not found
// them all within maxSearchRecords.
const (
	maxLostKeys      = 1 << 14
	maxSearchRecords = 1 << 20
)

// hasLostRecord reports whether the target has deleted the copy of a record that has not expired. In a compacted topic,
// that must be the latest value of its key: a segment can expire once the log cleaner has removed its newer records.
func (c *expiryCheck) hasLostRecord(ctx context.Context, source *logscan.Source) (bool, error) {
	deleted := func(r *batch.Record) bool {
		inRange := slices.ContainsFunc(c.unexplained, func(g offsets.Gap) bool {
			return g.From <= r.Offset && r.Offset < g.To
		})
		return inRange && (c.since <= 0 || r.Timestamp >= c.since)
	}

	rest := route.Range{From: max(c.unexpired, c.unexplained[0].From), To: c.unexplained[len(c.unexplained)-1].To}
	for rest.From < rest.To {
		lost, next, err := c.searchPass(ctx, source, rest, deleted)
		if err != nil || lost {
			return lost, err
		}
		rest.From = next
	}
	return false, nil
}

// searchPass is hasLostRecord for the first keys of a range. next is the offset of the first record that it has left out.
func (c *expiryCheck) searchPass(
	ctx context.Context, source *logscan.Source, within route.Range, deleted func(*batch.Record) bool,
) (lost bool, next route.Offset, err error) {
	seed := maphash.MakeSeed()
	pending := map[uint64]bool{} // the hashes of keys
	searched := 0
	next = within.To
	_, err = source.EachRecord(ctx, within.From, source.End, func(r *batch.Record) bool {
		key := maphash.Bytes(seed, r.Key)
		if len(pending) == maxLostKeys {
			next = min(next, r.Offset)
		}
		delete(pending, key)
		if r.Offset < next && deleted(r) && (r.Value != nil || !c.allowed.Compacts) {
			pending[key] = true
		}
		if len(pending) == 0 {
			return r.Offset < next
		}
		searched++
		return c.allowed.Compacts && searched < maxSearchRecords
	})
	if err != nil {
		return false, 0, fmt.Errorf("source: %w", err)
	}
	return len(pending) > 0, next, nil
}
