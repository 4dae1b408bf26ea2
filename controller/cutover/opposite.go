package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/gateways"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// One process normally leads both directions of a route (docs/adr/037-state-on-the-target.md), so a failback calls the term
// of the opposite direction directly. A promote and a failover never need that term, whose state is on their source.

// oppositeTerm returns the term of the opposite direction if this process leads it, or nil. It does no I/O.
func (t *term) oppositeTerm() *term {
	m, _ := t.deps.Opposite.Manager()
	return m.loadedTerm()
}

// handedOver reports whether a topic was failed back to a direction that exists, and whose status therefore covers it.
func (t *term) handedOver(p *promotion) bool {
	if p == nil || p.Failback == "" {
		return false
	}
	_, exists := t.deps.Opposite.Manager()
	return exists
}

// dropped reports whether the opposite direction has stopped a topic that was failed back, without promoting it. An operator,
// a rebuild that ended early, or the restore of an old backup can cause that.
func (t *term) dropped(name string, s *state) bool {
	opposite := t.oppositeTerm()
	one := s.promoted[name]
	if opposite == nil || one.Failback == "" || s.busy(name) || opposite.state.Load().busy(one.Target) {
		return false
	}
	back := opposite.state.Load().promoted[one.Target]
	return (back == nil || back.Failback != "") && opposite.deps.Mirror.Excluded(one.Target)
}

// mirrorsBack reports whether the opposite direction is known to mirror a target topic.
func (t *term) mirrorsBack(target string) bool {
	opposite := t.oppositeTerm()
	if opposite == nil || opposite.watch.mirrored.Load() == nil {
		return false
	}
	_, mirrored := (*opposite.watch.mirrored.Load())[target]
	return mirrored && opposite.state.Load().promoted[target] == nil
}

// promotedBack reports whether the opposite direction has promoted a target topic after a time, so that applications use the
// source again.
func (t *term) promotedBack(target string, since time.Time) bool {
	opposite := t.oppositeTerm()
	if opposite == nil {
		return false
	}
	one := opposite.state.Load().promoted[target]
	return one != nil && one.Failback == "" && one.At.After(since)
}

// MirroredBack reports whether the opposite direction is known to mirror a target topic. It does no I/O.
func (m *Manager) MirroredBack(target string) bool {
	t := m.loadedTerm()
	return t != nil && t.mirrorsBack(target)
}

// OppositeHas reports whether the opposite direction is known to mirror a target topic, or to have promoted it last. Only a
// cutover may then give the topic to this direction. It does no I/O.
func (m *Manager) OppositeHas(target string) bool {
	t := m.loadedTerm()
	return t != nil && (t.mirrorsBack(target) || t.promotedBack(target, time.Time{}))
}

func cannotReverse() rule {
	return rule{
		code:    status.FailbackImpossible,
		effect:  fails,
		summary: "the topics cannot be mirrored from {target} to {source}",
		remedy:  "Resolve the cause, or select the other topics with `--topics`.",
	}
}

// checkOtherDirections adds what the opposite direction and the other routes mean for a new plan.
func (d *draft) checkOtherDirections(ctx context.Context) {
	a := d.plan
	refused := cannotReverse()
	switch {
	case len(a.Progress) == 0:
	case a.Kind == Failback || a.Reverse:
		if a.Reverse {
			refused.remedy += " To move the clients without a standby, omit `--reverse`."
		} else {
			refused.remedy += " Instead of a failback, `causeway cutovers undo` resumes mirroring to {target}, " +
				"and `causeway cutovers retire` makes the move final."
		}
		if err := d.deps.Opposite.Check(ctx, a.topics()); err != nil {
			a.add(refused, err.Error())
		}
		d.checkMarkersOnSource(ctx)
	case a.Kind.promotes():
		if err := d.deps.Opposite.Allows(a.topics()); err != nil {
			d.notes.add(rule{
				code:    status.FailbackImpossible,
				summary: "a failback to {source} would be refused",
				remedy:  "If {source} is to become the standby, resolve the cause before the failback.",
			}, err.Error())
		}
		if a.Kind == Failover && !a.WithSource {
			for _, key := range d.deps.Opposite.Others().SameSource {
				d.notes.add(rule{
					code:    status.SourceUnreachable,
					summary: "route " + key.Name + " also mirrors from {source}, and is not part of this failover",
					remedy:  "To move its clients too, run `causeway failover --route " + key.Name + "`.",
				}, "")
			}
		}
	}
}

// targetWritten returns the rule for a target topic that has new records before an undo. If another route also writes the
// topic, these records need not come from an application, and a failback is refused.
func (o *Others) targetWritten(target string) rule {
	if key := o.Writers[target]; key.Name != "" {
		return rule{
			code:       status.TargetWritten,
			effect:     fails,
			acceptable: true,
			summary:    "route " + key.Name + " or applications have written to {target}",
			remedy:     "Make sure that no application has written there, because its records would stay only on {target}.",
		}
	}
	return rule{code: status.TargetWritten, effect: fails, summary: "applications have written to {target}"}
}

// checkUndo adds the topics whose target topic has become the standby of another route. No client would read their records.
func (o *Others) checkUndo(f *findings, topics map[string]Topic) {
	if o.Unknown != nil {
		f.add(rule{
			code:    status.RoutesUnknown,
			effect:  waits,
			summary: "the topics of another route are unknown",
			remedy:  "Wait.",
		}, o.Unknown.Error())
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if key := o.Writers[topics[name].Target]; key.Direction == route.Reverse {
			f.addTopic(rule{
				code:    status.RouteConflict,
				effect:  fails,
				summary: "route " + key.Name + " has made {target} the standby of the topics",
				remedy:  "First move their clients back to {target} with `causeway promote --reverse --route " + key.Name + "`.",
			}, name, "")
		}
	}
}

// opposite starts the opposite direction if necessary, and returns its term.
func (r *run) opposite(ctx context.Context, a *attempt) (*term, error) {
	// A stored plan can start at any step, and must not change more than the configuration allows.
	if err := cmp.Or(r.deps.Opposite.Others().Unknown, r.deps.Opposite.Check(ctx, a.topics())); err != nil {
		return nil, err
	}
	if err := r.deps.Opposite.Prepare(ctx); err != nil {
		return nil, err
	}
	m, _ := r.deps.Opposite.Manager()
	if m == nil || m.active() == nil { // its term begins shortly after it has started
		return nil, fmt.Errorf("waiting until this process leads the direction from %s to %s", a.Target, a.Source)
	}
	return m.leading(ctx)
}

func (r *run) prepareOpposite(ctx context.Context, a *attempt) error {
	opposite, err := r.opposite(ctx, a)
	if err == nil {
		_, err = opposite.topics(ctx)
	}
	return err
}

// holdsPatterns reports whether neither direction discovers topics, and this direction's next failback must change that.
func (t *term) holdsPatterns(s *state) bool {
	opposite := t.oppositeTerm()
	return s.patterns == patternsPromoted || s.patterns == patternsOpposite && (opposite == nil || opposite.state.Load().patterns == patternsOpposite)
}

// unpromoted holds the target topics that the route's patterns select, and that the direction has not promoted.
type unpromoted struct {
	created map[string]Topic // applications have created them on the target; by source topic
	// others must stay where they are, because an operator has removed them from the route, another route mirrors them, or the
	// source has another topic with that name. clashing lists those topics of the source, sorted.
	others, clashing []string
}

// targetTopics lists the topics of the target, and classifies those that are not promoted.
func (t *term) targetTopics(ctx context.Context, s *state) (found unpromoted, err error) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	m, err := t.deps.Target.Client.Metadata(ctx)
	if err != nil {
		return found, fmt.Errorf("list the topics of %s: %w", t.deps.Route.Target, err)
	}
	names := slices.Collect(maps.Keys(m.Topics))
	if opposite := t.oppositeTerm(); opposite != nil { // its promotion must also end if the topic has been deleted since
		for name, one := range opposite.state.Load().promoted {
			if one.Failback != "" {
				names = append(names, name)
			}
		}
	}
	sources, err := t.deps.Opposite.Select(names)
	mirrored, unknown := t.topics(ctx)
	found.created = map[string]Topic{}
	err = cmp.Or(err, unknown)
	for target, name := range sources {
		switch one := s.promoted[name]; {
		case t.mirrorsBack(target), one != nil && (one.Retired.IsZero() || one.Failback != ""):
		case name == "" || one != nil || t.deps.Mirror.Excluded(name):
			found.others = append(found.others, target)
		case mirrored[name].Target != "": // a cutover of the whole route has ended before it reached this topic
		default:
			found.created[name] = Topic{Target: target}
		}
	}
	names = slices.Sorted(maps.Keys(found.created))
	if err != nil || len(names) == 0 {
		return found, err
	}
	source := t.deps.Source.Describe(ctx, names, t.cfg.ReadTimeout)
	for _, name := range names {
		if !source.Empty(name) {
			found.others = append(found.others, found.created[name].Target)
			found.clashing = append(found.clashing, name)
			delete(found.created, name)
		}
	}
	return found, source.Err
}

// resumeDiscovery lets one direction discover topics again, if a failback or an undo has ended the last promotion of a
// route that was promoted as a whole. opposite is nil for an undo.
func (t *term) resumeDiscovery(ctx context.Context, opposite *term) error {
	s := t.state.Load()
	switch {
	case len(s.unsettled()) > 0 || !t.holdsPatterns(s) || opposite == nil && s.patterns != patternsPromoted:
		return nil
	case opposite == nil || !t.mirrorsNothing(s):
		return t.put(ctx, map[string]row{keyRoute: {Patterns: patternsHere}})
	}
	found, err := t.targetTopics(ctx, s)
	if err == nil && len(found.others) > 0 {
		err = opposite.deps.Mirror.Stop(ctx, found.others)
	}
	if err == nil {
		err = opposite.put(ctx, map[string]row{keyRoute: {Patterns: patternsHere}})
	}
	if err != nil {
		return err
	}
	return t.put(ctx, map[string]row{keyRoute: {Patterns: patternsOpposite}})
}

// updateShare makes the route's name select the direction that has work to do, and hides the other one.
func (t *term) updateShare(ctx context.Context, opposite *term) error {
	forward := t
	reverse := opposite
	if t.deps.Route.Direction == route.Reverse {
		forward = opposite
		reverse = t
	}
	forwardIdle := forward.idle(forward.state.Load()) && !forward.hasInterruptedRebuild()
	reverseIdle := reverse.idle(reverse.state.Load()) && !reverse.hasInterruptedRebuild()
	switch {
	case forward.watch.mirrored.Load() == nil || reverse.watch.mirrored.Load() == nil, forwardIdle && reverseIdle:
		return nil
	case reverseIdle:
		return t.deps.Opposite.SetShare(ctx, route.ShareNone)
	case forwardIdle:
		return t.deps.Opposite.SetShare(ctx, route.ShareAll)
	}
	return t.deps.Opposite.SetShare(ctx, route.ShareSome)
}

// tidyDirections updates the listing after changes other than a failback. It also removes a reverse direction that has
// returned all topics, so that a round trip leaves the deployment as it was.
func (t *term) tidyDirections(ctx context.Context) error {
	reverse := t.oppositeTerm()
	if reverse == nil || t.deps.Route.Direction == route.Reverse || t.cfg.ReadOnly {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	s := t.state.Load()
	back := reverse.state.Load()
	if len(s.running())+len(back.running()) > 0 {
		return nil
	}
	failedBack := slices.ContainsFunc(slices.Collect(maps.Values(s.promoted)), func(p *promotion) bool { return p.Failback != "" })
	if failedBack || !reverse.idle(back) {
		return t.updateShare(ctx, reverse)
	}
	if err := t.starting.Lock(ctx); err != nil { // no failback may start during the removal
		return err
	}
	defer t.starting.Unlock()
	if t.state.Load() != s {
		return nil
	}
	if !t.gateways.View().Owned() { // the last topics have left the reverse direction without a failback
		if err := reverse.gateways.HandOver(ctx, t.gateways, func(*gateways.View) bool { return true }); err != nil {
			return err
		}
	}
	return t.deps.Opposite.RemoveReverse(ctx)
}

// copyPlans adds the finished plans, and one that is about to finish, to the opposite direction. The history of a route then
// survives the change of its direction.
func (t *term) copyPlans(ctx context.Context, last *storedPlan) error {
	opposite := t.oppositeTerm()
	if opposite == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	rows := map[string]row{keyPlan + last.ID: {Plan: last.clone()}}
	errs := []error{}
	for id, p := range t.state.Load().plans {
		if p.State != Running && opposite.state.Load().plans[id] == nil {
			stored, err := t.loadDetails(ctx, p)
			copied := p.clone()
			copied.Report, rows[keyPlan+id], errs = stored.Report, row{Plan: copied}, append(errs, err)
		}
	}
	return errors.Join(append(errs, opposite.put(ctx, rows))...)
}
