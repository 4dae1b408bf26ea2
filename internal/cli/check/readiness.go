package check

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	rules "github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/status"
)

// This file has no rule of its own. It runs those of the status (docs/adr/046-one-set-of-rules.md).

// readinessKey is the key of the findings about a failover.
const readinessKey = "readiness"

// Running is what a running mirror has reported about a route.
type Running struct {
	// Conditions are those of all directions.
	Conditions []status.Condition
	// Moved is true if a cutover has moved topics away from the configured source. A comparison in the configured
	// direction would then mislead.
	Moved bool
	// Include and Exclude are the topic patterns that the mirror has loaded. The checked file may have others.
	Include, Exclude []string
}

// compareClusters runs the rules that need no stored state, for the topics that will have a standby.
func (p *checker) compareClusters(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	pairs = slices.DeleteFunc(slices.Clone(pairs), func(pair *topicPair) bool { return p.copyOnly(pair) != "" })
	p.hasStandby = len(pairs) > 0
	if !p.hasStandby || p.moved {
		return
	}
	observed := &observe.Observation{
		Topics:         map[string]observe.Topic{},
		Status:         &status.Status{},
		Promotions:     &topicstate.Table{},
		AddsPartitions: p.file.Topics.AddsPartitions(),

		IntendedReplicas: map[string]int{},
	}
	var topics []metasync.Topic
	for _, pair := range pairs {
		observed.Topics[pair.Source] = observe.Topic{Target: pair.Target, Partitions: pair.source.partitions}
		observed.IntendedReplicas[pair.Source] = p.configuredReplicas(pair.Source)
		topics = append(topics, metasync.Topic{Source: pair.Source, Target: pair.Target, Partitions: pair.source.partitions})
	}

	observed.Source = logscan.Describe(ctx, source.Control, observed.Names(), requestTimeout)
	observed.Target = logscan.Describe(ctx, target.Control, observe.TargetsOf(observed.Topics), requestTimeout)
	for _, name := range observed.Names() {
		if observed.Target.Topics[observed.Topics[name].Target].Err == nil { // other checks report a missing topic or ACL
			observed.Partitions = append(observed.Partitions, observed.Source.Partitions(name)...)
		}
	}

	// The rules that compare a checkpoint, a gap or keys find nothing, because the observation has no stored state.
	found := append(rules.Leaders(observed), rules.Equivalent(observed)...)
	for _, pair := range pairs {
		if wouldBeCreated := pair.target.partitions == 0 && pair.target.replicas > 0; wouldBeCreated {
			found = append(found, rules.EnoughReplicas(observed, pair.Source, pair.target.replicas)...)
		}
	}
	p.limits = found.Conditions(finding.Context{Source: p.file.Source.Name, Target: p.file.Target.Name})
	if err := cmp.Or(observed.Source.Err, observed.Target.Err); err != nil {
		p.limits = append(p.limits, status.ClustersNotCompared.OfRoute(err.Error()))
	}

	settings := inventory.Config{
		Groups:         p.file.Sync.Groups.Selection(),
		Configs:        p.file.ConfigPolicy(p.handler.Configs),
		TargetDefaults: target.configs,
		FailbackState:  p.file.Coordination.TargetStateTopic(),
	}
	items, err := inventory.Preview(ctx, settings, inventory.Deps{Source: source.Set, Target: target.Set}, topics)
	if err != nil {
		items = []status.Condition{status.InventoryIncomplete.OfRoute(err.Error())}
	}
	p.limits = append(p.limits, slices.DeleteFunc(items, p.syncMayCover)...)
}

// syncMayCover reports whether a sync or a cutover may resolve an item. That depends on the route's state.
func (p *checker) syncMayCover(item status.Condition) bool {
	isACL := item.Scope == status.ScopeResource &&
		(item.Code == status.ACLNotOnTarget || item.Code == status.AccessNotRestricted)
	return isACL && p.file.Sync.ACLs.Enabled || item.Code == status.ConfigDiffers && p.file.Sync.Configs.Enabled
}

// groupConditions drops the conditions that route.readiness.ignore covers. It combines the others by code, and adds the
// remedies of the catalogue.
func (p *checker) groupConditions(conditions []status.Condition) []status.Condition {
	ignored, _ := p.file.Readiness.Ignored() // the configuration is validated
	conditions = slices.DeleteFunc(conditions, func(c status.Condition) bool { return status.Ignored(ignored, c) })
	commands := cmdline.Scope{Source: p.file.Source.Name, Target: p.file.Target.Name}
	if !p.onlyRoute {
		commands.Route = p.file.RouteName().ID().Name
	}
	return status.Group(conditions, commands, time.Time{})
}

// reportReadiness lists what limits the readiness, and what was not compared. These findings are never errors, because
// the mirror copies all records despite them.
func (p *checker) reportReadiness() {
	mayHaveStandby := p.hasStandby || p.file.CopyingWithoutRules(p.file.Topics.Shared).CopyOnly() == ""
	if mayHaveStandby && !p.moved {
		p.limits = append(p.limits, p.file.StateLimits()...)
	}
	limits := p.groupConditions(p.limits)

	if p.running != nil { // the file may have changes that the mirror has not loaded, so both results count
		limits = slices.DeleteFunc(limits, func(c status.Condition) bool {
			return status.Has(p.running.Conditions, c.Code)
		})
		limits = slices.Concat(p.running.Conditions, limits)
	}
	for _, limit := range limits {
		if limit.Code == status.IdleGroupNotSelected {
			p.add(result{OK, readinessKey, "not affected", limit.String(), ""})
		} else if limit.Failover != "" && !p.reportedForSchemas(limit.Code) && !p.reportedAsInUse(&limit) {
			at := result{Warning, readinessKey, string(limit.Failover), limit.String(), strings.TrimSuffix(limit.Remedy, ".")}
			p.addWithCode(limit.Code, at, limit.SourceTopics()...)

			// Both directions, or several partitions, can name the same topic.
			added := p.byResult[at]
			slices.Sort(added.Topics)
			added.Topics = slices.Compact(added.Topics)
		}
	}

	if p.running != nil {
		p.add(result{OK, readinessKey, "compared", "the findings include those of the running mirror", ""})
		return
	}
	omitted := []string{"records", "keys", "the offsets of groups", "the clients of gateways"}
	if p.file.Sync.Configs.Enabled {
		omitted = append(omitted, "the result of config sync")
	}
	if p.file.Sync.ACLs.Enabled {
		omitted = append(omitted, "the result of ACL sync")
	}
	reason := "only a running mirror (--config or --api) can compare " + human.And(omitted)
	p.add(result{OK, readinessKey, "not compared", reason, ""})
}
