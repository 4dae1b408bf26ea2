package gateways

import (
	"cmp"
	"fmt"
	"maps"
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

// contact is the latest report of an instance, with its latest survey.
type contact struct {
	clientswitch.Report

	at, surveyedAt time.Time
	first          time.Time // of the first report to this leader
}

// View is an immutable snapshot of a Registry.
type View struct {
	Record

	// Switch began the generation. It is nil in generation 0.
	Switch *Switch

	now, since time.Time // since is when this leader began to accept reports
	directedAt time.Time // when this leader first had the current version
	reverse    bool
	clusters   [2]clientswitch.Cluster // the source and the target of the direction
	contacts   map[string]*contact     // by instance
	surveyID   string
	surveyedAt time.Time // when surveyID was requested
	anySurvey  bool      // an earlier survey counts as the requested one
	replaced   chan struct{}
}

// Owned reports whether the record of this direction is the current one.
func (v *View) Owned() bool { return v.Released == "" && (!v.reverse || v.Adopted != "") }

// ReclaimedFrom reports whether both directions own the gateways because of Registry.Reclaim, and this direction has not
// moved them since.
func (v *View) ReclaimedFrom(opposite *View) bool {
	bothOwn := v.Owned() && opposite.Owned() && v.Adopted == opposite.Adopted
	return bothOwn && v.Hold == nil && v.Generation <= opposite.Generation
}

// Moved reports whether the clients use the target of the direction.
func (v *View) Moved() bool { return v.OnTarget != v.reverse }

// DirectiveAge returns how long this leader has sent the current directive.
func (v *View) DirectiveAge() time.Duration { return v.now.Sub(v.directedAt) }

// Used reports whether a gateway has ever registered.
func (v *View) Used() bool { return len(v.Instances) > 0 || !v.RemovedAt.IsZero() }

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
	return v.now.Sub(cmp.Or(v.contacts[instance], &contact{at: v.since}).at) >= ResponseTimeout
}

// registration returns the stored registration of an instance, with the changes that follow from the hold and the
// reports. The next leader could not derive them.
func (v *View) registration(instance string) Registration {
	r := v.Instances[instance]
	c := cmp.Or(v.contacts[instance], &contact{})
	r.Held = v.Hold != nil && v.Hold.Phase == clientswitch.HoldAll || r.Held && !v.applied(c)
	for _, other := range v.contacts { // the margin allows for a late report of an instance that has ended
		if other != c && other.ID == r.ID && min(c.at.Sub(other.first), other.at.Sub(c.first)) >= clientswitch.PollTimeout {
			r.SharedID = true
		}
	}
	return r
}

// superseded reports whether an instance has ended with a restart of its gateway. An instance with a shared ID may only
// have lost its connection.
func (v *View) superseded(instance string) bool {
	if !v.silent(instance) || v.registration(instance).SharedID {
		return false
	}
	last := cmp.Or(v.contacts[instance], &contact{}).at
	for _, c := range v.contacts {
		if c.ID == v.Instances[instance].ID && c.at.After(last) {
			return true
		}
	}
	return false
}

// ahead reports whether a gateway follows a directive that the stored state lacks.
func (v *View) ahead(r *clientswitch.Report) bool {
	return r.Applied != nil && (r.Applied.Compare(v.Version) > 0 || r.Applied.Generation == v.Generation && r.OnTarget != v.OnTarget)
}

// instances returns the instances that a switch needs, sorted by ID. The contact of an instance without a report has no
// time.
func (v *View) instances() (all []*contact) {
	for instance, r := range v.Instances {
		if !v.superseded(instance) {
			all = append(all, cmp.Or(v.contacts[instance], &contact{Report: clientswitch.Report{ID: r.ID, Instance: instance, Address: r.Address}}))
		}
	}
	for instance, c := range v.contacts { // they are not stored, so that a backup can still be restored
		if v.Instances[instance].ID == "" && v.ahead(&c.Report) && !c.Leaving && !v.silent(instance) {
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *contact) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Instance, b.Instance))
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
func (v *View) IDs() []string { return v.where(func(*contact) bool { return true }) }

// Unresponsive lists the gateways that have not reported for ResponseTimeout.
func (v *View) Unresponsive() []string {
	return v.where(func(c *contact) bool { return v.silent(c.Instance) })
}

// Unconfirmed lists the gateways that have not applied the directive, or have not confirmed its hold.
func (v *View) Unconfirmed() []string {
	return v.where(func(c *contact) bool { return !v.applied(c) || v.Hold != nil && (!c.Confirmed || c.Abandoned) })
}

// MayStillHold lists the gateways that have not confirmed the end of HoldAll.
func (v *View) MayStillHold() []string {
	return v.where(func(c *contact) bool { return v.Owned() && v.Hold == nil && v.registration(c.Instance).Held })
}

// SharedIDs lists the IDs that several registered gateways have.
func (v *View) SharedIDs() []string {
	count := map[string]int{}
	return v.where(func(c *contact) bool {
		count[c.ID]++
		return count[c.ID] > 1 && v.Instances[c.Instance].SharedID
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
			(v.survey(c) == nil || c.Survey.ID != v.surveyID && !v.anySurvey)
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
	return v.where(func(c *contact) bool { return v.survey(c) != nil && c.Survey.Standby == clientswitch.Upstream{} })
}

// reconnectTime exceeds the default reconnect.backoff.max.ms of librdkafka, which is 10 seconds.
const reconnectTime = 15 * time.Second

// MayLackClients lists the gateways whose surveys may lack running clients. A survey has only the clients that reach a
// broker.
func (v *View) MayLackClients() []string {
	return v.where(func(c *contact) bool {
		s := v.survey(c)
		return s == nil || v.silent(c.Instance) || s.Active.Error != "" || s.ObservedSeconds < reconnectTime.Seconds()
	})
}

// ObservedSince returns the time from which the surveys cover all requests that have passed through a gateway.
func (v *View) ObservedSince() time.Time {
	times := []time.Time{v.RemovedAt}
	for _, c := range v.instances() {
		if v.survey(c) == nil || v.silent(c.Instance) {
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
	merged := map[[2]string]clientswitch.Client{}
	for _, c := range v.instances() {
		for _, one := range cmp.Or(v.survey(c), &clientswitch.Survey{}).Clients {
			key := [2]string{one.ClientID, one.Host}
			merged[key] = merge(one, merged[key])
		}
	}
	return slices.SortedFunc(maps.Values(merged), func(a, b clientswitch.Client) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host))
	})
}

func merge(merged, other clientswitch.Client) clientswitch.Client {
	if merged.Connections < other.Connections {
		merged, other = other, merged
	}
	merged.ProducerIDs = union(merged.ProducerIDs, other.ProducerIDs)
	if merged.Connections > 0 && other.Connections == 0 {
		return merged // as in a survey, closed connections count only if none is open
	}
	merged.Connections += other.Connections
	merged.SASL = merged.SASL || other.SASL
	merged.Software = cmp.Or(merged.Software, other.Software)
	merged.NoAcks = merged.NoAcks || other.NoAcks
	merged.Produces = union(merged.Produces, other.Produces)
	merged.Consumes = union(merged.Consumes, other.Consumes)
	merged.TransactionalIDs = union(merged.TransactionalIDs, other.TransactionalIDs)
	merged.Commits = union(merged.Commits, other.Commits)
	for _, m := range other.Members {
		if !slices.Contains(merged.Members, m) {
			merged.Members = append(slices.Clip(merged.Members), m)
		}
	}
	return merged
}

func union[T cmp.Ordered](a, b []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

const lostState = "the gateway follows a directive that the route's state lacks; if the name of the mirror or the route has changed, " +
	"change it back; otherwise run `causeway restore FILE` with a backup from after the last cutover; only if the route's configured " +
	"source has all records, you can instead stop all gateways, delete their --state, and restart them and their clients, which then use that source"

// problems returns the reasons why an instance cannot take part in a switch. An unreachable active cluster is not such
// a reason.
func (v *View) problems(c *contact) (all []string) {
	switch {
	case v.silent(c.Instance):
		return []string{"the leader has had no report since " + cmp.Or(c.at, v.since).UTC().Format(time.RFC3339)}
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

// List describes the gateways, sorted by ID. It combines the instances with one ID.
func (v *View) List(route string) []clientswitch.Gateway {
	all := []clientswitch.Gateway{}
	unresponsive := v.Unresponsive()
	for _, instance := range v.instances() {
		if len(all) == 0 || all[len(all)-1].ID != instance.ID {
			all = append(all, clientswitch.Gateway{ID: instance.ID, Route: route, Problems: []string{}})
		}
		gateway := &all[len(all)-1]
		gateway.Problems = append(gateway.Problems, v.problems(instance)...)
		if instance.at.Before(gateway.LastSeen) {
			continue
		}
		gateway.Address = instance.Address
		gateway.LastSeen = instance.at.UTC()
		gateway.State = Starting
		if instance.Applied != nil {
			gateway.State = Forwarding
			gateway.Cluster = v.cluster(instance.OnTarget).Name
			gateway.Generation = instance.Applied.Generation
		}
		if slices.Contains(unresponsive, instance.ID) {
			gateway.State = Unresponsive
			continue
		} else if instance.Confirmed || v.Hold != nil && instance.Applied != nil && !instance.Abandoned {
			gateway.State = Holding
		}
		if s := v.survey(instance); s != nil {
			gateway.Clients = append([]clientswitch.Client{}, s.Clients...)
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
		SurveyID: v.surveyID,
	}
	if v.Switch != nil && (applied == nil || applied.Generation != v.Generation) {
		d.Switch = &clientswitch.Switch{At: v.SwitchedAt, EpochShift: v.EpochShift, Topics: v.Switch.Topics}
	}
	return d
}
