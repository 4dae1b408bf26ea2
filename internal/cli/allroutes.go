package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/route"
)

// maxConcurrentRoutes stays below the server's default limit of 100 connections from one address.
const maxConcurrentRoutes = 64

const partialView = "the view is partial, because the process at --api is only a worker or cannot reach a leader"

var errNoRoutes = errors.New("there are no routes, so nothing is mirrored; add one with `causeway routes add`")

// selectedRoutes returns the route that --route names, or else all routes. A route that has topics in both directions
// is returned twice.
func selectedRoutes(ctx context.Context, mirror *client.Client) (list api.RouteList, err error) {
	if mirror.Route == "" {
		err = mirror.Get(ctx, routesPath, nil, &list)
		return list, err
	}

	var named api.RouteInfo
	if err = mirror.ForRoute("").Get(ctx, routePath(mirror.Route), nil, &named); err != nil {
		return list, err
	}
	list = api.RouteList{
		Healthy:  named.Status.Route.Healthy,
		Clusters: []api.ClusterInfo{},
		Routes:   []api.RouteInfo{named},
	}
	if !named.HasOpposite || named.Direction == route.Reverse { // the reverse direction then has all topics
		return list, nil
	}

	reverse, err := getDirection(ctx, mirror, named.ID().Opposite())
	if client.IsNotFound(err) { // the direction has just been removed
		return list, nil
	}
	if reverse.Listed {
		list.Healthy = list.Healthy && reverse.Status.Route.Healthy
		list.Routes = append(list.Routes, reverse)
	}
	return list, err
}

// getDirection reads one direction of a route, even if that direction is not listed.
func getDirection(ctx context.Context, c *client.Client, id route.ID) (info api.RouteInfo, err error) {
	err = c.ForDirection(id).Get(ctx, routePath(id.Name), nil, &info)
	return info, err
}

// severalRoutes reports whether a list has more than the directions of one route.
func severalRoutes(list *api.RouteList) bool {
	return slices.ContainsFunc(list.Routes, func(r api.RouteInfo) bool { return r.Name != list.Routes[0].Name })
}

// directionsOf returns the listed directions of one route. If the list does not have exactly one route, it returns an
// ID without a name, so that the server responds with the names of the routes.
func directionsOf(list *api.RouteList) []route.ID {
	if len(list.Routes) == 0 || severalRoutes(list) {
		return []route.ID{{}}
	}
	directions := make([]route.ID, len(list.Routes))
	for i := range list.Routes {
		directions[i] = list.Routes[i].ID()
	}
	return directions
}

// addUnlistedDirections adds the directions that have no topics to a list, with only their IDs and clusters. After a
// failback, such a direction still has the promotions.
func addUnlistedDirections(list *api.RouteList) {
	for i := range list.Routes {
		listed := &list.Routes[i]
		if id := listed.ID().Opposite(); listed.HasOpposite && !list.Has(id) {
			spec := route.Spec{Name: id.Name, Direction: id.Direction, Source: listed.Target, Target: listed.Source}
			list.Routes = append(list.Routes, api.RouteInfo{Spec: spec})
		}
	}
}

// incomplete returns an error if the deployment may have routes that the list lacks. The error is retriable.
func incomplete(list *api.RouteList) error {
	if list.Problem == "" {
		return nil
	}
	return client.Unavailable("the list of routes may be incomplete: " + list.Problem)
}

// routed is an item that a route has returned. Its JSON is that of the item, with the fields route, direction and
// partial added.
type routed[T any] struct {
	id      route.ID // the zero value if the item belongs to all routes
	route   string   // the title of the direction in tables; see api.RouteList.Title
	partial bool     // the list may lack other items
	item    T
}

// withRoute returns a copy of origin for each item.
func withRoute[T any](origin routed[T], items []T) []routed[T] {
	all := make([]routed[T], len(items))
	for i := range items {
		all[i] = origin
		all[i].item = items[i]
	}
	return all
}

// MarshalJSON implements json.Marshaler. It keeps the order of the item's fields.
func (r routed[T]) MarshalJSON() ([]byte, error) {
	text, err := encodeJSON(r.item, "")
	if err != nil {
		return nil, err
	}
	var own struct{ Route, Direction *string }
	if err = json.Unmarshal(text, &own); err != nil {
		return nil, err
	}
	text = text[:len(text)-1] // removes the closing brace
	if r.id.Name != "" && own.Route == nil {
		text = fmt.Appendf(text, `,"route":%q`, r.id.Name) // a route name needs no escaping
	}
	if r.id.Direction == route.Reverse && own.Direction == nil {
		text = fmt.Appendf(text, `,"direction":%q`, r.id.Direction)
	}
	if r.partial {
		text = append(text, `,"partial":true`...)
	}
	return append(text, '}'), nil
}

// routeResults holds the responses of the selected routes to one request.
type routeResults[T any] struct {
	items    []routed[T]
	objects  bool     // each item is a whole response, and not an element of a list
	several  bool     // more than one route was selected
	warnings []string // why the items may be incomplete, although no request has failed
	err      error    // the errors of the routes whose items are missing
}

// documents returns the output for JSON and YAML: one array for a list, or else one object for each route. A script that
// uses jq is then the same for any number of routes.
func (r routeResults[T]) documents() []any {
	if !r.objects {
		return []any{r.items}
	}
	objects, _ := asAny(r.items, nil)
	return objects
}

// finish prints the warnings, and returns the error with which the command exits after it has printed the items.
func (r routeResults[T]) finish(stderr io.Writer) error {
	for _, warning := range r.warnings {
		fmt.Fprintln(stderr, "warning:", warning)
	}
	return r.err
}

// readRoutes calls get for each selected route. It returns an error only if no route has responded.
func readRoutes[T any](
	ctx context.Context, c *client.Client, get func(*client.Client) ([]T, error),
) (routeResults[T], error) {
	list, err := selectedRoutes(ctx, c)
	if err != nil {
		return routeResults[T]{}, err
	}
	return readEach(c, &list, get)
}

// readEach calls get for all routes of a list at the same time, so that a route that hangs does not delay the others.
//
// A topic or a group usually belongs to one route, and the other routes respond with 404. That status is therefore an
// error only if no route has the object.
func readEach[T any](
	apiClient *client.Client, list *api.RouteList, get func(*client.Client) ([]T, error),
) (routeResults[T], error) {
	out := routeResults[T]{items: []routed[T]{}, several: len(list.Routes) > 1}
	if len(list.Routes) == 0 {
		out.err = cmp.Or(incomplete(list), errNoRoutes)
		return out, out.err
	}
	if err := incomplete(list); err != nil {
		out.warnings = append(out.warnings, err.Error())
	}

	clients := make([]*client.Client, len(list.Routes))
	items := make([][]T, len(list.Routes))
	errs := make([]error, len(list.Routes))
	var requests errgroup.Group
	requests.SetLimit(maxConcurrentRoutes)
	for i := range list.Routes {
		clients[i] = apiClient.ForDirection(list.Routes[i].ID())
		requests.Go(func() error {
			items[i], errs[i] = get(clients[i])
			return nil
		})
	}
	_ = requests.Wait() // the errors are in errs
	responded := slices.Contains(errs, nil)
	for i, err := range errs {
		name := list.Title(i)
		switch {
		case err == nil:
			// The route's status is not used here, because it is older than the items. A wait may begin before a leader
			// exists.
			partial := clients[i].Partial() || list.Routes[i].Status.Role == "worker"
			origin := routed[T]{id: list.Routes[i].ID(), route: name, partial: partial || list.Problem != ""}
			out.items = append(out.items, withRoute(origin, items[i])...)
			if partial {
				out.warnings = append(out.warnings, "route "+name+": "+partialView)
			}
		case responded && client.IsNotFound(err):
		case out.several:
			out.err = errors.Join(out.err, fmt.Errorf("route %s: %w", name, err))
		default:
			out.err = err
		}
	}
	if !responded {
		return out, out.err
	}
	return out, nil
}

// routeQuery is a query that covers all routes, unless --route selects one. A route that fails does not hide the items
// of the others, but the command exits with 1.
type routeQuery[T any] struct {
	use, short string
	flags      func(set *pflag.FlagSet) // registers additional flags; may be nil
	// get returns the items of the client's route. It is called concurrently.
	get func(ctx context.Context, c *client.Client, args []string) ([]T, error)
	// check can reject the items, if all routes have responded. It may be nil.
	check func(ctx context.Context, c *client.Client, items []routed[T]) error
	// merge combines the items of all routes. It may be nil.
	merge func(items []routed[T]) []routed[T]
	// table prints the items. A column with the heading ROUTE is omitted unless there are several routes.
	table func(t *table, items []routed[T])
	// object replaces table in a command that describes one object, such as a topic.
	object func(t *table, item *T)
}

func (q routeQuery[T]) command() (cmd *cobra.Command) {
	if q.object != nil {
		q.table = sections(q.object)
	}
	cmd = query[routeResults[T]]{
		use:   q.use,
		short: q.short,
		flags: q.flags,
		get: func(ctx context.Context, c *client.Client, args []string) (routeResults[T], error) {
			found, err := readRoutes(ctx, c, func(c *client.Client) ([]T, error) { return q.get(ctx, c, args) })
			if err == nil && found.err == nil && q.check != nil {
				err = q.check(ctx, c, found.items)
			}
			found.objects = q.object != nil
			if q.merge != nil {
				found.items = q.merge(found.items)
			}
			return found, err
		},
		table:   func(t *table, found routeResults[T]) { found.rows(t, q.table) },
		verdict: func(found routeResults[T]) error { return found.finish(cmd.ErrOrStderr()) },
	}.command()
	return coversAllRoutes(cmd)
}

// rows fills a table, without the column ROUTE if there is only one route.
func (r routeResults[T]) rows(t *table, fill func(t *table, items []routed[T])) {
	t.oneRoute = !r.several
	fill(t, r.items)
}

// print writes the items and the warnings, and returns the errors of the routes.
func (r routeResults[T]) print(cmd *cobra.Command, out output, fill func(t *table, items []routed[T])) error {
	printErr := out.print(cmd.OutOrStdout(), r, func(t *table) { r.rows(t, fill) })
	routesErr := r.finish(cmd.ErrOrStderr()) // the warnings are printed even if the output has failed
	return errors.Join(printErr, routesErr)
}

// coversAllRoutes corrects the help of --route for a command that uses selectedRoutes.
func coversAllRoutes(cmd *cobra.Command) *cobra.Command {
	cmd.Flag("route").Usage = "`NAME` of one route (default: all routes)"
	return cmd
}

// sections prints objects that need several lines each. With several routes, a line with the route precedes each object.
func sections[T any](rows func(t *table, item *T)) func(t *table, items []routed[T]) {
	return func(t *table, items []routed[T]) {
		for i := range items {
			if i > 0 {
				t.row("")
			}
			if !t.oneRoute {
				t.row("Route " + items[i].route)
			}
			rows(t, &items[i].item)
		}
	}
}
