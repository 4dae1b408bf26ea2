package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// adminTimeout is how long the controller may take to apply a change. The response can arrive slightly later.
const adminTimeout = 20 * time.Second

// session is one sarama client with the connections it opened.
type session struct {
	admin  sarama.ClusterAdmin // nil until connect succeeded
	client sarama.Client       // the client that admin uses
	dialer *sessionDialer
}

// connect creates the sarama client. If it fails, no client remains open. See Admin.SetBootstrapTopic for topic.
func (s *session) connect(cfg Config, topic string) error {
	var err error
	if s.dialer.mechanism, err = cfg.Mechanism(); err != nil {
		return err
	}
	client, err := newSaramaClient(cfg.Bootstrap, saramaConfig(cfg, s.dialer), topic)
	if err != nil {
		return cfg.explainConnect(err)
	}
	if s.admin, err = sarama.NewClusterAdminFromClient(client); err != nil {
		s.admin = nil
		return errors.Join(fmt.Errorf("find controller: %w", err), client.Close())
	}
	s.client = client
	return nil
}

// newSaramaClient returns a client that knows the brokers. sarama cannot send a Metadata request without topics. It
// requests the given topic, or all topics if the name is empty.
func newSaramaClient(bootstrap []string, settings *sarama.Config, topic string) (sarama.Client, error) {
	if topic == "" {
		return sarama.NewClient(bootstrap, settings)
	}
	normal := settings.Metadata
	// The topic may have been deleted or denied when sarama looks for a new controller, so that lookup lists all topics.
	defer func() { settings.Metadata.Full, settings.Metadata.Retry.Max = normal.Full, normal.Retry.Max }()
	settings.Metadata.Full, settings.Metadata.Retry.Max = false, 0 // a missing topic is no reason to wait and retry
	client, err := sarama.NewClient(bootstrap, settings)
	if err != nil {
		return nil, err
	}
	if err := client.RefreshMetadata(topic); err != nil && len(client.Brokers()) == 0 {
		_ = client.Close() // nothing is buffered
		return nil, err
	}
	return client, nil
}

// close closes the client. It aborts the connections first, because sarama would otherwise wait for in-flight requests.
func (s *session) close() {
	s.dialer.abort()
	if s.admin != nil {
		_ = s.admin.Close() // the connections are already closed
	}
}

// createTopics sends one CreateTopics request and returns the errors by topic. It bypasses sarama's ClusterAdmin, which
// can create only one topic per request.
func (s *session) createTopics(details map[string]*sarama.TopicDetail, validateOnly bool) (map[string]error, error) {
	controller, err := s.client.Controller()
	if err != nil {
		return nil, err
	}
	if err := s.adaptToBroker(controller, details); err != nil {
		return nil, err
	}
	response, err := controller.CreateTopics(sarama.NewCreateTopicsRequest(s.client.Config().Version, details, adminTimeout, validateOnly))
	if err != nil {
		return nil, err
	}
	failed := map[string]error{}
	for name := range details {
		switch reply := response.TopicErrors[name]; {
		case reply == nil:
			failed[name] = sarama.ErrIncompleteResponse
		case errors.Is(reply.Err, sarama.ErrNotController):
			// NOT_CONTROLLER applies to the whole request. The retry uses a new sarama client, which finds the new
			// controller.
			return nil, reply
		case reply.Err != sarama.ErrNoError && !errors.Is(reply.Err, sarama.ErrTopicAlreadyExists):
			failed[name] = reply
		}
	}
	return failed, nil
}

// hasPartitions polls until the topic has at least the given number of partitions. It returns false if the time limit
// expires first.
func (s *session) hasPartitions(ctx context.Context, topic string, count int32, within time.Duration) bool {
	for deadline := time.Now().Add(within); ; {
		described, err := s.admin.DescribeTopics([]string{topic})
		if err == nil && len(described) == 1 && len(described[0].Partitions) >= int(count) {
			return true
		}
		if err != nil || time.Now().After(deadline) || !backoff.Sleep(ctx, 100*time.Millisecond) {
			return false
		}
	}
}

// describeConfigs reads all configs of one topic or broker.
func (s *session) describeConfigs(kind sarama.ConfigResourceType, name string) (TopicSettings, error) {
	results, err := s.admin.DescribeConfigs([]*sarama.ConfigResource{{Type: kind, Name: name}}, sarama.DescribeConfigsOptions{})
	if err != nil {
		return TopicSettings{}, err
	}
	if len(results) != 1 {
		return TopicSettings{}, sarama.ErrIncompleteResponse
	}
	return settingsOf(results[0])
}

// brokerSettings reads the effective configs of one broker.
func (s *session) brokerSettings(id int32) (map[string]string, error) {
	settings, err := s.describeConfigs(sarama.BrokerResource, strconv.Itoa(int(id)))
	return settings.Effective, err
}

// saramaConfig converts cfg to a sarama configuration. The dialer handles TLS and SASL, so sarama and the data path use
// the same code and share their tokens and tickets. sarama's own Kerberos login would send two requests to the KDC for
// every connection, and could not be canceled.
func saramaConfig(cfg Config, dialer *sessionDialer) *sarama.Config {
	out := sarama.NewConfig()
	out.ClientID = cfg.EffectiveClientID()
	out.MetricRegistry = noHistograms{out.MetricRegistry}
	out.RackID = cfg.ClientRack
	out.Net.Proxy.Enable = true
	out.Net.Proxy.Dialer = dialer
	out.Admin.Timeout = adminTimeout
	out.Admin.Retry.Max = 3
	out.Metadata.RefreshFrequency = 0 // no background refresh; calls fetch metadata as needed
	out.Metadata.Retry.Max = 1
	out.Metadata.AllowAutoTopicCreation = false
	return out
}

// sessionDialer opens the connections of one session. It tracks them so that abort can close them all.
type sessionDialer struct {
	cfg         Config
	withContext func(func(context.Context) error) error // runs a function with a context that abort cancels
	mechanism   sasl.Mechanism                          // nil without SASL; set before the first Dial

	mu      sync.Mutex // guards the fields below
	open    map[*sessionConn]struct{}
	aborted bool
	// expires is when the first SASL session that Dial opened is about to end. sarama cannot renew those sessions,
	// so the Admin replaces all connections before its next call.
	expires time.Time

	cancel context.CancelFunc
}

// newSessionDialer returns a dialer that inherits the values of ctx, but not its cancellation.
func newSessionDialer(ctx context.Context, cfg Config) *sessionDialer {
	life, cancel := context.WithCancel(context.WithoutCancel(ctx))
	return &sessionDialer{
		cfg: cfg, open: map[*sessionConn]struct{}{}, cancel: cancel,
		withContext: func(run func(context.Context) error) error { return run(life) },
	}
}

// Dial opens a connection for sarama.
func (l *sessionDialer) Dial(_, address string) (net.Conn, error) {
	var conn net.Conn
	err := l.withContext(func(ctx context.Context) (err error) {
		conn, err = l.cfg.Dial(ctx, address)
		return err
	})
	if err != nil {
		return nil, err
	}
	tracked := &sessionConn{Conn: &explainingConn{Conn: conn, cfg: l.cfg, address: address, stage: StageAPIVersions}, dialer: l}
	if err := l.withContext(func(ctx context.Context) error { return l.logIn(ctx, tracked, address) }); err != nil {
		_ = conn.Close()
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.aborted {
		_ = conn.Close()
		return nil, net.ErrClosed
	}
	l.open[tracked] = struct{}{}
	return tracked, nil
}

const (
	// loginTimeout limits the SASL exchange on one connection, including the requests for a token or a ticket.
	loginTimeout = 30 * time.Second
	// maxLoginResponseBytes limits a response that arrives before the broker is authenticated.
	maxLoginResponseBytes = 1 << 20
)

// logIn authenticates a new connection before sarama gets it.
func (l *sessionDialer) logIn(ctx context.Context, conn net.Conn, address string) error {
	if l.mechanism == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) })()
	started := time.Now()
	var versions kmsg.ApiVersionsResponse
	if err := l.roundTrip(conn, &kmsg.ApiVersionsRequest{}, &versions); err != nil {
		return err
	}
	lifetime, err := Login{
		SASL: l.cfg.SASL, Mechanism: l.mechanism, Address: address,
		MaxVersion: func(key int16) int16 {
			for _, api := range versions.ApiKeys {
				if api.ApiKey == key {
					return min(api.MaxVersion, 1) // version 1 has the session lifetime, and later versions have another header
				}
			}
			return -1
		},
		Call: func(_ context.Context, request kmsg.Request) (kmsg.Response, error) {
			response := request.ResponseKind()
			return response, l.roundTrip(conn, request, response)
		},
	}.Run(ctx)
	l.mu.Lock()
	defer l.mu.Unlock()
	if due := started.Add(lifetime / 5 * 4); lifetime > 0 && (l.expires.IsZero() || due.Before(l.expires)) {
		l.expires = due
	}
	return err
}

// roundTrip sends one request of the login and reads its response.
func (l *sessionDialer) roundTrip(conn net.Conn, request kmsg.Request, response kmsg.Response) error {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(l.cfg.EffectiveClientID()))
	if _, err := conn.Write(format.AppendRequest(nil, request, 0)); err != nil {
		return err
	}
	var header [8]byte // the size and the correlation ID
	if _, err := io.ReadFull(conn, header[:]); err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(header[:])
	if size < 4 || size > maxLoginResponseBytes {
		return &DisconnectError{Cause: CauseNotKafka, Err: io.ErrUnexpectedEOF}
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(conn, body); err != nil {
		return err
	}
	return response.ReadFrom(body)
}

// abort closes all connections and makes later dials fail. It is idempotent.
func (l *sessionDialer) abort() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.aborted = true
	for tracked := range l.open {
		_ = tracked.Conn.Close()
	}
	clear(l.open)
}

// broken reports whether the connections must be replaced, because abort was called or a SASL session is about to end.
func (l *sessionDialer) broken() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.aborted || (!l.expires.IsZero() && time.Now().After(l.expires))
}

// sessionConn is a connection that a sessionDialer tracks.
type sessionConn struct {
	net.Conn
	dialer *sessionDialer
}

// Close closes the connection and stops tracking it.
func (c *sessionConn) Close() error {
	c.dialer.mu.Lock()
	delete(c.dialer.open, c)
	c.dialer.mu.Unlock()
	return c.Conn.Close()
}
