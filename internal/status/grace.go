package status

import "time"

// GracePeriod is how long the trouble of a route may last before the reasons with [Entry.Grace] are errors.
//
// Kafka replaces a lost broker after zookeeper.session.timeout.ms (18 s) or broker.session.timeout.ms (9 s), and the
// clients then need to find the new leaders and coordinators. A lasting fault must page within two minutes. Kafka may show
// it only after that session timeout, and Prometheus needs up to 45 s: a scrape, an evaluation and the rule's 15 s.
const GracePeriod = 50 * time.Second

// troubleEndsAfter is how long a route must be without trouble before the next fault gets a grace period of its own. The
// components report a failure only after 5 to 7 seconds, so a shorter gap may lie between two symptoms of one fault.
const troubleEndsAfter = 10 * time.Second

// Trouble is the period in which a route has had one reason with [Entry.Grace] or another. A route has one such period, not
// one for each reason, because the symptoms of a lasting fault alternate: a request hangs, the connection fails, the
// partition has no leader. The zero value means that no verdict is known.
type Trouble struct {
	since time.Time // zero if the route has no trouble
	seen  time.Time // the latest verdict with trouble
	clear time.Time // the latest complete verdict without trouble
}

// Ongoing reports whether the route has trouble, or had it a moment ago.
func (t Trouble) Ongoing() bool { return !t.since.IsZero() }

// After returns the trouble after a verdict, which may be that of another process.
func (t Trouble) After(verdict *Route, now time.Time) Trouble {
	start, found := troubleStart(verdict.Conditions, now)
	if !found {
		quiet := GracePeriod // a partial view misses the trouble of the other workers
		if !verdict.Partial {
			quiet = troubleEndsAfter
			t.clear = now
		}
		if now.Sub(t.seen) >= quiet {
			t.since = time.Time{}
		}
		return t
	}

	if t.since.IsZero() {
		// The start of a condition may come from the clock of another host. It must not contradict an earlier verdict.
		t.since = latest(start, t.clear.Add(-troubleEndsAfter))
	}
	t.seen = latest(t.seen, now)
	return t
}

// troubleStart returns the earliest start of the conditions that count as trouble. The outage of a whole cluster counts,
// because it hides the reasons of its brokers.
func troubleStart(conditions []Condition, now time.Time) (start time.Time, found bool) {
	start = now
	for i := range conditions {
		c := &conditions[i]
		if !c.Code.Entry().Grace && !c.Code.CutsOffSource() && !c.Code.CutsOffTarget() {
			continue
		}
		found = true
		if !c.Since.IsZero() && c.Since.Before(start) {
			start = c.Since
		}
	}
	return start, found
}

// applyGrace turns the errors with [Entry.Grace] into warnings, unless the grace period is over.
func (t Trouble) applyGrace(conditions []Condition, now time.Time) {
	if now.Sub(t.since) >= GracePeriod {
		return
	}
	for i := range conditions {
		if conditions[i].Code.Entry().Grace {
			conditions[i].Severity = Warning
		}
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
