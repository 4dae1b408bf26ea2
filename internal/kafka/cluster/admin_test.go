package cluster

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/test/testkit"
)

// newCluster starts a fake cluster and returns an Admin for it.
func newCluster(t *testing.T, change func(*Config), options ...kfake.Opt) (*kfake.Cluster, *Admin) {
	t.Helper()
	fake, err := kfake.NewCluster(append([]kfake.Opt{kfake.NumBrokers(2), kfake.SeedTopics(3, "orders")}, options...)...)
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	cfg := Config{Name: "sjc1", Bootstrap: fake.ListenAddrs()}
	if change != nil {
		change(&cfg)
	}
	return fake, newAdmin(t, cfg)
}

// newAdmin returns an Admin that is closed when the test ends.
func newAdmin(t *testing.T, cfg Config) *Admin {
	t.Helper()
	admin := NewAdmin(cfg, hclog.NewNullLogger())
	t.Cleanup(func() { require.NoError(t, admin.Close()) })
	return admin
}

// partitionCounts lists the topics through the Admin's own connections.
func partitionCounts(ctx context.Context, admin *Admin) (map[string]int, error) {
	return do(ctx, admin, "list topics", func(s *session) (map[string]int, error) {
		described, err := s.admin.DescribeTopics(nil)
		counts := map[string]int{}
		for _, topic := range described {
			counts[topic.Name] = len(topic.Partitions)
		}
		return counts, err
	})
}

func TestAdminTopics(t *testing.T) {
	t.Parallel()
	_, admin := newCluster(t, nil)
	ctx := t.Context()
	topics, err := partitionCounts(ctx, admin)
	require.NoError(t, err)
	require.Equal(t, 3, topics["orders"])

	spec := TopicSpec{Name: "payments", Partitions: 2, ReplicationFactor: -1, Configs: map[string]string{"max.message.bytes": "4242", "retention.ms": "99"}}
	require.NoError(t, admin.CreateTopic(ctx, spec))
	require.NoError(t, admin.CreateTopic(ctx, spec), "creating an existing topic succeeds")
	configs, err := admin.TopicConfigs(ctx, "payments", "orders")
	require.NoError(t, err)
	require.Len(t, configs, 2)
	require.Equal(t, "4242", configs["payments"]["max.message.bytes"])
	require.Equal(t, "99", configs["payments"]["retention.ms"])
	require.NotEmpty(t, configs["orders"])

	for i, count := range []int32{5, 1} { // requesting a lower count succeeds
		added, err := admin.CreatePartitions(ctx, "payments", count)
		require.NoError(t, err)
		require.Equal(t, i == 0, added)
	}
	topics, err = partitionCounts(ctx, admin)
	require.NoError(t, err)
	require.Equal(t, 5, topics["payments"])
}

func TestAdminValidateOnly(t *testing.T) {
	t.Parallel()
	_, admin := newCluster(t, nil)
	ctx := t.Context()
	require.NoError(t, admin.TryTopics(ctx, TopicSpec{Name: "payments", Partitions: 2, ReplicationFactor: -1})["payments"])
	require.NoError(t, admin.TryPartitions(ctx, "orders", 9))
	require.NoError(t, admin.TryPartitions(ctx, "orders", 1), "requesting a lower count succeeds")
	require.Equal(t, Invalid, Classify(admin.TryTopics(ctx, TopicSpec{Name: "wide", Partitions: 1, ReplicationFactor: 9})["wide"]))
	require.Equal(t, NotFound, Classify(admin.TryPartitions(ctx, "nosuch", 2)))
	topics, err := partitionCounts(ctx, admin)
	require.NoError(t, err)
	require.NotContains(t, topics, "payments")
	require.Equal(t, 3, topics["orders"])
}

func TestAdminBrokerConfig(t *testing.T) {
	t.Parallel()
	_, admin := newCluster(t, nil, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "123456"}))
	got, err := admin.BrokerConfig(t.Context())
	require.NoError(t, err)
	require.Equal(t, "123456", got["message.max.bytes"])
}

func TestAdminFailures(t *testing.T) {
	t.Parallel()
	fake, admin := newCluster(t, nil)
	ctx := t.Context()
	configs, err := admin.TopicConfigs(ctx, "orders", "nosuch")
	require.Equal(t, NotFound, Classify(err), "%v", err)
	require.ErrorContains(t, err, "sjc1")
	require.ErrorContains(t, err, "nosuch")
	require.Contains(t, configs, "orders", "the other topics are returned")
	configs, err = admin.TopicConfigs(ctx)
	require.NoError(t, err)
	require.Empty(t, configs)
	require.Equal(t, NotFound, Classify(errorOf(admin.CreatePartitions(ctx, "nosuch", 2))))

	for code, want := range map[*kerr.Error]Class{
		kerr.TopicAuthorizationFailed: Authorization, kerr.ClusterAuthorizationFailed: Authorization, kerr.PolicyViolation: Invalid, kerr.InvalidReplicationFactor: Invalid,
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
		err := admin.CreateTopic(ctx, TopicSpec{Name: "x", Partitions: 1, ReplicationFactor: 1})
		require.Equal(t, want, Classify(err), "%v", err)
		require.ErrorContains(t, err, "message from the broker")
	}
}

// Regression test: topics must be created in batches. A route with 1,000 topics used to send 1,000 sequential requests
// on its first start.
func TestManyTopicsAreCreatedWithFewRequests(t *testing.T) {
	t.Parallel()
	fake, admin := newCluster(t, nil)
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
	failed := admin.CreateTopics(t.Context(), specs...)
	require.Len(t, failed, 1, "only the rejected topic fails, not the existing one or the others: %v", failed)
	require.Equal(t, Invalid, Classify(failed["wide"]), "%v", failed["wide"])
	require.ErrorContains(t, failed["wide"], "sjc1")
	require.ErrorContains(t, failed["wide"], "wide")
	require.LessOrEqual(t, requests.Load(), int32(5))
	require.LessOrEqual(t, widest.Load(), int32(maxTopicsPerRequest))
	topics, err := partitionCounts(t.Context(), admin)
	require.NoError(t, err)
	require.Len(t, topics, len(specs)-1)

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.Len(t, admin.CreateTopics(ctx, specs...), len(specs), "every topic fails after the context is canceled")
}

// Brokers return INVALID_PARTITIONS both when the topic already has enough partitions and when they reject the count.
// Only the first case is a success.
func TestAdminInvalidPartitions(t *testing.T) {
	t.Parallel()
	fake, admin := newCluster(t, nil)
	fake.ControlKey(int16(kmsg.CreatePartitions), func(request kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		response, _ := request.ResponseKind().(*kmsg.CreatePartitionsResponse)
		topic := kmsg.NewCreatePartitionsResponseTopic()
		topic.Topic, topic.ErrorCode = "orders", kerr.InvalidPartitions.Code
		response.Topics = append(response.Topics, topic)
		return response, nil, true
	})
	require.NoError(t, errorOf(admin.CreatePartitions(t.Context(), "orders", 3)))
	admin.metadataDelay = 0
	_, err := admin.CreatePartitions(t.Context(), "orders", 9)
	require.Equal(t, Invalid, Classify(err), "%v", err)
	admin.metadataDelay = time.Minute
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, errorOf(admin.CreatePartitions(ctx, "orders", 9)), context.DeadlineExceeded)
}

// Each mechanism succeeds with the correct password. A wrong password is classified as an authentication error.
func TestAdminAuthentication(t *testing.T) {
	t.Parallel()
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		t.Run(mechanism, func(t *testing.T) {
			t.Parallel()
			path := write(t, "password", "wr0ng")
			fake, admin := newCluster(t, func(c *Config) {
				c.SASL = SASL{Mechanism: mechanism, Username: "alice", PasswordFile: path}
			}, kfake.EnableSASL(), kfake.Superuser(mechanism, "alice", "r1ght"))
			_, err := partitionCounts(t.Context(), admin)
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
			_, err = partitionCounts(t.Context(), admin)
			require.Equal(t, Authentication, Classify(err), "%v", err)
			reject.Store(false)

			require.NoError(t, os.WriteFile(path, []byte("r1ght\n"), 0o600))
			topics, err := partitionCounts(t.Context(), admin)
			require.NoError(t, err, "the password is read again")
			require.Contains(t, topics, "orders")
		})
	}
}

func TestAdminOverTLS(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t, "ca")
	server := &tls.Config{Certificates: []tls.Certificate{ca.issue(t, "broker").tls()}}
	caFile := write(t, "ca", pemOf(ca.cert))
	fake, admin := newCluster(t, func(c *Config) {
		c.TLS = TLS{CAFile: caFile, ServerName: "broker"}
		c.SASL = SASL{Mechanism: "PLAIN", Username: "alice", Password: "r1ght"}
	}, kfake.TLS(server), kfake.EnableSASL(), kfake.Superuser("PLAIN", "alice", "r1ght"))
	_, err := partitionCounts(t.Context(), admin)
	require.NoError(t, err)

	other := newAdmin(t, Config{Name: "x", Bootstrap: fake.ListenAddrs(), TLS: TLS{Enabled: true}})
	_, err = partitionCounts(t.Context(), other)
	require.Equal(t, Authentication, Classify(err), "%v", err)
}

// An Admin reconnects automatically after its cluster restarts.
func TestAdminReconnects(t *testing.T) {
	t.Parallel()
	fake, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	addresses := fake.ListenAddrs()
	_, text, err := net.SplitHostPort(addresses[0])
	require.NoError(t, err)
	port, err := strconv.Atoi(text)
	require.NoError(t, err)
	admin := newAdmin(t, Config{Name: "sjc1", Bootstrap: addresses})
	_, err = partitionCounts(t.Context(), admin)
	require.NoError(t, err)

	fake.Close()
	_, err = partitionCounts(t.Context(), admin)
	require.Equal(t, Unreachable, Classify(err), "%v", err)

	fake, err = kfake.NewCluster(kfake.NumBrokers(1), kfake.Ports(port), kfake.SeedTopics(1, "back"))
	require.NoError(t, err)
	defer fake.Close()
	topics, err := partitionCounts(t.Context(), admin)
	require.NoError(t, err)
	require.Contains(t, topics, "back")
}

// If the connections fail between two calls, the second call opens a new session and succeeds.
func TestAdminReplacesStaleSession(t *testing.T) {
	t.Parallel()
	_, admin := newCluster(t, nil)
	_, err := partitionCounts(t.Context(), admin)
	require.NoError(t, err)
	links := admin.current.dialer
	links.mu.Lock()
	require.NotEmpty(t, links.open)
	for one := range links.open {
		require.NoError(t, one.Conn.Close())
	}
	links.mu.Unlock()
	_, err = partitionCounts(t.Context(), admin)
	require.NoError(t, err)
	require.NotSame(t, links, admin.current.dialer)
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
func TestAdminHonoursContext(t *testing.T) {
	t.Parallel()
	admin := newAdmin(t, Config{Name: "sjc1", Bootstrap: []string{"silent:9092"}})
	ctx, cancel := context.WithTimeout(silentHost(t), 100*time.Millisecond)
	defer cancel()
	_, err := partitionCounts(ctx, admin)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	testkit.AwaitTrue(t, func() bool { return len(admin.semaphore) == 0 }, "the sarama call also returns")
}

// While one call hangs, queued calls return when their own contexts expire.
func TestAdminQueuedCallsHonourContext(t *testing.T) {
	t.Parallel()
	admin := newAdmin(t, Config{Name: "sjc1", Bootstrap: []string{"silent:9092"}})
	hanging, stop := context.WithCancel(silentHost(t))
	var call sync.WaitGroup
	call.Go(func() { _, _ = partitionCounts(hanging, admin) })
	testkit.AwaitTrue(t, func() bool { return len(admin.semaphore) == 1 })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := admin.BrokerConfig(ctx)
	require.ErrorIs(t, err, context.DeadlineExceeded)
	stop()
	call.Wait()
}

// Close aborts a hanging call immediately.
func TestAdminCloseEndsCalls(t *testing.T) {
	t.Parallel()
	admin := NewAdmin(Config{Name: "sjc1", Bootstrap: []string{"silent:9092"}}, hclog.NewNullLogger())
	failed := make(chan error, 1)
	var call sync.WaitGroup
	ctx := silentHost(t)
	call.Go(func() {
		_, err := partitionCounts(ctx, admin)
		failed <- err
	})
	testkit.AwaitTrue(t, func() bool {
		admin.mu.Lock()
		defer admin.mu.Unlock()
		return admin.current != nil
	})
	require.NoError(t, admin.Close())
	call.Wait()
	require.Error(t, <-failed)
	require.NoError(t, admin.Close())
	_, err := partitionCounts(t.Context(), admin)
	require.ErrorIs(t, err, ErrClosed)
}

// If the configuration is invalid, the first call returns an error of class Invalid.
func TestAdminWrongConfig(t *testing.T) {
	t.Parallel()
	for name, cfg := range map[string]Config{
		"mechanism":  {Bootstrap: []string{"127.0.0.1:1"}, SASL: SASL{Mechanism: "NTLM"}},
		"no brokers": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, err := partitionCounts(t.Context(), newAdmin(t, cfg))
			require.Equal(t, Invalid, Classify(err), "%v", err)
		})
	}
}

func errorOf(_ bool, err error) error { return err }
