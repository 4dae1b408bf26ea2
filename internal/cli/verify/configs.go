package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// checkRetention adds the target topics that will delete data earlier than their source topics to the verdict. Such a
// copy can be equal now and incomplete after the target's next retention check.
func (v *verification) checkRetention(ctx context.Context, found *Result) error {
	policy := v.File.Route.Sync.Configs
	if !policy.NeedsSource() {
		return nil
	}
	source, target := cluster.NewAdmin(v.File.Route.Source, hclog.NewNullLogger()), cluster.NewAdmin(v.File.Route.Target, hclog.NewNullLogger())
	defer source.Close()
	defer target.Close()
	sourceTopics, sourceErr := source.Topics(ctx)
	targetTopics, targetErr := target.Topics(ctx)
	if err := errors.Join(sourceErr, targetErr); err != nil {
		return err
	}
	var names []string
	sourcesOf := map[string][]string{} // by target topic
	for _, name := range slices.Sorted(maps.Keys(sourceTopics)) {
		t, err := v.handler.Topic(name)
		if _, exists := targetTopics[t.Target]; err == nil && exists && v.topics.Refusal(name, sourceTopics[name].Internal) == "" {
			names, sourcesOf[t.Target] = append(names, name), append(sourcesOf[t.Target], name)
		}
	}
	targets := slices.Sorted(maps.Keys(sourcesOf))
	sourceConfigs, sourceErrs := source.DescribeTopicConfigs(ctx, topicconfig.Keys(), names...)
	targetConfigs, targetErrs := target.DescribeTopicConfigs(ctx, topicconfig.Keys(), targets...)
	for _, name := range targets {
		err := targetErrs[name]
		var sources []topicconfig.Source
		for _, s := range sourcesOf[name] {
			err = cmp.Or(err, sourceErrs[s])
			sources = append(sources, topicconfig.Source{Name: s, Partitions: sourceTopics[s].Partitions, Configs: sourceConfigs[s]})
		}
		if class := cluster.Classify(err); class == cluster.Authorization || class == cluster.Invalid {
			found.Warnings = append(found.Warnings, fmt.Sprintf("the retention of target topic %s was not compared: %v", name, err))
			continue
		} else if err != nil {
			return err
		}
		conflicts := policy.Conflicts(sources, topicconfig.Target{Partitions: targetTopics[name].Partitions, Configs: targetConfigs[name]})
		if risk := topicconfig.Describe(name, topicconfig.Deleting(conflicts)); risk != "" {
			found.AtRisk, found.Equal = append(found.AtRisk, risk), false
		}
	}
	return nil
}
