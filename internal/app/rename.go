package app

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// This file lets a route continue after the file has given it or its clusters another name.

// renameRetryDelay is the time until a leader tries again to move the state of a renamed route.
const renameRetryDelay = 500 * time.Millisecond

// renameFollower is a Coordinator that moves the state of a renamed route before each term.
type renameFollower struct {
	coordination.Coordinator

	process *Process
	route   *Route
}

// followingRenames returns the coordinator for the controller of a route.
func (p *Process) followingRenames(r *Route) coordination.Coordinator {
	if r.backend.FollowRename == nil || r.initial.Compat.ClustersOnly {
		return r.backend.Coordinator
	}
	return renameFollower{Coordinator: r.backend.Coordinator, process: p, route: r}
}

// Campaign implements coordination.Coordinator.
func (f renameFollower) Campaign(ctx context.Context, lead func(context.Context, coordination.Cluster) error) error {
	return f.Coordinator.Campaign(ctx, func(ctx context.Context, cluster coordination.Cluster) error {
		if !f.follow(ctx) {
			return nil
		}
		return lead(ctx, cluster)
	})
}

// follow retries until the route has its state, and returns false if ctx ends first.
func (f renameFollower) follow(ctx context.Context) bool {
	for logged := false; ; logged = true {
		former, err := f.route.backend.FollowRename(ctx, f.successor())
		if err == nil {
			if former != "" {
				f.route.events.Emit(events.Event{
					Type:     events.ConfigChanged,
					Severity: events.Info,
					Message:  "this route continues route " + former,
				})
			}
			return true
		}
		if !logged && ctx.Err() == nil {
			f.route.Log.Info("waiting for the state of the route", "reason", err, "backoff", renameRetryDelay)
		}
		if !backoff.Sleep(ctx, renameRetryDelay) {
			return false
		}
	}
}

func (f renameFollower) successor() coordination.Successor {
	cfg := f.route.file.Load()
	filter, _ := cfg.Filter() // the file was validated
	mapping := f.route.handler
	if mapping == nil {
		mapping = cfg.HandlerWithoutFile()
	}

	s := coordination.Successor{
		InFile:     f.process.routes.file().HasRoute,
		Include:    agreement.Fingerprints(cfg, f.route.handler)[route.AllTopics][route.KeyInclude],
		Selects:    func(topic string) bool { return len(cfg.Topics.Include) > 0 && filter.SkipReason(topic, false) == "" },
		TargetName: mapping.TargetName,
	}
	f.process.supervisor.inspect(func(d *definitions) { s.Renamed = d.renamed() })
	return s
}

// renamed returns the current names of routes by their former names. A former name that this process's file still has
// is omitted.
func (d *definitions) renamed() map[string]string {
	all := map[string]string{}
	for _, c := range d.catalogs {
		for former, name := range c.content.Renamed {
			// The state topic on a source may belong to a deployment with the same name and the opposite direction.
			isRoute := func(spec route.Spec) bool { return spec.ID() == route.ID{Name: name} && d.holds(c, &spec) }
			if slices.ContainsFunc(slices.Concat(d.file.RouteSpecs(), c.content.Routes), isRoute) {
				all[former] = name
			}
		}
	}
	maps.DeleteFunc(all, func(former, _ string) bool { return d.file.HasRoute(former) })
	return all
}

// withCurrentNames returns the content of a catalog with the current names of routes and clusters. If an entry names a
// cluster that the file no longer has, it follows the route of the file from which it has its settings. The route record
// shows whether that is the same cluster.
func (d *definitions) withCurrentNames(c *catalog, content coordination.StoredRoutes) coordination.StoredRoutes {
	stored := content.WithNames(d.renamed())
	stored.Routes = slices.Clone(stored.Routes)
	clusters := d.file.NamedClusters()
	inFile := d.file.RouteSpecs()
	for i := range stored.Routes {
		spec := &stored.Routes[i]
		j := slices.IndexFunc(inFile, func(other route.Spec) bool { return other.Name == cmp.Or(spec.Like, spec.Name) })
		if j < 0 {
			continue
		}
		model := inFile[j]
		if spec.Direction == route.Reverse {
			model.Source, model.Target = model.Target, model.Source
		}
		if !d.holds(c, &model) {
			continue
		}

		if _, exists := clusters[spec.Source]; !exists {
			spec.Source = model.Source
		}
		if _, exists := clusters[spec.Target]; !exists {
			spec.Target = model.Target
		}
	}
	return stored
}

// hasLeftTheFile reports whether a reverse direction belongs to a route that the file no longer has, for example until
// the leader has recognized a rename. Its entry has no settings, so it must not run.
func (d *definitions) hasLeftTheFile(reverse *route.Spec) bool {
	forward := reverse.ID().Opposite()
	if reverse.FoundOn != "" || len(reverse.Topics) > 0 || d.file.Defines(forward) || d.isStored(forward) {
		return false
	}
	// A route that was added at run time may have no patterns, and its reverse direction must outlast its target.
	return slices.ContainsFunc(d.catalogs, func(c *catalog) bool {
		return c.location == d.file.Coordination.StateLocation(reverse.Source) && (c.err == nil || errors.Is(c.err, errUnread))
	})
}
