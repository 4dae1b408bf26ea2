package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/hashicorp/go-hclog"
)

// ErrClosed is returned by calls on a closed Admin.
var ErrClosed = errors.New("the admin client is closed")

// TopicSpec is a topic to be created.
type TopicSpec struct {
	Name string
	// Partitions is the partition count. -1 selects the broker's default (KIP-464, Kafka 2.4).
	Partitions int32
	// ReplicationFactor is the number of replicas. -1 selects the broker's default.
	ReplicationFactor int16
	// Configs are topic-level overrides. Other configs use the broker's defaults.
	Configs map[string]string
}

// Admin sends admin requests to one cluster. It connects on the first call and reconnects after a failure, reading
// certificates and passwords again each time.
//
// All methods are safe for concurrent use, but calls run one at a time. Admin requests are rare, and this way an
// unresponsive broker has only one request in flight. Any returned error can be passed to Classify.
type Admin struct {
	cfg       Config
	log       hclog.Logger
	semaphore chan struct{} // acquired while a call is running
	// metadataDelay is how long a broker may take to learn about partitions that the controller has created.
	metadataDelay time.Duration

	calls sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	current *session
	closed  bool
	topic   string // see SetBootstrapTopic
}

// NewAdmin returns an Admin without connecting. An invalid configuration is reported by the first call.
func NewAdmin(cfg Config, log hclog.Logger) *Admin {
	return &Admin{cfg: cfg.withSharedLogin(), log: log, semaphore: make(chan struct{}, 1), metadataDelay: 5 * time.Second}
}

// SetBootstrapTopic names the topic whose metadata the Admin requests to find the brokers when it connects. Without such
// a topic, the Admin requests all topics and keeps their metadata in memory, which is expensive on a large cluster.
//
// The topic need not exist, but the principal should be allowed to describe it. A broker before Kafka 0.11 may create
// the topic, so take the name from wire.Metadata.BootstrapTopic. An empty name is ignored.
func (a *Admin) SetBootstrapTopic(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.topic = cmp.Or(name, a.topic)
}

// CreateTopic creates a topic. It succeeds if the topic already exists, regardless of its settings, because two workers
// may create the same topic concurrently.
func (a *Admin) CreateTopic(ctx context.Context, spec TopicSpec) error {
	return a.CreateTopics(ctx, spec)[spec.Name]
}

// CreateTopics is like CreateTopic, but batches many topics into each request. It returns the errors by topic name. The
// names must be unique.
func (a *Admin) CreateTopics(ctx context.Context, specs ...TopicSpec) map[string]error {
	return a.createTopics(ctx, "create topic", specs, false)
}

// Limits for one CreateTopics request. The controller must complete the request within adminTimeout, and it rejects a
// request that would write more than 10,000 metadata records.
const (
	maxTopicsPerRequest     = 200
	maxPartitionsPerRequest = 2000
)

func (a *Admin) createTopics(ctx context.Context, operation string, specs []TopicSpec, validateOnly bool) map[string]error {
	failed := map[string]error{}
	for len(specs) > 0 {
		details, partitions := map[string]*sarama.TopicDetail{}, int32(0)
		for len(specs) > 0 && len(details) < maxTopicsPerRequest {
			if partitions += max(specs[0].Partitions, 1); len(details) > 0 && partitions > maxPartitionsPerRequest {
				break
			}
			details[specs[0].Name] = specs[0].detail()
			specs = specs[1:]
		}
		topicErrs, err := do(ctx, a, operation, func(s *session) (map[string]error, error) { return s.createTopics(details, validateOnly) })
		for name := range details {
			switch {
			case err != nil:
				failed[name] = fmt.Errorf("topic %s: %w", name, err)
			case topicErrs[name] != nil:
				failed[name] = fmt.Errorf("%s %s on %s: %w", operation, name, a.cfg.Label(),
					withKafkaNames(a.denied(TopicACL("Create", name), topicErrs[name])))
			}
		}
	}
	return failed
}

func (s TopicSpec) detail() *sarama.TopicDetail {
	d := &sarama.TopicDetail{NumPartitions: s.Partitions, ReplicationFactor: s.ReplicationFactor, ConfigEntries: make(map[string]*string, len(s.Configs))}
	for key, value := range s.Configs {
		d.ConfigEntries[key] = &value
	}
	return d
}

// CreatePartitions increases a topic's partition count to count. It succeeds without a change if the topic already has
// at least that many partitions.
func (a *Admin) CreatePartitions(ctx context.Context, topic string, count int32) error {
	return a.createPartitions(ctx, "create partitions of", topic, count, false)
}

// TryPartitions checks whether CreatePartitions would succeed, without creating anything (KIP-195, validate only).
func (a *Admin) TryPartitions(ctx context.Context, topic string, count int32) error {
	return a.createPartitions(ctx, "validate adding partitions to", topic, count, true)
}

func (a *Admin) createPartitions(ctx context.Context, operation, topic string, count int32, validateOnly bool) error {
	_, err := do(ctx, a, operation+" "+topic, func(s *session) (struct{}, error) {
		err := s.admin.CreatePartitions(topic, count, nil, validateOnly)
		if errors.Is(err, sarama.ErrInvalidPartitions) && s.hasPartitions(ctx, topic, count, a.metadataDelay) {
			err = nil
		}
		return struct{}{}, a.denied(TopicACL("Alter", topic), err)
	})
	return err
}

// SetTopicConfig sets one topic config and leaves the others unchanged.
func (a *Admin) SetTopicConfig(ctx context.Context, topic, key, value string) error {
	return a.AlterTopicConfigs(ctx, map[string]map[string]string{topic: {key: value}}, false)[topic]
}

// BrokerConfig returns the configs of the first broker that responds, such as min.insync.replicas and
// message.max.bytes. Sensitive configs are omitted.
func (a *Admin) BrokerConfig(ctx context.Context) (map[string]string, error) {
	return do(ctx, a, "describe broker configs", func(s *session) (map[string]string, error) {
		brokers, _, err := s.admin.DescribeCluster()
		if err != nil {
			return nil, err
		}
		err = sarama.ErrOutOfBrokers
		for _, broker := range brokers {
			var settings map[string]string
			settings, err = s.brokerSettings(broker.ID())
			if err == nil || Classify(err) == Authorization { // all brokers have the same ACLs
				return settings, a.denied(ACLOnCluster("DescribeConfigs"), err)
			}
		}
		return nil, err
	})
}

// Close aborts running calls, waits for them to return and closes the connections. It is idempotent.
func (a *Admin) Close() error {
	a.mu.Lock()
	a.closed = true
	current := a.current
	a.current = nil
	a.mu.Unlock()
	if current != nil {
		current.dialer.abort()
	}
	a.calls.Wait()
	if current != nil {
		current.close()
	}
	return nil
}

type result[T any] struct {
	value T
	err   error
}

// do runs a sarama call and returns early if ctx is canceled. sarama does not support contexts, so the call runs in its
// own goroutine. Canceling ctx closes the session's connections, which makes the call return shortly afterwards.
func do[T any](ctx context.Context, a *Admin, operation string, call func(*session) (T, error)) (T, error) {
	var got result[T]
	select {
	case a.semaphore <- struct{}{}:
	case <-ctx.Done():
		return got.value, fmt.Errorf("%s on %s: %w", operation, a.cfg.Label(), ctx.Err())
	}
	done := make(chan result[T], 1)
	if !a.startCall(func() {
		defer func() { <-a.semaphore }()
		var r result[T]
		r.err = a.attempt(ctx, func(s *session) (err error) {
			r.value, err = call(s)
			return err
		})
		done <- r
	}) {
		<-a.semaphore
		return got.value, fmt.Errorf("%s on %s: %w", operation, a.cfg.Label(), ErrClosed)
	}
	select {
	case got = <-done:
	case <-ctx.Done():
		got.err = ctx.Err()
	}
	if got.err != nil {
		return got.value, fmt.Errorf("%s on %s: %w", operation, a.cfg.Label(), withKafkaNames(explainUnsupported(got.err)))
	}
	return got.value, nil
}

// startCall runs call in a goroutine. It returns false if the Admin is closed.
func (a *Admin) startCall(call func()) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return false
	}
	a.calls.Go(call) // Close waits for this goroutine
	return true
}

// attempt runs a call with the current sarama client (the session). If an existing session no longer works, for example
// after a broker restart or a password rotation, attempt retries once in a new session.
func (a *Admin) attempt(ctx context.Context, call func(*session) error) error {
	s, fresh, err := a.session(ctx)
	if err != nil {
		return err
	}
	if err = a.runInSession(ctx, s, call); err == nil || fresh || ctx.Err() != nil || !stale(err) {
		return err
	}
	a.log.Debug("admin connection failed; reconnecting", "cluster", a.cfg.Name, "error", withKafkaNames(err))
	if s, _, err = a.session(ctx); err != nil {
		return err
	}
	return a.runInSession(ctx, s, call)
}

// runInSession runs a call. If the call fails with a connection or authentication error, it discards the sarama client,
// so that the next call reconnects.
func (a *Admin) runInSession(ctx context.Context, s *session, call func(*session) error) error {
	stop := context.AfterFunc(ctx, s.dialer.abort)
	defer stop()
	err := call(s)
	if err != nil && (stale(err) || s.dialer.broken()) {
		a.drop(s)
	}
	return err
}

// stale reports whether the error err might go away if the call is retried with a new sarama client and new
// connections.
func stale(err error) bool {
	class := Classify(err)
	return class == Unreachable || class == Authentication
}

// session returns the current session, or opens one. fresh is true if the session was just opened.
func (a *Admin) session(ctx context.Context) (s *session, fresh bool, err error) {
	a.mu.Lock()
	s = a.current
	a.mu.Unlock()
	if s != nil && !s.dialer.broken() {
		return s, false, nil
	}
	if s != nil {
		a.drop(s)
	}
	s, err = a.open(ctx)
	return s, true, err
}

// open creates a session. Calling Close or canceling ctx aborts the connection attempt.
func (a *Admin) open(ctx context.Context) (*session, error) {
	cfg, err := a.cfg.Resolve(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{dialer: newSessionDialer(hclog.WithContext(ctx, a.log, "cluster", a.cfg.Name), a.cfg)}
	a.mu.Lock()
	if a.closed {
		a.mu.Unlock()
		s.dialer.abort()
		return nil, ErrClosed
	}
	a.current = s
	topic := a.topic
	a.mu.Unlock()
	stop := context.AfterFunc(ctx, s.dialer.abort)
	defer stop()
	if err := s.connect(cfg, topic); err != nil {
		a.drop(s)
		return nil, err
	}
	return s, nil
}

// drop closes s if it is still the current session.
func (a *Admin) drop(s *session) {
	a.mu.Lock()
	owned := a.current == s
	if owned {
		a.current = nil
	}
	a.mu.Unlock()
	if owned { // otherwise Admin.Close has taken the session and is responsible for closing it
		s.close()
	}
}
