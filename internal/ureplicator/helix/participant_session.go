package helix

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// errNameLost means that the session is alive but no longer owns the live instance znode. This happens only if the
// znode is deleted manually.
var errNameLost = errors.New("the live instance znode was deleted or replaced by another client")

const (
	// rescanInterval is how often the message queue is polled, in case a watch event is lost.
	rescanInterval = 30 * time.Second
	// checksPerLimit is the number of times per SilenceLimit interval that a suspended participant checks whether
	// ZooKeeper responds again.
	checksPerLimit = 50
)

// participantSession holds the state of a participant during one ZooKeeper session. Its run method starts three loops:
// messageLoop reads the queue, reportLoop writes the current states, and watchSilence detects that ZooKeeper is not
// responding. Each transition runs in its own goroutine.
type participantSession struct {
	p           *Participant
	session     *Session
	cluster     Cluster
	instance    string
	log         hclog.Logger
	startedAt   time.Time
	oldSessions []string           // earlier sessions found by join
	reports     map[string]*report // by resource; used by join, then only by reportLoop
	synced      time.Time          // when requestSync last notified the controller; used only by messageLoop

	slots chan struct{}  // semaphore that limits the running transitions
	ready chan struct{}  // signaled when a result is appended to the finished field
	fails chan struct{}  // signaled when a partition enters ERROR
	work  sync.WaitGroup // transition goroutines

	mu       sync.Mutex
	states   map[Partition]State    // guarded by mu; states that the handler has reached
	jobs     map[Partition]*job     // guarded by mu; unfinished transitions
	failures map[Partition]*failure // guarded by mu; partitions that have failed since they were last ONLINE
	known    map[string]bool        // guarded by mu; queued messages that have already been read
	finished []messageResult        // guarded by mu; results not yet reported
}

// failure holds the retry state of a partition that has been in ERROR.
type failure struct {
	times   int // consecutive failures
	retryAt time.Time
}

func newParticipantSession(p *Participant, s *Session) *participantSession {
	return &participantSession{
		p:         p,
		session:   s,
		cluster:   p.cfg.Cluster,
		instance:  p.cfg.Instance,
		log:       p.log,
		startedAt: time.Now(),
		reports:   map[string]*report{},
		slots:     make(chan struct{}, p.cfg.Concurrency),
		ready:     make(chan struct{}, 1),
		fails:     make(chan struct{}, 1),
		states:    map[Partition]State{},
		jobs:      map[Partition]*job{},
		known:     map[string]bool{},
		failures:  map[Partition]*failure{},
	}
}

// run processes messages until the session ends, ctx is canceled or the live instance znode is lost. It waits for all
// transitions before it returns.
func (t *participantSession) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return t.messageLoop(ctx) })
	group.Go(func() error { return t.reportLoop(ctx) })
	group.Go(func() error { return t.watchSilence(ctx) })
	group.Go(func() error {
		select {
		case <-t.session.Done():
			return t.session.Err()
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if t.p.deps.Joined != nil {
		group.Go(func() error {
			t.p.deps.Joined(ctx, t.session)
			return nil
		})
	}
	err := group.Wait()
	t.work.Wait()
	return err
}

// partitionsToReset returns the partitions to pass to Handler.Reset, because the handler may still be running them.
func (t *participantSession) partitionsToReset() []Partition {
	t.mu.Lock()
	defer t.mu.Unlock()
	var toReset []Partition
	for p, state := range t.states {
		if state != Offline && t.jobs[p] == nil {
			toReset = append(toReset, p)
		}
	}
	for p := range t.jobs { // partitions whose transition was interrupted
		toReset = append(toReset, p)
	}
	slices.SortFunc(toReset, Partition.compare)
	return toReset
}

func (p Partition) compare(o Partition) int {
	return cmp.Or(cmp.Compare(p.Resource, o.Resource), cmp.Compare(p.Name, o.Name))
}

// messageLoop watches the message queue and the live instance znode, and retries partitions that are in ERROR.
func (t *participantSession) messageLoop(ctx context.Context) error {
	queue := make(chan struct{}, 1)
	live := make(chan struct{}, 1)
	backoff.Wake(queue)
	backoff.Wake(live)
	ticker := time.NewTicker(rescanInterval)
	defer ticker.Stop()

	retry := time.NewTimer(neverDue)
	defer retry.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-live:
			err = t.watchLiveInstance(ctx, func() { backoff.Wake(live) })
		case <-queue:
			err = t.scan(ctx, func() { backoff.Wake(queue) })
			if errors.Is(err, ErrNotFound) {
				t.log.Warn("message queue znode was deleted; recreating it", "error", err)
				err = t.createDirs(ctx, t.cluster.instanceDirs(t.instance))
				backoff.Wake(queue)
			}
		case <-t.fails:
			retry.Reset(t.retry(ctx, time.Now()))
		case now := <-retry.C:
			retry.Reset(t.retry(ctx, now))
		case <-ticker.C:
			if err = t.scan(ctx, nil); errors.Is(err, ErrNotFound) { // the watch handles a deleted queue
				err = nil
			}
		}
		if err != nil {
			return err
		}
	}
}

func (t *participantSession) watchLiveInstance(ctx context.Context, notify Notify) error {
	found, stat, err := t.session.Exists(ctx, t.cluster.liveInstance(t.instance), notify)
	if err != nil {
		return err
	}
	if !found || stat.Owner != t.session.ID() {
		return errNameLost
	}
	return nil
}

// watchSilence suspends the handler when ZooKeeper stops responding, before the session can expire and the partitions
// can be reassigned. It resumes the handler if the session turns out to be alive.
func (t *participantSession) watchSilence(ctx context.Context) error {
	limit := t.session.SilenceLimit()
	for wait := limit; backoff.Sleep(ctx, wait); {
		silence := t.session.Silence()
		switch {
		case silence >= limit && !t.p.suspended:
			t.p.suspend()
		case silence < limit && t.p.suspended:
			owned, err := t.ownsLiveInstance(ctx)
			if err != nil {
				return err
			}
			if !owned {
				return errNameLost
			}
			t.p.resume()
		}
		wait = max(limit-silence, time.Millisecond)
		if t.p.suspended {
			wait = limit / checksPerLimit
		}
	}
	return ctx.Err()
}

// scan reads and processes the new messages in the queue.
func (t *participantSession) scan(ctx context.Context, notify Notify) error {
	names, err := t.session.Children(ctx, t.cluster.messages(t.instance), notify)
	if err != nil {
		return err
	}
	fresh := t.newMessages(names)
	records, err := t.session.getRecords(ctx, t.cluster.messages(t.instance), fresh, func(path string, err error) {
		t.p.metrics.messages.WithLabelValues(leave.String()).Inc()
		t.log.Warn("skipping malformed Helix message", "path", path, "error", err)
	})
	if err != nil {
		return err
	}

	var found []*Message
	for i, record := range records {
		if record != nil {
			found = append(found, parseMessage(fresh[i], record))
		}
	}
	slices.SortStableFunc(found, func(a, b *Message) int { return a.Created.Compare(b.Created) })
	return t.process(ctx, found)
}

// newMessages returns the message names that were not in the previous listing of the queue, and stores the new listing.
func (t *participantSession) newMessages(names []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := make(map[string]bool, len(names))
	fresh := []string{}
	for _, name := range names {
		known[name] = true
		if !t.known[name] {
			fresh = append(fresh, name)
		}
	}
	t.known = known
	return fresh
}

// process handles new messages. It handles cancellation messages first. A cancellation then also works if it was read
// from the queue together with its transition message.
func (t *participantSession) process(ctx context.Context, messages []*Message) error {
	now := time.Now()
	newer := false
	var rest, cancels []*Message
	t.mu.Lock()
	state := t.participantStateLocked(now)
	for _, m := range messages {
		if state.decide(m).action == cancel {
			cancels = append(cancels, m)
		} else {
			rest = append(rest, m)
		}
	}

	for _, m := range cancels {
		rest = t.cancelLocked(m, rest)
	}
	for _, m := range rest {
		d := state.decide(m)
		t.p.metrics.messages.WithLabelValues(d.action.String()).Inc()
		t.logDecision(m, d)
		switch d.action {
		case run:
			t.startJobsLocked(ctx, m, d)
		case stale:
			newer = newer || m.Created.After(t.startedAt)
			t.finishLocked(messageResult{message: m})
		case discard:
			t.finishLocked(messageResult{message: m, resendStates: d.resendStates})
		case leave, cancel:
		}
	}
	t.mu.Unlock()
	if newer && now.Sub(t.synced) >= minSyncInterval {
		t.synced = now
		return t.requestSync(ctx)
	}
	return nil
}

func (t *participantSession) logDecision(m *Message, d decision) {
	if d.expected() {
		t.log.Debug("received Helix message", "id", m.ID, "type", m.Type, "resource", m.Resource,
			"from", string(m.From), "to", string(m.To), "action", d.action.String(), "reason", d.reason)
		return
	}
	t.log.Warn("received unexpected Helix message", "id", m.ID, "type", m.Type, "resource", m.Resource,
		"action", d.action.String(), "reason", d.reason, "missing", strings.Join(m.invalidFields(), ","))
}

func (t *participantSession) participantStateLocked(now time.Time) participantState {
	return participantState{
		instance: t.instance,
		session:  t.session.ID(),
		now:      now,
		state:    func(p Partition) State { return cmp.Or(t.states[p], Offline) },
		busy:     func(p Partition) bool { return t.jobs[p] != nil },
	}
}

// cancelLocked handles the cancellation message m. It cancels the matching transitions that have not started yet,
// including those in the argument messages. It deletes both m and the canceled message, and returns the remaining
// messages. A running transition is not interrupted, because it may be partly done.
func (t *participantSession) cancelLocked(m *Message, messages []*Message) []*Message {
	t.finishLocked(messageResult{message: m})
	same := func(o *Message) bool { return o.From == m.From && o.To == m.To && o.Resource == m.Resource }
	for _, name := range m.Partitions {
		if j := t.jobs[Partition{m.Resource, name}]; j != nil && !j.started && same(j.parent.message) {
			j.cancelled = true
		}
	}
	return slices.DeleteFunc(messages, func(o *Message) bool {
		hit := o.Type == msgTransition && o.TargetSession == t.session.ID() && same(o) &&
			slices.Equal(o.Partitions, m.Partitions)
		if hit {
			t.finishLocked(messageResult{message: o})
		}
		return hit
	})
}

// minSyncInterval limits how frequently a participant asks the controller to read the live instances again.
const minSyncInterval = 2 * time.Second

// requestSync notifies the controller that it is sending messages to an expired session.
func (t *participantSession) requestSync(ctx context.Context) error {
	r := NewRecord(sessionSync)
	r.Simple = map[string]string{
		keyMsgID:         sessionSync,
		keyMsgType:       msgSessionChange,
		keyMsgState:      msgNew,
		keySource:        t.instance,
		keySourceType:    "PARTICIPANT",
		keyTarget:        controllerName,
		keyTargetSession: anySession,
		keyRetryCount:    "0",
		keyTimeout:       "-1",
		keyCreated:       strconv.FormatInt(time.Now().UnixMilli(), 10),
	}

	data, err := r.Encode()
	if err != nil {
		return err
	}
	err = t.session.Create(ctx, t.cluster.controllerMessage(sessionSync), data)
	if errors.Is(err, ErrExists) || errors.Is(err, ErrLost) || errors.Is(err, ErrNotFound) { // the request is best effort
		return nil
	}
	return err
}
