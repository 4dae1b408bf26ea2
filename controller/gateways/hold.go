package gateways

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// The limits of a hold before its commit. They are below the request timeout of the Java clients, which is 30 seconds.
const (
	HoldTimeout    = 20 * time.Second
	HoldAllTimeout = 10 * time.Second
)

const excludeLateHint = "to continue without such gateways, add `--accept clients_left_behind`"

// ErrCommitted means that a hold can only end with a switch.
var ErrCommitted = errors.New("the switch of the clients is committed")

// Phase returns the phase of a plan's hold, or "".
func (v *View) Phase(plan string) clientswitch.Phase {
	if v.Hold == nil || v.Hold.Plan != plan {
		return ""
	}
	return v.Hold.Phase
}

// Decided reports whether the switch of a plan that has started in a generation is committed or done.
func (v *View) Decided(plan string, generation int32) bool {
	return v.Aborted.Plan != plan && (v.Generation > generation || v.Committed && v.Phase(plan) != "")
}

// Hold begins or changes a hold. The hold ends at the deadline or earlier, unless it is committed.
//
// During a hold, the gateways delay requests instead of rejecting them, so a client only sees a slow broker. Without it,
// one gateway could forward a write to the old cluster after the mirror has stopped, while another one already uses
// the new cluster. Holding everything at once is not enough either, so a planned switch has three phases:
//
//  1. HoldGroups. A consumer has processed records beyond its committed offset, and would process them again on the new
//     cluster. It commits when a rebalance revokes its partitions, so its commits and its writes must still pass.
//  2. HoldTransactions. The state of a transaction is in its coordinator, and cannot move (KIP-98). An open transaction
//     also keeps the last stable offset back, so the mirror could not drain. The open ones finish, and no new one begins.
//  3. HoldAll. The logs and the committed offsets no longer change, so the mirror can copy the rest.
//
// In the first two phases, a gateway that loses the leader resumes by itself, because the switch cannot be committed
// without its confirmation of HoldAll. After that confirmation, it must wait for the result.
func (r *Registry) Hold(ctx context.Context, generation int32, hold clientswitch.Hold, deadline time.Time) error {
	return r.update(ctx, func(view *View) error {
		limits := []time.Time{deadline, view.now.Add(HoldTimeout)}
		switch phase := view.Phase(hold.Plan); {
		case !view.Owned() || view.Generation != generation || view.Aborted.Plan == hold.Plan:
			return errors.New("the cutover can no longer pause the clients")
		case phase == clientswitch.HoldAll:
			return errUnchanged
		case phase != "":
			limits = append(limits, view.Deadline)
		case view.Hold != nil && !hold.Forced: // a failover can finish a committed switch whose plan was lost
			return fmt.Errorf("cutover %s has paused the clients; if it is not running, run %s",
				view.Hold.Plan, route.CommandLine(r.name, "failover --to CLUSTER"))
		}
		if hold.Phase == clientswitch.HoldAll {
			limits = append(limits, view.now.Add(HoldAllTimeout))
		}
		if view.Hold == nil {
			view.Excluded = nil
			for instance, registration := range view.Instances {
				registration.Excluded = false
				view.Instances[instance] = registration
			}
		}
		view.Hold = &hold
		view.Deadline = slices.MinFunc(limits, time.Time.Compare).UTC()
		view.Revision++
		return nil
	})
}

// Abort ends the hold of a plan, and keeps the plan from holding again. It returns ErrCommitted if it is too late for
// that.
func (r *Registry) Abort(ctx context.Context, generation int32, abort Abort) error {
	return r.update(ctx, func(v *View) error {
		switch {
		case v.Decided(abort.Plan, generation):
			return ErrCommitted
		case v.Aborted.Plan == abort.Plan:
			return errUnchanged
		case v.Phase(abort.Plan) != "":
			v.Hold = nil
			v.Deadline = time.Time{}
			v.Revision++
		}
		v.Aborted = abort
		return nil
	})
}

// Overdue returns why the hold must be aborted now, or nil. With Hold.MayExcludeLate, a gateway that has ended its hold
// causes an abort only after a change of the leader, because all gateways may then have resumed.
func (v *View) Overdue() *Abort {
	switch {
	case v.Hold == nil || v.Committed:
	case len(v.Abandoned()) > 0 && !v.Hold.Forced && (!v.Hold.MayExcludeLate || v.inherited == v.Hold.Plan):
		return &Abort{
			Plan: v.Hold.Plan,
			Reason: "gateway " + v.Abandoned()[0] + " has lost contact with the leader and has resumed its clients; " +
				excludeLateHint,
		}
	case !v.now.Before(v.Deadline):
		return &Abort{Plan: v.Hold.Plan, Reason: "timed out while the clients were paused", TimedOut: true}
	}
	return nil
}

// blobPrefix makes the names of the stored switches sort by generation.
func blobPrefix(generation int32) string { return fmt.Sprintf("%010d/", generation) }

func (r *Registry) save(ctx context.Context, generation int32, s *Switch) (offsets.Blob, error) {
	if s == nil {
		return offsets.Blob{}, nil
	}
	return r.switches.Save(ctx, blobPrefix(generation)+rand.Text(), s)
}

// Commit is the commit point of a switch. checked is the view in which all gateways had confirmed HoldAll before the
// caller read the logs. If next is nil, Move gets the Switch later.
func (r *Registry) Commit(ctx context.Context, checked *View, next *Switch) error {
	blob, err := r.save(ctx, checked.Generation+1, next)
	if err != nil {
		return err
	}
	return r.update(ctx, func(v *View) error {
		if v.Version != checked.Version || v.Hold == nil || v.Hold.Phase != clientswitch.HoldAll {
			return errors.New("the clients are no longer paused")
		}
		// An instance that has registered since may have forwarded a write after the caller read the logs.
		late := func(c *contact) bool { return checked.Instances[c.Instance].ID == "" || v.unconfirmed(c) }
		excludeLate(v, late)
		if ids := v.where(late); len(ids) > 0 {
			return fmt.Errorf("waiting until these gateways have paused their clients: %s; %s",
				human.FirstNames(ids), excludeLateHint)
		}
		v.Committed = true
		v.Next = blob
		return nil
	})
}

// Move directs the gateways to the other cluster. It needs a committed hold, unless no gateway is registered. It calls
// build if Commit had no Switch.
func (r *Registry) Move(ctx context.Context, from *View, build func() (*Switch, error)) error {
	// Clients may outlive their last gateway. If there has never been a gateway, nothing needs to be rewritten for them.
	used := from.Used()
	blob := from.Next
	if used && blob.Chunks == 0 {
		next, err := build()
		if err != nil {
			return err
		}
		if blob, err = r.save(ctx, from.Generation+1, next); err != nil {
			return err
		}
	}
	err := r.update(ctx, func(v *View) error {
		if v.Version != from.Version || !v.Owned() || !v.Committed && len(v.Instances) > 0 {
			return errors.New("the gateways have changed during the switch")
		}
		v.OnTarget = !v.OnTarget
		v.Revision++
		v.Hold = nil
		v.Deadline = time.Time{}
		v.Committed = false
		v.Current = blob
		v.Next = offsets.Blob{}
		if used {
			maps.DeleteFunc(v.Missing, func(_ string, a Absence) bool { return a.ReplacedIn != nil && *a.ReplacedIn < v.Generation })
			v.Generation++
			v.SwitchedAt = v.now.UTC()
			v.EpochShift = clientswitch.NextEpochShift(v.EpochShift, v.HighestEpoch)
		}
		return nil
	})
	if err == nil && used { // after an error, the next switch deletes them
		_ = r.switches.Prune(ctx, func(key string) bool { return key < blobPrefix(from.Generation+1) })
	}
	return err
}
