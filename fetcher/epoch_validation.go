package fetcher

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

// validation records that a partition's fetch position was checked for log divergence. It holds the leader and the
// leader epoch at the time of the check. The check stays valid until the leader or the leader epoch changes, or the
// lane is rewound or reset.
type validation struct {
	known         bool
	generation    uint32
	leader, epoch int32
}

// epochCheck is a pending OffsetForLeaderEpoch check for one partition.
type epochCheck struct {
	m          *member // not fetched until the check has finished
	at         route.Position
	validation validation // stored in the member if the check passes
}

// deferForValidation stops fetching the partition and returns true if its position must first be checked for log
// divergence. Brokers before 2.7 do not check the last fetched epoch in a Fetch request, so the fetcher has to send
// OffsetForLeaderEpoch after each leader change (KIP-320).
func (l *loop) deferForValidation(m *member, w fetchDemand, at *placement) bool {
	need := validation{known: true, generation: w.generation, leader: at.leader, epoch: at.epoch}
	if l.session.reportsDivergence || w.at.LeaderEpoch < 0 || m.isValidated(need) || !m.park(l) {
		return false
	}
	l.epochChecks = append(l.epochChecks, epochCheck{m, w.at, need})
	return true
}

// startValidation sends the pending OffsetForLeaderEpoch checks in the background, with one request per leader.
func (l *loop) startValidation(ctx context.Context) {
	if len(l.epochChecks) == 0 {
		return
	}
	byLeader := make(map[int32][]epochCheck)
	for _, d := range l.epochChecks {
		byLeader[d.validation.leader] = append(byLeader[d.validation.leader], d)
	}
	clear(l.epochChecks)
	l.epochChecks = l.epochChecks[:0]
	for leader, checks := range byLeader {
		l.f.wg.Go(func() { l.f.validate(ctx, leader, checks) })
	}
}

// validate looks up where each partition's last fetched epoch ends in the leader's log. If the epoch ends before the
// position, the log has diverged and the lane gets an error. For all other partitions, the router resumes fetching, or
// retries the check if it failed.
func (f *Fetchers) validate(ctx context.Context, leader int32, checks []epochCheck) {
	ctx, cancel := context.WithTimeout(ctx, f.cfg.RequestTimeout)
	defer cancel()
	queries := make([]wire.EpochQuery, 0, len(checks))
	for _, d := range checks {
		queries = append(queries, wire.EpochQuery{
			Partition:          d.m.p,
			CurrentLeaderEpoch: d.validation.epoch,
			LeaderEpoch:        d.at.LeaderEpoch,
		})
	}

	ends, err := f.deps.Client.OffsetsForLeaderEpoch(ctx, leader, queries)
	for _, check := range checks {
		end, ok := ends[check.m.p]
		checkErr := end.Err
		if err != nil { // the whole request has failed
			checkErr = err
		}
		switch {
		case cannotValidate(checkErr):
			check.m.setValidated(check.validation)
		case checkErr != nil || !ok:
			check.m.recordFailure(errName(checkErr))
		case end.End >= 0 && end.End < check.at.Offset:
			e := &DivergedError{end.LeaderEpoch, end.End}
			failure := &route.PartitionError{
				Class:      route.SourceChanged,
				Code:       codeDiverged,
				Err:        e,
				LogOffsets: noLogOffsets,
			}
			if check.m.fail(nil, check.validation.generation, failure) != outdated {
				continue
			}
		default: // no divergence, or the leader does not know the epoch and cannot check
			check.m.setValidated(check.validation)
		}
		f.router.post(routerMessage{kind: routeRetry, m: check.m})
	}
}

// cannotValidate reports whether err means that OffsetForLeaderEpoch will never succeed. Brokers before 2.0 do not
// support the required version, and brokers before 2.3 require an ACL that only brokers normally have.
func cannotValidate(err error) bool {
	return errors.Is(err, wire.ErrUnsupported) || errors.Is(err, kerr.ClusterAuthorizationFailed) ||
		errors.Is(err, kerr.TopicAuthorizationFailed)
}

func (m *member) isValidated(p validation) bool {
	m.call.Lock()
	defer m.call.Unlock()
	return m.validation == p
}

func (m *member) setValidated(p validation) {
	m.call.Lock()
	defer m.call.Unlock()
	m.validation = p
}
