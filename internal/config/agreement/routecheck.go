package agreement

import (
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

// RouteCheck returns the part of a route check that follows from a validated file. h is nil if the process does not know
// the topic mapping.
func RouteCheck(cfg *config.Route, h *handler.Handler) *coordination.RouteCheck {
	if cfg.Compat.ClustersOnly {
		return &coordination.RouteCheck{}
	}
	c := &coordination.RouteCheck{
		Route:           coordination.Route{Rename: cfg.RenamePattern()},
		SourceBootstrap: cfg.Source.Bootstrap,
		TargetBootstrap: cfg.Target.Bootstrap,
	}
	switch {
	case cfg.Coordination.OnZooKeeper():
		c.Route.Group = cfg.Group()
	case cfg.Coordination.OnDisk():
		c.Route.ID, c.Hint = cfg.ID, mismatchHint("state directory (--state)")
	default:
		c.Route.ID, c.Hint = cfg.ID, mismatchHint("coordination.name (--name)")
	}
	filter, _ := cfg.Filter() // ValidateRoute has already reported any error
	c.TargetTopic = func(topic string) string {
		// Skip topics that the configuration does not select, because an operator may remove a topic's mapping together
		// with its include pattern. The worker checks the topics that were added by hand.
		if h == nil || filter.Exclusion(topic) != "" || len(cfg.Topics.Include) > 0 && filter.SkipReason(topic, false) != "" {
			return ""
		}
		return h.TargetName(topic)
	}
	return c
}

// mismatchHint returns the advice for a process that has found the state of another route. setting selects the state.
func mismatchHint(setting string) string {
	return "Correct the configuration, or give this route its own " + setting + ". To change a route on purpose, stop " +
		"all of its processes, and start them with a new " + setting + " and with route.start (--start) set to target"
}
