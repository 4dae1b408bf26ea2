package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/network"
)

const triesPerKind = 3 // a request tries up to this many connected brokers, and up to this many unconnected brokers

var (
	errUnknownBroker = errors.New("the broker is not in the cluster metadata (check that it is running)")
	errAllOverdue    = errors.New("all brokers have overdue responses (check the brokers' load and the network)")
)

// Client tracks the brokers of one cluster and sends requests to them. It is safe for concurrent use.
type Client struct {
	cluster      cluster.Config
	mechanism    cluster.Mechanism // nil without SASL
	cfg          Config
	log          hclog.Logger
	identity     atomic.Pointer[cluster.Identity] // from the most recent connection; never nil
	probeTimeout atomic.Int64                     // time.Duration to wait for a broker before trying the next one
	throttles    throttleLog

	mu        sync.Mutex
	closed    bool
	id        string   // the cluster ID from Bind, or else from the first Metadata response
	bootstrap []string // the configured addresses, or the result of the latest broker lookup
	brokers   map[int32]Broker
	order     []int32              // keys of brokers, in Metadata order
	removed   map[string]time.Time // when an address was first missing from Metadata; see abortRemoved
	controls  map[string]*control
	rotation  int // a counter that changes which broker is tried first
}

// NewClient validates the configuration and returns a client with the default timeouts. Connections are opened on
// demand.
func NewClient(cfg cluster.Config, log hclog.Logger) (*Client, error) {
	return New(cfg, DefaultConfig(), log)
}

// New is like NewClient, but uses the timeouts and limits in cfg.
func New(cl cluster.Config, cfg Config, log hclog.Logger) (*Client, error) {
	if err := cl.Validate(); err != nil {
		return nil, fmt.Errorf("invalid cluster configuration: %w", err)
	}
	mechanism, err := cl.Mechanism()
	if err != nil {
		return nil, fmt.Errorf("invalid cluster configuration: %w", err)
	}

	c := &Client{
		cluster:   cl,
		mechanism: mechanism,
		cfg:       cfg,
		log:       log,
		bootstrap: cl.Bootstrap,
		removed:   make(map[string]time.Time),
		controls:  make(map[string]*control),
	}
	c.probeTimeout.Store(int64(cfg.ProbeTimeout))
	c.identity.Store(new(cl.Identity()))
	return c, nil
}

// Label names the cluster in error messages.
func (c *Client) Label() string { return c.cluster.Label() }

// Denied adds the cluster, the principal and the missing ACL to an authorization error. See [cluster.Identity.Denied].
func (c *Client) Denied(needed cluster.ACL, err error) error {
	return c.identity.Load().Denied(needed, err)
}

// topicError converts a Kafka error code to an error. operation is the ACL operation that the request needs on the
// topic.
func (c *Client) topicError(operation, topic string, code int16) error {
	if code == 0 {
		return nil
	}
	return c.Denied(cluster.TopicACL(operation, topic), kerr.ErrorForCode(code))
}

// ProduceError converts the error code of one partition in a Produce response to an error.
func (c *Client) ProduceError(topic string, code int16) error {
	if code == kerr.ClusterAuthorizationFailed.Code {
		return c.Denied(cluster.ACLOnCluster("IdempotentWrite"), kerr.ClusterAuthorizationFailed)
	}
	return c.topicError("Write", topic, code)
}

// Close closes the client's shared connections and fails their in-flight requests. It does not close connections
// returned by Dial. It is safe to call more than once.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	all := make([]*control, 0, len(c.controls))
	for _, ctl := range c.controls {
		all = append(all, ctl)
	}
	c.mu.Unlock()
	for _, ctl := range all {
		ctl.close()
	}
}

// Dial opens a dedicated connection to a broker. The caller must close it. Dial has no backoff, so the caller must
// limit its own retries.
func (c *Client) Dial(ctx context.Context, broker int32) (*Conn, error) {
	b, err := c.find(ctx, broker)
	if err != nil {
		return nil, err
	}
	return c.dial(ctx, broker, b.Addr, c.cfg.DialTimeout)
}

// Request sends req over the client's shared connection to a broker, using the highest version that the client and the
// broker both support. Unless req is a Produce request, it must be safe to send twice: Request repeats it if the
// connection has died, and tries several brokers in turn if broker is -1.
func (c *Client) Request(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	if broker < 0 {
		return c.requestAny(ctx, req, func(kmsg.Response) error { return nil })
	}
	b, err := c.find(ctx, broker)
	if err != nil {
		return nil, err
	}
	return repeatIfSilent(req, func() (kmsg.Response, error) {
		conn, err := c.control(ctx, b, c.cfg.DialTimeout)
		if err != nil {
			return nil, err
		}
		return conn.Call(ctx, req)
	})
}

// repeatIfSilent calls send a second time if its connection has died, so that the caller reports no failure of the
// broker.
func repeatIfSilent(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
	if r, err := send(); !errors.Is(err, network.ErrSilent) || req.Key() == keyProduce {
		return r, err
	}
	return send()
}

// find returns a broker's address. It refreshes the metadata once if the broker is unknown.
func (c *Client) find(ctx context.Context, id int32) (Broker, error) {
	for try := range 2 {
		c.mu.Lock()
		b, ok := c.brokers[id]
		c.mu.Unlock()
		if ok {
			return b, nil
		}
		if try > 0 {
			break
		}
		if _, err := c.metadata(ctx, []string{}); err != nil {
			return Broker{}, err
		}
	}
	return Broker{}, &LinkError{Op: opConnect, Cluster: c.cluster.Label(), Broker: id, Err: errUnknownBroker}
}

// requestAny sends a request that any broker can serve. If the cluster has a broker lookup and no known broker
// responds, requestAny looks up the brokers and tries again, because all of them may have been replaced.
func (c *Client) requestAny(
	ctx context.Context, req kmsg.Request, accept func(kmsg.Response) error,
) (kmsg.Response, error) {
	r, err := c.tryCandidates(ctx, req, accept)
	if err == nil || c.cluster.Lookup == nil {
		return r, err
	}
	resolved, lookupErr := c.cluster.Resolve(ctx)
	if lookupErr != nil && errclass.Rejected(err) {
		return nil, err
	}
	if lookupErr != nil {
		return nil, fmt.Errorf("%s: %w", c.cluster.Label(), lookupErr)
	}
	c.mu.Lock()
	c.bootstrap = resolved.Bootstrap
	c.mu.Unlock()
	return c.tryCandidates(ctx, req, accept)
}

// tryCandidates sends a request to one broker after another, until the accept function returns nil for a response.
func (c *Client) tryCandidates(
	ctx context.Context, req kmsg.Request, accept func(kmsg.Response) error,
) (kmsg.Response, error) {
	var errs []error
	for _, b := range c.candidates() {
		r, err := repeatIfSilent(req, func() (kmsg.Response, error) { return c.tryBroker(ctx, b, req) })
		if err == nil {
			if err = accept(r); err == nil {
				return r, nil
			}
			err = &requestError{peer: describePeer(c.cluster.Label(), b.ID, b.Addr), key: req.Key(), err: err}
		}
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			// A broker that hangs must not hide that another one has responded.
			if i := slices.IndexFunc(errs, errclass.Rejected); i >= 0 {
				return nil, errs[i]
			}
			peer := describePeer(c.cluster.Label(), b.ID, b.Addr)
			return nil, &requestError{peer: peer, key: req.Key(), err: &timeoutError{ctx.Err()}}
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		errs = append(errs, err)
	}
	if len(errs) == 0 {
		return nil, &LinkError{Op: "cannot send request", Cluster: c.cluster.Label(), Broker: -1, Err: errAllOverdue}
	}
	return nil, &allFailedError{errs}
}

// tryBroker sends req with a short timeout, because other brokers can serve it too. The timeout adapts: it doubles
// after a timeout and is four times the response time after a success. On a slow network, a large Metadata response or
// the roughly ten round trips of a TLS and SCRAM handshake can exceed any fixed short timeout.
func (c *Client) tryBroker(ctx context.Context, broker Broker, req kmsg.Request) (kmsg.Response, error) {
	limit := time.Duration(c.probeTimeout.Load())
	conn, err := c.control(ctx, broker, min(limit, c.cfg.DialTimeout))
	if err != nil {
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			c.setProbeTimeout(2 * limit)
		}
		return nil, err
	}

	short, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	started := time.Now()
	resp, err := conn.Call(short, req)
	switch {
	case err == nil:
		limit = 4 * time.Since(started)
	case short.Err() != nil && ctx.Err() == nil:
		limit *= 2
		err = &LinkError{
			Op:      opNoResponse(req.Key()),
			Cluster: c.cluster.Label(),
			Broker:  broker.ID,
			Addr:    broker.Addr,
			Err:     &timeoutError{err},
		}
	}
	c.setProbeTimeout(limit)
	return resp, err
}

func (c *Client) setProbeTimeout(d time.Duration) {
	c.probeTimeout.Store(int64(min(max(d, c.cfg.ProbeTimeout), c.cfg.RequestTimeout)))
}

// candidates lists the brokers to try for a request that any broker can serve: connected brokers, other known brokers,
// then the bootstrap addresses. It skips brokers with an overdue response. A broker that has rejected the latest connection
// comes before the unconnected ones, so that each failed request shows whether that broker still responds.
func (c *Client) candidates() []Broker {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rotation++
	var live, rejecting, idle []Broker
	seen := make(map[string]bool)
	sort := func(b Broker) {
		if seen[b.Addr] {
			return
		}
		seen[b.Addr] = true
		ctl := c.controls[b.Addr]
		conn := ctl.live()
		switch {
		case conn == nil && ctl != nil && ctl.rejected.Load() && len(rejecting) == 0:
			rejecting = append(rejecting, b)
		case conn == nil:
			idle = append(idle, b)
		case conn.OldestWait() < time.Duration(c.probeTimeout.Load()):
			live = append(live, b)
		}
	}

	for i := range c.order {
		sort(c.brokers[c.order[(i+c.rotation)%len(c.order)]])
	}
	connected := live[:min(len(live), triesPerKind)]
	unconnected := idle[:min(len(idle), triesPerKind)]
	live, idle = nil, nil
	for i := range c.bootstrap {
		sort(Broker{ID: -1, Addr: c.bootstrap[(i+c.rotation)%len(c.bootstrap)]})
	}
	return slices.Concat(connected, rejecting, unconnected, live, idle)
}

// checkClusterID stores the first cluster ID that it sees and returns a *ClusterError for any other ID. A broker's
// address may be reassigned to a broker of another cluster, and records must not be produced there.
func (c *Client) checkClusterID(id *string) error {
	if id == nil || c.cfg.AnyCluster {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.id != "" && c.id != *id {
		return &ClusterError{Want: c.id, Got: *id}
	}
	c.id = *id
	return nil
}

// Bind makes the client accept only the cluster with the given ID. If the client has used another cluster, it forgets
// those brokers and closes its shared connections. An empty ID changes nothing.
func (c *Client) Bind(id string) {
	var stale map[string]*control
	c.mu.Lock()
	if id != "" && c.id != "" && id != c.id {
		stale = c.controls
		c.controls = map[string]*control{}
		c.brokers = nil
		c.order = nil
	}
	c.id = cmp.Or(id, c.id)
	c.mu.Unlock()
	for _, ctl := range stale {
		ctl.close()
	}
}

// setBrokers stores the brokers from a Metadata response and closes the shared connections to addresses that are no
// longer in use.
func (c *Client) setBrokers(order []int32, brokers map[int32]Broker) {
	wanted := make(map[string]bool, len(brokers))
	for _, b := range brokers {
		wanted[b.Addr] = true
	}
	var unused []*control
	c.mu.Lock()
	for _, addr := range c.bootstrap {
		wanted[addr] = true
	}

	previous := c.brokers
	c.brokers = brokers
	c.order = order
	for addr, ctl := range c.controls {
		if !wanted[addr] {
			unused = append(unused, ctl)
			delete(c.controls, addr)
		}
	}
	c.mu.Unlock()
	for _, ctl := range unused {
		ctl.close()
	}
	c.abortRemoved(previous, brokers)
}
