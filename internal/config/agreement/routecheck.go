package agreement

import (
	"fmt"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/coordination"
)

// RouteCheck returns the part of a route check that follows from a validated file. mapping is nil if the process does
// not know the topic mapping.
func RouteCheck(cfg *config.Route, mapping *handler.Handler) *coordination.RouteCheck {
	if cfg.Compat.ClustersOnly {
		return &coordination.RouteCheck{}
	}
	check := &coordination.RouteCheck{
		Route:           coordination.Route{Rename: cfg.RenamePattern()},
		SourceBootstrap: cfg.Source.Bootstrap,
		TargetBootstrap: cfg.Target.Bootstrap,
	}
	if cfg.Coordination.OnZooKeeper() {
		check.Route.Group = cfg.Group()
	} else {
		check.Route.ID = cfg.ID
		check.Hint = mismatchHint(cfg)
	}

	filter, _ := cfg.Filter() // ValidateRoute has already reported any error
	check.TargetTopic = func(topic string) string {
		// Skip topics that the configuration does not select, because an operator may remove a topic's mapping together
		// with its include pattern. The worker checks the topics that were added by hand.
		if mapping == nil || filter.Exclusion(topic) != "" || len(cfg.Topics.Include) > 0 && filter.SkipReason(topic, false) != "" {
			return ""
		}
		return mapping.TargetName(topic)
	}
	return check
}

// mismatchHint returns the advice for a process that has found the state of another route.
func mismatchHint(cfg *config.Route) string {
	location := cfg.Compat.Mention("coordination.name").String()
	if cfg.Coordination.OnDisk() {
		location = "state directory (--state)"
	}
	return fmt.Sprintf("Correct the configuration, or give this route its own %s. To change a route on purpose, stop "+
		"all of its processes, and start them with a new %s and with %s set to target",
		location, location, cfg.Compat.Mention("route.start"))
}
