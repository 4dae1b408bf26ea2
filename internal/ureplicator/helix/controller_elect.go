package helix

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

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
	changed, watched := make(chan struct{}, 1), false
	for {
		var notify Notify
		if !watched {
			notify = func(Event) { trySignal(changed) }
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
		timer := time.NewTimer(wait)
		select {
		case <-changed:
			watched = false
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return Guard{}, context.Cause(ctx)
		}
		timer.Stop()
	}
}

// campaign makes one attempt to become the leader and reports whether it succeeded. It writes the epoch znode and
// creates LEADER in one transaction, which fences all later writes of earlier leaders. If another controller is the
// leader, campaign returns no error, and notify is called when LEADER changes.
func (c *Controller) campaign(ctx context.Context, s *Session, notify Notify) (Guard, bool, error) {
	leader, stat, err := s.GetRecord(ctx, c.cfg.Cluster.leader(), notify)
	unreadable := errors.Is(err, ErrMalformed) || errors.Is(err, ErrEmpty)
	switch {
	// A persistent LEADER znode was copied from another ZooKeeper or created by hand. It would never expire.
	case stat.Owner == "" && (err == nil || unreadable):
		c.deps.Log.Warn("deleting LEADER znode that is not ephemeral", "path", c.cfg.Cluster.leader())
		if err = s.DeleteTreeAtVersion(ctx, c.cfg.Cluster.leader(), stat.Version); err == nil {
			err = ErrBadVersion
		}
		return Guard{}, false, err
	case err == nil && stat.Owner == s.ID() && leader.ID == c.cfg.Name:
		return c.guard(ctx, s)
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
	epoch, version, err := c.readEpoch(ctx, s)
	if err != nil {
		return Guard{}, false, err
	}
	set, create, err := c.electionRecords(s, epoch+1)
	if err != nil {
		return Guard{}, false, err
	}
	err = s.Multi(ctx, zkconn.SetOp(c.cfg.Cluster.epochPath(), set, version), zkconn.CreateEphemeralOp(c.cfg.Cluster.leader(), create))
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
	e := NewRecord(epochNode)
	e.Simple[keyEpoch], e.Simple[keyLeader] = strconv.FormatInt(epoch, 10), c.cfg.Name
	e.Simple[keySessionID] = s.ID()
	if set, err = e.Encode(); err != nil {
		return nil, nil, err
	}
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	l := NewRecord(c.cfg.Name)
	l.Simple[keySessionID], l.Simple[keyHelixVersion] = s.ID(), PublishedVersion
	l.Simple[keyLiveInstance] = fmt.Sprintf("%d@%s", os.Getpid(), host)
	create, err = l.Encode()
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
		return Guard{}, false, fmt.Errorf("%w: the epoch znode was written by session %q", ErrRejected, record.Simple[keySessionID])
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
func (t *Term) install(ctx context.Context) error {
	name, now := t.c.cfg.Name, time.Now()
	cluster := string(t.c.cfg.Cluster)
	err := t.admin.update(ctx, updateTarget{path: t.c.cfg.Cluster.controllerHistory(), id: keyHistory}, func(r *Record) error {
		entry := fmt.Sprintf("{DATE=%s, CONTROLLER=%s, TIME=%d}", now.Format(historyDate), name, now.UnixMilli())
		r.List[cluster] = newest(append(r.List[cluster], name))
		r.List[keyHistory] = newest(append(r.List[keyHistory], entry))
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
	if errors.Is(err, ErrMalformed) {
		var data []byte
		if data, err = model.Encode(); err == nil {
			err = t.admin.transact(ctx, zkconn.SetOp(t.c.cfg.Cluster.stateModel(OnlineOffline), data, AnyVersion))
		}
	}
	return err
}

func newest(list []string) []string { return list[max(0, len(list)-maxHistory):] }
