package fetcher

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

type lookupKind int8

const (
	found      lookupKind = iota + 1
	leaderless            // an election is in progress, or the broker's metadata is stale
	gone                  // the topic is missing or was recreated; reported only if that persists
	forbidden
)

// lookupResult is the state of one partition according to the metadata.
type lookupResult struct {
	kind lookupKind
	at   wire.PartitionMetadata
	id   route.TopicID
	err  error
}

// lookup finds the partition in the cached metadata.
func (r *router) lookup(m *member) lookupResult {
	topic, ok := r.topics[m.p.Topic]
	switch {
	case !ok, errors.Is(topic.Err, kerr.UnknownTopicOrPartition), errors.Is(topic.Err, kerr.UnknownTopicID):
		return lookupResult{kind: gone, err: kerr.UnknownTopicOrPartition}
	case errors.Is(topic.Err, kerr.TopicAuthorizationFailed):
		return lookupResult{kind: forbidden, err: topic.Err}
	case topic.Err != nil:
		return lookupResult{kind: leaderless, err: topic.Err}
	case !m.routing.id.IsZero() && !topic.ID.IsZero() && topic.ID != m.routing.id:
		return lookupResult{kind: gone, err: kerr.InconsistentTopicID}
	}
	i, ok := slices.BinarySearchFunc(topic.Partitions, m.p.Partition, func(p wire.PartitionMetadata, n int32) int {
		return cmp.Compare(p.Partition, n)
	})
	switch {
	case !ok:
		return lookupResult{kind: gone, err: kerr.UnknownTopicOrPartition}
	case topic.Partitions[i].Leader < 0:
		return lookupResult{kind: leaderless, err: kerr.LeaderNotAvailable}
	}
	return lookupResult{kind: found, at: topic.Partitions[i], id: topic.ID}
}

// applyMetadata assigns one partition to a broker according to the cached metadata.
func (r *router) applyMetadata(ctx context.Context, part *member, now time.Time) {
	if part.isParked() { // fetching is suspended until Wake or a retry, so a metadata lookup is not needed
		r.stopWaiting(part)
		return
	}
	v := r.lookup(part)
	owned := part.owner.Load() != nil
	switch v.kind {
	case found:
		r.assign(ctx, part, v, now)
	case leaderless:
		if owned { // fetching still works, so the metadata is stale
			r.stopWaiting(part)
			return
		}
		r.retryLookup(part, v.err, now)
	case gone:
		r.handleMissing(part, v.err, now)
	case forbidden:
		if owned || part.failUnowned(&route.PartitionError{Class: route.Rejected, Code: errName(v.err), Err: v.err, LogOffsets: noLogOffsets}) {
			r.stopWaiting(part)
		}
	}
}

// assign moves a partition to the fetcher for its leader or for its preferred read replica.
func (r *router) assign(ctx context.Context, part *member, lookup lookupResult, now time.Time) {
	part.routing.goneSince = time.Time{}
	part.routing.goneTimes = 0
	if !lookup.id.IsZero() {
		part.routing.id = lookup.id
	}
	old := part.placement.Load()
	changed := old == nil || old.leader != lookup.at.Leader || old.epoch != lookup.at.LeaderEpoch
	if part.routing.waiting && part.routing.due.After(now) && !changed {
		return // the same leader just returned an error, so wait for the backoff
	}

	broker := lookup.at.Leader
	if part.routing.replica >= 0 {
		if _, ok := r.brokers[part.routing.replica]; ok && now.Before(part.routing.replicaUntil) {
			broker = part.routing.replica
		} else {
			part.routing.replica = -1
		}
	}
	p := r.fetcherAt(ctx, broker, Index(part.p, r.f.cfg.Fetchers))
	if !part.move(&placement{fetcher: p, leader: lookup.at.Leader, epoch: lookup.at.LeaderEpoch, id: lookup.id}) {
		return
	}

	r.stopWaiting(part)
	if part.routing.fetcher != p {
		if part.routing.fetcher != nil {
			part.routing.fetcher.members--
		}
		part.routing.fetcher = p
		p.members++
	}
}

// stopWaiting cancels the scheduled metadata lookup of a partition.
func (r *router) stopWaiting(m *member) {
	m.routing.waiting = false
	delete(r.waiting, m)
}

// retryLookup schedules another metadata lookup with backoff.
func (r *router) retryLookup(m *member, err error, now time.Time) {
	if m.routing.waiting && m.routing.due.After(now) {
		return
	}
	m.recordFailure(errName(err))
	r.wait(m, now.Add(r.delay(m)))
}

// handleMissing reports that a topic was deleted or recreated. It first waits until at least two Metadata responses
// have shown the change and a minimum time has passed.
//
// A broker that has just started reports every topic as unknown, so a topic must be missing for GoneAfter. A different
// topic ID is stronger evidence: at worst it is an old ID from a lagging broker. A different topic ID must therefore
// persist only for RecreatedAfter. The caller checks the topic ID again before it handles the error.
func (r *router) handleMissing(part *member, err error, now time.Time) {
	if owner := part.owner.Load(); owner != nil {
		if _, down := r.f.health.of(owner); !down && !errors.Is(err, kerr.InconsistentTopicID) {
			r.stopWaiting(part)
			return // fetching still works, so the partition exists
		}
		// Stop fetching the partition. If the topic was recreated, a fetch by name would continue in the new topic. If
		// the broker is unreachable, the absence of fetch errors does not show that the partition exists.
		part.revoke()
	}
	minDuration := r.f.cfg.GoneAfter
	idChanged := errors.Is(err, kerr.InconsistentTopicID)
	if idChanged {
		minDuration = r.f.cfg.RecreatedAfter
	}
	if part.routing.goneSince.IsZero() || part.routing.idChanged != idChanged {
		part.routing.goneSince = now
		part.routing.goneTimes = 0
		part.routing.idChanged = idChanged
		part.failures.Store(0) // reset the backoff so that the next lookup is soon
	}
	part.routing.goneTimes++
	if part.routing.goneTimes < 2 || now.Sub(part.routing.goneSince) < minDuration {
		r.retryLookup(part, err, now)
		return
	}
	if part.failUnowned(&route.PartitionError{Class: route.SourceChanged, Code: errName(err), Err: err, LogOffsets: noLogOffsets}) {
		r.stopWaiting(part)
	}
}

// fetcherAt returns the fetcher with the given index for a broker. It starts a new fetcher if there is none yet.
func (r *router) fetcherAt(ctx context.Context, broker int32, index int) *fetcher {
	key := fetcherKey{broker, index}
	p := r.fetchers[key]
	if p == nil {
		p = newFetcher(r.f, broker)
		r.fetchers[key] = p
		p.start(ctx)
	}
	return p
}

func errName(err error) string {
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Message
	}
	return "UNKNOWN"
}
