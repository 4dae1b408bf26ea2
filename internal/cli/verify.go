package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/cli/verify"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/kv/bolt"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state/convert"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/offsets/kvstore"
)

// exitIncomparable is the exit code of verify when the clusters could not be compared.
const exitIncomparable = 2

// selectionFlags apply to each route that verify compares, also if the route is an entry of the list routes.
var selectionFlags = []string{"topics", "exclude", "preserve-offsets"}

type verifyCommand struct {
	flags   settingFlags
	routes  routeSelector
	out     output
	from    string
	since   time.Time // set if from is a time or a duration
	sample  float64
	timeout time.Duration
	stdout  io.Writer
	stderr  io.Writer
}

func newVerify(stdout, stderr io.Writer) *cobra.Command {
	command := &verifyCommand{stdout: stdout, stderr: stderr}
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Compare both clusters record by record",
		Args:  argsFromUsage,
		RunE:  action(command.run),
	}

	command.flags.clusterFlags(cmd)
	command.flags.register(cmd, "rename", "state")
	addKeyFlags(cmd, selectionFlags...)
	cmd.Flag("state").Usage = "state directory `DIR` of the mirror, for --from checkpoint"
	cmd.Flag("preserve-offsets").Usage = "also require every record to have the same offset on both clusters"
	command.routes.register(cmd)
	command.out.flag(cmd)
	cmd.Flags().StringVar(&command.from, "from", "earliest",
		"start `POSITION` of the comparison: earliest, mirror-start (the first record that the target has), "+
			"checkpoint, a time (RFC 3339) or a duration ago (24h)")
	cmd.Flags().Float64Var(&command.sample, "sample", 1,
		"fraction of each topic's partitions to compare; at least one partition is compared")
	cmd.Flags().DurationVar(&command.timeout, "timeout", 30*time.Second,
		"how long to wait for a record that is missing on the target")
	choices(cmd, "from", "earliest", "mirror-start", "checkpoint")
	return cmd
}

func (v *verifyCommand) run(ctx context.Context) error {
	routes, err := v.settings(ctx)
	if err != nil {
		return &exitError{exitIncomparable, err}
	}
	if len(routes) > 1 {
		return v.compareAll(ctx, routes)
	}

	found, err := v.compare(ctx, routes[0])
	for _, warning := range found.Warnings {
		fmt.Fprintln(v.stderr, "warning: "+warning)
	}
	if err != nil {
		return &exitError{exitIncomparable, fmt.Errorf("could not compare: %w", err)}
	}
	if err := v.out.print(v.stdout, found, func(t *table) {
		t.row(found.String())
		rangeNotes(t, &found)
	}); err != nil {
		return err
	}
	return verifyExit(routeResult{Result: found})
}

// routeResult is the result of verify for one of several routes.
type routeResult struct {
	Route string `json:"route"`
	Error string `json:"error,omitempty"` // why the route could not be compared

	verify.Result
}

// compareAll compares one route after the other. A route that cannot be compared does not stop the others.
func (v *verifyCommand) compareAll(ctx context.Context, routes []*config.Route) error {
	results := make([]routeResult, len(routes))
	for i, f := range routes {
		found, err := v.compare(ctx, f)
		if ctx.Err() != nil {
			return &exitError{exitIncomparable, ctx.Err()}
		}
		results[i] = routeResult{Route: routeName(f), Result: found}
		if err != nil {
			results[i].Equal = false
			results[i].Error = redact.Text(err.Error())
		}
		for _, warning := range found.Warnings {
			fmt.Fprintf(v.stderr, "warning: route %s: %s\n", routeName(f), warning)
		}
	}

	err := v.out.print(v.stdout, results, func(t *table) {
		for i := range results {
			if r := &results[i]; r.Error != "" {
				t.row(r.Route, "could not compare: "+r.Error)
			} else {
				t.row(r.Route, r.String())
				rangeNotes(t, &r.Result)
			}
		}
	})
	if err != nil {
		return err
	}
	return verifyExit(results...)
}

// verifyExit returns the exit code for the results. A difference outranks a route that could not be compared.
func verifyExit(results ...routeResult) error {
	switch {
	case slices.ContainsFunc(results, func(r routeResult) bool { return r.Difference != "" || len(r.AtRisk) > 0 }):
		return &exitError{exitFailure, nil}
	case slices.ContainsFunc(results, func(r routeResult) bool { return !r.Equal }):
		return &exitError{exitIncomparable, nil}
	}
	return nil
}

// settings validates the flags of verify, and returns the configuration of each route to compare.
func (v *verifyCommand) settings(ctx context.Context) ([]*config.Route, error) {
	defaults, _ := v.flags.defaults()
	file, err := v.flags.loadFor(defaults, validateSettings)
	errs := []error{err, v.parseFrom(), config.Positive("--timeout", yamlconf.Duration(v.timeout))}
	if !(v.sample > 0 && v.sample <= 1) {
		errs = append(errs, config.InvalidValue("--sample", fmt.Sprint(v.sample), "must be more than 0 and at most 1"))
	}
	if !file.Coordination.OnDisk() && v.from == "checkpoint" {
		errs = append(errs,
			config.InvalidValue("--from", v.from,
				"needs the state directory of the mirror (--state); with the state in Kafka or ZooKeeper, use --from earliest"))
	}
	if err = errors.Join(errs...); err != nil {
		return nil, err
	}

	routes, err := v.routes.routes(ctx, &file, v.flags.config)
	if err != nil {
		return nil, err
	}
	if len(routes) > 1 && v.flags.isSet("topics") {
		return nil, errors.New("--topics: needs --route, because the file has several routes: " +
			specNames(file.RouteSpecs()))
	}

	v.routes.noteScope(ctx, v.stderr, &file, v.flags.config)
	for _, f := range routes {
		// Validate again, because the flags can be invalid.
		flagsErr := applyKeyFlags(v.flags.set, f.Keys(), selectionFlags...)
		if err = errors.Join(flagsErr, f.Validate()); err != nil {
			return nil, err
		}
	}
	return routes, nil
}

// parseFrom validates --from, and sets v.since if it is a time or a duration.
func (v *verifyCommand) parseFrom() error {
	if at, err := time.Parse(time.RFC3339, v.from); err == nil {
		v.since = at
	} else if ago, err := time.ParseDuration(v.from); err == nil && ago > 0 {
		v.since = time.Now().Add(-ago)
	} else if !slices.Contains([]string{"earliest", "mirror-start", "checkpoint"}, v.from) {
		return config.InvalidValue("--from", v.from,
			"must be earliest, mirror-start, checkpoint, a time (RFC 3339) or a duration such as 24h")
	}
	return nil
}

// history sets the topics, the directions, the cutovers and the known gaps of a comparison from the running mirror.
func (v *verifyCommand) history(ctx context.Context, cfg *verify.Config) {
	name := cmp.Or(v.routes.api.route, routeName(cfg.Route))
	known := *cfg
	known.Promotions = map[string]verify.Promotion{}
	err := v.routes.queryMirror(ctx, v.flags.config, func(ctx context.Context, c *client.Client) error {
		list, err := selectedRoutes(ctx, c.ForRoute(name))
		if err != nil {
			return err
		}
		for i := range slices.Backward(list.Routes) { // the first direction sets Reversed last
			err = v.addDirection(ctx, c.ForDirection(list.Routes[i].ID()), &list.Routes[i], &known)
			if err == nil {
				err = addMirroredTopics(ctx, c.ForDirection(list.Routes[i].ID()), &known)
			}
			if err != nil {
				return err
			}
		}
		if reverse := (route.ID{Name: name, Direction: route.Reverse}); list.Has(reverse) {
			known.Originals = v.readOriginals(ctx, c.ForDirection(reverse.Opposite()))
		}
		// The forward direction has the deletions of both. Without them, such a topic is reported as missing.
		placement, _ := c.ForDirection(route.ID{Name: name}).Placement(ctx)
		known.Deleted = placement.Deleted
		// Without the cutovers, a difference that a failback may have caused gets a warning.
		plans, _ := c.ForRoute(name).Cutovers(ctx)
		for i := range plans {
			if plans[i].Reverse || plans[i].Kind == cutover.Failback {
				known.FailedBack = append(known.FailedBack, plans[i].Topics...)
			}
		}
		return nil
	})
	if err == nil {
		*cfg = known
		return
	}

	cfg.GapsUnknown = "the known gaps and the cutovers were not read: " + redact.Text(err.Error())
	if !errors.Is(err, errNoMirror) {
		fmt.Fprintf(v.stderr, "warning: route %s: %s\n", name, cfg.GapsUnknown)
	}
}

// readOriginals returns verify.Config.Originals. The forward direction has them, even if it is no longer listed because
// all its topics were failed back. The records can be compared without them, so an error is only a warning.
func (v *verifyCommand) readOriginals(ctx context.Context, forward *client.Client) map[string]topicconfig.Original {
	promoted, err := forward.Promotions(ctx)
	if err != nil {
		fmt.Fprintf(v.stderr, "warning: route %s: failed to read which topic configs are meant to differ: %s\n",
			forward.Route, redact.Text(err.Error()))
		return nil
	}

	originals := map[string]topicconfig.Original{}
	for i := range promoted {
		originals[promoted[i].TargetTopic] = topicconfig.Original{Configs: promoted[i].StandbySettings}
	}
	return originals
}

// addDirection adds the promotions and the known gaps of one direction of a route to a comparison.
func (v *verifyCommand) addDirection(
	ctx context.Context, c *client.Client, info *api.RouteInfo, cfg *verify.Config,
) error {
	promoted, err := c.Promotions(ctx)
	if err != nil {
		return err
	}
	gaps, err := c.Gaps(ctx)
	r := cfg.Route
	count := 0
	cfg.Gaps = append(cfg.Gaps, gaps...)
	cfg.Reversed = info.Source == r.Target.Name && info.Target == r.Source.Name
	if info.Source == info.Target { // the names cannot show that the file has the clusters in the other order
		cfg.Reversed = info.Direction == route.Reverse
	}
	if !cfg.Reversed && (info.Source != r.Source.Name || info.Target != r.Target.Name) {
		fmt.Fprintf(v.stderr,
			"warning: route %s mirrors from %s to %s, but the clusters are called %s and %s here; "+
				"assuming the same direction\n",
			info.Name, info.Source, info.Target, r.Source.Name, r.Target.Name)
	}

	for i := range promoted {
		one := &promoted[i]
		topic := promoted[i].Topic
		if cfg.Reversed {
			topic = one.TargetTopic
		}
		if !one.FailedBack {
			ends := map[int32]route.Offset{}
			for _, p := range one.Partitions {
				ends[p.TargetPartition] = p.TargetOffset
			}
			cfg.Promotions[topic] = verify.Promotion{Reversed: cfg.Reversed, Offsets: ends}
			count++
		} else if cfg.Promotions[topic].Offsets == nil { // the opposite direction may have promoted the topic since
			cfg.Promotions[topic] = verify.Promotion{Reversed: !cfg.Reversed}
		}
	}

	if count > 0 {
		fmt.Fprintf(v.stderr, "route %s has promoted %s; the records on cluster %s after the cutover are ignored\n",
			info.Name, human.Plural(count, "topic"), info.Target)
	}
	return err
}

// addMirroredTopics assigns the topics of a direction to cfg.Reversed, which addDirection has set. No pattern shows a topic
// that an operator has added, and no promotion shows the direction of a topic that the reverse direction has discovered.
func addMirroredTopics(ctx context.Context, c *client.Client, cfg *verify.Config) error {
	topics, err := client.All[api.Topic](ctx, c, "/api/v1/topics", nil)
	if err != nil {
		return err
	}

	for i := range topics {
		name := topics[i].Topic
		if cfg.Reversed {
			name = topics[i].TargetTopic
		}
		if _, known := cfg.Promotions[name]; !known {
			cfg.Promotions[name] = verify.Promotion{Reversed: cfg.Reversed}
		}
	}
	return nil
}

// rangeNotes lists the offsets of a result that were not compared: those before the start, and the known gaps.
func rangeNotes(out *table, found *verify.Result) {
	for _, r := range found.BeforeStart {
		out.row(fmt.Sprintf("  not compared: %s-%d, source offsets %d to %d (before the position of --from)",
			r.Topic, r.Partition, r.From, r.To-1))
	}
	for i := range found.Gaps {
		g := &found.Gaps[i]
		span := fmt.Sprintf("offsets %d to %d", g.From, g.To-1)
		notes := string(g.Kind)
		if g.To == route.NoOffset {
			span = fmt.Sprintf("offsets from %d", g.From)
		}
		if g.Inexact {
			notes += ", inexact"
		}
		accepted := "accepted"
		if g.Accepted.IsZero() {
			accepted = "not accepted"
		}
		out.row(fmt.Sprintf("  known gap: cluster %s, %s-%d, %s (%s, %s)",
			g.Cluster, g.ClusterTopic, g.Partition, span, notes, accepted))
	}
}

func (v *verifyCommand) compare(ctx context.Context, routeConfig *config.Route) (found verify.Result, err error) {
	cfg := verify.Config{
		Route:       routeConfig,
		Timeout:     v.timeout,
		Sample:      v.sample,
		Since:       v.since,
		MirrorStart: v.from == "mirror-start",
		Narrowed:    v.flags.isSet("topics") || v.flags.isSet("exclude"),
	}

	v.history(ctx, &cfg)
	if v.flags.isSet("topics") {
		cfg.OnlyPatterns = true
	} else if cfg.GapsUnknown != "" {
		if err = requireTopics(routeConfig); err != nil {
			return found, fmt.Errorf("%w, or --api must name the running mirror", err)
		}
		if !routeConfig.Coordination.OnDisk() {
			fmt.Fprintf(v.stderr, "route %s: without the running mirror, only topics that match route.topics.include are compared; "+
				"use --api or --topics to compare topics that were added manually\n", routeName(routeConfig))
		}
	}
	if v.from == "checkpoint" {
		if !bolt.Exists(routeConfig.Offsets.Dir) {
			return found, fmt.Errorf("no checkpoints in --state %s: it has no file %s",
				routeConfig.Offsets.Dir, bolt.FileName)
		}
		store, err := bolt.Open(routeConfig.Offsets.Dir)
		if err != nil {
			return found, fmt.Errorf("--state %s: %w; the mirror must be stopped", routeConfig.Offsets.Dir, err)
		}
		defer store.Close()
		if cfg.Checkpoints, err = storedCheckpoints(ctx, store, routeConfig.RouteName().ID()); err != nil {
			return found, err
		}
	}
	return verify.Run(ctx, cfg)
}

// storedCheckpoints returns verify.Config.Checkpoints for the state of a stopped mirror, which it does not change.
func storedCheckpoints(
	ctx context.Context, state kv.Store, id route.ID,
) (func(context.Context, []route.Partition) (map[route.Partition]offsets.Checkpoint, error), error) {
	if err := convert.InStore(state).Check(ctx); err != nil {
		return nil, err
	}
	contents, err := convert.Contents(ctx, id.Direction, kvstore.New(state, id.StorageKey()))
	if err != nil {
		return nil, fmt.Errorf("read the checkpoints in %s: %w", state, err)
	}
	return func(_ context.Context, parts []route.Partition) (map[route.Partition]offsets.Checkpoint, error) {
		found := map[route.Partition]offsets.Checkpoint{}
		for _, p := range parts {
			byPartition := func(c offsets.Checkpoint, p route.Partition) int { return c.Partition.Compare(p) }
			if i, stored := slices.BinarySearchFunc(contents.Checkpoints, p, byPartition); stored {
				found[p] = contents.Checkpoints[i]
			}
		}
		return found, nil
	}, nil
}
