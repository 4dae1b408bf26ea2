package check

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/writers"
)

const sharedKey = "shared target topic"

// write describes how the checked route writes one target topic.
type write struct {
	file   *config.Route
	need   topicconfig.Need
	policy topicconfig.Policy
	others []topicconfig.Need // as published on the target
	// current has the configs of the target topic. It is nil if the topic does not exist.
	current map[string]string
}

// readWriters finds out which other routes have written the target topics.
func (p *checker) readWriters(ctx context.Context, target *clusterInfo, pairs []*topicPair) {
	routeConfig := p.file
	registry := writers.NewRegistry(p.file.RouteName(), routeConfig.Source.Bootstrap, target.Groups, nil)
	published, err := registry.Read(ctx)
	if err != nil {
		p.add(result{
			Severity: Warning,
			Key:      sharedKey,
			Value:    "unknown",
			Reason: cause(err) +
				": config sync will not shorten a retention, and other routes cannot see what this route needs",
			Fix: "grant the missing ACLs (see docs/reference/acls.md)",
		})
	}

	p.writes = map[string]*write{}
	for _, t := range pairs {
		if t != t.merged[0] {
			continue
		}
		var ids []route.TopicID
		for _, m := range t.merged {
			ids = append(ids, m.source.id)
		}
		policy := p.policyOf(t)
		policy.TwoWay = routeConfig.Loops == config.LoopsDrop
		sources, partitions := t.configSources()
		have := topicconfig.Target{Partitions: max(partitions, t.target.partitions), Configs: t.target.configs}
		need := registry.Identify(policy.Need(sources, have), ids, t.target.id)
		need.Created = published.Created(t.Target, t.target.id)
		others := published.Others(t.Target, need)
		p.writes[t.Target] = &write{file: p.file, policy: p.policyOf(t), need: need, others: others, current: t.target.configs}
	}
}

// afterJoining returns the configs that a target topic has when the route writes its first record. A worker first raises
// the limits of a topic that another route has created.
func (w *write) afterJoining(t *topicPair, sources []topicconfig.Source, target topicconfig.Target) map[string]string {
	if !topicconfig.AnyManages(w.others) || t.target.operations.Denies(kmsg.ACLOperationAlterConfigs) {
		return target.Configs
	}
	return topicconfig.With(target.Configs, w.policy.SharedWith(w.others).Raises(sources, target))
}

// AddSharedTopics adds a finding with the resulting configs of each target topic that several routes write. The
// reports belong to the routes of one configuration file. The routes of other deployments count if they have run.
func AddSharedTopics(reports []*Report) {
	for _, report := range reports {
		for _, topic := range slices.Sorted(maps.Keys(report.writes)) {
			own := report.writes[topic]
			planned := writesTo(reports, own.file, topic)
			if needs := needsOf(planned); len(needs) > 1 {
				report.addShared(topic, own, planned, needs)
			}
		}
	}
}

// writesTo returns the writes of all checked routes to a topic on the target of a route.
func writesTo(reports []*Report, of *config.Route, topic string) (found []*write) {
	for _, report := range reports {
		w := report.writes[topic]
		if w != nil && config.SameCluster(w.file.Target, of.Target) {
			found = append(found, w)
		}
	}
	return found
}

// needsOf returns the needs of all writers of a topic. The configuration file replaces what its routes have published.
func needsOf(planned []*write) (needs []topicconfig.Need) {
	for _, w := range planned {
		needs = append(needs, w.need)
	}
	for _, w := range planned {
		for _, other := range w.others {
			if !slices.ContainsFunc(needs, func(n topicconfig.Need) bool { return n.Origin == other.Origin }) {
				needs = append(needs, other)
			}
		}
	}
	return needs
}

// sharedConfigs returns the configs on which a shared topic settles.
func sharedConfigs(current map[string]string, needs []topicconfig.Need) map[string]string {
	configs := topicconfig.Merge(needs)
	if current == nil {
		return configs
	}
	synced := topicconfig.AnyManages(needs)
	risky := topicconfig.Risky(current, configs)
	for key := range configs {
		_, objects := topicconfig.Objector(needs, key)
		if !synced || objects && slices.Contains(risky, key) {
			configs[key] = current[key]
		}
	}
	return configs
}

// addShared adds the findings of one route about a shared topic.
func (r *Report) addShared(topic string, own *write, planned []*write, needs []topicconfig.Need) {
	configs := sharedConfigs(own.current, needs)
	policy := own.policy

	var names, values []string
	for i, need := range needs {
		if i < len(planned) {
			names = append(names, need.Route)
		} else {
			names = append(names, need.Route+" (found on the target)")
		}
	}

	for _, key := range slices.Sorted(maps.Keys(configs)) {
		if configs[key] != "" && !topicconfig.ForTimestamps(key) {
			values = append(values, key+"="+configs[key])
		}
	}
	reason := "the routes " + human.And(names) + " write the topic; its configs will be " + strings.Join(values, ", ")
	r.add(result{OK, sharedKey, human.Plural(len(needs), "route"), reason, ""}, topic)

	for _, key := range slices.Sorted(maps.Keys(own.need.Configs)) {
		// A higher limit than the source's is the purpose of the merge, and needs no warning.
		chosen := policy.Overrides[key] != "" || slices.Contains(policy.Include, key)
		visible := key == topicconfig.CleanupPolicy || key == topicconfig.CompressionType
		wanted := own.need.Configs[key]
		if (chosen || visible) && configs[key] != "" && !topicconfig.SameValue(wanted, configs[key]) {
			r.add(result{
				Severity: Warning,
				Key:      "target " + key,
				Value:    configs[key],
				Reason:   fmt.Sprintf("this route asks for %s, but it shares the topic with other routes", wanted),
				Fix:      "use the same value for all routes, or rename the target topic",
			}, topic)
		}
	}
}
