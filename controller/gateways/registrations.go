package gateways

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/human"
)

// Registration is a registered instance of a gateway.
type Registration struct {
	ID      string    `json:"id"`
	Address string    `json:"address"`
	State   string    `json:"state,omitempty"` // the hash of Report.StateSecret
	Since   time.Time `json:"since"`
	Actor   string    `json:"actor,omitempty"` // the name of the token
	// SharedID is true if another instance with this ID has run at the same time, and could be mistaken for a restart.
	SharedID bool `json:"shared_id,omitempty"`
	// Held is true from HoldAll until the instance has applied a later directive without that phase.
	Held bool `json:"held,omitempty"`
	// Excluded is true if the latest hold has continued without the instance.
	Excluded bool `json:"excluded,omitempty"`
}

func (r Registration) identity() identity { return identity{r.ID, r.State} }

// Absence is an instance whose registration has ended without evidence that its process has stopped.
type Absence struct {
	ID    string `json:"id"`
	State string `json:"state,omitempty"`
	// ReplacedIn is the generation in which another instance with the same ID took its place, or nil. That is most likely a
	// restart, so only the next switch warns of it.
	ReplacedIn *int32 `json:"replaced_in,omitempty"`
}

// The limits keep a Record and a plan within one row each.
const (
	maxInstances = 500
	// MaxNamed limits the other stored lists of gateways.
	MaxNamed = 100
	// others replaces the gateways beyond that limit. It is not a valid ID.
	others = "(others)"
)

// All selects all unresponsive and missing gateways in Registry.Remove.
const All = "*"

// Named limits a list of gateway IDs for storage.
func Named(ids []string) []string {
	if len(ids) <= MaxNamed {
		return ids
	}
	return append(slices.Clone(ids[:MaxNamed-1]), others)
}

// The methods below change the record, so only the view of Registry.update may be used.

func (v *View) add(c *contact) {
	v.Instances[c.Instance] = Registration{ID: c.ID, Address: c.Address, State: c.StateSecret, Since: v.now.UTC(), Actor: c.actor}
	v.UsedSince = cmp.Or(v.UsedSince, v.now.UTC())
	for instance, absent := range v.Missing {
		switch {
		case instance == c.Instance || absent.State != "" && absent.State == c.StateSecret:
			delete(v.Missing, instance)
		case absent.ID == c.ID && absent.ReplacedIn == nil:
			absent.ReplacedIn = new(v.Generation)
			v.Missing[instance] = absent
		}
	}
}

func (v *View) remove(instance string) {
	if _, found := v.Instances[instance]; found {
		delete(v.Instances, instance)
		v.RemovedAt = v.now.UTC()
	}
}

// removeAsMissing ends the registration of an instance that may still run.
func (v *View) removeAsMissing(instance string, replacedIn *int32) {
	if len(v.Missing) < MaxNamed {
		r := v.Instances[instance]
		v.Missing[instance] = Absence{ID: r.ID, State: r.State, ReplacedIn: replacedIn}
	} else {
		v.Missing[others] = Absence{ID: others}
	}
	v.remove(instance)
}

func (v *View) removeSuperseded() {
	for instance := range v.superseded() {
		if v.Instances[instance].State == "" {
			v.removeAsMissing(instance, new(v.Generation))
		} else {
			v.remove(instance)
		}
	}
}

// evictShortLived removes one unresponsive instance that has reported for less than ResponseTimeout. A gateway that has
// served clients for longer keeps its registration, so a flood cannot turn its blocker into a warning.
func (v *View) evictShortLived() bool {
	for instance, r := range v.Instances {
		if c := v.contacts[instance]; c != nil && c.at.Sub(r.Since) < ResponseTimeout && v.silent(instance) {
			v.removeAsMissing(instance, nil)
			return true
		}
	}
	return false
}

// auditEventsPerHour keeps a flood of registrations from displacing other events.
const auditEventsPerHour = 20

// audit reports the changes of the registrations. Registry.writing guards it.
type audit struct {
	began   time.Time // the start of the current hour
	emitted int
}

func (a *audit) record(deps *Deps, before, after *Record) {
	added := onlyIn(after.Instances, before.Instances)
	removed := onlyIn(before.Instances, after.Instances)
	if added == "" && removed == "" {
		return
	}
	if time.Since(a.began) > time.Hour {
		*a = audit{began: time.Now()}
	}
	if a.emitted == auditEventsPerHour {
		deps.Log.Info("the registered gateways have changed", "added", added, "removed", removed)
		return
	}

	a.emitted++
	event := events.Event{
		Type:     events.GatewaysChanged,
		Severity: events.Info,
		Message: fmt.Sprintf("gateways in generation %d: added %s; removed %s",
			after.Generation, cmp.Or(added, "none"), cmp.Or(removed, "none")),
	}
	if a.emitted == auditEventsPerHour {
		event.Reason = "for up to an hour, further changes are only logged"
	}
	deps.Events.Emit(event)
}

// onlyIn describes the first registrations that another set lacks.
func onlyIn(these, other map[string]Registration) string {
	var names []string
	for _, instance := range slices.Sorted(maps.Keys(these)) {
		if other[instance].ID == "" {
			r := these[instance]
			names = append(names, fmt.Sprintf("%s (instance %s, token %s)", r.ID, instance, r.Actor))
		}
	}
	return human.FirstNames(names)
}
