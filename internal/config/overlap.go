package config

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// checkOverlap returns a *ValueError if a route has the name or the checkpoints of another route, or if the patterns show
// that both routes would copy a topic to the same target topic. It cannot detect every overlap of two patterns.
func checkOverlap(f *File, spec *route.Spec, others []route.Spec) error {
	own, err := f.ForRoute(spec)
	if err != nil {
		return err
	}
	for i := range others {
		name := others[i].ID().String()
		if strings.EqualFold(others[i].ID().StorageKey(), spec.ID().StorageKey()) { // some file systems ignore case
			return InvalidValue("name", spec.Name, "is already the name of another route")
		}
		other, _ := f.ForRoute(&others[i]) // a route that is not allowed counts too, because a reload may allow it again
		if other == nil {
			continue
		}
		if f.Offsets.Store == StoreZooKeeper && own.Group() == other.Group() && own.OffsetsZooKeeper() == other.OffsetsZooKeeper() {
			return InvalidValue("offsets_group", own.Group(), "already holds the checkpoints of route "+name)
		}
		if pattern := commonPattern(own, other, f.Defines(spec.ID())); pattern != "" {
			return InvalidValue("topics", pattern, "is also copied to the same target topic by route "+name+
				", so every record would be stored twice; exclude it from one route, or use another rename")
		}
	}
	return nil
}

// commonPattern returns an include pattern with which both routes would copy topics to the same target topics, or "".
//
// A plain name is no evidence, because an operator may have removed that topic from the other route to hand it over.
// The owner records decide on such a topic. The exception is two routes of a file with the same list.
func commonPattern(own, other *Route, inFile bool) string {
	if !sameClusters(own, other) {
		return ""
	}
	if own.Topics.Reversed() || other.Topics.Reversed() { // a failback checks the owner of each topic
		return ""
	}
	if !slices.Equal(own.Topics.Exclude, other.Topics.Exclude) || own.Topics.MappingFile != other.Topics.MappingFile {
		return ""
	}

	duplicate := inFile && slices.Equal(own.Topics.Include, other.Topics.Include)
	ownRules := own.HandlerWithoutFile()
	otherRules := other.HandlerWithoutFile()
	for _, pattern := range own.Topics.Include {
		inBoth := duplicate || !plainName.MatchString(pattern) && slices.Contains(other.Topics.Include, pattern)
		if inBoth && ownRules.TargetName(example(pattern)) == otherRules.TargetName(example(pattern)) {
			return pattern
		}
	}
	return ""
}

// example returns a topic name that resembles the names that a pattern matches.
func example(pattern string) string {
	if plainName.MatchString(pattern) {
		return pattern
	}
	return selection.LiteralPrefix(pattern) + "example"
}

// sameClusters reports whether the bootstrap servers show that two routes have the same source and the same target.
func sameClusters(a, b *Route) bool {
	return SameCluster(a.Source, b.Source) && SameCluster(a.Target, b.Target)
}

// SameCluster reports whether two clusters have a bootstrap address in common. Each proxy resolves names in its own
// network, so an address such as kafka:9092 counts only if both clusters have the same proxy, or none.
func SameCluster(a, b cluster.Config) bool {
	shared := slices.ContainsFunc(a.Bootstrap, func(address string) bool { return slices.Contains(b.Bootstrap, address) })
	return shared && a.Proxy.Name() == b.Proxy.Name()
}
