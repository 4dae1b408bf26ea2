package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/writers"
)

const (
	// writersTimeout limits the reading and the publishing of needs, so that an unavailable group coordinator does not
	// use up the time of a round or of a cutover.
	writersTimeout = 10 * time.Second
	// quietRounds is the number of rounds after which a route reads the needs although it has no other reason to.
	quietRounds = 10
)

// sharing is what a round knows about the other routes that write a target topic.
type sharing struct {
	others []topicconfig.Need
	// sameOrigin is the result of writers.Published.SameOrigin. These needs raise no config, but can keep one from
	// being lowered.
	sameOrigin []topicconfig.Need
	// departed is the name of a route that has written the topic, and whose need is no longer on the target.
	departed string
	// adopted is true if another route has created the topic.
	adopted bool
	// unknown is the reason why the needs could not be read.
	unknown error
}

// publication is what the rounds remember about the route's needs. Syncer.syncing guards it.
type publication struct {
	needs    map[string]topicconfig.Need // the result of ownNeeds when the needs were last published
	quiet    int                         // the number of rounds since then
	reported bool                        // an event has reported that publishing fails
}

// knownWriters returns Record.Writers, unless the target topic has been recreated since.
func (t *topicConfigs) knownWriters() map[string]string {
	if t.record.WritersOf.Differs(t.targetID) {
		return nil
	}
	return t.record.Writers
}

// dependsOnWriters reports whether the plan is valid only together with the needs of other routes.
func (r *configRound) dependsOnWriters() bool {
	for _, t := range r.inputs {
		if len(t.knownWriters()) > 0 {
			return true
		}
	}
	return r.now.source != nil && len(r.withStatus(Pending)) > 0
}

// shareIfDue calls share, except in a round that changes nothing and knows of no other writer. On a target with many
// routes, each of them would otherwise read the needs of all others in every round.
func (r *configRound) shareIfDue(ctx context.Context) {
	r.publication.quiet++
	needs := r.ownNeeds()
	if r.dependsOnWriters() || r.publication.quiet >= quietRounds || !reflect.DeepEqual(needs, r.publication.needs) {
		r.unshared = needs
		r.share(ctx)
	}
}

// ownNeeds returns the route's needs as they are without other writers, by target topic.
func (r *configRound) ownNeeds() map[string]topicconfig.Need {
	needs := map[string]topicconfig.Need{}
	for name, t := range r.inputs {
		needs[name] = r.ownNeed(t)
	}
	return needs
}

func (r *configRound) ownNeed(t *topicConfigs) topicconfig.Need {
	policy := r.policyOf(t.mirrored)
	need := policy.Need(t.sourceConfigs, t.target)
	need.Created = t.record.Owns(t.targetID, t.overrides)
	need.Hold = need.Hold || t.protectsOldRecords(policy)
	return r.registry.Identify(need, slices.Collect(maps.Values(t.sourceIDs)), t.targetID)
}

// share reads the needs of the other routes, and plans the round again. The configs of the target topics have been read
// before, so a config that another route has raised is always explained by a need.
func (r *configRound) share(ctx context.Context) {
	if len(r.inputs) == 0 {
		return
	}
	limited, cancel := context.WithTimeout(ctx, writersTimeout)
	defer cancel()
	r.published, r.unread = r.registry.Read(limited)

	r.needs = map[string]topicconfig.Need{}
	for _, t := range r.inputs {
		if r.unread != nil {
			t.sharing = sharing{unknown: r.unread}
		} else {
			r.shareTopic(t, r.published)
		}
	}
	r.planTopics(planConfigs)
}

// shareTopic sets what the topic's planner needs to know about other routes, and the need that the round publishes.
func (r *configRound) shareTopic(topic *topicConfigs, published writers.Published) {
	previous, wasPublished := published.Own(topic.name, topic.targetID)
	need := previous
	if topic.sourceConfigs != nil {
		need = r.ownNeed(topic)
	}
	need.Topic = topic.targetID

	topic.sharing = sharing{others: published.Others(topic.name, need)}
	if r.deps.Store != nil { // otherwise the route's own need is one of them
		topic.sameOrigin = published.SameOrigin(topic.name, need)
	}
	known := topic.knownWriters()
	for _, group := range slices.Sorted(maps.Keys(known)) {
		if !slices.ContainsFunc(topic.others, func(n topicconfig.Need) bool { return n.Group == group }) {
			topic.departed = known[group]
		}
	}
	topic.adopted = topicconfig.AnyCreated(topic.others) || topic.departed != "" && previous.Created

	need.Created = need.Created || topic.adopted
	need.Hold = need.Hold || topic.departed != "" // a route that joins later cannot know about the departed one
	if topic.promoted() {
		// The source no longer describes the records, and the route no longer writes old timestamps.
		need.Hold = true
		need.Configs = maps.Clone(need.Configs)
		maps.DeleteFunc(need.Configs, func(key, _ string) bool { return topicconfig.ForTimestamps(key) })
	}
	if topic.sourceConfigs != nil || wasPublished {
		r.needs[topic.name] = need
	}
}

// writeNeeds writes the needs to the target. It fails if the round could not read the published needs.
func (r *configRound) writeNeeds(ctx context.Context) error {
	if r.unread != nil {
		return r.unread
	}
	ctx, cancel := context.WithTimeout(ctx, writersTimeout)
	defer cancel()
	return r.registry.Publish(ctx, r.published, r.needs)
}

// publish stores the needs of a round that has called share. A failure is an error only if the route knows of another
// writer, because a route may run without the ACL for its consumer groups.
func (r *configRound) publish(ctx context.Context) error {
	if r.needs == nil {
		return nil
	}
	err := r.writeNeeds(ctx)
	if r.unshared == nil { // a cutover does not wait for the needs
		return nil
	}
	if err == nil {
		r.publication = publication{needs: r.unshared}
		return nil
	}

	if needsOperator(err) && !r.publication.reported {
		r.publication.reported = true
		r.deps.Events.Emit(events.Event{
			Type:     events.LoopsUnseen,
			Severity: events.Warning,
			Reason:   err.Error(),
			Message: "cannot publish the topic configs that this route needs; " +
				"another route that writes the same target topic may shorten its retention",
		})
	}
	for _, t := range r.inputs {
		if t.shared() {
			return err
		}
	}
	return nil
}

// guardDeletion decides on a change that makes a target topic delete records earlier. The change stays pending only if
// the desired value covers all records in the topic: those of this route, and those of every other route that has
// written it.
func (t *topicConfigs) guardDeletion(cfg Config, change *Change) {
	own := cfg.Configs.Need(t.sourceConfigs, t.target)
	own.Hold = false // the planner also describes what a disabled sync would do
	objector, objects := topicconfig.Objector(append([]topicconfig.Need{own}, t.others...), change.Name)
	manually := cfg.manualRemedy(change)
	keepsMore := slices.IndexFunc(t.sameOrigin, func(n topicconfig.Need) bool {
		return topicconfig.KeepsLess(t.target.Configs, change.Name, change.Desired, n.Configs[change.Name])
	})

	switch replaced := t.replacedSource(); {
	case replaced != "":
		change.block(fmt.Sprintf("source topic %s was recreated or is no longer mirrored, "+
			"and the change could delete its old records from the target; %s", replaced, manually))
	case t.unknown != nil:
		t.awaitWriters(change, manually)
	case t.departed != "":
		change.skip(fmt.Sprintf("route %s has also written the topic and no longer publishes its configs, "+
			"so the change could delete its records; %s", t.departed, manually))
		change.warn = true
	case objects && objector.Group == "":
		change.skip("route.sync.configs.exclude lists the config")
	case objects:
		change.skip(fmt.Sprintf("route %s also writes the topic, and relies on the current value; %s",
			objector.Route, manually))
	case keepsMore >= 0:
		change.skip(fmt.Sprintf("another deployment, or this one before it lost its state, "+
			"copies the same source topic and needs %s; "+
			"if that is obsolete, delete the consumer group %s on the target",
			t.sameOrigin[keepsMore].Configs[change.Name], t.sameOrigin[keepsMore].Group))
		change.warn = true
	}
}

// awaitWriters holds back a change because the needs of other routes could not be read.
func (t *topicConfigs) awaitWriters(change *Change, manually string) {
	// The text of a network error changes with every attempt, and each new reason is an event.
	reason := "failed to read which other routes write the topic, because the target does not respond " +
		"for the consumer groups " + writers.GroupPrefix + "*; the next round retries"
	if needsOperator(t.unknown) {
		reason = "failed to read which other routes write the topic: " + t.unknown.Error()
	}

	switch {
	case !t.shared():
		change.block(reason + "; " + manually)
	case needsOperator(t.unknown): // the desired value ignores a known writer, so the operator must not set it
		change.block(reason)
	default: // publish returns the error, so the route reports a lasting failure
		change.Status = Waiting
		change.Reason = reason
	}
}

// manualRemedy returns the command for a change that config sync holds back.
func (cfg Config) manualRemedy(c *Change) string {
	value := c.Desired
	if strings.Contains(value, ",") {
		value = "[" + value + "]"
	}
	return fmt.Sprintf("if the change is intended, run "+
		"`kafka-configs.sh --bootstrap-server %s --alter --topic %s --add-config '%s=%s'`",
		cfg.targetAddress, c.Topic, c.Name, value)
}

// mayAlternate reports whether a change could revert that of a known writer whose need could not be read.
func (t *topicConfigs) mayAlternate(key string) bool {
	onlyRaised := topicconfig.LimitsRetention(key) || key == topicconfig.MaxMessageBytes
	return t.unknown != nil && len(t.knownWriters()) > 0 && !onlyRaised
}

// shared reports whether another route writes the topic, or has written it.
func (t *topicConfigs) shared() bool { return len(t.others)+len(t.knownWriters()) > 0 }

// contested returns why a cutover must not apply a remaining config to a shared topic, or "". Another route would revert
// the change, and its records could be rejected or get new timestamps until then.
func (t *topicConfigs) contested(c *Change) string {
	if t.mayAlternate(c.Name) && topicconfig.ForTimestamps(c.Name) {
		return "other routes write the topic, and their configs cannot be read"
	}
	for _, other := range t.others {
		if value := other.Configs[c.Name]; value != "" && !topicconfig.SameValue(value, c.Desired) {
			return fmt.Sprintf("route %s also writes the topic, and needs the value %s", other.Route, value)
		}
	}
	return ""
}

// withWriters returns a record that lists the routes which the round has seen.
func (t *topicConfigs) withWriters(record topicconfig.Record) topicconfig.Record {
	known := topicconfig.With(t.knownWriters(), nil)
	for _, other := range t.others {
		known[other.Group] = other.Route
	}
	if len(known) > 0 {
		record.Writers = known
		record.WritersOf = t.targetID
	}
	return record
}

// observeConfigs is the round of a route whose config sync is disabled. It changes no topic. Other routes must still
// learn what this route needs, and a failback needs Record.Original.
func (s *Syncer) observeConfigs(ctx context.Context) (complete bool) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Timeout)
	defer cancel()
	logFailure := func(err error) {
		if !errors.Is(err, context.Canceled) { // the route reports an unreachable cluster itself
			s.deps.Log.Debug("failed to record the topic configs; retrying", "error", err)
		}
	}

	r, err := s.planConfigRound(ctx)
	if err != nil {
		logFailure(err)
		return false
	}
	r.shareIfDue(ctx)
	if err := r.store(ctx); err != nil {
		logFailure(err)
		return false
	}
	return len(r.withStatus(Waiting)) == 0
}

// OtherWriters names a route of any deployment that also writes a target topic, by that topic. The result is empty if the
// principal may not read the needs of other routes.
func (s *Syncer) OtherWriters(ctx context.Context, topics []Topic) (map[string]string, error) {
	now, err := s.read(ctx, func() []Topic { return topics }, true)
	if err != nil {
		return nil, err
	}
	published, err := s.registry.Read(ctx)
	if err != nil && !needsOperator(err) {
		return nil, err
	}

	routes := map[string]string{}
	for _, topic := range topics {
		sources := []route.TopicID{now.source.Topics[topic.Source].ID}
		own := s.registry.Identify(topicconfig.Need{}, sources, now.target.Topics[topic.Target].ID)
		for _, other := range published.Others(topic.Target, own) {
			routes[topic.Target] = fmt.Sprintf("%s (according to the consumer group %s)", other.Route, other.Group)
		}
	}
	return routes, nil
}
