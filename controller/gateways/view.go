package gateways

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

// ResponseTimeout is the time without a report after which an instance of a gateway is unresponsive.
const ResponseTimeout = 5 * clientswitch.PollTimeout

// The values of clientswitch.Gateway.State.
const (
	Forwarding    = "forwarding"
	Holding       = "holding"
	Starting      = "starting"
	Unresponsive  = "unresponsive"
	Misconfigured = "misconfigured"
)

// States returns all states of a gateway.
func States() []string { return []string{Forwarding, Holding, Starting, Unresponsive, Misconfigured} }

// View is an immutable snapshot of a Registry.
type View struct {
	Record

	// Switch began the generation. It is nil in generation 0.
	Switch *Switch

	now, since time.Time // since is when this leader began to accept reports
	directedAt time.Time // when this leader first had the current version
	inherited  string    // the plan whose hold an earlier leader has begun
	reverse    bool
	clusters   [2]clientswitch.Cluster // the source and the target of the direction
	contacts   contacts
	key        sealKey
	digest     string // of Switch
	surveyID   surveyID
	surveyedAt time.Time     // when surveyID was requested
	anySurvey  bool          // an earlier survey counts as the requested one
	replaced   chan struct{} // closed at any change
	redirected chan struct{} // closed when the gateways need a new directive
}

// Owned reports whether the record of this direction is the current one.
func (v *View) Owned() bool { return v.Released == "" && (!v.reverse || v.Adopted != "") }

// Moved reports whether the clients use the target of the direction.
func (v *View) Moved() bool { return v.OnTarget != v.reverse }

// DirectiveAge returns how long this leader has sent the current directive.
func (v *View) DirectiveAge() time.Duration { return v.now.Sub(v.directedAt) }

// Used reports whether a gateway has ever registered.
func (v *View) Used() bool {
	return len(v.Instances) > 0 || !v.RemovedAt.IsZero() || v.Generation > 0 || v.Hold != nil
}

// OnSource reports whether the direction has gateways that a promotion would move.
func (v *View) OnSource() bool { return v.Owned() && !v.Moved() && len(v.Instances) > 0 }

// ForwardsTo reports whether the direction has gateways whose active cluster may be the one with a cluster ID.
func (v *View) ForwardsTo(id string) bool {
	return v.Owned() && len(v.Instances) > 0 && cmp.Or(v.cluster(v.OnTarget).ID, id) == id
}

// cluster returns the configured target or the configured source of the route.
func (v *View) cluster(target bool) clientswitch.Cluster {
	if target != v.reverse {
		return v.clusters[1]
	}
	return v.clusters[0]
}

func (v *View) silent(instance string) bool {
	if c := v.contacts[instance]; c != nil {
		return v.now.Sub(c.at) >= ResponseTimeout
	}
	return min(v.now.Sub(v.since), v.now.Sub(v.Instances[instance].Since)) >= ResponseTimeout
}

// registration returns the stored registration of an instance, with the changes that follow from the hold and the
// reports. The next leader could not derive them.
func (v *View) registration(instance string) Registration {
	r := v.Instances[instance]
	c := cmp.Or(v.contacts[instance], &contact{})
	r.Held = holdsAll(v.Hold) || r.Held && !v.applied(c)
	r.SharedID = r.SharedID || c.sharedID
	return r
}

// superseded returns the instances that have ended with a restart of their gateway. The successor of an instance with a
// state directory must have the secret of that directory. For other instances, the ID is the only evidence, so they
// count as missing. An instance with a shared ID may only have lost its connection.
func (v *View) superseded() map[string]bool {
	latest := map[identity]time.Time{}
	for _, c := range v.contacts {
		for _, succeeds := range []identity{c.identity(), {id: c.ID}} {
			if c.at.After(latest[succeeds]) {
				latest[succeeds] = c.at
			}
		}
	}
	ended := map[string]bool{}
	for instance, r := range v.Instances {
		if !v.silent(instance) || v.registration(instance).SharedID {
			continue
		}
		if latest[r.identity()].After(cmp.Or(v.contacts[instance], &contact{}).at) {
			ended[instance] = true
		}
	}
	return ended
}

// ahead reports whether a gateway follows a directive that the stored state lacks.
func (v *View) ahead(r *clientswitch.Report) bool {
	return r.Applied != nil && (r.Applied.Compare(v.Version) > 0 || r.Applied.Generation == v.Generation && r.OnTarget != v.OnTarget)
}

// claimsLoss reports whether a running instance follows a directive that the stored state lacks.
func (v *View) claimsLoss(c *contact) bool {
	return v.ahead(&c.Report) && !c.Leaving && !v.silent(c.Instance)
}

// aheadOfState lists the gateways for which claimsLoss is true. proven selects those with or without a valid seal.
func (v *View) aheadOfState(proven bool) (ids []string) {
	for _, c := range v.contacts {
		if c.proven == proven && v.claimsLoss(c) {
			ids = append(ids, c.ID)
		}
	}
	return union(ids, nil)
}

// listed returns the registered instances and those that are ahead, sorted by ID. The contact of an instance without a
// report has no time.
func (v *View) listed() (all []*contact) {
	superseded := v.superseded()
	for instance, r := range v.Instances {
		switch c := v.contacts[instance]; {
		case superseded[instance]:
		case c != nil:
			all = append(all, c)
		default:
			all = append(all, &contact{ID: r.ID, Instance: instance, Address: r.Address})
		}
	}
	for instance, c := range v.contacts { // they are not stored, so that a backup can still be restored
		if v.Instances[instance].ID == "" && v.claimsLoss(c) {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *contact) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Instance, b.Instance))
	})
	return all
}

// instances returns the instances that a switch needs, sorted by ID.
func (v *View) instances() []*contact {
	return slices.DeleteFunc(v.listed(), func(c *contact) bool {
		r, registered := v.Instances[c.Instance]
		return !registered || r.Excluded && v.Hold != nil
	})
}

// oldestFirst sorts instances by the time of their registration. A message names only the first ones, and a flood of new
// instances must not hide a real gateway.
func (v *View) oldestFirst(all []*contact) []*contact {
	slices.SortStableFunc(all, func(a, b *contact) int {
		return cmp.Or(v.Instances[a.Instance].Since, v.now).Compare(cmp.Or(v.Instances[b.Instance].Since, v.now))
	})
	return all
}

func (v *View) where(matches func(*contact) bool) (ids []string) {
	for _, c := range v.instances() {
		if matches(c) {
			ids = append(ids, c.ID)
		}
	}
	return slices.Compact(ids)
}

func (v *View) applied(c *contact) bool { return c.Applied != nil && *c.Applied == v.Version }

// IDs lists all gateways. This list and the following lists are sorted.
func (v *View) IDs() []string {
	return union(v.where(func(*contact) bool { return true }), v.aheadOfState(true))
}

// Unconfirmed lists the gateways that have not applied the directive, or have not confirmed its hold.
func (v *View) Unconfirmed() []string { return v.where(v.unconfirmed) }

func (v *View) unconfirmed(c *contact) bool {
	return !v.applied(c) || v.Hold != nil && (!c.Confirmed || c.Abandoned)
}

// MayStillHold lists the gateways that have not confirmed the end of HoldAll.
func (v *View) MayStillHold() []string { return v.where(v.mayStillHold) }

func (v *View) mayStillHold(c *contact) bool {
	return v.Owned() && v.Hold == nil && v.registration(c.Instance).Held
}

// SharedIDs lists the IDs that several registered gateways have.
func (v *View) SharedIDs() []string {
	seen := map[string]Registration{}
	return v.where(func(c *contact) bool {
		own := v.Instances[c.Instance]
		other, found := seen[c.ID]
		seen[c.ID] = own
		return found && (own.SharedID || own.State != other.State)
	})
}

// Abandoned lists the gateways that have ended the current hold by themselves.
func (v *View) Abandoned() []string {
	return v.where(func(c *contact) bool { return v.applied(c) && c.Abandoned })
}

// Unsurveyed lists the responsive gateways that have not sent the survey that was last requested.
func (v *View) Unsurveyed() []string {
	return v.where(func(c *contact) bool {
		return !v.silent(c.Instance) && !v.ahead(&c.Report) &&
			(v.survey(c) == nil || !v.surveyID.satisfiedBy(c.Survey.ID) && !v.anySurvey)
	})
}

func (v *View) survey(c *contact) *clientswitch.Survey {
	if c.Survey == nil || c.Survey.Generation != v.Generation {
		return nil
	}
	return c.Survey
}

// Unverified lists the gateways that do not know the cluster ID of the standby.
func (v *View) Unverified() []string {
	return v.where(func(c *contact) bool {
		return v.survey(c) != nil && c.Survey.Standby.Error == "" && c.Survey.Standby.ClusterID == ""
	})
}

// reconnectTime exceeds the default reconnect.backoff.max.ms of librdkafka, which is 10 seconds.
const reconnectTime = 15 * time.Second

// MayLackClients lists the gateways whose surveys may lack running clients. A survey has only the clients that reach a
// broker.
func (v *View) MayLackClients() []string {
	return v.where(func(c *contact) bool { return whyIncomplete(v, c) != "" })
}

// ObservedSince returns the time from which the surveys cover all requests that have passed through a gateway.
func (v *View) ObservedSince() time.Time {
	if v.Hold != nil && len(v.Excluded) > 0 {
		return v.now
	}
	times := []time.Time{v.RemovedAt}
	for _, c := range v.instances() {
		if v.survey(c) == nil || v.silent(c.Instance) || c.Survey.Dropped {
			return v.now
		}
		times = append(times, c.surveyedAt.Add(-time.Duration(c.Survey.ObservedSeconds*float64(time.Second))))
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// InHold returns the group members and the open transactions that the gateways report for the current hold.
func (v *View) InHold() (members []clientswitch.Member, open []clientswitch.Transaction) {
	for _, c := range v.instances() {
		if v.applied(c) {
			members = append(members, c.Members...)
			open = append(open, c.Transactions...)
		}
	}
	return members, open
}

// Clients merges the surveys of all gateways, because the connections of one client can use several gateways.
func (v *View) Clients() []clientswitch.Client {
	var all []clientswitch.Client
	for _, instance := range v.instances() {
		all = append(all, cmp.Or(v.survey(instance), &clientswitch.Survey{}).Clients...)
	}
	all = clientswitch.MergeClients(all)
	slices.SortFunc(all, func(a, b clientswitch.Client) int { return a.Identity().Compare(b.Identity()) })
	return all
}

func union[T cmp.Ordered](a, b []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

const lostState = "the gateway knows of a client switch that the route's state lacks; " +
	"if the name of the mirror or the route has changed, " +
	"change it back; otherwise run `causeway restore FILE` with a backup from after the last cutover; only if the route's configured " +
	"source has all records, you can instead stop all gateways, delete their --state, and restart them and their clients, which then use that source"

// problems returns the reasons why an instance cannot take part in a switch.
func (v *View) problems(c *contact) []string {
	return slices.Concat(v.whyUnresponsive(c), v.whyMisconfigured(c))
}

// whyUnresponsive returns the reasons why an instance would not confirm a hold.
func (v *View) whyUnresponsive(c *contact) []string {
	switch {
	case v.silent(c.Instance):
		return []string{"the leader has had no report since " + cmp.Or(c.at, v.since).UTC().Format(time.RFC3339)}
	case c.StateError != "":
		return []string{"the gateway cannot confirm a cutover, because it cannot write its --state: " + c.StateError}
	}
	return nil
}

// whyMisconfigured returns the reasons why a running instance would not reach the right cluster. An unreachable active
// cluster is not such a reason.
func (v *View) whyMisconfigured(c *contact) (all []string) {
	switch {
	case v.silent(c.Instance):
		return nil
	case v.ahead(&c.Report):
		return []string{lostState}
	case v.survey(c) == nil:
		return nil
	case c.Survey.Standby.Error != "":
		all = append(all, fmt.Sprintf("the gateway cannot reach cluster %s: %s", v.cluster(!v.OnTarget).Name, c.Survey.Standby.Error))
	}
	for i, found := range []clientswitch.Upstream{c.Survey.Active, c.Survey.Standby} {
		if want := v.cluster(v.OnTarget == (i == 0)); coordination.IsReplaced(want.ID, found.ClusterID) {
			all = append(all, fmt.Sprintf("the gateway's address of cluster %s leads to the cluster ID %s instead of %s", want.Name, found.ClusterID, want.ID))
		}
	}
	return all
}

// List describes each instance, sorted by ID. Any instance can claim the ID of another one, so they are not combined.
func (v *View) List(route string) []clientswitch.Gateway {
	all := []clientswitch.Gateway{}
	for _, instance := range v.listed() {
		all = append(all, clientswitch.Gateway{
			ID:       instance.ID,
			Instance: instance.Instance,
			Route:    route,
			Address:  instance.Address,
			State:    Starting,
			LastSeen: instance.at.UTC(),
			Problems: append([]string{}, v.problems(instance)...),
		})
		gateway := &all[len(all)-1]
		if instance.Applied != nil {
			gateway.State = Forwarding
			gateway.Cluster = v.cluster(instance.OnTarget).Name
			gateway.Generation = instance.Applied.Generation
		}
		if v.silent(instance.Instance) {
			gateway.State = Unresponsive
			continue
		} else if instance.Confirmed || v.Hold != nil && instance.Applied != nil && !instance.Abandoned {
			gateway.State = Holding
		}
		if s := v.survey(instance); s != nil {
			gateway.Clients = make([]clientswitch.Client, len(s.Clients))
			for i := range s.Clients {
				gateway.Clients[i] = shownClient(s.Clients[i])
			}
			if coordination.IsReplaced(v.cluster(instance.OnTarget).ID, s.Active.ClusterID) {
				gateway.State = Misconfigured
				gateway.Cluster = ""
			}
		}
	}
	return all
}

func (v *View) directive(route string, applied *clientswitch.Version) *clientswitch.Directive {
	d := &clientswitch.Directive{
		Version:  v.Version,
		Route:    route,
		Active:   v.cluster(v.OnTarget),
		Standby:  v.cluster(!v.OnTarget),
		OnTarget: v.OnTarget,
		Hold:     v.Hold,
		SurveyID: v.surveyID.String(),
	}
	if applied == nil || applied.Generation != v.Generation {
		d.Switch = v.lastSwitch()
	}
	if v.Used() { // until then, the active cluster can change within generation 0, and an old seal would prove a loss
		d.Seal = v.key.seal(d, v.digest)
	}
	return d
}

func (v *View) lastSwitch() *clientswitch.Switch {
	if v.Switch == nil {
		return nil
	}
	return &clientswitch.Switch{At: v.SwitchedAt, EpochShift: v.EpochShift, Drained: v.Switch.Drained, Topics: v.Switch.Topics}
}
