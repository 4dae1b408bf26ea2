package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

const hostileClientID = "\x1b[2Jhostile"

func frameOf(req kmsg.Request) []byte {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(hostileClientID)).AppendRequest(nil, req, 0)
}

// roundTrip sends a request of a version that is not flexible.
func roundTrip[Response kmsg.Response](conn net.Conn, req kmsg.Request) (Response, error) {
	resp, _ := req.ResponseKind().(Response)
	if _, err := conn.Write(frameOf(req)); err != nil {
		return resp, err
	}
	var header struct{ Size, CorrelationID int32 }
	if err := binary.Read(conn, binary.BigEndian, &header); err != nil {
		return resp, err
	}
	body := make([]byte, header.Size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return resp, err
	}
	return resp, resp.ReadFrom(body)
}

// kafkaCaller sends hostile requests to a gateway. Each cluster has one broker, so the bootstrap port serves all requests.
type kafkaCaller struct {
	address string
	login   sasl.Mechanism
}

func newKafkaCaller(t *target) kafkaCaller {
	return kafkaCaller{address: t.gateways[0], login: scram.Auth{User: t.user, Pass: t.password}.AsSha256Mechanism()}
}

func (c kafkaCaller) logIn(ctx context.Context) (net.Conn, error) {
	conn, err := dial(ctx, c.address)
	if err != nil {
		return nil, err
	}
	if _, err = roundTrip[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: c.login.Name()}); err != nil {
		return nil, err
	}

	session, token, err := c.login.Authenticate(ctx, c.address)
	for done := false; err == nil && !done; {
		var resp *kmsg.SASLAuthenticateResponse
		resp, err = roundTrip[*kmsg.SASLAuthenticateResponse](conn, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: token})
		if err == nil {
			done, token, err = session.Challenge(resp.SASLAuthBytes)
		}
	}
	return conn, err
}

// send returns an attempt that logs in and sends some frames. It keeps the connection for some time, and reads nothing.
func (c kafkaCaller) send(keep time.Duration, frames ...[]byte) attempt {
	input := slices.Concat(frames...)
	return func(ctx context.Context, reached func()) {
		conn, err := c.logIn(ctx)
		if err != nil {
			return
		}
		reached()
		_, _ = conn.Write(input) // the gateway may close the connection at any byte
		backoff.Sleep(ctx, keep)
	}
}

// expandingFetch returns a Fetch request whose topics have 5 bytes each, and need about 400 bytes when they are decoded.
func expandingFetch(topics int) []byte {
	var topic kmsg.FetchRequestTopic
	topic.UnknownTags.Set(0, nil)
	req := kmsg.NewPtrFetchRequest()
	req.Version = 12
	req.Topics = slices.Repeat([]kmsg.FetchRequestTopic{topic}, topics)
	return frameOf(req)
}

// endlessFetch returns a Fetch request to which a broker does not respond if the user may read the topics.
func endlessFetch(topics ...string) []byte {
	req := &kmsg.FetchRequest{Version: 4, ReplicaID: -1, MaxWaitMillis: 600_000, MinBytes: math.MaxInt32, MaxBytes: math.MaxInt32}
	for _, name := range topics {
		partition := kmsg.FetchRequestTopicPartition{PartitionMaxBytes: 1 << 20}
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: name, Partitions: []kmsg.FetchRequestTopicPartition{partition}})
	}
	return frameOf(req)
}

func joinRequest(group, topic string) *kmsg.JoinGroupRequest {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	return &kmsg.JoinGroupRequest{
		Version:                3,
		Group:                  group,
		SessionTimeoutMillis:   10_000,
		RebalanceTimeoutMillis: 600_000,
		ProtocolType:           "consumer",
		Protocols:              []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription.AppendTo(nil)}},
	}
}

// attackWithoutACLs tries to exhaust the memory and the connections of the gateways, and to keep writes in flight.
func attackWithoutACLs(t *target, a *attack) {
	stranger := newKafkaCaller(t)
	for i, address := range t.gateways {
		a.repeat(fmt.Sprint("connections without a login ", i), 800, stall(address, nil, "\x00\x70\x00\x00\x00"))
	}

	large := expandingFetch(800_000)
	a.repeat("large requests", 2, stranger.send(time.Second, large))
	a.repeat("expanding requests", 8, stranger.send(time.Second, expandingFetch(10_000)))
	a.repeat("unfinished requests", 50, stranger.send(10*time.Second, large[:100]))

	names := make([]string, 2000)
	metadata := &kmsg.MetadataRequest{Version: 4}
	for i := range names {
		names[i] = rand.Text() + strings.Repeat("x", 200)
		metadata.Topics = append(metadata.Topics, kmsg.MetadataRequestTopic{Topic: &names[i]})
	}
	commit := frameOf(&kmsg.OffsetCommitRequest{Version: 5, Group: "franz-cooperative"})
	a.repeat("unread responses", 4, stranger.send(time.Minute, bytes.Repeat(slices.Concat(frameOf(metadata), commit), 30)))
	a.repeat("unknown topics and groups", 4,
		stranger.send(5*time.Second, endlessFetch(names...), frameOf(joinRequest(rand.Text(), t.topic))))
	a.repeat("abandoned writes", 1, stranger.send(0, frameOf(&kmsg.EndTxnRequest{TransactionalID: "franz-transactional"})))
	a.repeat("writes without acks", 2, stranger.send(200*time.Millisecond, frameOf(&kmsg.ProduceRequest{Version: 7})))
}

// openTransaction leaves a transaction open before the records of a well-behaved producer.
func openTransaction(ctx context.Context, t *target) error {
	tenant := newKafkaCaller(t)
	producer, err := kgo.NewClient(kgo.SeedBrokers(tenant.address), kgo.SASL(tenant.login),
		kgo.TransactionalID(t.user), kgo.TransactionTimeout(10*time.Minute))
	if err != nil {
		return err
	}
	defer producer.Close()
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	return producer.ProduceSync(ctx, &kgo.Record{Topic: t.topic}).FirstErr()
}

// attackWithACLs keeps writes in flight, and never releases its partitions.
func attackWithACLs(t *target, a *attack) {
	tenant := newKafkaCaller(t)
	commit := frameOf(&kmsg.OffsetCommitRequest{Version: 5, Group: t.user + "-stable"})
	a.repeat("writes after an endless Fetch", 50, tenant.send(3*time.Second, endlessFetch(t.topic), commit))
	a.repeat("member that ignores rebalances", 1, tenant.stayInGroup(t.user+"-stable", t.topic))
	a.repeat("member that blocks a rebalance", 1, tenant.stayInGroup(t.user+"-rebalancing", t.topic))
	a.awaitEffect()
	a.repeat("member that waits for it", 1, tenant.send(time.Minute, frameOf(joinRequest(t.user+"-rebalancing", t.topic))))
}

// attackWithGroups creates groups that the mirror must sync, and groups with the longest names that Kafka allows.
func attackWithGroups(t *target, a *attack) {
	tenant := newKafkaCaller(t)
	a.repeat("many groups", 1, tenant.createGroups(t.user+"-", 5000, t.topic))
	a.repeat("long group names", 1, tenant.createGroups(t.user+strings.Repeat("x", 30_000), 100, t.topic))
}

// createGroups returns an attempt that commits an offset for each of a number of groups.
func (c kafkaCaller) createGroups(prefix string, count int, topic string) attempt {
	offsets := []kmsg.OffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}
	return func(ctx context.Context, reached func()) {
		conn, err := c.logIn(ctx)
		if err != nil {
			return
		}
		for i := range count {
			req := &kmsg.OffsetCommitRequest{Version: 5, Group: fmt.Sprint(prefix, i), Generation: -1, Topics: offsets}
			resp, err := roundTrip[*kmsg.OffsetCommitResponse](conn, req)
			if err != nil || resp.Topics[0].Partitions[0].ErrorCode != 0 {
				return
			}
		}
		reached()
		<-ctx.Done()
	}
}

// stayInGroup returns an attempt that joins a group, and then only sends heartbeats. It does not follow a switch.
func (c kafkaCaller) stayInGroup(group, topic string) attempt {
	return func(ctx context.Context, reached func()) {
		conn, err := c.logIn(ctx)
		if err != nil {
			return
		}
		joined, err := roundTrip[*kmsg.JoinGroupResponse](conn, joinRequest(group, topic))
		if errors.Join(err, kerr.ErrorForCode(joined.ErrorCode)) != nil {
			return
		}
		reached()

		_, err = roundTrip[kmsg.Response](conn, &kmsg.SyncGroupRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID})
		for err == nil {
			_, err = roundTrip[kmsg.Response](conn, &kmsg.HeartbeatRequest{Group: group, Generation: joined.Generation, MemberID: joined.MemberID})
			backoff.Sleep(ctx, time.Second)
		}
		<-ctx.Done()
	}
}
