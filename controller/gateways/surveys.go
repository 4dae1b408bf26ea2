package gateways

import (
	"cmp"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/status"
)

// surveyEntry is a client as one gateway lists it. The gateways of a route can use different listeners.
type surveyEntry struct {
	active, standby *clientswitch.Listener // nil if unknown
	client          clientswitch.Client
	gatewayProblems []string // why the gateway cannot take part in a switch
}

func surveyEntries(
	view *View, named func([]clientswitch.Client) []clientswitch.Client,
) map[clientswitch.Identity][]surveyEntry {
	all := map[clientswitch.Identity][]surveyEntry{}
	for _, instance := range view.instances() {
		survey := cmp.Or(view.survey(instance), &clientswitch.Survey{})
		entry := surveyEntry{active: survey.Active.Listener, standby: survey.Standby.Listener, gatewayProblems: view.problems(instance)}
		for _, client := range named(slices.Clone(survey.Clients)) {
			entry.client = client
			all[client.Identity()] = append(all[client.Identity()], entry)
		}
	}
	return all
}

// removalTime is how long the clients of a removed gateway may need to time out, and to connect to another gateway.
const removalTime = time.Minute

// checkListComplete warns if the list of clients can be incomplete. It never blocks, because a client can cause that.
func checkListComplete(view *View) (found finding.Set) {
	reason := finding.Of(status.ClientListIncomplete)
	for _, instance := range view.instances() {
		if why := whyIncomplete(view, instance); why != "" {
			found.AddSubject(reason, status.ScopeResource, instance.ID, why)
		} else if instance.Survey.DroppedIdle {
			found.AddSubject(reason, status.ScopeResource, instance.ID, "it has omitted clients that use no topic or group")
		}
	}
	if view.Hold != nil {
		found.AddResources(reason, view.Excluded, "it was excluded from the switch, so its clients are not listed")
	}
	if !view.RemovedAt.IsZero() && view.now.Sub(view.RemovedAt) < removalTime {
		found.Add(reason, "a gateway has just been stopped or removed")
	}
	return found
}

// whyIncomplete returns why a survey may lack clients that use a topic or a group, or "" if it has all of them.
func whyIncomplete(view *View, instance *contact) string {
	switch survey := view.survey(instance); {
	case survey == nil:
		return "it has not listed its clients"
	case view.silent(instance.Instance):
		return "it does not report, so its list is old"
	case survey.Active.Error != "" || survey.Outage:
		return "the active cluster or a part of it is unavailable, so it lists only the clients that it has served before"
	case survey.Dropped:
		return "its list has reached the size limit"
	case survey.ObservedSeconds < reconnectTime.Seconds():
		return "it has just started or switched"
	}
	return ""
}
