package ownership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// handoverWait is how long a route waits for the workers of a removed route before the wait counts as a conflict. It
// covers a drain, and a reload that reaches the processes one after another.
const handoverWait = time.Minute

// Claim describes a source topic that a route wants to copy.
type Claim struct {
	Pair

	Partitions int32 // of the source topic
	failback   bool  // see ClaimReturned
	handovers  int   // owner.Handovers when the claim succeeded
}

// rival is another route that owns a claimed topic.
type rival struct {
	owner

	moved bool // the route copies the source topic to another target topic now
}

// rivals holds the contested source topics, by the name of their owner.
type rivals map[string]map[string]rival

func (all rivals) add(topic string, r record, o owner) {
	if all[o.Route] == nil {
		all[o.Route] = map[string]rival{}
	}
	all[o.Route][topic] = rival{owner: o, moved: cmp.Or(r.current(o.Route).Target, o.Target) != o.Target}
}

// Claim makes this route the owner of source topics, and returns the topics that must not start. A *status.HaltError
// needs an operator. The other errors of topics, and an error of the whole call, are retriable. Claim updates the
// values of claims, which Confirm needs.
func (t *Table) Claim(ctx context.Context, claims map[string]Claim) (map[string]error, error) {
	contested := rivals{}
	rejected, err := t.update(ctx, slices.Collect(maps.Keys(claims)), func(scope Scope, topic string, owners *record) error {
		claim := claims[topic]
		for _, topics := range contested { // the result of an attempt that lost the compare-and-set
			delete(topics, topic)
		}
		if claim.failback && !scope.Confirmed {
			return errors.New("route " + nameOf(t.Route) + " has not read the IDs of its clusters yet")
		}
		if err := t.checkTarget(scope, topic, *owners, claim.Target); err != nil {
			return err
		}
		if i := slices.Index(*owners, owners.rivalOf(t.Route, claim.Pair)); i >= 0 {
			o := &(*owners)[i]
			o.Wanted = cmp.Or(o.Wanted, time.Now().UTC().Truncate(time.Second))
			contested.add(topic, *owners, *o)
		} else {
			claims[topic] = t.own(scope, owners, claim)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for name, topics := range contested {
		h := handover{Table: t, from: name, topics: topics, claims: claims, rejected: rejected}
		if err := h.run(ctx); err != nil { // the topics that this route owns still start
			for topic := range topics {
				rejected[topic] = fmt.Errorf("take over topic %s from route %s: %w", topic, nameOf(name), err)
			}
		}
	}
	return rejected, nil
}

// own records this route as the owner. It changes nothing if the route is the owner and no other route is waiting.
func (t *Table) own(s Scope, owners *record, claim Claim) Claim {
	rival := owners.rivalOf(t.Route, claim.Pair)
	own := owners.find(func(o owner) bool { return o.Route == t.Route && o.Target == claim.Target })
	// A partition may still be starting when its topic is promoted, so the owner's own claim keeps the promotion.
	next := owner{
		Pair:     claim.Pair,
		Route:    t.Route,
		Record:   s.Record,
		Version:  max(own.Version, rival.Version),
		Promoted: own.Promoted && !claim.failback,
	}
	if !cmp.Or(own.Wanted, rival.Wanted).IsZero() {
		next.Version++
	}
	claim.handovers = own.Handovers
	if rival.Route != "" {
		claim.handovers = rival.Handovers + 1
	}
	next.Handovers = claim.handovers
	if next == own {
		return claim
	}
	*owners = slices.DeleteFunc(*owners, func(o owner) bool { return o == own || o == rival })
	if i := slices.Index(*owners, owners.current(t.Route)); i >= 0 {
		(*owners)[i].Record = ""
	}
	*owners = append(*owners, next)
	return claim
}

// Confirm returns a retriable error if a topic has had another owner since Claim. A worker calls it after it has stored
// the checkpoints from which it starts, and before it sends a record.
//
// The worker may have been paused after Claim. Another route would then have taken the topic over without these
// checkpoints, and the two routes would copy the same records with different producer IDs.
func (t *Table) Confirm(ctx context.Context, topic string, c Claim) error {
	failed, err := t.update(ctx, []string{topic}, func(s Scope, _ string, r *record) error {
		own := r.find(func(o owner) bool { return o.Route == t.Route && o.Pair == c.Pair })
		if own.Route == "" || own.Handovers != c.handovers {
			return fmt.Errorf("the owner of topic %s changed while its partitions were starting", topic)
		}
		if !own.Wanted.IsZero() {
			t.own(s, r, c)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return failed[topic]
}

// describe returns claims without partitions. It omits a topic unless the source topic and the target topic exist.
func (t *Table) describe(ctx context.Context, targets map[string]string) (map[string]Claim, error) {
	claims := map[string]Claim{}
	if len(targets) == 0 {
		return claims, nil
	}
	from, sourceErr := t.Source(ctx, slices.Collect(maps.Keys(targets)))
	to, targetErr := t.Target(ctx, slices.Compact(slices.Sorted(maps.Values(targets))))
	for topic, id := range from {
		if targetID, exists := to[targets[topic]]; exists {
			claims[topic] = Claim{Target: targets[topic], SourceID: id, TargetID: targetID}
		}
	}
	return claims, errors.Join(sourceErr, targetErr)
}

// ClaimReturned makes this route the owner of the topics of a failback, which ends their promotion. The route keeps the
// checkpoints that the failback has stored. Claim would replace them with those of an earlier route in the same
// direction.
func (t *Table) ClaimReturned(ctx context.Context, targets map[string]string) error {
	claims, err := t.describe(ctx, targets)
	if err != nil {
		return err
	}
	for topic, c := range claims { // the worker claims a topic that it has to create first
		claims[topic] = Claim{Pair: c.Pair, failback: true}
	}
	rejected, err := t.Claim(ctx, claims)
	if len(rejected) > 0 {
		return rejected[slices.Min(slices.Collect(maps.Keys(rejected)))]
	}
	return err
}

// holds reports whether a route still wants to copy a topic, even if none of its workers runs at the moment. A route that
// this process does not know may be in the file of another process. Activity.Running shows that.
func (t *Table) holds(a Activity, topic string, r rival) bool {
	return !r.moved && a.Assigned[topic] && (a.Stored || t.InFile(r.Route))
}

func (t *Table) conflict(topic, target, owner string) error {
	return status.RouteConflict.Haltf("route %s already copies topic %s to %s, "+
		"so every record would be stored twice; run %s to hand the "+
		"topic to route %s, or exclude it from route %[5]s",
		nameOf(owner), topic, target, route.RemoveTopicCommand(nameOf(owner), topic), nameOf(t.Route))
}

// promoted returns the error for a topic whose target topic is in use by applications.
func (t *Table) promoted(topic, owner string) error {
	return status.RouteConflict.Haltf("route %s has promoted topic %s, so applications write to its target topic; "+
		"run %[3]s, which deletes nothing; only route %[1]s can move the topic back, so restore that route if it is gone",
		nameOf(owner), topic, route.RemoveTopicCommand(nameOf(t.Route), topic))
}

// Conflicts returns the topics that this route cannot own, with the reason. targets maps source topics to target topics.
// Conflicts changes nothing, and it ignores routes that are only draining.
func (t *Table) Conflicts(ctx context.Context, targets map[string]string) (map[string]error, error) {
	claims, err := t.describe(ctx, targets)
	if err != nil {
		return nil, err
	}
	contested, err := t.rivals(ctx, claims)
	if err != nil {
		return nil, err
	}

	conflicts := map[string]error{}
	for name, topics := range contested {
		a, err := t.Store.Inspect(ctx, name)
		if err != nil {
			return conflicts, fmt.Errorf("read the state of route %s: %w", nameOf(name), err)
		}
		for topic, r := range topics {
			if t.holds(a, topic, r) {
				conflicts[topic] = t.conflict(topic, targets[topic], name)
			}
		}
	}
	return conflicts, nil
}

// Other is another route that owns a topic.
type Other struct {
	*Activity

	Route    string
	Promoted bool // the route has promoted the topic
	Gone     bool // the route was removed or renamed
}

// Others returns the owners of the source topics that another route has copied to the target topic that targetOf returns.
func (t *Table) Others(ctx context.Context, targetOf func(topic string) string) (map[string]Other, error) {
	targets := map[string]string{}
	claims := map[string]Claim{}
	topics, err := t.topics(ctx, func(string) bool { return true })
	if err != nil {
		return nil, err
	}

	for _, topic := range topics {
		claims[topic] = Claim{Target: targetOf(topic)}
	}
	sameNames, err := t.Lost(ctx, claims) // usually empty, and then the clusters get no request
	if err != nil {
		return nil, err
	}

	for topic := range sameNames {
		targets[topic] = targetOf(topic)
	}
	claims, err = t.describe(ctx, targets)
	if err != nil {
		return nil, err
	}
	contested, err := t.rivals(ctx, claims)
	others := map[string]Other{}
	for name, topics := range contested {
		a, err := t.Store.Inspect(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("read the state of route %s: %w", nameOf(name), err)
		}
		for topic, r := range topics {
			others[topic] = Other{Activity: &a, Route: name, Promoted: r.Promoted, Gone: !a.Stored && !t.InFile(name)}
		}
	}
	return others, err
}

// Settings returns the pauses and rate limits that topics have in the other routes that own them. targets maps source
// topics to target topics. Settings contacts no cluster. The result is empty on ZooKeeper.
func (t *Table) Settings(ctx context.Context, targets map[string]string) (map[string]route.TopicSettings, error) {
	claims := map[string]Claim{}
	for topic, target := range targets {
		claims[topic] = Claim{Target: target}
	}
	contested, err := t.rivals(ctx, claims)
	if err != nil {
		return nil, err
	}

	settings := map[string]route.TopicSettings{}
	for name, topics := range contested {
		a, err := t.Store.Inspect(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("read the state of route %s: %w", nameOf(name), err)
		}
		for topic := range topics {
			if a.Settings != nil {
				settings[topic] = a.Settings[topic]
			}
		}
	}
	return settings, nil
}

// Lost returns those of the topics that another route owns.
func (t *Table) Lost(ctx context.Context, claims map[string]Claim) (map[string]bool, error) {
	contested, err := t.rivals(ctx, claims)
	lost := map[string]bool{}
	for _, topics := range contested {
		for topic := range topics {
			lost[topic] = true
		}
	}
	return lost, err
}

func (t *Table) rivals(ctx context.Context, claims map[string]Claim) (rivals, error) {
	contested := rivals{}
	_, err := t.update(ctx, slices.Collect(maps.Keys(claims)), func(_ Scope, topic string, r *record) error {
		if o := r.rivalOf(t.Route, claims[topic].Pair); o.Route != "" {
			contested.add(topic, *r, o)
		}
		return nil
	})
	return contested, err
}

// handover is one attempt to take topics over from one route.
type handover struct {
	*Table

	from     string
	topics   map[string]rival // a topic that cannot be taken over is moved to rejected
	claims   map[string]Claim
	rejected map[string]error
}

func (h *handover) reject(topic string, reason error) {
	h.rejected[topic] = reason
	delete(h.topics, topic)
}

// run copies the checkpoints first and changes the owner afterwards. After a crash between the two steps, the previous
// owner is still the owner, and its checkpoints are unchanged.
func (h *handover) run(ctx context.Context) error {
	if len(h.topics) == 0 {
		return nil
	}
	a, err := h.Store.Inspect(ctx, h.from)
	if err != nil {
		return err
	}
	deselected := h.Deselected(h.from)
	for topic, r := range h.topics {
		// A reload starts the new route before the leader of the previous one has stopped the topic.
		held := h.holds(a, topic, r)
		leaving := held && a.Manual[topic] == 0 && deselected(topic)
		running := leaving || a.Running[topic] && !r.moved
		switch {
		case held && !leaving, running && time.Since(r.Wanted) > handoverWait:
			h.reject(topic, h.conflict(topic, h.claims[topic].Target, h.from))
		case r.Promoted && !h.claims[topic].failback:
			h.reject(topic, h.promoted(topic, h.from))
		case running:
			h.reject(topic, fmt.Errorf("waiting for the workers of route %s to stop topic %s", nameOf(h.from), topic))
		}
	}
	if len(h.topics) == 0 {
		return nil
	}
	previous, err := h.Store.Checkpoints(ctx, h.from)
	if err != nil {
		return err
	}
	defer func() { _ = previous.Close() }() // every write has returned its own error
	copies, err := h.plan(ctx, previous)
	if err != nil {
		return err
	}
	// Another worker of this route may have finished the handover before plan read this route's checkpoints. Those
	// checkpoints would then be newer than the copies.
	if err = h.whileUnchanged(ctx, func(_ Scope, _ *record, c Claim) Claim { return c }); err != nil {
		return err
	}
	copies = slices.DeleteFunc(copies, func(c offsets.BeginRequest) bool {
		return h.rejected[c.Next.Partition.Topic] != nil
	})
	// The rows come first, because the known gaps explain the records that the checkpoints have passed without a copy.
	if err = h.copyRows(ctx, previous); err != nil {
		return err
	}
	if err = h.Checkpoints.BeginAll(ctx, copies); err != nil {
		return err
	}
	if err = h.whileUnchanged(ctx, h.own); err != nil {
		return err
	}
	h.fence(ctx, previous, copies)
	return nil
}

// copyRows copies the rows of Table.Follows. A failback has already stored those of its topics, and they are newer.
func (h *handover) copyRows(ctx context.Context, previous offsets.DocumentStore) error {
	targets := map[string]string{}
	for topic := range h.topics {
		if claim := h.claims[topic]; !claim.failback {
			targets[topic] = claim.Target
		}
	}
	if len(targets) == 0 {
		return nil
	}
	for _, follow := range h.Follows {
		if err := follow(ctx, previous, h.Checkpoints, targets); err != nil {
			return err
		}
	}
	return nil
}

// whileUnchanged calls change for each topic whose owner is unchanged since the handover began, and rejects the others.
func (h *handover) whileUnchanged(ctx context.Context, change func(Scope, *record, Claim) Claim) error {
	failed, err := h.update(ctx, slices.Collect(maps.Keys(h.topics)), func(s Scope, topic string, r *record) error {
		if !slices.Contains(*r, h.topics[topic].owner) {
			return fmt.Errorf("the owner of topic %s changed while it was being taken over from route %s",
				topic, nameOf(h.from))
		}
		h.claims[topic] = change(s, r, h.claims[topic])
		return nil
	})
	for topic, reason := range failed {
		h.reject(topic, reason)
	}
	return err
}

// plan returns the writes that replace this route's checkpoints with those of the previous owner.
func (h *handover) plan(ctx context.Context, previous offsets.Store) (copies []offsets.BeginRequest, _ error) {
	var parts []route.Partition
	for topic := range h.topics {
		for n := range h.claims[topic].Partitions {
			parts = append(parts, route.Partition{Topic: topic, Partition: n})
		}
	}
	own, ownErr := h.Checkpoints.Load(ctx, parts)
	theirs, theirErr := previous.Load(ctx, parts)
	for _, err := range []error{ownErr, theirErr} {
		if err != nil && !errors.Is(err, offsets.ErrCorrupt) { // a partition without a checkpoint searches its target
			return nil, err
		}
	}
	for p, next := range theirs {
		switch old, exists := own[p]; {
		case next.Foreign:
		case exists:
			copies = append(copies, offsets.BeginRequest{Old: &old, Next: next})
		default:
			copies = append(copies, offsets.BeginRequest{Next: next, ReplacesMissing: true})
		}
	}
	return copies, nil
}

// fence stops a worker of the previous owner that is only paused, and that has no sequence numbers to protect the target.
// A new epoch makes the store reject that worker's next commit. If the write fails, Lost stops the worker later.
func (h *handover) fence(ctx context.Context, previous offsets.Store, copies []offsets.BeginRequest) {
	var fences []offsets.BeginRequest
	for i := range copies {
		if at := copies[i].Next; !at.HasProducerID() && !at.Clean && h.rejected[at.Partition.Topic] == nil {
			at.ProducerEpoch = offsets.NextEpochWithoutID(at.ProducerEpoch)
			fences = append(fences, offsets.BeginRequest{Old: &copies[i].Next, Next: at})
		}
	}
	_ = previous.BeginAll(ctx, fences)
}
