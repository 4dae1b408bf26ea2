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

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// Record is the stored state of one direction. docs/development/formats.md describes it.
type Record struct {
	clientswitch.Version

	OnTarget  bool                    `json:"on_target"` // as in clientswitch.Directive
	Instances map[string]Registration `json:"instances,omitempty"`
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

	// Released is a random ID that is set while the opposite direction owns the gateways. That direction stores it as
	// Adopted.
	Released string `json:"released,omitempty"`
	Adopted  string `json:"adopted,omitempty"`
}

// Registration is a registered instance of a gateway.
type Registration struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	// SharedID is true if the instance has run beside another instance with its ID.
	SharedID bool `json:"shared_id,omitempty"`
	// Held is true from HoldAll until the instance has applied a later directive without that phase.
	Held bool `json:"held,omitempty"`
}

// Abort states why a hold has ended without a switch.
type Abort struct {
	Plan     string `json:"plan"`
	Reason   string `json:"reason"`
	TimedOut bool   `json:"timed_out,omitempty"`
}

// Switch is the part of a clientswitch.Switch that grows with the topics.
type Switch struct {
	Topics map[string]clientswitch.MovedTopic `json:"topics"`
	// MirrorIDs holds the producer IDs with which the mirror has written to the new cluster.
	MirrorIDs []int64 `json:"mirror_ids,omitempty"`
}

// The limits keep a Record within one row.
const (
	maxInstances = 500
	maxNameBytes = 300
)

const recordKey = "route"

// ErrNotOwned means that the current directive is unknown.
var ErrNotOwned = errors.New("the gateways belong to the other direction of the route, which has no leader or has not received " +
	"them yet; if this lasts, `causeway status` shows the cause")

// Registry holds the gateways of one direction during one term of leadership. It is safe for concurrent use.
type Registry struct {
	name     string
	records  offsets.Table[Record]
	switches offsets.Blobs

	writing backoff.Mutex // serializes the access to the store
	mu      sync.Mutex
	view    View // guarded by mu
}

// New returns a Registry. Call Load before the other methods.
func New(store offsets.DocumentStore, direction route.Route) *Registry {
	return &Registry{
		name:     direction.ID().Name,
		records:  offsets.Table[Record]{Store: store, Name: "gateways"},
		switches: offsets.Blobs{Store: store, Name: "gateway-switches"},
		view: View{
			reverse:  direction.Direction == route.Reverse,
			clusters: [2]clientswitch.Cluster{{Name: direction.Source}, {Name: direction.Target}},
			contacts: map[string]*contact{},
			surveyID: rand.Text(),
			replaced: make(chan struct{}),
		},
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
	change(&r.view)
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
		v.surveyID = rand.Text()
		v.surveyedAt = time.Now()
	})
}

// surveyTimeout is how long a gateway may take to send a requested survey.
const surveyTimeout = ResponseTimeout + clientswitch.PollTimeout

// AwaitSurvey waits until every gateway has sent the requested survey or is unresponsive.
func (r *Registry) AwaitSurvey(ctx context.Context) *View {
	return r.Await(ctx, surveyTimeout, func(v *View) bool { return len(v.Unsurveyed()) == 0 })
}

// awaitRunningGateways gives running gateways the first moments of a term to restore a lost state (see recoverFrom). They
// retry several times in that period. A new gateway would otherwise serve generation 0 to the clients of a later generation.
func (r *Registry) awaitRunningGateways(ctx context.Context) {
	r.Await(ctx, clientswitch.PollTimeout-time.Since(r.View().since), (*View).Used)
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
	var stored Record
	var rejected error
	err := r.records.Update(ctx, []string{recordKey}, func(_ string, old Record, found bool) (Record, bool) {
		v := r.View()
		v.Record = old
		v.Instances = maps.Collect(maps.All(old.Instances))
		for instance := range old.Instances {
			v.HighestEpoch = max(v.HighestEpoch, cmp.Or(v.contacts[instance], &contact{}).HighestEpoch)
		}
		v.remove(func(instance string, _ Registration) bool { return v.superseded(instance) })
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
		v.Record = stored
		v.Switch = current
		v.since = cmp.Or(v.since, time.Now())
	})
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

func (v *View) remove(matches func(instance string, r Registration) bool) {
	n := len(v.Instances)
	maps.DeleteFunc(v.Instances, matches)
	if len(v.Instances) < n {
		v.RemovedAt = v.now.UTC()
	}
}

// Register processes a report. A new instance is stored, and an instance that is leaving is removed.
func (r *Registry) Register(ctx context.Context, report *clientswitch.Report) error {
	if report.ID == "" || report.Instance == "" || max(len(report.ID), len(report.Instance), len(report.Address)) > maxNameBytes {
		return fmt.Errorf("%w: id and instance must not be empty, and they and address must have at most %d bytes", route.ErrInvalid, maxNameBytes)
	}
	if r.View().ahead(report) {
		if err := r.recoverFrom(ctx, report); err != nil {
			return err
		}
	}
	r.publish(func(v *View) {
		now := time.Now()
		last := cmp.Or(v.contacts[report.Instance], &contact{first: now})
		next := &contact{*report, now, now, last.first}
		if report.Survey == nil {
			next.Survey = last.Survey
			next.surveyedAt = last.surveyedAt
		}
		if report.Number >= last.Number {
			v.contacts[report.Instance] = next
		}
		maps.DeleteFunc(v.contacts, func(instance string, c *contact) bool {
			return v.Instances[instance].ID == "" && time.Since(c.at) > clientswitch.ClientMemory
		})
	})
	v := r.View()
	if stored := v.Instances[report.Instance]; stored.ID != "" && stored == v.registration(report.Instance) &&
		report.Applied != nil && !report.Leaving && !v.ahead(report) {
		return nil
	}
	return r.update(ctx, func(v *View) error {
		return v.register(r.name, &cmp.Or(v.contacts[report.Instance], &contact{Report: *report}).Report)
	})
}

// recoverFrom reads the record, which another leader may have changed. If the record is older than the report, the
// state was lost, for example with a standby that was replaced. The gateway then restores it, provided that both name
// the same active cluster. A gateway that has confirmed a hold cannot do that, because it may have missed a switch.
func (r *Registry) recoverFrom(ctx context.Context, report *clientswitch.Report) error {
	return r.update(ctx, func(v *View) (err error) {
		switch s := report.Switch; {
		case !v.ahead(report) || !v.Owned() || v.Hold != nil || report.OnTarget != v.OnTarget || report.Confirmed:
			return errUnchanged
		case report.Applied.Generation == v.Generation:
		case s == nil:
			return errUnchanged
		default:
			v.SwitchedAt = s.At
			v.EpochShift = s.EpochShift
			v.Current, err = r.save(ctx, report.Applied.Generation, &Switch{Topics: s.Topics})
		}
		v.Generation = report.Applied.Generation
		v.Revision = report.Applied.Revision + 1
		return err
	})
}

func (v *View) register(routeName string, report *clientswitch.Report) error {
	switch ahead := v.where(func(c *contact) bool { return v.ahead(&c.Report) && !v.silent(c.Instance) }); {
	case !v.Owned():
		return ErrNotOwned
	case report.Leaving:
		v.remove(func(instance string, _ Registration) bool { return instance == report.Instance })
		return nil
	case v.ahead(report): // the gateway ignores the directive, and adds its Switch to the next report
		return errUnchanged
	case len(ahead) > 0:
		return fmt.Errorf("gateway %s: %s", ahead[0], lostState)
	case len(v.Instances) >= maxInstances && v.Instances[report.Instance].ID == "":
		return fmt.Errorf("the route has %d gateways; run %s for those that are stopped",
			maxInstances, route.CommandLine(routeName, "gateways remove ID"))
	}
	if v.Instances[report.Instance].ID == "" {
		v.Instances[report.Instance] = Registration{ID: report.ID, Address: report.Address}
	}
	return nil
}

// Poll returns the directive for a registered report. It waits up to clientswitch.PollTimeout for a new directive.
func (r *Registry) Poll(ctx context.Context, report *clientswitch.Report) *clientswitch.Directive {
	return r.Await(ctx, clientswitch.PollTimeout, func(v *View) bool {
		if report.Switch != nil && v.ahead(report) { // the gateway has nothing more to send
			return false
		}
		return report.Leaving || report.Applied == nil || *report.Applied != v.Version || report.SurveyID != v.surveyID || !v.Owned()
	}).directive(r.name, report.Applied)
}

// Remove ends the registration of a gateway that is unresponsive, or becomes unresponsive without a further report.
func (r *Registry) Remove(ctx context.Context, id string) error {
	began := time.Now()
	r.Await(ctx, ResponseTimeout, func(v *View) bool {
		return !slices.Contains(v.where(func(c *contact) bool { return !v.silent(c.Instance) && !c.at.After(began) }), id)
	})
	return r.update(ctx, func(v *View) error {
		switch {
		case !v.Owned():
			return ErrNotOwned
		case !slices.Contains(v.IDs(), id):
			return &route.NotFoundError{What: "gateway", Name: id}
		case !slices.Contains(v.Unresponsive(), id):
			return fmt.Errorf("%w: gateway %s is running; stop it and delete its --state first", route.ErrExists, id)
		}
		v.remove(func(instance string, r Registration) bool { return r.ID == id && v.silent(instance) })
		return nil
	})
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
		v.remove(func(string, Registration) bool { return true })
		return nil
	})
}

// UndoReclaim leaves the gateways to the opposite direction again, whose record has the switches since the hand-over.
func (r *Registry) UndoReclaim(ctx context.Context, opposite *Registry) error {
	return r.update(ctx, func(v *View) error {
		if !v.ReclaimedFrom(opposite.View()) {
			return errUnchanged
		}
		v.Released = v.Adopted
		return nil
	})
}
