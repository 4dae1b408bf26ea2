package gateway

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/network"
)

// maxTracked limits each map whose keys a client chooses. It is above the number of partitions of a broker.
const maxTracked = 100_000

// clip limits the length of a name that a client has chosen. A valid topic name is not changed.
func clip(name string) string {
	const limit = 255
	if len(name) > limit {
		return strings.Clone(name[:limit])
	}
	return name
}

type set[T comparable] map[T]struct{}

func (s *set[T]) add(item T) {
	if *s == nil {
		*s = set[T]{}
	}
	if len(*s) < maxTracked {
		(*s)[item] = struct{}{}
	}
}

func (s *set[T]) addAll(other set[T]) {
	for item := range other {
		s.add(item)
	}
}

type clientKey struct{ clientID, host string }

// usage is what one connection has done, or all connections of a client.
type usage struct {
	clientKey

	software                  string
	sasl, noAcks              bool
	produces, consumes        set[topicRef]
	producerIDs               set[int64]
	transactionalIDs, commits set[string]
	closed                    time.Time

	connections int                   // set only for a client
	members     []clientswitch.Member // set only for a client and for a closed connection
}

func (u *usage) identify(clientID, software string, key kmsg.Key) {
	u.clientID = clip(clientID)
	u.software = cmp.Or(clip(software), u.software)
	u.sasl = u.sasl || key == kmsg.SASLHandshake
}

// observe records a request that has been converted for the broker.
func (u *usage) observe(req kmsg.Request) {
	switch req := req.(type) {
	case *kmsg.FetchRequest:
		for _, t := range req.Topics {
			u.consumes.add(topicRef{clip(t.Topic), t.TopicID})
		}
	case *kmsg.ShareFetchRequest:
		for _, t := range req.Topics {
			u.consumes.add(topicRef{id: t.TopicID})
		}
	case *kmsg.OffsetCommitRequest:
		u.commits.add(clip(req.Group))
	case *kmsg.TxnOffsetCommitRequest:
		u.commits.add(clip(req.Group))
	case *kmsg.InitProducerIDRequest:
		if req.TransactionalID != nil {
			u.transactionalIDs.add(clip(*req.TransactionalID))
		}
	}
}

// mergeInto adds the usage to that of its client, and returns the latter.
func (u *usage) mergeInto(clients map[clientKey]*usage) *usage {
	c := cmp.Or(clients[u.clientKey], &usage{clientKey: u.clientKey})
	clients[u.clientKey] = c
	c.software = cmp.Or(c.software, u.software)
	c.sasl = c.sasl || u.sasl
	c.noAcks = c.noAcks || u.noAcks
	c.produces.addAll(u.produces)
	c.consumes.addAll(u.consumes)
	c.producerIDs.addAll(u.producerIDs)
	c.transactionalIDs.addAll(u.transactionalIDs)
	c.commits.addAll(u.commits)
	c.members = append(c.members, u.members...)
	return c
}

// membersLocked lists the group members for a survey. A member does not expire while its broker fails to respond.
func (s *session) membersLocked(now time.Time) []clientswitch.Member {
	if len(s.inFlight) > 0 {
		now = s.inFlight[0].received
	}
	return s.groups.Members(s.usage.clientID, now)
}

// clients lists the clients of the generation, sorted.
func (g *generation) clients() []clientswitch.Client {
	g.mu.Lock()
	defer g.mu.Unlock()
	merged := map[clientKey]*usage{}
	now := time.Now()
	for s := range g.sessions {
		s.mu.Lock()
		if s.verified {
			c := s.usage.mergeInto(merged)
			c.connections++
			c.members = append(c.members, s.membersLocked(now)...)
		}
		s.mu.Unlock()
	}
	g.departed = slices.DeleteFunc(g.departed, func(u *usage) bool { return now.Sub(u.closed) > clientswitch.ClientMemory })
	for _, u := range g.departed {
		if c := merged[u.clientKey]; c != nil && c.connections > 0 {
			c.producerIDs.addAll(u.producerIDs)
		} else {
			u.mergeInto(merged)
		}
	}
	names := func(topics set[topicRef]) (all []string) {
		for t := range topics {
			all = append(all, cmp.Or(t.name, g.topicNames[t.id], t.id.String()))
		}
		slices.Sort(all)
		return slices.Compact(all)
	}
	all := make([]clientswitch.Client, 0, len(merged))
	for _, c := range merged {
		all = append(all, clientswitch.Client{
			ClientID:         c.clientID,
			Host:             c.host,
			Software:         c.software,
			Connections:      c.connections,
			SASL:             c.sasl,
			NoAcks:           c.noAcks,
			Produces:         names(c.produces),
			Consumes:         names(c.consumes),
			Members:          mergeMembers(c.members),
			ProducerIDs:      slices.Sorted(maps.Keys(c.producerIDs)),
			Commits:          slices.Sorted(maps.Keys(c.commits)),
			TransactionalIDs: slices.Sorted(maps.Keys(c.transactionalIDs)),
		})
	}
	slices.SortFunc(all, func(a, b clientswitch.Client) int {
		return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.Host, b.Host))
	})
	return all
}

// runSurveys makes a survey at each interval, and whenever the leader asks for one.
func (f *follower) runSurveys(ctx context.Context) {
	for previousID := ""; backoff.SleepOrWake(ctx, clientswitch.SurveyInterval, f.surveyWanted); {
		g := f.current.Load()
		if g == nil {
			continue
		}
		d := g.policy.Load().directive
		survey := &clientswitch.Survey{ID: d.SurveyID, Generation: d.Generation}
		var tests sync.WaitGroup
		tests.Go(func() { survey.Standby = f.side(!d.OnTarget).test(ctx, f.gateway, survey.ID != previousID) })
		survey.Active = f.side(d.OnTarget).test(ctx, f.gateway, survey.ID != previousID)
		if resp := f.side(d.OnTarget).recentBrokers(connectionTestTimeout); resp != nil {
			rewriteAddresses(resp, g.dir.translate) // clients cannot refresh the addresses if all brokers have moved
		}
		tests.Wait()
		survey.Clients = g.clients()
		survey.ObservedSeconds = time.Since(g.started).Seconds()
		previousID = survey.ID
		f.survey.Store(survey)
		backoff.Wake(f.surveyed)
	}
}

// connectionTestTimeout limits a connection test.
const connectionTestTimeout = 2 * time.Second

// side is one of the two clusters of the route.
type side struct {
	cluster.Config

	mu        sync.Mutex // guards the fields below
	clusterID string
	brokers   []kmsg.MetadataResponseBroker
	listed    time.Time
	// needsSASL is true if the brokers have rejected a Metadata request. They log each such request as a failed
	// authentication.
	needsSASL bool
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
	s.mu.Lock()
	withMetadata := thorough || !s.needsSASL
	s.mu.Unlock()
	errs := make([]error, len(s.Bootstrap))
	var tests sync.WaitGroup
	for i, address := range s.Bootstrap {
		tests.Go(func() {
			if errs[i] = s.testBroker(ctx, g, address, withMetadata); errs[i] == nil {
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
	return result
}

func (s *side) testBroker(ctx context.Context, g *Gateway, address string, withMetadata bool) error {
	conn, err := s.Dial(ctx, address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	limits := g.brokerLimits()
	limits.Frame = 1 << 20
	broker := network.NewFrames(conn, limits)
	if _, err = roundTrip(broker, &kmsg.ApiVersionsRequest{}); err != nil {
		if ctx.Err() != nil { // the timeout has closed the connection
			err = ctx.Err()
		}
		return fmt.Errorf("broker %s did not respond to ApiVersions; check the address and the TLS settings: %w", address, err)
	}
	if !withMetadata {
		return nil
	}
	resp, err := roundTrip(broker, listBrokers())
	if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
		s.record(metadata)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil {
		s.needsSASL = err != nil
	}
	return nil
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
