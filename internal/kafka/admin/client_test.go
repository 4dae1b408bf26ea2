package admin

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/kit/certtest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// newCluster starts a fake cluster and returns a Client for it.
func newCluster(t *testing.T, change func(*cluster.Config), options ...kfake.Opt) (*kfake.Cluster, *Client) {
	t.Helper()
	fake, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(2), kfake.SeedTopics(3, "orders")}, options...)...)
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	cfg := cluster.Config{Name: "sjc1", Bootstrap: fake.ListenAddrs()}
	if change != nil {
		change(&cfg)
	}
	return fake, newClient(t, cfg)
}

// newClient returns a Client that is closed when the test ends.
func newClient(t *testing.T, cfg cluster.Config) *Client {
	t.Helper()
	client := New(cfg, hclog.NewNullLogger())
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	return client
}

// partitionCounts lists the topics through the Client's own connections.
func partitionCounts(ctx context.Context, client *Client) (map[string]int, error) {
	return do(ctx, client, "list topics", func(s *session) (map[string]int, error) {
		described, err := s.admin.DescribeTopics(nil)
		counts := map[string]int{}
		for _, topic := range described {
			counts[topic.Name] = len(topic.Partitions)
		}
		return counts, err
	})
}

func TestClientTopics(t *testing.T) {
	t.Parallel()
	_, client := newCluster(t, nil)
	ctx := t.Context()
	topics, err := partitionCounts(ctx, client)
	require.NoError(t, err)
	require.Equal(t, 3, topics["orders"])

	spec := TopicSpec{Name: "payments", Partitions: 2, ReplicationFactor: -1, Configs: map[string]string{"max.message.bytes": "4242", "retention.ms": "99"}}
	require.NoError(t, client.CreateTopic(ctx, spec))
	require.NoError(t, client.CreateTopic(ctx, spec), "creating an existing topic succeeds")
	configs, err := client.TopicConfigs(ctx, "payments", "orders")
	require.NoError(t, err)
	require.Len(t, configs, 2)
	require.Equal(t, "4242", configs["payments"]["max.message.bytes"])
	require.Equal(t, "99", configs["payments"]["retention.ms"])
	require.NotEmpty(t, configs["orders"])

	for i, count := range []int32{5, 1} { // requesting a lower count succeeds
		added, err := client.CreatePartitions(ctx, "payments", count)
		require.NoError(t, err)
		require.Equal(t, i == 0, added)
	}
	topics, err = partitionCounts(ctx, client)
	require.NoError(t, err)
	require.Equal(t, 5, topics["payments"])
}

func TestClientValidateOnly(t *testing.T) {
	t.Parallel()
	_, client := newCluster(t, nil)
	ctx := t.Context()
	require.NoError(t, client.TryTopics(ctx, TopicSpec{Name: "payments", Partitions: 2, ReplicationFactor: -1})["payments"])
	require.NoError(t, client.TryPartitions(ctx, "orders", 9))
	require.NoError(t, client.TryPartitions(ctx, "orders", 1), "requesting a lower count succeeds")
	require.Equal(t, errclass.Invalid, errclass.Of(client.TryTopics(ctx, TopicSpec{Name: "wide", Partitions: 1, ReplicationFactor: 9})["wide"]))
	require.Equal(t, errclass.NotFound, errclass.Of(client.TryPartitions(ctx, "nosuch", 2)))
	topics, err := partitionCounts(ctx, client)
	require.NoError(t, err)
	require.NotContains(t, topics, "payments")
	require.Equal(t, 3, topics["orders"])
}

func TestClientBrokerConfig(t *testing.T) {
	t.Parallel()
	_, client := newCluster(t, nil, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "123456"}))
	got, err := client.BrokerConfig(t.Context())
	require.NoError(t, err)
	require.Equal(t, "123456", got["message.max.bytes"])
}

func TestClientFailures(t *testing.T) {
	t.Parallel()
	fake, client := newCluster(t, nil)
	ctx := t.Context()
	configs, err := client.TopicConfigs(ctx, "orders", "nosuch")
	require.Equal(t, errclass.NotFound, errclass.Of(err), "%v", err)
	require.ErrorContains(t, err, "sjc1")
	require.ErrorContains(t, err, "nosuch")
	require.Contains(t, configs, "orders", "the other topics are returned")
	configs, err = client.TopicConfigs(ctx)
	require.NoError(t, err)
	require.Empty(t, configs)
	require.Equal(t, errclass.NotFound, errclass.Of(errorOf(client.CreatePartitions(ctx, "nosuch", 2))))

	for code, want := range map[*kerr.Error]errclass.Class{
		kerr.TopicAuthorizationFailed: errclass.Authorization, kerr.ClusterAuthorizationFailed: errclass.Authorization, kerr.PolicyViolation: errclass.Invalid, kerr.InvalidReplicationFactor: errclass.Invalid,
	} {
		fake.ControlKey(int16(kmsg.CreateTopics), func(request kmsg.Request) (kmsg.Response, error, bool) {
			response, _ := request.ResponseKind().(*kmsg.CreateTopicsResponse)
			topic := kmsg.NewCreateTopicsResponseTopic()
			topic.Topic = "x"
			topic.ErrorCode = code.Code
			topic.ErrorMessage = new("message from the broker")
			response.Topics = append(response.Topics, topic)
			return response, nil, true
		})
		err := client.CreateTopic(ctx, TopicSpec{Name: "x", Partitions: 1, ReplicationFactor: 1})
		require.Equal(t, want, errclass.Of(err), "%v", err)
		require.ErrorContains(t, err, "message from the broker")
	}
}

// Regression test: topics must be created in batches. A route with 1,000 topics used to send 1,000 sequential requests
// on its first start.
func TestManyTopicsAreCreatedWithFewRequests(t *testing.T) {
	t.Parallel()
	fake, client := newCluster(t, nil)
	var requests, widest atomic.Int32
	fake.ControlKey(int16(kmsg.CreateTopics), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		requests.Add(1)
		if create, ok := request.(*kmsg.CreateTopicsRequest); ok {
			widest.Store(max(widest.Load(), int32(len(create.Topics))))
		}
		return nil, nil, false
	})
	specs := []TopicSpec{{Name: "orders", Partitions: 1, ReplicationFactor: 1}, {Name: "wide", Partitions: 1, ReplicationFactor: 9}, {Name: "large", Partitions: maxPartitionsPerRequest + 1, ReplicationFactor: 1}}
	for i := range 2*maxTopicsPerRequest - 1 {
		specs = append(specs, TopicSpec{Name: "topic-" + strconv.Itoa(i), Partitions: 2, ReplicationFactor: 1})
	}
	failed := client.CreateTopics(t.Context(), specs...)
	require.Len(t, failed, 1, "only the rejected topic fails, not the existing one or the others: %v", failed)
	require.Equal(t, errclass.Invalid, errclass.Of(failed["wide"]), "%v", failed["wide"])
	require.ErrorContains(t, failed["wide"], "sjc1")
	require.ErrorContains(t, failed["wide"], "wide")
	require.LessOrEqual(t, requests.Load(), int32(5))
	require.LessOrEqual(t, widest.Load(), int32(maxTopicsPerRequest))
	topics, err := partitionCounts(t.Context(), client)
	require.NoError(t, err)
	require.Len(t, topics, len(specs)-1)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Len(t, client.CreateTopics(ctx, specs...), len(specs), "every topic fails after the context is canceled")
}

// Brokers return INVALID_PARTITIONS both when the topic already has enough partitions and when they reject the count.
// Only the first case is a success.
func TestClientInvalidPartitions(t *testing.T) {
	t.Parallel()
	fake, client := newCluster(t, nil)
	fake.ControlKey(int16(kmsg.CreatePartitions), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		response, _ := request.ResponseKind().(*kmsg.CreatePartitionsResponse)
		topic := kmsg.NewCreatePartitionsResponseTopic()
		topic.Topic, topic.ErrorCode = "orders", kerr.InvalidPartitions.Code
		response.Topics = append(response.Topics, topic)
		return response, nil, true
	})
	require.NoError(t, errorOf(client.CreatePartitions(t.Context(), "orders", 3)))
	client.metadataDelay = 0
	_, err := client.CreatePartitions(t.Context(), "orders", 9)
	require.Equal(t, errclass.Invalid, errclass.Of(err), "%v", err)
	client.metadataDelay = time.Minute
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, errorOf(client.CreatePartitions(ctx, "orders", 9)), context.DeadlineExceeded)
}

// Each mechanism succeeds with the correct password. A wrong password is classified as an authentication error.
func TestClientAuthentication(t *testing.T) {
	t.Parallel()
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		t.Run(mechanism, func(t *testing.T) {
			t.Parallel()
			path := certtest.WriteFile(t, "password", "wr0ng")
			fake, client := newCluster(t, func(c *cluster.Config) {
				c.SASL = cluster.SASL{Mechanism: mechanism, Username: "alice", PasswordFile: path}
			}, kfake.EnableSASL(), kfake.Superuser(mechanism, "alice", "r1ght"))
			_, err := partitionCounts(t.Context(), client)
			require.Error(t, err, "the fake broker disconnects on a wrong password")
			require.NotContains(t, err.Error(), "wr0ng")

			var reject atomic.Bool // like a real broker, respond with an error code
			reject.Store(true)
			fake.ControlKey(int16(kmsg.SASLAuthenticate), func(request kmsg.Request) (kmsg.Response, error, bool) {
				fake.KeepControl()
				response, _ := request.ResponseKind().(*kmsg.SASLAuthenticateResponse)
				response.ErrorCode, response.ErrorMessage = kerr.SaslAuthenticationFailed.Code, new("who are you")
				return response, nil, reject.Load()
			})
			_, err = partitionCounts(t.Context(), client)
			require.Equal(t, errclass.Authentication, errclass.Of(err), "%v", err)
			reject.Store(false)

			require.NoError(t, os.WriteFile(path, []byte("r1ght\n"), 0o600))
			topics, err := partitionCounts(t.Context(), client)
			require.NoError(t, err, "the password is read again")
			require.Contains(t, topics, "orders")
		})
	}
}

func TestClientOverTLS(t *testing.T) {
	t.Parallel()
	ca := certtest.NewAuthority(t, "ca")
	server := &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, "broker").TLS()}}
	caFile := certtest.WriteFile(t, "ca", certtest.PEM(ca.Cert))
	fake, client := newCluster(t, func(c *cluster.Config) {
		c.TLS = cluster.TLS{CAFile: caFile, ServerName: "broker"}
		c.SASL = cluster.SASL{Mechanism: "PLAIN", Username: "alice", Password: "r1ght"}
	}, kfake.TLS(server), kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "r1ght"))
	_, err := partitionCounts(t.Context(), client)
	require.NoError(t, err)

	other := newClient(t, cluster.Config{Name: "x", Bootstrap: fake.ListenAddrs(), TLS: cluster.TLS{Enabled: true}})
	_, err = partitionCounts(t.Context(), other)
	require.Equal(t, errclass.Authentication, errclass.Of(err), "%v", err)
}

// A Client reconnects automatically after its cluster restarts.
func TestClientReconnects(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	addresses := fake.ListenAddrs()
	_, text, err := net.SplitHostPort(addresses[0])
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	client := newClient(t, cluster.Config{Name: "sjc1", Bootstrap: addresses})
	_, err = partitionCounts(t.Context(), client)
	require.NoError(t, err)

	fake.Close()
	_, err = partitionCounts(t.Context(), client)
	require.Equal(t, errclass.Unreachable, errclass.Of(err), "%v", err)

	fake, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.SeedTopics(1, "back"))
	require.NoError(t, err)
	defer fake.Close()
	topics, err := partitionCounts(t.Context(), client)
	require.NoError(t, err)
	require.Contains(t, topics, "back")
}

// If the connections fail between two calls, the second call succeeds.
func TestClientReplacesFailedConnections(t *testing.T) {
	t.Parallel()
	_, client := newCluster(t, nil)
	opened := make(chan net.Conn, 100)
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			opened <- conn
		}
		return conn, err
	}
	_, err := partitionCounts(program.WithHost(t.Context(), program.Host{Dial: dial}), client)
	require.NoError(t, err)
	require.NotEmpty(t, opened)
	for len(opened) > 0 {
		conn := <-opened
		_ = conn.Close() // sarama may have closed it
	}

	_, err = partitionCounts(t.Context(), client)
	require.NoError(t, err)
}

// silentHost returns a context in which every broker accepts connections and never responds. The connections ignore
// their deadlines, so only a cancellation ends a call.
func silentHost(t *testing.T) context.Context {
	t.Helper()
	dial := func(context.Context, string, string) (net.Conn, error) {
		conn, _ := net.Pipe()
		return withoutDeadlines{conn}, nil
	}
	return program.WithHost(t.Context(), program.Host{Dial: dial})
}

type withoutDeadlines struct{ net.Conn }

func (withoutDeadlines) SetDeadline(time.Time) error      { return nil }
func (withoutDeadlines) SetReadDeadline(time.Time) error  { return nil }
func (withoutDeadlines) SetWriteDeadline(time.Time) error { return nil }

// When the context expires, both the caller's wait and the sarama call end, even if the broker never responds.
func TestClientHonoursContext(t *testing.T) {
	t.Parallel()
	client := newClient(t, cluster.Config{Name: "sjc1", Bootstrap: []string{"silent:9092"}})
	ctx, cancel := context.WithTimeout(silentHost(t), 100*time.Millisecond)
	defer cancel()
	_, err := partitionCounts(ctx, client)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	testkit.AwaitTrue(t, func() bool { return len(client.semaphore) == 0 }, "the sarama call also returns")
}

// While one call hangs, queued calls return when their own contexts expire.
func TestClientQueuedCallsHonourContext(t *testing.T) {
	t.Parallel()
	client := newClient(t, cluster.Config{Name: "sjc1", Bootstrap: []string{"silent:9092"}})
	hanging, stop := context.WithCancel(silentHost(t))
	var call sync.WaitGroup
	call.Go(func() { _, _ = partitionCounts(hanging, client) })
	testkit.AwaitTrue(t, func() bool { return len(client.semaphore) == 1 })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := client.BrokerConfig(ctx)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	stop()
	call.Wait()
}

// Close aborts a hanging call immediately.
func TestClientCloseEndsCalls(t *testing.T) {
	t.Parallel()
	client := New(cluster.Config{Name: "sjc1", Bootstrap: []string{"silent:9092"}}, hclog.NewNullLogger())
	failed := make(chan error, 1)
	var call sync.WaitGroup
	ctx := silentHost(t)
	call.Go(func() {
		_, err := partitionCounts(ctx, client)
		failed <- err
	})
	testkit.AwaitTrue(t, func() bool {
		client.mu.Lock()
		defer client.mu.Unlock()
		return client.current != nil
	})
	require.NoError(t, client.Close())
	call.Wait()
	require.Error(t, <-failed)
	require.NoError(t, client.Close())
	_, err := partitionCounts(t.Context(), client)
	require.ErrorIs(t, err, ErrClosed)
}

// If the configuration is invalid, the first call returns an error of class Invalid.
func TestClientWrongConfig(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]cluster.Config{
		"mechanism":  {Bootstrap: []string{"127.0.0.1:1"}, SASL: cluster.SASL{Mechanism: "NTLM"}},
		"no brokers": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := partitionCounts(t.Context(), newClient(t, cfg))
			require.Equal(t, errclass.Invalid, errclass.Of(err), "%v", err)
		})
	}
}

func errorOf(_ bool, err error) error { return err }

// The admin client sends an MSK token with OAUTHBEARER, for the region in the bootstrap addresses.
func TestClientLogsInToMSK(t *testing.T) {
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_PROFILE", "")
	broker, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	defer broker.Close()
	var mechanism, message atomic.Value
	broker.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		switch r := request.(type) {
		case *kmsg.SASLHandshakeRequest:
			mechanism.Store(r.Mechanism)
		case *kmsg.SASLAuthenticateRequest:
			message.Store(string(r.SASLAuthBytes))
		default:
			return nil, nil, false
		}
		return request.ResponseKind(), nil, true
	})
	const mskBroker = "b-1.demo.abc123.c2.kafka.eu-west-1.amazonaws.com:9098"
	cfg := cluster.Config{Bootstrap: []string{mskBroker}, SASL: cluster.SASL{Mechanism: "aws_msk_iam"}}.WithRole(cluster.RoleTarget)
	_, err = cfg.Mechanism() // fixes the region, before the address is replaced
	require.NoError(t, err)
	cfg.Bootstrap = broker.ListenAddrs()
	_, err = newClient(t, cfg).BrokerConfig(t.Context())
	require.NoError(t, err)
	require.Equal(t, "OAUTHBEARER", mechanism.Load())
	presigned, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(strings.TrimPrefix(fmt.Sprint(message.Load()), "n,,\x01auth=Bearer "), "\x01"))
	require.NoError(t, err)
	require.Contains(t, string(presigned), "https://kafka.eu-west-1.amazonaws.com/?Action=kafka-cluster%3AConnect")
}

// Regression test: a former leader sometimes created a topic after its term had ended.
func TestCallWithAnEndedContextSendsNothing(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	client := New(cluster.Config{Name: "a", Bootstrap: fake.ListenAddrs()}, hclog.NewNullLogger())
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	var calls atomic.Int32
	count := func(*session) (int32, error) { return calls.Add(1), nil }
	for round := range int32(30) {
		total, err := do(t.Context(), client, "count", count) // leaves an open session
		require.NoError(t, err)
		require.Equal(t, round+1, total)

		_, err = do(ended, client, "count", count)
		require.ErrorIs(t, err, context.Canceled)
	}
}

// Regression test: after a broker was frozen while sarama connected, every later request to it failed.
func TestConnectionWithUnexpectedResponsesIsReplaced(t *testing.T) {
	t.Parallel()
	_, client := newCluster(t, nil)
	outOfStep, err := do(t.Context(), client, "connect", func(s *session) (*session, error) { return s, nil })
	require.NoError(t, err)

	_, err = do(t.Context(), client, "describe", func(s *session) (bool, error) {
		if s == outOfStep {
			return false, sarama.PacketDecodingError{Info: "correlation ID didn't match"}
		}
		return true, nil
	})
	require.NoError(t, err)
}
