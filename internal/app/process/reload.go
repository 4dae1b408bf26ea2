package process

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/redact"
)

// Loader reads and validates the configuration file, and applies the command-line flags to it.
type Loader func() (*config.File, error)

// RestartError means that a configuration reload was rejected, because it changes a key that takes effect only after a
// restart.
type RestartError struct {
	Keys  []string
	Topic string // if set, the change was rejected only because this topic is currently being mirrored
}

func (e *RestartError) Error() string {
	text := strings.Join(e.Keys, ", ") + ": a change needs a restart"
	if e.Topic != "" {
		text += ", because it affects the target or the records of the running topic " + e.Topic
	}
	return text
}

// OnReload adds a function that applies a new configuration. A reload first updates Handler, and then calls the added
// functions in order. These functions cannot fail, because the configuration has passed all checks.
func (p *Process) OnReload(apply func(next *config.File)) { p.reloads = append(p.reloads, apply) }

// ReloadOnSIGHUP makes the process reload its configuration on SIGHUP, instead of terminating. It takes the
// configuration that the process started with, and a Loader. The Loader is nil if there is no configuration file.
func (p *Process) ReloadOnSIGHUP(initial *config.File, load Loader) {
	successful := promauto.With(p.Registry).NewGauge(prometheus.GaugeOpts{
		Name: "causeway_config_last_reload_successful", ConstLabels: prometheus.Labels{"route": p.cfg.Route.String()},
		Help: "0 if the last configuration reload was rejected, otherwise 1.",
	})
	successful.Set(1)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP) // signal.Stop is never called, because a SIGHUP during shutdown must not kill the process
	p.Go(func(ctx context.Context) {
		for {
			select {
			case <-ctx.Done():
				return
			case <-signals:
			}
			if load == nil {
				p.Log.Warn("SIGHUP ignored: the process was started without a YAML configuration file")
			} else if err := p.reload(initial, load); err != nil {
				successful.Set(0)
				p.Events.Emit(events.Event{
					Type: events.ConfigReloadFailed, Severity: events.Error,
					Message: "configuration reload rejected; the previous configuration stays in effect",
					Reason:  redact.Text(strings.ReplaceAll(err.Error(), "\n", "; ")),
				})
			} else {
				successful.Set(1)
				p.Events.Emit(events.Event{Type: events.ConfigReloaded, Severity: events.Info, Message: "configuration reloaded"})
			}
		}
	})
}

// reload applies all of the new configuration, or none of it.
func (p *Process) reload(initial *config.File, load Loader) error {
	next, err := load()
	if err != nil {
		return err
	}
	if keys := initial.RestartKeys(next); len(keys) > 0 {
		return &RestartError{Keys: keys}
	}
	rules, err := next.Handler()
	switch {
	case p.Handler == nil && errors.Is(err, fs.ErrNotExist): // a controller may run without the workers' topic mapping file
	case err != nil:
		return err
	case p.Handler != nil:
		if err = p.checkRunningTopics(rules); err != nil {
			return err
		}
		p.Handler.Replace(rules)
	}
	p.Log.SetLevel(hclog.LevelFromString(next.Log.Level))
	for _, apply := range p.reloads {
		apply(next)
	}
	return nil
}

// checkRunningTopics fails if the new configuration changes how the records of a running topic are mapped to the
// target. Producer sequence numbers depend on that mapping, so such a change is safe only when a partition starts from
// its checkpoint.
func (p *Process) checkRunningTopics(next *handler.Handler) error {
	partitions := p.mirror.Snapshot().Partitions
	for i := range partitions {
		if key := p.Handler.ChangedKey(next, partitions[i].Topic); key != "" {
			return &RestartError{Keys: []string{"route.topics." + key}, Topic: partitions[i].Topic}
		}
	}
	return nil
}
