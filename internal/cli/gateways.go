package cli

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/human"
)

const removeGatewayWarning = `Cutovers no longer wait for a removed gateway. Make sure that its process has stopped, and that it cannot start again
from its --state directory. Otherwise its clients may write to the old cluster after a cutover.
The argument is an ID, an instance, or '*' for all unresponsive gateways.`

func newGateways() *cobra.Command {
	list := routeQuery[clientswitch.Gateway]{
		use:   "list",
		short: "List the gateways that follow each route, their active cluster and their clients",
		get: func(ctx context.Context, c *client.Client, _ []string) ([]clientswitch.Gateway, error) {
			return c.Gateways(ctx)
		},
		merge: func(all []routed[clientswitch.Gateway]) []routed[clientswitch.Gateway] { // both directions list a gateway
			order := func(a, b routed[clientswitch.Gateway]) int {
				return cmp.Or(cmp.Compare(a.item.Route, b.item.Route), cmp.Compare(a.item.ID, b.item.ID),
					cmp.Compare(a.item.Instance, b.item.Instance))
			}
			slices.SortStableFunc(all, order)
			return slices.CompactFunc(all, func(a, b routed[clientswitch.Gateway]) bool { return order(a, b) == 0 })
		},
		table: gatewayRows,
	}

	remove := mutation{
		use:     "remove ID",
		short:   "End the registration of a gateway that has stopped permanently",
		warning: removeGatewayWarning,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			return args[0] + ": removed; delete its --state directory before you start it again", c.RemoveGateway(ctx,
				args[0])
		},
	}
	return group("gateways", "List or remove the gateways that move running clients at a cutover",
		list.command(), remove.command())
}

func gatewayRows(out *table, gateways []routed[clientswitch.Gateway]) {
	var clients [][]string
	out.row("ROUTE", "GATEWAY", "ADDRESS", out.colorize("STATE"), "CLUSTER", "CLIENTS", "LAST-SEEN", "INSTANCE")
	for i := range gateways {
		gateway := &gateways[i].item
		count := "unknown"
		seen := "unknown"
		if gateway.Clients != nil {
			count = human.Count(len(gateway.Clients))
		}
		if !gateway.LastSeen.IsZero() {
			seen = gateway.LastSeen.Local().Format(time.DateTime)
		}

		out.row(gateway.Route, gateway.ID, gateway.Address, out.colorize(gateway.State),
			cmp.Or(gateway.Cluster, "unknown"), count, seen, gateway.Instance)
		for j := range gateway.Clients {
			c := &gateway.Clients[j]
			groups := slices.Clone(c.Commits)
			for _, m := range c.Members {
				groups = append(groups, m.Group)
			}
			slices.Sort(groups)
			clients = append(clients, []string{
				gateway.ID, namesCell(c.ClientID), c.Host, userCell(c), namesCell(c.Software), human.Count(c.Connections),
				namesCell(c.Produces...), namesCell(c.Consumes...), namesCell(slices.Compact(groups)...),
			})
		}
	}

	if len(clients) > 0 {
		out.row("")
		out.row("GATEWAY", "CLIENT", "HOST", "USER", "SOFTWARE", "CONNECTIONS", "PRODUCES", "CONSUMES", "GROUPS")
	}
	for _, cells := range clients {
		out.row(cells...)
	}

	for i := range gateways {
		for _, problem := range gateways[i].item.Problems {
			out.row("problem of " + gateways[i].item.ID + ": " + problem)
		}
	}
}

// namesCell returns the first names of a list, or a dash.
func namesCell(names ...string) string { return cmp.Or(human.FirstNames(names), "-") }

// userCell returns the SASL mechanism if the user is unknown.
func userCell(c *clientswitch.Client) string { return cmp.Or(c.User, c.Mechanism, "-") }

// moveRows prints what a cutover means for each client of the gateways.
func moveRows(t *table, moves []clientswitch.Move) {
	if len(moves) == 0 {
		return
	}
	t.row("CLIENT", "HOST", "USER", "SOFTWARE", "PRODUCES", t.colorize("OUTCOME"), "DETAIL")
	for i := range moves {
		m := &moves[i]
		t.row(namesCell(m.ClientID), m.Host, userCell(&m.Client), namesCell(m.Software), namesCell(m.Produces...),
			t.colorize(m.Outcome), cmp.Or(m.Detail, "-"))
	}
	t.row("")
}
