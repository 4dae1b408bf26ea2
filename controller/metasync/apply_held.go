package metasync

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// ApplyRequest is the argument of ApplyHeld.
type ApplyRequest struct {
	// Topics are the names of source topics or of their target topics.
	Topics []string `json:"topics"`
	DryRun bool     `json:"dry_run"`
	// Confirmation is that of a dry run for the same topics. A dry run ignores it.
	Confirmation string `json:"confirmation"`
}

// HeldTopics is the result of ApplyHeld.
type HeldTopics struct {
	Topics []HeldTopic `json:"items"` // those with held changes, sorted by target topic
	// Unknown are the requested topics that the direction neither mirrors nor has promoted. Only a dry run allows them.
	Unknown []string `json:"unknown"`
	// Confirmation identifies the listed changes.
	Confirmation string `json:"confirmation"`
}

// HeldTopic describes the held changes of one target topic.
type HeldTopic struct {
	Topic       string `json:"topic"` // a source topic
	TargetTopic string `json:"target_topic"`
	Cluster     string `json:"cluster"` // the cluster of the target topic
	// Changes are Held in a dry run. Otherwise they are Applied, or have the reason why they are not.
	Changes []Change `json:"changes"`
	Deletion
	// Warning is empty only if the source has had every record of the topic.
	Warning string `json:"warning"`
}

// ApplyHeld applies the held changes of some topics, or lists them with what they delete. It changes nothing unless the
// changes are still those that the dry run has listed. For a promoted topic, it uses the changes that the cutover has left,
// and does not read the source. It returns *route.InvalidError for an unknown topic or an outdated confirmation.
func (s *Syncer) ApplyHeld(ctx context.Context, req ApplyRequest) (HeldTopics, error) {
	if !s.enabled(Configs) {
		return HeldTopics{}, fmt.Errorf("%w: no change is held, because route.sync.configs.enabled is false", route.ErrUnsupported)
	}
	promoted, err := s.deps.Promoted(ctx)
	if err != nil {
		return HeldTopics{}, err
	}
	promoted = named(asPromoted(promoted), req.Topics)
	copied := named(s.deps.Topics(), req.Topics)
	all := slices.Concat(copied, promoted)
	result := HeldTopics{Topics: []HeldTopic{}, Unknown: []string{}}
	for _, name := range req.Topics {
		if len(named(all, []string{name})) == 0 {
			result.Unknown = append(result.Unknown, name)
		}
	}
	if len(result.Unknown) > 0 && !req.DryRun {
		return HeldTopics{}, &route.InvalidError{
			Key: "topics", Value: result.Unknown[0], Reason: "must be a topic that the route mirrors or has promoted",
		}
	}

	r, err := s.planHeld(ctx, copied, promoted)
	if err != nil {
		return HeldTopics{}, err
	}
	if result.Topics, err = r.describeHeld(ctx); err != nil {
		return HeldTopics{}, err
	}
	result.Confirmation = r.confirmation(result.Topics)
	if req.DryRun {
		return result, nil
	}
	if req.Confirmation != result.Confirmation {
		return HeldTopics{}, &route.InvalidError{
			Key: "confirmation", Value: req.Confirmation,
			Reason: "must be that of a current response to dry_run, which lists what would be deleted; nothing was changed",
		}
	}
	return result, r.applyConfirmed(ctx, result.Topics)
}

// named returns the topics that are copied to the same target topic as one of the named topics.
func named(topics []Topic, names []string) []Topic {
	targets := map[string]bool{}
	for _, name := range names {
		i := slices.IndexFunc(topics, func(t Topic) bool { return t.Source == name })
		if i >= 0 { // a source topic wins over another topic's copy with the same name
			name = topics[i].Target
		}
		targets[name] = true
	}
	return slices.DeleteFunc(slices.Clone(topics), func(t Topic) bool { return !targets[t.Target] })
}

// planHeld plans mirrored topics with the source, and promoted topics without it. The result has only the topics with held
// changes, and is not ready for apply.
func (s *Syncer) planHeld(ctx context.Context, copied, promoted []Topic) (*configRound, error) {
	all := &configRound{Syncer: s, now: &snapshot{}, inputs: map[string]*topicConfigs{}}
	for withSource, topics := range map[bool][]Topic{true: copied, false: promoted} {
		if len(topics) == 0 {
			continue
		}
		r, err := s.planConfigRound(ctx, func() []Topic { return topics }, withSource)
		if err != nil {
			return nil, err
		}
		if unknown := slices.Concat(r.unplanned, copies(r.withStatus(Waiting))); len(unknown) > 0 {
			return nil, &route.InvalidError{Key: "topics", Value: unknown[0].source, Reason: "cannot be changed now: " + unknown[0].Reason}
		}
		maps.DeleteFunc(r.inputs, func(_ string, t *topicConfigs) bool { return len(t.held) == 0 })
		maps.Copy(all.inputs, r.inputs)
		all.changes = append(all.changes, r.changes...)
	}
	return all, nil
}

func copies(changes []*Change) []Change {
	all := make([]Change, len(changes))
	for i, c := range changes {
		all[i] = *c
	}
	return all
}

// describeHeld returns HeldTopics.Topics.
func (r *configRound) describeHeld(ctx context.Context) ([]HeldTopic, error) {
	ownRecords := r.ownRecords(ctx, slices.Collect(maps.Values(r.inputs)))
	wanted := map[string]map[string]string{}
	for name, t := range r.inputs {
		wanted[name] = topicconfig.With(t.before, nil)
	}
	// The last round may not have applied the changes that go with the held ones yet.
	for _, c := range slices.Concat(r.withStatus(Pending), r.withStatus(Held)) {
		if wanted[c.Topic] != nil && topicconfig.CanDelete(c.Name) {
			wanted[c.Topic][c.Name] = c.Desired
		}
	}

	topics := []HeldTopic{}
	for _, name := range slices.Sorted(maps.Keys(r.inputs)) {
		t := r.inputs[name]
		deletion, err := r.measureDeletion(ctx, name, t.before, wanted[name])
		if err != nil {
			return nil, fmt.Errorf("read what the change would delete in target topic %s: %w", name, err)
		}
		topic := HeldTopic{
			Topic:       t.sources[0].Source,
			TargetTopic: name,
			Cluster:     r.deps.Route.Target,
			Changes:     []Change{},
			Deletion:    deletion,
			Warning:     ownRecords[t],
		}
		for _, key := range slices.Sorted(maps.Keys(wanted[name])) {
			change := t.change(key, Held, "")
			change.Current = t.before[key]
			change.Desired = wanted[name][key]
			if !topicconfig.SameValue(key, change.Current, change.Desired) {
				topic.Changes = append(topic.Changes, change)
			}
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

// confirmation returns HeldTopics.Confirmation. It omits the numbers of records, which change while a topic is written.
func (r *configRound) confirmation(topics []HeldTopic) string {
	digest := sha256.New()
	for i := range topics {
		topic := &topics[i]
		input := r.inputs[topic.TargetTopic]
		fmt.Fprintln(digest, topic.Cluster, input.targetID, input.promoted(), topic.Warning != "")
		for _, c := range pointers(topic.Changes) {
			fmt.Fprintln(digest, c)
		}
	}
	const length = 12
	return hex.EncodeToString(digest.Sum(nil)[:length])
}

// applyConfirmed sends the changes of the topics, and sets their statuses.
func (r *configRound) applyConfirmed(ctx context.Context, topics []HeldTopic) error {
	// The counter makes a concurrent round plan again, because its old plan would hold the changes again.
	r.applying.Lock()
	defer r.applying.Unlock()
	defer r.releases.Add(1)

	var changes []*Change
	for i := range topics {
		input := r.inputs[topics[i].TargetTopic]
		input.deletes = true
		input.held = valuesOf(pointers(topics[i].Changes))
		changes = append(changes, pointers(topics[i].Changes)...)
	}
	r.send(ctx, changes, false)
	r.reportChanges(Configs, copies(changes), nil)

	unapplied := map[string]bool{}
	for _, c := range changes {
		unapplied[c.source] = unapplied[c.source] || c.Status != Applied
	}
	r.forgetNotes(func(source string) bool {
		remains, listed := unapplied[source]
		return listed && !remains
	})

	storeErr := r.storeHoldings(ctx)
	return errors.Join(r.err, storeErr)
}

// forgetNotes removes the notes about some source topics, so that the status need not wait for the next round.
func (s *Syncer) forgetNotes(applied func(source string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last := s.results[Configs]
	last.notes = slices.DeleteFunc(slices.Clone(last.notes), func(c status.Condition) bool {
		return c.Code == status.ConfigHeld && applied(c.Subjects[0])
	})
	s.results[Configs] = last
}
