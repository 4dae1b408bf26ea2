package controlplane

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/deadletter"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/mirror"
)

// syncTimeout limits one round of config sync or ACL sync.
const syncTimeout = 5 * time.Minute

func metaSyncConfig(f *config.Route, rules func(topic string) map[string]string) metasync.Config {
	return metasync.Config{
		Configs:         f.ConfigPolicy(rules),
		ACLs:            f.Sync.ACLs.Enabled,
		Interval:        f.Topics.CheckInterval(),
		Timeout:         syncTimeout,
		RaisesSizeLimit: mirror.PoliciesOf(f.On).Oversized == mirror.Raise,
		DropLoops:       f.Loops == config.LoopsDrop,
		DeadLetterTopic: func(source string) string { return deadletter.Topic(f.DeadLetter.Topic, source) },
	}
}

// promotedTopics implements metasync.Deps.Promoted. It omits the topics that the configuration does not allow.
func (c *Controller) promotedTopics(ctx context.Context) (topics []metasync.Topic, err error) {
	promotions, err := c.cutovers.DescribePromotions(ctx)
	for i := range promotions {
		if p := &promotions[i]; c.Permit(p.Topic, p.TargetTopic) == nil {
			topics = append(topics, metasync.Topic{Source: p.Topic, Target: p.TargetTopic})
		}
	}
	return topics, err
}

// configSyncJob runs config sync and ACL sync, except after a cutover has ended the direction.
type configSyncJob struct {
	configs  *metasync.Syncer
	cutovers *cutover.Manager
}

// Start implements controller.Job.
func (j configSyncJob) Start(term context.Context, failed func(error)) func() {
	round := j.configs.Lead(term)
	unlessEnded := func(ctx context.Context) error {
		if activity, _ := j.cutovers.Activity(ctx); activity.Ended {
			// Start afresh. The status would otherwise show the errors of the outage when the topics return.
			round = j.configs.Lead(term)
			return nil
		}
		return round(ctx)
	}
	return controller.Periodic{Interval: j.configs.CheckInterval(), Do: unlessEnded}.Start(term, failed)
}

// topicMapping implements mirrored.Mapping.
type topicMapping struct{ *handler.Handler }

// Describe implements mirrored.Mapping.
func (m topicMapping) Describe(name string, partitions int32) metasync.Topic {
	mapping := mappingOf(m.Handler, name)
	return metasync.Topic{
		Source:     name,
		Target:     mapping.Target,
		Partitions: partitions,
		Rewritten:  mapping.Records != nil,
		Shared:     mapping.Shared,
	}
}

// mappingOf returns the mapping of a topic, or the zero value if h is nil or cannot map the topic. A topic without a
// valid mapping has never been mirrored.
func mappingOf(h *handler.Handler, topic string) (mapping handler.Topic) {
	if h != nil {
		mapping, _ = h.Topic(topic)
	}
	return mapping
}

// PlanSync returns the sync plan of a route that has not run yet. It reads both clusters but no stored state, and it
// plans for the topics that the patterns in cfg select. The caller must have validated cfg.
func PlanSync(ctx context.Context, cfg *config.Route) (plan metasync.Plan, err error) {
	mapping, err := cfg.Handler()
	if err != nil {
		return plan, err
	}
	filter, err := cfg.Filter()
	if err != nil {
		return plan, err
	}

	var topics []metasync.Topic
	deps := metasync.Deps{Route: cfg.RouteName(), TargetName: mapping.TargetName, Topics: func() []metasync.Topic { return topics }}
	deps.Ambiguous = func(topic string) bool {
		_, derived := mapping.Sources(mapping.TargetName(topic))
		return slices.ContainsFunc(derived, func(other string) bool { return other != topic && filter.SkipReason(other, false) == "" })
	}
	if deps.Source, err = clients.New(cluster.RoleSource, cfg.Source, hclog.NewNullLogger()); err != nil {
		return plan, err
	}
	defer deps.Source.Close()
	if deps.Target, err = clients.New(cluster.RoleTarget, cfg.Target, hclog.NewNullLogger()); err != nil {
		return plan, err
	}
	defer deps.Target.Close()

	source, err := deps.Source.Control.Metadata(ctx)
	if err != nil {
		return plan, err
	}
	for _, name := range slices.Sorted(maps.Keys(source.Topics)) {
		listed := source.Topics[name]
		t := topicMapping{mapping}.Describe(name, int32(len(listed.Partitions)))
		if t.Target != "" && filter.SkipReason(name, listed.Internal) == "" {
			topics = append(topics, t)
		}
	}
	if config.SameCluster(cfg.Source, cfg.Target) { // discovery skips the route's own target topics
		selected := slices.Clone(topics)
		topics = slices.DeleteFunc(topics, func(t metasync.Topic) bool {
			return slices.ContainsFunc(selected, func(other metasync.Topic) bool { return other.Target == t.Source })
		})
	}
	var names []string
	for _, t := range topics {
		names = append(names, t.Source)
	}
	blocked := ForeignFinder(cfg, mapping, deps.Source, deps.Target).Find(ctx, names)
	topics = slices.DeleteFunc(topics, func(t metasync.Topic) bool {
		return errors.Is(blocked[t.Source], route.ErrForeignTopic) || errors.Is(blocked[t.Source], route.ErrComparisonFailed)
	})
	return metasync.New(metaSyncConfig(cfg, mapping.Configs), deps).Plan(ctx), nil
}
