package api

import (
	"context"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

// GatewayOutages serves the gateways of one direction while this process cannot read its state. Package gateways
// documents the methods.
type GatewayOutages interface {
	LastKnown() (version clientswitch.Version, owned bool)
	CutOff() bool
	Report(actor string, report *clientswitch.OutageReport) (*clientswitch.OutageResponse, error)
	Remove(ctx context.Context, name string) error
}

// lastGatewayOwner returns the direction that had the gateways when this process last read the state, or nil. If that
// applies to both, one of them has missed a hand-over.
func lastGatewayOwner(directions ...*RouteServer) (owner *RouteServer) {
	var latest clientswitch.Version
	for _, s := range directions {
		if s == nil || s.deps.GatewayOutages == nil {
			continue
		}
		version, owned := s.deps.GatewayOutages.LastKnown()
		isLater := version.Compare(latest) > 0 || version == latest && !s.deps.GatewayOutages.CutOff()
		if owned && (owner == nil || isLater) {
			owner = s
			latest = version
		}
	}
	return owner
}

// gatewaysCutOff reports whether a direction has the gateways, and this process cannot read its state.
func gatewaysCutOff(s *RouteServer) bool {
	return lastGatewayOwner(s) != nil && s.deps.GatewayOutages.CutOff()
}

func (h gatewayRegistry) reportOutage(_ context.Context, report clientswitch.OutageReport) (*clientswitch.OutageResponse, error) {
	return h.outages.Report(h.actor, &report)
}
