package cutover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// unmirroredTopics finds the topics that the route's patterns match, and that neither direction mirrors. Discovery
// covers only the source of one direction, but after a cutover, applications can create topics on both clusters. That
// direction therefore also lists its target. It is safe for concurrent use.
type unmirroredTopics struct {
	env     *environment
	listing backoff.Mutex // keeps an older list from replacing a newer one
	latest  atomic.Pointer[map[string]observe.Topic]
	// onSource holds the latest conditions of the opposite direction, which has no leader while the source is down.
	onSource atomic.Pointer[[]status.Condition]
}

// list returns the result of the latest refresh by source topic, without the topics that a cutover has added since. It
// does no I/O.
func (u *unmirroredTopics) list() map[string]observe.Topic {
	latest := u.latest.Load()
	both := u.env.directions()
	if latest == nil || !watchesTarget(both) {
		return nil
	}
	topics := maps.Clone(*latest)
	maps.DeleteFunc(topics, func(name string, topic observe.Topic) bool { return both.knows(name, topic.Target) })
	return topics
}

// watchesTarget is false before the first cutover, and while no topic of the route has a standby.
func watchesTarget(both directions) bool {
	own := both.own
	targetWasActive := len(own.Promoted)+len(own.Returned) > 0
	mirrorsBack := both.opposite != nil && !both.opposite.mirrorsNothing()
	return targetWasActive && own.Patterns != topicstate.PatternsOpposite && (!own.ended() || mirrorsBack)
}

// refresh compares the topics of both clusters. After an error, the previous result stays.
func (u *unmirroredTopics) refresh(ctx context.Context) error {
	both := u.env.directions()
	if !watchesTarget(both) || both.oppositeExists && both.opposite == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, u.env.cfg.ReadTimeout)
	defer cancel()
	if err := u.listing.Lock(ctx); err != nil {
		return err
	}
	defer u.listing.Unlock()

	if err := u.storeUnrelated(ctx); err != nil {
		return err
	}
	topics, err := u.candidates(ctx)
	if err != nil {
		return err
	}
	if len(topics) > 0 {
		if err = u.removeHarmless(ctx, topics); err != nil {
			return err
		}
	}
	u.latest.Store(&topics)
	return nil
}

// candidates returns the selected topics of the target that no route of this process has, by source topic.
func (u *unmirroredTopics) candidates(ctx context.Context) (map[string]observe.Topic, error) {
	sources, err := selectedOnTarget(ctx, u.env)
	if err != nil {
		return nil, err
	}
	if err = u.env.own.listTopics(ctx); err != nil {
		return nil, err
	}

	both := u.env.directions()
	read := u.env.Topology.Others().ReadFromTarget
	topics := map[string]observe.Topic{}
	for target, name := range sources {
		if name != "" && !read[target] && !both.own.Unrelated[target] && !both.knows(name, target) {
			topics[name] = observe.Topic{Target: target}
		}
	}
	return topics, nil
}

// removeHarmless removes the copies of other deployments, the topics that discovery is about to add, and the empty
// topics that were prepared on a cluster without applications.
func (u *unmirroredTopics) removeHarmless(ctx context.Context, topics map[string]observe.Topic) error {
	copies, err := u.env.Lineage.Targets(ctx)
	if err != nil {
		return fmt.Errorf("read the offset metadata of the groups __causeway.* on %s: %w", u.env.Route.Target, err)
	}
	target := u.env.observer.Target(ctx, observe.TargetsOf(topics)...)
	source := u.env.observer.Source(ctx, slices.Collect(maps.Keys(topics))...)

	onlyStandby := len(u.env.promotions.State().Promoted) == 0
	maps.DeleteFunc(topics, func(name string, topic observe.Topic) bool {
		return copies[topic.Target] || len(source.Partitions(name)) > 0 || onlyStandby && target.Empty(topic.Target)
	})
	return target.Err
}

// unrelatedTimeout limits beforePromotion.
const unrelatedTimeout = time.Second

// beforePromotion calls storeUnrelated, unless that would delay the failover of a whole route or the clients of gateways.
// The first refresh then stores the topics, as it does after an error.
func (u *unmirroredTopics) beforePromotion(ctx context.Context, try *attempt) {
	if try.procedure.Move.Forced && try.data.WholeRoute || try.data.movesClients() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, unrelatedTimeout)
	defer cancel()
	_ = u.storeUnrelated(ctx)
}

// storeUnrelated stores the topics that the target has before the first applications move there. The target of a reverse
// direction has no such topics, because the forward direction has discovered all of them.
func (u *unmirroredTopics) storeUnrelated(ctx context.Context) error {
	if u.env.Route.Direction == route.Reverse || u.env.promotions.State().TargetListed {
		return nil
	}
	topics, err := u.candidates(ctx)
	if err != nil {
		return err
	}

	unrelated := map[string]bool{}
	for _, topic := range topics {
		unrelated[topic.Target] = true
	}
	if err = u.env.promotions.Put(ctx, topicstate.Change{Unrelated: unrelated}); err != nil {
		return err
	}
	return u.env.promotions.Put(ctx, topicstate.Change{TargetListed: true}) // last, because a change is not atomic
}

// conditions returns a condition for each topic of list that the configuration does not ignore.
func (u *unmirroredTopics) conditions() (all []status.Condition) {
	for _, name := range observe.TargetsOf(u.list()) {
		message := fmt.Sprintf("topic %s exists only on %s", name, u.env.Route.Target)
		if found := status.TopicNotMirrored.Of(status.ScopeTopic, name, message); !status.Ignored(u.env.Ignored(), found) {
			all = append(all, found)
		}
	}
	return all
}

// rememberSource updates onSource if this process leads the opposite direction. It does no I/O.
func (u *unmirroredTopics) rememberSource() {
	if opposite, _ := u.env.opposite(); opposite != nil {
		conditions := opposite.unmirrored().conditions()
		u.onSource.Store(&conditions)
	}
}

// warnBeforeRetirement lists the topics whose only copy a retirement of the whole route gives up. If the list cannot be
// refreshed, it uses the last known topics, and warns that there may be more.
func (u *unmirroredTopics) warnBeforeRetirement(ctx context.Context, try *attempt) {
	var err error
	if try.observed.Source.Err == nil {
		err = refreshUnmirrored(ctx, u.env)
	} else if _, exists := u.env.opposite(); exists { // only that direction has such a list
		err = try.observed.Source.Err
	}
	if err != nil {
		try.found.Add(finding.Warns.On(status.TopicsUnknown), err.Error())
	}

	u.rememberSource()
	if known := u.onSource.Load(); known != nil {
		for _, condition := range *known {
			try.found.AddTopic(finding.Warns.On(status.TopicNotMirrored), condition.Subjects[0], "only on {source}")
		}
	}
}

// refreshUnmirrored refreshes the lists of both directions. At most one of them reads the clusters.
func refreshUnmirrored(ctx context.Context, env *environment) error {
	if err := env.own.unmirrored().refresh(ctx); err != nil {
		return err
	}
	if opposite, _ := env.opposite(); opposite != nil {
		return opposite.unmirrored().refresh(ctx)
	}
	return nil
}

// unmirroredConditions returns the conditions for the topics on each cluster. It does no I/O.
func unmirroredConditions(env *environment) (onSource, onTarget []status.Condition) {
	if opposite, _ := env.opposite(); opposite != nil {
		onSource = opposite.unmirrored().conditions()
	}
	return onSource, env.own.unmirrored().conditions()
}

// checkUnmirrored lists the topics without a copy. A promote is refused if it selects such a topic, or is the last one
// to leave its cluster. A failover uses the latest list, and only warns.
func checkUnmirrored(ctx context.Context, env *environment, try *attempt) error {
	planned := !try.procedure.Move.Forced
	if opposite, _ := env.opposite(); planned && opposite != nil {
		if err := refreshUnmirrored(ctx, env); err != nil {
			try.found.Add(finding.Waits.On(status.TopicsUnknown).UnlessAccepted(), err.Error())
		}
	}

	onSource, onTarget := unmirroredConditions(env)
	for i := range onSource {
		name := onSource[i].Subjects[0]
		rule := finding.Warns.On(status.TopicNotMirrored)
		if planned && (try.data.WholeRoute || matchesAny(try.data.Patterns, name)) {
			rule = finding.Refuses.On(status.TopicNotMirrored).UnlessAccepted()
		}
		try.found.AddTopic(rule, name, "only on {source}")
	}
	if try.data.WholeRoute && try.data.Reverse { // the failback copies them
		return nil
	}
	for i := range onTarget {
		try.found.AddTopic(finding.Warns.On(status.TopicNotMirrored), onTarget[i].Subjects[0], "only on {target}")
	}
	return nil
}

// unmirroredForFailback is selector.OnTarget for a failback. Only a request with patterns selects these topics.
func unmirroredForFailback(_ context.Context, env *environment, patterns []string) (map[string]observe.Topic, error) {
	if len(patterns) == 0 {
		return map[string]observe.Topic{}, nil
	}
	return env.own.unmirrored().list(), nil
}
