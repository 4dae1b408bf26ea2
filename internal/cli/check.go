package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v3"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/cli/check"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// checkCommand implements `causeway check`, the preflight check of a mirror. It is read-only without --probe.
type checkCommand struct {
	flags   settingFlags
	routes  routeSelector
	out     output
	timeout time.Duration
	probe   bool
	stdout  io.Writer
	stderr  io.Writer
}

func newCheck(stdout, stderr io.Writer) *cobra.Command {
	c := &checkCommand{stdout: stdout, stderr: stderr}
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check both clusters for problems that would stop a mirror",
		Args:  argsFromUsage,
		RunE:  action(c.run),
	}
	c.flags.registerAll(cmd) // `causeway check` accepts the same flags as `causeway run`
	c.routes.register(cmd)
	c.out.flag(cmd)
	cmd.Flags().DurationVar(&c.timeout, "timeout", time.Minute, "time limit for the check of each route")
	cmd.Flags().BoolVar(&c.probe, "probe", false, "test the target's behaviour on a temporary topic, and then delete the topic")
	return cmd
}

func (c *checkCommand) run(ctx context.Context) error {
	s, err := c.flags.loadAny()
	if err = errors.Join(err, config.Positive("--timeout", yamlconf.Duration(c.timeout))); err != nil {
		return err
	}
	routes, err := c.routes.routes(ctx, &s, c.flags.config)
	if err != nil {
		return err
	}

	c.routes.noteScope(ctx, c.stderr, &s, c.flags.config)
	report, err := c.checkAll(ctx, &s, routes)
	if err != nil {
		return err
	}

	err = c.out.print(c.stdout, report.Findings, func(*table) {
		for i, f := range report.Findings {
			if f.Route != "" && (i == 0 || f.Route != report.Findings[i-1].Route) {
				fmt.Fprintf(c.stdout, "route %s:\n", f.Route)
			}
			fmt.Fprintln(c.stdout, f)
		}
		fmt.Fprintf(c.stdout, "%s, %s\n",
			human.Plural(report.Count(check.Error), "error"), human.Plural(report.Count(check.Warning), "warning"))
	})
	if err != nil {
		return err
	}
	if report.Count(check.Error) > 0 {
		return &exitError{exitFailure, nil}
	}
	return nil
}

// runningRoutes returns what the running mirror knows about its routes, by name. It omits a route without a leader, and a
// route that only has the name of one of the checked routes.
func (c *checkCommand) runningRoutes(ctx context.Context, checked []*config.Route) map[string]*check.Running {
	var list api.RouteList
	patterns := map[string]includeExclude{} // by the name of the route
	// The mirror need not be running. The report then says what was not compared.
	_ = c.routes.queryMirror(ctx, c.flags.config, func(ctx context.Context, mirror *client.Client) (err error) {
		list, err = selectedRoutes(ctx, mirror)
		for _, f := range checked {
			named := func(info api.RouteInfo) bool { return info.Name == routeName(f) }
			if !slices.ContainsFunc(list.Routes, named) {
				continue
			}
			loaded, same := loadedPatterns(ctx, mirror, f)
			patterns[routeName(f)] = loaded
			if !same {
				fmt.Fprintf(c.stderr, "ignoring route %s of the running mirror, because it is not known to have the same "+
					"deployment name and clusters\n", routeName(f))
				list.Routes = slices.DeleteFunc(list.Routes, named)
			}
		}
		return err
	})

	all := map[string]*check.Running{}
	for i := range list.Routes {
		info := &list.Routes[i]
		verdict := &info.Status.Route
		if verdict.Partial {
			continue
		}
		loaded := patterns[info.Name]
		running := cmp.Or(all[info.Name], &check.Running{Include: loaded.Include, Exclude: loaded.Exclude})
		running.Conditions = append(running.Conditions, verdict.Conditions...)
		promoted := verdict.Promoted || verdict.Partitions[status.StatePromoted] > 0
		running.Moved = running.Moved || promoted || info.Direction == route.Reverse
		all[info.Name] = running
	}
	return all
}

// includeExclude is the part of route.topics that selects topics.
type includeExclude struct{ Include, Exclude []string }

// loadedPatterns returns the patterns of a mirror's route of the same name. same is true if that route belongs to the same
// deployment, and has the same clusters. Any mirror may listen at the API address, and most routes have the default name.
func loadedPatterns(ctx context.Context, mirror *client.Client, f *config.Route) (_ includeExclude, same bool) {
	var response api.ConfigResponse
	if err := mirror.ForDirection(f.RouteName().ID()).Get(ctx, "/api/v1/config", nil, &response); err != nil {
		return includeExclude{}, false
	}
	type servers struct{ Bootstrap []string }
	var running struct { // only these keys, because the mirror may have another version
		Route struct {
			Source, Target servers
			Topics         includeExclude
		}
		Coordination struct{ Name, Cluster string }
		Offsets      struct{ Dir string }
	}
	if err := yaml.Unmarshal([]byte(response.YAML), &running); err != nil {
		return includeExclude{}, false
	}

	shares := func(theirs servers, own []string) bool {
		return slices.ContainsFunc(theirs.Bootstrap, func(address string) bool { return slices.Contains(own, address) })
	}
	sameClusters := shares(running.Route.Source, f.Source.Bootstrap) && shares(running.Route.Target, f.Target.Bootstrap)
	sameName := running.Coordination.Name == f.Coordination.Name && running.Coordination.Cluster == f.Coordination.Cluster
	// A state directory takes the place of the name. The paths differ if one of them is relative.
	sameDir := f.Offsets.Dir == "" || filepath.Base(running.Offsets.Dir) == filepath.Base(f.Offsets.Dir)
	return running.Route.Topics, sameClusters && sameName && sameDir
}

// maxConcurrentChecks limits the number of routes that are checked at the same time.
const maxConcurrentChecks = 8

// checkAll returns the findings of all routes, in the order of the routes. Each route has its own timeout, so that an
// unreachable cluster does not use up the time of the other routes.
func (c *checkCommand) checkAll(ctx context.Context, file *config.File, routes []*config.Route) (*check.Report, error) {
	reports := make([]*check.Report, len(routes))
	running := c.runningRoutes(ctx, routes)
	onlyRoute := c.routes.api.route == "" && len(routes) == 1 && len(running) <= 1
	var checks errgroup.Group
	checks.SetLimit(maxConcurrentChecks)
	for i, f := range routes {
		checks.Go(func() (err error) {
			limited, cancel := context.WithTimeout(ctx, c.timeout)
			defer cancel()
			// Wait up to 3 s for open transactions to end, or less if the timeout is short.
			reports[i], err = check.Run(limited, check.Config{
				Route:           f,
				TransactionWait: min(3*time.Second, c.timeout/20),
				Running:         running[routeName(f)],
				InFile:          file.HasRoute,
				OnlyRoute:       onlyRoute,
			})
			return err
		})
	}
	if err := checks.Wait(); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if c.probe {
		if err := c.probeAll(ctx, routes, reports); err != nil {
			return nil, err
		}
	}

	all := &check.Report{}
	for i, report := range reports {
		for _, finding := range report.Findings {
			if len(routes) > 1 {
				finding.Route = routeName(routes[i])
			}
			all.Findings = append(all.Findings, finding)
		}
	}
	return all, nil
}

// probeAll probes the target of each route, and puts the findings at the start of the route's report. The probe has its
// own timeout, because an unreachable source can use up that of the check.
func (c *checkCommand) probeAll(ctx context.Context, routes []*config.Route, reports []*check.Report) error {
	leftovers := make([]*check.Finding, len(routes))
	var probes errgroup.Group
	probes.SetLimit(maxConcurrentChecks)
	for i, f := range routes {
		if ctx.Err() != nil {
			break
		}
		topic := selection.NewProbeTopic()
		// After SIGKILL or a second signal, this line is the only record of the name.
		fmt.Fprintf(c.stderr, "probing %s with the temporary topic %s\n", f.Target.WithRole(cluster.RoleTarget).Label(), topic)
		probes.Go(func() error {
			limited, cancel := context.WithTimeout(ctx, c.timeout)
			defer cancel()
			report, leftover, err := check.Probe(limited, f, topic)
			if err != nil {
				return err
			}
			leftovers[i] = leftover
			reports[i].Findings = slices.Concat(report.Findings, reports[i].Findings)
			return nil
		})
	}

	done := make(chan error, 1)
	go func() { done <- probes.Wait() }()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		fmt.Fprintln(c.stderr, "interrupted; deleting the temporary topic (a second signal skips that)")
		err = <-done
	}

	err = cmp.Or(err, ctx.Err())
	for _, leftover := range leftovers {
		if leftover != nil && err != nil { // the reports will not be printed
			fmt.Fprintln(c.stderr, leftover)
		}
	}
	return err
}
