package foreign

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// readTimeout limits each phase of Finder.Find, because the other new topics wait for the result.
	readTimeout = 10 * time.Second
	// concurrentSearches limits the topics whose logs are compared at the same time. Each needs memory for a Fetch response.
	concurrentSearches = 4
)

// Mapped is what the configuration says about one source topic.
type Mapped struct {
	Target  string
	Shared  bool
	Records func(*batch.Record) (batch.Verdict, error) // see logscan.Source
}

// Finder finds the foreign target topics of one direction. It is safe for concurrent use.
type Finder struct {
	Source, Target *clients.Set
	Mapping        func(topic string) (Mapped, error)
	Start          string // route.start
	DropsLoops     bool
	// Copied returns those of the source topics that the state shows as copied. The argument maps source topics to target
	// topics. Copied may be nil.
	Copied func(ctx context.Context, targets map[string]string) map[string]bool
	// Budget is the time after which one call of Find starts no further comparison. Zero means no limit.
	Budget time.Duration

	outcomes sync.Map // the latest outcome of each pair
}

// outcome is the result of a comparison. err is nil for a copy.
type outcome struct {
	at  time.Time
	err error
}

// pair identifies two topics whose logs were compared.
type pair struct {
	source, target     string
	sourceID, targetID route.TopicID
}

// Find returns an error for each source topic that must not start. If the target topic has had records, the error wraps
// route.ErrForeignTopic, route.ErrComparisonFailed or route.ErrComparisonPending.
func (f *Finder) Find(ctx context.Context, topics []string) map[string]error {
	blocked := map[string]error{}
	targets := f.undeclared(ctx, topics)
	if len(targets) == 0 {
		return blocked
	}

	target := logscan.Describe(ctx, f.Target.Control, slices.Compact(slices.Sorted(maps.Values(targets))), readTimeout)
	for name, targetName := range targets {
		if len(written(target, targetName)) > 0 {
			continue
		}
		delete(targets, name)
		if !target.Empty(targetName) {
			blocked[name] = fmt.Errorf("failed to find out whether topic %s on %s has records: %w",
				targetName, f.Target.Config.Describe(), readError(target, targetName))
		}
	}
	if len(targets) == 0 {
		return blocked
	}

	source := logscan.Describe(ctx, f.Source.Control, slices.Sorted(maps.Keys(targets)), readTimeout)
	unreadable := f.removeKnownCopies(ctx, targets, source.ClusterID, target.ClusterID)
	for name, err := range f.compareAll(ctx, targets, source, target) {
		if unreadable != nil && errors.Is(err, route.ErrForeignTopic) {
			err = f.failed(targets[name], unreadable)
		}
		blocked[name] = err
	}
	return blocked
}

// undeclared returns the target topics that neither the configuration nor the state explains, by source topic.
func (f *Finder) undeclared(ctx context.Context, topics []string) map[string]string {
	targets := map[string]string{}
	for _, name := range topics {
		topic, err := f.Mapping(name) // the worker halts a topic without a valid mapping
		if err == nil && !topic.Shared && !f.DropsLoops {
			targets[name] = topic.Target
		}
	}
	if f.Copied == nil || len(targets) == 0 {
		return targets
	}

	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	copied := f.Copied(ctx, targets)
	maps.DeleteFunc(targets, func(name, _ string) bool { return copied[name] })
	return targets
}

// written returns the partitions of a topic that have ever had a record. A topic of another team can be empty for a while,
// because its records have expired.
func written(cluster *logscan.Snapshot, topic string) []route.Partition {
	return slices.DeleteFunc(cluster.Partitions(topic), func(p route.Partition) bool {
		return cluster.Of(p).Err != nil || cluster.Of(p).End <= 0
	})
}

// readError returns the first error of a topic that could not be read completely.
func readError(cluster *logscan.Snapshot, topic string) error {
	err := cluster.Of(route.Partition{Topic: topic}).Err
	for _, p := range cluster.Partitions(topic) {
		err = cmp.Or(err, cluster.Of(p).Err)
	}
	return err
}

// removeKnownCopies removes the topics that a lineage record or the group of an earlier mirror explains. It returns
// the error of a read that a retry may fix. The groups are optional, so a missing ACL is no error.
func (f *Finder) removeKnownCopies(ctx context.Context, targets map[string]string, sourceID, targetID string) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()

	onTarget, targetErr := lineage.ReadSources(ctx, f.Target.Groups)
	maps.DeleteFunc(targets, func(_, target string) bool {
		return slices.ContainsFunc(onTarget[target], func(hop lineage.Hop) bool {
			mapped, err := f.Mapping(hop.Topic)
			return err == nil && hop.Cluster == sourceID && mapped.Target == target
		})
	})
	if len(targets) == 0 {
		return nil
	}

	// The workers report a replication loop for such a topic.
	onSource, sourceErr := lineage.ReadSources(ctx, f.Source.Groups)
	maps.DeleteFunc(targets, func(name, target string) bool {
		return slices.ContainsFunc(lineage.Fresh(onSource[name]), func(hop lineage.Hop) bool {
			return hop.From() == lineage.ClusterTopic{Cluster: targetID, Topic: target}
		})
	})

	errs := []error{targetErr, sourceErr}
	if group, atGroup := route.StartGroup(f.Start); atGroup {
		committed, err := f.Source.Groups.GroupOffsets(ctx, group)
		errs = append(errs, err)
		for p := range committed {
			delete(targets, p.Topic)
		}
	}
	return cmp.Or(slices.DeleteFunc(errs, func(err error) bool {
		return errclass.Of(err) != errclass.Unreachable && !errors.Is(err, context.DeadlineExceeded)
	})...)
}

// compareAll compares the logs of topics, and returns an error for each one that is not known to be a copy. It starts with
// the topics that have waited longest, so a comparison that always times out cannot use up the Budget of every call.
func (f *Finder) compareAll(
	ctx context.Context, targets map[string]string, source, target *logscan.Snapshot,
) map[string]error {
	pairs := map[string]pair{}
	latest := map[string]*outcome{}
	for name, targetName := range targets {
		pairs[name] = pair{name, targetName, source.Topics[name].ID, target.Topics[targetName].ID}
		stored, _ := f.outcomes.LoadOrStore(pairs[name], outcome{err: route.ErrComparisonPending})
		known, _ := stored.(outcome)
		latest[name] = &known
	}
	names := slices.SortedFunc(maps.Keys(targets), func(a, b string) int {
		return cmp.Or(latest[a].at.Compare(latest[b].at), cmp.Compare(a, b))
	})

	start := time.Now()
	var searches errgroup.Group
	searches.SetLimit(concurrentSearches)
	for _, name := range names {
		searches.Go(func() error {
			isFinal := errors.Is(latest[name].err, route.ErrForeignTopic) // discovery would read the logs at each interval
			if isFinal || f.Budget > 0 && time.Since(start) > f.Budget {
				return nil
			}
			latest[name].err = f.compare(ctx, name, targets[name], source, target)
			latest[name].at = time.Now()
			f.outcomes.Store(pairs[name], *latest[name])
			return nil
		})
	}
	_ = searches.Wait() // the goroutines return their errors in latest

	blocked := map[string]error{}
	for name, result := range latest {
		if result.err != nil {
			blocked[name] = result.err
		}
	}
	return blocked
}

// compare returns nil if the records of a target topic are a copy of the source topic.
func (f *Finder) compare(ctx context.Context, name, targetName string, source, target *logscan.Snapshot) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	logs := comparison{Finder: f, topic: name, source: source, target: target}
	isCopy, err := logs.findsCopy(ctx, targetName)
	switch {
	case isCopy:
		return nil
	case err != nil:
		return f.failed(targetName, err)
	}
	return fmt.Errorf("topic %s on %s %w", targetName, f.Target.Config.Describe(), route.ErrForeignTopic)
}

func (f *Finder) failed(targetName string, cause error) error {
	return fmt.Errorf("topic %s on %s %w: %w", targetName, f.Target.Config.Describe(), route.ErrComparisonFailed, cause)
}
