package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// maxStatusRequests limits the concurrent requests for the status of the routes.
const maxStatusRequests = 4

// Status returns the verdict on the server's route. A process that is not the leader returns the leader's verdict, or its
// own partial one if no leader responds. Every endpoint and metric that shows a verdict gets it here.
func (s *Server) Status(ctx context.Context) Status { return s.status(ctx, false) }

// status is Status. For a sample, the leader's verdict may be up to historyInterval old.
func (s *Server) status(ctx context.Context, forSample bool) Status {
	if !s.leads() {
		at := time.Now()
		if forSample {
			at = at.Add(-historyInterval)
		}
		if leaders, err := s.statusOfLeader(ctx, forSample); err == nil && !leaders.Route.Partial {
			if s.deps.OnLeaderVerdict != nil {
				s.deps.OnLeaderVerdict(leaders.Route, at)
			}
			return s.withIdentity(leaders)
		}
	}
	return s.ownStatus()
}

func (s *Server) ownStatus() Status {
	own := s.deps.Mirror.Status()
	out := Status{Route: own.Route, partitions: own.Partitions}
	out.Route.Name = route.NameOf(s.deps.Identity.Route.Key())
	if s.deps.Leadership == nil {
		out.Leader = s.deps.Identity.Worker
		out.Workers = 1
	} else if admin, ok := s.deps.Leadership.Admin(); ok {
		out.Leader, out.Workers = s.deps.Identity.Worker, len(admin.LiveWorkers())
	} else {
		out.Workers = -1
	}
	return s.withIdentity(out)
}

// withIdentity sets the fields that describe the responding process.
func (s *Server) withIdentity(out Status) Status {
	id := s.deps.Identity
	out.ID = id.Worker
	out.Role = id.Role
	out.Version = id.Version
	out.UptimeSeconds = time.Since(id.Started).Seconds()
	return out
}

func (s *Server) statusOfLeader(ctx context.Context, forSample bool) (out Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.LeaderTimeout)
	defer cancel()
	leader, session, ok := s.leaderURL(ctx)
	if !ok {
		return out, errNoLeader
	}
	leader.Path, leader.RawQuery = "/api/v1/status", url.Values{RouteParameter: {route.Direction(s.deps.Identity.Route.Key())}}.Encode()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, leader.String(), http.NoBody)
	if err != nil {
		return out, err
	}
	r.Header.Set(forwardedHeader, s.deps.Identity.Worker)
	if forSample {
		r.Header.Set("Cache-Control", acceptsSample)
	}
	resp, err := addressed{s.toLeader, session}.RoundTrip(r)
	if err != nil {
		return out, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return out, fmt.Errorf("%w: HTTP status %d", errNoLeader, resp.StatusCode)
	}
	err = json.NewDecoder(io.LimitReader(resp.Body, maxBodyBytes)).Decode(&out)
	return out, err
}

func (s *Server) getStatus(w http.ResponseWriter, r *http.Request) {
	switch sampled := s.history.sampled.Load(); {
	case r.Header.Get(forwardedHeader) == "":
		respond(w, http.StatusOK, s.Status(r.Context()))
	case r.Header.Get("Cache-Control") == acceptsSample && sampled != nil && time.Since(sampled.at) < historyInterval && s.leads():
		respond(w, http.StatusOK, sampled.status)
	default: // another process considers this one the leader
		own, err := scan(r.Context(), s.admission.verdicts, func() (Status, error) { return s.ownStatus(), nil })
		writeResult(w, http.StatusOK, own, err)
	}
}

// info adds the status to a route.
func (s *Server) info(ctx context.Context, h *HostedRoute) RouteInfo {
	out := RouteInfo{Entry: h.Entry, Label: h.Label, Direction: route.Direction(h.Key), Opposite: h.Opposite}
	if h.Server != nil {
		out.Status = h.Server.Status(ctx)
	} else {
		out.Status = s.withIdentity(Status{Route: h.StoppedStatus(), Workers: -1})
	}
	out.State = out.Status.Route.State
	out.Reason = out.Status.Route.Reason
	out.Paused = out.Status.Route.Paused
	return out
}

// StoppedStatus returns the verdict on a route that has no server.
func (h *HostedRoute) StoppedStatus() status.Route {
	cause := status.RouteStarting.OfRoute("")
	if h.Err != nil {
		code := status.RouteFailed
		if errors.Is(h.Err, route.ErrNotAllowed) {
			code = status.RouteNotAllowed
		}
		cause = code.OfRoute(strings.ReplaceAll(h.Err.Error(), "\n", "; "))
	}
	r := status.OfStopped(cause, time.Now()).Route
	r.Name = h.Name
	return r
}

// routeList returns the verdict on all routes of the process.
func (s *Server) routeList(ctx context.Context) RouteList {
	out := RouteList{Clusters: []ClusterInfo{}}
	if err := s.deps.Routes.Problem(); err != nil { // checked first, so that an empty problem means a complete list
		out.Problem = err.Error()
	}
	for _, name := range s.deps.Routes.Clusters() {
		out.Clusters = append(out.Clusters, ClusterInfo{Name: name})
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.LeaderTimeout) // a hanging leader must not cost the timeout for each route
	defer cancel()
	all := Listed(s.deps.Routes.Hosted())
	out.Routes = make([]RouteInfo, len(all))
	var requests errgroup.Group
	requests.SetLimit(maxStatusRequests)
	for i := range all {
		requests.Go(func() error {
			out.Routes[i] = s.info(ctx, &all[i])
			return nil
		})
	}
	_ = requests.Wait() // the functions return no error
	out.Healthy = out.Problem == "" && len(all) > 0 && allHealthy(out.Routes)
	return out
}

func allHealthy(routes []RouteInfo) bool {
	return !slices.ContainsFunc(routes, func(r RouteInfo) bool { return !r.Status.Route.Healthy })
}

func (s *Server) healthz(w http.ResponseWriter, r *http.Request) {
	s.addProof(w, r)
	if s.deps.Deployment != "" {
		w.Header().Set(DeploymentHeader, s.deps.Deployment)
	}
	respond(w, http.StatusOK, map[string]string{"status": "alive"})
}

// readyz serves the verdict on all routes, or on the route that the request names.
func (s *Server) readyz(w http.ResponseWriter, r *http.Request) {
	var list RouteList
	name := r.URL.Query().Get(RouteParameter)
	hosted := s.deps.Routes.Hosted()
	if one, found := findRoute(hosted, name); found {
		list.Routes = []RouteInfo{s.info(r.Context(), &one)}
		if other, _ := findRoute(hosted, one.Opposite); other.Label != "" && name == one.Name {
			list.Routes = append(list.Routes, s.info(r.Context(), &other))
		}
		list.Healthy = allHealthy(list.Routes)
	} else if name != "" {
		list.Problem = fmt.Sprintf("route %q is not known to this process; %s", name, routeNames(hosted))
	} else if list = s.routeList(r.Context()); len(list.Routes) == 0 {
		list.Problem = cmp.Or(list.Problem, routeNames(nil))
	}
	out := Readiness{Ready: list.Healthy, NotReady: map[string]string{}}
	for i := range list.Routes {
		out.add(list.Routes[i].Label, &list.Routes[i].Status.Route, len(list.Routes) > 1)
	}
	out.Reason = cmp.Or(out.Reason, list.Problem)
	s.respondToProbe(w, r, out)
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

// startupz serves the readiness probe of a pod; see Deps.Startup.
func (s *Server) startupz(w http.ResponseWriter, r *http.Request) {
	var reason string
	if s.deps.Startup != nil {
		reason = s.deps.Startup()
	}
	s.respondToProbe(w, r, Readiness{Ready: reason == "", Reason: reason})
}

func (s *Server) respondToProbe(w http.ResponseWriter, r *http.Request, out Readiness) {
	if !s.mayRead(r) {
		out = Readiness{Ready: out.Ready}
	}
	out.Halted = append([]string{}, out.Halted...)
	code := http.StatusOK
	if !out.Ready {
		code = http.StatusServiceUnavailable
	}
	respond(w, code, out)
}
