package controlplane

import (
	"context"
	"maps"
	"time"

	"github.com/causeway-mirror/causeway/controller/foreign"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
)

// comparisonBudget is how long a discovery compares target topics before it starts the topics that are decided.
const comparisonBudget = 5 * time.Second

// ForeignFinder returns a finder of the target topics that have another owner. It reads no stored state.
func ForeignFinder(cfg *config.Route, mapping *handler.Handler, source, target *clients.Set) *foreign.Finder {
	return &foreign.Finder{
		Source:     source,
		Target:     target,
		Start:      cfg.Start,
		DropsLoops: cfg.Loops == config.LoopsDrop,
		Mapping: func(name string) (foreign.Mapped, error) {
			topic, err := mapping.Topic(name)
			if err != nil {
				return foreign.Mapped{}, err
			}
			return foreign.Mapped{Target: topic.Target, Shared: topic.Shared, Records: topic.Records}, nil
		},
	}
}

// targetTopicCheck returns cutover.Deps.Foreign. It is nil if only the workers know the names of the target topics.
func (c *Controller) targetTopicCheck() func(context.Context, []string) map[string]error {
	if c.deps.Handler == nil {
		return nil
	}
	finder := ForeignFinder(c.file, c.deps.Handler, c.deps.Source, c.deps.Target)
	finder.Copied = c.copiedTopics
	finder.Budget = comparisonBudget
	return finder.Find
}

// copiedTopics implements foreign.Finder.Copied. It ignores errors, because the finder has other signs of a copy, and
// because the next discovery repeats the call.
func (c *Controller) copiedTopics(ctx context.Context, targets map[string]string) map[string]bool {
	var first []route.Partition
	for name := range targets {
		first = append(first, route.Partition{Topic: name})
	}
	stored, _ := c.deps.Store.Load(ctx, first)

	copied := map[string]bool{}
	claims := map[string]ownership.Claim{}
	merged := map[string]string{}
	for name, target := range targets {
		if _, copied[name] = stored[route.Partition{Topic: name}]; copied[name] {
			continue
		}
		claims[name] = ownership.Claim{Target: target}
		if mappingOf(c.deps.Handler, name).Merged {
			merged[name] = target
		}
	}
	if c.deps.Owners == nil {
		return copied
	}

	handedOver, _ := c.deps.Owners.Lost(ctx, claims)
	maps.Copy(copied, handedOver)
	if len(merged) > 0 {
		others, _ := c.deps.Owners.Predecessors(ctx, merged)
		for name, target := range merged {
			copied[name] = copied[name] || len(others[target]) > 0
		}
	}
	return copied
}
