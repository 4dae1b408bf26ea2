package api

import (
	"context"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

func gatewayOperations() []operation {
	return []operation{
		{
			pattern:   "GET /api/v1/gateways",
			scope:     scopeAdmin,
			access:    accessRead,
			selection: selectGatewayOwner,
			requires:  requireCutovers,
			timeout:   cutoverTimeout,
			handler:   respondsJSON(http.StatusOK, noInput, newGatewayRegistry, gatewayRegistry.list),
		},
		{
			pattern:   "DELETE /api/v1/gateways/{id}",
			scope:     scopeAdmin,
			access:    accessOperator,
			selection: selectGatewayOwner,
			requires:  requireCutovers,
			timeout:   cutoverTimeout,
			handler:   respondsEmpty(http.StatusNoContent, inPath("id"), newGatewayRegistry, gatewayRegistry.remove),
		},
		{
			pattern:   "POST /api/v1/gateway-reports",
			scope:     scopeAdmin,
			access:    accessGateway,
			selection: selectGatewayOwner,
			audit:     auditPeriodic,
			pool:      poolReports,
			maxBody:   maxReportBytes,
			requires:  requireCutovers,
			timeout:   cutoverTimeout,
			handler:   respondsJSON(http.StatusOK, parseReport, newGatewayRegistry, gatewayRegistry.report),
		},
	}
}

// Gateways keeps the registrations of the gateways that follow a route.
type Gateways interface {
	OwnsGateways() bool
	// ReportGateway is a long poll. actor is the name of the sender's token.
	ReportGateway(ctx context.Context, actor string, report *clientswitch.Report) (*clientswitch.Directive, error)
	Gateways(ctx context.Context) ([]clientswitch.Gateway, error)
	RemoveGateway(ctx context.Context, id string) error
}

// parseReport rejects a header that names another instance. One registered instance could otherwise take all shares of
// gatewayCapacity.
func parseReport(p *parser) clientswitch.Report {
	report := jsonBody[clientswitch.Report](p)
	if named := p.request.Header.Get(InstanceHeader); !p.failed() && named != "" && named != report.Instance {
		p.failf("the header %s differs from the instance of the report", InstanceHeader)
	}
	return report
}

// GatewayList is the response of GET /api/v1/gateways.
type GatewayList struct {
	Gateways []clientswitch.Gateway `json:"gateways"`
}

// gatewayRegistry serves the gateways of a route.
type gatewayRegistry struct {
	gateways Gateways
	actor    string
}

func newGatewayRegistry(ex *exchange) gatewayRegistry {
	return gatewayRegistry{gateways: ex.route.deps.Gateways, actor: ex.caller.Name}
}

func (h gatewayRegistry) list(ctx context.Context, _ none) (GatewayList, error) {
	all, err := h.gateways.Gateways(ctx)
	return GatewayList{Gateways: all}, err
}

func (h gatewayRegistry) remove(ctx context.Context, id string) error {
	return h.gateways.RemoveGateway(ctx, id)
}

func (h gatewayRegistry) report(ctx context.Context, report clientswitch.Report) (*clientswitch.Directive, error) {
	return h.gateways.ReportGateway(ctx, h.actor, &report)
}
