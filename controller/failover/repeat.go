package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
)

// checkOutdated adds the topics whose cutover is done, but has since been undone by the reverse route. An operator moves
// the applications after a cutover that is done, so the earlier report must not be the response. It returns false if
// there are no such topics.
func (d *draft) checkOutdated(ctx context.Context) (found bool, err error) {
	e := refuses
	if len(d.plan.Topics) > 0 { // the other topics of the request may need a failover now
		e = warns
	}
	byRoute := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(d.finished)) {
		if reverse := d.finished[name].ReverseRoute; reverse != "" {
			byRoute[reverse] = append(byRoute[reverse], name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byRoute)) {
		mirrored, promoted, err := d.topicsOf(ctx, name)
		if err != nil && e == refuses {
			return false, fmt.Errorf("route %s: %w", name, err)
		}
		for _, topic := range byRoute[name] {
			target := d.finished[topic].Target
			_, running := mirrored[target]
			if problem, advice := outdated(d.req.Kind, name, running, promoted[target] != nil); problem != "" && err == nil {
				d.notes.add(rule{RouteConflict, e, false, problem, advice}, topic, "")
				found = true
			}
		}
	}
	return found, nil
}

// topicsOf returns the topics of another route. A route that does not exist has none.
func (t *term) topicsOf(ctx context.Context, name string) (mirrored map[string]Topic, promoted map[string]*promotion, err error) {
	m := t.deps.Routes.Manager(name)
	if m == nil {
		return nil, nil, nil
	}
	other, err := m.leading(ctx)
	if err != nil {
		return nil, nil, err
	}
	mirrored, err = other.deps.Mirror.Topics(ctx)
	return mirrored, other.state.Load().promoted, err
}

// outdated explains why a cutover of a topic that was failed back to a reverse route is not done, or returns "".
func outdated(kind Kind, reverse string, mirrored, promoted bool) (problem, advice string) {
	switch {
	case promoted:
		return "no route mirrors the topics, because route " + reverse + " has promoted them",
			"`causeway failback --route " + reverse + "` lets this route mirror them again"
	case !mirrored:
		return "topics were failed back, but route " + reverse + " does not mirror them",
			"start that route, or add it and the topics again under the same name; it continues at its checkpoints"
	case kind != Failback:
		return "topics were failed back, so route " + reverse + " mirrors them in the opposite direction",
			"use `causeway " + string(kind) + " --route " + reverse + "` to move the applications back"
	}
	return "", ""
}

// laterWrites returns a warning if the old source of finished topics has grown since their report was made.
func (d *draft) laterWrites() []Finding {
	f := &findings{}
	all, _ := d.Promotions()
	for i := range all {
		if one := &all[i]; d.finished[one.Topic] != nil && one.written > 0 {
			f.add(rule{StrandedRecords, warns, false, "the source has grown since this report, and the target lacks these records", "move the producers"},
				one.Topic, fmt.Sprintf("%d offsets", one.written))
		}
	}
	return f.list(warns, warns, false)
}
