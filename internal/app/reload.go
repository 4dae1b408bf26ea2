package app

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/agreement"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/route"
)

// restartError means that a configuration reload was rejected, because it changes a key that takes effect only after a
// restart.
type restartError struct {
	keys  []string
	topic string // if set, the change was rejected only because this topic is currently being mirrored
}

func (e *restartError) Error() string {
	text := strings.Join(e.keys, ", ") + ": a change needs a restart"
	if e.topic != "" {
		text += ", because it affects the target or the records of the running topic " + e.topic
	}
	return text
}

// reloadOnHangup reloads the configuration on each SIGHUP until ctx ends, and reports the result in every route's events.
func (p *Process) reloadOnHangup(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.program.Hangups:
		}
		if p.program.Reload == nil {
			p.log.Warn("SIGHUP ignored: the process was started without a YAML configuration file")
			continue
		}
		err := p.reloadFile()
		if err != nil {
			p.reloaded.Set(0)
			p.supervisor.emit(events.Event{
				Type:     events.ConfigReloadFailed,
				Severity: events.Error,
				Message:  "configuration reload rejected; the previous configuration stays in effect",
				Reason:   redact.Text(strings.ReplaceAll(err.Error(), "\n", "; ")),
			})
			continue
		}
		p.reloaded.Set(1)
		p.supervisor.emit(events.Event{Type: events.ConfigReloaded, Severity: events.Info, Message: "configuration reloaded"})
	}
}

// reloadFile reads the configuration file again, and applies it to the routes.
func (p *Process) reloadFile() error {
	next, err := p.program.Reload()
	if err != nil {
		return err
	}
	return p.supervisor.reload(next)
}

func newReloadedGauge(reg prometheus.Registerer, label route.Route) prometheus.Gauge {
	g := promauto.With(reg).NewGauge(prometheus.GaugeOpts{
		Name:        "causeway_config_last_reload_successful",
		ConstLabels: prometheus.Labels{"route": label.ID().Name},
		Help:        "0 if the last configuration reload was rejected, otherwise 1.",
	})
	g.Set(1)
	return g
}

// emit adds an event of the process to every route.
func (sv *supervisor) emit(e events.Event) {
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if len(sv.slots) == 0 {
		sv.process.log.Info(e.Message, "reason", e.Reason)
	}
	for _, s := range sv.slots {
		if s.route != nil {
			s.route.events.Emit(e)
		}
	}
}

// reload applies all of a validated configuration, or none of it. It also starts and stops the entries that were added
// to or removed from the YAML list `routes`.
func (sv *supervisor) reload(next *config.File) error {
	process := sv.process
	keys := process.initial.RestartKeys(next)
	if next.HasRoute(route.DefaultName) != process.initial.HasRoute(route.DefaultName) {
		keys = append(keys, "routes[default]")
	}
	if len(keys) > 0 {
		return &restartError{keys: keys}
	}
	sv.mu.Lock()
	defer sv.mu.Unlock()
	if err := sv.process.checkRouteCount(countRoutes(next, sv.defs.stored)); err != nil {
		return err
	}
	var changes []func()
	for _, spec := range next.RouteSpecs() {
		f, err := next.ForRoute(&spec)
		if err != nil {
			return withName(spec.ID(), err)
		}
		mapping, err := process.readMapping(f)
		// A route that is not running starts with the new file.
		if s := sv.slots[spec.ID()]; err == nil && s != nil && s.route != nil && !s.retired {
			err = s.route.checkReload(f, mapping)
			changes = append(changes, func() { s.route.reconfigure(f, mapping) })
		}
		if err != nil {
			return withName(spec.ID(), err)
		}
	}

	// The configuration has passed all checks, so nothing below can fail. The process comes first. Otherwise a controller
	// could assign a new topic before it knows which workers have another file, and the partitions would wait there.
	sv.applyLocked(next)
	for _, apply := range changes {
		apply()
	}
	return nil
}

// reloadHooks lists the keys that a running process applies.
func (sv *supervisor) reloadHooks() []config.Hook[config.File] {
	p := sv.process
	return []config.Hook[config.File]{
		{Keys: []string{"log.level"}, Apply: func(f *config.File) { p.log.SetLevel(hclog.LevelFromString(f.Log.Level)) }},
		{Keys: []string{"routes", "route.topics.include"}, Apply: func(f *config.File) { p.backend.Reconfigure(f) }},
		{
			Keys: []string{"routes", "runtime_routes.allow"},
			Apply: func(f *config.File) {
				sv.reauthorizeLocked(f)
				sv.defs.file = f
				backoff.Wake(sv.wake)
				for _, c := range sv.defs.catalogs {
					backoff.Wake(c.reread)
				}
			},
		},
	}
}

// reauthorizeLocked restarts the run-time routes whose permissions differ in a reloaded file. A route that is no longer
// allowed then fails to start.
func (sv *supervisor) reauthorizeLocked(next *config.File) {
	for _, s := range sv.slots {
		if s.entry.Origin == route.OriginAPI && !sv.defs.file.Authority().SameFor(&s.entry.Spec, next.Authority()) {
			s.retired = true
		}
	}
}

// readMapping returns the topic mapping of a route. It returns nil if only the workers know the mapping, for example
// because a process without a worker does not have the mapping file.
func (p *Process) readMapping(f *config.Route) (*handler.Handler, error) {
	mapping, err := f.Handler()
	if !p.program.Worker && errors.Is(err, fs.ErrNotExist) {
		p.log.Warn("the names of target topics are shown only after a worker has reported them", "error", err)
		return nil, nil
	}
	return mapping, err
}

// checkReload compares a new configuration of the route with the one that the route started with. It changes nothing.
func (r *Route) checkReload(next *config.Route, mapping *handler.Handler) error {
	if keys := r.initial.RestartKeys(next); len(keys) > 0 {
		return &restartError{keys: keys}
	}
	if r.handler == nil {
		return nil
	}
	if mapping == nil {
		return config.InvalidValue("route.topics.mapping_file", next.Topics.MappingFile, "does not exist")
	}
	// Producer sequence numbers depend on how the records of a topic are mapped to the target. A change is therefore safe
	// only when a partition starts from its checkpoint.
	topics, published := r.mirroredTopics()
	disagreement := agreement.Disagreement(r.file.Load(), r.handler, published)
	for _, topic := range topics {
		key := r.handler.ChangedKey(mapping, topic)
		// A topic whose current mapping disagrees with the leader is waiting for a reload.
		if current, _ := r.handler.Topic(topic); key != "" && len(disagreement(current)) == 0 {
			return &restartError{keys: []string{"route.topics." + key}, topic: topic}
		}
	}
	return nil
}

// mirroredTopics returns the topics of the route and the leader's fingerprints. On ZooKeeper, a process that is not the
// leader knows only the topics of its own worker.
func (r *Route) mirroredTopics() (topics []string, published route.Fingerprints) {
	partitions := r.mirror.Status().Partitions
	for i := range partitions {
		topics = append(topics, partitions[i].Topic)
	}
	if r.backend.State != nil {
		s := r.backend.State()
		topics = append(topics, s.TopicNames()...)
		published = route.PublishedFingerprints(s.Settings)
	} else if r.Worker != nil {
		published = r.Worker.Published()
	}
	return slices.Compact(topics), published
}

// reconfigure applies a configuration that checkReload has accepted.
func (r *Route) reconfigure(next *config.Route, mapping *handler.Handler) {
	r.file.Store(next)
	r.nextMapping = mapping
	r.reload(next)
	if r.Worker != nil {
		r.Worker.Reconfigure(next)
	}
	if r.Controller != nil {
		r.Controller.Reconfigure(next)
	}
}

// reloadHooks lists the keys that a running route applies itself.
func (r *Route) reloadHooks() []config.Hook[config.Route] {
	return []config.Hook[config.Route]{
		{Keys: []string{"log.level"}, Apply: func(f *config.Route) { r.Log.SetLevel(hclog.LevelFromString(f.Log.Level)) }},
		{
			Keys: []string{"route.topics.mapping", "route.topics.mapping_file", "route.topics.overrides"},
			Apply: func(*config.Route) {
				if r.handler != nil {
					// This precedes the worker's reload, which reads the limits of the topics from the handler.
					r.handler.Replace(r.nextMapping)
				}
			},
		},
	}
}
