package connector

import (
	"context"
	"maps"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/ownership"
	"github.com/causeway-mirror/causeway/internal/route"
)

// checkTargetNames keeps a worker with another mapping than the rest of the route from creating a wrong target topic.
func (a *startAttempt) checkTargetNames(ctx context.Context, target *wire.Metadata) error {
	missing := a.targets()
	maps.DeleteFunc(missing, func(_, name string) bool { return len(target.Topics[name].Partitions) > 0 })
	return a.askOwners(ctx, func(ctx context.Context) (map[string]error, error) { return a.c.deps.Owners.CheckTargets(ctx, missing) })
}

// claimTopics claims the topics, and excludes those that another route owns. It must precede the loading of the
// checkpoints, because a topic that is taken over gets the checkpoints of its previous owner.
func (a *startAttempt) claimTopics(ctx context.Context) error {
	claims := make(map[string]ownership.Claim, len(a.topics))
	for name, t := range a.topics {
		pair := ownership.Pair{Target: t.Mapping.Target, SourceID: t.Source.ID, TargetID: t.Target.ID}
		claims[name] = ownership.Claim{Pair: pair, Partitions: int32(len(t.Source.Partitions))}
	}
	err := a.askOwners(ctx, func(ctx context.Context) (map[string]error, error) { return a.c.deps.Owners.Claim(ctx, claims) })
	for name, t := range a.topics {
		t.claim = claims[name]
	}
	return err
}

// confirmOwner returns an error if another route has owned a topic since claimTopics.
func (c *Connector) confirmOwner(ctx context.Context, t *topicStart) error {
	if c.deps.Owners == nil || len(t.parts) == 0 {
		return nil
	}
	return c.deps.Owners.Confirm(ctx, t.Mapping.Source, t.claim)
}

// askOwners excludes the topics that a call of Deps.Owners rejects.
func (a *startAttempt) askOwners(ctx context.Context, call func(context.Context) (map[string]error, error)) error {
	if a.c.deps.Owners == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	rejected, err := call(ctx)
	for name, reason := range rejected {
		a.exclude(name, reason)
	}
	return err
}

// lostTopics returns the topics that another route has taken over while this worker was paused or cut off.
func (c *Connector) lostTopics(ctx context.Context, due map[route.Partition]laneCheckpoint) map[string]bool {
	if c.deps.Owners == nil {
		return nil
	}
	claims := map[string]ownership.Claim{}
	for source, p := range due {
		pair := ownership.Pair{
			Target:   c.deps.Handler.TargetName(source.Topic),
			SourceID: p.at.SourceTopicID,
			TargetID: p.at.TargetTopicID,
		}
		claims[source.Topic] = ownership.Claim{Pair: pair}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	lost, _ := c.deps.Owners.Lost(ctx, claims) // the next reload asks again
	return lost
}
