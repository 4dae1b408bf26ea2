package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/human"
)

// outageLag is for how long the applications still use sjc1 after the mirror has lost it. On one machine, the mirror has
// almost no lag, so an outage would otherwise strand no record.
const outageLag = time.Second

// Step is a step of the story. The page has the text of each.
type Step string

// The steps, in their order. The story then begins again.
const (
	StepStop     Step = "stop"     // stop sjc1
	StepFailover Step = "failover" // fail over to dca1
	StepStart    Step = "start"    // start sjc1
	StepFailback Step = "failback" // make sjc1 the standby
	StepReturn   Step = "return"   // promote sjc1, and reverse
)

func (s Step) successor() Step {
	order := []Step{StepStop, StepFailover, StepStart, StepFailback, StepReturn, StepStop}
	return order[slices.Index(order, s)+1]
}

// State is the response of GET /demo/state.
type State struct {
	Next Step `json:"next"`
	// Waiting says what must happen before the next step. It is empty if the visitor can take the step.
	Waiting string `json:"waiting"`
	// Results has the effect of each step that was taken since sjc1 was last stopped.
	Results      map[Step]Result    `json:"results"`
	Running      map[string]bool    `json:"running"` // by cluster name
	Applications []ApplicationState `json:"applications"`
	Sample       *Sample            `json:"sample"` // nil until a record was found
}

// Result is what has happened to the applications from the end of one step to the end of the next.
type Result struct {
	Counts

	Summary string `json:"summary"` // such as "Running on dca1: 12 repeated, 0 missed."
}

// ApplicationState describes one application. Its counts are totals since the start of the demo.
type ApplicationState struct {
	Counts

	Producer string `json:"producer"`
	Topic    string `json:"topic"`
	Group    string `json:"group"`
	Cluster  string `json:"cluster"`
	Status   string `json:"status"` // starting, running, stalled or stopped
}

// placedApplication is an application that follows the cutovers of its topic.
type placedApplication struct {
	*application

	cluster    *cluster  // the active cluster of the topic
	hasStandby bool      // the topic is mirrored to the other cluster
	placedAt   time.Time // the end of the latest cutover that was applied

	instance  *instance // nil while the application is stopped
	startedOn *cluster
	startedAt time.Time
}

// apply notes the effect of a cutover, if it has finished the topic and is newer than those already applied.
func (a *placedApplication) apply(plan *cutover.Plan, clusters map[string]*cluster) {
	finished := slices.Contains(plan.Topics, a.topic) && !slices.Contains(plan.Remaining, a.topic)
	if !finished || !plan.Finished.After(a.placedAt) {
		return
	}
	a.placedAt = plan.Finished
	switch plan.Kind {
	case cutover.Promote, cutover.Failover:
		a.cluster = clusters[plan.Target]
		a.hasStandby = plan.Reverse
	case cutover.Undo:
		a.cluster = clusters[plan.Source]
		a.hasStandby = true
	case cutover.Failback:
		a.hasStandby = true
	case cutover.Rebuild, cutover.Retire: // the applications stay where they are
	}
}

// stop stops the application if it runs. On a stopped cluster, its clients could finish nothing.
func (a *placedApplication) stop() {
	if a.instance == nil {
		return
	}
	if a.startedOn.isRunning() {
		a.instance.stop(stopTimeout)
	} else {
		a.instance.stop(0)
	}
	a.instance = nil
}

// place makes the application run on its active cluster. Before it starts there, it looks for stranded records.
func (a *placedApplication) place(ctx context.Context, log hclog.Logger) error {
	if a.instance != nil && a.startedOn == a.cluster {
		return nil
	}
	a.stop()
	if !a.cluster.isRunning() {
		return nil
	}
	if err := a.audit(ctx, a.cluster.endpoint()); err != nil {
		return err
	}
	a.instance = a.start(ctx, a.cluster.endpoint(), func(err error) {
		log.Warn("a client of the demo failed; restarting it", "error", err)
	})
	a.startedOn = a.cluster
	a.startedAt = time.Now()
	return nil
}

func (a *placedApplication) state() ApplicationState {
	state := ApplicationState{
		Counts: a.ledger.counts(), Producer: a.producer, Topic: a.topic, Group: a.group, Cluster: a.cluster.name,
	}
	patience := stalledAfter + time.Duration(float64(time.Second)/a.rate)
	switch idle := a.ledger.idleFor(); {
	case a.instance == nil:
		state.Status = "stopped"
	case idle < min(patience, time.Since(a.startedAt)):
		state.Status = "running"
	case time.Since(a.startedAt) < clientTimeout && a.cluster.isRunning():
		state.Status = "starting"
	default:
		state.Status = "stalled"
	}
	return state
}

// story keeps the applications on their active clusters, and finds the visitor's next step. The step follows from the
// clusters and the cutovers, so the visitor may also use the command line, or take another path.
type story struct {
	*environment

	// Only the goroutine of run uses these fields.
	placed  []*placedApplication
	running *cutover.Plan // nil if no cutover runs
	synced  bool          // every group has had its offsets on the standby
	taken   Step          // the latest step that has ended, or "" if the visitor has left the path
	takenAt Counts        // the totals at that time

	outage sync.Mutex // held while sjc1 stops or starts

	mu    sync.Mutex
	state State // its maps and slices are replaced, and never changed
}

func newStory(env *environment) *story {
	s := &story{environment: env, state: State{Next: StepStop, Waiting: "The demo is starting."}}
	for _, a := range env.applications {
		s.placed = append(s.placed, &placedApplication{application: a, cluster: env.clusters[sjc1], hasStandby: true})
	}
	return s
}

func (s *story) current() State {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.state
}

// stopSource begins the outage of sjc1. It returns after outageLag.
func (s *story) stopSource(ctx context.Context) {
	s.outage.Lock()
	defer s.outage.Unlock()
	s.clusters[sjc1].disconnectMirror()
	backoff.Sleep(ctx, outageLag)
	s.clusters[sjc1].stop()
}

func (s *story) startSource() {
	s.outage.Lock()
	defer s.outage.Unlock()
	s.clusters[sjc1].start()
}

// run runs the applications until ctx ends, and then kills them. With a limit, it stops them cleanly after they have
// run for that long.
func (s *story) run(ctx context.Context, limit time.Duration) {
	defer inBackground(ctx, s.takeSamples)()
	defer func() {
		for _, a := range s.placed {
			a.stop()
		}
	}()
	var finish <-chan time.Time
	for ctx.Err() == nil {
		if err := s.update(ctx); err != nil {
			s.out.Log.Debug("failed to update the demo; retrying", "error", err)
		} else if limit > 0 && finish == nil {
			finish = time.After(limit)
		}
		select {
		case <-finish:
			return
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
}

// update moves the applications as the cutovers require, and publishes the state.
func (s *story) update(ctx context.Context) error {
	api := s.api.ForRoute(s.api.Route) // its Partial covers only this request
	plans, err := api.Cutovers(ctx)    // fails while a direction of the route starts or is removed
	if err != nil {
		return fmt.Errorf("failed to list the cutovers: %w", err)
	}
	if api.Partial() && s.running != nil {
		return errors.New("the list of cutovers is partial, so it may lack the one that is running")
	}
	s.observe(plans)

	next := s.nextStep()
	if previous := s.current().Next; next != previous {
		s.taken = ""
		if next == previous.successor() { // otherwise the visitor has done something else
			s.taken = previous
		}
		s.takenAt = s.totals()
	}
	for _, a := range s.placed {
		// A promote waits until the applications have stopped.
		if s.running != nil && s.running.Kind == cutover.Promote && slices.Contains(s.running.Topics, a.topic) {
			a.stop()
		} else if placeErr := a.place(ctx, s.out.Log); placeErr != nil {
			err = placeErr
		}
	}
	s.synced = s.synced || s.groupsAreSynced(ctx)
	s.publish(next)
	return err
}

// observe applies a list of cutovers.
func (s *story) observe(plans []cutover.Plan) {
	s.running = nil
	for i := range plans {
		plan := &plans[i]
		if plan.State == planstate.Running {
			s.running = plan
		}
		for _, a := range s.placed {
			a.apply(plan, s.clusters)
		}
	}
}

func (s *story) nextStep() Step {
	usesSource := slices.ContainsFunc(s.placed, func(a *placedApplication) bool { return a.cluster.name == sjc1 })
	usesTarget := slices.ContainsFunc(s.placed, func(a *placedApplication) bool { return a.cluster.name == dca1 })
	lacksStandby := slices.ContainsFunc(s.placed, func(a *placedApplication) bool { return !a.hasStandby })
	down := !s.clusters[sjc1].isRunning()
	switch {
	case down && usesSource:
		return StepFailover
	case down:
		return StepStart
	case lacksStandby:
		return StepFailback
	case usesTarget:
		return StepReturn
	default:
		return StepStop
	}
}

func (s *story) publish(next Step) {
	var applications []ApplicationState
	for _, a := range s.placed {
		applications = append(applications, a.state())
	}
	var waiting string
	if s.running != nil {
		waiting = fmt.Sprintf("The %s is running.", s.running.Kind)
	} else if next == StepStop && !s.synced {
		waiting = "The mirror is syncing the consumer groups."
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	results := map[Step]Result{}
	if s.taken != StepStop && s.taken != "" { // the outage begins a new round
		maps.Copy(results, s.state.Results)
	}
	if _, known := s.state.Results[s.taken]; known && s.running != nil {
		results[s.taken] = s.state.Results[s.taken] // the effects of the running cutover belong to the next step
	} else if s.taken != "" {
		results[s.taken] = resultOf(applications, s.takenAt)
	}
	s.state = State{
		Next:         next,
		Waiting:      waiting,
		Results:      results,
		Running:      map[string]bool{sjc1: s.clusters[sjc1].isRunning(), dca1: s.clusters[dca1].isRunning()},
		Applications: applications,
		Sample:       s.state.Sample,
	}
}

// resultOf describes where the applications are, and how their totals have changed.
func resultOf(applications []ApplicationState, before Counts) (result Result) {
	var places []string
	for _, a := range applications {
		result.add(a.Counts, 1)
		places = append(places, a.Status+" on "+a.Cluster)
	}
	result.add(before, -1)
	slices.Sort(places)

	where := strings.Join(slices.Compact(places), " or ")
	summary := "The applications are " + where
	if rest, running := strings.CutPrefix(where, "running"); running {
		summary = fmt.Sprintf("Running%s: %s repeated, %s missed",
			rest, human.Count(result.Repeated), human.Count(result.Missed))
	}
	if result.Stranded > 0 {
		summary += fmt.Sprintf(", %s stranded", human.Count(result.Stranded))
	}
	result.Summary = summary + "."
	return result
}

// takeSamples compares the offset of a record of the transactional topic on both clusters, until ctx ends.
func (s *story) takeSamples(ctx context.Context) {
	i := slices.IndexFunc(s.applications, func(a *application) bool { return a.transactional })
	for backoff.Sleep(ctx, sampleInterval) {
		active := s.clusters[sjc1]
		other := s.clusters[dca1]
		if state := s.current(); len(state.Applications) > 0 && state.Applications[i].Cluster == dca1 {
			active, other = other, active
		}
		if sample := s.applications[i].sample(ctx, active, other); sample != nil {
			s.mu.Lock()
			s.state.Sample = sample
			s.mu.Unlock()
		}
	}
}
