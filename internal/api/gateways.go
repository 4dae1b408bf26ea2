package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

const (
	gatewaysPath       = "/api/v1/gateways"
	gatewayReportsPath = "/api/v1/gateway-reports"
)

// GatewayList is the response of GET /api/v1/gateways.
type GatewayList struct {
	Gateways []clientswitch.Gateway `json:"gateways"`
}

func isGatewayReport(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Path == gatewayReportsPath
}

// serverForGateways returns the direction that owns the gateways of a route, or else one that another process leads. The
// route's name can select the other direction, whose cluster may be lost.
func serverForGateways(ctx context.Context, named, opposite *Server) *Server {
	if named == nil || opposite == nil {
		return cmp.Or(named, opposite)
	}
	both := []*Server{named, opposite}
	for _, s := range both {
		if s.deps.Cutovers != nil && s.deps.Cutovers.OwnsGateways() {
			return s
		}
	}
	for _, s := range both {
		if !s.leads() {
			if _, _, found := s.leaderURL(ctx); found {
				return s
			}
		}
	}
	return named
}

func (s *Server) reportGateway(ctx context.Context, _ http.ResponseWriter, r *http.Request) (any, error) {
	var report clientswitch.Report
	if err := decode(r, &report); err != nil {
		return nil, err
	}
	return s.deps.Cutovers.ReportGateway(ctx, &report)
}

func (s *Server) listGateways(ctx context.Context, _ http.ResponseWriter, _ *http.Request) (any, error) {
	all, err := s.deps.Cutovers.Gateways(ctx)
	return GatewayList{all}, err
}

func (s *Server) removeGateway(ctx context.Context, w http.ResponseWriter, r *http.Request) (any, error) {
	err := s.deps.Cutovers.RemoveGateway(ctx, r.PathValue("id"))
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return nil, err
}
