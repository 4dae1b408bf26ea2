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

	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// planConfigs holds every change that lets a target topic delete records earlier. A round applies the held changes of a topic
// together, and only if all of the following is known:
//
//  1. The mirror has set the values that they replace. Otherwise an operator has chosen to keep more on the target.
//  2. The new values have lasted for Policy.DeletionDelay. Otherwise they may be a purge or a typing error.
//  3. The topic has no record that the source never had. The source's configs say nothing about such a record.
//
// Otherwise only an operator applies them, with ApplyHeld.

// heldAtCutover is the reason of a held change that no round has reviewed.
const heldAtCutover = "a cutover does not apply a change that deletes records"

// readHoldings sets snapshot.holdings.
func (s *Syncer) readHoldings(ctx context.Context, now *snapshot) (err error) {
	if s.deps.Store == nil {
		return nil
	}
	now.holdings, err = topicconfig.Holdings(s.deps.Store).Get(ctx, now.targetNames())
	if err != nil && !errors.Is(err, offsets.ErrCorrupt) { // without its row, a change stays held
		return fmt.Errorf("read the held config changes: %w", err)
	}
	return nil
}

// reviewHeld makes the held changes pending that are due, and gives the others their reasons.
func (r *configRound) reviewHeld(ctx context.Context) {
	var due []*topicConfigs
	held := false
	for _, t := range r.inputs {
		if len(t.held) == 0 {
			continue
		}
		held = true
		t.whyHeld = r.whyNotDue(t)
		if t.whyHeld == "" {
			due = append(due, t)
		}
	}
	for t, reason := range r.ownRecords(ctx, due) {
		t.whyHeld = reason
		t.deletes = reason == ""
	}
	if held {
		r.planTopics(planConfigs)
	}
}

// whyNotDue checks the first two conditions.
func (r *configRound) whyNotDue(t *topicConfigs) string {
	now := r.clock()
	holding := r.nextHolding(t, t.holding, now)
	for _, key := range slices.Sorted(maps.Keys(t.held)) {
		if !holding.HasSet(key, t.before[key]) {
			return "the mirror is not known to have set the current " + key
		}
	}
	if at := holding.Since.Add(r.cfg.Configs.DeletionDelay.Duration()); now.Before(at) {
		return "the new value must last until " + human.Time(at) + " (route.sync.configs.deletion_delay)"
	}
	return ""
}

// ownRecords checks the third condition. The result has every topic, with an empty reason if all its records are copies.
func (s *Syncer) ownRecords(ctx context.Context, topics []*topicConfigs) map[*topicConfigs]string {
	if len(topics) == 0 {
		return nil
	}
	var sources []string
	for _, t := range topics {
		sources = append(sources, t.sourceNames()...)
	}
	found, err := s.deps.OwnRecords(ctx, sources)

	const prefix = "the topic may have records that the source never had: "
	reasons := make(map[*topicConfigs]string, len(topics))
	for _, t := range topics {
		reasons[t] = ""
		for _, source := range t.sourceNames() {
			if err != nil {
				reasons[t] = prefix + "the search has failed: " + err.Error()
			} else if found[source] != "" {
				reasons[t] = prefix + found[source]
			}
		}
	}
	return reasons
}

// nextHolding returns the holding of a topic that has been planned with its source.
func (r *configRound) nextHolding(t *topicConfigs, stored topicconfig.Holding, now time.Time) topicconfig.Holding {
	next := stored.Of(t.targetID)
	if t.waiting != "" { // a padding may have changed the configs temporarily
		return next
	}
	policy := r.policyOf(t.mirrored)
	desired := policy.Desired(t.sourceConfigs, t.target)
	if t.sourceConfigs != nil && t.created() {
		next = next.Adopt(t.before, desired)
	}

	held := maps.Clone(t.held)
	maps.DeleteFunc(held, func(key, value string) bool { return t.applied[key] == value })
	return next.AfterWrite(t.before, t.applied, topicconfig.With(desired, t.held)).Seen(held, now)
}

// storeHoldings stores the holdings that have changed, and deletes those of the topics that no longer exist. It follows the
// requests to the target, so that a crash never leaves a value that the mirror has not set marked as the mirror's.
func (r *configRound) storeHoldings(ctx context.Context) error {
	now := r.clock()
	var keys []string
	for name, t := range r.inputs {
		observed := t.sourceConfigs != nil || t.deletes
		if observed && !reflect.DeepEqual(r.nextHolding(t, t.holding, now), t.holding) {
			keys = append(keys, name)
		}
	}
	for name := range r.now.holdings {
		if _, exists := r.now.target.Topics[name]; !exists {
			keys = append(keys, name)
		}
	}

	change := func(name string, stored topicconfig.Holding, _ bool) (topicconfig.Holding, bool) {
		if t := r.inputs[name]; t != nil {
			return r.nextHolding(t, stored, now), true
		}
		// A worker may have created the topic again since the round has read the target.
		return stored, !reflect.DeepEqual(stored, r.now.holdings[name]) && stored.Set != nil
	}
	if err := topicconfig.Holdings(r.deps.Store).Update(ctx, keys, change); err != nil {
		return fmt.Errorf("store the held config changes: %w", err)
	}
	return nil
}

// heldChanges lists topicConfigs.held.
func (t *topicConfigs) heldChanges(cfg Config) (changes []Change) {
	scope := cmdline.Scope{Topics: t.sourceNames(), Route: cfg.routeName}
	remedy := scope.Complete("`causeway sync apply TOPIC --route ROUTE` shows what the change deletes, and applies it")
	for _, key := range slices.Sorted(maps.Keys(t.held)) {
		change := t.change(key, Held, t.whyHeld+"; "+remedy)
		change.Current = t.target.Configs[key]
		change.Desired = t.held[key]
		change.whyHeld = t.whyHeld
		changes = append(changes, change)
	}
	return changes
}

// heldNotes returns one condition for each topic that has held changes.
func heldNotes(changes []Change) (notes []status.Condition) {
	byTopic := map[string][]*Change{}
	for _, c := range pointers(changes) {
		if c.Status == Held {
			byTopic[c.Topic] = append(byTopic[c.Topic], c)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		var values []string
		for _, c := range byTopic[name] {
			values = append(values, c.Name+"="+c.Desired)
		}
		first := byTopic[name][0]
		message := fmt.Sprintf("target topic %s does not get %s, because %s", name, strings.Join(values, ", "), first.whyHeld)
		notes = append(notes, status.ConfigHeld.Of(status.ScopeTopic, first.source, message))
	}
	return notes
}

// syncedTopics returns Forecast.Synced.
func (s *Syncer) syncedTopics(now *snapshot) map[string]bool {
	synced := map[string]bool{}
	for _, m := range now.topics {
		created := now.records[m.name].MayOwn(now.target.Topics[m.name].ID)
		synced[m.name] = s.enabled(Configs) && s.cfg.Configs.MayChange(created, m.declaredWriter(s.cfg))
	}
	return synced
}
