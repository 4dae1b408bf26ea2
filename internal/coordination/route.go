package coordination

import (
	"cmp"
	"context"
	"fmt"
	"strings"
)

// RouteStore holds the record of which route a cluster mirrors. Every controller and worker compares its configuration
// with the record before it joins, so that two routes cannot share a cluster by mistake.
type RouteStore interface {
	// UpdateRoute changes the route record atomically, unless the function change returns an error. It may call change
	// more than once. A missing record is treated as the zero Route. UpdateRoute may be called before Campaign or Run,
	// and it waits until the backend is reachable.
	UpdateRoute(ctx context.Context, change func(*Route) error) error
	// RouteLocation describes the location of the record for an operator, such as "the record routes/default/route in
	// directory state".
	RouteLocation() string
}

// Route identifies a route. An empty field is unknown and matches every value. Bootstrap addresses and cluster names
// are not part of the route's identity, because they may change and two routes may have the same default names.
type Route struct {
	SourceID string `json:"source_cluster_id,omitempty"` // the Kafka cluster ID
	TargetID string `json:"target_cluster_id,omitempty"`
	Group    string `json:"offsets_group,omitempty"` // identifies this route's checkpoints in a shared store
	ID       string `json:"route_id,omitempty"`      // route.id; not recorded in ZooKeeper
	Rename   string `json:"rename,omitempty"`        // the topic rename pattern, with the cluster names filled in
	// SourceBootstrap and TargetBootstrap are comma-separated bootstrap addresses. A controller stores its addresses
	// here after it has read the Kafka cluster ID. While Kafka is unreachable, a controller compares these addresses
	// instead of the cluster IDs. Merge does not compare the addresses.
	SourceBootstrap string `json:"source_bootstrap,omitempty"`
	TargetBootstrap string `json:"target_bootstrap,omitempty"`
	// Token is a random string that changes only if the record is deleted. Merge does not compare it.
	Token string `json:"token,omitempty"`
	// MigratedTo describes the store to which `causeway state migrate` has copied the route's state. Merge clears it,
	// because this store is then in use again.
	MigratedTo string `json:"migrated_to,omitempty"`
}

// Merge fills the empty fields of r from the other route, own. If the two routes have conflicting values, Merge
// returns the differences and changes nothing.
func (r *Route) Merge(own Route) (differences []Difference) {
	merged := *r
	merge := func(key, recorded, value string) string {
		if recorded == "" {
			return value
		}
		if value != "" && value != recorded {
			differences = append(differences, Difference{Key: key, Recorded: recorded, Own: value})
		}
		return recorded
	}
	merged.SourceID = merge("route.source.bootstrap (cluster ID)", r.SourceID, own.SourceID)
	merged.TargetID = merge("route.target.bootstrap (cluster ID)", r.TargetID, own.TargetID)
	merged.Group = merge("offsets.group", r.Group, own.Group)
	merged.ID = merge("route.id", r.ID, own.ID)
	merged.Rename = merge("route.topics.rename", r.Rename, own.Rename)
	merged.Token = cmp.Or(r.Token, own.Token)
	merged.MigratedTo = ""
	if differences == nil {
		*r = merged
	}
	return differences
}

// Difference describes a config key that has one value in this process and another value in the stored route record.
type Difference struct{ Key, Recorded, Own string }

// RouteMismatchError means that the route in a process's configuration does not match the stored route record.
type RouteMismatchError struct {
	Location    string // RouteStore.RouteLocation
	Differences []Difference
	Hint        string // if set, it replaces the advice to delete the record
}

func (e *RouteMismatchError) Error() string {
	const maxShown = 5 // limits the message, because a changed rename pattern causes a difference for every topic
	var shown []string
	for _, d := range e.Differences[:min(len(e.Differences), maxShown)] {
		shown = append(shown, fmt.Sprintf("%s is %q in this process, but %q in the stored route record",
			d.Key, d.Own, d.Recorded))
	}
	if e.Hint != "" {
		return fmt.Sprintf("the configuration is for another route than %s: %s. %s",
			e.Location, strings.Join(shown, "; "), e.Hint)
	}
	return fmt.Sprintf("the configuration is for another route than the recorded one: %s. Correct the configuration, "+
		"or give this route its own coordination.cluster. To change the recorded route "+
		"on purpose, stop all of its processes and delete %s. A different Kafka cluster also needs new checkpoints: see "+
		"docs/guides/operations.md#change-the-route", strings.Join(shown, "; "), e.Location)
}
