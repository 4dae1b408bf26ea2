package api

import (
	"context"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
)

const statusPath = "/api/v1/status"

func statusOperations() []operation {
	return []operation{
		{
			// The request is not forwarded, because the response combines the leader's verdict with this process's identity.
			pattern:    "GET " + statusPath,
			scope:      scopeRoute,
			access:     accessRead,
			directions: toUnhealthyDirection,
			ifStopped:  statusOfStopped,
			handler:    respondsJSON(http.StatusOK, parseStatusInput, newStatusReader, statusReader.get),
		},
	}
}

// Status is the response of GET /api/v1/status.
type Status struct {
	ID            string       `json:"id"` // ID, Role, Version and UptimeSeconds describe the responding process
	Role          string       `json:"role"`
	Version       string       `json:"version"`
	Leader        string       `json:"leader"`
	Route         status.Route `json:"route"`
	Workers       int          `json:"workers"` // the number of live workers; -1 without a leader
	UptimeSeconds float64      `json:"uptime_seconds"`

	own *status.Status // nil if another process has computed the status
}

// withIdentity sets the fields that describe the responding process.
func withIdentity(out Status, id Identity) Status {
	out.ID = id.Worker
	out.Role = id.Role
	out.Version = id.Version
	out.UptimeSeconds = time.Since(id.Started).Seconds()
	return out
}

func statusOfStopped(id Identity, hosted *HostedRoute) Status {
	return withIdentity(Status{Route: hosted.StoppedStatus(), Workers: -1}, id)
}

// toUnhealthyDirection is a directionRule. It responds with a healthy status only if both directions are healthy.
func toUnhealthyDirection(pair directionPair) error {
	ctx := pair.ex.request.Context()
	shown := pair.ex.server.routes.info(ctx, pair.first).Status
	if shown.Route.Healthy {
		if second := pair.ex.server.routes.info(ctx, pair.second).Status; !second.Route.Healthy {
			shown = second
		}
	}
	respond(pair.ex.response, http.StatusOK, shown)
	return nil
}

type statusInput struct {
	fromPeer      bool // another process considers this one the leader
	acceptsSample bool
}

func parseStatusInput(p *parser) statusInput {
	return statusInput{
		fromPeer:      p.request.Header.Get(forwardedHeader) != "",
		acceptsSample: p.request.Header.Get("Cache-Control") == acceptsSample,
	}
}

// statusReader serves the verdict on a route.
type statusReader struct {
	view     *routeView
	history  *history
	verdicts semaphore
}

func newStatusReader(ex *exchange) statusReader {
	return statusReader{view: ex.route.view, history: ex.route.history, verdicts: ex.expensive().verdicts}
}

func (h statusReader) get(ctx context.Context, input statusInput) (Status, error) {
	if !input.fromPeer {
		return h.view.status(ctx, false), nil
	}

	sampled := h.history.sampled.Load()
	hasRecentSample := sampled != nil && time.Since(sampled.at) < historyInterval
	if input.acceptsSample && hasRecentSample && h.view.forwarder.leads() {
		return sampled.status, nil
	}
	return scan(ctx, h.verdicts, func() (Status, error) { return h.view.ownStatus(), nil })
}
