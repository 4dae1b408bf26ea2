package cutover

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/check"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// creationGrace is how long a plan does not time out after it has first requested the creation of a topic. The
// comparison, or a change of the leader, may have used up its timeout, and a new topic needs a moment until its
// partitions have leaders.
const creationGrace = time.Minute

// topicReplacer deletes the topics of one plan on the standby, and creates them again. The workers could create them too,
// but they would use the settings of the active cluster. Its arguments and results have the names of the plan.
type topicReplacer struct {
	standby adminCluster

	requested  map[string]bool // the topics whose creation was requested
	graceUntil time.Time       // the plan does not time out earlier
}

func newTopicReplacer(standby adminCluster) *topicReplacer {
	return &topicReplacer{standby: standby, requested: map[string]bool{}}
}

// describe reads the settings of topics that the standby has. Each topic is in one of the two results.
func (r *topicReplacer) describe(
	ctx context.Context, rebuild *check.Rebuild, names []string,
) (map[string]*topicstate.Definition, map[string]error) {
	all, unreadable := r.standby.settings(ctx, rebuild.StandbyNames(names))

	found := map[string]*topicstate.Definition{}
	failed := map[string]error{}
	for _, name := range names {
		onStandby := rebuild.Topics[name].OnStandby
		settings := all[onStandby]
		topic := rebuild.Standby.Topics[onStandby]
		if unreadable[onStandby] != nil {
			failed[name] = unreadable[onStandby]
			continue
		}
		if len(topic.Partitions) == 0 {
			failed[name] = fmt.Errorf("the partitions are unknown: %w",
				rebuild.Standby.Of(route.Partition{Topic: onStandby}).Err)
			continue
		}
		if settings.HiddenOverride != "" {
			failed[name] = fmt.Errorf("the broker does not return the value of the sensitive config %s", settings.HiddenOverride)
			continue
		}
		found[name] = &topicstate.Definition{
			ID:                topic.ID,
			Partitions:        int32(len(topic.Partitions)),
			ReplicationFactor: int16(topic.ReplicationFactor()),
			Configs:           settings.Overrides,
			Effective:         settings.Effective,
		}
	}
	return found, failed
}

// definitions returns the definitions from which the topics to delete would be created again. If that is not possible
// for a topic, it returns a fact, and the definition has only an ID.
func (r *topicReplacer) definitions(
	ctx context.Context, rebuild *check.Rebuild,
) (map[string]*topicstate.Definition, finding.Set) {
	var problems finding.Set
	names := rebuild.ToDelete()
	found, failed := r.describe(ctx, rebuild, names)
	for name, d := range found {
		earlier := rebuild.Topics[name].Saved
		updated, ok := earlier.Updated(d)
		if !ok {
			problems.AddTopic(finding.Of(status.TopicSettingsLost), name, earlier.DescribeChange(d))
		}
		found[name] = updated
	}

	var specs []admin.TopicSpec
	for name, d := range found {
		if d.Partitions > 0 {
			specs = append(specs, d.Spec(rebuild.Topics[name].OnStandby))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, r.standby.timeout)
	defer cancel()
	rejected := r.standby.admin.TryTopics(ctx, specs...) // the topics exist, so this checks little more than the ACLs

	for _, name := range names {
		onStandby := rebuild.Topics[name].OnStandby
		err := cmp.Or(failed[name], rejected[onStandby])
		if err == nil && int(found[name].ReplicationFactor) > rebuild.Standby.Brokers {
			err = fmt.Errorf("its replication factor is %d, but the number of live brokers is %d; wait until the others are back",
				found[name].ReplicationFactor, rebuild.Standby.Brokers)
		}
		if err != nil {
			problems.AddTopic(finding.Of(status.TopicSettingsLost), name, err.Error())
			found[name] = &topicstate.Definition{ID: rebuild.Standby.Topics[onStandby].ID}
		}
	}
	return found, problems
}

// newlyCreated returns the updated definitions of the deleted topics that exist again with their own settings, unless
// their new IDs are already stored.
func (r *topicReplacer) newlyCreated(ctx context.Context, rebuild *check.Rebuild) map[string]*topicstate.Definition {
	var names []string
	for name, topic := range rebuild.Topics {
		saved := topic.Saved
		id := rebuild.Standby.Topics[topic.OnStandby].ID
		if saved.Deleted() && id.Differs(saved.ID) && id != saved.Created {
			names = append(names, name)
		}
	}

	created := map[string]*topicstate.Definition{}
	present, _ := r.describe(ctx, rebuild, names) // definitions and finish report the errors
	for name, now := range present {
		if updated, _ := rebuild.Topics[name].Saved.Updated(now); updated.Created == now.ID {
			created[name] = updated
		}
	}
	return created
}

// replace deletes a topic and creates it at once, which leaves little time for a client to cause an automatic creation.
// The next attempt checks the result. A broker that is still deleting the topic responds that it exists.
func (r *topicReplacer) replace(
	ctx context.Context, name, onStandby string, definition *topicstate.Definition,
) (found finding.Set) {
	if err := r.standby.admin.DeleteTopic(ctx, onStandby); err != nil {
		found.AddTopic(finding.Of(status.TopicNotDeleted), name, err.Error())
		return found
	}
	return r.create(ctx, name, onStandby, definition)
}

// create returns a finding if the standby rejects the request.
func (r *topicReplacer) create(
	ctx context.Context, name, onStandby string, definition *topicstate.Definition,
) (found finding.Set) {
	if !r.requested[name] {
		r.requested[name] = true
		r.graceUntil = time.Now().Add(creationGrace)
	}
	if definition.Partitions == 0 {
		return nil
	}
	if err := r.standby.admin.CreateTopic(ctx, definition.Spec(onStandby)); err != nil {
		found.AddTopic(finding.Of(status.TopicSettingsLost), name, fmt.Sprintf("%s: %v", definition, err))
	}
	return found
}

// alreadyDeleted returns the topics that have a stored definition and no records on the standby.
func alreadyDeleted(rebuild *check.Rebuild) (missing, existing []string) {
	for _, name := range rebuild.Names() {
		switch topic := rebuild.Topics[name]; {
		case !topic.MayDelete:
		case topic.Saved == nil || topic.Saved.Partitions == 0 || !rebuild.Standby.Empty(topic.OnStandby):
		case rebuild.Standby.Missing(route.Partition{Topic: topic.OnStandby}):
			missing = append(missing, name)
		default:
			existing = append(existing, name)
		}
	}
	return missing, existing
}

// previewFinish returns the blockers that finish would find for the topics that an interrupted rebuild has deleted.
func (r *topicReplacer) previewFinish(ctx context.Context, rebuild *check.Rebuild) (found finding.Set) {
	reason := finding.Of(status.TopicSettingsLost)
	missing, existing := alreadyDeleted(rebuild)
	present, failed := r.describe(ctx, rebuild, existing)
	for _, name := range existing {
		switch saved := rebuild.Topics[name].Saved; {
		case failed[name] != nil:
			found.AddTopic(reason, name, failed[name].Error())
		case !saved.Matches(present[name]):
			found.AddTopic(reason, name, saved.DescribeChange(present[name]))
		}
	}

	var specs []admin.TopicSpec
	for _, name := range missing {
		specs = append(specs, rebuild.Topics[name].Saved.Spec(rebuild.Topics[name].OnStandby))
	}
	ctx, cancel := context.WithTimeout(ctx, r.standby.timeout)
	defer cancel()
	rejected := r.standby.admin.TryTopics(ctx, specs...)
	for _, name := range missing {
		topic := rebuild.Topics[name]
		if err := rejected[topic.OnStandby]; err != nil {
			found.AddTopic(reason, name, fmt.Sprintf("%s: %v", topic.Saved, err))
		}
	}
	return found
}

// finish completes the topics that the rebuild has deleted. It reports a topic that exists with other settings, for
// example because a client has made a broker create it. It returns errReplacing if it has sent a request.
func (r *topicReplacer) finish(
	ctx context.Context, rebuild *check.Rebuild, records offsets.Table[topicconfig.Record],
) (found finding.Set, unfinished error) {
	missing, existing := alreadyDeleted(rebuild)
	for _, name := range missing {
		rejected := r.create(ctx, name, rebuild.Topics[name].OnStandby, rebuild.Topics[name].Saved)
		found = append(found, rejected...)
		if len(rejected) == 0 {
			unfinished = errReplacing
		}
	}

	present, failed := r.describe(ctx, rebuild, existing)
	created := map[string]string{} // by the name on the standby
	for _, name := range existing {
		onStandby := rebuild.Topics[name].OnStandby
		switch saved := rebuild.Topics[name].Saved; {
		case failed[name] != nil:
			found.AddTopic(finding.Of(status.TopicSettingsLost), name, failed[name].Error())
		case saved.Matches(present[name]):
			created[onStandby] = name
		default:
			found.AddTopic(finding.Of(status.TopicSettingsLost), name, saved.DescribeChange(present[name]))
		}
	}

	// Config sync changes only the topics that its direction has created, and recognizes them by their IDs.
	topics := slices.Collect(maps.Keys(created))
	err := records.Update(ctx, topics, func(topic string, stored topicconfig.Record, _ bool) (topicconfig.Record, bool) {
		name := created[topic]
		saved := rebuild.Topics[name].Saved
		record := saved.Record
		if len(stored.Lifted) > 0 { // an interrupted rebuild may have lifted configs of the new topic
			record.Lifted = stored.Lifted
		}
		if record.Owns(saved.ID, saved.Configs) {
			record.Created = present[name].ID
		}
		return record, true
	})
	if err != nil {
		return found, fmt.Errorf("store which topics the route has created on %s: %w", r.standby.Name, err)
	}
	return found, unfinished
}
