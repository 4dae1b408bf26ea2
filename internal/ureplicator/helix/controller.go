package helix

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// ControllerDeps holds the dependencies of a Controller.
type ControllerDeps struct {
	Log        hclog.Logger
	Registerer prometheus.Registerer
	// Lead is called each time this controller becomes the leader, after the cluster state has been loaded. It must
	// return promptly when its context is canceled. That happens when leadership is lost, when ZooKeeper has not
	// responded for too long, or when the context of Run is canceled. If Lead returns earlier, the controller logs the
	// error and gives up leadership so that another process can become the leader.
	Lead func(ctx context.Context, t *Leadership) error
}

// Controller takes part in the leader election of a cluster. While it is the leader, it sends participants the state
// transitions that the ideal states require, and it writes the external views.
type Controller struct {
	cfg     ControllerConfig
	deps    ControllerDeps
	metrics *controllerMetrics

	mu     sync.Mutex
	leader string   // guarded by mu; last known leader
	open   *Session // guarded by mu; the latest ZooKeeper session, or nil if none was opened yet
	denied error    // guarded by mu; the ACL error that ended the last session, if any
}

// NewController returns a Controller, which is idle until Run is called. cfg must be valid.
func NewController(cfg ControllerConfig, deps ControllerDeps) *Controller {
	return &Controller{cfg: cfg, deps: deps, metrics: newControllerMetrics(deps.Registerer)}
}

// Leader returns the name of the last known leader, which may be this controller. It is empty if no leader is known.
func (c *Controller) Leader() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader
}

// ConnectionError returns the latest ZooKeeper connection error. If an ACL error ended the last session, it returns
// that error. It returns nil if the last connection attempt succeeded.
func (c *Controller) ConnectionError() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == nil || c.denied != nil {
		return c.denied
	}
	return c.open.ConnectionError()
}

func (c *Controller) setLeader(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leader != name {
		c.deps.Log.Info("leader changed", "leader", name)
	}
	c.leader = name
}

// recordDenied checks whether a session ended with an ACL error. If so, it stores the error for ConnectionError.
func (c *Controller) recordDenied(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.denied = nil
	if errors.Is(err, ErrDenied) {
		c.denied = err
	}
}

// Backoff between attempts after a session has ended with an error.
const (
	retryBase  = 100 * time.Millisecond
	retryLimit = 5 * time.Second
)

// Run takes part in the election until ctx is canceled. It then gives up leadership and returns nil. Errors are logged
// and retried.
func (c *Controller) Run(ctx context.Context) error {
	retry := backoff.New(retryBase, retryLimit)
	lastLogged := ""
	for {
		err := c.runSession(ctx, retry)
		c.setLeader("")
		c.recordDenied(err)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // cancellation is a normal shutdown
		}
		if text := fmt.Sprint(err); text != lastLogged { // log a repeated error only once
			c.deps.Log.Warn("controller session ended; retrying", "error", err)
			lastLogged = text
		}
		_ = retry.Wait(ctx) // the next iteration checks for cancellation
	}
}

// runSession opens a session and takes part in elections until the session ends, ctx is canceled or an error occurs.
func (c *Controller) runSession(ctx context.Context, retry *backoff.Backoff) error {
	session, err := Open(ctx, c.cfg.Config, c.deps.Log)
	if err != nil {
		return err
	}
	defer session.Close()
	c.mu.Lock()
	c.open = session
	c.mu.Unlock()

	// Cancel pending requests when the session ends.
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		select {
		case <-session.Done():
			cancel(session.Err())
		case <-ctx.Done():
		}
	})
	if err := NewAdmin(session, c.cfg.Cluster).CheckCluster(ctx); err != nil {
		return err
	}

	for {
		guard, err := c.elect(ctx, session)
		if err != nil {
			return err
		}
		c.recordDenied(nil)
		err = c.term(ctx, session, guard)
		c.setLeader("") // the new leader is not known yet
		if err != nil && !errors.Is(err, errSilent) && !errors.Is(err, errNotLeader) {
			return err
		}
		retry.Reset()
	}
}

// errSilent means that ZooKeeper has not responded for too long: the session has expired or soon will. The leader then
// gives up leadership.
var errSilent = errors.New("no response from ZooKeeper; the session may have expired")

// errNotLeader makes the leader give up leadership when the LEADER znode was deleted or belongs to another session.
var errNotLeader = errors.New("the LEADER znode is not owned by this session")

// term acts as the leader until leadership ends, and returns the reason why it ended.
func (c *Controller) term(ctx context.Context, s *Session, guard Guard) error {
	ctx, cancel := context.WithCancelCause(ctx)
	var children sync.WaitGroup
	defer children.Wait()
	defer cancel(nil)
	children.Go(func() { cancel(watchSilence(ctx, s)) })
	children.Go(func() { cancel(c.watchLeader(ctx, s)) })
	elected := newTerm(c, s, guard)
	c.deps.Log.Info("became the leader", "epoch", elected.Epoch(), "session", s.ID())
	defer c.deps.Log.Info("no longer the leader", "epoch", elected.Epoch(), "session", s.ID())

	if err := elected.prepare(ctx); err != nil {
		return endOfTerm(ctx, err)
	}

	c.metrics.leader.Set(1)
	defer c.metrics.leader.Set(0)
	if c.deps.Lead != nil {
		children.Go(func() {
			err := c.deps.Lead(ctx, elected)
			if ctx.Err() != nil {
				return
			}
			if err == nil {
				err = errors.New("the leadership callback returned early, while this controller was still the leader")
			}
			cancel(fmt.Errorf("lead: %w", err))
		})
	}
	err := elected.run(ctx)
	return endOfTerm(ctx, err)
}

// endOfTerm returns why a term has ended. If the term was canceled, err is only a consequence of the cause.
func endOfTerm(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// silenceChecks is the number of times per SilenceLimit interval that the leader checks whether ZooKeeper still
// responds.
const silenceChecks = 20

// watchSilence returns errSilent when ZooKeeper has not responded for SilenceLimit, so that the leader stops before its
// session can expire. The time is measured from when the last successful request was sent.
func watchSilence(ctx context.Context, s *Session) error {
	for s.Silence() < s.SilenceLimit() {
		if !backoff.Sleep(ctx, s.SilenceLimit()/silenceChecks) {
			return nil
		}
	}
	return errSilent
}

// watchLeader returns errNotLeader when this session no longer owns the LEADER znode.
func (c *Controller) watchLeader(ctx context.Context, s *Session) error {
	for {
		changed := make(chan struct{}, 1)
		_, stat, err := s.Get(ctx, c.cfg.Cluster.leader(), func() { changed <- struct{}{} })
		switch {
		case errors.Is(err, ErrNotFound), err == nil && stat.Owner != s.ID():
			return errNotLeader
		case err != nil:
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// keyEpoch is the record field that counts the elections won by Causeway controllers. The leader's writes are fenced by
// the version of the epoch znode, not by this field.
const (
	keyEpoch           = "EPOCH"
	keyLeader          = "LEADER"
	maxHistory         = 10
	epochDir           = "causeway"
	epochNode          = "epoch"
	historyDate        = "2006-01-02-15:04:05"
	campaignRetryDelay = 10 * time.Millisecond
)

// epochPath returns the path of the epoch znode, which is written in every election.
func (c Cluster) epochPath() string { return c.Property(epochDir, epochNode) }

// elect blocks until this session owns the LEADER znode. It both watches and polls that znode, and never has more than
// one watch on it.
func (c *Controller) elect(ctx context.Context, s *Session) (Guard, error) {
	changed := make(chan struct{}, 1)
	watched := false
	for {
		var notify Notify
		if !watched {
			notify = func() { backoff.Wake(changed) }
		}
		guard, won, err := c.campaign(ctx, s, notify)
		if won {
			c.setLeader(c.cfg.Name)
			return guard, nil
		}
		if err != nil && !errors.Is(err, ErrBadVersion) && !errors.Is(err, ErrLost) && !errors.Is(err, ErrNotFound) {
			return Guard{}, err
		}

		wait := pollInterval
		if err != nil { // another controller won the election, or the response was lost
			wait = campaignRetryDelay
		} else {
			watched = true
		}

		select {
		case <-changed:
			watched = false
		case <-time.After(wait):
		case <-ctx.Done():
			return Guard{}, context.Cause(ctx)
		}
	}
}

// campaign makes one attempt to become the leader and reports whether it succeeded. It writes the epoch znode and
// creates LEADER in one transaction, which fences all later writes of earlier leaders. If another controller is the
// leader, campaign returns no error, and notify is called when LEADER changes.
func (c *Controller) campaign(ctx context.Context, session *Session, notify Notify) (Guard, bool, error) {
	leader, stat, err := session.GetRecord(ctx, c.cfg.Cluster.leader(), notify)
	unreadable := errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty)
	switch {
	// A persistent LEADER znode was copied from another ZooKeeper or created by hand. It would never expire.
	case stat.Owner == "" && (err == nil || unreadable):
		c.deps.Log.Warn("deleting LEADER znode that is not ephemeral", "path", c.cfg.Cluster.leader())
		if err = session.DeleteTreeAtVersion(ctx, c.cfg.Cluster.leader(), stat.Version); err != nil {
			return Guard{}, false, err
		}
		return Guard{}, false, ErrBadVersion // make the caller read LEADER again
	case err == nil && stat.Owner == session.ID() && leader.ID == c.cfg.Name:
		return c.guard(ctx, session)
	case err == nil:
		c.setLeader(leader.ID)
		return Guard{}, false, nil
	case unreadable: // another session owns LEADER, although the leader's name cannot be read
		c.setLeader("")
		return Guard{}, false, nil
	case !errors.Is(err, ErrNotFound):
		return Guard{}, false, err
	}

	c.setLeader("")
	epoch, version, err := c.readEpoch(ctx, session)
	if err != nil {
		return Guard{}, false, err
	}
	set, create, err := c.electionRecords(session, epoch+1)
	if err != nil {
		return Guard{}, false, err
	}

	err = session.Multi(ctx, zkconn.SetOp(c.cfg.Cluster.epochPath(), set, version),
		zkconn.CreateEphemeralOp(c.cfg.Cluster.leader(), create))
	if errors.Is(err, ErrExists) { // make the caller read LEADER again and watch it
		return Guard{}, false, ErrBadVersion
	}
	if err != nil {
		return Guard{}, false, err
	}
	return Guard{Path: c.cfg.Cluster.epochPath(), Version: version + 1}, true, nil
}

// electionRecords returns the encoded records for the epoch znode and the LEADER znode.
func (c *Controller) electionRecords(s *Session, epoch int64) (set, create []byte, err error) {
	counter := NewRecord(epochNode)
	counter.Simple[keyEpoch] = strconv.FormatInt(epoch, 10)
	counter.Simple[keyLeader] = c.cfg.Name
	counter.Simple[keySessionID] = s.ID()
	if set, err = counter.Encode(); err != nil {
		return nil, nil, err
	}

	leader := NewRecord(c.cfg.Name)
	leader.Simple[keySessionID] = s.ID()
	leader.Simple[keyHelixVersion] = PublishedVersion
	leader.Simple[keyLiveInstance] = processName()
	create, err = leader.Encode()
	return set, create, err
}

// guard returns the znode version check that fences former leaders. It is used when this session turns out to be the
// leader already. That can happen if the response to the election transaction was lost.
func (c *Controller) guard(ctx context.Context, s *Session) (Guard, bool, error) {
	record, stat, err := s.GetRecord(ctx, c.cfg.Cluster.epochPath(), nil)
	if err != nil {
		return Guard{}, false, err
	}
	if record.Simple[keySessionID] != s.ID() {
		return Guard{}, false, fmt.Errorf("%w: the epoch znode was written by session %q",
			ErrRejected, record.Simple[keySessionID])
	}
	return Guard{Path: c.cfg.Cluster.epochPath(), Version: stat.Version}, true, nil
}

// readEpoch returns the controller epoch and the version of its znode, and creates the znode if necessary. If the
// stored epoch is unreadable, counting restarts at 0. That is safe because fencing uses only the znode version.
func (c *Controller) readEpoch(ctx context.Context, s *Session) (epoch int64, version int32, err error) {
	at := c.cfg.Cluster.epochPath()
	record, stat, err := s.GetRecord(ctx, at, nil)
	if errors.Is(err, ErrNotFound) {
		var empty []byte
		if empty, err = NewRecord(path.Base(at)).Encode(); err != nil {
			return 0, 0, err
		}
		if err = s.CreateAll(ctx, at, empty); err != nil && !errors.Is(err, ErrExists) {
			return 0, 0, err
		}
		record, stat, err = s.GetRecord(ctx, at, nil)
	}
	if errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty) {
		return 0, stat.Version, nil
	}
	if err != nil {
		return 0, 0, err
	}

	epoch, err = strconv.ParseInt(record.Simple[keyEpoch], 10, 64)
	if err != nil {
		epoch = 0
	}
	return epoch, stat.Version, nil
}

// install does what every newly elected Helix controller must do. It adds an entry to the controller history and
// overwrites the state model definition.
func (t *Leadership) install(ctx context.Context) error {
	name := t.c.cfg.Name
	now := time.Now()
	cluster := string(t.c.cfg.Cluster)
	err := t.admin.update(ctx, updateTarget{
		path: t.c.cfg.Cluster.controllerHistory(),
		id:   keyHistory,
	}, func(r *Record) error {
		entry := fmt.Sprintf("{DATE=%s, CONTROLLER=%s, TIME=%d}", now.Format(historyDate), name, now.UnixMilli())
		r.List[cluster] = newest(append(r.List[cluster], name), maxHistory)
		r.List[keyHistory] = newest(append(r.List[keyHistory], entry), maxHistory)
		return nil
	})
	if err != nil && !errors.Is(err, ErrMalformed) { // the history is only informational
		return err
	}

	model := stateModelRecord()
	write := func(r *Record) error {
		*r = *model.Clone()
		return nil
	}
	err = t.admin.update(ctx, updateTarget{path: t.c.cfg.Cluster.stateModel(OnlineOffline), id: OnlineOffline}, write)
	if !errors.Is(err, ErrMalformed) {
		return err
	}

	// A malformed state model cannot be updated, so it is overwritten.
	data, err := model.Encode()
	if err != nil {
		return err
	}
	return t.admin.transact(ctx, zkconn.SetOp(t.c.cfg.Cluster.stateModel(OnlineOffline), data, AnyVersion))
}

// newest returns the last n entries of a history.
func newest(list []string, n int) []string { return list[max(0, len(list)-n):] }
