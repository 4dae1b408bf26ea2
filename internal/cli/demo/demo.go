package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/cli/verify"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

const (
	// retentionBytes limits each partition, and thereby the memory of a demo without a duration. At the default rate, a
	// partition reaches it after some hours.
	retentionBytes    = 16 << 20
	retentionInterval = 30 * time.Second
)

// Config holds the flags of the demo.
type Config struct {
	Rate     int           // records per second, of all applications together
	Duration time.Duration // if 0, the demo runs until it is interrupted and does not compare the clusters
	Dir      string        // stores cluster data and checkpoints; if empty, memory and a temporary directory are used
	Failover bool          // stop the source after Duration, and move the clients to the target
	Switch   bool          // move running clients to the target and back; Duration starts after that
	// KeepRunning makes a failover demo serve the web UI after its verdict, until it is interrupted.
	KeepRunning bool
	// Gateway runs `causeway gateway` with the arguments until ctx ends.
	Gateway func(ctx context.Context, args ...string) error
}

// Console is the output of the demo.
type Console struct {
	Log    hclog.Logger
	Printf func(format string, args ...any) // prints one line
}

// Prepare creates Dir and reports all invalid flags at once.
func (c Config) Prepare() error {
	var errs []error
	if c.Rate < 1 {
		errs = append(errs, config.InvalidValue("--rate", strconv.Itoa(c.Rate), "must be at least 1"))
	}
	if c.Duration < 0 {
		errs = append(errs, config.InvalidValue("--for", c.Duration.String(), "must be 0s or more"))
	}
	if c.Switch && (c.Failover || c.Dir != "") {
		errs = append(errs, errors.New("--switch: cannot be combined with --failover or --dir"))
	}
	if c.Dir != "" && c.Failover {
		errs = append(errs,
			config.InvalidValue("--dir", c.Dir,
				"cannot be combined with --failover, because a later demo would not mirror the promoted topic"))
	} else if c.Dir != "" {
		if err := os.MkdirAll(c.Dir, 0o750); err != nil {
			errs = append(errs, config.InvalidValue("--dir", c.Dir, err.Error()))
		}
	}
	return errors.Join(errs...)
}

// workloads returns the applications of the demo.
func (c Config) workloads() []workload {
	all := []workload{
		{producer: "checkout", topic: "orders", group: "billing"},
		{producer: "cashier", topic: "payments", group: "accounting", transactional: true},
		{producer: "website", topic: "clicks", group: "analytics"},
	}
	if c.Switch {
		return all[:1]
	}
	return all
}

// Settings returns the settings of the demo's mirror. The addresses are placeholders until Run has started the clusters.
func (c Config) Settings() config.File {
	file := config.DefaultForRun()
	file.Coordination.Backend = config.BackendLocal
	file.SelectBackend()
	file.Route.Source.Name = sjc1
	file.Route.Source.Bootstrap = []string{"127.0.0.1:1"}
	file.Route.Target.Name = dca1
	file.Route.Target.Bootstrap = []string{"127.0.0.1:2"}
	file.Route.PreserveOffsets = true
	for _, w := range c.workloads() {
		file.Route.Topics.Include = append(file.Route.Topics.Include, w.topic)
		file.Route.Sync.Groups.Include = append(file.Route.Sync.Groups.Include, w.group)
	}
	file.Route.Sync.Groups.Interval = yamlconf.Duration(time.Second)
	file.Worker.CommitInterval = yamlconf.Duration(time.Second)
	return file
}

// Run runs a prepared demo. file is from Settings; Run sets its cluster addresses and its state directory.
func Run(ctx context.Context, cfg Config, file *config.File, out Console) (err error) {
	dir := cfg.Dir
	if dir == "" {
		dir, err = os.MkdirTemp("", "causeway-demo-")
		if err != nil {
			return fmt.Errorf("failed to create the demo's directory: %w", err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
	}
	file.Offsets.Dir = filepath.Join(dir, "state")
	// The mirror's own error would name --state, which the demo lacks.
	if err = os.MkdirAll(file.Offsets.Dir, 0o700); err != nil {
		return config.InvalidValue("--dir", file.Offsets.Dir, err.Error())
	}

	// The clusters and the mirror stop after the applications, which stop when ctx ends.
	mirroring, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	source, err := startCluster(context.WithoutCancel(ctx), sjc1, cfg.Dir)
	if err != nil {
		return err
	}
	defer source.close()
	target, err := startCluster(context.WithoutCancel(ctx), dca1, cfg.Dir)
	if err != nil {
		return err
	}
	defer target.close()
	file.Route.Source.Bootstrap = source.bootstrap
	file.Route.Target.Bootstrap = target.bootstrap

	env := &environment{clusters: map[string]*cluster{sjc1: source, dca1: target}, out: out}
	if err = cfg.addApplications(env); err != nil {
		return err
	}
	story := newStory(env)
	defer inBackground(mirroring, func(ctx context.Context) {
		for backoff.Sleep(ctx, retentionInterval) {
			// Between a failover and the return, deleted records would add risks to the plans, or outdate them.
			if story.current().Next == StepStop {
				source.kafka.ApplyRetention()
				target.kafka.ApplyRetention()
			}
		}
	})()

	mirror := app.Program{
		Worker:      true,
		Controller:  true,
		ID:          file.WorkerID("causeway"),
		Log:         out.Log,
		OpenBackend: app.OpenState,
		ResetError:  errSharedEpoch,
	}
	if !cfg.Switch {
		mirror.ProcessAPI = func(*app.Routes) api.Deps { return api.Deps{Fallback: story.handler(), StartPage: pagePath} }
	}
	mirror.Started = func(running context.Context, p *app.Process) {
		defer stop()
		context.AfterFunc(running, cancel) // the demo ends if the mirror fails
		noToken := func() (string, error) { return "", nil }
		connection := client.New(client.Config{URL: p.ListenURL(), Token: noToken}, out.Log)
		defer connection.Close()
		env.api = connection.ForRoute(route.DefaultName)

		out.Printf("clusters        %s=%s %s=%s",
			sjc1, strings.Join(source.bootstrap, ","), dca1, strings.Join(target.bootstrap, ","))
		out.Printf("topics          %s", strings.Join(file.Route.Topics.Include, ", "))
		out.Printf("API and UI      %s", p.ListenURL())
		if cfg.Switch {
			err = cfg.playSwitch(ctx, env, filepath.Join(dir, "gateway"), p.ListenURL())
		} else {
			err = cfg.playStory(ctx, story, file, p)
		}
	}
	host := program.HostOf(ctx)
	host.Dial = source.dialForMirror
	mirrorErr := app.Run(program.WithHost(mirroring, host), file, mirror)
	return errors.Join(err, mirrorErr)
}

// addApplications adds the applications to the environment, and creates their topics on sjc1. The mirror creates those on dca1.
func (c Config) addApplications(env *environment) error {
	configs := map[string]string{}
	if c.Duration == 0 || c.Switch { // otherwise the comparison at the end needs all records
		configs["retention.bytes"] = strconv.Itoa(retentionBytes)
	}
	run := time.Now().UnixMilli()
	workloads := c.workloads()
	rate := float64(c.Rate) / float64(len(workloads))
	for _, w := range workloads {
		if err := env.clusters[sjc1].createTopic(w.topic, configs); err != nil {
			return err
		}
		env.applications = append(env.applications, &application{workload: w, run: run, rate: rate})
	}
	return nil
}

// inBackground runs job until the returned function is called. That function waits for the job.
func inBackground(ctx context.Context, job func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { job(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// playStory runs the applications until the demo ends.
func (c Config) playStory(ctx context.Context, s *story, file *config.File, p *app.Process) error {
	const invitation = "Open %s in a browser, and follow the steps. Press Ctrl-C to stop."
	switch {
	case c.Failover:
		defer inBackground(ctx, func(ctx context.Context) { s.run(ctx, 0) })()
		if err := playFailover(ctx, s, cmp.Or(c.Duration, sourceLifetime)); err != nil || !c.KeepRunning {
			return err
		}
		s.out.Printf(invitation, p.ListenURL())
		<-ctx.Done()
		return nil
	case c.Duration == 0:
		s.out.Printf(invitation, p.ListenURL())
		s.run(ctx, 0)
		return nil
	}

	s.run(ctx, c.Duration)
	if ctx.Err() != nil {
		return errors.New("interrupted before the copy could be compared")
	}
	if hosted, found := p.Routes().Route(file.SectionRoute().RouteName().ID()); found {
		if err := awaitCaughtUp(ctx, hosted.Mirror()); err != nil {
			return err
		}
	}
	return c.compare(ctx, file, int64(s.totals().Written), s.out)
}

func awaitCaughtUp(ctx context.Context, mirror api.Mirror) error {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	lag, caughtUp, err := mirror.WaitCaughtUp(ctx, "", 0)
	if err != nil {
		return fmt.Errorf("failed to wait for the mirror to catch up: %w", err)
	}
	if !caughtUp {
		return fmt.Errorf("the mirror was still %d records behind after %s", lag, waitTimeout)
	}
	return nil
}

// compare reads both clusters with an independent client and prints the result.
func (c Config) compare(ctx context.Context, f *config.File, sent int64, out Console) error {
	found, err := verify.Run(ctx, verify.Config{Route: f.SectionRoute(), Timeout: 30 * time.Second, Sample: 1})
	if err != nil {
		return fmt.Errorf("could not compare: %w", err)
	}
	// Check the record count only if the demo has no data directory (Dir). Clusters that are stored in a data directory
	// also hold the records of earlier demos.
	if found.Equal && c.Dir == "" && found.Records != sent {
		found.Equal = false
		found.Difference = fmt.Sprintf("%d records were produced, but %d were compared", sent, found.Records)
	}
	out.Printf("verdict: %s", found)
	if !found.Equal {
		return errors.New("the clusters differ")
	}
	return nil
}
