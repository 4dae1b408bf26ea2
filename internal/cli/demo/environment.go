package demo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
)

const (
	pollInterval = 200 * time.Millisecond
	// waitTimeout limits each wait of a demo that runs by itself.
	waitTimeout = 3 * time.Minute
)

// environment holds what every kind of demo has.
type environment struct {
	clusters     map[string]*cluster // by name
	applications []*application
	out          Console
	api          *client.Client // nil until the mirror has started
}

func (s *environment) totals() (sum Counts) {
	for _, a := range s.applications {
		sum.add(a.ledger.counts(), 1)
	}
	return sum
}

// groupsAreSynced reports whether every group has an offset in every partition of the standby.
func (s *environment) groupsAreSynced(ctx context.Context) bool {
	for _, a := range s.applications {
		var group groupsync.Group
		err := s.api.Get(ctx, "/api/v1/groups/"+a.group, nil, &group)
		lacksOffset := slices.ContainsFunc(group.Partitions, func(p groupsync.Partition) bool { return p.TargetOffset < 0 })
		if err != nil || len(group.Partitions) < partitions || lacksOffset {
			return false
		}
	}
	return true
}

// awaitNewRecords waits until every group has read, in every partition, a record that is written after the call. Only then
// would a missed record be counted.
func (s *environment) awaitNewRecords(ctx context.Context) error {
	for _, a := range s.applications {
		first := a.ledger.writtenEnd()
		if err := await(ctx, "new records in group "+a.group, func() bool { return a.ledger.hasReadFrom(first) }); err != nil {
			return err
		}
	}
	return nil
}

// cutOver runs a cutover to its end, and prints its steps.
func (s *environment) cutOver(ctx context.Context, request cutover.Request) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	plan, err := s.api.StartCutover(ctx, request)
	if err != nil {
		return err
	}

	id := plan.ID
	for !plan.State.Finished() {
		backoff.Sleep(ctx, pollInterval)
		plan, err = s.api.Cutover(ctx, id)
		if client.Retriable(err) { // a direction is unavailable while it starts or is removed
			plan.State = planstate.Running
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}

	if plan.State != planstate.Done {
		return errors.New(plan.Reason)
	}
	for _, step := range plan.Steps {
		s.out.Printf("   done: %s", step.Description)
	}
	return nil
}

// await polls a condition for at most waitTimeout.
func await(ctx context.Context, subject string, met func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for !met() {
		if !backoff.Sleep(ctx, pollInterval) {
			return fmt.Errorf("failed to wait for %s: %w", subject, ctx.Err())
		}
	}
	return nil
}
