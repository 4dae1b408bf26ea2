package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A broker in ZooKeeper mode reads a znode for each topic of a DescribeConfigs request, which takes milliseconds. If every
// component of every route sends its own requests, they occupy all request handlers while a large deployment starts. The
// requests then time out and are repeated, and the deployment never finishes starting.
const (
	// maxSharedRequests is the number of shared requests that a process sends to one cluster at a time.
	maxSharedRequests = 2
	// slowRequest is the time after which a request no longer counts towards that limit, so that a broker that does not
	// respond cannot stall all routes.
	slowRequest = 2 * time.Second
	// sharedTimeout limits a shared request, which continues after the context of its first caller has ended.
	sharedTimeout = 10 * time.Second
	// keepResults is how long the result of a request stays available.
	keepResults = 10 * time.Second
)

// sentRequests counts the shared requests of the process. Unlike a clock, it orders two events at the same instant.
var sentRequests atomic.Uint64 //nolint:gochecknoglobals // one Moment applies to all clusters

// Moment is a point in the order of the shared requests.
type Moment struct{ sent uint64 }

// Now returns the present Moment.
func Now() Moment { return Moment{sentRequests.Load()} }

type sinceKey struct{}

// ConfigsSince returns a context in which the descriptions of topic configs may come from any request that this process has
// sent to the cluster after a moment. Use it for background work, and for an operation that reads the same configs in
// several steps. Such requests wait in a queue of the whole process, so do not use it for a cutover, or for a check with
// a short timeout.
func ConfigsSince(ctx context.Context, moment Moment) context.Context {
	return context.WithValue(ctx, sinceKey{}, moment)
}

// SharedReads holds the DescribeConfigs requests for topics that the clients of one cluster share. It is safe for concurrent
// use.
type SharedReads struct {
	inFlight chan struct{} // a semaphore with maxSharedRequests places

	mu      sync.Mutex
	byTopic map[string]*sharedRequest // the latest request for each topic
}

// NewSharedReads returns a SharedReads without requests.
func NewSharedReads() *SharedReads {
	return &SharedReads{inFlight: make(chan struct{}, maxSharedRequests), byTopic: map[string]*sharedRequest{}}
}

type sharedRequest struct {
	sender *Client
	names  []string // nil means all configs
	topics []string
	number uint64 // the value of sentRequests; 0 until the request is sent. SharedReads.mu guards it.

	done   chan struct{} // closed when result is complete
	result descriptions
}

// serves reports whether the request will have the named configs, as they were after a moment.
func (r *sharedRequest) serves(names []string, since Moment) bool {
	lacks := func(name string) bool { return !slices.Contains(r.names, name) }
	hasNames := r.names == nil || names != nil && !slices.ContainsFunc(names, lacks)
	return hasNames && (r.number == 0 || r.number > since.sent)
}

// describeShared implements DescribeTopicSettings in a context from ConfigsSince.
func (c *Client) describeShared(ctx context.Context, since Moment, names, topics []string, into descriptions) {
	requests, added := c.shared.requestsFor(c, names, topics, since)
	if added != nil {
		detached := context.WithoutCancel(ctx)
		if !c.startCall(func() { c.sendShared(detached, added) }) {
			c.sendShared(detached, added) // fails at once, because the client is closed
		}
	}

	var failedElsewhere []string
	for _, topic := range topics {
		request := requests[topic]
		select {
		case <-request.done:
		case <-ctx.Done():
			into.failed[topic] = fmt.Errorf("describe topic configs on %s: %w", c.cfg.Label(), ctx.Err())
			continue
		}
		switch err := request.result.failed[topic]; {
		case err == nil:
			into.configs[topic] = request.result.configs[topic].only(names)
		case request.sender == c:
			into.failed[topic] = err
		default: // the error may concern only the other client, for example because its route has stopped
			failedElsewhere = append(failedElsewhere, topic)
		}
	}
	if len(failedElsewhere) > 0 {
		c.describeShared(ctx, since, names, failedElsewhere, into)
	}
}

// requestsFor returns the request for each topic. The caller must send added, unless it is nil.
func (s *SharedReads) requestsFor(
	sender *Client, names, topics []string, since Moment,
) (requests map[string]*sharedRequest, added *sharedRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	requests = make(map[string]*sharedRequest, len(topics))
	for _, topic := range topics {
		if latest := s.byTopic[topic]; latest == nil || !latest.serves(names, since) {
			if added == nil {
				added = &sharedRequest{sender: sender, names: names, done: make(chan struct{})}
			}
			added.topics = append(added.topics, topic)
			s.byTopic[topic] = added
		}
		requests[topic] = s.byTopic[topic]
	}
	return requests, added
}

func (c *Client) sendShared(ctx context.Context, request *sharedRequest) {
	release := c.shared.acquire(c.closing)
	defer release()
	c.shared.mu.Lock()
	request.number = sentRequests.Add(1)
	c.shared.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, sharedTimeout)
	defer cancel()
	request.result = newDescriptions()
	c.describeTopicSettings(ctx, request.names, request.topics, request.result)

	c.shared.forget(request, slices.Collect(maps.Keys(request.result.failed))) // the next caller tries again
	close(request.done)
	time.AfterFunc(keepResults, func() { c.shared.forget(request, request.topics) })
}

// acquire waits until a request may be sent, or until its client is closed.
func (s *SharedReads) acquire(closing <-chan struct{}) func() {
	select {
	case s.inFlight <- struct{}{}:
	case <-closing:
		return func() {}
	}
	release := sync.OnceFunc(func() { <-s.inFlight })
	slow := time.AfterFunc(slowRequest, release)
	return func() {
		slow.Stop()
		release()
	}
}

// forget keeps later callers from using a request for some topics. With a nil request, it applies to any request.
func (s *SharedReads) forget(request *sharedRequest, topics []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, topic := range topics {
		if request == nil || s.byTopic[topic] == request {
			delete(s.byTopic, topic)
		}
	}
}

// only returns a copy that has the named configs, or all configs if names is nil.
func (s TopicSettings) only(names []string) TopicSettings {
	if names == nil {
		return TopicSettings{maps.Clone(s.Effective), maps.Clone(s.Overrides), s.HiddenOverride}
	}

	// A clone from which the other configs are deleted would keep its size, and callers store one for each topic.
	named := TopicSettings{Effective: map[string]string{}, Overrides: map[string]string{}}
	for _, name := range names {
		if value, exists := s.Effective[name]; exists {
			named.Effective[name] = value
		}
		if value, exists := s.Overrides[name]; exists {
			named.Overrides[name] = value
		}
		if name == s.HiddenOverride {
			named.HiddenOverride = name
		}
	}
	return named
}
