package gateways

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has the waits of a cutover for its gateways. The leader cannot distinguish a slow gateway from an attacker
// who delays the cutover with a stolen token. By default, the cutover therefore does not complete without that gateway.
//
// An operator can accept gateway_unresponsive. Each timeout is then short, and counts from the leader's request, so no
// report and no new instance can extend it. A gateway that is late for HoldAll is excluded from the switch, and the plan
// names it. The gateway stays registered, and moves its clients when it gets the next directive.
//
// The earlier phases continue without excluding a gateway, so their timeout can be shorter. No record depends on their
// confirmations, because the cluster also lists the group members and the open transactions.
const (
	shortWait   = 250 * time.Millisecond // for a survey, and for the end of a hold
	confirmTime = 400 * time.Millisecond // for a directive
	// drainConfirmTime is for HoldAll of a planned switch, in which a gateway waits for the writes in flight.
	drainConfirmTime = clientswitch.ConfirmTimeout + confirmTime
	// refusalTime is how long a gateway may report without doing what a failover needs. It exceeds a connection test.
	refusalTime = 3 * time.Second
)

// TimeoutPolicy determines how long a cutover waits for its gateways.
type TimeoutPolicy struct {
	Forced         bool // see Move
	MayExcludeLate bool
}

// TimeoutPolicy returns the policy of a plan that accepts the given risks.
func (m Move) TimeoutPolicy(accepted status.Accepted) TimeoutPolicy {
	return TimeoutPolicy{Forced: m.Forced, MayExcludeLate: accepted.Covers(status.GatewayUnresponsive)}
}

// AwaitSurvey waits for the requested surveys. A survey includes a connection test of the source, which takes seconds if
// that cluster is lost. A failover therefore also takes the previous survey of a gateway that still reports. A failover
// with MayExcludeLate takes the latest surveys at once, because an attacker would always use up the wait.
func (p TimeoutPolicy) AwaitSurvey(ctx context.Context, r *Registry) *View {
	if !p.Forced && !p.MayExcludeLate {
		return r.AwaitSurvey(ctx)
	}
	view := r.View()
	requested := view.surveyedAt
	takesLatest := p.Forced && p.MayExcludeLate
	if !takesLatest {
		view = r.Await(ctx, time.Until(requested.Add(shortWait)), func(v *View) bool { return len(v.Unsurveyed()) == 0 })
	}
	if !p.MayExcludeLate && len(view.Unsurveyed()) > 0 {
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
func (p TimeoutPolicy) AwaitResumed(ctx context.Context, r *Registry, timeout time.Duration) (found finding.Set) {
	switch {
	case p.MayExcludeLate:
		timeout = shortWait
	case p.Forced:
		timeout = clientswitch.PollTimeout
	}
	view := r.Await(ctx, timeout, func(v *View) bool {
		return !slices.ContainsFunc(v.instances(), func(c *contact) bool { return v.mayStillHold(c) && !v.Instances[c.Instance].Excluded })
	})
	found.AddResources(finding.Of(status.GatewayHolding), view.MayStillHold(), "")
	return found
}

// timeToConfirm returns how much longer the hold waits for confirmations. limited is false if it needs all of them.
func timeToConfirm(v *View) (remaining time.Duration, limited bool) {
	if v.Hold == nil || !v.Hold.MayExcludeLate || v.Overdue() != nil {
		return 0, false
	}
	if holdsAll(v.Hold) && !v.Hold.Forced {
		return drainConfirmTime - v.DirectiveAge(), true
	}
	return confirmTime - v.DirectiveAge(), true
}

// continuesWithoutLate reports whether the hold now continues without the instances that have not confirmed it.
func continuesWithoutLate(v *View) bool {
	remaining, limited := timeToConfirm(v)
	return limited && remaining <= 0
}

// searchesLeader reports whether an instance still has time for its first report after a change of the leader.
func (v *View) searchesLeader(c *contact) bool {
	return c.at.IsZero() && v.now.Sub(v.since) < ResponseTimeout
}

// excludeLate marks the late instances as excluded. v must be the view of Registry.update.
func excludeLate(v *View, late func(*contact) bool) {
	if !continuesWithoutLate(v) {
		return
	}
	var ids []string
	for _, c := range v.oldestFirst(v.listed()) {
		r, registered := v.Instances[c.Instance]
		if registered && (r.Excluded || late(c) && !v.searchesLeader(c)) {
			r.Excluded = true
			v.Instances[c.Instance] = r
			ids = append(ids, r.ID)
		}
	}
	ended := slices.DeleteFunc(slices.Clone(v.Excluded), func(id string) bool { return slices.Contains(ids, id) })
	v.Excluded = Named(append(ids, ended...))
}

// AwaitConfirmed waits for the confirmations of the hold. The findings list the gateways that the hold still needs.
func AwaitConfirmed(ctx context.Context, r *Registry, timeout time.Duration) (*View, finding.Set, error) {
	before := r.View()
	remaining, limited := timeToConfirm(before)
	if limited && len(before.where(before.searchesLeader)) == 0 {
		timeout = min(timeout, remaining)
	}
	view := r.Await(ctx, timeout, func(v *View) bool { return len(v.Unconfirmed()) == 0 })
	if len(view.Unconfirmed()) == 0 || !continuesWithoutLate(view) {
		return view, checkConfirmed(view), nil
	}
	if !holdsAll(view.Hold) {
		if len(view.where(view.searchesLeader)) > 0 {
			return view, checkConfirmed(view), nil
		}
		return view, nil, nil
	}

	version := view.Version
	err := r.update(ctx, func(v *View) error {
		if v.Version != version {
			return errors.New("the state of the client switch has changed")
		}
		excludeLate(v, v.unconfirmed)
		view = v // in a later view, the next instance could have withdrawn its confirmation
		return nil
	})
	if err != nil {
		return nil, nil, err
	}
	return view, checkConfirmed(view), nil
}

// checkConfirmed ends a failover early, so that the operator can decide. A forced hold waits for no request, so a gateway
// that works confirms it at once.
func checkConfirmed(v *View) (found finding.Set) {
	reason := finding.Of(status.GatewayUnresponsive)
	refuses := func(c *contact) bool {
		return v.unconfirmed(c) && (v.silent(c.Instance) || c.at.Sub(v.directedAt) >= refusalTime)
	}
	if v.Hold != nil && v.Hold.Forced && v.DirectiveAge() >= refusalTime && len(v.where(refuses)) > 0 {
		reason.Case = status.CaseDuringHold
	}
	// Other holds wait for the responses to the requests in flight, so a broker that has failed delays a gateway that works.
	broken := func(c *contact) bool { return v.unconfirmed(c) && len(v.whyUnresponsive(c)) > 0 }
	if v.Hold != nil && !v.Hold.Forced && len(v.where(broken)) == 0 {
		reason.Remedy = status.CasePausing
	}
	found.AddResources(reason, v.Unconfirmed(), "it has not paused its clients")
	return found
}

// CheckExcluded names the gateways without which the latest hold has continued.
func CheckExcluded(v *View) (found finding.Set) {
	reason := finding.Reason{Code: status.GatewayUnresponsive, Resolved: true}
	found.AddResources(reason, v.Excluded,
		"it was excluded from the switch, because it did not pause its clients in time; the old cluster may have their last records")
	return found
}
