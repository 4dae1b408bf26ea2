package translate

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/reports"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Deps are the dependencies of a Translator.
type Deps struct {
	Term    controller.CurrentTerm
	Workers *reports.Poller
	// Source is nil if the source cluster is not configured.
	Source *clients.Set
	// TargetName returns a topic's name on the target, or "" if only the workers know it.
	TargetName func(topic string) string
	// OtherWriters returns why the target partition of a source partition gets other records too, or "".
	OtherWriters func(source, target route.Partition) route.CopyOnly
	// Promoted returns the promoted topics, whose offsets any worker can translate with the final checkpoints.
	Promoted func(ctx context.Context) map[string]bool
	// LastKnown returns the source offsets of a group that group sync has last read. The result may be empty.
	LastKnown func(ctx context.Context, group string) groups.Offsets
}

// Translator translates the offsets of one route. Its methods fail with route.ErrNotLeader in other processes than the
// leader.
type Translator struct{ deps Deps }

// New returns a Translator.
func New(deps Deps) *Translator { return &Translator{deps} }

// Translate translates one offset. It returns route.ErrNotFound if the partition is neither mirrored nor promoted.
func (t *Translator) Translate(ctx context.Context, p route.Partition, offset route.Offset) (route.Translation, error) {
	state, workers, err := t.owners(ctx)
	if err != nil {
		return route.Translation{}, err
	}

	undiscovered := t.undiscovered()
	missing := state.CheckPartition(p)
	if missing != nil && undiscovered == nil && !t.deps.Promoted(ctx)[p.Topic] {
		return route.Translation{}, missing
	}

	// Until the source has responded, the assignment may lack topics that have checkpoints.
	one, err := t.translateAt(ctx, workers, chooseWorker(state, workers, p), p, offset)
	if missing != nil && errors.Is(err, route.ErrNotFound) {
		if undiscovered != nil {
			return one, undiscovered
		}
		return one, missing
	}
	return one, err
}

// TranslateGroup translates the committed offsets of a consumer group. The leader reads the offsets itself, instead of
// asking each worker to do so. Asking the workers would silently omit partitions that are moving or unassigned.
func (t *Translator) TranslateGroup(ctx context.Context, group string) ([]route.Translation, error) {
	if t.deps.Source == nil {
		return nil, route.ErrNoSource
	}
	committed, stale, err := t.sourceOffsets(ctx, group)
	if err != nil {
		return nil, fmt.Errorf("read the committed offsets of group %s on the source "+
			"(a single offset can be translated without the source): %w", group, err)
	}

	state, workers, err := t.owners(ctx)
	if err != nil {
		return nil, err
	}
	promoted := t.deps.Promoted(ctx)
	if err := t.undiscovered(); err != nil && len(state.Topics)+len(promoted) == 0 {
		return nil, err
	}

	all := t.translateAll(ctx, state, workers, committed, promoted)
	for i := range all {
		if stale && all[i].Exact {
			all[i].Exact = false
			all[i].Reason = "the source offset is the last known one, and the group may have read further since then"
		}
	}
	return all, nil
}

// groupReadTimeout limits reading a group on the source, so that the request has time left for the last known offsets.
const groupReadTimeout = 10 * time.Second

// sourceOffsets returns the offsets of a group on the source. If the source cannot be read or no longer has the group, it
// returns the last known offsets of group sync, and stale is true.
func (t *Translator) sourceOffsets(ctx context.Context, group string) (committed groups.Offsets, stale bool, err error) {
	reading, cancel := context.WithTimeout(ctx, groupReadTimeout)
	defer cancel()

	committed, err = t.deps.Source.Groups.GroupOffsets(reading, group)
	if len(committed) == 0 {
		if known := t.deps.LastKnown(ctx, group); len(known) > 0 {
			return known, true, nil
		}
	}
	return committed, false, err
}

// undiscovered returns an error until the topics have been discovered. Without it, the error for an unknown topic would
// be a misleading "not mirrored".
func (t *Translator) undiscovered() error {
	term, err := t.deps.Term()
	if err != nil {
		return err
	}
	if !term.Selection.Discovered() {
		return errors.New("cannot translate offsets before the topics are discovered; `causeway status` shows the reason")
	}
	return nil
}

func (t *Translator) owners(ctx context.Context) (*coordination.State, map[string]reports.Client, error) {
	term, err := t.deps.Term()
	if err != nil {
		return nil, nil, err
	}
	workers, err := t.deps.Workers.Clients(ctx)
	return term.State(), workers, err
}

// translateAll returns one result for each offset in a mirrored or promoted topic. If an offset cannot be translated,
// its result contains the reason.
func (t *Translator) translateAll(ctx context.Context, state *coordination.State, workers map[string]reports.Client,
	committed groups.Offsets, promoted map[string]bool,
) []route.Translation {
	parts := slices.SortedFunc(maps.Keys(committed), route.Partition.Compare)
	parts = slices.DeleteFunc(parts, func(p route.Partition) bool {
		return errors.Is(state.CheckTopic(p.Topic), route.ErrNotFound) && !promoted[p.Topic]
	})

	all := make([]route.Translation, len(parts))
	fail := func(i int, err error) {
		p := parts[i]
		all[i] = route.Translation{
			Topic:           p.Topic,
			Partition:       p.Partition,
			Offset:          int64(committed[p].Offset),
			TargetTopic:     t.deps.TargetName(p.Topic),
			TargetPartition: p.Partition,
			TargetOffset:    -1,
			Reason:          err.Error(),
		}
	}

	byWorker := map[string][]int{}
	for i, p := range parts {
		if err := state.CheckPartition(p); err != nil && !promoted[p.Topic] {
			fail(i, err)
			continue
		}
		worker := chooseWorker(state, workers, p)
		byWorker[worker] = append(byWorker[worker], i)
	}

	var requests sync.WaitGroup
	for worker, indexes := range byWorker {
		requests.Go(func() {
			var err error
			for _, i := range indexes {
				// If the worker is unreachable, skip the remaining requests, because each of them would time out.
				if err == nil || t.reachable(worker) {
					all[i], err = t.translateAt(ctx, workers, worker, parts[i], committed[parts[i]].Offset)
				}
				if err != nil {
					fail(i, err)
				}
			}
		})
	}
	requests.Wait()
	return all
}

// reachable reports whether a worker responded to the latest poll, and could reach both clusters.
func (t *Translator) reachable(worker string) bool {
	report := t.deps.Workers.Polled().ByWorker[worker]
	return report != nil && !report.Failed && !report.Outage()
}

// chooseWorker prefers the partition's owner, which knows whether the partition is halted. Any other worker can
// translate from the stored checkpoint.
func chooseWorker(s *coordination.State, workers map[string]reports.Client, p route.Partition) string {
	owner := s.Topics[p.Topic].Owner(p.Partition)
	if workers[owner] == nil && len(workers) > 0 {
		return slices.Min(slices.Collect(maps.Keys(workers)))
	}
	return owner
}

func (t *Translator) translateAt(
	ctx context.Context, workers map[string]reports.Client, worker string, p route.Partition, offset route.Offset,
) (route.Translation, error) {
	if workers[worker] == nil {
		return route.Translation{}, fmt.Errorf("no live worker serves the API (owner of the partition: %q)", worker)
	}
	one, err := workers[worker].Translate(ctx, p, offset)
	if err != nil {
		return one, fmt.Errorf("worker %s: %w", worker, err)
	}
	target := route.Partition{Topic: one.TargetTopic, Partition: one.TargetPartition}
	return withOtherWriters(one, t.deps.OtherWriters(p, target)), nil
}

// withOtherWriters restricts a translation if its target partition has records that the offset map does not describe.
func withOtherWriters(one route.Translation, reason route.CopyOnly) route.Translation {
	if reason == "" || one.TargetOffset < 0 {
		return one
	}

	one.Exact = false
	if reason == route.CopyOnlyDropsLoops {
		// The source partition has the records of both sites too, in another order, so no offset of the map is safe.
		one.TargetOffset = -1
		one.Reason = "the route has loops: drop, so a translated offset could skip records of the other site"
	} else {
		one.Reason = "only for the records of this source partition; the target partition has other writers, " +
			"so use the lowest offset of all its sources"
	}
	return one
}
