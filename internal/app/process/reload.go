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
func (r *Route) OnReload(apply func(next *config.File)) { r.reloads = append(r.reloads, apply) }

// ReloadOnSIGHUP makes the process call reload on SIGHUP, instead of terminating, and pass the result to emit. The
// function reload is nil if there is no configuration file.
func (p *Process) ReloadOnSIGHUP(reload func() error, emit func(events.Event)) {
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
			if reload == nil {
				p.Log.Warn("SIGHUP ignored: the process was started without a YAML configuration file")
			} else if err := reload(); err != nil {
				successful.Set(0)
				emit(events.Event{
					Type: events.ConfigReloadFailed, Severity: events.Error,
					Message: "configuration reload rejected; the previous configuration stays in effect",
					Reason:  redact.Text(strings.ReplaceAll(err.Error(), "\n", "; ")),
				})
			} else {
				successful.Set(1)
				emit(events.Event{Type: events.ConfigReloaded, Severity: events.Info, Message: "configuration reloaded"})
			}
		}
	})
}

// PrepareReload checks a new configuration of the route against the configuration that the route started with. It changes
// nothing, and returns a function that applies the new configuration.
func (r *Route) PrepareReload(initial, next *config.File) (apply func(), err error) {
	if keys := initial.RestartKeys(next); len(keys) > 0 {
		return nil, &RestartError{Keys: keys}
	}
	rules, err := next.Handler()
	switch {
	case r.Handler == nil && errors.Is(err, fs.ErrNotExist): // a controller may run without the workers' topic mapping file
	case err != nil:
		return nil, err
	case r.Handler != nil:
		if err = r.checkRunningTopics(rules); err != nil {
			return nil, err
		}
	}
	return func() {
		if r.Handler != nil {
			r.Handler.Replace(rules)
		}
		r.file.Store(next)
		r.Log.SetLevel(hclog.LevelFromString(next.Log.Level))
		for _, apply := range r.reloads {
			apply(next)
		}
	}, nil
}

// checkRunningTopics fails if the new configuration changes how the records of a running topic are mapped to the
// target. Producer sequence numbers depend on that mapping, so such a change is safe only when a partition starts from
// its checkpoint.
func (r *Route) checkRunningTopics(next *handler.Handler) error {
	partitions := r.mirror.Snapshot().Partitions
	for i := range partitions {
		if key := r.Handler.ChangedKey(next, partitions[i].Topic); key != "" {
			return &RestartError{Keys: []string{"route.topics." + key}, Topic: partitions[i].Topic}
		}
	}
	return nil
}
