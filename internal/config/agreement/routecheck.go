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
		Route:           identity(cfg),
		SourceBootstrap: cfg.Source.Bootstrap,
		TargetBootstrap: cfg.Target.Bootstrap,
	}
	if !cfg.Coordination.OnZooKeeper() {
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

// identity returns the part of the route record that comes from the configuration.
func identity(cfg *config.Route) coordination.Route {
	if cfg.Coordination.OnZooKeeper() {
		return coordination.Route{Rename: cfg.RenamePattern(), Group: cfg.Group()}
	}
	return coordination.Route{Rename: cfg.RenamePattern(), ID: cfg.ID}
}

// CheckIdentity returns an error if a running route would fail its RouteCheck after a restart with the next configuration.
func CheckIdentity(running, next *config.Route) error {
	elsewhere := running.Coordination.ClusterName() != next.Coordination.ClusterName() || running.Offsets.Dir != next.Offsets.Dir
	recorded := identity(running)
	differences := recorded.Merge(identity(next))
	if elsewhere || len(differences) == 0 {
		return nil
	}

	changed := differences[0]
	remedy := "keep the value"
	if changed.Recorded == running.RenamePattern() {
		remedy += ", and rename new topics with route.topics.rules"
	}
	return fmt.Errorf("%s cannot change from %q to %q, not even with a restart, because it identifies the stored state; "+
		"%s, or see docs/guides/operations.md#change-the-route", changed.Key, changed.Recorded, changed.Own, remedy)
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
