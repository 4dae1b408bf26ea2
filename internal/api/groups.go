package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/internal/route"
)

// GroupSyncer syncs the consumer groups of a route. *groupsync.Syncer implements it and documents the methods.
type GroupSyncer interface {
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

func (s *Server) listGroups(w http.ResponseWriter, r *http.Request, _ Admin) {
	summary := GroupSync{Enabled: s.deps.Groups != nil, States: map[groupsync.State]int{}, Problems: []string{}}
	var all []groupsync.Group
	if summary.Enabled {
		status, err := s.deps.Groups.Status()
		if err != nil {
			writeAdminError(w, err)
			return
		}
		all = status.Groups
		summary.LastRound = status.Round
		summary.IntervalSeconds = status.Interval.Seconds()
		summary.AgeSeconds = time.Since(status.Current).Seconds()
		if status.Error != "" {
			summary.Problems = append(summary.Problems, "failed to list the consumer groups: "+status.Error)
		}
		summary.Problems = append(summary.Problems, status.Unmatched...)
	}
	for i := range all {
		summary.States[all[i].State]++
	}
	if page, ok := pageOf(w, r, groupLister(), all); ok {
		for i := range page.Items {
			page.Items[i].Partitions = nil
		}
		respond(w, http.StatusOK, GroupList{page, summary})
	}
}

func (s *Server) getGroup(w http.ResponseWriter, r *http.Request, _ Admin) {
	s.respondGroup(w, r, GroupSyncer.Status)
}

// syncGroup runs a round of group sync, and responds with the group's result.
func (s *Server) syncGroup(w http.ResponseWriter, r *http.Request, _ Admin) {
	force, err := parseFlag(r.URL.Query(), "force")
	if err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return
	}
	var req groupsync.Request
	if force {
		req.Force = r.PathValue("group")
		req.Topics = r.URL.Query()["topics"]
	}
	s.extendDeadline(w, s.cfg.MaxWait)
	s.respondGroup(w, r, func(syncer GroupSyncer) (*groupsync.Status, error) { return syncer.SyncNow(r.Context(), req) })
}

// respondGroup responds with the status of the group that the path names.
func (s *Server) respondGroup(w http.ResponseWriter, r *http.Request, read func(GroupSyncer) (*groupsync.Status, error)) {
	if s.deps.Groups == nil {
		writeAdminError(w, fmt.Errorf("%w: %s", route.ErrNotFound, GroupSyncOff))
		return
	}
	status, err := read(s.deps.Groups)
	if err != nil {
		writeAdminError(w, err)
		return
	}
	name := r.PathValue("group")
	group, found := status.Group(name)
	switch {
	case found:
	case status.Round.IsZero():
		err = fmt.Errorf("%w: consumer group %q is not known yet: the first round of group sync has not finished", route.ErrNotFound, name)
	case status.Error != "":
		err = fmt.Errorf("%w: consumer group %q is not known: failed to list the consumer groups: %s", route.ErrNotFound, name, status.Error)
	default:
		err = fmt.Errorf("%w: consumer group %q is not synced: route.sync.groups does not select it, it has no committed offsets "+
			"on the source, the principal may not describe it, or its topics are promoted (`causeway groups sync GROUP --force` syncs those)", route.ErrNotFound, name)
	}
	writeResult(w, http.StatusOK, group, err)
}

// parseFlag parses a boolean query parameter whose default is false.
func parseFlag(q url.Values, key string) (bool, error) {
	text := q.Get(key)
	if q.Has(key) && text != "true" && text != "false" {
		return false, fmt.Errorf("query parameter %s %q: must be true or false", key, text)
	}
	return text == "true", rejectRepeated(q)
}
