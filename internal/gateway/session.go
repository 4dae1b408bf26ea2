package gateway

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/gateway/decodedsize"
	"github.com/causeway-mirror/causeway/internal/gateway/handoff"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/purgatory"
)

var (
	errSwitched = errors.New("the clients have moved to the other cluster")
	errHeld     = errors.New("the request cannot wait any longer for the cutover")
)

const (
	// emptyFetchDelay is the delay of the empty Fetch responses during a hold.
	emptyFetchDelay = 100 * time.Millisecond
	// rebalanceDelay is the minimum time between the last Fetch request and the rebalance of a classic group. A
	// cooperative Java consumer with automatic commits commits when it rejoins, and would repeat the records that it gets
	// after that.
	rebalanceDelay = 500 * time.Millisecond
)

// session forwards the requests of one client connection of a gateway that follows a route.
type session struct {
	*pipe

	follower   *follower
	generation *generation
	mapping    *mapping
	usage      observer
	commits    commitLimiter
	static     staticMember

	firstBatches firstBatches
	checking     bool // the latest Produce request has batches that firstBatches checks

	mu           sync.Mutex // guards the fields below
	verified     bool       // see verify; only the goroutine of the requests changes it
	leaves       bool       // a held member must still leave its group after a switch
	inFlight     []*ticket
	groups       handoff.Groups
	transactions handoff.Transactions
}

// serve proxies a client connection to the active cluster.
func (f *follower) serve(ctx context.Context, connection *pipe) error {
	if !f.wait(ctx, func() bool { return f.current.Load() != nil }) {
		return errors.New("the active cluster is not known yet")
	}
	gen := f.current.Load()
	s := &session{
		pipe:         connection,
		follower:     f,
		generation:   gen,
		mapping:      gen.mapping,
		commits:      commitLimiter{mapping: gen.mapping},
		static:       staticMember{mapping: gen.mapping},
		firstBatches: firstBatches{},
		groups:       handoff.Groups{},
		transactions: handoff.Transactions{},
	}
	host, _, _ := net.SplitHostPort(connection.origin.raw.RemoteAddr().String())
	s.usage.Connection = gen.ledger.Open(host)
	gen.mu.Lock()
	gen.sessions[s] = true
	gen.mu.Unlock()
	defer s.close()
	return connection.run(ctx, gen.upstream, s.forward)
}

// wait holds the caller in the purgatory until ready returns true. It returns false after a timeout and at shutdown.
// The timeout removes the connections that clients have given up, which the gateway does not notice while it holds
// their requests.
func (f *follower) wait(ctx context.Context, ready func() bool) bool {
	return ready() || f.held.Wait(ctx, f.cfg.HoldTimeout, ready, struct{}{}) == purgatory.Completed
}

// close removes the session from its generation. The goroutines of the connection have ended.
func (s *session) close() {
	g := s.generation
	for _, t := range s.inFlight {
		if mayWrite(t.key) {
			g.noteUnknownWrite(t)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.sessions, s)
	s.usage.Close(s.membersLocked(time.Now()))
}

// await waits for a policy that satisfies a condition. It returns errSwitched if the generation has ended.
func (s *session) await(ctx context.Context, condition func(*policy) bool) error {
	current := &s.generation.policy
	if !s.follower.wait(ctx, func() bool {
		p := current.Load()
		return p.ended || condition(p)
	}) {
		return errHeld
	}
	if current.Load().ended {
		return errSwitched
	}
	return nil
}

// admit waits until the policy allows a request, and registers the request as in flight. The check and the registration are
// atomic, so a hold either stops the request or waits for it.
func (s *session) admit(ctx context.Context, t *ticket) error {
	for {
		s.mu.Lock()
		p := s.generation.policy.Load()
		admitted := s.admitLocked(t, p)
		s.mu.Unlock()
		if admitted {
			return nil
		}
		if err := s.await(ctx, func(next *policy) bool { return next != p }); err != nil {
			return err
		}
	}
}

func (s *session) admitLocked(t *ticket, p *policy) bool {
	if t.transaction != nil && p.Phase == clientswitch.HoldTransactions && !s.transactions.MayContinue(t.transaction, p.Finishing) {
		return false
	}
	if p.ended || p.holds(t.key) {
		return false
	}
	t.revision = p.directive.Revision
	s.inFlight = append(s.inFlight, t)
	return true
}

// complete ends an admitted request.
func (s *session) complete(t *ticket) {
	s.mu.Lock()
	s.inFlight = slices.DeleteFunc(s.inFlight, func(other *ticket) bool { return other == t })
	if cap(s.inFlight) > 4*len(s.inFlight)+64 { // the array of a long queue is not reserved any more
		s.inFlight = append([]*ticket(nil), s.inFlight...)
	}
	s.mu.Unlock()
}

// forward is the forwarder of the connection.
func (s *session) forward(ctx context.Context, pending pendingRequest, head []byte, left int) error {
	admission := &ticket{key: kmsg.Key(pending.key), received: time.Now()}
	s.mu.Lock()
	queued := mayWrite(admission.key) && slices.ContainsFunc(s.inFlight, (*ticket).mayLinger)
	s.mu.Unlock()
	if queued && !s.window.AwaitEmpty() {
		return net.ErrClosed
	}
	// Most held requests wait here, before their bodies are read, and need no memory.
	if err := s.await(ctx, func(p *policy) bool { return !p.holds(admission.key) }); err != nil {
		return err
	}
	if !s.verified && !handshake(admission.key) {
		if err := s.verify(ctx); err != nil {
			return err
		}
	}
	if pending.tooNew {
		read, err := s.usage.tooNewAPIVersions(s.client, head, left)
		if err != nil {
			return err
		}
		return s.forwardUnchanged(ctx, pending, head, left-read)
	}
	pending.done = func() { s.complete(admission) }
	if decoded(admission.key) {
		return s.forwardDecoded(ctx, pending, admission, head, left)
	}
	return s.forwardStreamed(ctx, pending, admission, head, left)
}

// verify sends a Metadata request before the client's first request. The response proves that the client has
// authenticated, so that no other party can use the memory budget or block a switch. It also identifies the cluster,
// and lists the brokers, whose addresses the client may have learned through another gateway.
func (s *session) verify(ctx context.Context) error {
	resp, err := ask[*kmsg.MetadataResponse](ctx, s.pipe, listBrokers())
	if err != nil {
		return err
	}
	if err = s.follower.identify(s.generation, resp); err != nil {
		return err
	}
	s.origin.raw.SetUser(s.usage.User())

	s.mu.Lock()
	defer s.mu.Unlock()
	s.verified = true
	return ctx.Err() // the connection is closed if it leads to the wrong broker
}

// decoded reports whether the gateway must see or convert the fields of an API other than Produce.
func decoded(key kmsg.Key) bool {
	switch key {
	case kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.OffsetForLeaderEpoch, kmsg.DescribeTopicPartitions, kmsg.DeleteTopics,
		kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup,
		kmsg.ConsumerGroupHeartbeat, kmsg.ConsumerGroupDescribe, kmsg.StreamsGroupHeartbeat,
		kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn,
		kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.ShareFetch, kmsg.ShareAcknowledge,
		kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets:
		return true
	default:
		return false
	}
}

// forwardStreamed admits a request just before its last bytes are sent, so a slow client does not delay a hold.
// A broker processes only complete requests, and discards an incomplete one when the connection closes.
func (s *session) forwardStreamed(
	ctx context.Context, pending pendingRequest, admission *ticket, head []byte, left int,
) error {
	if admission.key == kmsg.Produce && s.checking && !s.window.AwaitEmpty() {
		return net.ErrClosed
	}
	stream := &fields{Stream: s.client.Stream(s.frames, head, left)}
	defer stream.Release()
	s.usage.Request(clientswitch.Request{Key: pending.key, Version: pending.version}, stream.Take(clientIDLength(head)), s.verified)
	var produce *produceRequest
	switch {
	case admission.key == kmsg.Produce:
		req := readProduce(stream, pending.version)
		reserve := func(bytes int) error { return s.memory.retain(ctx, bytes) }
		stream.Fail(reserve(decodedsize.Allocation(len(req.transaction.TransactionalID))))
		s.convertProduce(stream, pending.version, req, reserve)
		produce = req
		s.checking = req.checked != nil
		if s.checking {
			pending.growth = len(req.checked) * divertedMessageBytes
			pending.reserveState = s.reserveFirstBatches
		}
		pending.noResponse = req.acks == 0
		if req.transaction.TransactionalID != "" {
			admission.transaction = &req.transaction
		}
		if s.mapping.switched || req.unrecorded {
			pending.convert = func(resp kmsg.Response) { s.convertProduced(req, resp.(*kmsg.ProduceResponse)) } //nolint:errcheck,forcetypeassert // see t.key
		}
	case handshake(admission.key):
		s.usage.handshake(stream, &pending)
	}
	stream.Skip(stream.Remaining())
	if stream.Err() != nil {
		return pending.malformed(stream.Err())
	}
	if err := s.admit(ctx, admission); err != nil {
		return err
	}
	if err := s.expect(pending, len(head)+left); err != nil {
		return err
	}
	err := stream.Finish()
	if pending.noResponse {
		s.generation.noteUnknownWrite(admission)
		s.complete(admission)
	}
	if pending.noResponse && err == nil {
		return s.usage.producedWithoutAcks(ctx, s.pipe, produce)
	}
	return err
}

// readRequest buffers a request within the memory limit.
func (s *session) readRequest(ctx context.Context, head []byte, left int) ([]byte, error) {
	size := decodedsize.Allocation(len(head) + left)
	if err := s.memory.reserve(ctx, requestFrames, size); err != nil {
		return nil, err
	}
	if size > progressBytes { // a slow client could otherwise keep the memory for a long time without stalling
		defer time.AfterFunc(s.gateway.cfg.FrameTimeout, s.abort).Stop()
	}
	return s.memory.readFrame(requestFrames, s.client, head, left)
}

// reserveHandoff reserves the memory for the members and the transactions that a request or a response has added.
func (s *session) reserveHandoff(ctx context.Context) error {
	s.mu.Lock()
	size := s.groups.Bytes() + s.transactions.Bytes()
	s.mu.Unlock()
	return s.memory.growState(ctx, handoffState, size)
}

func (s *session) forwardDecoded(
	ctx context.Context, pending pendingRequest, admission *ticket, head []byte, left int,
) error {
	frame, err := s.readRequest(ctx, head, left)
	if err != nil {
		return err
	}
	var reserved int
	req, header, err := pending.decodeRequest(frame, func(bytes int) error {
		reserved = bytes
		return s.memory.retain(ctx, bytes)
	})
	if err != nil {
		return err
	}
	if group, lowered := s.commits.limit(req, s.usage.Software(), admission.received); lowered > 0 {
		s.follower.metrics.loweredOffsets.Add(float64(lowered))
		s.log.Warn("offset commit refers to the old cluster's log; lowered it to the cutover offset",
			"group", usage.Clip(group), "partitions", lowered)
	}
	convertResponse := s.mapping.request(req)
	admission.transaction = handoff.TransactionOf(req)
	s.usage.Request(clientswitch.Request{Key: pending.key, Version: pending.version}, header[requestHead:][:clientIDLength(head)], true)

	own, err := s.admitDecoded(ctx, req, admission)
	if err != nil {
		return err
	}
	if err = s.reserveHandoff(ctx); err != nil {
		return err
	}
	if own != nil {
		return s.respond(pending, own)
	}

	kept, keptBytes := withoutPayload(req)
	if keptBytes >= 0 {
		s.memory.releaseEarly(max(0, reserved-keptBytes))
	}
	if fetch, ok := req.(*kmsg.FetchRequest); ok {
		pending.patch = s.usage.fetch(fetch, s.mapping)
	} else {
		pending.reserveState = s.reserveHandoff
		pending.convert = func(resp kmsg.Response) {
			s.observe(kept, resp)
			convertResponse(resp)
		}
	}
	shareFetch, isShareFetch := req.(*kmsg.ShareFetchRequest)
	if isShareFetch {
		shareFetch.MaxBytes = min(shareFetch.MaxBytes, s.gateway.memory.maxShareFetchBytes())
	}
	if s.mapping.switched || isShareFetch {
		frame = encode(header, req, len(frame))
	}
	return s.send(pending, frame)
}

// admitDecoded is like admit, but it also hands off the groups. If it returns a response, the request is not admitted.
func (s *session) admitDecoded(ctx context.Context, req kmsg.Request, admission *ticket) (kmsg.Response, error) {
	if p := s.generation.policy.Load(); p.Plan != "" {
		switch req := req.(type) {
		case *kmsg.FetchRequest:
			// The consumer must get no further records, so that its last commit covers all records that it has received.
			// A broker sends this response when a quota is exceeded. Holding the request would also hold the group requests
			// that sarama sends over the same connection.
			backoff.Sleep(ctx, emptyFetchDelay)
			return &kmsg.FetchResponse{Version: req.Version, ThrottleMillis: 1, SessionID: req.SessionID}, nil
		case *kmsg.HeartbeatRequest:
			backoff.Sleep(ctx, rebalanceDelay-time.Since(p.since))
		}
	}
	for {
		s.mu.Lock()
		current := s.generation.policy.Load()
		decision := s.groups.Decide(req, current.Plan)
		s.leaves = decision.Leave != nil
		admitted := decision == handoff.Decision{} && s.admitLocked(admission, current)
		s.mu.Unlock()
		switch {
		case admitted || decision.Response != nil:
			return decision.Response, nil
		case decision.Authorize != nil:
			resp, err := ask[*kmsg.HeartbeatResponse](ctx, s.pipe, decision.Authorize)
			if err != nil {
				return nil, err
			}
			s.mu.Lock()
			allowed := s.groups.Authorized(decision.Authorize, resp)
			s.mu.Unlock()
			if !allowed { // the broker rejects the request too
				return nil, s.admit(ctx, admission)
			}
			continue
		case decision.Describe != nil:
			described, err := ask[*kmsg.ConsumerGroupDescribeResponse](ctx, s.pipe, decision.Describe)
			if err != nil {
				return nil, err
			}
			s.mu.Lock()
			s.groups.Described(described)
			s.mu.Unlock()
			return nil, s.admit(ctx, admission)
		}
		err := s.await(ctx, func(next *policy) bool { return next != current })
		if errors.Is(err, errSwitched) && decision.Leave != nil {
			// A coordinator rejects offset commits from outside a group that has members. The member therefore leaves its
			// group on the old cluster, so that a failback can sync the offsets there. The client can already reconnect.
			_ = s.origin.raw.Close()
			_, _ = ask[kmsg.Response](ctx, s.pipe, decision.Leave) // after an error, the member's session expires
		}
		if err != nil {
			return nil, err
		}
	}
}

// observe processes a broker's response before it is converted.
func (s *session) observe(req kmsg.Request, resp kmsg.Response) {
	if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
		s.generation.learn(metadata)
	}
	s.usage.Observe(req, resp)
	s.commits.observe(resp)
	s.static.observe(req, resp, time.Now())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.groups.Observe(req, resp, s.generation.policy.Load().Plan, time.Now())
	s.transactions.Observe(req, resp)
}
