package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
)

// statusReport is the output of `status`, for one route or for all routes.
type statusReport interface {
	rows(t *table)
	// verdict returns the error with which the command exits after it has printed the report.
	verdict() error
}

// getStatusReport returns the status of the selected route or the only route, and otherwise that of all routes.
func getStatusReport(ctx context.Context, c *client.Client, args []string) (statusReport, error) {
	one, err := getStatus(ctx, c, args)
	if !routeRequired(err) {
		return one, err
	}
	var all routesView
	err = c.Get(ctx, routesPath, nil, &all.RouteList)
	return all, err
}

func (v statusView) rows(t *table) { statusRows(t, v) }

// The status of one route exits with 0, so that scripts can use it to check that the process responds.
func (statusView) verdict() error { return nil }

// routesView is the status of all routes.
type routesView struct{ api.RouteList }

func (v routesView) rows(t *table) {
	routeRows(t, v.Routes)
	if v.verdict() == nil {
		t.row(fmt.Sprintf("all %d routes are healthy", len(v.Routes)))
	}
}

func (v routesView) verdict() error {
	var unhealthy []string
	for i := range v.Routes {
		if v.Routes[i].Problem() != "" {
			unhealthy = append(unhealthy, v.Routes[i].Name)
		}
	}
	switch {
	case v.Problem != "":
		return fmt.Errorf("the list of routes may be incomplete: %s", v.Problem)
	case len(v.Routes) == 0:
		return errNoRoutes
	case len(unhealthy) > 0:
		return fmt.Errorf("%d of %d routes are not healthy: %s; `causeway status --route NAME` shows the details",
			len(unhealthy), len(v.Routes), strings.Join(unhealthy, ", "))
	}
	return nil
}
