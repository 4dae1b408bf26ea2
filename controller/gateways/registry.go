package gateways

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Record is the stored state of one direction. docs/development/formats.md describes it.
type Record struct {
	clientswitch.Version

	OnTarget  bool                    `json:"on_target"`           // as in clientswitch.Directive
	Instances map[string]Registration `json:"instances,omitempty"` // by the hash of Report.Instance
	Missing   map[string]Absence      `json:"missing,omitempty"`   // with the same keys
	UsedSince time.Time               `json:"used_since,omitzero"` // the time of the first registration
	RemovedAt time.Time               `json:"removed_at,omitzero"` // when a registration last ended

	// Current is the Switch of this generation, and Next is that of a committed hold.
	Current      offsets.Blob `json:"current,omitzero"`
	Next         offsets.Blob `json:"next,omitzero"`
	SwitchedAt   time.Time    `json:"switched_at,omitzero"`
	EpochShift   int32        `json:"epoch_shift"`
	HighestEpoch int32        `json:"highest_epoch"` // of all reports before the latest write

	Hold      *clientswitch.Hold `json:"hold,omitempty"`
	Deadline  time.Time          `json:"deadline,omitzero"` // of a hold that is not committed
	Committed bool               `json:"committed,omitempty"`
	Aborted   Abort              `json:"aborted,omitzero"` // the latest plan that may no longer hold
	// Excluded has the IDs of the gateways without which the latest hold has continued.
	Excluded []string `json:"excluded,omitempty"`

	// Released is a random ID that is set while the opposite direction owns the gateways. That direction stores it as
	// Adopted.
	Released string `json:"released,omitempty"`
	Adopted  string `json:"adopted,omitempty"`
}

// Abort states why a hold has ended without a switch.
type Abort struct {
	Plan     string `json:"plan"`
	Reason   string `json:"reason"`
	TimedOut bool   `json:"timed_out,omitempty"`
}

// Switch is the part of a clientswitch.Switch that describes the topics, and grows with them.
type Switch struct {
	Topics  map[string]clientswitch.MovedTopic `json:"topics"`
	Drained bool                               `json:"drained,omitempty"`
	// MirrorIDs holds the producer IDs with which the mirror has written to the new cluster.
	MirrorIDs []int64 `json:"mirror_ids,omitempty"`
}

// maxLeaderEpoch limits the leader epoch of a cluster that a report can claim. That epoch becomes part of the EpochShift
// of all gateways. Even with forged reports, the shift overflows only after more than 1,900 switches.
const maxLeaderEpoch = 1 << 20

const recordKey = "route"

// ErrNotOwned means that the current directive is unknown.
var ErrNotOwned = errors.New("the gateways belong to the other direction of the route, which has no leader or has not received " +
	"them yet; if this lasts, `causeway status` shows the cause")

// Deps are needed by a Registry that receives reports. One that only reads the record needs none.
type Deps struct {
	Log    hclog.Logger
	Events *events.Log
	// Secret returns a secret that all leaders have, that no gateway has, and that outlasts the state. It may be nil.
	Secret func() (string, error)
}

// Registry holds the gateways of one direction during one term of leadership. It is safe for concurrent use.
type Registry struct {
	name      string
	records   offsets.Table[Record]
	switches  offsets.Blobs
	deps      Deps
	registrar registrar

	writing backoff.Mutex // serializes the access to the store
	audit   audit
	mu      sync.Mutex
	view    View // guarded by mu
}

// New returns a Registry. Call Load before the other methods.
func New(store offsets.DocumentStore, direction route.Route, deps Deps) *Registry {
	r := &Registry{
		deps:     deps,
		name:     direction.ID().Name,
		records:  offsets.Table[Record]{Store: store, Name: "gateways"},
		switches: offsets.Blobs{Store: store, Name: "gateway-switches"},
		view: View{
			reverse:    direction.Direction == route.Reverse,
			clusters:   [2]clientswitch.Cluster{{Name: direction.Source}, {Name: direction.Target}},
			contacts:   contacts{},
			surveyID:   surveyID{term: rand.Text()},
			replaced:   make(chan struct{}),
			redirected: make(chan struct{}),
			key:        newSealKey(rand.Text()), // nothing can be restored until the secret has been read
		},
	}
	r.registrar.registry = r
	r.readSecret()
	return r
}

// readSecret keeps the previous key after an error. The API reports a token file that it cannot read.
func (r *Registry) readSecret() {
	if r.deps.Secret == nil {
		return
	}
	if secret, err := r.deps.Secret(); err == nil {
		r.publish(func(v *View) { v.key = newSealKey(secret) })
	}
}

// View returns the current state. It does no I/O.
func (r *Registry) View() *View {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := r.view
	v.now = time.Now()
	return &v
}

func (r *Registry) publish(change func(*View)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.view.replaced)
	r.view.contacts = maps.Clone(r.view.contacts)
	r.view.replaced = make(chan struct{})
	before := r.view
	change(&r.view)
	if r.view.Version != before.Version || r.view.surveyID != before.surveyID || r.view.Owned() != before.Owned() {
		close(r.view.redirected)
		r.view.redirected = make(chan struct{})
	}
}

// Await returns the first view for which done is true, or the view at the timeout or at the end of ctx.
func (r *Registry) Await(ctx context.Context, timeout time.Duration, done func(*View) bool) *View {
	for deadline := time.Now().Add(timeout); ; {
		v := r.View()
		// The pause is limited, because an instance becomes unresponsive without any change.
		if done(v) || !v.now.Before(deadline) || !backoff.SleepOrWake(ctx, min(deadline.Sub(v.now), clientswitch.PollTimeout), v.replaced) {
			return v
		}
	}
}

// SetClusterIDs sets the IDs of the direction's clusters.
func (r *Registry) SetClusterIDs(stored *offsets.Route) {
	r.publish(func(v *View) { v.clusters[0].ID, v.clusters[1].ID = stored.SourceCluster, stored.TargetCluster })
}

// RequestSurvey asks every gateway for a new survey.
func (r *Registry) RequestSurvey() {
	r.publish(func(v *View) {
		v.surveyID.number++
		v.surveyedAt = time.Now()
	})
}

// surveyTimeout is how long a gateway may take to send a requested survey.
const surveyTimeout = ResponseTimeout + clientswitch.PollTimeout

// AwaitSurvey waits until every gateway has sent the requested survey or is unresponsive. It ignores the requests after
// its call, and so does the returned view. Otherwise repeated dry runs would make every survey outdated before it arrives.
func (r *Registry) AwaitSurvey(ctx context.Context) *View {
	wanted := r.View().surveyID
	return r.Await(ctx, surveyTimeout, func(v *View) bool {
		v.surveyID = wanted // v is a copy
		return len(v.Unsurveyed()) == 0
	})
}

// awaitRunningGateways gives running gateways the first moments of a term to restore a lost state (see restore.go). They
// retry several times in that period. A new gateway would otherwise serve generation 0 to the clients of a later generation.
// The wait is longer if a gateway has claimed a later directive, and has not restored it yet.
func (r *Registry) awaitRunningGateways(ctx context.Context) {
	since := r.View().since
	r.Await(ctx, clientswitch.PollTimeout-time.Since(since), (*View).Used)
	r.Await(ctx, ResponseTimeout-time.Since(since), func(v *View) bool { return v.Used() || len(v.aheadOfState(false)) == 0 })
}

var errUnchanged = errors.New("the record needs no change")

// Load reads the stored record.
func (r *Registry) Load(ctx context.Context) error {
	return r.update(ctx, func(*View) error { return errUnchanged })
}

// update calls change with the stored record, and stores the changed record unless the function returns an error.
func (r *Registry) update(ctx context.Context, change func(*View) error) error {
	if err := r.writing.Lock(ctx); err != nil {
		return err
	}
	defer r.writing.Unlock()
	var previous, stored Record
	var rejected error
	err := r.records.Update(ctx, []string{recordKey}, func(_ string, old Record, found bool) (Record, bool) {
		v := r.View()
		v.Record = old
		v.Instances = maps.Collect(maps.All(old.Instances))
		v.Missing = maps.Collect(maps.All(old.Missing))
		for instance := range old.Instances {
			reported := cmp.Or(v.contacts[instance], &contact{}).HighestEpoch
			v.HighestEpoch = max(v.HighestEpoch, min(reported, v.EpochShift+maxLeaderEpoch))
		}
		v.removeSuperseded()
		previous = old
		stored = old
		rejected = change(v)
		if rejected == nil {
			v.updateRegistrations()
			stored = v.Record
		}
		return stored, found || rejected == nil
	})
	before := r.View()
	current := before.Switch
	if err == nil && stored.Current != before.Current {
		current = nil
		if stored.Generation > 0 {
			err = r.switches.Load(ctx, stored.Current, &current)
		}
	}
	if err != nil {
		return fmt.Errorf("access the stored state of the gateways: %w", err)
	}
	r.publish(func(v *View) {
		if v.Version != stored.Version {
			v.directedAt = time.Now()
		}
		if v.since.IsZero() && stored.Hold != nil {
			v.inherited = stored.Hold.Plan
		}
		v.Record = stored
		if v.Switch != current {
			v.Switch = current
			v.digest = switchDigest(v.lastSwitch())
		}
		v.since = cmp.Or(v.since, time.Now())
	})
	if previous.Adopted == stored.Adopted { // a hand-over only moves the registrations
		r.audit.record(&r.deps, &previous, &stored)
	}
	if errors.Is(rejected, errUnchanged) {
		return nil
	}
	return rejected
}

func (v *View) updateRegistrations() {
	for instance := range v.Instances {
		v.Instances[instance] = v.registration(instance)
	}
}

// Poll returns the directive for a registered report. It waits up to Report.Timeout for a new directive. The
// reports of other gateways do not wake it.
func (r *Registry) Poll(ctx context.Context, report *clientswitch.Report) *clientswitch.Directive {
	v := r.View()
	current := report.Applied != nil && *report.Applied == v.Version && report.SurveyID == v.surveyID.String() && v.Owned()
	rejected := report.Restore != nil && v.ahead(report) // the gateway has nothing more to send
	if rejected || current && !report.Leaving {
		backoff.SleepOrWake(ctx, report.Timeout(), v.redirected)
	}
	return r.View().directive(r.name, report.Applied)
}

// Remove ends the registration of a gateway that is unresponsive, or becomes unresponsive without a further report. name
// is an ID, the hash of an instance, or All. If no such gateway is unresponsive, Remove forgets a missing one.
func (r *Registry) Remove(ctx context.Context, name string) error {
	named := func(instance, id string) bool { return name == All || name == id || name == instance }
	began := time.Now()
	r.Await(ctx, ResponseTimeout, func(v *View) bool {
		return !slices.ContainsFunc(v.instances(), func(c *contact) bool {
			return named(c.Instance, c.ID) && !v.silent(c.Instance) && !c.at.After(began)
		})
	})

	return r.update(ctx, func(v *View) error {
		if !v.Owned() {
			return ErrNotOwned
		}
		matching := slices.DeleteFunc(v.listed(), func(c *contact) bool { return !named(c.Instance, c.ID) })
		stopped := slices.DeleteFunc(slices.Clone(matching), func(c *contact) bool { return !v.silent(c.Instance) })
		missing := len(v.Missing)
		if name == All || len(stopped) == 0 {
			maps.DeleteFunc(v.Missing, func(instance string, a Absence) bool { return named(instance, a.ID) })
		}

		switch {
		case !v.Used() && name == All:
			return errUnchanged
		case name == All || len(v.Missing) < missing:
		case len(matching) == 0:
			return &route.NotFoundError{What: "gateway", Name: name}
		case len(stopped) == 0:
			return fmt.Errorf("%w: gateway %s is running; stop it and delete its --state first, or replace the gateways' token",
				route.ErrExists, name)
		case len(stopped) > 1: // one of them may be an impostor, and the other one only cut off
			return fmt.Errorf("%w: %d unresponsive instances have the ID %s; find the stopped ones in `causeway gateways list`, "+
				"and run a command such as %s for each", route.ErrExists, len(stopped), name,
				cmdline.RemoveGateway(r.name, stopped[0].Instance))
		}
		for _, c := range stopped {
			v.remove(c.Instance)
		}
		return nil
	})
}

// RemoveUnresponsive ends the registrations of all unresponsive gateways with one write, and returns their IDs, oldest
// first. Later cutovers warn of them until they return.
func (r *Registry) RemoveUnresponsive(ctx context.Context) (ids []string, err error) {
	err = r.update(ctx, func(v *View) error {
		ids = nil
		for _, c := range v.oldestFirst(v.instances()) {
			if v.silent(c.Instance) {
				ids = append(ids, c.ID)
				v.removeAsMissing(c.Instance, nil)
			}
		}
		if len(ids) == 0 {
			return errUnchanged
		}
		return nil
	})
	return ids, err
}

// HandOver makes the opposite direction the owner of the gateways. It is idempotent. Neither direction registers a
// gateway between its two writes, so no registration is lost.
func (r *Registry) HandOver(ctx context.Context, to *Registry, wanted func(*View) bool) error {
	err := r.update(ctx, func(v *View) error {
		if !v.Owned() || !wanted(v) {
			return errUnchanged
		} else if v.Hold != nil {
			return fmt.Errorf("cutover %s is moving the clients", v.Hold.Plan)
		}
		v.Released = rand.Text()
		return nil
	})
	from := r.View()
	if err != nil || from.Released == "" || to.View().Adopted == from.Released {
		return err
	}
	next := from.Record
	next.Adopted = from.Released
	next.Released = ""
	if from.Switch != nil {
		if next.Current, err = to.save(ctx, next.Generation, from.Switch); err != nil {
			return err
		}
	}
	to.publish(func(v *View) {
		v.contacts = from.contacts
		v.since = from.since
	})
	return to.update(ctx, func(v *View) error {
		if v.Adopted == next.Adopted {
			return errUnchanged
		}
		v.Record = next
		v.Instances = maps.Clone(next.Instances) // update changes the map, and other goroutines read the old view
		return nil
	})
}

// Reclaim undoes HandOver without the opposite direction, which must no longer run. The directive stays as it was at the
// hand-over. The registrations are outdated, so each gateway registers again with its next report.
func (r *Registry) Reclaim(ctx context.Context) error {
	return r.update(ctx, func(v *View) error {
		if v.Released == "" {
			return errUnchanged
		}
		v.Adopted = v.Released
		v.Released = ""
		for instance := range v.Instances {
			v.remove(instance)
		}
		return nil
	})
}
