package coordination

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kv"
	"github.com/causeway-mirror/causeway/internal/route"
)

// leaveTimeout limits the requests with which a stopping node announces that it leaves. Without them, its session
// simply expires.
const leaveTimeout = 2 * time.Second

// ErrDuplicateID means that another live process of the deployment has the same ID and role.
var ErrDuplicateID = errors.New("the process ID is already in use")

// Process identifies one run of a process. A process has one Node for each cluster that holds state, and its nodes
// share the Process, so that all groups order the candidates in the same way.
type Process struct {
	session string // random; distinguishes processes with the same ID
	started time.Time
	verdict atomic.Pointer[error] // the first decision of any group: a nil error if it has admitted the process
}

// NewProcess returns the identity of a process that starts now.
func NewProcess() *Process { return &Process{session: rand.Text(), started: time.Now().UTC()} }

// Session returns a random ID that no other process has.
func (p *Process) Session() string { return p.session }

// decide records that a group admits the process (reason is nil) or rejects it, and returns why the process is refused,
// or nil. Only the first decision counts, so nothing that happens in a group can end a process that was admitted.
func (p *Process) decide(reason error) error {
	if reason != nil {
		reason = fmt.Errorf("%w: %w", ErrRefused, reason)
	}
	p.verdict.CompareAndSwap(nil, &reason)
	return *p.verdict.Load()
}

func (p *Process) admitted() bool {
	verdict := p.verdict.Load()
	return verdict != nil && *verdict == nil
}

// NodeConfig describes one node.
type NodeConfig struct {
	Process *Process // nil if the node is the only node of its process
	ID      string
	Address string // base URL of the node's API; may be empty
	Host    string // the name of the node's machine
	// Worker and Candidate are the roles of the node. A candidate may be elected as the leading controller.
	Worker, Candidate bool
	// ForgetAfter is how long the leader keeps the records of a worker that is gone and has no partitions.
	ForgetAfter time.Duration
}

// DefaultNodeConfig returns a configuration that has only the timeout.
func DefaultNodeConfig() NodeConfig {
	return NodeConfig{ForgetAfter: 10 * time.Minute}
}

// Node is one process's membership in a deployment. It is safe for concurrent use.
type Node struct {
	campaigns sync.Map // the keys are the names of the routes for which RouteClient.Campaign is running

	cfg     NodeConfig
	state   kv.Store
	group   Group
	log     hclog.Logger
	session string
	start   func() // joins the group once
	stop    func()
	routes  atomic.Pointer[map[string]route.Digests] // see Describe
	altered chan struct{}                            // signals that describe has a new result
	running sync.WaitGroup

	mu      sync.Mutex
	status  *status
	changed chan struct{} // closed and replaced together with status
}

// status is an immutable snapshot of a node's membership.
type status struct {
	// The Group sets these fields.
	member  string    // the node's member ID; empty while it has none
	members *[]string // the member IDs after the latest rebalance; replaced, never modified
	expired bool      // the group may have evicted the node, so the node must not lead
	problem error     // why the node cannot reach or join the group, or nil
	foreign error     // names the members that may keep the node from joining, or nil

	// Node.follow sets these fields.
	recorded string  // the member ID for which the node's record is stored
	rejected error   // why the store has rejected that record, or nil
	roster   *roster // the latest roster; it stays valid during a rebalance or an outage

	refused error // permanent: the process cannot join
}

// NewNode returns a node that has not joined its group yet. The caller must call Close, and must keep state open until
// then.
func NewNode(ctx context.Context, cfg NodeConfig, state kv.Store, group Group, log hclog.Logger) *Node {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	cfg.Process = cmp.Or(cfg.Process, NewProcess())
	node := &Node{
		cfg:     cfg,
		state:   state,
		group:   group,
		log:     log,
		session: cfg.Process.session,
		stop:    cancel,
		status:  &status{members: new([]string), roster: &roster{}, expired: true},
		changed: make(chan struct{}),
		altered: make(chan struct{}, 1),
	}
	node.Describe(nil)
	node.start = sync.OnceFunc(func() {
		node.running.Go(func() { node.follow(ctx) })
		node.running.Go(func() { group.keep(ctx, node) })
	})
	return node
}

// Join starts to take part in the group, and does not wait for the cluster. RouteClient.Campaign and the Run method of a
// member call it. A process that has not passed the route check therefore cannot be elected.
func (n *Node) Join() { n.start() }

// Problem returns the reason why the node cannot use the store or the group at the moment, or nil. It does no I/O.
func (n *Node) Problem() error {
	s, _ := n.snapshot()
	return cmp.Or(s.refused, n.state.Problem(), s.rejected, s.foreign, s.problem, s.roster.Omitted[n.session])
}

// Conflict returns the reason why the roster omits a live process, or nil. It does no I/O.
func (n *Node) Conflict() error {
	s, _ := n.snapshot()
	for _, session := range slices.Sorted(maps.Keys(s.roster.Omitted)) {
		return s.roster.Omitted[session]
	}
	return nil
}

// reportInterval is how often Monitor checks for a problem.
const reportInterval = time.Second

// Monitor logs the problems of the store and the group until ctx ends. It logs a problem when two consecutive checks
// have seen one, because shorter problems are normal, for example while a partition leader changes. If the state file
// can no longer be written, Monitor returns that error, and the process must stop.
func (n *Node) Monitor(ctx context.Context) error {
	failing := false
	logged := ""
	for backoff.Sleep(ctx, reportInterval) {
		err := n.Problem()
		switch {
		case errors.Is(err, kv.ErrWriteFailed):
			return err
		case err != nil && failing && err.Error() != logged:
			logged = err.Error()
			n.log.Error("coordination is failing; running partitions continue, but no partition starts or moves",
				"error", err)
		case err == nil && logged != "":
			logged = ""
			n.log.Info("coordination has recovered")
		}
		failing = err != nil
	}
	return nil
}

// String names the node's group for an operator.
func (n *Node) String() string { return n.group.String() }

// Close leaves the group. It may be called more than once.
func (n *Node) Close() {
	n.stop()
	n.running.Wait()
}

// snapshot returns the status, and a channel that is closed when the status changes.
func (n *Node) snapshot() (*status, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.status, n.changed
}

func (n *Node) update(change func(*status)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	next := *n.status
	change(&next)
	if next != *n.status {
		n.status = &next
		close(n.changed)
		n.changed = make(chan struct{})
	}
}

func (n *Node) leads(s *status) bool { return s.roster.Leader == n.session && !s.expired }

// decide is Process.decide. If the process is refused, the node leaves its group and decide returns false.
func (n *Node) decide(reason error) bool {
	refused := n.cfg.Process.decide(reason)
	if refused != nil {
		n.update(func(s *status) {
			s.refused = refused
			s.expired = true
		})
		n.stop()
	}
	return refused == nil
}

// describe returns the record of the node.
func (n *Node) describe() participant {
	s, _ := n.snapshot()
	return participant{
		ID:        n.cfg.ID,
		Session:   n.session,
		Started:   n.cfg.Process.started,
		Address:   n.cfg.Address,
		Host:      n.cfg.Host,
		Routes:    *n.routes.Load(),
		Worker:    n.cfg.Worker,
		Candidate: n.cfg.Candidate,
		Admitted:  n.cfg.Process.admitted(),
		Omits:     slices.Sorted(maps.Keys(s.roster.Omitted)),
	}
}
