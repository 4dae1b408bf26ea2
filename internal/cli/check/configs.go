package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/connector/topics"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// groupByTarget groups the source topics by target topic. It stores each group in the "merged" field of the group's
// members.
func groupByTarget(pairs []*topicPair) {
	byTarget := map[string][]*topicPair{}
	for _, t := range pairs {
		byTarget[t.Target] = append(byTarget[t.Target], t)
	}
	for _, t := range pairs {
		t.merged = byTarget[t.Target]
	}
}

// configSources returns all source topics that are mirrored into t's target topic. It also returns the largest
// partition count of those source topics.
func (t *topicPair) configSources() (sources []topicconfig.Source, partitions int32) {
	for _, m := range t.merged {
		configs := m.source.configs
		if m.source.configsUnsupported {
			configs = topicconfig.Unknown()
		}
		sources = append(sources, topicconfig.Source{
			Partitions: m.source.partitions,
			Configs:    configs,
			Rewritten:  m.Records != nil,
		})
		partitions = max(partitions, m.source.partitions)
	}
	return sources, max(partitions, 1)
}

// policyOf returns the policy for the configs of a pair's target topic.
func (p *checker) policyOf(pair *topicPair) topicconfig.Policy {
	names := make([]string, len(pair.merged))
	for i, m := range pair.merged {
		names[i] = m.Source
	}
	return p.file.ConfigPolicy(p.handler.Configs).For(names...)
}

// validateCreation sends a worker's CreateTopics request with ValidateOnly set. If the target would create the topic,
// it saves the resulting topic configs and returns true. Otherwise it adds a finding to the report.
func (p *checker) validateCreation(ctx context.Context, target *clusterInfo, pair *topicPair, at result) bool {
	policy := p.policyOf(pair)
	sources, partitions := pair.configSources()
	if policy.NeedsSource() && slices.ContainsFunc(sources, func(s topicconfig.Source) bool { return s.Configs == nil }) {
		if pair.source.err == nil && pair.source.configs == nil {
			p.add(result{
				Severity: Error,
				Key:      sourceACLKey,
				Value:    "no DescribeConfigs",
				Reason:   "the target topic cannot be created without the source topic's configs",
				Fix:      "grant DescribeConfigs on the source topic, or create the target topic manually",
			}, pair.Source)
		}
		return false
	}

	creator := topics.Creator{Admin: target.Admin, Defaults: topicconfig.BrokerDefaults(target.configs), ValidateOnly: true}
	created := creator.Create(ctx, []topics.Topic{{
		Name:              pair.Target,
		Partitions:        partitions,
		Sources:           sources,
		Policy:            policy,
		ReplicationFactor: cmp.Or(pair.ReplicationFactor, int16(p.file.Topics.ReplicationFactor)),
	}})[pair.Target]
	_, losesData := errors.AsType[*topics.DataLossError](created.Err)
	if created.Err != nil && !losesData {
		p.add(target.creationRejected(at, created.Err, "the Create ACL on the topic or the cluster"), pair.Target)
		return false
	}

	for _, r := range created.Rejected {
		if topicconfig.ForTiering(r.Key) && (tiering{p, target}).ruleFails(pair) {
			continue // tiering.checkRules reports the cause
		}
		found := result{
			Severity: Warning,
			Key:      "target " + r.Key,
			Value:    r.Value,
			Reason:   fmt.Sprintf("the topic would be created without this config, which the target rejects: %v", r.Err),
			Fix:      "allow the value on the target; " + topicconfig.IntendedHint,
		}
		if losesData {
			found.Severity = Error
			found.Reason = fmt.Sprintf("the topic would not be created: the target rejects some of its configs, "+
				"and without them the topic could lose data: %v", r.Err)
		} else if policy.Overrides[r.Key] != "" {
			found.Severity = Error
			found.Key = config.RuleKey(pair.Rules["configs."+r.Key], "configs."+r.Key)
			found.Fix = "correct or remove the config"
		}
		p.add(found, pair.Target)
	}
	pair.target.configs = created.Configs
	return !losesData
}

// checkConflicts reports two kinds of target topic configs: those that delete data earlier than the source does, and
// those that reject records from the source.
func (p *checker) checkConflicts(pair *topicPair) {
	if pair != pair.merged[0] {
		return // several source topics can share a target topic, which is checked only once
	}
	sources, partitions := pair.configSources()
	// The target's partition count stays as it is, unless a worker creates the topic or adds the missing partitions.
	grows := p.file.Topics.AddsPartitions() || p.file.Topics.Create && pair.target.partitions == 0
	if !grows || pair.target.partitions > partitions {
		partitions = pair.target.partitions
	}

	target := topicconfig.Target{Partitions: partitions, Configs: pair.target.configs}
	shared := p.writes[pair.Target]
	target.Configs = shared.afterJoining(pair, sources, target)
	for _, conflict := range p.policyOf(pair).SharedWith(shared.others).Conflicts(sources, target) {
		var code status.Code
		level := Warning
		hint := topicconfig.IntendedHint
		switch {
		case conflict.Effect == topicconfig.DeletesEarlier:
			code = status.ConfigConflict
			level = Error
		case conflict.Effect == topicconfig.RejectsAll && !p.file.AtLeastOnce():
			level = Error
			hint = route.AtLeastOnceHint
		}
		p.addWithCode(code, result{
			Severity: level,
			Key:      "target " + conflict.Key,
			Value:    conflict.Value,
			Reason:   "the target topic " + conflict.Reason,
			Fix:      "set it to " + conflict.Want + "; " + hint,
		}, pair.Target)
	}
}
