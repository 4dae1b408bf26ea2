package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// This file has the step of a rebuild that deletes topics on the source, and creates them again. The workers of the opposite
// direction could create them too, but they would use the settings of the other cluster.

// definition is what a topic of the source consists of, apart from its records.
type definition struct {
	ID route.TopicID `json:"topic_id,omitzero"`
	// Partitions is 0 until the settings are stored, or if the operator has accepted their loss. The rebuild then does not create
	// the topic.
	Partitions        int32             `json:"partitions,omitempty"`
	ReplicationFactor int16             `json:"replication_factor,omitempty"`
	Configs           map[string]string `json:"configs,omitempty"` // those that are set on the topic itself
	// Record is what the opposite direction has stored about the topic. Config sync deletes it together with the topic.
	Record topicconfig.Record `json:"record,omitzero"`
	// Copies holds the target offsets of the copies that have allowed the deletion, by partition. It is empty before that.
	Copies []route.Range `json:"copies,omitempty"`

	effective map[string]string // Configs with the defaults of the brokers; it is not stored
}

// rebuilt returns the definition of a topic whose rebuild has begun, or nil.
func (s *state) rebuilt(topic string) *definition {
	return cmp.Or(s.promoted[topic], &promotion{}).Rebuilt
}

// hasInterruptedRebuild reports whether a rebuild has stopped a topic that was failed back, and has ended early.
func (t *term) hasInterruptedRebuild() bool {
	s := t.state.Load()
	for name, one := range s.promoted {
		if one.Rebuilt != nil && one.Retired.IsZero() && t.dropped(name, s) {
			return true
		}
	}
	return false
}

func (d *definition) spec(topic string) admin.TopicSpec {
	return admin.TopicSpec{
		Name:              topic,
		Partitions:        d.Partitions,
		ReplicationFactor: d.ReplicationFactor,
		Configs:           d.Configs,
	}
}

func (d *definition) String() string {
	parts := []string{fmt.Sprintf("partitions=%d", d.Partitions), fmt.Sprintf("replication factor=%d", d.ReplicationFactor)}
	for _, key := range slices.Sorted(maps.Keys(d.Configs)) {
		parts = append(parts, key+"="+d.Configs[key])
	}
	return strings.Join(parts, " ")
}

// matches reports whether a topic has these settings. It may have more, because a cluster can add configs to each new topic.
func (d *definition) matches(other *definition) bool {
	for key, value := range d.Configs {
		if !topicconfig.SameValue(value, other.Configs[key]) {
			return false
		}
	}
	return other.Partitions == d.Partitions && other.ReplicationFactor >= d.ReplicationFactor
}

func (d *definition) describeChange(now *definition) string {
	return fmt.Sprintf("it had %s, and now has %s", d, now)
}

// mayBeAutomatic reports whether a broker may have created the topic for a client (auto.create.topics.enable).
func (d *definition) mayBeAutomatic() bool { return len(d.Configs) == 0 }

// changesTimestamps reports whether the topic would reject old records, or replace their timestamps.
func (d *definition) changesTimestamps() bool {
	for key, value := range d.Configs {
		if topicconfig.ForTimestamps(key) && !topicconfig.KeepsTimestamps(key, value) {
			return true
		}
	}
	return d.effective[topicconfig.TimestampType] == "LogAppendTime"
}

// acceptDeleted accepts the gaps that the deleted topic had, in place. Their records were exported or accepted before the
// deletion. d may be nil.
func (d *definition) acceptDeleted(gaps []offsets.Gap) {
	if d == nil || len(d.Copies) == 0 { // the rebuild has deleted nothing
		return
	}
	for i := range gaps {
		g := &gaps[i]
		if g.Kind != offsets.GapTruncated && !g.TopicID.Differs(d.ID) {
			g.Accepted = cmp.Or(g.Accepted, time.Now().UTC())
		}
	}
}

// lostCopies returns the gaps for the copies that the target has deleted since the deletion on the source, for example while
// there was no leader. The opposite direction starts at the log start offset, so it would not notice them. d may be nil.
func (d *definition) lostCopies(target *boundary.Logs, topic string) (gaps []offsets.Gap) {
	if d == nil {
		return nil
	}
	for n, copies := range d.Copies {
		log := target.Of(route.Partition{Topic: topic, Partition: int32(n)})
		if log.Err == nil && copies.From < min(log.Start, copies.To) {
			gaps = append(gaps, offsets.Gap{
				Kind:      offsets.GapTruncated,
				OnTarget:  true,
				TopicID:   target.Topics[topic].ID,
				Partition: int32(n),
				From:      copies.From,
				To:        min(log.Start, copies.To),
				At:        time.Now().UTC(),
			})
		}
	}
	return gaps
}

// describeDefinitions reads the settings of topics that the source has. Each topic is in one of the two results.
func (t *term) describeDefinitions(ctx context.Context, source *boundary.Logs, names []string) (map[string]*definition, map[string]error) {
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	all, failed := t.deps.SourceAdmin.DescribeTopicSettings(ctx, nil, names...)

	found := map[string]*definition{}
	for name, settings := range all {
		topic := source.Topics[name]
		if len(topic.Partitions) == 0 {
			failed[name] = fmt.Errorf("the partitions are unknown: %w", source.Of(route.Partition{Topic: name}).Err)
			continue
		}
		if settings.HiddenOverride != "" {
			failed[name] = fmt.Errorf("the broker does not return the value of the sensitive config %s", settings.HiddenOverride)
			continue
		}
		found[name] = &definition{
			ID:                topic.ID,
			Partitions:        int32(len(topic.Partitions)),
			ReplicationFactor: int16(topic.ReplicationFactor()),
			Configs:           settings.Overrides,
			effective:         settings.Effective,
		}
	}
	return found, failed
}

// settingsLost is the rule for a topic that cannot be created from its definition.
func settingsLost(e effect) rule {
	return rule{code: status.TopicSettingsLost, effect: e, acceptable: true}
}

// readDefinitions returns the definitions from which the topics to delete would be created again. If that is not possible for a
// topic, it adds a finding with the given effect, and the definition has only an ID.
func (t *term) readDefinitions(ctx context.Context, a *attempt, b *failback, e effect) map[string]*definition {
	names := b.topicsToDelete()
	found, failed := t.describeDefinitions(ctx, b.source, names)
	for name, d := range found {
		// After an interrupted rebuild, the stored definition may be the only copy of the topic's settings.
		switch earlier := b.state.rebuilt(name); {
		case earlier == nil || earlier.Partitions == 0:
		case d.ID == earlier.ID && d.ID != route.TopicID{}: // the topic was not deleted
		case d.mayBeAutomatic() || earlier.matches(d):
			found[name] = earlier
		default:
			a.addTopic(settingsLost(e), name, earlier.describeChange(d))
		}
	}

	var specs []admin.TopicSpec
	for name, d := range found {
		if d.Partitions > 0 {
			specs = append(specs, d.spec(name))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, t.cfg.ReadTimeout)
	defer cancel()
	maps.Copy(failed, t.deps.SourceAdmin.TryTopics(ctx, specs...)) // the topics exist, so this checks little more than the ACLs

	for _, name := range names {
		err := failed[name]
		if err == nil && int(found[name].ReplicationFactor) > b.source.Brokers {
			err = fmt.Errorf("its replication factor is %d, but the number of live brokers is %d", found[name].ReplicationFactor, b.source.Brokers)
		}
		if err != nil {
			a.addTopic(settingsLost(e), name, err.Error())
			found[name] = &definition{ID: b.source.Topics[name].ID}
		}
	}
	return found
}

// checkDefinitions checks that a new plan can create the topics again, and returns their definitions.
func (d *draft) checkDefinitions(ctx context.Context, b *failback) map[string]*definition {
	definitions := d.readDefinitions(ctx, d.plan, b, refuses)
	for _, name := range b.topicsToDelete() {
		if !d.cfg.SyncsConfigs && definitions[name].changesTimestamps() {
			d.notes.addTopic(rule{
				code:       status.ConfigDiffers,
				effect:     refuses,
				acceptable: true,
				summary:    "topics on {source} would reject old records or replace their timestamps",
				remedy:     "First enable `route.sync.configs`, which lifts these configs until the topics are promoted, or change them on {source}.",
			}, name, "")
		}
	}
	return definitions
}

// maxExpiryMargin is how long a copy must at least remain on the target, so that the rebuild can copy it back. The margin is a
// quarter of the retention if that is shorter.
const maxExpiryMargin = time.Hour

// checkTargetConfigs warns of the topics whose records may not return to the source, because the target deletes them earlier
// than the source would, or because the source rejects their size. For a topic with a shorter retention.ms on the target, it
// returns the timestamp before which a copy expires too soon to count.
func (d *draft) checkTargetConfigs(ctx context.Context, b *failback, definitions map[string]*definition) map[string]int64 {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.ReadTimeout)
	defer cancel()
	settings, failed := d.deps.TargetAdmin.DescribeTopicSettings(ctx, nil, targetsOf(b.inFull)...)

	deletesEarlier := rule{
		code:    status.ConfigDiffers,
		summary: "{target} has the only copy until the rebuild has caught up, and may delete records earlier than {source}",
		remedy:  "If that can happen during the copy, raise these configs on {target} for that time.",
	}
	rejects := rule{
		code:    status.ConfigDiffers,
		summary: "{source} may reject large records that {target} has",
		remedy:  "If a partition halts for that reason, raise the config on {source}.",
	}
	expiredBefore := map[string]int64{}
	for _, name := range b.topicsToDelete() {
		target := b.inFull[name].Target
		if failed[target] != nil {
			d.notes.addTopic(rule{
				code:       status.ConfigDiffers,
				effect:     refuses,
				acceptable: true,
				summary:    "it is unknown how long {target} keeps the copies",
				remedy:     "Resolve the error.",
			}, name, failed[target].Error())
			continue
		}
		own := definitions[name].effectiveConfigs()
		other := settings[target].Effective
		for _, c := range topicconfig.Deleting(conflicts(own, other)) {
			d.notes.addTopic(deletesEarlier, name, c.Key+"="+c.Value)
		}
		for _, c := range conflicts(other, own) {
			if c.Key == topicconfig.MaxMessageBytes {
				d.notes.addTopic(rejects, name, c.Key+"="+c.Value)
			}
		}

		ownAge, ownExpires := topicconfig.TimeRetention(own)
		otherAge, otherExpires := topicconfig.TimeRetention(other)
		if otherExpires && (!ownExpires || otherAge < ownAge) {
			margin := min(maxExpiryMargin, otherAge/4)
			expiredBefore[name] = time.Now().Add(margin - otherAge).UnixMilli()
		}
	}
	return expiredBefore
}

// effectiveConfigs returns the configs with the defaults of the brokers. A stored definition has only the topic's own.
func (d *definition) effectiveConfigs() map[string]string {
	return topicconfig.With(d.effective, d.Configs)
}

// conflicts lists the configs of one topic that put the records of another topic at risk.
func conflicts(from, to map[string]string) []topicconfig.Conflict {
	return topicconfig.Policy{}.Conflicts([]topicconfig.Source{{Partitions: 1, Configs: from}}, topicconfig.Target{Partitions: 1, Configs: to})
}

// replaceTopics deletes the topics of a rebuild on the source, and creates them again. A topic advances when it is empty and
// has its own settings. Each attempt starts from what the clusters hold, so the next leader can continue at any point.
func (r *run) replaceTopics(ctx context.Context, a *attempt) error {
	opposite, err := r.opposite(ctx, a)
	if err != nil {
		return err
	}
	o, err := r.observePromoted(ctx, a)
	if err != nil {
		return err
	}
	o.source = cmp.Or(o.replacement, o.source)
	if !a.checkClusters(o, "Wait until it is back.") {
		return nil
	}

	b := &failback{inFull: o.topics}
	if b.measurement, err = r.measure(ctx, o, forGrowth); err != nil {
		return err
	}
	if err = r.checkRebuild(ctx, a, b); err != nil {
		return err
	}
	definitions := r.readDefinitions(ctx, a, b, delays)
	o.omit(a.delayed(&a.Plan))
	if a.blocks(&a.Plan) {
		return nil
	}

	// The source must not grow during the comparison.
	if err = r.stopOpposite(ctx, opposite, o); err != nil {
		return err
	}
	names := slices.Collect(maps.Keys(o.topics))
	stopped := r.deps.Source.Describe(ctx, names, r.cfg.ReadTimeout)
	if slices.ContainsFunc(names, func(name string) bool { return stopped.Empty(name) != o.source.Empty(name) }) {
		return errChanged // a worker has written its first records before it stopped
	}
	if err = r.createAgain(ctx, a, opposite, b); err != nil {
		return err
	}

	// The empty topics advance first, because a blocker of another topic would end the plan for them too.
	o.omit(a.delayed(&a.Plan))
	remaining := b.topicsToDelete()
	if len(remaining) < len(b.inFull) {
		for _, name := range remaining {
			a.addTopic(rule{
				code:    status.ComparingRecords,
				effect:  delays,
				summary: "topics are compared next",
				remedy:  "Wait.",
			}, name, "")
		}
		return nil
	}
	return r.deleteCompared(ctx, a, opposite, b, definitions)
}

// stopOpposite stops the mirroring of the observed topics to the source.
func (r *run) stopOpposite(ctx context.Context, opposite *term, o *observation) error {
	// If the plan ends early, the status must show that these topics are no longer mirrored.
	err := r.update(ctx, func(s *state) (map[string]row, error) {
		rows := map[string]row{}
		for name := range o.topics {
			if one := s.promoted[name]; one != nil && one.Failback != "" && one.Rebuilt == nil {
				next := one.clone()
				next.Rebuilt = &definition{ID: o.source.Topics[name].ID}
				rows[keyPromoted+name] = row{Promoted: next}
			}
		}
		return rows, nil
	})
	if err != nil {
		return err
	}

	targets := targetsOf(o.topics)
	if err := opposite.deps.Mirror.Stop(ctx, targets); err != nil {
		return err
	}
	if err := r.deps.Mirror.Rebind(ctx); err != nil {
		return err
	}
	if err := opposite.deps.Mirror.Rebind(ctx); err != nil {
		return err
	}
	if err := opposite.deps.Mirror.Stopped(ctx, targets); err != nil {
		return err
	}

	// Kafka forgets a fence together with the topic. The seal at least keeps a late worker from starting again.
	var back []route.Partition
	for _, target := range targets {
		back = append(back, o.target.Partitions(target)...)
	}
	sealed, _ := boundary.Seal(ctx, opposite.deps.Store, back)
	_, err = opposite.topics(ctx)
	for p := range sealed {
		err = cmp.Or(err, sealed[p].Err)
	}
	return err
}

var (
	errReplacing = errors.New("waiting until the topics are deleted and created again")
	errChanged   = errors.New("comparing the topics again, because one of them has changed during the comparison")
)

// deleteCompared compares the topics that have records, and deletes them. No other function deletes such a topic.
func (r *run) deleteCompared(ctx context.Context, a *attempt, opposite *term, b *failback, definitions map[string]*definition) error {
	results, err := r.scanTopics(ctx, a, b, scanForDeletion, nil)
	if err != nil {
		return err
	}
	allowed := r.discardedIn(b, a.UniqueRecords)
	byTopic := map[string][]scanResult{}
	for i := range results {
		a.blockUnlisted(allowed, results[i].unique)
		name := results[i].source.Topic
		byTopic[name] = append(byTopic[name], results[i])
	}
	if a.blocks(&a.Plan) {
		return nil
	}

	b.omit(a.delayed(&a.Plan))
	names := b.topicsToDelete()
	if err = r.saveDefinitions(ctx, opposite, names, definitions, byTopic); err != nil {
		return err
	}
	for _, name := range names {
		if r.unchangedSince(ctx, byTopic[name]) {
			r.replaceTopic(ctx, a, name, definitions[name])
			err = cmp.Or(err, errReplacing)
		} else {
			err = errChanged
		}
	}
	return err
}

// unchangedSince reads the offsets of a topic on both clusters, and reports whether the results of its partitions are still valid.
func (t *term) unchangedSince(ctx context.Context, results []scanResult) bool {
	if len(results) == 0 {
		return false
	}
	name := results[0].source.Topic
	target := t.deps.Target.Describe(ctx, []string{results[0].target.Topic}, t.cfg.ReadTimeout)
	source := t.deps.Source.Describe(ctx, []string{name}, t.cfg.ReadTimeout)
	for i := range results {
		if !results[i].stillValid(source, target) {
			return false
		}
	}
	return len(source.Partitions(name)) == len(results)
}

// saveDefinitions stores the definitions of some topics with their promotions.
func (t *term) saveDefinitions(ctx context.Context, opposite *term, names []string, definitions map[string]*definition,
	results map[string][]scanResult,
) error {
	records, err := topicconfig.Records(opposite.deps.Store).Get(ctx, names)
	if err != nil {
		return fmt.Errorf("read which topics the route has created on %s: %w", t.deps.Route.Source, err)
	}
	return t.update(ctx, func(s *state) (map[string]row, error) {
		rows := map[string]row{}
		for _, name := range names {
			if s.promoted[name] == nil {
				return nil, refusal(rule{code: status.NotPromoted}, name)
			}
			saved := *definitions[name]
			if definitions[name] != s.rebuilt(name) { // otherwise it describes the topic that was deleted earlier
				saved.Record = records[name]
				for i := range results[name] {
					saved.Copies = append(saved.Copies, results[name][i].copies)
				}
			}
			next := s.promoted[name].clone()
			next.Rebuilt = &saved
			rows[keyPromoted+name] = row{Promoted: next}
		}
		return rows, nil
	})
}

// replaceTopic deletes a topic and creates it at once, which leaves little time for a client to cause an automatic creation.
// The next attempt checks the result. A broker that is still deleting the topic responds that it exists.
func (r *run) replaceTopic(ctx context.Context, a *attempt, name string, d *definition) {
	if err := r.deps.SourceAdmin.DeleteTopic(ctx, name); err != nil {
		a.addTopic(rule{
			code:    status.TopicRebuilt,
			effect:  delays,
			summary: "{source} cannot delete topics",
			remedy:  "Resolve the error.",
		}, name, err.Error())
		return
	}
	r.createTopic(ctx, a, name, d)
}

// creationGrace is how long a plan does not time out after it has first requested the creation of a topic. The comparison, or
// a change of the leader, may have used up its timeout, and a new topic needs a moment until its partitions have leaders.
const creationGrace = time.Minute

// createTopic reports whether the source has accepted the request.
func (r *run) createTopic(ctx context.Context, a *attempt, name string, d *definition) bool {
	if _, requested := r.replaced[name]; !requested {
		r.replaced[name] = 0
		r.graceUntil = time.Now().Add(creationGrace)
	}
	if d.Partitions == 0 {
		return false
	}
	err := r.deps.SourceAdmin.CreateTopic(ctx, d.spec(name))
	if err != nil {
		a.addTopic(settingsLost(delays), name, fmt.Sprintf("%s: %v", d, err))
	}
	return err == nil
}

// maxReplacements limits how often a leader deletes an empty topic that has other settings than its definition.
const maxReplacements = 3

// createAgain finishes the topics that the rebuild has deleted. A client can have made a broker create such a topic with
// the default settings. It is then replaced while it is empty, because no config changes a replication factor. A topic with
// configs of its own is the work of an operator.
func (r *run) createAgain(ctx context.Context, a *attempt, opposite *term, b *failback) (err error) {
	var existing []string
	for _, name := range slices.Sorted(maps.Keys(b.inFull)) {
		saved := b.state.rebuilt(name)
		switch {
		case saved == nil || saved.Partitions == 0 || !b.source.Empty(name):
		case !b.source.Missing(route.Partition{Topic: name}):
			existing = append(existing, name)
		case r.createTopic(ctx, a, name, saved):
			err = errReplacing
		}
	}

	found, failed := r.describeDefinitions(ctx, b.source, existing)
	var created []string
	for _, name := range existing {
		saved := b.state.rebuilt(name)
		switch {
		case failed[name] != nil:
			a.addTopic(settingsLost(delays), name, failed[name].Error())
		case saved.matches(found[name]):
			created = append(created, name)
		case !found[name].mayBeAutomatic(), r.replaced[name] >= maxReplacements, slices.Contains(a.Accept, status.TopicSettingsLost):
			a.addTopic(settingsLost(delays), name, saved.describeChange(found[name]))
		default:
			r.replaced[name]++
			backoff.Sleep(ctx, r.cfg.Quiet) // a producer that has caused the creation is about to write
			if r.deps.Source.Describe(ctx, []string{name}, r.cfg.ReadTimeout).Empty(name) {
				r.replaceTopic(ctx, a, name, saved)
			}
			err = errReplacing
		}
	}

	// Config sync changes only the topics that its direction has created, and recognizes them by their IDs.
	stored := topicconfig.Records(opposite.deps.Store).Update(ctx, created, func(name string, _ topicconfig.Record, _ bool) (topicconfig.Record, bool) {
		saved := b.state.rebuilt(name)
		record := saved.Record
		if record.Owns(saved.ID, saved.Configs) {
			record.Created = found[name].ID
		}
		return record, true
	})
	if stored != nil {
		return fmt.Errorf("store which topics the route has created on %s: %w", a.Source, stored)
	}
	return err
}
