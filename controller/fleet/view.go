package fleet

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// leaderLookupTimeout is the timeout for looking up the current leader.
const leaderLookupTimeout = 2 * time.Second

// view implements api.Mirror for the whole route. It combines the assignment and the measured lag with the reports of
// the workers.
type view struct {
	controller *controller.Controller
	mapped     func(topic string) string // returns a topic's name on the target, or "" if only the workers know it
	workers    *workerPool
	recovery   lag.Monitor
	backend    Backend           // may be nil
	cutovers   *failover.Manager // may be nil
	draining   atomic.Bool
	joined     atomic.Bool // this controller has seen a leader at least once
}

// pollWorkers polls the workers while this controller is the leader, until ctx ends.
func (v *view) pollWorkers(ctx context.Context, every time.Duration) {
	backoff.Every(ctx, every, func() {
		if _, err := v.controller.Term(); err == nil {
			_ = v.workers.poll(ctx) // the worker pool itself logs the workers that stop responding
		}
	})
}

// Snapshot implements api.Mirror.
func (v *view) Snapshot() api.Snapshot {
	out := v.snapshot()
	if v.backend != nil {
		// This reason takes priority, because the problem also causes failures of the workers and of the discovery.
		if err := v.backend.Problem(); err != nil {
			if out.Reason = err.Error(); out.State == api.StateMirroring || out.State == api.StateStandby {
				out.State = api.StateDegraded
			}
		}
	}
	if v.draining.Load() {
		out.State, out.Reason = api.StateDraining, "shutting down"
	}
	return out
}

func (v *view) snapshot() api.Snapshot {
	t, err := v.controller.Term()
	if err != nil {
		ctx, cancel := context.WithTimeout(context.Background(), leaderLookupTimeout) //nolint:forbidigo // api.Mirror.Snapshot has no context
		defer cancel()
		return v.standbySnapshot(v.controller.Leader(ctx))
	}
	v.joined.Store(true)
	return v.withPromoted(t, v.mirrored(t))
}

// mirrored returns the status of the route without its promoted topics.
func (v *view) mirrored(t *controller.Term) api.Snapshot {
	discovered, problem := t.DiscoveryStatus() // call this before State, so that the state includes the discovered topics
	s := t.State()
	known, now := v.workers.current(), time.Now()
	out := api.Snapshot{State: api.StateMirroring, Selection: t.SelectionProblems()}
	if out.Reason, out.Unreachable = known.health(); out.Reason != "" {
		out.State = api.StateDegraded
	}
	capacity := 0
	for _, r := range known.byWorker {
		out.Selection = slices.Concat(out.Selection, r.Selection)
		capacity += len(r.Partitions)
	}
	out.Partitions = make([]api.Partition, 0, capacity)
	for _, name := range s.TopicNames() {
		topic := s.Topics[name]
		for n := range topic.Partitions {
			p := route.Partition{Topic: name, Partition: n}
			one, reported := v.partitionStatus(s, topic, p, known)
			// Use the controller's own lag measurement if the worker reports no lag, which can happen for a paused
			// partition. During a Kafka outage, the controller's measurement is not used because it may be stale.
			if (!reported || one.LagRecords < 0 || one.State == api.StatePaused) && out.Unreachable == "" {
				if sample, ok := t.Lags().Latest(p); ok {
					addMeasuredLag(sample, &one)
				}
			}
			one.RecoveryPointSeconds = v.recoveryPointSeconds(one.State, known.progress(p, topic.Owner(n), now))
			one.TopicOrigin = cmp.Or(topic.Origin, "unknown")
			out.Partitions = append(out.Partitions, one)
		}
	}
	taken := func(p api.Partition) bool { return p.State != api.StateUnassigned }
	switch n := len(out.Partitions); {
	case n > 0 && !slices.ContainsFunc(out.Partitions, taken):
		out.State, out.Reason = api.StateDegraded, fmt.Sprintf("no worker is available; unassigned partitions: %d", n)
	case n > 0 && out.State != api.StateMirroring: // a problem that the workers report takes priority over a discovery problem
	case !discovered && (n == 0 || problem == ""):
		out.State, out.Reason = api.StateStarting, cmp.Or(problem, "listing the topics of both clusters")
	case problem != "":
		out.State, out.Reason = api.StateDegraded, problem
	}
	out.Paused = s.Paused(control.AllTopics)
	if out.Paused && out.State == api.StateMirroring {
		out.State, out.Reason = api.StatePaused, "`causeway routes resume` continues it"
	}
	return out
}

// standbySnapshot returns the status of a controller that is not the leader, given the result of the leader lookup.
func (v *view) standbySnapshot(leader coordination.Leader, err error) api.Snapshot {
	if err == nil && leader.ID != "" {
		v.joined.Store(true)
		return api.Snapshot{State: api.StateStandby, Reason: leader.ID + " is the leader"}
	}
	backend := "ZooKeeper"
	if v.backend != nil {
		backend = v.backend.String()
	}
	out := api.Snapshot{State: api.StateStarting, Reason: "no leader has been elected, or " + backend + " is not responding"}
	if err != nil {
		out.Reason = "cannot look up the leader in " + backend + ": " + err.Error()
	}
	if v.joined.Load() {
		out.State = api.StateSuspended
	}
	return out
}

// addMeasuredLag fills in the lag that the controller has measured from the source and the checkpoints.
func addMeasuredLag(sample lag.Sample, one *api.Partition) {
	if one.State == api.StateStopped {
		return // the source topic was deleted, so the last lag measurement is stale
	}
	one.SourceLastStable, one.Committed = sample.End, sample.Committed
	one.SourceEnd, one.HeldBackRecords = sample.End+route.Offset(sample.HeldBack), sample.HeldBack
	if one.State == api.StateHalted && sample.Records == 0 {
		return // the checkpoint may be for another target cluster, or for a deleted source topic
	}
	one.LagRecords, one.LagSeconds = sample.Records, sample.Time.Seconds()
	if one.LagBytes = 0; sample.Records != 0 {
		one.LagBytes = -1 // only a worker knows the size of the records
	}
}

// partitionStatus returns the status of a partition. It uses the latest report from the worker that owns the partition,
// and then returns true as its second result. Without such a report, it derives the status from the coordination state.
// The target topic name then comes from any other worker's report.
func (v *view) partitionStatus(s *coordination.State, topic coordination.Topic, p route.Partition, known *reports) (one api.Partition, reported bool) {
	owner := topic.Owner(p.Partition)
	last := known.partition(p, owner)
	if one, reported = last, last.Worker != "" && last.Worker == owner; !reported {
		one = api.Partition{
			Topic: p.Topic, Partition: p.Partition, TargetPartition: p.Partition, Worker: owner,
			LogOffsets: api.LogOffsets{SourceStart: route.NoOffset, SourceEnd: route.NoOffset, SourceLastStable: route.NoOffset},
			Position:   route.NoOffset, Acked: route.NoOffset, TargetEnd: route.NoOffset, Committed: route.NoOffset,
			LagRecords: -1, LagBytes: -1,
		}
		one.State, one.Reason = assignedState(s, topic, p, owner)
		if quiet := known.silentFor(owner); quiet > 0 && one.State == api.StateMirroring {
			one.State, one.Reason = api.StateDegraded, "its worker "+owner+" has not responded for "+quiet.String()
		}
		if last.TargetTopic != "" {
			one.TargetTopic, one.TargetPartition = last.TargetTopic, last.TargetPartition
		}
	}
	if one.TargetTopic == "" {
		one.TargetTopic = v.mapped(p.Topic)
	}
	return one, reported
}

// assignedState derives the state of a partition from the ideal state and the external view.
func assignedState(s *coordination.State, topic coordination.Topic, p route.Partition, owner string) (state, reason string) {
	switch {
	case owner == "":
		return api.StateUnassigned, "no worker is available"
	case !s.Workers[owner].Live:
		return api.StateUnassigned, "its worker " + owner + " is down"
	case topic.Blacklisted(p.Partition):
		return api.StatePaused, "it is blacklisted"
	case s.Paused(control.AllTopics):
		return api.StatePaused, "its route is paused"
	case s.Paused(p.Topic):
		return api.StatePaused, "its topic is paused"
	}
	switch s.Views[p.Topic][p.Partition][owner] {
	case coordination.Online:
		return api.StateMirroring, ""
	case coordination.Failed:
		return api.StateHalted, "its worker reports ERROR"
	}
	return api.StateStarting, "its worker has not started it yet"
}

// Excluded implements api.Mirror. It lists the topics that discovery skips, and the assigned topics that the workers do
// not copy.
func (v *view) Excluded() []api.Excluded {
	out := []api.Excluded{}
	if t, err := v.controller.Term(); err == nil {
		reasons := map[string]string{}
		for _, r := range v.workers.current().byWorker {
			for _, e := range r.excluded {
				reasons[e.Topic] = e.Reason
			}
		}
		maps.Copy(reasons, t.Excluded())
		for topic, reason := range reasons {
			out = append(out, api.Excluded{Topic: topic, Reason: reason})
		}
	}
	slices.SortFunc(out, func(a, b api.Excluded) int { return strings.Compare(a.Topic, b.Topic) })
	return out
}

// WaitCaughtUp implements api.Mirror.
func (v *view) WaitCaughtUp(ctx context.Context, topic string, limit int64) (present int64, ok bool, err error) {
	t, err := v.controller.Term()
	if err != nil {
		return 0, false, err
	}
	if promoted, err := v.onlyPromoted(ctx, topic); promoted || err != nil {
		return 0, err == nil, err // the API checks the stranded tails in the status
	}
	if present, ok, err = t.CaughtUp(ctx, topic, limit); ok {
		err = v.refresh(ctx, t, topic)
	}
	return present, ok && err == nil, err
}

// refresh updates the route's status before the API reports the route as caught up. The API can then check for halted
// partitions and possible data loss. refresh checks the workers that own partitions of the topic ("" means all topics).
// It fails if one of these workers has stopped responding or finds that the target has lost records.
func (v *view) refresh(ctx context.Context, t *controller.Term, topic string) error {
	// The poll error is ignored, because only failures of the partitions' owners matter and those are checked below.
	// For a worker that serves no API, the partition states in Helix are used.
	if _ = v.workers.poll(ctx); ctx.Err() != nil {
		return fmt.Errorf("query the workers: %w", ctx.Err())
	}
	owners := map[string]bool{}
	for name, mirrored := range t.State().Topics {
		for p := range mirrored.Partitions {
			if topic == "" || topic == name {
				owners[mirrored.Owner(p)] = true
			}
		}
	}
	for id := range v.workers.Silent() {
		if owners[id] {
			return fmt.Errorf("worker %s does not respond, so the state of its partitions is unknown", id)
		}
	}
	if err := t.MeasureLag(ctx); err != nil {
		return err
	}
	if reason := api.Obstacle(v.Snapshot(), topic); reason != "" { //nolint:contextcheck // api.Mirror.Snapshot takes no context
		return &api.ObstacleError{Reason: reason}
	}
	return v.workers.confirmTargets(ctx, owners, topic)
}

// promotions returns the promoted topics. It does no I/O.
func (v *view) promotions() (all []failover.Promotion) {
	if v.cutovers != nil {
		all, _ = v.cutovers.Promotions()
	}
	return all
}

// withPromoted adds the promoted partitions, which have no worker, to the status of the mirrored ones.
func (v *view) withPromoted(t *controller.Term, s api.Snapshot) api.Snapshot {
	all, assigned := v.promotions(), t.State().Topics
	all = slices.DeleteFunc(all, func(p failover.Promotion) bool { _, stopping := assigned[p.Topic]; return stopping })
	if len(all) == 0 {
		return s
	}
	// Before the first discovery, an empty assignment does not show that no other topic is selected.
	if discovered, _ := t.DiscoveryStatus(); len(s.Partitions) == 0 && (discovered || v.cutovers.AllPromoted()) {
		s.State, s.Reason, s.Unreachable = api.StatePromoted, "all topics are promoted", ""
	}
	for i := range all {
		for _, p := range all[i].Partitions {
			s.Partitions = append(s.Partitions, promotedStatus(&all[i], p))
		}
	}
	slices.SortStableFunc(s.Partitions, func(a, b api.Partition) int { return strings.Compare(a.Topic, b.Topic) })
	return s
}

// promotedStatus returns the status of a promoted partition. Its lag is the stranded tail, until a failback has
// reported that tail to the operator.
func promotedStatus(topic *failover.Promotion, p failover.Partition) api.Partition {
	out := api.Partition{
		Topic: p.Topic, Partition: p.Partition, TargetTopic: p.TargetTopic, TargetPartition: p.TargetPartition,
		State: api.StatePromoted, Reason: "cutover " + topic.Plan, Path: "raw", TopicOrigin: "unknown",
		LogOffsets: api.LogOffsets{SourceStart: route.NoOffset, SourceEnd: p.SourceEnd, SourceLastStable: route.NoOffset},
		Position:   p.SourceOffset, Acked: p.SourceOffset, Committed: p.SourceOffset, TargetEnd: p.TargetOffset,
	}
	switch {
	case topic.ReverseRoute != "":
		out.Reason += "; route " + topic.ReverseRoute + " mirrors the topic back"
	case p.Missing > 0:
		out.LagRecords, out.LagBytes = p.Missing, -1
		out.Reason += fmt.Sprintf("; source offsets %d to %d are stranded and will not be mirrored", p.SourceOffset, p.SourceEnd-1)
	}
	return out
}

// onlyPromoted reports whether a topic ("" means the whole route) has only promoted partitions. If it has any, their
// stranded tails are measured again.
func (v *view) onlyPromoted(ctx context.Context, topic string) (bool, error) {
	if !slices.ContainsFunc(v.promotions(), func(p failover.Promotion) bool { return topic == "" || p.Topic == topic }) {
		return false, nil
	}
	if err := v.cutovers.CheckOldSource(ctx); err != nil || topic != "" {
		return true, err
	}
	return v.Snapshot().State == api.StatePromoted, nil //nolint:contextcheck // api.Mirror.Snapshot takes no context
}
