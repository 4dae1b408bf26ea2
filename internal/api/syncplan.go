package api

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/route"
)

func syncPlanOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/sync/plan",
			scope:   scopeAdmin,
			access:  accessRead,
			pool:    poolScans,
			timeout: SyncPlanTimeout,
			handler: respondsJSON(http.StatusOK, changeLister().parsePage, newSyncPlanReader, syncPlanReader.get),
		},
		{
			pattern:  "POST /api/v1/sync/apply",
			scope:    scopeAdmin,
			access:   accessOperator,
			isDryRun: isSyncApplyDryRun,
			pool:     poolScans,
			timeout:  SyncPlanTimeout,
			handler:  respondsJSON(http.StatusOK, parseSyncApply, newSyncPlanReader, syncPlanReader.apply),
		},
	}
}

// SyncPlanner compares the topic configs and the ACLs of both clusters, and applies held changes. *metasync.Syncer
// implements it.
type SyncPlanner interface {
	Plan(ctx context.Context) metasync.Plan
	ApplyHeld(ctx context.Context, req metasync.ApplyRequest) (metasync.HeldTopics, error)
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

var errNoSync = fmt.Errorf("%w: config sync and ACL sync need a controller with a YAML configuration file", route.ErrUnsupported)

// syncPlanReader serves the plan of config sync and ACL sync, and its held changes.
type syncPlanReader struct {
	planner SyncPlanner // may be nil
}

func newSyncPlanReader(ex *exchange) syncPlanReader {
	return syncPlanReader{planner: ex.route.deps.SyncPlanner}
}

// get reads both clusters for every request. An unreachable cluster is described in the response.
func (h syncPlanReader) get(ctx context.Context, wanted page) (SyncPlan, error) {
	if h.planner == nil {
		return SyncPlan{}, errNoSync
	}
	plan := h.planner.Plan(ctx)
	changes, err := changeLister().list(plan.Changes, wanted)
	return SyncPlan{List: changes, Configs: plan.Configs, ACLs: plan.ACLs}, err
}

func isSyncApplyDryRun(body io.Reader) bool {
	var req metasync.ApplyRequest
	err := decode(body, &req)
	return err == nil && req.DryRun
}

func parseSyncApply(p *parser) metasync.ApplyRequest {
	body := jsonBody[metasync.ApplyRequest](p)
	if !p.failed() && len(body.Topics) == 0 {
		p.check(&route.InvalidError{Key: "topics", Value: "[]", Reason: "must name at least one topic"})
	}
	return body
}

func (h syncPlanReader) apply(ctx context.Context, req metasync.ApplyRequest) (metasync.HeldTopics, error) {
	if h.planner == nil {
		return metasync.HeldTopics{}, errNoSync
	}
	return h.planner.ApplyHeld(ctx, req)
}
