package demo

import (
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
	"github.com/causeway-mirror/causeway/internal/app"
	"github.com/causeway-mirror/causeway/internal/cli/verify"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/status"
)

const (
	embeddedBrokers = 3
	// catchUpTimeout bounds the wait for the last records after the generator has stopped.
	catchUpTimeout = time.Minute
	// endlessRetention is the topic retention of a demo without a duration. It limits the memory of embedded clusters.
	endlessRetention = 5 * time.Minute
)

// Config holds the flags of the demo.
type Config struct {
	Rate     int           // records per second
	Duration time.Duration // if 0, the demo runs until it is interrupted and does not compare the clusters
	Dir      string        // stores cluster data and checkpoints; if empty, memory and a temporary directory are used
	Failover bool          // kill the source after Duration, and move the clients to the target
	Switch   bool          // move running clients to the target and back; Duration starts after that
	// KeepRunning makes a failover demo serve the web UI after its verdict, until it is interrupted.
	KeepRunning bool
	// Gateway runs `causeway gateway` with the arguments until ctx ends.
	Gateway func(ctx context.Context, args ...string) error
}

// Console is the output of the demo.
type Console struct {
	Log      hclog.Logger
	Printf   func(format string, args ...any)                          // prints one line
	Progress func(ctx context.Context, snapshot func() []status.Route) // shows the progress until ctx ends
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

// Run runs a prepared demo. It sets the addresses of the clusters and the state directory in file.
func Run(ctx context.Context, cfg Config, file *config.File, out Console) (err error) {
	if cfg.Failover || cfg.Switch {
		cfg.prepareCutover(file)
	}
	dir := cfg.Dir
	if dir == "" {
		dir, err = os.MkdirTemp("", "causeway-demo-")
		if err != nil {
			return fmt.Errorf("failed to create the demo's directory: %w", err)
		}
		defer func() { _ = os.RemoveAll(dir) }()
	}

	started, err := startEmbedded(context.WithoutCancel(ctx), cfg.Dir, cfg.Duration == 0 || cfg.Switch)
	defer started.close()
	if err != nil {
		return err
	}
	file.Offsets.Dir = filepath.Join(dir, "state")
	// The mirror's own error would name --state, which the demo lacks.
	if err = os.MkdirAll(file.Offsets.Dir, 0o700); err != nil {
		return config.InvalidValue("--dir", file.Offsets.Dir, err.Error())
	}
	file.Route.Source.Bootstrap, file.Route.Target.Bootstrap = started.addresses()

	// The mirror keeps running after ctx is canceled, so that it can copy the remaining records.
	mirroring, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if cfg.Duration == 0 {
		stopRetention := inBackground(mirroring, started.applyRetention)
		defer stopRetention()
	}

	play := func(running context.Context, p *app.Process) {
		defer stop()
		context.AfterFunc(running, cancel) // the demo ends if the mirror fails
		out.Printf("clusters        SOURCE=%s TARGET=%s",
			strings.Join(file.Route.Source.Bootstrap, ","), strings.Join(file.Route.Target.Bootstrap, ","))
		out.Printf("API and UI      %s", p.ListenURL())
		out.Printf("topics          %s", strings.Join(file.Route.Topics.Include, ", "))
		if cfg.Failover {
			err = cfg.playFailover(ctx, started, p.ListenURL(), out)
		} else if cfg.Switch {
			err = cfg.playSwitch(ctx, started, filepath.Join(dir, "gateway"), p.ListenURL(), out)
		} else if r, found := p.Routes().Route(file.SectionRoute().RouteName().ID()); found {
			err = cfg.playMirror(ctx, file, r.Mirror(), out)
		}
	}

	mirrorErr := app.Run(mirroring, file, app.Program{
		Worker:      true,
		Controller:  true,
		ID:          file.WorkerID("causeway"),
		Log:         out.Log,
		OpenBackend: app.OpenState,
		Started:     play,
		ResetError:  errSharedEpoch,
	})
	return errors.Join(err, mirrorErr)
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

// playMirror produces records. If the demo has a duration, it then compares the clusters.
func (c Config) playMirror(ctx context.Context, f *config.File, route api.Mirror, out Console) error {
	sent, err := c.generate(ctx, f, route, out)
	if err != nil || c.Duration == 0 {
		return err
	}
	return c.compare(ctx, f, sent, out)
}

// generate produces records for the demo's duration, waits until the target has them, and returns their number.
func (c Config) generate(ctx context.Context, f *config.File, route api.Mirror, out Console) (int64, error) {
	generator, err := NewGenerator(f.Route.Source.Bootstrap, c.Rate)
	if err != nil {
		return 0, err
	}
	defer generator.Close()
	defer inBackground(ctx, func(ctx context.Context) {
		out.Progress(ctx, func() []status.Route { return []status.Route{route.Status().Route} })
	})()
	if c.Duration == 0 {
		return 0, generator.Run(ctx)
	}

	generating, stop := context.WithTimeout(ctx, c.Duration)
	defer stop()
	if err = generator.Run(generating); err != nil {
		return 0, err
	}
	if ctx.Err() != nil {
		return 0, errors.New("interrupted before the copy could be compared")
	}

	waiting, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	switch lag, ok, err := route.WaitCaughtUp(waiting, "", 0); {
	case err != nil:
		return 0, fmt.Errorf("failed to wait for the mirror to catch up: %w", err)
	case !ok:
		return 0, fmt.Errorf("the mirror was still %d records behind after %s", lag, catchUpTimeout)
	}
	return generator.Sent(), nil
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
