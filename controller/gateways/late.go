package gateways

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/finding"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has the waits of a cutover for its gateways. The leader cannot distinguish a slow gateway from the thief of
// a token who delays the cutover on purpose. By default, the cutover therefore does not complete without that gateway.
//
// An operator can accept gateway_unresponsive. Each wait is then short, and counts from the leader's request, so no
// report and no new instance can extend it. A gateway that is late for a phase is left out of the rest of the hold, and
// the plan names it. It stays registered, and moves its clients when it gets the next directive.
//
// The phases do not share one budget. A thief could use it up, and the real gateways would be left out of HoldAll.
const (
	shortWait   = 400 * time.Millisecond // for a survey, and for the end of a hold
	confirmTime = 750 * time.Millisecond // for a phase
	// drainConfirmTime is for the phases in which a client can make its gateway wait for a write.
	drainConfirmTime = clientswitch.ConfirmTimeout + 500*time.Millisecond
	// refusalTime is how long a gateway may report without doing what a failover needs. It exceeds a connection test.
	refusalTime = 3 * time.Second
)

// Patience states how long a cutover waits for its gateways.
type Patience struct {
	Forced      bool // see Move
	MayLeaveOut bool
}

// Patience returns the waits of a plan that accepts some codes.
func (m Move) Patience(accepted []status.Code) Patience {
	return Patience{Forced: m.Forced, MayLeaveOut: slices.Contains(accepted, status.GatewayUnresponsive)}
}

// AwaitSurvey waits for the requested surveys. A survey includes a connection test of the source, which takes seconds if
// that cluster is lost. A failover therefore also takes the previous survey of a gateway that still reports.
func (p Patience) AwaitSurvey(ctx context.Context, r *Registry) *View {
	if !p.Forced && !p.MayLeaveOut {
		return r.AwaitSurvey(ctx)
	}
	requested := r.View().surveyedAt
	view := r.Await(ctx, time.Until(requested.Add(shortWait)), func(v *View) bool { return len(v.Unsurveyed()) == 0 })
	if !p.MayLeaveOut && len(view.Unsurveyed()) > 0 {
		view = r.Await(ctx, time.Until(requested.Add(surveyTimeout)), func(v *View) bool {
			return !slices.ContainsFunc(v.instances(), func(c *contact) bool {
				usable := v.survey(c) != nil && !c.at.Before(requested)
				return !usable && !v.silent(c.Instance) && c.at.Sub(requested) < refusalTime
			})
		})
	}
	view.anySurvey = p.Forced
	return view
}

// AwaitResumed warns of the gateways that do not confirm the end of a hold in time.
func (p Patience) AwaitResumed(ctx context.Context, r *Registry, timeout time.Duration) (found finding.Set) {
	switch {
	case p.MayLeaveOut:
		timeout = shortWait
	case p.Forced:
		timeout = clientswitch.PollTimeout
	}
	view := r.Await(ctx, timeout, func(v *View) bool {
		return !slices.ContainsFunc(v.instances(), func(c *contact) bool { return v.mayStillHold(c) && !v.Instances[c.Instance].LeftOut })
	})
	found.AddResources(finding.Warns.On(status.GatewayHolding), view.MayStillHold(), "")
	return found
}

// leavesOut reports whether the hold now continues without the instances that have not confirmed it.
func leavesOut(v *View) bool {
	if v.Hold == nil || !v.Hold.MayLeaveOut || v.Overdue() != nil {
		return false
	}
	if v.Hold.Phase != clientswitch.HoldGroups && !v.Hold.Forced {
		return v.DirectiveAge() >= drainConfirmTime
	}
	return v.DirectiveAge() >= confirmTime
}

// leaveOut changes the record of Registry.update. A gateway that has not found a new leader yet gets ResponseTimeout.
func leaveOut(v *View, late func(*contact) bool) {
	if !leavesOut(v) {
		return
	}
	var ids []string
	for _, c := range v.oldestFirst(v.listed()) {
		r, registered := v.Instances[c.Instance]
		searching := c.at.IsZero() && v.now.Sub(v.since) < ResponseTimeout
		if registered && (r.LeftOut || late(c) && !searching) {
			r.LeftOut = true
			v.Instances[c.Instance] = r
			ids = append(ids, r.ID)
		}
	}
	ended := slices.DeleteFunc(slices.Clone(v.LeftOut), func(id string) bool { return slices.Contains(ids, id) })
	v.LeftOut = Named(append(ids, ended...))
}

// AwaitConfirmed waits until the gateways have confirmed the hold, or are left out. The findings list the other gateways.
func AwaitConfirmed(ctx context.Context, r *Registry, timeout time.Duration) (*View, finding.Set, error) {
	view := r.Await(ctx, timeout, func(v *View) bool { return len(v.Unconfirmed()) == 0 })
	if leavesOut(view) && len(view.Unconfirmed()) > 0 {
		version := view.Version
		err := r.update(ctx, func(v *View) error {
			if v.Version != version {
				return errors.New("the hold has changed")
			}
			leaveOut(v, v.unconfirmed)
			view = v // in a later view, the next instance could have withdrawn its confirmation
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	return view, checkConfirmed(view), nil
}

// checkConfirmed ends a failover early, so that the operator can decide. A forced hold waits for no request, so a gateway
// that works confirms it at once.
func checkConfirmed(v *View) (found finding.Set) {
	rule := finding.Waits.On(status.GatewayUnresponsive).UnlessAccepted()
	refuses := func(c *contact) bool {
		return v.unconfirmed(c) && (v.silent(c.Instance) || c.at.Sub(v.directedAt) >= refusalTime)
	}
	if v.Hold != nil && v.Hold.Forced && v.DirectiveAge() >= refusalTime && len(v.where(refuses)) > 0 {
		rule.Effect = finding.Fails
	}
	found.AddResources(rule, v.Unconfirmed(), "it has not paused its clients")
	return found
}

// CheckLeftOut names the gateways without which the latest hold has continued.
func CheckLeftOut(v *View) (found finding.Set) {
	rule := finding.Rule{Code: status.GatewayUnresponsive, Effect: finding.Warns, Resolved: true}
	found.AddResources(rule, v.LeftOut,
		"it was left out, because it did not pause its clients in time; the old cluster may have their last records")
	return found
}

// InRunningFailover relaxes the result of CheckSwitch. A gateway or a client could otherwise stop the failover with a
// blocker that the operator has not seen at its start. The hold finds the gateways that do not respond.
func InRunningFailover(found finding.Set, moves []clientswitch.Move) finding.Set {
	found = found.Without(status.GatewayUnresponsive)
	for i := range found {
		if found[i].Code != status.OffsetsDiffer && found[i].Effect != finding.Warns { // only the clusters cause that code
			found[i].Effect = finding.Warns
			found[i].Resolved = true
		}
	}
	for i := range moves {
		if moves[i].Outcome == blocks {
			moves[i].Outcome = needsRestart
		}
	}
	return found
}
