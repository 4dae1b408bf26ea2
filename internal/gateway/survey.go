package gateway

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/gateway/usage"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/network"
)

// membersLocked lists the group members for a survey. A member does not expire while its broker fails to respond.
func (s *session) membersLocked(now time.Time) []clientswitch.Member {
	if len(s.inFlight) > 0 {
		now = s.inFlight[0].received
	}
	return s.groups.Members(s.usage.ClientID(), now)
}

// clients describes the open and the closed connections of the generation.
func (g *generation) clients() []usage.Entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	entries := g.ledger.Closed(g.topicNames)
	now := time.Now()
	for s := range g.sessions {
		s.mu.Lock()
		members := s.membersLocked(now)
		s.mu.Unlock()
		if entry, authenticated := s.usage.Describe(members, g.topicNames); authenticated {
			entries = append(entries, entry)
		}
	}
	return entries
}

// expiryInterval is the interval at which the gateway tests all brokers of the active cluster.
const expiryInterval = 15 * time.Second

// expireClients ages the closed connections, but only if their clients could have returned. A client of an unavailable broker
// or partition has no connection although it is running, and the decision to fail over can take hours.
func (f *follower) expireClients(ctx context.Context, elapsed time.Duration) {
	g := f.current.Load()
	if g == nil {
		return
	}
	current := g.policy.Load()
	outage := g.sawOffline.Swap(false) || !f.side(current.directive.OnTarget).allBrokersRespond(ctx, f.gateway)
	g.outage.Store(outage)
	if !outage && current.Plan == "" {
		g.ledger.Age(elapsed)
	}
}

// runSurveys makes a survey at each interval, and whenever the leader asks for one.
func (f *follower) runSurveys(ctx context.Context) {
	var background sync.WaitGroup
	defer background.Wait()
	background.Go(func() {
		for backoff.Sleep(ctx, expiryInterval) {
			f.expireClients(ctx, expiryInterval)
		}
	})

	for previousID := ""; backoff.SleepOrWake(ctx, clientswitch.SurveyInterval, f.surveyWanted); {
		g := f.current.Load()
		if g == nil {
			continue
		}
		d := g.policy.Load().directive
		survey := &clientswitch.Survey{ID: d.SurveyID, Generation: d.Generation}
		var tests sync.WaitGroup
		tests.Go(func() { survey.Standby = f.side(!d.OnTarget).test(ctx, f.gateway, survey.ID != previousID) })
		survey.Active = f.side(d.OnTarget).testBriefly(ctx, f.gateway, &background)
		if resp := f.side(d.OnTarget).recentBrokers(connectionTestTimeout); resp != nil {
			rewriteAddresses(resp, g.dir.translate) // clients cannot refresh the addresses if all brokers have moved
		}
		tests.Wait()
		g.ledger.Fill(survey, g.clients())
		survey.Outage = g.outage.Load()
		survey.ObservedSeconds = time.Since(g.started).Seconds()
		previousID = survey.ID
		f.survey.Store(survey)
	}
}

// connectionTestTimeout limits a connection test.
const connectionTestTimeout = 2 * time.Second

// side is one of the two clusters of the route.
type side struct {
	cluster.Config

	// Only testBriefly uses these fields. running is nil unless the result of a test is outstanding.
	latest  clientswitch.Upstream
	running chan clientswitch.Upstream

	mu        sync.Mutex // guards the fields below
	clusterID string
	brokers   []kmsg.MetadataResponseBroker
	listed    time.Time
	listener  *clientswitch.Listener // nil until a test is complete; replaced, and never changed
}

// listBrokers returns a Metadata request without topics, in a version that all brokers since 0.11 support.
func listBrokers() *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{}}
}

// record stores a response to listBrokers, and returns the cluster ID.
func (s *side) record(resp *kmsg.MetadataResponse) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clusterID = *cmp.Or(resp.ClusterID, new(string))
	s.brokers = slices.Clone(resp.Brokers)
	s.listed = time.Now()
	return s.clusterID
}

// recentBrokers returns the recorded brokers, or nil if they are too old.
func (s *side) recentBrokers(maxAge time.Duration) *kmsg.MetadataResponse {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.listed) > maxAge {
		return nil
	}
	return &kmsg.MetadataResponse{Brokers: slices.Clone(s.brokers)}
}

// test connects to all bootstrap brokers at once, without credentials, until one has responded.
func (s *side) test(ctx context.Context, g *Gateway, thorough bool) (result clientswitch.Upstream) {
	ctx, cancel := context.WithTimeout(ctx, connectionTestTimeout)
	defer cancel()
	errs := make([]error, len(s.Bootstrap))
	var tests sync.WaitGroup
	for i, address := range s.Bootstrap {
		tests.Go(func() {
			if errs[i] = s.testBroker(ctx, g, address, thorough); errs[i] == nil {
				cancel()
			}
		})
	}
	tests.Wait()
	if !slices.Contains(errs, nil) {
		result.Error = errs[0].Error()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	result.ClusterID = s.clusterID
	result.Listener = s.listener
	return result
}

// testBriefly is like test, but if the previous test has failed, it soon returns that result, and the new test continues in
// the background. A failover would otherwise wait for the timeout of a source that is known to hang.
func (s *side) testBriefly(ctx context.Context, g *Gateway, background *sync.WaitGroup) clientswitch.Upstream {
	select {
	case s.latest = <-s.running:
		s.running = nil
	default:
	}
	if s.running == nil {
		result := make(chan clientswitch.Upstream, 1)
		s.running = result
		background.Go(func() { result <- s.test(ctx, g, false) })
	}

	var timeout <-chan time.Time
	if s.latest.Error != "" {
		timeout = time.After(connectionTestTimeout / 10)
	}
	select {
	case s.latest = <-s.running:
		s.running = nil
	case <-timeout:
	}
	return s.latest
}

// allBrokersRespond tests the brokers of the latest Metadata response, one after the other.
func (s *side) allBrokersRespond(ctx context.Context, g *Gateway) bool {
	s.mu.Lock()
	brokers := s.brokers
	s.mu.Unlock()
	return !slices.ContainsFunc(brokers, func(broker kmsg.MetadataResponseBroker) bool {
		ctx, cancel := context.WithTimeout(ctx, connectionTestTimeout)
		defer cancel()
		address := net.JoinHostPort(broker.Host, strconv.Itoa(int(broker.Port)))
		return s.testBroker(ctx, g, address, false) != nil || ctx.Err() != nil
	})
}

// connect returns a connection that is closed when ctx ends, and what its first response shows about the listener.
func (s *side) connect(ctx context.Context, g *Gateway, address string) (*network.Frames, *clientswitch.Listener, error) {
	conn, err := s.Dial(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	limits := g.brokerLimits()
	limits.Frame = 1 << 20
	broker := network.NewFrames(conn, limits)
	resp, err := roundTrip(broker, &kmsg.ApiVersionsRequest{})
	versions, ok := resp.(*kmsg.ApiVersionsResponse)
	if !ok {
		if ctx.Err() != nil { // the timeout has closed the connection
			err = ctx.Err()
		}
		return nil, nil, fmt.Errorf("broker %s did not respond to ApiVersions; check the address and the TLS settings: %w", address, err)
	}

	listener := &clientswitch.Listener{Versions: map[int16][2]int16{}, Certificate: s.TLS.HasClientCertificate()}
	seenByBroker := conn.LocalAddr()
	if s.Proxy != "" {
		seenByBroker = conn.RemoteAddr()
	}
	listener.GatewayHost, _, _ = net.SplitHostPort(seenByBroker.String())
	for _, api := range versions.ApiKeys {
		if _, allowed := g.allowed[api.ApiKey]; allowed {
			listener.Versions[api.ApiKey] = [2]int16{api.MinVersion, api.MaxVersion}
		}
	}
	return broker, listener, nil
}

// testBroker returns nil if a broker responds to ApiVersions, and updates what is known about the listener.
//
// A listener with SASL logs a failed authentication for a Metadata request, and for a handshake with an unknown mechanism.
// Both are therefore needed only once. After that, a thorough test sends a handshake with a known mechanism and disconnects.
func (s *side) testBroker(ctx context.Context, g *Gateway, address string, thorough bool) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	broker, found, err := s.connect(ctx, g, address)
	if err != nil {
		return err
	}
	s.mu.Lock()
	known := cmp.Or(s.listener, &clientswitch.Listener{})
	s.mu.Unlock()

	found.SASL = known.SASL
	found.Mechanisms = known.Mechanisms
	if found.SASL && thorough {
		testSASL(broker, found)
	}
	if !found.SASL {
		resp, _ := roundTrip(broker, listBrokers())
		if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
			s.record(metadata)
		} else if broker, _, _ = s.connect(ctx, g, address); broker != nil {
			testSASL(broker, found)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil && broker != nil {
		s.listener = found
	}
	return nil
}

// testSASL sets the fields SASL and Mechanisms.
func testSASL(broker *network.Frames, listener *clientswitch.Listener) {
	const maxMechanisms = 16
	req := &kmsg.SASLHandshakeRequest{
		Version:   min(1, listener.Versions[int16(kmsg.SASLHandshake)][1]),
		Mechanism: cmp.Or(cmp.Or(listener.Mechanisms...), "CAUSEWAY-TEST"),
	}
	decoded, _ := roundTrip(broker, req)
	resp, ok := decoded.(*kmsg.SASLHandshakeResponse)
	listener.SASL = !ok || resp.ErrorCode != kerr.IllegalSaslState.Code
	if ok && (!listener.SASL || len(resp.SupportedMechanisms) > 0) {
		listener.Mechanisms = nil
		for _, name := range resp.SupportedMechanisms[:min(maxMechanisms, len(resp.SupportedMechanisms))] {
			listener.Mechanisms = append(listener.Mechanisms, usage.Clip(name))
		}
	}
}

// roundTrip sends a request over a connection that has no client.
func roundTrip(broker *network.Frames, req kmsg.Request) (kmsg.Response, error) {
	a, frame := ownRequest(req, 0)
	if _, err := broker.Write(frame); err != nil {
		return nil, err
	}

	head := make([]byte, headSize)
	left, err := broker.Await(head, connectionTestTimeout)
	if err != nil {
		return nil, err
	}
	frame, err = broker.ReadFrame(head, left)
	if err != nil {
		return nil, err
	}
	resp, _, err := a.decode(frame)
	return resp, err
}
