package api

import (
	"cmp"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/status"
)

func probeOperations() []operation {
	return []operation{
		{
			pattern: "GET /healthz",
			scope:   scopeProcess,
			access:  accessPublic,
			hosts:   hostsOfProbe,
			pool:    poolProbes,
			handler: respondsItself(noInput, newProber, prober.healthz),
		},
		{
			pattern: "GET /readyz",
			scope:   scopeProcess,
			access:  accessPublic,
			hosts:   hostsOfProbe,
			pool:    poolMonitoring,
			handler: respondsItself(noInput, newProber, prober.readyz),
		},
		{
			pattern: "GET /startupz",
			scope:   scopeProcess,
			access:  accessPublic,
			hosts:   hostsOfProbe,
			pool:    poolProbes,
			handler: respondsItself(noInput, newProber, prober.startupz),
		},
	}
}

// DeploymentHeader is the HTTP response header that holds Deps.Deployment.
const DeploymentHeader = "Causeway-Deployment"

// Readiness is the response of GET /readyz and GET /startupz.
type Readiness struct {
	Ready    bool              `json:"ready"`
	Reason   string            `json:"reason"`
	Halted   []string          `json:"halted"`                     // at most status.MaxSubjects for each cause
	AtRisk   []string          `json:"at_risk,omitempty"`          // the same for degraded partitions
	NotReady map[string]string `json:"not_ready_routes,omitempty"` // the reason of each route that is not healthy
}

// add lists the problems of a route. If there are several routes, each problem names its route.
func (r *Readiness) add(name string, verdict *status.Route, several bool) {
	if verdict.Healthy {
		return
	}
	label, prefix := "", ""
	if several {
		label = name + ": "
		prefix = name + "/"
	}
	r.NotReady[name] = verdict.Reason
	r.Reason = cmp.Or(r.Reason, label+verdict.Reason)
	lists := map[status.State]*[]string{status.StateHalted: &r.Halted, status.StateDegraded: &r.AtRisk}
	for i := range verdict.Conditions {
		c := &verdict.Conditions[i]
		list := lists[verdict.Conditions[i].Code.Entry().State]
		if list != nil {
			for _, subject := range c.Subjects {
				*list = append(*list, prefix+subject)
			}
		}
	}
}

// prober responds to health probes.
type prober struct {
	routes      routeReader
	peers       *peers
	startup     func() string // may be nil
	deployment  string
	showDetails bool
}

func newProber(ex *exchange) prober {
	return prober{
		routes:      ex.server.routes,
		peers:       ex.server.peers,
		startup:     ex.server.deps.Startup,
		deployment:  ex.server.deps.Deployment,
		showDetails: ex.server.guard.mayRead(ex),
	}
}

func (h prober) healthz(w http.ResponseWriter, r *http.Request, _ none) error {
	if proof := h.peers.proofFor(r); proof != "" {
		w.Header().Set(proofHeader, proof)
	}
	if h.deployment != "" {
		w.Header().Set(DeploymentHeader, h.deployment)
	}
	respond(w, http.StatusOK, map[string]string{"status": "alive"})
	return nil
}

// readyz serves the verdict on all routes, or on the route that the request names.
func (h prober) readyz(w http.ResponseWriter, r *http.Request, _ none) error {
	var list RouteList
	wanted, err := parseRouteQuery(r)
	if err != nil {
		return err
	}
	if wanted.name != "" {
		list = h.routes.named(r.Context(), wanted)
	} else {
		list = h.routes.all(r.Context())
	}
	if len(list.Routes) == 0 && list.Problem == "" {
		list.Problem = routeNames(nil)
	}

	out := Readiness{Ready: list.Healthy, NotReady: map[string]string{}}
	for i := range list.Routes {
		out.add(list.Title(i), &list.Routes[i].Status.Route, len(list.Routes) > 1)
	}
	out.Reason = cmp.Or(out.Reason, list.Problem)
	h.respond(w, out)
	return nil
}

// startupz serves the readiness probe of a pod; see Deps.Startup.
func (h prober) startupz(w http.ResponseWriter, _ *http.Request, _ none) error {
	var reason string
	if h.startup != nil {
		reason = h.startup()
	}
	h.respond(w, Readiness{Ready: reason == "", Reason: reason})
	return nil
}

func (h prober) respond(w http.ResponseWriter, out Readiness) {
	if !h.showDetails {
		out = Readiness{Ready: out.Ready}
	}
	out.Halted = append([]string{}, out.Halted...)
	code := http.StatusOK
	if !out.Ready {
		code = http.StatusServiceUnavailable
	}
	respond(w, code, out)
}
