package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/destination"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/route"
)

const placementPath = "/api/v1/placement"

// placementTimeout limits the read of a placement that a cutover cannot do without.
const placementTimeout = 10 * time.Second

// toDirectionOfCutover is the directionRule for the start of a cutover. Package destination decides.
func toDirectionOfCutover(pair directionPair) error {
	ex := pair.ex
	var req cutover.Request
	decodeErr := peekBody(ex.request, ex.op, func(body io.Reader) error { return decode(body, &req) })
	unsupported := pair.first.Server != nil && pair.first.Server.deps.Cutovers == nil
	valid := decodeErr == nil && req.Validate() == nil && ex.reader.checkPatterns(req.Topics) == nil
	if !valid || unsupported {
		pair.serve(pair.first) // the handler reports the error
		return nil
	}

	decision, err := resolveCutover(pair, &req)
	switch {
	case errors.Is(err, destination.ErrBothDirections):
		return pair.directionRequired("select the topics of one direction with --topics")
	case err != nil:
		return err
	case len(decision.Blockers) > 0 && !req.DryRun:
		return &finding.RefusedError{Blockers: decision.Blockers}
	case len(decision.Blockers) > 0, len(decision.Unchanged) > 0, req.ResolveOnly:
		ex.isCommand = false
		plan := planOfDecision(pair, &decision)
		plan.Summary = summary.OfPlan(&plan, summary.Outlook{}, summaryContext(pair.first.Name, plan.Source, plan.Target))
		respond(ex.response, http.StatusOK, plan)
		return nil
	}

	body, err := json.Marshal(decision.Request)
	if err != nil {
		return err
	}
	ex.request.Body = io.NopCloser(bytes.NewReader(body))
	ex.request.ContentLength = int64(len(body))
	ex.request.TransferEncoding = nil
	pair.serve(cmp.Or(pair.direction(decision.Direction), pair.first))
	return nil
}

// resolveCutover calls destination.Resolve. A direction that runs a promote discovers the topics that have just been
// created. If no direction would run it, resolveCutover therefore decides again after a discovery. The operator would
// otherwise move the clients of a topic that has no copy.
func resolveCutover(pair directionPair, req *cutover.Request) (destination.Decision, error) {
	decision, err := destination.Resolve(cutoverRoute(pair, req, placementPath), *req)
	if err != nil || req.Kind != cutover.Promote || len(decision.Unchanged) == 0 {
		return decision, err
	}
	return destination.Resolve(cutoverRoute(pair, req, placementPath+"?discover=true"), *req)
}

// cutoverRoute returns the input of destination.Resolve. Its directions read their placements from path.
func cutoverRoute(pair directionPair, req *cutover.Request, path string) destination.Route {
	described := destination.Route{
		Name:    pair.first.Name,
		Source:  pair.first.Source,
		Target:  pair.first.Target,
		Forward: cutoverDirection(pair, route.Forward, req, path),
		Reverse: cutoverDirection(pair, route.Reverse, req, path),
	}
	if pair.first.Direction == route.Reverse {
		described.Source, described.Target = described.Target, described.Source
	}
	described.ReverseUnknown = pair.first.ReverseUnknown
	return described
}

func cutoverDirection(pair directionPair, id route.Direction, req *cutover.Request, path string) destination.Direction {
	hosted := pair.direction(id)
	if hosted == nil {
		return destination.Direction{}
	}
	timeout := placementTimeout
	if mayBeLost := req.Kind == cutover.Failover && req.To != hosted.Target; mayBeLost {
		timeout = pair.ex.server.cfg.LeaderTimeout
	}
	read := func() (cutover.Placement, error) {
		var placement cutover.Placement
		found, err := pair.getWithin(timeout, hosted, path, &placement)
		if err == nil && !found { // the leader has just removed the direction
			err = hosted.notRunningError()
		}
		return placement, err
	}
	// A direction whose state was on a replaced cluster has no promotions left, and never responds. A failback or a
	// retirement of the other direction must not wait for it.
	irrelevant := hosted.CreateState != nil && !req.Kind.HasDestination()
	return destination.Direction{Listed: hosted.Listed && !irrelevant, Placement: sync.OnceValues(read)}
}

// planOfDecision prefers the report of the plan that a request repeats, because the client may never have received it.
func planOfDecision(pair directionPair, decision *destination.Decision) cutover.Plan {
	if decision.Earlier != "" {
		var earlier cutover.Plan
		found, _ := pair.get(pair.direction(decision.EarlierIn), planPath(decision.Earlier), &earlier)
		if found && !decision.Request.NarrowerThan(earlier.Topics, decision.Unchanged) {
			earlier.Unchanged = true
			return earlier
		}
	}
	return decision.Plan()
}

func planPath(id string) string { return "/api/v1/cutovers/" + url.PathEscape(id) }

// toDirectionOfPlan is a directionRule. Only a finished plan can be in both directions, which then have the same copy.
func toDirectionOfPlan(pair directionPair) error {
	var unknown error
	for _, direction := range pair.both() {
		found, err := pair.get(direction, planPath(pair.ex.request.PathValue("id")), nil)
		if found {
			pair.serve(direction)
			return nil
		}
		if err != nil {
			unknown = err
		}
	}
	if unknown != nil {
		return unknown
	}
	pair.serve(pair.first) // the handler reports the unknown ID
	return nil
}

// toPlansOfBothDirections is a directionRule. The list is partial if one direction does not respond.
func toPlansOfBothDirections(pair directionPair) error {
	params := newParser(pair.ex.request, pair.ex.server.cfg.MaxWait)
	wanted := planLister().parsePage(params)
	if err := params.err(); err != nil {
		return err
	}

	var plans []cutover.Plan
	var failures []error
	for _, direction := range pair.both() {
		var own List[cutover.Plan]
		found, err := pair.get(direction, "/api/v1/cutovers?limit="+strconv.Itoa(maxLimit), &own)
		if err == nil && !found { // the leader has just removed the direction
			err = direction.notRunningError()
		}
		if err != nil {
			failures = append(failures, err)
		}
		plans = append(plans, own.Items...)
	}
	if len(failures) == len(pair.both()) {
		return failures[0]
	}

	slices.SortStableFunc(plans, func(a, b cutover.Plan) int { return cmp.Compare(a.ID, b.ID) })
	plans = slices.CompactFunc(plans, func(a, b cutover.Plan) bool { return a.ID == b.ID })
	merged, err := planLister().list(plans, wanted)
	if err != nil {
		return err
	}
	merged.Partial = len(failures) > 0
	respond(pair.ex.response, http.StatusOK, merged)
	return nil
}
