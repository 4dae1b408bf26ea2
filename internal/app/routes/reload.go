package routes

import (
	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
)

// OnReload adds a function that receives each accepted configuration of the process. Call it before Run.
func (h *Host) OnReload(apply func(next *config.File)) { h.reloads = append(h.reloads, apply) }

// ReloadOnSIGHUP makes the process reload its configuration on SIGHUP. load is nil if there is no configuration file.
func (h *Host) ReloadOnSIGHUP(load process.Loader) {
	var reload func() error
	if load != nil {
		reload = func() error { return h.reload(load) }
	}
	h.process.ReloadOnSIGHUP(reload, h.emit)
}

// emit adds an event of the process to every route.
func (h *Host) emit(e events.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.slots) == 0 {
		h.process.Log.Info(e.Message, "reason", e.Reason)
	}
	for _, s := range h.slots {
		if s.scope != nil {
			s.scope.Events.Emit(e)
		}
	}
}

// reload applies all of the new configuration, or none of it. It also starts and stops the entries that were added to
// or removed from the YAML list `routes`.
func (h *Host) reload(load process.Loader) error {
	next, err := load()
	if err != nil {
		return err
	}
	keys := h.cfg.File.RestartKeys(next)
	if next.HasRoute(route.DefaultName) != h.cfg.File.HasRoute(route.DefaultName) {
		keys = append(keys, "routes[default]")
	}
	if len(keys) > 0 {
		return &process.RestartError{Keys: keys}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.cfg.CheckCount(countRoutes(next, h.stored)); err != nil {
		return err
	}
	var changes []func()
	for _, spec := range next.RouteSpecs() {
		s := h.slots[spec.Name]
		if s == nil || s.scope == nil || s.retired { // such a route starts again with the new file
			continue
		}
		f, err := next.ForRoute(&spec)
		if err != nil {
			return withName(spec.Name, err)
		}
		apply, err := s.scope.PrepareReload(s.file, f)
		if err != nil {
			return withName(spec.Name, err)
		}
		changes = append(changes, apply)
	}
	h.file = next
	h.process.Log.SetLevel(hclog.LevelFromString(next.Log.Level))
	for _, apply := range changes {
		apply()
	}
	for _, apply := range h.reloads {
		apply(next)
	}
	signal(h.wake)
	return nil
}
