package gateways

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
)

// outageSilence is the time without an outage report after which a gateway counts as stopped. Two reports to a leader
// that hangs must time out before the first outage report.
const outageSilence = 3 * ResponseTimeout

// outage is what one process has learned from the gateways since it last read the record. Its methods get the view of
// that read, and do no I/O.
//
// Another process may still reach the state, and may fail over. An unregistered gateway (a newcomer) would then keep
// writing to the old cluster. A newcomer is therefore admitted only if a registered instance keeps that failover from
// missing it. docs/adr/050-gateways-without-the-state.md lists the cases.
type outage struct {
	route   string
	process string // OutageResponse.Process

	newcomers  map[clientswitch.Newcomer]*newcomerState
	lastReport map[string]time.Time    // the latest outage report of each registered instance
	ended      map[string]stopEvidence // by registered instance
	outdated   bool                    // a gateway has proven a later directive than the view has
}

type newcomerState struct {
	lastReport     time.Time
	admitted, left bool
}

// stopEvidence is the evidence that a registered instance has stopped.
type stopEvidence int

const (
	leftHere stopEvidence = iota + 1
	removedByOperator
)

func newOutage(routeName, process string) *outage {
	return &outage{
		route:      routeName,
		process:    process,
		newcomers:  map[clientswitch.Newcomer]*newcomerState{},
		lastReport: map[string]time.Time{},
		ended:      map[string]stopEvidence{},
	}
}

func (c *contact) asNewcomer() clientswitch.Newcomer {
	if c.StateSecret != "" {
		return clientswitch.Newcomer{ID: c.ID, State: c.StateSecret}
	}
	return clientswitch.Newcomer{ID: c.ID, Instance: c.Instance}
}

// registeredAs returns the registered instances of a gateway.
func registeredAs(v *View, gateway clientswitch.Newcomer) (instances []string) {
	for instance, r := range v.Instances {
		sameProcess := instance == gateway.Instance || instance == placeholderOf(gateway)
		if r.identity() == (identity{gateway.ID, gateway.State}) && (r.State != "" || sameProcess) {
			instances = append(instances, instance)
		}
	}
	return instances
}

// respond processes an outage report. cutOff is false while the state is reachable, because the leader then decides about
// new gateways, and may have refused this one.
func (o *outage) respond(v *View, c *contact, report *clientswitch.OutageReport, cutOff bool) *clientswitch.OutageResponse {
	response := &clientswitch.OutageResponse{}
	gateway := c.asNewcomer()
	instances := registeredAs(v, gateway)
	if cutOff && c.Applied == nil && !c.Stopping {
		reachesStandby := v.OnTarget && report.ReachesSource || !v.OnTarget && report.ReachesTarget
		if err := o.admit(v, gateway, reachesStandby); err != nil {
			response.Refusal = err.Error()
		} else {
			response.Directive = v.directive(o.route, nil)
		}
	}

	newcomer := o.newcomers[gateway]
	if newcomer == nil && len(instances) == 0 {
		return response
	}
	response.Process = o.process

	sponsors := len(instances) > 0 || newcomer.admitted && o.hasEnded(v, c.ID)
	// An attacker with a stolen token can claim any version. A later directive therefore stops the admission of all
	// newcomers only if it has a valid seal.
	adopted := sponsors && !v.ahead(&c.Report) && o.adopt(c.Sponsored)
	o.outdated = o.outdated || sponsors && provesLater(v, o.route, &report.Report)
	for _, instance := range instances {
		o.lastReport[instance] = v.now
		if o.ended[instance] == removedByOperator { // the gateway runs after all
			delete(o.ended, instance)
		}
		// A gateway without a directive has also sent Report.Leaving, which a leader may have received.
		if report.LeavingAt == o.process && c.Applied != nil && adopted {
			o.ended[instance] = leftHere
		}
	}
	// When this newcomer has left, another one can rely on the stopped instance with its ID (see hasSuccessor). The
	// gateways that this newcomer has sponsored must be recorded first, or no leader would register them.
	if newcomer != nil && report.LeavingAt != "" && (adopted || !sponsors) {
		newcomer.left = true
	}

	if sponsors {
		o.listNewcomers(v.now, gateway, response)
	}
	return response
}

func (o *outage) listNewcomers(now time.Time, sponsor clientswitch.Newcomer, response *clientswitch.OutageResponse) {
	for gateway, newcomer := range o.newcomers {
		switch {
		case gateway == sponsor:
		case newcomer.left:
			response.Left = append(response.Left, gateway)
		case newcomer.admitted || now.Sub(newcomer.lastReport) < outageSilence:
			response.Newcomers = append(response.Newcomers, gateway)
		}
	}
}

// track returns the state of a newcomer, or nil if there are too many.
func (o *outage) track(gateway clientswitch.Newcomer) *newcomerState {
	if o.newcomers[gateway] == nil && len(o.newcomers) >= clientswitch.MaxSponsored {
		maps.DeleteFunc(o.newcomers, func(_ clientswitch.Newcomer, a *newcomerState) bool { return a.left || !a.admitted })
	}
	if o.newcomers[gateway] == nil && len(o.newcomers) < clientswitch.MaxSponsored {
		o.newcomers[gateway] = &newcomerState{}
	}
	return o.newcomers[gateway]
}

// adopt admits the newcomers of a sponsor, and reports whether all of them fit.
func (o *outage) adopt(sponsored []clientswitch.Newcomer) bool {
	for _, gateway := range sponsored {
		newcomer := o.track(gateway)
		if newcomer == nil {
			return false
		}
		newcomer.admitted = true
	}
	return true
}

func (o *outage) hasEnded(v *View, id string) bool {
	for instance := range o.ended {
		if v.Instances[instance].ID == id {
			return true
		}
	}
	return false
}

// hasSuccessor reports whether an admitted gateway with an ID may still run. It replaces the earlier registration of that
// ID as soon as it reaches a leader.
func (o *outage) hasSuccessor(id string) bool {
	for gateway, newcomer := range o.newcomers {
		if gateway.ID == id && newcomer.admitted && !newcomer.left {
			return true
		}
	}
	return false
}

// check fails if the view may lack the current directive. Neither a sponsor nor an operator can override that.
func (o *outage) check(v *View) error {
	switch {
	case v.since.IsZero() || !v.Owned():
		return errors.New("this process of the mirror has not read the active cluster before the outage")
	case v.Hold != nil || o.outdated:
		return errors.New("a cutover has started, and this process of the mirror does not know its result")
	case len(v.Instances) == 0:
		return errors.New("no gateway was registered before the outage, so a failover would miss a new gateway")
	}
	return nil
}

const restoreState = "restore the connection to the route's state, which is normally on the standby"

// admit returns nil if a gateway may follow the directive of the view.
func (o *outage) admit(v *View, gateway clientswitch.Newcomer, reachesStandby bool) error {
	if err := o.check(v); err != nil {
		return fmt.Errorf("%w; %s", err, restoreState)
	}
	if len(registeredAs(v, gateway)) > 0 { // it has never had a directive of a leader, so it has confirmed no hold
		return nil
	}
	newcomer := o.track(gateway)
	if newcomer == nil {
		return fmt.Errorf("%d gateways have started during the outage; %s", clientswitch.MaxSponsored, restoreState)
	}
	newcomer.lastReport = v.now

	for instance, evidence := range o.ended {
		// If the standby is up, an operator may have failed over without the instance, which is known to have stopped.
		blocksFailover := !reachesStandby && !o.hasSuccessor(v.Instances[instance].ID)
		newcomer.admitted = newcomer.admitted || evidence == removedByOperator || blocksFailover
	}
	if newcomer.admitted {
		return nil
	}
	ids := v.IDs()
	return fmt.Errorf("waiting until a registered gateway (%s) confirms that %s is still the active cluster; if these gateways have "+
		"stopped, and there was no failover during the outage, run %s; otherwise %s", human.FirstNames(ids),
		v.cluster(v.OnTarget).Name, cmdline.RemoveGateway(o.route, stoppedFirst(ids, gateway.ID)), restoreState)
}

// stoppedFirst prefers the ID of the newcomer, because its earlier instance is the most likely to have stopped.
func stoppedFirst(ids []string, newcomer string) string {
	if slices.Contains(ids, newcomer) {
		return newcomer
	}
	return cmp.Or(ids...)
}

// store ends the registrations of the stopped instances in the view of Registry.update. The newcomers that rely on them
// are registered with the same write.
func (o *outage) store(v *View) error {
	if !v.Owned() || !v.Used() {
		return errUnchanged
	}
	for gateway, newcomer := range o.newcomers {
		if newcomer.admitted && !newcomer.left {
			addPlaceholder(v, gateway, "")
		}
	}
	for instance, evidence := range o.ended {
		if evidence == leftHere || v.contacts[instance] == nil || v.silent(instance) {
			v.remove(instance)
			delete(v.Missing, instance)
		}
	}
	return nil
}

const placeholderPrefix = "sponsored-"

// placeholderOf returns the key under which a newcomer is registered until it reports to a leader. No SecretHash has
// the prefix, so a sponsor can neither take the registration of a real instance, nor report as the placeholder.
func placeholderOf(gateway clientswitch.Newcomer) string {
	return placeholderPrefix + clientswitch.SecretHash(gateway.ID+" "+gateway.State+" "+gateway.Instance)
}

// addPlaceholder registers a newcomer in the view of Registry.update. Beyond the limits, cutovers only warn of it.
func addPlaceholder(v *View, gateway clientswitch.Newcomer, actor string) {
	if len(registeredAs(v, gateway)) > 0 || cmp.Or(v.contacts[gateway.Instance], &contact{}).Leaving {
		return
	}
	key := placeholderOf(gateway)
	v.Instances[key] = Registration{ID: gateway.ID, State: gateway.State, Since: v.now.UTC(), Actor: actor}

	placeholders := 0
	for instance := range v.Instances {
		if strings.HasPrefix(instance, placeholderPrefix) {
			placeholders++
		}
	}
	if placeholders > clientswitch.MaxSponsored || len(v.Instances) > maxInstances {
		v.removeAsMissing(key, nil)
	}
}

// removePlaceholder is for a newcomer that has reached the leader.
func removePlaceholder(v *View, c *contact) {
	key := placeholderOf(c.asNewcomer())
	v.remove(key)
	delete(v.Missing, key)
}
