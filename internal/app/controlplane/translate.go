package controlplane

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Translate implements api.Translator.
func (c *Controller) Translate(ctx context.Context, p route.Partition, offset route.Offset) (route.Translation, error) {
	state, workers, err := c.owners(ctx)
	if err != nil {
		return route.Translation{}, err
	}
	undiscovered := c.undiscovered()
	missing := state.CheckPartition(p)
	if missing != nil && undiscovered == nil && !c.promoted(ctx)[p.Topic] {
		return route.Translation{}, missing
	}
	// Until the source has responded, the assignment may lack topics that have checkpoints.
	one, err := translateAt(ctx, workers, chooseWorker(state, workers, p), p, offset)
	if missing != nil && errors.Is(err, route.ErrNotFound) {
		return one, cmp.Or(undiscovered, missing)
	}
	return one, err
}

// promoted returns the promoted topics, whose offsets any worker can translate with the final checkpoints.
func (c *Controller) promoted(ctx context.Context) map[string]bool {
	if c.cutovers == nil {
		return nil
	}
	rules, _ := c.cutovers.GroupRules(ctx) // it fails only if the request or the term has ended
	return rules.Promoted
}

// groupReadTimeout limits reading a group on the source, so that the request has time left for the last known offsets.
const groupReadTimeout = 10 * time.Second

// sourceOffsets returns the offsets of a group on the source. If the source cannot be read or no longer has the group, it
// returns the last known offsets of group sync, and stale is true.
func (c *Controller) sourceOffsets(ctx context.Context, group string) (committed groups.Offsets, stale bool, err error) {
	reading, cancel := context.WithTimeout(ctx, groupReadTimeout)
	defer cancel()
	if committed, err = c.deps.Source.Groups.GroupOffsets(reading, group); len(committed) == 0 && c.groups != nil {
		if known, _ := c.groups.LastKnown(ctx, group); len(known) > 0 {
			return known, true, nil
		}
	}
	return committed, false, err
}

// undiscovered returns an error until the topics have been discovered. Without it, the error for an unknown topic would
// be a misleading "not mirrored".
func (c *Controller) undiscovered() error {
	term, err := c.Term()
	if err != nil {
		return err
	}
	if !term.Discovered() {
		return errors.New("cannot translate offsets before the topics are discovered; `causeway status` shows the reason")
	}
	return nil
}

// TranslateGroup implements api.Translator. The controller reads the consumer group's offsets itself, instead of asking
// each worker to do so. Asking the workers would silently omit partitions that are moving or unassigned.
func (c *Controller) TranslateGroup(ctx context.Context, group string) ([]route.Translation, error) {
	if c.deps.Source == nil {
		return nil, route.ErrNoSource
	}
	committed, stale, err := c.sourceOffsets(ctx, group)
	if err != nil {
		return nil, fmt.Errorf("read the committed offsets of group %s on the source (a single offset can be translated without the source): %w", group, err)
	}
	state, workers, err := c.owners(ctx)
	if err != nil {
		return nil, err
	}
	promoted := c.promoted(ctx)
	if err := c.undiscovered(); err != nil && len(state.Topics)+len(promoted) == 0 {
		return nil, err
	}
	all := c.translateAll(ctx, state, workers, committed, promoted)
	for i := range all {
		if stale && all[i].Exact {
			all[i].Exact = false
			all[i].Reason = "the source offset is the last known one, and the group may have read further since then"
		}
	}
	return all, nil
}

func (c *Controller) owners(ctx context.Context) (*coordination.State, map[string]workerClient, error) {
	term, err := c.Term()
	if err != nil {
		return nil, nil, err
	}
	workers, err := c.workers.clients(ctx)
	return term.State(), workers, err
}

// translateAll returns one result for each offset in a mirrored or promoted topic. If an offset cannot be translated,
// its result contains the reason.
func (c *Controller) translateAll(ctx context.Context, s *coordination.State, workers map[string]workerClient,
	committed groups.Offsets, promoted map[string]bool,
) []route.Translation {
	parts := slices.DeleteFunc(slices.SortedFunc(maps.Keys(committed), route.Partition.Compare), func(p route.Partition) bool {
		return errors.Is(s.CheckTopic(p.Topic), route.ErrNotFound) && !promoted[p.Topic]
	})
	all := make([]route.Translation, len(parts))
	fail := func(i int, err error) {
		p := parts[i]
		all[i] = route.Translation{
			Topic:           p.Topic,
			Partition:       p.Partition,
			Offset:          int64(committed[p].Offset),
			TargetTopic:     c.targetName(p.Topic),
			TargetPartition: p.Partition,
			TargetOffset:    -1,
			Reason:          err.Error(),
		}
	}
	byWorker := map[string][]int{}
	for i, p := range parts {
		if err := s.CheckPartition(p); err != nil && !promoted[p.Topic] {
			fail(i, err)
			continue
		}
		worker := chooseWorker(s, workers, p)
		byWorker[worker] = append(byWorker[worker], i)
	}
	var requests sync.WaitGroup
	for worker, indexes := range byWorker {
		requests.Go(func() {
			var err error
			for _, i := range indexes {
				// If the worker is unreachable, skip the remaining requests, because each of them would time out.
				if r := c.workers.last.Load().byWorker[worker]; err == nil || r != nil && !r.failed && !r.outage() {
					all[i], err = translateAt(ctx, workers, worker, parts[i], committed[parts[i]].Offset)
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

// chooseWorker prefers the partition's owner, which knows whether the partition is halted. Any other worker can
// translate from the stored checkpoint.
func chooseWorker(s *coordination.State, workers map[string]workerClient, p route.Partition) string {
	owner := s.Topics[p.Topic].Owner(p.Partition)
	if workers[owner] == nil && len(workers) > 0 {
		return slices.Min(slices.Collect(maps.Keys(workers)))
	}
	return owner
}

func translateAt(ctx context.Context, workers map[string]workerClient, worker string, p route.Partition,
	offset route.Offset,
) (route.Translation, error) {
	if workers[worker] == nil {
		return route.Translation{}, fmt.Errorf("no live worker serves the API (owner of the partition: %q)", worker)
	}
	one, err := workers[worker].Translate(ctx, p, offset)
	if err != nil {
		return one, fmt.Errorf("worker %s: %w", worker, err)
	}
	return one, nil
}
