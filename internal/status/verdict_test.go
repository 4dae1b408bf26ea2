package status

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

var topics = []string{"audit", "orders"}

// goodFacts describes a correct, quiet route with two topics on two workers.
func goodFacts() *Facts {
	fresh := Observed(now.Add(10 * time.Second))
	f := &Facts{
		Process: fresh, Source: fresh, Target: fresh, Topics: fresh, Groups: fresh, Inventory: fresh,
		Comparison: Comparison{Differences: fresh, Blockers: fresh}, CompleteAt: now,
		Reports: map[string]*Report{"a": {Observation: fresh}, "b": {Observation: fresh}},
	}
	for _, topic := range topics {
		for n, worker := range []string{"a", "b"} {
			p := UnknownPartition(route.Partition{Topic: topic, Partition: int32(n)})
			p.Worker, p.RecoveryPointSeconds = worker, 0
			f.Expected = append(f.Expected, Expected{Source: p.Source(), Worker: worker, Measured: new(p)})
			p.Copying, p.LagRecords = true, 0
			f.Reports[worker].Partitions = append(f.Reports[worker].Partitions, &p)
		}
	}
	return f
}

func (f *Facts) observations() map[string]*Observation {
	all := map[string]*Observation{
		"process": &f.Process, "source": &f.Source, "target": &f.Target, "topics": &f.Topics, "groups": &f.Groups, "inventory": &f.Inventory,
		"differences": &f.Comparison.Differences, "blockers": &f.Comparison.Blockers,
	}
	for id, r := range f.Reports {
		all["report "+id] = &r.Observation
	}
	return all
}

func pick[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }

func (f *Facts) pickObservation(r *rand.Rand) (string, *Observation) {
	all := f.observations()
	name := pick(r, slices.Sorted(maps.Keys(all)))
	return name, all[name]
}

// randomFacts adds a few problems to good facts. With many problems, every verdict would be the worst one.
func randomFacts(r *rand.Rand) *Facts {
	f := goodFacts()
	f.Reports["b"].ReceivedAt = now.Add(-time.Duration(r.IntN(600)) * time.Second)
	for range r.IntN(4) {
		code, since := pick(r, Catalogue()).Code, now.Add(-time.Duration(r.IntN(600))*time.Second)
		report := f.Reports[pick(r, slices.Sorted(maps.Keys(f.Reports)))]
		reported, expected := report.Partitions[r.IntN(len(topics))], &f.Expected[r.IntN(len(f.Expected))]
		_, o := f.pickObservation(r)
		if code == DiscoveryFailed || code == TopicsUnknown { // no other observation has these reasons
			o = &f.Topics
		}
		switch r.IntN(8) {
		case 0:
			o.Conditions = append(o.Conditions, code.OfRoute("").From(since))
		case 1:
			o.Conditions = append(o.Conditions, code.Of(ScopeTopic, pick(r, topics), ""))
		case 2:
			f.Source.Conditions = append(f.Source.Conditions, SourceUnreachable.OfRoute("").From(since))
		case 3:
			reported.Add(code, "")
			reported.Copying = r.IntN(2) == 0
		case 4:
			expected.Add(code, "")
		case 5:
			reported.LagRecords = r.Int64N(4) - 1
		case 6:
			expected.Measured = new(UnknownPartition(expected.Source))
			expected.Measured.LagRecords = r.Int64N(4) - 1
			expected.RecoveryPointSeconds = float64(r.IntN(4) - 1)
		case 7:
			weaken(r, f)
		}
	}
	return f
}

// weaken removes a fact or makes it older, and returns what it has done.
func weaken(r *rand.Rand, f *Facts) string {
	age, worker := time.Duration(r.IntN(900))*time.Second, pick(r, slices.Sorted(maps.Keys(f.Reports)))
	switch name, o := f.pickObservation(r); r.IntN(8) {
	case 0:
		*o = Observation{}
		return "remove " + name
	case 1, 2:
		if !o.ValidUntil.IsZero() {
			o.ValidUntil = o.ValidUntil.Add(-age)
		}
		return fmt.Sprint("age ", name, " by ", age)
	case 3:
		if !f.CompleteAt.IsZero() {
			f.CompleteAt = f.CompleteAt.Add(-age)
		}
		return fmt.Sprint("age the view by ", age)
	case 4:
		if r.IntN(2) == 0 {
			f.CompleteAt, f.Last = time.Time{}, nil
			return "remove the last complete verdict"
		}
		f.loseLeader(now.Add(-time.Nanosecond))
		return "remove the leader"
	case 5:
		p := &f.Expected[r.IntN(len(f.Expected))]
		p.Measured = nil
		p.RecoveryPointSeconds = -1
		return "remove the measurement of " + p.Source.String()
	case 6:
		p := f.Reports[worker].Partitions[r.IntN(len(topics))]
		if p.TargetLost() {
			return "nothing" // no other fact shows the loss, so the recovery point would be that of the checkpoint
		}
		*p = UnknownPartition(p.Source())
		return "remove the reported status of " + p.Source().String()
	default:
		f.Reports[worker].Observation = Observation{}
		return "remove the report of " + worker
	}
}

// loseLeader leaves only what process a knows if it got its last complete verdict at the given time.
func (f *Facts) loseLeader(at time.Time) {
	if !now.After(f.CompleteAt) {
		f.Last = &Evaluate(f, now).Route
		f.CompleteAt = at
	}
	f.Self = "a"
	f.Topics = Observation{}
	f.Groups = Observation{}
	f.Inventory = Observation{}
	f.Expected = slices.DeleteFunc(f.Expected, func(p Expected) bool { return p.Worker != "a" })
	delete(f.Reports, "b")
}

// shows reports whether an observation has a condition with a code.
func (f *Facts) shows(code Code) bool {
	for name, o := range f.observations() {
		if name != "blockers" && Has(o.Conditions, code) {
			return true
		}
	}
	return false
}

// badness lists every part of the verdict as a number. A higher number is worse.
func badness(s *Status) map[string]float64 {
	bad := func(good bool) float64 { return map[bool]float64{false: 1}[good] }
	r := &s.Route
	all := map[string]float64{
		"healthy": bad(r.Healthy), "caught up": bad(r.CaughtUp), "lag 0": bad(r.LagRecords == 0),
		"mirroring": bad(r.State == StateMirroring), "recovery point": r.RecoveryPointSeconds,
		"failover": map[Readiness]float64{"": 0, Ready: 0, ReadyWithLimits: 1, NotReady: 2}[r.Failover],
	}
	if r.RecoveryPointSeconds < 0 {
		all["recovery point"] = math.Inf(1)
	}
	for _, topic := range topics {
		_, blocked := s.Obstacle(topic)
		all["obstacle of "+topic] = bad(!blocked)
	}
	for i := range s.Partitions {
		p := s.Partitions[i]
		all["state of "+p.Source().String()] = bad(p.State == StateMirroring)
	}
	return all
}

func TestRemovingOrAgeingAFactNeverImprovesTheVerdict(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	worsened := map[string]bool{}
	seeds := uint64(20_000)
	if testing.Short() {
		seeds = 2000
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		f := randomFacts(r)
		before := Evaluate(f, now)
		for range 3 {
			hadFault := first(f.Comparison.Differences.Conditions, func(e *Entry) bool { return e.Severity != Info }) != nil
			lackedRecords := first(f.Comparison.Differences.Conditions, concernsRecords) != nil
			change, at := "let time pass", now.Add(time.Duration(r.IntN(60))*time.Second)
			if r.IntN(5) > 0 {
				change, at = weaken(r, f), now
			}
			after := Evaluate(f, at)
			was := badness(before)
			ended := Has(before.Route.Conditions, TargetDeletedRecords) && !Has(after.Route.Conditions, TargetDeletedRecords)
			if ended && !f.shows(TargetDeletedRecords) {
				delete(was, "recovery point") // no other fact shows the loss, so the recovery point is that of the checkpoint
			}
			if hadFault && len(f.Comparison.Differences.Conditions) == 0 { // a missing comparison limits only the readiness
				delete(was, "healthy")
				delete(was, "mirroring")
			}
			if lackedRecords && len(f.Comparison.Differences.Conditions) == 0 { // `causeway wait` warns instead
				maps.DeleteFunc(was, func(part string, _ float64) bool { return strings.HasPrefix(part, "obstacle") })
				delete(was, "caught up")
			}
			for part, is := range badness(after) {
				if is < was[part] {
					t.Fatalf("seed %d: %q improves %q:\nbefore: %v\nafter:  %v", seed, change, part, before.Route.Conditions, after.Route.Conditions)
				}
				worsened[part] = worsened[part] || is > was[part]
			}
			if at.Equal(now) {
				before = after
			}
		}
	}
	for part := range badness(Evaluate(goodFacts(), now)) {
		if !worsened[part] {
			t.Errorf("no change has made %q worse, so the generator does not test it", part)
		}
	}
}

func TestEvaluateDoesNotChangeItsFacts(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	for seed := range uint64(1000) {
		f, same := randomFacts(rand.New(rand.NewPCG(seed, 0))), randomFacts(rand.New(rand.NewPCG(seed, 0)))
		if first := Evaluate(f, now); !reflect.DeepEqual(f, same) || !reflect.DeepEqual(first, Evaluate(f, now)) {
			t.Fatalf("seed %d: the facts or the result have changed", seed)
		}
	}
}

func TestEveryBadVerdictHasAReasonAndARemedy(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	for seed := range uint64(5000) {
		r := Evaluate(randomFacts(rand.New(rand.NewPCG(seed, 0))), now).Route
		if !r.Healthy && (r.Summary == "" || r.Remedy == "" || r.State == StateMirroring) {
			t.Fatalf("seed %d: %+v", seed, r)
		}
	}
}

func TestACorrectRouteIsHealthyCaughtUpAndReady(t *testing.T) {
	t.Parallel()
	r := Evaluate(goodFacts(), now).Route
	if !r.Healthy || !r.CaughtUp || r.Failover != Ready || !r.FailoverPossible || r.Partial || len(r.Conditions) > 0 || r.RecoveryPointSeconds != 0 {
		t.Fatalf("%+v", r)
	}
}

func TestWithoutFactsNothingIsGoodOrZero(t *testing.T) {
	t.Parallel()
	r := Evaluate(&Facts{}, now).Route
	if r.Healthy || r.CaughtUp || r.Failover != NotReady || r.FailoverPossible || !r.Partial || r.LagRecords >= 0 || r.RecoveryPointSeconds >= 0 {
		t.Fatalf("%+v", r)
	}
}

func TestTheReasonNamesTheOutageAndNotItsConsequence(t *testing.T) {
	t.Parallel()
	f, since := goodFacts(), now.Add(-130*time.Second)
	f.Target.Conditions = []Condition{TargetUnreachable.OfRoute("connection refused").From(since)}
	f.loseLeader(since)
	f.Process.Conditions = []Condition{NoLeader.OfRoute(""), StateUnavailable.OfRoute("")}
	r := Evaluate(f, now).Route
	testkit.NewTranscript(t).Add("an outage of 130 s", r.Summary)
	if Has(r.Conditions, NoLeader) || !r.Partial || r.RecoveryPointSeconds != 130 || r.FailoverPossible {
		t.Fatalf("%+v", r)
	}
}

func TestAFailoverIsPossibleDuringALongSourceOutage(t *testing.T) {
	t.Parallel()
	f, since := goodFacts(), now.Add(-time.Hour)
	f.Source.Conditions = []Condition{SourceUnreachable.OfRoute("").From(since)}
	f.Topics, f.Groups, f.Inventory = Observed(since), Observed(since), Observed(since)
	if r := Evaluate(f, now).Route; r.Healthy || r.Failover != ReadyWithLimits || !r.FailoverPossible {
		t.Fatalf("with an inventory from before the outage: %+v", r)
	}
	f.Inventory = Observation{}
	if r := Evaluate(f, now).Route; r.Failover != NotReady || !r.FailoverPossible {
		t.Fatalf("without an inventory: %+v", r)
	}
}

func TestASourceOutageDoesNotMakeARouteWithoutTopicsReady(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Expected = nil
	f.Comparison.Blockers.Conditions = []Condition{NothingMirrored.OfRoute("")}
	if r := Evaluate(f, now).Route; r.Failover != NotReady || Has(r.Conditions, FailoverBlocked) {
		t.Errorf("before the outage: %+v", r)
	}
	f.Source.Conditions = []Condition{SourceUnreachable.OfRoute("").From(now)}
	if r := Evaluate(f, now).Route; r.Failover != NotReady || r.FailoverPossible || !Has(r.Conditions, FailoverBlocked) {
		t.Errorf("during the outage: %+v", r)
	}
}

func TestAHaltedPartitionBlocksOnlyItsTopic(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	p := f.Reports["a"].Partitions.Find(route.Partition{Topic: "orders"})
	p.Copying = false
	p.Add(RecordTooLarge, "")
	s := Evaluate(f, now)
	_, audit := s.Obstacle("audit")
	if c, _ := s.Obstacle("orders"); c.Code != RecordTooLarge || audit || s.Route.Healthy || s.Route.State != StateDegraded || s.Route.LagRecords >= 0 {
		t.Fatalf("%+v", s.Route)
	}
}

// Regression test: a route was shown as mirroring with lag 0 although its partitions were halted or unassigned. The
// checkpoint of such a partition may be for another target cluster, or for a deleted source topic.
func TestStateAndLagOfARouteFollowItsPartitions(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		codes         []Code // the conditions of the first partitions, which are not being copied
		measured, lag int64
		state         State
	}{
		"all are halted":        {slices.Repeat([]Code{ACLMissing}, 4), 0, -1, StateHalted},
		"all are unassigned":    {slices.Repeat([]Code{NoWorker}, 4), 0, -1, StateUnassigned},
		"halted and unassigned": {[]Code{ACLMissing, ACLMissing, NoWorker, NoWorker}, 0, -1, StateDegraded},
		"halted with lag":       {[]Code{ACLMissing}, 5, 5, StateDegraded},
		"starting":              {[]Code{PartitionNotStarted}, -1, -1, StateStarting},
		"paused without lag":    {[]Code{PartitionPaused}, 0, 0, StateDegraded},
		"paused with lag":       {[]Code{PartitionPaused}, 1, 1, StateDegraded},
	} {
		f := goodFacts()
		for i, code := range row.codes {
			f.Expected[i].Measured.LagRecords = row.measured
			p := f.Reports[f.Expected[i].Worker].Partitions.Find(f.Expected[i].Source)
			p.Copying = false
			p.Add(code, "")
		}
		if r := Evaluate(f, now).Route; r.Healthy || r.State != row.state || r.LagRecords != row.lag || r.CaughtUp != (row.lag == 0) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestTheLagOfARouteIsUnknownWhileItsTopicsAreNotListed(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Facts){
		"discovery fails": func(f *Facts) { f.Topics.Conditions = []Condition{DiscoveryFailed.OfRoute("")} },
		"no listing":      func(f *Facts) { f.Topics = Observation{} },
		"only the workers reach the source": func(f *Facts) {
			f.Source.Conditions = []Condition{SourceUnreachable.OfRoute("")}
			f.Topics.Conditions = []Condition{DiscoveryFailed.OfRoute("")}
		},
	} {
		f := goodFacts()
		change(f)
		got := Evaluate(f, now)
		if got.Route.LagRecords != -1 || got.Route.LagSeconds != -1 {
			t.Errorf("%s: the route has a lag of %d records and %v s", name, got.Route.LagRecords, got.Route.LagSeconds)
		}
		if lag := Sum(got.Partitions).LagRecords; lag != 0 {
			t.Errorf("%s: the known partitions have a lag of %d records", name, lag)
		}
	}
}

func TestTheRecoveryPointOfARouteIsTheWorstOne(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Expected[0].RecoveryPointSeconds, f.Expected[1].RecoveryPointSeconds = 9, 3
	if got := Evaluate(f, now).Route.RecoveryPointSeconds; got != 9 {
		t.Errorf("got %v", got)
	}
	f.Expected[2].RecoveryPointSeconds = -1
	if got := Evaluate(f, now).Route.RecoveryPointSeconds; got != -1 {
		t.Errorf("with an unknown value: got %v", got)
	}
}

func TestAnOutageDoesNotHideAnOlderProblem(t *testing.T) {
	t.Parallel()
	f, outage := goodFacts(), now.Add(-time.Minute)
	f.Source.Conditions = []Condition{SourceUnreachable.OfRoute("").From(outage)}
	f.Topics.Conditions = []Condition{DiscoveryFailed.OfRoute("").From(outage.Add(-time.Second))}
	if r := Evaluate(f, now).Route; Has(r.Conditions, DiscoveryFailed) || r.Failover != ReadyWithLimits {
		t.Errorf("discovery fails since the outage: %+v", r)
	}
	f.Topics.Conditions[0].Since = now.Add(-24 * time.Hour)
	if r := Evaluate(f, now).Route; !Has(r.Conditions, DiscoveryFailed) || r.Failover != NotReady {
		t.Errorf("discovery has failed for a day: %+v", r)
	}
}

// The failover command refuses while the leader reaches the source, so the status must not suggest it.
func TestTheOutageOfOneWorkerIsNotAnOutageOfTheRoute(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Reports["b"].Conditions = []Condition{SourceUnreachable.OfRoute("")}
	f.Reports["b"].Partitions[0].Add(SourceFailing, "")
	f.Groups.Conditions = []Condition{GroupSyncFailed.OfRoute("")}
	r := Evaluate(f, now).Route
	if r.Healthy || r.Unreachable != "" || !slices.Equal(r.Conditions[0].Workers, []string{"b"}) ||
		!Has(r.Conditions, GroupSyncFailed) || Has(r.Conditions, SourceFailing) {
		t.Errorf("one worker: %+v", r)
	}
	f.Source.Conditions = []Condition{SourceUnreachable.OfRoute("")}
	if r = Evaluate(f, now).Route; r.Unreachable != "source" || len(r.Conditions) != 1 || len(r.Conditions[0].Workers) > 0 {
		t.Errorf("the leader too: %+v", r)
	}
}

func TestTheOutageOfTheLeaderIsNotAnOutageOfTheRouteWhileAWorkerReachesTheSource(t *testing.T) {
	t.Parallel()
	since := now.Add(-time.Minute)
	outage := []Condition{SourceUnreachable.OfRoute("").From(since)}
	for name, row := range map[string]struct {
		change    func(b *Report)
		reachedBy string
	}{
		"b reaches the source":        {func(*Report) {}, "b"},
		"b has the outage too":        {func(b *Report) { b.Conditions = outage }, ""},
		"b is starting":               {func(b *Report) { b.Conditions = []Condition{SourceUnknown.OfRoute("")} }, ""},
		"b may not have noticed yet":  {func(b *Report) { b.ReceivedAt = since.Add(7 * time.Second) }, ""},
		"b has stopped responding":    {func(b *Report) { b.ValidUntil = now.Add(-time.Second) }, ""},
		"b has never sent its report": {func(b *Report) { b.ReceivedAt = time.Time{} }, ""},
	} {
		f := goodFacts()
		f.Self, f.Source.Conditions, f.Reports["a"].Conditions = "a", outage, outage
		f.Groups.Conditions = []Condition{GroupSyncFailed.OfRoute("")}
		f.Reports["a"].ReceivedAt, f.Reports["b"].ReceivedAt = now, now
		row.change(f.Reports["b"])
		s, limited := Evaluate(f, now), row.reachedBy != ""
		c, _ := Find(s.Route.Conditions, SourceUnreachable)
		if s.SourceReachedBy != row.reachedBy || s.Route.Healthy || limited != (s.Route.Unreachable == "") ||
			limited != slices.Equal(c.Workers, []string{"a"}) || limited != Has(s.Route.Conditions, GroupSyncFailed) {
			t.Errorf("%s: %+v", name, s.Route)
		}
	}
}

func TestARetiredRouteHasNoLagAndNeedsNoSource(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Process.Conditions, f.Source.Conditions = []Condition{Retired.OfRoute("")}, []Condition{SourceUnreachable.OfRoute("")}
	for i := range f.Expected {
		f.Expected[i] = Expected{Source: f.Expected[i].Source, RecoveryPointSeconds: -1}
		f.Expected[i].Add(Retired, "")
	}
	r := Evaluate(f, now).Route
	if !r.Healthy || !r.Promoted || r.CaughtUp || r.LagRecords >= 0 || r.LagSeconds >= 0 || r.RecoveryPointSeconds >= 0 {
		t.Errorf("with a leader: %+v", r)
	}
	f.loseLeader(now.Add(-time.Second))
	f.Process.Conditions = []Condition{NoLeader.OfRoute("")}
	if r = Evaluate(f, now).Route; r.Healthy || !r.Promoted || Has(r.Conditions, SourceUnreachable) {
		t.Errorf("during an election: %+v", r)
	}
}

func TestRecoveryPointIsUnknownWhileTheTargetLacksAcknowledgedRecords(t *testing.T) {
	t.Parallel()
	for _, code := range []Code{TargetMayLackRecords, TargetLostRecords} {
		f := goodFacts()
		f.Reports["a"].Partitions[0].Add(code, "")
		s := Evaluate(f, now)
		if s.Route.RecoveryPointSeconds != -1 || s.Partitions[0].RecoveryPointSeconds != -1 || s.Partitions[1].RecoveryPointSeconds != 0 ||
			s.Route.LagRecords != -1 {
			t.Errorf("%s: %+v", code, s.Route.Totals)
		}
	}
}

func TestRecoveryPointOfATopicIsUnknownWhileTheTargetHasDeletedItsRecords(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Process.Conditions = []Condition{TargetDeletedRecords.Of(ScopeTopic, "orders", "")}
	s := Evaluate(f, now)
	if s.Route.RecoveryPointSeconds != -1 || s.Route.CaughtUp {
		t.Errorf("route: %+v", s.Route)
	}
	for topic, want := range map[string]float64{"orders": -1, "audit": 0} {
		if got := Sum(s.Of(topic)).RecoveryPointSeconds; got != want {
			t.Errorf("%s has the recovery point %v, want %v", topic, got, want)
		}
	}
}

func TestASourceThatIsPartlyDownLeavesTheStandbyReadyForAFailover(t *testing.T) {
	t.Parallel()
	since := now.Add(-time.Hour)
	var faults []Code
	for _, entry := range Catalogue() {
		if !entry.Code.DegradesSource() {
			continue
		}
		faults = append(faults, entry.Code)
		f := goodFacts()
		f.Inventory.Conditions = []Condition{entry.Code.OfRoute("").From(since)}
		f.Inventory.ValidUntil = since
		f.Comparison.Differences = Observed(since)
		if r := Evaluate(f, now).Route; r.Healthy || r.Failover != ReadyWithLimits || !r.FailoverPossible {
			t.Errorf("%s: %+v", entry.Code, r)
		}
	}
	if want := []Code{SourcePartitionOffline, SourceBelowMinISR, SourceBrokerUnreachable, SourceFailing}; !slices.Equal(faults, want) {
		t.Errorf("the faults of the source are %v, want %v", faults, want)
	}

	f := goodFacts()
	f.Inventory.Conditions = []Condition{TargetBelowMinISR.OfRoute("").From(since)}
	if r := Evaluate(f, now).Route; r.Failover != NotReady {
		t.Errorf("with a standby that rejects writes: %+v", r)
	}
}

// A KRaft cluster without a quorum keeps its metadata, so only the workers notice the lost brokers.
func TestALostSourceBrokerExplainsTheFaultsOfItsCoordinators(t *testing.T) {
	t.Parallel()
	f, since := goodFacts(), now.Add(-time.Hour)
	f.Reports["b"].Conditions = []Condition{SourceBrokerUnreachable.OfRoute("").From(since)}
	f.Groups.Conditions = []Condition{GroupSyncFailed.OfRoute("").From(since)}
	f.Reports["a"].Partitions[0].Add(TransactionStalled, "")
	f.Inventory.ValidUntil = since
	if r := Evaluate(f, now).Route; r.Failover != ReadyWithLimits {
		t.Fatalf("%+v", r)
	}
}

func TestASourceBelowMinISRExplainsAStalledTransaction(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Inventory.Conditions = []Condition{SourceBelowMinISR.OfRoute("").From(now.Add(-time.Hour)).For(topics...)}
	f.Reports["a"].Partitions[0].Add(TransactionStalled, "")
	if r := Evaluate(f, now).Route; len(r.Conditions) != 1 || r.Conditions[0].Code != SourceBelowMinISR || r.CaughtUp {
		t.Fatalf("%+v", r)
	}
}

func TestNoFailoverIsAdvisedWithoutTheState(t *testing.T) {
	t.Parallel()
	f := goodFacts()
	f.Source.Conditions = []Condition{SourceUnreachable.OfRoute("")}
	require.Contains(t, Evaluate(f, now).Route.Remedy, "causeway failover")

	f.Process.Conditions = []Condition{StateUnavailable.OfRoute("")}
	verdict := Evaluate(f, now).Route
	require.False(t, verdict.FailoverPossible)
	require.NotEmpty(t, verdict.Remedy)
	for _, c := range verdict.Conditions {
		require.NotContains(t, c.Remedy, "causeway failover", c.Code)
	}
}
