package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/route"
)

// SyncPlanner compares the topic configs and the ACLs of both clusters. *metasync.Syncer implements it.
type SyncPlanner interface {
	Plan(ctx context.Context) metasync.Plan
}

// SyncPlanTimeout limits how long the server reads the clusters for one plan.
const SyncPlanTimeout = time.Minute

// SyncPlan is the response of GET /api/v1/sync/plan.
type SyncPlan struct {
	List[metasync.Change]

	Configs metasync.State `json:"configs"`
	ACLs    metasync.State `json:"acls"`
}

func changeLister() lister[metasync.Change] {
	return lister[metasync.Change]{
		key: (*metasync.Change).ID,
		text: func(c *metasync.Change) []string {
			return []string{string(c.Kind), c.Topic, c.Name, string(c.Status), c.Reason}
		},
		sorts: map[string]func(a, b *metasync.Change) int{
			"status": func(a, b *metasync.Change) int { return cmp.Compare(a.Status, b.Status) },
		},
	}
}

// syncPlan reads both clusters for every request. An unreachable cluster is described in the response.
func (s *Server) syncPlan(w http.ResponseWriter, r *http.Request, _ Admin) {
	r, cancel := s.slow(w, r, SyncPlanTimeout)
	defer cancel()
	var plan metasync.Plan
	read := func() ([]metasync.Change, error) {
		if s.deps.SyncPlanner == nil {
			return nil, fmt.Errorf("%w: config sync and ACL sync need a controller with a YAML configuration file", route.ErrUnsupported)
		}
		plan = s.deps.SyncPlanner.Plan(r.Context())
		return plan.Changes, nil
	}
	if page, ok := scanPage(w, r, s.admission.scans, changeLister(), read); ok {
		respond(w, http.StatusOK, SyncPlan{List: page, Configs: plan.Configs, ACLs: plan.ACLs})
	}
}
