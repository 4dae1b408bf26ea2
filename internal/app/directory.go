package app

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// directory is the read-only view of the routes of a process. The supervisor replaces its content after each change,
// so that a request never waits for a route to start.
type directory struct {
	listed atomic.Pointer[listing]

	processID      string
	routesOfOthers func() []string // see Backend.RoutesOfOthers
}

// listing is an immutable snapshot of the routes.
type listing struct {
	routes     []api.HostedRoute
	entries    []route.Entry       // the definitions of routes, as they are stored
	built      map[route.ID]*Route // without the routes that have failed or are being replaced
	file       *config.File
	catalogErr error
	reverse    map[string]route.ReverseState // by the name of the route
	unread     map[string]error              // by location: why a catalog is unreadable
	replaced   chan struct{}                 // closed when there is a newer listing
}

// describe returns one direction of a route as operators see it. Both directions have the name and the origin of the
// route. A direction without topics is not listed, so a route looks the same before and after a failback, apart from the
// order of its clusters.
func describe(id route.ID, all map[route.ID]route.Entry, uses route.Uses) api.HostedRoute {
	opposite, hasOpposite := all[id.Opposite()]
	hosted := api.HostedRoute{Entry: all[id], HasOpposite: hasOpposite}
	switch {
	case !hasOpposite:
		hosted.Listed = true
	case id.Direction == route.Forward:
		hosted.Listed = uses.Forward == route.Listed || uses.Reverse != route.Listed
	default:
		hosted.Listed = uses.Reverse == route.Listed
		hosted.Entry = opposite
		hosted.Direction = route.Reverse
		hosted.Source = opposite.Target
		hosted.Target = opposite.Source
	}
	return hosted
}

// publish replaces the content of the directory.
func (d *directory) publish(next *listing) {
	if old := d.listed.Swap(next); old != nil {
		close(old.replaced)
	}
}

// file returns the configuration from which the listed routes were computed.
func (d *directory) file() *config.File { return d.listed.Load().file }

// Hosted implements api.Routes. The caller must not change the result.
func (d *directory) Hosted() []api.HostedRoute { return d.listed.Load().routes }

// Entries returns the definitions of the routes and of their reverse directions, sorted by ID. It does no I/O. The
// caller must not change the result.
func (d *directory) Entries() []route.Entry { return d.listed.Load().entries }

// Clusters implements api.Routes.
func (d *directory) Clusters() []string {
	return slices.Sorted(maps.Keys(d.file().NamedClusters()))
}

// Problem implements api.Routes.
func (d *directory) Problem() error {
	if err := d.listed.Load().catalogErr; err != nil {
		return err
	}
	isOwn := func(key string) bool {
		return slices.ContainsFunc(d.Hosted(), func(r api.HostedRoute) bool { return r.ID().StorageKey() == key })
	}
	if names := slices.DeleteFunc(d.routesOfOthers(), isOwn); len(names) > 0 {
		return fmt.Errorf("the routes %q are in the configuration of other processes, but not in that of process %s; "+
			"a route is mirrored only if the leader has it", names, d.processID)
	}
	return nil
}

// CatalogProblem implements controlplane.Routes.
func (d *directory) CatalogProblem(target string) error {
	l := d.listed.Load()
	return l.unread[l.file.Coordination.StateLocation(target)]
}

// Reverse implements controlplane.Routes.
func (d *directory) Reverse(name string) route.ReverseState { return d.listed.Load().reverse[name] }

// Route returns a route that has been built and has not failed.
func (d *directory) Route(id route.ID) (*Route, bool) {
	r, found := d.listed.Load().built[id]
	return r, found
}

// Controller implements controlplane.Routes.
func (d *directory) Controller(id route.ID) (*controlplane.Controller, bool) {
	if r, found := d.Route(id); found {
		return r.Controller, true
	}
	return nil, false
}

// Progress returns the status of each route in a process that has both roles. It does no I/O, so it covers only the
// partitions of this process while another process is the leader.
func (d *directory) Progress() []status.Route {
	l := d.listed.Load()
	listed := api.Listed(l.routes)
	all := make([]status.Route, len(listed))
	for i := range all {
		switch r := l.built[listed[i].ID()]; {
		case r == nil:
			all[i] = listed[i].StoppedStatus()
		case r.Controller.LeaderWatch.Follows():
			all[i] = r.Worker.Status().Route
		default:
			all[i] = r.mirror.Status().Route
		}
		all[i].Name = listed[i].Name
		if api.ListsBothDirections(listed, listed[i].Name) {
			all[i].Name = listed[i].NameWithClusters()
		}
	}
	return all
}

// Resolve implements controlplane.Routes.
func (d *directory) Resolve(spec route.Spec) (*config.Route, error) {
	return d.file().ForRoute(&spec)
}

// awaitStart waits until a direction has passed its checks, has failed, or is gone.
func (d *directory) awaitStart(ctx context.Context, id route.ID) error {
	notFailed := func(r api.HostedRoute) bool { return r.ID() == id && r.Err == nil }
	for l := d.listed.Load(); slices.ContainsFunc(l.routes, notFailed); l = d.listed.Load() {
		var checked <-chan struct{} // nil while an earlier instance of the route is stopping
		if r := l.built[id]; r != nil {
			checked = r.checked
		}
		select {
		case <-checked:
			return nil
		case <-l.replaced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}
