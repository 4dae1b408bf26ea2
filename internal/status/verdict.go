package status

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/cmdline"
)

// State is one word for the status of a route or a partition. It follows from the most important condition.
type State string

// The states.
const (
	StateStarting   State = "starting"
	StateMirroring  State = "mirroring" // a route has this state only if it is healthy
	StatePadding    State = "padding"
	StatePaused     State = "paused"
	StateSuspended  State = "suspended"
	StateDegraded   State = "degraded"
	StateHalted     State = "halted"
	StateUnassigned State = "unassigned"
	StateDraining   State = "draining"
	StateStopped    State = "stopped"
	StatePromoted   State = "promoted"
	StateRetired    State = "retired"
	StateFailed     State = "failed"
)

// Status is the result of Evaluate. It must not be changed.
type Status struct {
	Route      Route
	Partitions Partitions
	Origins    map[string]string // see Facts
	// SourceReachedBy names a worker that reaches the source during an outage that this process sees. It is empty otherwise.
	SourceReachedBy string
	// SourceRejection is the error with which the source has rejected the latest probes of this process, or "".
	SourceRejection string
	// Limits has the conditions that limit the readiness, and the items of the inventory that refuse a promote, one for each
	// subject. It omits the findings of Facts.Comparison, because a cutover runs those rules itself.
	Limits []Condition
	// Trouble is Facts.Trouble for the next evaluation.
	Trouble Trouble

	// dataPath has the conditions that may keep the route or a topic from being caught up, apart from those of partitions.
	dataPath []Condition
	proofs
	// clusters has the names of the clusters, for the texts of an obstacle.
	clusters cmdline.Scope
}

// Route is the verdict on a route, with its totals.
type Route struct {
	Name string `json:"name"` // set by the API

	// Healthy is true if everything was checked recently, and no condition is a warning or an error. Lag is not a problem
	// by itself.
	Healthy bool `json:"healthy"`
	// CaughtUp is true if the lag is 0, and nothing suggests that the target lacks records.
	CaughtUp bool `json:"caught_up"`
	// Failover is empty if the route has ended on purpose, so that it has nothing to fail over. It covers only the standby
	// topics.
	Failover Readiness `json:"failover"`
	// FailoverPossible is true if the failover command would succeed if the source were lost now, whatever it would leave
	// behind. Otherwise FailoverBlockers has the sorted codes because of which it would be refused, or would wait.
	FailoverPossible bool   `json:"failover_possible"`
	FailoverBlockers []Code `json:"failover_blockers"`
	// Partial is true if the status covers only the partitions of the process that has computed it.
	Partial bool `json:"partial"`
	// Promoted is true if all topics are promoted. The route then copies nothing, so it has no recovery point.
	Promoted bool `json:"promoted,omitempty"`

	State State `json:"state"`
	// Summary, Reason and Remedy describe the condition that has set the state. Reason adds the details to Summary.
	Summary string `json:"summary"`
	Reason  string `json:"reason"`
	Remedy  string `json:"remedy"`
	// Conditions is sorted by importance. It omits the conditions that are only consequences of another one.
	Conditions []Condition `json:"conditions"`

	Warnings    []string `json:"warnings"`              // the other warnings and errors, one line each
	Paused      bool     `json:"paused,omitempty"`      // an operator has paused the route; State may name a problem instead
	Unreachable string   `json:"unreachable,omitempty"` // "source" or "target", unless only some processes cannot reach it

	Topics int `json:"topics"` // the number of source topics
	// Groups is the result of the latest round of group sync for the standby topics. It is nil if that is unknown.
	Groups *GroupTotals `json:"groups,omitempty"`
	// NotCovered names the kinds of records that the recovery point does not cover, such as "accepted gaps".
	NotCovered []string `json:"not_covered,omitempty"`
	// Behind has the topics that hold back the recovery point, if there are any.
	Behind *Behind `json:"behind,omitempty"`

	Totals
}

// Evaluate derives the status of a route from the facts. It does not change them.
func Evaluate(facts *Facts, now time.Time) *Status {
	reachedBy := facts.sourceReachedBy(now)
	dataPath, sync, sourceReadAt := facts.conditions(now, reachedBy != "")
	result := &Status{Origins: facts.Origins, SourceReachedBy: reachedBy, dataPath: dataPath}
	if rejection, found := Find(dataPath, SourceAuthenticationFailed); found {
		result.SourceRejection = rejection.Message
	}
	result.clusters = cmdline.Scope{Source: facts.SourceName, Target: facts.TargetName}
	all := slices.Concat(dataPath, sync)
	ofWorker := make(map[string][]Condition, len(facts.Reports))
	ofRoute := ofWholeRoute(dataPath)
	for _, id := range slices.Sorted(maps.Keys(facts.Reports)) {
		reported := facts.workerConditions(id, now)
		ofWorker[id] = withoutSubjects(reported)
		for _, c := range withoutConsequences(reported, ofWorker[id]) {
			if c.Scope != ScopeRoute {
				result.dataPath = append(result.dataPath, c)
			} else if Has(ofRoute, c.Code) {
				continue // the condition is not limited to this worker
			}
			all = append(all, c)
		}
	}
	result.setPartitions(facts, ofWorker, now)
	for _, p := range result.Partitions {
		all = append(all, withoutConsequences(p.Conditions, ofWorker[p.Worker])...)
	}
	if len(facts.Expected) == 0 && !Has(all, RebuildIncomplete) { // a rebuild stops its topics for a while
		all = append(all, NothingMirrored.OfRoute(""))
	}
	all = slices.DeleteFunc(all, func(c Condition) bool { return Ignored(facts.Ignore, c) })
	assessed := facts.assessed(all)
	if !assessed {
		all = slices.DeleteFunc(all, concernsOnlyFailover)
	}
	result.Limits = slices.DeleteFunc(withoutConsequences(facts.ofStandbys(all), possibleCauses(all)), func(c Condition) bool {
		return c.Code.Entry().Failover == "" && !c.Code.isItemThatRefusesPromote()
	})
	if assessed && !slices.ContainsFunc(dataPath, promotesRoute) {
		all = result.addComparison(facts, all, sourceReadAt, now)
	}
	all = append(all, facts.copyOnlyConditions()...)

	r := &result.Route
	commands := cmdline.Scope{Route: facts.RouteName, Source: facts.SourceName, Target: facts.TargetName}
	causes := withoutConsequences(all, possibleCauses(all))
	r.Conditions = Group(causes, commands, now)
	withdrawFailoverAdvice(r.Conditions, commands)
	facts.clearUnassessed(r.Conditions, causes, assessed)
	r.Totals = Sum(result.Partitions)
	if Has(all, DiscoveryFailed) || Has(all, TopicsUnknown) { // the sum omits the topics and partitions that are new
		r.clearLag()
	}
	r.Topics = result.Partitions.topicCount()
	r.Groups = facts.GroupTotals
	r.NotCovered = facts.notCovered(result.Partitions)
	result.setVerdict()
	result.Trouble = facts.Trouble.After(r, now)
	result.Trouble.applyGrace(r.Conditions, now)
	if now.After(facts.CompleteAt) {
		r.LagRecords = -1
		r.LagSeconds = -1
		r.RecoveryPointSeconds = facts.partialRecoveryPoint(result, now)
	}
	result.clearRecoveryPoints(all)
	result.setRecoveryPoint(facts, all)
	r.Behind = result.furthestBehind(now)
	_, blocked := result.Obstacle("")
	r.CaughtUp = !blocked && r.LagRecords == 0
	r.FailoverBlockers = facts.Comparison.blockers(ofRoute, result.Limits, now)
	if !assessed {
		r.Failover = result.readinessWithoutStandby()
		r.FailoverBlockers = []Code{CopyOnly}
	}
	r.FailoverPossible = len(r.FailoverBlockers) == 0
	return result
}

// setPartitions sets the status of each expected partition. ofWorker has the conditions of the workers.
func (s *Status) setPartitions(facts *Facts, ofWorker map[string][]Condition, now time.Time) {
	reports := Cursor{}
	for id, report := range facts.Reports {
		reports.Add(id, report.Partitions)
	}

	s.Partitions = make(Partitions, len(facts.Expected))
	s.completeUntil = make([]time.Time, len(facts.Expected))
	for i := range facts.Expected {
		expected := &facts.Expected[i]
		reported := reports.Find(expected.Worker, expected.Source)
		p := facts.partition(expected, reported, now)
		p.derive(ofWorker[p.Worker])
		s.Partitions[i] = p.sharedWith(reported)
		s.completeUntil[i] = expected.CompleteUntil
	}
}

// clearRecoveryPoints makes the recovery point unknown for the topics whose records the target has deleted, and for their
// route. The oldest missing record is then not the first one of the lag.
func (s *Status) clearRecoveryPoints(conditions []Condition) {
	for _, c := range conditions {
		if c.Code != TargetDeletedRecords {
			continue
		}
		s.Route.RecoveryPointSeconds = -1
		for _, topic := range c.SourceTopics() {
			parts := s.Of(topic)
			for i := range parts {
				parts[i] = new(*parts[i]) // the report may share it
				parts[i].RecoveryPointSeconds = -1
			}
		}
	}
}

// addComparison returns the conditions of the other components together with those of Facts.Comparison.
func (s *Status) addComparison(facts *Facts, reported []Condition, sourceReadAt, now time.Time) []Condition {
	differences := slices.DeleteFunc(facts.Comparison.differences(reported, sourceReadAt, now), func(c Condition) bool {
		return Ignored(facts.Ignore, c)
	})
	if unknown, found := Find(differences, ClustersNotCompared); found {
		s.Limits = append(s.Limits, unknown)
	}
	for _, c := range differences {
		if c.Code.Entry().Records {
			s.dataPath = append(s.dataPath, c)
		}
	}
	all := slices.Concat(reported, differences)
	return append(all, facts.Comparison.unreported(facts.ofStandbys(all))...)
}

// outageNoticedWithin is the time after which every worker has noticed an outage of a whole cluster. A worker probes the
// cluster every 2 seconds, and reports an outage after 5 seconds without a response.
const outageNoticedWithin = 10 * time.Second

// sourceReachedBy returns Status.SourceReachedBy. An earlier report or an expired one proves nothing, and would block the
// failover after a real outage.
func (f *Facts) sourceReachedBy(now time.Time) string {
	i := slices.IndexFunc(f.Source.Conditions, func(c Condition) bool { return c.Code.CutsOffSource() })
	if i < 0 {
		return ""
	}
	outage := &f.Source.Conditions[i]

	// If this process gets no response, a worker whose login is rejected still shows that the source is alive.
	noBetter := func(c Code) bool { return c == outage.Code || c == SourceUnreachable || c == SourceUnknown }
	for _, id := range slices.Sorted(maps.Keys(f.Reports)) {
		r := f.Reports[id]
		recent := !now.After(r.ValidUntil) && r.ReceivedAt.After(outage.Since.Add(outageNoticedWithin))
		if id != f.Self && recent && !HasAny(r.Conditions, noBetter) {
			return id
		}
	}
	return ""
}

// SourceIsAlive reports whether the source is known to respond although this process cannot read it.
func (s *Status) SourceIsAlive() bool { return s.SourceReachedBy != "" || s.SourceRejection != "" }

// workerConditions returns the conditions of a worker's report. Those of the route are limited to that worker, unless the
// process sees no other worker than its own.
func (f *Facts) workerConditions(id string, now time.Time) (conditions []Condition) {
	idle := !slices.ContainsFunc(f.Expected, func(p Expected) bool { return p.Worker == id })
	for _, c := range f.Reports[id].Current(now, WorkerUnresponsive) {
		if state := c.Code.Entry().State; idle && id != f.Self && (state == StateStarting || state == StateDraining) {
			continue // a worker that joins or leaves without partitions has no effect on the route
		}
		if c.Scope == ScopeRoute && (id != f.Self || len(f.Reports) > 1) {
			c.Workers = []string{id}
		}
		conditions = append(conditions, c)
	}
	return conditions
}

// OfWorker returns the status of the partitions of one worker, for a process that cannot see the rest of the route. The
// report must be new.
func OfWorker(routeName, id string, report *Report, now time.Time) *Status {
	good := Observed(now) // the report has the conditions of the clusters, and the rest is for the leader to check
	report.ValidUntil = now
	return Evaluate(&Facts{
		RouteName:  routeName,
		Process:    Observed(now, WorkerView.OfRoute("")),
		Source:     good,
		Target:     good,
		Topics:     good,
		Groups:     good,
		Inventory:  good,
		Self:       id,
		Expected:   report.Expected(id),
		CompleteAt: now,
		Reports:    map[string]*Report{id: report},
	}, now)
}

// OfStopped returns the status of a route about which nothing is known but why it does not run.
func OfStopped(routeName string, cause Condition, now time.Time) *Status {
	return Evaluate(&Facts{RouteName: routeName, Process: Observed(now, cause), CompleteAt: now}, now)
}

// conditions returns the conditions of all observations other than the reports. Those of the sync features and of the
// inventory are separate, because they have no effect on whether the route has caught up. With sourceIsUp, an outage
// of the source is limited to this process. sourceReadAt is the start of an outage or a fault of the source, or else now.
func (f *Facts) conditions(now time.Time, sourceIsUp bool) (dataPath, sync []Condition, sourceReadAt time.Time) {
	dataPath = slices.Concat(f.Process.Current(now, RouteStarting), f.Target.Current(now, TargetUnknown))
	if now.After(f.CompleteAt) {
		dataPath = append(dataPath, PartialView.OfRoute("").From(f.CompleteAt))
		if f.Last != nil { // only the leader reads the promotions
			dataPath = append(dataPath, slices.DeleteFunc(slices.Clone(f.Last.Conditions), func(c Condition) bool { return !promotesRoute(c) })...)
		}
	}
	if slices.ContainsFunc(dataPath, promotesRoute) {
		return dataPath, nil, now // the old source may be gone for good
	}
	// Nothing can be read from an unreachable source. What was current when the outage began is the best evidence that a
	// failover can have, so it does not expire during the outage.
	source := slices.Clone(f.Source.Current(now, SourceUnknown))
	sourceReadAt = now
	for i := range source {
		if c := &source[i]; c.Code.CutsOffSource() && sourceIsUp {
			c.Workers = []string{f.Self}
		} else if c.Code.CutsOffSource() && !c.Since.IsZero() && c.Since.Before(sourceReadAt) {
			sourceReadAt = c.Since
		}
	}
	dataPath = slices.Concat(dataPath, source, f.Topics.Current(sourceReadAt, TopicsUnknown))

	// The other checks need every leader and coordinator, so they also fail while the source is only partly down.
	sourceReadAt = f.beforeSourceFaults(sourceReadAt)
	sync = slices.Concat(f.Groups.Current(sourceReadAt, InventoryUnknown), f.Inventory.Current(sourceReadAt, InventoryUnknown))
	if f.Schemas != nil {
		sync = append(sync, f.Schemas.Current(sourceReadAt, SchemasNotCompared)...)
	}
	return dataPath, sync, sourceReadAt
}

// beforeSourceFaults returns the earliest time at which a current fault of a responding source may have begun, if that is
// before at. Otherwise it returns at.
func (f *Facts) beforeSourceFaults(at time.Time) time.Time {
	conditions := slices.Clip(f.Inventory.Conditions)
	for _, report := range f.Reports {
		conditions = append(conditions, report.Conditions...)
	}
	for i := range conditions {
		if fault := &conditions[i]; fault.Code.DegradesSource() && !fault.Since.IsZero() {
			at = Earliest(at, fault.Since.Add(-detectionDelay))
		}
	}
	return at
}

// promotesRoute reports whether a condition states that all topics of the route are promoted.
func promotesRoute(c Condition) bool { return c.Scope == ScopeRoute && isPromotion(c.Code) }

func isPromotion(c Code) bool {
	return c == FailedOver || c == Promoted || c == FailedBack || c == Retired
}

// partialRecoveryPoint returns the recovery point of a partial view. The partitions of other processes may have copied
// nothing since the last complete verdict.
func (f *Facts) partialRecoveryPoint(s *Status, now time.Time) float64 {
	if f.Last == nil || f.Last.RecoveryPointSeconds < 0 || len(s.Partitions) > 0 && s.Route.RecoveryPointSeconds < 0 {
		return -1
	}
	return max(s.Route.RecoveryPointSeconds, f.Last.RecoveryPointSeconds+now.Sub(f.CompleteAt).Seconds())
}

// partition combines what the controller knows about a partition with the report of its owner. reported may be nil.
func (f *Facts) partition(expected *Expected, reported *Partition, now time.Time) (partition Partition) {
	report := f.Reports[expected.Worker]
	current := report != nil && !now.After(report.ValidUntil)
	if reported != nil && current {
		partition = *reported
		partition.Worker = expected.Worker
		partition.TargetTopic = cmp.Or(partition.TargetTopic, expected.TargetTopic)
		partition.RecoveryPointSeconds = expected.RecoveryPointSeconds
		partition.Conditions = slices.Clone(partition.Conditions)
	} else {
		partition = expected.Unreported()
		if reported != nil && reported.TargetLost() { // the controller measures from the checkpoint, which does not show the loss
			partition.RecoveryPointSeconds = -1
		}
		reported = nil
	}
	explained := partition.Troubled() // by the report, or without a report by the controller
	partition.Copying = reported != nil && reported.Copying
	for _, c := range expected.Conditions {
		partition.promoted = partition.promoted || isPromotion(c.Code)
		if !Has(partition.Conditions, c.Code) {
			partition.Conditions = append(partition.Conditions, c)
		}
	}
	if !partition.Copying {
		partition.raiseLag(expected.Unreported())
	}
	switch {
	case !current && partition.Worker != "":
		partition.Add(PartitionUnknown, "worker "+partition.Worker+" has not reported it")
	case !partition.Copying && !explained:
		partition.Add(PartitionNotStarted, "")
	}
	return partition
}

// raiseLag applies the controller's measurement to a partition that is not being fetched. Such a partition has an old log
// end offset, so its lag may be too low. Only the measurement can show that the lag is 0.
func (p *Partition) raiseLag(measured Partition) {
	if measured.LagRecords <= p.LagRecords && p.LagRecords != 0 {
		return
	}
	p.SourceEnd = measured.SourceEnd
	p.SourceLastStable = measured.SourceLastStable
	p.Committed = measured.Committed
	p.LagRecords = measured.LagRecords
	p.LagBytes = measured.LagBytes
	p.LagSeconds = measured.LagSeconds
	p.HeldBackRecords = measured.HeldBackRecords
}

// Derived returns the partitions with the fields that Evaluate would set, for a worker that looks at its own report.
func (r *Report) Derived() Partitions {
	ofWorker := withoutSubjects(r.Conditions)
	derived := make(Partitions, len(r.Partitions))
	for i, reported := range r.Partitions {
		p := *reported
		if !p.Copying && !p.Troubled() {
			p.Conditions = slices.Clone(p.Conditions)
			p.Add(PartitionNotStarted, "")
		}
		p.derive(ofWorker)
		derived[i] = p.sharedWith(reported)
	}
	return derived
}

// derive sets the fields that follow from the conditions of a partition and of its worker.
func (p *Partition) derive(ofWorker []Condition) {
	p.State = StateMirroring
	p.Reason = ""
	p.Risk = ""
	p.Throttled = ""
	outage := first(ofWorker, concernsRecords)
	own := first(p.Conditions, changesState)
	shown := cmp.Or(own, outage, first(p.Conditions, func(*Entry) bool { return true }))
	if own != nil && outage != nil && outage.explains(own) {
		shown = outage
	}
	if shown != nil {
		e := shown.Code.Entry()
		p.State = cmp.Or(e.State, StateMirroring)
		p.Reason = cmp.Or(shown.Message, e.Summary)
	}
	risk := first(p.Conditions, concernsRecords)
	if risk != nil && p.Copying {
		p.Risk = risk.String()
	}
	if c, found := Find(p.Conditions, Throttled); found {
		p.Throttled = c.Message
	}
	// During an outage, the offsets are old. The checkpoint of a partition that is not being copied may belong to another
	// target or to a deleted topic, so it does not prove that the lag is 0.
	if outage != nil || risk != nil && !p.Copying && p.LagRecords == 0 {
		p.LagRecords = -1
		p.LagBytes = -1
	}
	if p.TargetLost() {
		p.LagRecords = -1
		p.LagBytes = -1
		p.RecoveryPointSeconds = -1
	}
	if p.LagRecords < 0 && p.LagSeconds == 0 { // a time above 0 was measured, even if the lag in records is unknown
		p.LagSeconds = -1
	}
	p.obstacle = cmp.Or(risk, outage)
}

func changesState(e *Entry) bool    { return e.State != "" }
func concernsRecords(e *Entry) bool { return e.Records }

// first returns the most important condition whose entry matches, or nil.
func first(conditions []Condition, matches func(*Entry) bool) (found *Condition) {
	for i := range conditions {
		if e := conditions[i].Code.Entry(); matches(e) && (found == nil || e.rank < found.Code.Entry().rank) {
			found = &conditions[i]
		}
	}
	return found
}

// withoutSubjects returns the conditions whose scope is the route.
func withoutSubjects(conditions []Condition) []Condition {
	var ofRoute []Condition
	for i := range conditions {
		if conditions[i].Scope == ScopeRoute {
			ofRoute = append(ofRoute, conditions[i])
		}
	}
	return ofRoute
}

// ofWholeRoute returns the conditions that are limited neither to subjects nor to workers.
func ofWholeRoute(conditions []Condition) []Condition {
	return slices.DeleteFunc(withoutSubjects(conditions), func(c Condition) bool { return len(c.Workers) > 0 })
}

// possibleCauses is like ofWholeRoute, but keeps the faults of the source that only some workers have reported. A worker
// notices only the brokers that lead its own partitions.
func possibleCauses(conditions []Condition) []Condition {
	return slices.DeleteFunc(withoutSubjects(conditions), func(c Condition) bool {
		return len(c.Workers) > 0 && !c.Code.DegradesSource()
	})
}

// withoutConsequences returns the conditions that none of the causes explains.
func withoutConsequences(conditions, causes []Condition) []Condition {
	return slices.DeleteFunc(slices.Clone(conditions), func(c Condition) bool {
		return slices.ContainsFunc(causes, func(cause Condition) bool { return cause.explains(&c) })
	})
}

// detectionDelay is how much later than its consequences an outage may be noticed.
const detectionDelay = 30 * time.Second

// explains reports whether another condition is only a consequence of c. An error does not explain an older problem.
// Otherwise an outage of the source would improve the readiness of a route whose discovery has failed for a day.
func (c *Condition) explains(other *Condition) bool {
	e := c.Code.Entry()
	older := e.Severity == Error && !other.Since.IsZero() && other.Since.Before(c.Since.Add(-detectionDelay))
	return !older && slices.Contains(e.Explains, other.Code) && (c.Code != other.Code || other.Scope != ScopeRoute)
}

// setVerdict sets the verdict from the route's conditions.
func (s *Status) setVerdict() {
	verdict := &s.Route
	verdict.Healthy = true
	verdict.Failover = Ready
	verdict.State = StateMirroring
	verdict.Warnings = []string{}
	for i := range verdict.Conditions {
		c := &verdict.Conditions[i]
		if c.Failover != "" && verdict.Failover != NotReady {
			verdict.Failover = c.Failover
		}
		switch {
		case c.Severity == Info:
		case verdict.Healthy:
			verdict.Healthy = false
			s.setHeadline(c)
		default:
			verdict.Warnings = append(verdict.Warnings, c.String())
		}
	}
	whole := ofWholeRoute(verdict.Conditions)
	if i := slices.IndexFunc(whole, promotesRoute); i >= 0 {
		verdict.Promoted = true
		if whole[i].Code == Promoted { // the route has no standby
			verdict.Failover = NotReady
		}
		if verdict.Healthy { // the route has ended on purpose
			verdict.Failover = ""
			s.setHeadline(&whole[i])
		}
	}
	verdict.Partial = Has(verdict.Conditions, PartialView) || Has(verdict.Conditions, WorkerView)
	verdict.Paused = Has(verdict.Conditions, RoutePaused)
	if Has(whole, SourceUnreachable) {
		verdict.Unreachable = "source"
	} else if Has(whole, TargetUnreachable) {
		verdict.Unreachable = "target"
	}
}

// CutOffFrom is like Route.Unreachable, but it also names a cluster with which no process can authenticate.
func (r *Route) CutOffFrom() string {
	whole := ofWholeRoute(r.Conditions)
	switch {
	case HasAny(whole, Code.CutsOffSource):
		return "source"
	case r.Unreachable == "" && HasAny(whole, Code.CutsOffTarget):
		return "target"
	}
	return r.Unreachable
}

// setHeadline makes a condition the headline. A condition of some partitions or of some workers only degrades the route.
func (s *Status) setHeadline(c *Condition) {
	r := &s.Route
	r.State = c.Code.Entry().State
	r.Summary = c.Summary
	r.Reason = c.String()
	r.Remedy = c.Remedy
	whole := c.Scope == ScopeRoute && Has(s.dataPath, c.Code) || r.Partitions[r.State] == len(s.Partitions)
	if r.State == "" || !whole && r.State != StateStarting {
		r.State = StateDegraded
	}
}

// Problems returns one line for each warning and error of the route.
func (r *Route) Problems() []string {
	if r.Healthy {
		return nil
	}
	return append([]string{r.Reason}, r.Warnings...)
}

// Obstacle returns the most important reason why a topic ("" means all topics) must not be reported as caught up,
// whatever its offsets show. For example, a partition whose source log was truncated has no lag, but it is halted.
func (s *Status) Obstacle(topic string) (obstacle Condition, found bool) {
	var relevant []Condition
	for _, c := range s.dataPath {
		namesTopics := c.Scope == ScopeTopic || c.Scope == ScopePartition
		if topic == "" || !namesTopics || slices.Contains(c.SourceTopics(), topic) {
			relevant = append(relevant, c)
		}
	}
	parts := s.Of(topic)
	if len(parts) == 0 {
		relevant = append(relevant, NothingMirrored.OfRoute(""))
	}
	for _, p := range parts {
		if p.obstacle != nil {
			relevant = append(relevant, *p.obstacle)
		} else if p.LagRecords < 0 && !p.Promoted() {
			relevant = append(relevant, PartitionUnknown.OfPartition(p.Source(), "its lag has not been measured"))
		}
	}
	relevant = Group(relevant, s.clusters, time.Time{})
	if c := first(withoutConsequences(relevant, withoutSubjects(relevant)), concernsRecords); c != nil {
		return *c, true
	}
	return Condition{}, false
}

// Of returns the partitions of a topic, or all partitions if topic is "".
func (s *Status) Of(topic string) Partitions { return s.Partitions.Of(topic) }
