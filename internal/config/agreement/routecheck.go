package agreement

import (
	"cmp"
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

	if mapping == nil {
		return check
	}

	// A topic that the configuration does not select is skipped, because an operator may remove its rule together with its
	// include pattern. The worker checks the topics that were added by hand.
	deselected := Deselected(cfg)
	if cfg.Topics.Reversed() { // the patterns match the recorded name, which the new rules may no longer produce
		check.Deselected = deselected
		check.TargetTopic = func(topic string) string { return cmp.Or(mapping.TargetName(topic), "(none)") }
		return check
	}
	check.TargetTopic = func(topic string) string {
		if deselected(topic) {
			return ""
		}
		return mapping.TargetName(topic)
	}
	return check
}

// Deselected returns a function that reports whether the patterns of a validated route omit a topic of its source. In a
// reverse direction, it takes the name of a target topic.
func Deselected(cfg *config.Route) func(topic string) bool {
	filter, _ := cfg.Filter()
	filter = filter.Forward()
	return func(topic string) bool {
		return filter.Exclusion(topic) != "" || len(cfg.Topics.Include) > 0 && filter.SkipReason(topic, false) != ""
	}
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
