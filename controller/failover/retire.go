package failover

import (
	"context"
	"fmt"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Retire declares the move of promoted topics final. Their old source is then no longer watched, and they no longer make
// the route unhealthy. A later failback ends the retirement. Retire is idempotent. Errors: *RefusedError and
// *control.InvalidError.
func (m *Manager) Retire(ctx context.Context, req RetireRequest) (Retirement, error) {
	t, err := m.leading(ctx)
	if err != nil {
		return Retirement{}, err
	}
	selected, err := t.selectBy(ctx, req.Topics, Failback)
	if err != nil {
		return Retirement{}, err
	}
	t.checkOldSource(ctx)
	var result Retirement
	var rows map[string]row
	err = t.update(ctx, func(s *state) (_ map[string]row, err error) {
		if result, rows, err = t.retirement(s, selected.names); req.DryRun {
			rows = map[string]row{}
		}
		return rows, err
	})
	if err != nil {
		return Retirement{}, err
	}
	for _, name := range selected.names {
		if rows[keyPromoted+name].Promoted != nil {
			t.deps.Events.Emit(events.Event{
				Type: events.TopicRetired, Severity: events.Info, Topic: name,
				Message: fmt.Sprintf("the move of topic %s to %s is final; the topic is no longer checked on %s", name, t.deps.Route.Target, t.deps.Route.Source),
			})
		}
	}
	return result, nil
}

// retirement returns the result of retiring topics, and the rows to store. The rows keep the stranded tails that the
// operator has accepted.
func (t *term) retirement(s *state, names []string) (Retirement, map[string]row, error) {
	f, promoted, rows := findings{}, map[string]*promotion{}, map[string]row{}
	if p := s.running(); p != nil {
		f.add(rule{code: status.CutoverInProgress, effect: refuses}, p.ID)
	} else if len(names) == 0 {
		f.add(rule{code: status.NotPromoted, effect: refuses, summary: "no topic of this route is promoted"}, "")
	}
	for _, name := range names {
		if s.promoted[name] == nil {
			f.addTopic(rule{code: status.NotPromoted, effect: refuses}, name, "")
			continue
		}
		one, written := t.watch.latest(name, s.promoted[name])
		if promoted[name] = one; one.Retired.IsZero() {
			one.Retired, rows[keyPromoted+name] = time.Now().UTC(), row{Promoted: one}
		}
		if written > 0 {
			f.addTopic(rule{code: status.SourceWrittenAfterCutover}, name, fmt.Sprintf("%d offsets", written))
		}
	}
	if blockers := f.list(refuses, fails, false); len(blockers) > 0 {
		return Retirement{}, nil, &RefusedError{blockers}
	}
	parts := partitionsOf(promoted)
	for i := range parts {
		p := &parts[i]
		if p.SourceEnd > p.SourceOffset {
			f.addPartition(rule{code: status.StrandedRecords}, p.source(), fmt.Sprintf("offsets %d to %d", p.SourceOffset, p.SourceEnd-1))
		}
		if p.Missing < 0 {
			f.addPartition(rule{code: status.StrandedUnknown}, p.source(), "")
		}
	}
	result := Retirement{Topics: names, WholeRoute: t.retired(s.with(rows)), Totals: Totals{Topics: len(names)}, Warnings: f.list(warns, warns, false)}
	result.Totals.setPartitions(parts)
	return result, rows, nil
}

// Retired reports whether all topics of the route are retired. The leader then neither reads the source nor changes the
// target, so that the old source has no more influence. Retired waits until the promoted topics have been read.
func (m *Manager) Retired(ctx context.Context) bool {
	t, err := m.leading(ctx)
	return err == nil && t.retired(t.state.Load())
}

func (t *term) retired(s *state) bool {
	for _, one := range s.promoted {
		if one.Retired.IsZero() {
			return false
		}
	}
	return t.onlyPromoted(s)
}
