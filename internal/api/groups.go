package api

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/route"
)

func groupOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/groups",
			scope:   scopeAdmin,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, groupLister().parsePage, newConsumerGroups, consumerGroups.list),
		},
		{
			pattern:    "GET /api/v1/groups/{group}",
			scope:      scopeAdmin,
			access:     accessRead,
			directions: toDirectionOfGroup,
			handler:    respondsJSON(http.StatusOK, inPath("group"), newConsumerGroups, consumerGroups.get),
		},
		{
			pattern:    "POST /api/v1/groups/{group}/sync",
			scope:      scopeAdmin,
			access:     accessOperator,
			directions: syncGroupInItsDirections,
			timeout:    untilMaxWait,
			handler:    respondsJSON(http.StatusOK, parseGroupSyncInput, newConsumerGroups, consumerGroups.sync),
		},
	}
}

// GroupSyncer syncs the consumer groups of a route. *groupsync.Syncer implements it and documents the methods.
type GroupSyncer interface {
	Enabled() bool
	Status() (*groupsync.Status, error)
	SyncNow(ctx context.Context, req groupsync.Request) (*groupsync.Status, error)
}

// GroupList is the response of GET /api/v1/groups.
type GroupList struct {
	List[groupsync.Group]

	Sync GroupSync `json:"sync"`
}

// GroupSync describes the group sync of the whole route.
type GroupSync struct {
	Enabled         bool                    `json:"enabled"`
	IntervalSeconds float64                 `json:"interval_seconds"`
	LastRound       time.Time               `json:"last_round,omitzero"`
	AgeSeconds      float64                 `json:"age_seconds"` // see the metric causeway_group_sync_age_seconds
	States          map[groupsync.State]int `json:"states"`      // the number of groups in each state
	// Problems lists the failure to list the groups, and the patterns that match no group.
	Problems []string `json:"problems"`
}

// GroupSyncOff explains how to turn on group sync.
const GroupSyncOff = "consumer group sync is off; set route.sync.groups.include (--groups)"

const reasonRemoved = "the offsets of the group were deleted on the source, and are removed from the target"

func groupLister() lister[groupsync.Group] {
	severity := func(g *groupsync.Group) int { return slices.Index(groupsync.States(), g.State) }
	return lister[groupsync.Group]{
		key: func(g *groupsync.Group) string { return g.Group },
		text: func(g *groupsync.Group) []string {
			return append([]string{g.Group, string(g.State), string(g.Problem)}, g.Topics...)
		},
		sorts: map[string]func(a, b *groupsync.Group) int{
			"group":           func(a, b *groupsync.Group) int { return cmp.Compare(a.Group, b.Group) },
			"state":           func(a, b *groupsync.Group) int { return cmp.Compare(severity(a), severity(b)) },
			"partition_count": func(a, b *groupsync.Group) int { return cmp.Compare(a.PartitionCount, b.PartitionCount) },
			"last_sync":       func(a, b *groupsync.Group) int { return a.LastSync.Compare(b.LastSync) },
		},
	}
}

// consumerGroups serves the results of group sync.
type consumerGroups struct {
	syncer    GroupSyncer // nil if group sync is off
	routeName string
}

func newConsumerGroups(ex *exchange) consumerGroups {
	h := consumerGroups{routeName: ex.route.deps.Identity.Route.ID().Name}
	if syncer := ex.route.deps.Groups; syncer != nil && syncer.Enabled() {
		h.syncer = syncer
	}
	return h
}

func (h consumerGroups) list(_ context.Context, wanted page) (GroupList, error) {
	summary := GroupSync{Enabled: h.syncer != nil, States: map[groupsync.State]int{}, Problems: []string{}}
	var all []groupsync.Group
	if summary.Enabled {
		latest, err := h.syncer.Status()
		if err != nil {
			return GroupList{}, err
		}
		all = latest.Groups
		summary.LastRound = latest.Round
		summary.IntervalSeconds = latest.Interval.Seconds()
		summary.AgeSeconds = time.Since(latest.Current).Seconds()
		if latest.Error != "" {
			summary.Problems = append(summary.Problems, "failed to list the consumer groups: "+latest.Error)
		}
		summary.Problems = append(summary.Problems, latest.Unmatched...)
	}
	for i := range all {
		summary.States[all[i].State]++
	}

	list, err := groupLister().list(all, wanted)
	if err != nil {
		return GroupList{}, err
	}
	for i := range list.Items {
		list.Items[i].Partitions = nil
	}
	return GroupList{List: list, Sync: summary}, nil
}

func (h consumerGroups) get(_ context.Context, name string) (groupsync.Group, error) {
	if h.syncer == nil {
		return groupsync.Group{}, notFoundf(GroupSyncOff)
	}
	latest, err := h.syncer.Status()
	if err != nil {
		return groupsync.Group{}, err
	}
	return h.find(latest, name)
}

type groupSyncInput struct {
	group  string
	force  bool
	topics []string // limits force
}

func parseGroupSyncInput(p *parser) groupSyncInput {
	return groupSyncInput{group: p.request.PathValue("group"), force: p.flag("force"), topics: p.texts("topics")}
}

// sync runs a round of group sync, and returns the group's result.
func (h consumerGroups) sync(ctx context.Context, input groupSyncInput) (groupsync.Group, error) {
	if h.syncer == nil {
		return groupsync.Group{}, notFoundf(GroupSyncOff)
	}
	var req groupsync.Request
	if input.force {
		req.Force = input.group
		req.Topics = input.topics
	}
	latest, err := h.syncer.SyncNow(ctx, req)
	if err != nil {
		return groupsync.Group{}, err
	}

	if slices.Contains(latest.Removed, input.group) {
		result := groupsync.Result{State: groupsync.Skipped, Reason: reasonRemoved}
		return groupsync.Group{Group: input.group, Result: result, Topics: []string{}}, nil
	}
	return h.find(latest, input.group)
}

// find returns the status of a group, or the reason why it has none.
func (h consumerGroups) find(latest *groupsync.Status, name string) (groupsync.Group, error) {
	group, found := latest.Group(name)
	switch {
	case found:
		return group, nil
	case latest.Round.IsZero():
		return group, notFoundf("consumer group %q is not known yet: the first round of group sync has not finished", name)
	case latest.Error != "":
		return group, notFoundf("consumer group %q is not known: failed to list the consumer groups: %s", name, latest.Error)
	}
	return group, notFoundf("consumer group %q is not synced: route.sync.groups does not select it, "+
		"it has no committed offsets on the source, the principal may not describe it, "+
		"or its topics are promoted (%s syncs those)", name, route.CommandLine(h.routeName, "groups sync GROUP --force"))
}

// directionsOfGroup returns the directions that sync the group in the path of the request.
func directionsOfGroup(pair directionPair) ([]*HostedRoute, error) {
	return pair.having("/api/v1/groups/" + url.PathEscape(pair.ex.request.PathValue("group")))
}

// toDirectionOfGroup is a directionRule.
func toDirectionOfGroup(pair directionPair) error {
	switch directions, err := directionsOfGroup(pair); {
	case err != nil:
		return err
	case len(directions) > 1:
		return pair.directionRequired("both sync this group, so add direction=forward or direction=reverse")
	case len(directions) == 1:
		pair.serve(directions[0])
	default:
		pair.serve(pair.first) // the handler explains why the group is not synced
	}
	return nil
}

// syncGroupInItsDirections is a directionRule. A group can consume topics of both directions, so both sync it. The
// response shows a problem if either direction has one.
func syncGroupInItsDirections(pair directionPair) error {
	input := parseGroupSyncInput(newParser(pair.ex.request, 0)) // the handler rejects invalid parameters
	if input.force {
		return forceGroupInOneDirection(pair, input.topics)
	}

	ctx := pair.ex.request.Context()
	first := pair.repeat(ctx, pair.first)
	second := pair.repeat(ctx, pair.second)
	shown := first
	for _, response := range []*recordedResponse{first, second} {
		if response.code == http.StatusNotFound {
			continue
		}
		var group groupsync.Group
		if err := response.decode(&group); err != nil {
			return err
		}
		if !shown.succeeded() || !group.Synced() {
			shown = response
		}
	}
	shown.writeTo(pair.ex.response)
	return nil
}

// forceGroupInOneDirection never serves both directions, because a forced sync replaces the commits of consumers. The
// wrong direction would replace them on the cluster on which the group is active.
func forceGroupInOneDirection(pair directionPair, topics []string) (err error) {
	var directions []*HostedRoute
	if len(topics) == 0 {
		if directions, err = directionsOfGroup(pair); err != nil {
			return err
		}
	}
	for _, topic := range topics {
		direction, err := pair.withTopic(topic)
		if err != nil {
			return err
		}
		directions = append(directions, direction)
	}

	if len(slices.Compact(directions)) != 1 {
		return pair.directionRequired("limit the forced sync to the topics of one direction with --topics or ?topics=")
	}
	pair.serve(directions[0])
	return nil
}
