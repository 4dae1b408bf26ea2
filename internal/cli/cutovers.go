package cli

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
)

func newCutovers(stdout, stderr io.Writer) *cobra.Command {
	list := routeQuery[cutover.Plan]{
		use:   "list",
		short: "List the recent cutovers",
		get: func(ctx context.Context, c *client.Client, _ []string) ([]cutover.Plan, error) {
			return c.Cutovers(ctx)
		},
		merge: withoutInheritedPlans,
		table: func(t *table, plans []routed[cutover.Plan]) {
			t.row("ROUTE", "ID", "KIND", t.colorize("STATE"), "STARTED", "TOPICS")
			for i := range plans {
				p := &plans[i].item
				t.row(plans[i].route, p.ID, string(p.Kind), t.colorize(string(p.State)), human.Time(p.Started),
					human.FirstNames(p.Topics))
			}
		},
	}

	var details bool
	describe := routeQuery[cutoverReport]{
		use:   "describe ID",
		short: "Show the progress or the report of a cutover",
		flags: func(set *pflag.FlagSet) { detailsFlag(set, &details) },
		get: func(ctx context.Context, c *client.Client, args []string) ([]cutoverReport, error) {
			plan, err := c.Cutover(ctx, args[0])
			return []cutoverReport{{Plan: plan, details: details, complete: c.Complete}}, err
		},
		object: func(t *table, report *cutoverReport) { report.rows(t) },
	}

	cancel := mutation{
		use:      "cancel ID",
		short:    "Cancel a cutover that has changed nothing yet",
		takesYes: true,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			plan, err := c.CancelCutover(ctx, args[0])
			return fmt.Sprintf("%s: %s", plan.ID, plan.State), err
		},
	}

	return group("cutovers", "Show, cancel, undo or retire cutovers", list.command(), describe.command(),
		cancel.command(), newCutover(cutover.Undo, stdout, stderr), newCutover(cutover.Retire, stdout, stderr))
}

// withoutInheritedPlans lists a plan once, although both directions of its route have it from the start of a failback.
func withoutInheritedPlans(plans []routed[cutover.Plan]) []routed[cutover.Plan] {
	isOriginal := func(p *routed[cutover.Plan]) bool { return p.id.Direction == p.item.Direction }
	originals := map[[2]string]bool{} // by route and ID
	for i := range plans {
		if p := &plans[i]; isOriginal(p) {
			originals[[2]string{p.id.Name, p.item.ID}] = true
		}
	}
	return slices.DeleteFunc(plans, func(p routed[cutover.Plan]) bool {
		return !isOriginal(&p) && originals[[2]string{p.id.Name, p.item.ID}]
	})
}
