package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Cutovers promotes topics, fails over and fails back. *cutover.Manager implements it and documents the methods.
type Cutovers interface {
	Start(ctx context.Context, req cutover.Request) (cutover.Plan, error)
	Cancel(ctx context.Context, id string) (cutover.Plan, error)
	Plan(ctx context.Context, id string) (cutover.Plan, error)
	Plans(ctx context.Context) ([]cutover.Plan, error)
	Promotions() ([]cutover.Promotion, bool)
	CheckSource(ctx context.Context) error
	Gaps(ctx context.Context) ([]cutover.Gap, error)
	AcceptGaps(ctx context.Context, listed []cutover.Gap) error
	GapRecords(ctx context.Context, g cutover.Gap) (cutover.GapPage, error)
	Readiness(ctx context.Context, patterns []string) (cutover.Readiness, error)

	OwnsGateways() bool
	ReportGateway(ctx context.Context, report *clientswitch.Report) (*clientswitch.Directive, error)
	Gateways(ctx context.Context) ([]clientswitch.Gateway, error)
	RemoveGateway(ctx context.Context, id string) error
}

const (
	cutoversPath   = "/api/v1/cutovers"
	gapRecordsPath = "/api/v1/gaps/records"
)

// cutoverTimeout limits a request that reads the clusters. It is below the client's timeout.
const cutoverTimeout = 50 * time.Second

// cutover wraps a call of Deps.Cutovers in an HTTP handler. If the result is nil, the call has written the response.
func (s *Server) cutover(call func(context.Context, http.ResponseWriter, *http.Request) (any, error)) adminHandler {
	return func(w http.ResponseWriter, r *http.Request, _ Admin) {
		if s.deps.Cutovers == nil {
			writeAdminError(w, fmt.Errorf("%w: cutovers need a controller that has the addresses of both clusters and of the "+
				"checkpoint store", route.ErrUnsupported))
			return
		}
		r, cancel := s.slow(w, r, cutoverTimeout)
		defer cancel()
		body, err := call(r.Context(), w, r)
		if refused, ok := errors.AsType[*cutover.RefusedError](err); ok {
			writeError(w, http.StatusConflict, string(refused.Blockers[0].Code), refused.Error())
		} else if err != nil || body != nil {
			writeResult(w, http.StatusOK, body, err)
		}
	}
}

func (s *Server) startCutover(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	var req cutover.Request
	if err := decode(r, &req); err != nil {
		return nil, err
	}
	return s.deps.Cutovers.Start(ctx, req)
}

func (s *Server) cancelCutover(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	return s.deps.Cutovers.Cancel(ctx, r.PathValue("id"))
}

func (s *Server) getCutover(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	return s.deps.Cutovers.Plan(ctx, r.PathValue("id"))
}

func (s *Server) listCutovers(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	plans, err := s.deps.Cutovers.Plans(ctx)
	if err == nil {
		respondList(w, r, lister[cutover.Plan]{
			key:  func(p *cutover.Plan) string { return p.ID },
			text: func(p *cutover.Plan) []string { return append([]string{p.ID, string(p.State)}, p.Topics...) },
		}, plans)
	}
	return nil, err
}

func (s *Server) listPromotions(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	_, err := s.deps.Cutovers.Plans(ctx) // waits until a new leader has read the promotions
	if err == nil {
		all, _ := s.deps.Cutovers.Promotions()
		respondList(w, r, lister[cutover.Promotion]{
			key:  func(p *cutover.Promotion) string { return p.Topic },
			text: func(p *cutover.Promotion) []string { return []string{p.Topic, p.TargetTopic} },
		}, all)
	}
	return nil, err
}

func (s *Server) listGaps(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	if !r.URL.Query().Has("after") { // the later pages belong to the same measurement
		if err := s.deps.Cutovers.CheckSource(ctx); err != nil {
			return nil, err
		}
	}
	all, err := s.deps.Cutovers.Gaps(ctx)
	if err == nil {
		respondList(w, r, lister[cutover.Gap]{
			key: func(g *cutover.Gap) string {
				return fmt.Sprintf("%s/%010d/%019d/%s/%s/%s", g.Topic, g.Partition, g.From, g.Cluster, g.Kind, g.TopicID)
			},
			text: func(g *cutover.Gap) []string { return []string{g.Topic, g.ClusterTopic, g.Cluster, string(g.Kind)} },
		}, all)
	}
	return nil, err
}

func (s *Server) failoverReadiness(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	return s.deps.Cutovers.Readiness(ctx, r.URL.Query()["topics"])
}

// AcceptGaps is the request to accept known gaps, and its response.
type AcceptGaps struct {
	Gaps []cutover.Gap `json:"gaps"` // as they were listed
}

func (s *Server) acceptGaps(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	req := AcceptGaps{Gaps: []cutover.Gap{}}
	if err := decode(r, &req); err != nil {
		return nil, err
	} else if len(req.Gaps) == 0 {
		return nil, &route.InvalidError{Key: "gaps", Value: "[]", Reason: "must have at least one gap of GET /api/v1/gaps"}
	}
	return req, s.deps.Cutovers.AcceptGaps(ctx, req.Gaps)
}

// gapRecords is served for POST, so that only operators can read the contents of records.
func (s *Server) gapRecords(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	var g cutover.Gap
	if err := decode(r, &g); err != nil {
		return nil, err
	}
	return scan(ctx, s.admission.scans, func() (cutover.GapPage, error) { return s.deps.Cutovers.GapRecords(ctx, g) })
}
