package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

func cutoverOperations() []operation {
	return []operation{
		{
			pattern:          "POST /api/v1/cutovers",
			scope:            scopeAdmin,
			access:           accessOperator,
			pool:             poolInspections,
			directions:       toDirectionOfCutover,
			includesUnlisted: true,
			includesSingle:   true,
			isDryRun:         isCutoverDryRun,
			preemptsReaders:  true,
			requires:         requireCutovers,
			timeout:          cutoverTimeout,
			handler:          respondsJSON(http.StatusOK, jsonBody[cutover.Request], newCutoverPlanner, cutoverPlanner.start),
		},
		{
			pattern:    "GET /api/v1/cutovers",
			directions: toPlansOfBothDirections,
			scope:      scopeAdmin,
			access:     accessRead,
			requires:   requireCutovers,
			timeout:    cutoverTimeout,
			handler:    respondsJSON(http.StatusOK, planLister().parsePage, newCutoverLists, cutoverLists.plans),
		},
		{
			pattern:          "GET /api/v1/cutovers/{id}",
			scope:            scopeAdmin,
			access:           accessRead,
			directions:       toDirectionOfPlan,
			includesUnlisted: true,
			requires:         requireCutovers,
			timeout:          cutoverTimeout,
			handler:          respondsJSON(http.StatusOK, inPath("id"), newCutoverPlanner, cutoverPlanner.plan),
		},
		{
			pattern:          "POST /api/v1/cutovers/{id}/cancel",
			scope:            scopeAdmin,
			access:           accessOperator,
			directions:       toDirectionOfPlan,
			includesUnlisted: true,
			requires:         requireCutovers,
			timeout:          cutoverTimeout,
			handler:          respondsJSON(http.StatusOK, inPath("id"), newCutoverPlanner, cutoverPlanner.cancel),
		},
		{
			pattern:  "GET /api/v1/promotions",
			scope:    scopeAdmin,
			access:   accessRead,
			pool:     poolInspections,
			requires: requireCutovers,
			timeout:  cutoverTimeout,
			handler:  respondsJSON(http.StatusOK, promotionLister().parsePage, newCutoverLists, cutoverLists.promotions),
		},
		{
			pattern:  "GET " + placementPath,
			scope:    scopeAdmin,
			access:   accessRead,
			pool:     poolInspections,
			requires: requireCutovers,
			timeout:  cutoverTimeout,
			handler:  respondsJSON(http.StatusOK, parseDiscover, cutoversOf, Cutovers.Placement),
		},
		{
			pattern:  "GET " + placementPath + "/{topic}",
			scope:    scopeAdmin,
			access:   accessRead,
			pool:     poolInspections,
			requires: requireCutovers,
			timeout:  cutoverTimeout,
			handler:  respondsJSON(http.StatusOK, topicInPath, cutoversOf, Cutovers.TopicHistory),
		},
		{
			pattern:  "GET /api/v1/readiness",
			scope:    scopeAdmin,
			access:   accessRead,
			pool:     poolInspections,
			requires: requireCutovers,
			timeout:  cutoverTimeout,
			handler:  respondsJSON(http.StatusOK, parseTopicPatterns, newCutoverPlanner, cutoverPlanner.readiness),
		},
	}
}

// Cutovers promotes topics, fails over and fails back. *cutover.Manager implements it and documents the methods.
type Cutovers interface {
	Start(ctx context.Context, req cutover.Request) (cutover.Plan, error)
	Cancel(ctx context.Context, id string) (cutover.Plan, error)
	AbandonRebuild(ctx context.Context, topic string) (bool, error)
	Plan(ctx context.Context, id string) (cutover.Plan, error)
	Plans(ctx context.Context) ([]cutover.Plan, error)
	Placement(ctx context.Context, discover bool) (cutover.Placement, error)
	TopicHistory(ctx context.Context, name string) (cutover.TopicHistory, error)
	DescribePromotions(ctx context.Context) ([]cutover.Promotion, error)
	Readiness(ctx context.Context, patterns []string) (cutover.Readiness, error)
	Urgent() bool
}

// cutoverTimeout limits a request that reads the clusters. It is below the client's timeout.
const cutoverTimeout = 50 * time.Second

func cutoversOf(ex *exchange) Cutovers { return ex.route.deps.Cutovers }

func requireCutovers(ex *exchange) error {
	if cutoversOf(ex) == nil {
		return fmt.Errorf("%w: cutovers need a controller that has the addresses of both clusters and of the "+
			"checkpoint store", route.ErrUnsupported)
	}
	return nil
}

// isCutoverDryRun reports whether a request only asks for the plan of a cutover. The handler later decodes the same
// bytes with the same function, so a repeated or differently spelled field cannot make the two disagree.
func isCutoverDryRun(body io.Reader) bool {
	var req cutover.Request
	err := decode(body, &req)
	return err == nil && req.DryRun
}

func parseTopicPatterns(p *parser) []string { return p.texts("topics") }

func parseDiscover(p *parser) bool { return p.flag("discover") }

// cutoverPlanner serves the requests whose responses have a summary.
type cutoverPlanner struct {
	cutovers Cutovers
	mirror   Mirror
	reader   *readerCapacity // may be nil
	route    route.Route
}

func newCutoverPlanner(ex *exchange) cutoverPlanner {
	return cutoverPlanner{
		cutovers: cutoversOf(ex),
		mirror:   ex.route.view.mirror,
		reader:   ex.reader,
		route:    ex.route.deps.Identity.Route,
	}
}

func (h cutoverPlanner) texts() summary.Context {
	return summaryContext(h.route.ID().Name, h.route.Source, h.route.Target)
}

func (h cutoverPlanner) start(ctx context.Context, req cutover.Request) (cutover.Plan, error) {
	if err := h.reader.checkPatterns(req.Topics); err != nil {
		return cutover.Plan{}, err
	}
	req.ByViewer = h.reader.restricts()
	return h.summarized(h.cutovers.Start(ctx, req))
}

func (h cutoverPlanner) plan(ctx context.Context, id string) (cutover.Plan, error) {
	return h.summarized(h.cutovers.Plan(ctx, id))
}

func (h cutoverPlanner) cancel(ctx context.Context, id string) (cutover.Plan, error) {
	return h.summarized(h.cutovers.Cancel(ctx, id))
}

func (h cutoverPlanner) summarized(plan cutover.Plan, err error) (cutover.Plan, error) {
	if err != nil {
		return plan, err
	}
	var outlook summary.Outlook
	if plan.Kind == cutover.Failover && plan.State == planstate.Planned {
		verdict := &h.mirror.Status().Route
		outlook = summary.Outlook{Readiness: verdict.Failover, Conditions: verdict.Conditions}
	}
	plan.Summary = summary.OfPlan(&plan, outlook, h.texts())
	return plan, nil
}

func (h cutoverPlanner) readiness(ctx context.Context, patterns []string) (cutover.Readiness, error) {
	if err := h.reader.checkPatterns(patterns); err != nil {
		return cutover.Readiness{}, err
	}
	readiness, err := h.cutovers.Readiness(ctx, patterns)
	if err != nil {
		return cutover.Readiness{}, err
	}
	readiness.Summary = summary.OfReadiness(&readiness, h.texts())
	return readiness, nil
}

// cutoverLists serves the lists of plans and promotions.
type cutoverLists struct{ cutovers Cutovers }

func newCutoverLists(ex *exchange) cutoverLists { return cutoverLists{cutovers: cutoversOf(ex)} }

func (h cutoverLists) plans(ctx context.Context, wanted page) (List[cutover.Plan], error) {
	plans, err := h.cutovers.Plans(ctx)
	if err != nil {
		return List[cutover.Plan]{}, err
	}
	for i := range plans {
		plans[i].Summary = &status.Summary{Headline: summary.Headline(&plans[i], time.Now())}
	}
	return planLister().list(plans, wanted)
}

func (h cutoverLists) promotions(ctx context.Context, wanted page) (List[cutover.Promotion], error) {
	promotions, err := h.cutovers.DescribePromotions(ctx)
	if err != nil {
		return List[cutover.Promotion]{}, err
	}
	return promotionLister().list(promotions, wanted)
}

func planLister() lister[cutover.Plan] {
	return lister[cutover.Plan]{
		key:  func(p *cutover.Plan) string { return p.ID },
		text: func(p *cutover.Plan) []string { return append([]string{p.ID, string(p.State)}, p.Topics...) },
	}
}

func promotionLister() lister[cutover.Promotion] {
	return lister[cutover.Promotion]{
		key:  func(p *cutover.Promotion) string { return p.Topic },
		text: func(p *cutover.Promotion) []string { return []string{p.Topic, p.TargetTopic} },
	}
}
