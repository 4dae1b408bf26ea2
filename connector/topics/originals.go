package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// originals holds the inputs with which a reverse direction removes the settings for its source cluster from the configs
// of its source topics.
type originals struct {
	bySource   map[string]topicconfig.Original
	err        error                        // why bySource is unknown
	targets    map[string]map[string]string // the configs of the target topics
	targetErrs map[string]error
}

// readOriginals does no I/O in a forward direction.
func (m *Manager) readOriginals(ctx context.Context, sources, targets []string) originals {
	var found originals
	if !m.cfg.Policy.IsReverse() {
		return found
	}
	found.bySource, found.err = topicconfig.Originals(m.deps.Store).Get(ctx, sources)
	if found.err != nil {
		found.err = fmt.Errorf("read the original configs of the topics: %w", found.err)
	}
	found.targets, found.targetErrs = m.describeConfigs(ctx, m.deps.TargetAdmin, targets)
	return found
}

// apply returns a source topic without the settings for its cluster. It stores an error, or the former settings of a
// missing target topic, in set.
func (o originals) apply(set *sourceSet, source topicconfig.Source, name, target string) topicconfig.Source {
	policy := set.policy
	original := o.bySource[name]
	set.formerReplicas = original.Replicas
	set.restored, set.unknown = policy.Restored(source, original)
	set.err = cmp.Or(set.err, o.err)

	have := o.targets[target]
	switch err := o.targetErrs[target]; {
	case err == nil:
	case rejected(err), errclass.Of(err) == errclass.NotFound: // a topic may be created without DescribeConfigs
		have = set.restored
	default:
		set.err = cmp.Or(set.err, err)
	}
	return policy.WithoutStandbySettings(source, original, have)
}

// restoreOriginals gives the topics that a reverse direction creates their former replication factor and configs. It
// returns what it could not restore, by topic.
func (m *Manager) restoreOriginals(
	ctx context.Context, specs []Topic, sets map[string]sourceSet,
) (map[string][]string, error) {
	if !m.cfg.Policy.IsReverse() {
		return nil, nil
	}

	former := map[string]int16{}
	for _, spec := range specs {
		former[spec.Name] = int16(sets[spec.Name].formerReplicas)
	}
	fitted, failed := m.deps.TargetAdmin.FitReplicas(ctx, former)
	for _, err := range failed {
		if !rejected(err) { // the creation reports a missing ACL, and only for its own topic
			return nil, err
		}
	}

	deviations := map[string][]string{}
	for i := range specs {
		spec := &specs[i]
		set := sets[spec.Name]
		note := func(format string, args ...any) {
			deviations[spec.Name] = append(deviations[spec.Name], fmt.Sprintf(format, args...))
		}

		// Without a former replication factor that the cluster accepts, the topic is created like any other copy.
		spec.ReplicationFactor = max(fitted[spec.Name], 0)
		replicas := int(spec.ReplicationFactor)
		if 0 < replicas && replicas < set.formerReplicas {
			note("the replication factor is %d instead of %d, which the cluster rejects", replicas, set.formerReplicas)
		}

		spec.Configs = maps.Clone(set.restored)
		if least, _ := strconv.Atoi(spec.Configs[topicconfig.MinInsyncReplicas]); least > max(replicas, 1) {
			delete(spec.Configs, topicconfig.MinInsyncReplicas) // the topic would reject every record
			note("%s is the broker's default instead of %d", topicconfig.MinInsyncReplicas, least)
		}
		for _, key := range set.unknown {
			note("%s is %s, because its former value is unknown", key, cmp.Or(spec.Configs[key], "the broker's default"))
		}
	}
	return deviations, nil
}

// reportDeviations reports the result of restoreOriginals for the topics that were created.
func (m *Manager) reportDeviations(
	ctx context.Context, deviations map[string][]string, groups Groups, failed map[string]error,
) {
	var reports []events.Event
	for _, name := range slices.Sorted(maps.Keys(deviations)) {
		if failed[name] != nil {
			continue
		}
		reason := fmt.Sprintf("target topic %s: %s; the settings for the other cluster are not copied, so set the values "+
			"that you need manually", name, strings.Join(deviations[name], "; "))
		reports = append(reports, conflictEvent(groups[name][0], "the topic was created without its former settings", reason))
	}
	m.storeEvents(ctx, reports)
}
