package controller

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// The methods in this file apply the configuration to topic names. They do no I/O.

// usesPatterns reports whether topics are selected by patterns.
func (d *Discovery) usesPatterns() bool { return d.SkipReason != nil && d.Interval > 0 }

// discovers reports whether discovery is on, and its patterns select a topic.
func (d *Discovery) discovers(name string) bool { return d.usesPatterns() && d.unselected(name) == "" }

// unselected returns why the patterns do not select a topic, or "".
func (d *Discovery) unselected(name string) string {
	if d.SkipReason == nil {
		return "topic discovery is disabled; topics must be added manually"
	}
	return d.SkipReason(name)
}

// skipReason returns why a source topic is not added to the route, or "". copyOf lists the source topics whose target
// topic has this name. A topic without a valid target name is still added, and its worker then reports its partitions
// as halted.
func (d *Discovery) skipReason(s *coordination.State, name string, target map[string]int32, copyOf []string) string {
	if reason := d.unselected(name); reason != "" {
		return reason
	}
	_, onTarget := target[name]
	if d.TargetName != nil {
		_, onTarget = target[cmp.Or(d.TargetName(name), name)]
	}

	switch {
	case s.Unreadable[name]:
		return "its ideal state is unreadable"
	case s.Excluded[name]:
		return selection.ReasonStopped
	case len(d.outdated(s)) > 0:
		return "the leader has an outdated configuration"
	case d.NeedTarget && !onTarget:
		return "it does not exist on the target"
	case d.SameCluster && len(copyOf) > 0:
		return "source and target are the same cluster, and this topic is the copy of topic " + copyOf[0] +
			"; mirroring it would create an endless chain of copies"
	}
	return ""
}

// resumesManual reports whether a topic that an operator had added may be added again, now that the source has recreated it.
func (d *Discovery) resumesManual(s *coordination.State, name string) bool {
	return !s.Excluded[name] && !s.Unreadable[name] && d.stopReason(name, coordination.OriginManual) == "" && len(d.outdated(s)) == 0
}

// stopReason returns why a mirrored topic must be stopped, or "". origin records how the topic was added. An exclude
// pattern stops any topic that it matches. A topic may also stop matching the include patterns. It is then stopped only
// if discovery added it. A topic of unknown origin keeps running, because an operator may have added it.
func (d *Discovery) stopReason(name, origin string) string {
	switch {
	case d.Exclusion == nil:
		return ""
	case origin != coordination.OriginDiscovered:
		return d.Exclusion(name)
	case d.SkipReason == nil:
		return "matches no include pattern"
	}
	return d.SkipReason(name)
}

func (d *Discovery) permit(topic, target string) error {
	if d.Permit == nil {
		return nil
	}
	return d.Permit(topic, target)
}

// unknownOrigins warns about mirrored topics that the patterns do not select. They stay mirrored because it is unknown
// whether discovery or an operator added them. Without this warning, removing such a topic from include would silently
// have no effect.
func (d *Discovery) unknownOrigins(s *coordination.State) []selection.Problem {
	if d.Exclusion == nil || d.SkipReason == nil {
		return nil
	}
	names := slices.DeleteFunc(s.TopicNames(), func(name string) bool {
		return s.Topics[name].Origin != "" || d.SkipReason(name) == ""
	})
	if len(names) == 0 {
		return nil
	}
	return []selection.Problem{{
		Key: mirroredKey, Text: names[0],
		Reason: fmt.Sprintf("matches no include pattern but stays mirrored, "+
			"because it may have been added manually (topics affected: %d)", len(names)),
		Hint: "add the topic to route.topics.include to keep mirroring it, or to route.topics.exclude to stop",
	}}
}
