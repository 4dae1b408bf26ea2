package app

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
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
	keys   []string
	reason string // if set, the change was rejected only because of a topic that is being mirrored
}

func (e *restartError) Error() string {
	text := strings.Join(e.keys, ", ") + ": a change needs a restart"
	if e.reason != "" {
		text += ", because " + e.reason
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
	if len(sv.supervised) == 0 {
		sv.process.log.Info(e.Message, "reason", e.Reason)
	}
	for _, s := range sv.supervised {
		if s.route != nil {
			s.route.events.Emit(e)
		}
	}
}

// reload applies all of a validated configuration, or none of it. It also starts and stops the entries that were added
// to or removed from the YAML list `routes`.
func (sv *supervisor) reload(next *config.File) error {
	process := sv.process
	sv.mu.Lock()
	defer sv.mu.Unlock()
	// This check comes first. The later ones advise a restart, and a file that fails this one would not start.
	if err := sv.checkStartsLocked(next); err != nil {
		return err
	}

	keys := process.initial.RestartKeys(next)
	if next.HasRoute(route.DefaultName) != process.initial.HasRoute(route.DefaultName) {
		keys = append(keys, "routes[default]")
	}
	if len(keys) > 0 {
		return &restartError{keys: keys}
	}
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
		if s := sv.supervised[spec.ID()]; err == nil && s != nil && s.route != nil && !s.retired {
			err = s.route.checkReload(f, mapping)
			changes = append(changes, func() { s.route.reconfigure(f, mapping) })
		}
		if err != nil {
			return withName(spec.ID(), err)
		}
	}

	// The configuration has passed all checks, so nothing below can fail. The process comes first. Otherwise a controller
	// could assign a new topic before it knows which workers have another file, and the partitions would wait there.
	process.hasReloaded.Store(true)
	sv.applyLocked(next)
	for _, apply := range changes {
		apply()
	}
	return nil
}

// checkStartsLocked returns an error if the stored state of a running direction contradicts a file.
func (sv *supervisor) checkStartsLocked(next *config.File) error {
	for _, id := range slices.SortedFunc(maps.Keys(sv.supervised), route.ID.Compare) {
		s := sv.supervised[id]
		if s.route == nil || s.retired || s.entry.Origin == route.OriginFile && !next.Defines(id) {
			continue
		}
		f, err := next.ForRoute(&s.entry.Spec)
		if err != nil { // reload reports the errors of the file's routes, and stops a run-time route that is not allowed
			continue
		}
		mapping, _ := f.Handler()
		if err = s.route.checkStarts(f, mapping); err != nil {
			return withName(id, err)
		}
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
	for _, s := range sv.supervised {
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

// checkStarts returns an error if a new configuration describes another route, or gives another target topic to a
// mirrored topic. A restart cannot apply such a change either. The leader also protects the names of promoted topics.
// mapping may be nil.
func (r *Route) checkStarts(next *config.Route, mapping *handler.Handler) error {
	if err := agreement.CheckIdentity(r.initial, next); err != nil {
		return err
	}
	if r.handler == nil || mapping == nil {
		return nil
	}

	deselected := agreement.Deselected(next)
	for _, current := range r.runningTopics() {
		if next.Topics.Reversed() && deselected(current.Target) { // the direction restarts without the topic
			continue
		}
		if changed, _ := mapping.Topic(current.Source); changed.Target != current.Target {
			return fmt.Errorf("route.topics: the running topic %s is copied to %s, and cannot continue in %q; %s",
				current.Source, current.Target, changed.Target, route.RenameRemedy(next.RouteName().ID(), current.Source, current.Target))
		}
	}
	for _, name := range r.promotedTopics() {
		if target := r.handler.TargetName(name); mapping.TargetName(name) != target {
			return fmt.Errorf("%s: the change gives the promoted topic %s another target topic than %s, so a failback would "+
				"fail; to keep the target topic, put %s first in %[1]s",
				route.KeyRules, name, target, route.KeepNameRule(name, target))
		}
	}
	return nil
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

	for _, current := range r.runningTopics() {
		changed, _ := mapping.Topic(current.Source)
		if reason := restartReason(&current, &changed, next.Sync.Configs.Enabled); reason != "" {
			return &restartError{keys: []string{route.KeyRules}, reason: reason}
		}
	}
	return nil
}

// restartReason returns why a reload cannot apply the changed settings of a running topic, or "".
func restartReason(current, changed *handler.Topic, syncsConfigs bool) string {
	running := "the running topic " + current.Source
	switch {
	// Producer sequence numbers depend on which records are copied, and on who else writes the target partition. A change
	// is therefore safe only when a partition starts from its checkpoint.
	case changed.Fingerprint != current.Fingerprint:
		return "it changes the filter or the transform of " + running
	case changed.Merged != current.Merged:
		return "it changes which topics are merged with " + running
	case changed.ReplicationFactor != current.ReplicationFactor:
		return "it changes the replication factor of " + running + "; even a restart applies that only to new topics, " +
			"so change target topic " + current.Target + " with kafka-reassign-partitions.sh"
	case !syncsConfigs && !maps.Equal(changed.Configs, current.Configs):
		return "it changes the configs of " + running + ", and route.sync.configs.enabled is false; enable that, or " +
			"change target topic " + current.Target + " with kafka-configs.sh"
	}
	return ""
}

// runningTopics returns the settings with which the route copies its topics. It omits a topic whose settings differ
// from those of the leader, because that topic is waiting for a reload.
func (r *Route) runningTopics() (running []handler.Topic) {
	names, published := r.mirroredTopics()
	disagreement := agreement.Disagreement(r.file.Load(), r.handler, published)
	for _, name := range names {
		if topic, err := r.handler.Topic(name); err == nil && len(disagreement(topic)) == 0 {
			running = append(running, topic)
		}
	}
	return running
}

// promotedTopics returns the promoted topics that may still be failed back. Only the leader knows them.
func (r *Route) promotedTopics() (names []string) {
	if r.Controller == nil || r.Controller.Cutovers() == nil || r.initial.Topics.Reversed() {
		return nil
	}
	promotions, _ := r.Controller.Cutovers().Promotions()
	for i := range promotions {
		if promotions[i].Retired.IsZero() {
			names = append(names, promotions[i].Topic)
		}
	}
	return names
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
	slices.Sort(topics)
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
			Keys: []string{"route.topics.mapping_file", "route.topics.shared", "route.topics.rules"},
			Apply: func(*config.Route) {
				if r.handler != nil {
					// This precedes the worker's reload, which reads the limits of the topics from the handler.
					r.handler.Replace(r.nextMapping)
				}
			},
		},
	}
}
