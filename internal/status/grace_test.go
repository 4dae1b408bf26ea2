package status

import (
	"testing"
	"time"
)

// phase is a time in which a route has one reason, or none.
type phase struct {
	reason  Code
	seconds int
	age     time.Duration // of the condition at the start of the phase
	partial bool
}

// firstError evaluates a route every second, and returns the second of its first error, or -1.
func firstError(phases []phase) int {
	var trouble Trouble
	start := time.Unix(1_800_000_000, 0)
	second := 0
	for _, p := range phases {
		since := start.Add(time.Duration(second)*time.Second - p.age)
		for range p.seconds {
			now := start.Add(time.Duration(second) * time.Second)
			facts := &Facts{Process: Observed(now), CompleteAt: now, Trouble: trouble}
			if p.reason != "" {
				facts.Process = Observed(now, p.reason.OfRoute("").From(since))
			}
			if p.partial {
				facts.CompleteAt = since.Add(-time.Second)
			}
			result := Evaluate(facts, now)
			trouble = result.Trouble
			for _, c := range result.Route.Conditions {
				if c.Severity == Error && c.Code != SourceUnreachable {
					return second
				}
			}
			second++
		}
	}
	return -1
}

func TestGracePeriod(t *testing.T) {
	t.Parallel()
	lost := phase{reason: TargetBrokerUnreachable, seconds: 25, age: 5 * time.Second}
	lasting := phase{reason: StateUnavailable, seconds: 100}
	for name, test := range map[string]struct {
		phases []phase
		want   int
	}{
		"one broker":                         {[]phase{lost, {seconds: 100}}, -1},
		"a rolling restart":                  {[]phase{lost, {seconds: 10}, lost, {seconds: 10}, lost}, -1},
		"a lasting fault":                    {[]phase{lasting}, 50},
		"reasons that alternate":             {[]phase{lost, {reason: TargetFailing, seconds: 10}, {seconds: 7}, lasting}, 45},
		"a missing leader":                   {[]phase{lost, {seconds: 20, partial: true}, lasting}, 45},
		"a cluster that partly returns":      {[]phase{{reason: SourceUnreachable, seconds: 60}, lost}, 60},
		"a fault from before the start":      {[]phase{{reason: TargetFailing, seconds: 1, age: time.Hour}}, 0},
		"a worker whose clock is wrong":      {[]phase{{seconds: 1}, {reason: TargetFailing, seconds: 30, age: time.Hour}}, -1},
		"an old warning with another cause":  {[]phase{{reason: GroupSyncFailed, seconds: 100}, lost}, -1},
		"an error that needs an operator":    {[]phase{{reason: StateWriteRejected, seconds: 1}}, 0},
		"a view that stays partial for long": {[]phase{lost, {seconds: 100, partial: true}, lost}, -1},
	} {
		if got := firstError(test.phases); got != test.want {
			t.Errorf("%s: the first error is in second %d, want %d", name, got, test.want)
		}
	}
}

func TestOnlyErrorsHaveAGracePeriod(t *testing.T) {
	t.Parallel()
	for _, entry := range Catalogue() {
		if entry.Grace && entry.Severity != Error {
			t.Errorf("%s has a grace period and the severity %s", entry.Code, entry.Severity)
		}
	}
}
