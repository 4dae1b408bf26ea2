package helix

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// historyLength is the number of joins kept in an instance's history, the same as in newer Java participants.
const historyLength = 20

// join makes the instance a member of the cluster. It creates the instance's znodes, waits until no other session uses
// the instance name, copies the partitions of earlier sessions into this session as OFFLINE, and creates the live
// instance znode.
func (t *participantSession) join(ctx context.Context) error {
	if err := NewAdmin(t.session, t.cluster).CheckCluster(ctx); err != nil {
		return err
	}
	if err := t.setUp(ctx); err != nil {
		return err
	}
	if err := t.register(ctx); err != nil {
		return err
	}
	t.deleteOldSessions(ctx)
	if err := t.recordHistory(ctx, time.Now(), true); err != nil {
		t.log.Debug("failed to write the instance history", "error", err)
	}
	return nil
}

// setUp checks that the instance's config and directories exist, and creates them if the cluster allows auto-join.
func (t *participantSession) setUp(ctx context.Context) error {
	dirs := t.cluster.instanceDirs(t.instance)
	needed := append([]string{t.cluster.configParticipant(t.instance)}, dirs[:requiredInstanceDirs]...)
	err := t.session.checkSetUp(ctx, "instance "+t.instance, needed)
	if err == nil { // only some Helix versions require the remaining directories
		return t.createDirs(ctx, dirs[requiredInstanceDirs:])
	}
	if !errors.Is(err, ErrNotSetUp) {
		return err
	}

	config, _, configErr := t.session.GetRecord(ctx, t.cluster.configCluster(), nil)
	if configErr != nil && !errors.Is(configErr, ErrEmpty) && !errors.Is(configErr, ErrMalformed) {
		return configErr
	}
	if configErr != nil || !config.flag(keyAutoJoin) {
		return fmt.Errorf("%w, and auto-join is not enabled in the cluster config (%s)", err, keyAutoJoin)
	}

	data, err := newInstanceRecord(t.instance).Encode()
	if err != nil {
		return err
	}
	err = t.session.CreateAll(ctx, t.cluster.configParticipant(t.instance), data)
	if err != nil && !errors.Is(err, ErrExists) {
		return err
	}
	return t.createDirs(ctx, dirs)
}

func (t *participantSession) createDirs(ctx context.Context, dirs []string) error {
	for _, dir := range dirs {
		if err := t.session.CreateAll(ctx, dir, nil); err != nil && !errors.Is(err, ErrExists) {
			return err
		}
	}
	return nil
}

// register creates the live instance znode and the current states of this session, in one transaction if possible.
// Other clients then never see the instance without its states, and if two processes use the same name, the second one
// changes nothing.
func (t *participantSession) register(ctx context.Context) error {
	live := NewRecord(t.instance)
	live.Simple[keySessionID] = t.session.ID()
	live.Simple[keyHelixVersion] = PublishedVersion
	live.Simple[keyLiveInstance] = processName()
	data, err := live.Encode()
	if err != nil {
		return err
	}

	liveOp := zkconn.CreateEphemeralOp(t.cluster.liveInstance(t.instance), data)
	for {
		if err := t.awaitName(ctx); err != nil {
			return err
		}
		ops, err := t.carryOver(ctx)
		if err != nil {
			return err
		}
		registered, needsFallback, err := t.registerAtomically(ctx, liveOp, ops)
		if needsFallback {
			registered, err = t.registerInSteps(ctx, liveOp, ops)
		}
		if registered || err != nil {
			return err
		}
	}
}

// registerAtomically tries to create the live instance znode and the current states in one transaction. It returns
// needsFallback if the states are too large for one transaction, or if one of their znodes cannot be created. Both
// boolean results are false if another process took the instance name first. They are also false if the response was
// lost and the transaction was not applied.
func (t *participantSession) registerAtomically(
	ctx context.Context, liveOp Op, ops []Op,
) (registered, needsFallback bool, err error) {
	all := append(slices.Clone(ops), liveOp)
	if len(zkconn.Chunks(all, len(all))) > 1 {
		return false, true, nil
	}
	err = t.session.Multi(ctx, all...)
	if err == nil {
		return true, false, nil
	}
	if failed, ok := errors.AsType[*MultiError](err); ok && failed.Index < len(ops) {
		return false, true, nil
	}
	if !errors.Is(err, ErrLost) && !errors.Is(err, ErrExists) {
		return false, false, err
	}
	registered, err = t.ownsLiveInstance(ctx)
	return registered, false, err
}

// registerInSteps creates the live instance znode first and the current states afterwards, like Helix 0.6.8. It is the
// fallback for registerAtomically. It returns false if this session did not get the live instance znode.
func (t *participantSession) registerInSteps(ctx context.Context, liveOp Op, ops []Op) (bool, error) {
	if err := t.createDirs(ctx, t.cluster.instanceDirs(t.instance)); err != nil {
		return false, err
	}
	if err := t.session.Multi(ctx, liveOp); err != nil && !errors.Is(err, ErrExists) && !errors.Is(err, ErrLost) {
		return false, err
	}
	owned, err := t.ownsLiveInstance(ctx)
	if err != nil || !owned {
		return false, err
	}
	return true, t.apply(ctx, ops)
}

// processName returns <pid>@<host>, the format that Java uses to identify a process.
func processName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "localhost"
	}
	return strconv.Itoa(os.Getpid()) + "@" + host
}

// ownsLiveInstance reports whether this session owns the live instance znode.
func (t *participantSession) ownsLiveInstance(ctx context.Context) (bool, error) {
	found, stat, err := t.session.Exists(ctx, t.cluster.liveInstance(t.instance), nil)
	return found && stat.Owner == t.session.ID(), err
}

// awaitName waits until no other session owns the live instance znode. A znode left by a previous run of this process
// expires within the session timeout. If it still exists after that time plus TakeoverGrace, another process is using
// the name. awaitName then returns an *InstanceInUseError and leaves that process's znodes unchanged.
func (t *participantSession) awaitName(ctx context.Context) error {
	startedAt := time.Now()
	timeout := t.session.Timeout() + t.p.cfg.TakeoverGrace
	tick := time.NewTicker(max(t.session.Timeout()/nameChecks, time.Millisecond))
	defer tick.Stop()
	connections := t.session.ConnectionCount()
	timedOut := false
	last := startedAt

	for {
		changed := make(chan struct{}, 1)
		data, stat, err := t.readLiveInstance(ctx, func() { backoff.Wake(changed) })
		if errors.Is(err, ErrNotFound) || err == nil && stat.Owner == t.session.ID() {
			return nil
		}
		if err != nil {
			return err
		}
		if timedOut { // the timeout has passed and the znode still exists
			taken := &InstanceInUseError{
				Instance: t.instance,
				Session:  stat.Owner,
				Waited:   time.Since(startedAt).Round(time.Millisecond),
			}
			if record, err := DecodeRecord(data); err == nil {
				taken.Process = record.Simple[keyLiveInstance]
			}
			return taken
		}

		t.log.Info("instance name is in use by another session; waiting for that session to expire",
			"owner", stat.Owner, "timeout", timeout.String())
		for again := false; !again; {
			select {
			case <-changed:
				again = true
			case now := <-tick.C:
				// Restart the wait if ZooKeeper stopped responding, this process was paused, or the client reconnected.
				// In those cases the elapsed time does not prove that the other session should have expired. In
				// particular, a restarted ZooKeeper server restarts the timeout of every session.
				silent := t.session.Silence() > t.session.SilenceLimit()
				paused := now.Sub(last) > t.session.SilenceLimit()
				reconnected := t.session.ConnectionCount() != connections
				if silent || paused || reconnected {
					startedAt = now
					connections = t.session.ConnectionCount()
				}
				last = now
				timedOut = now.Sub(startedAt) >= timeout
				again = timedOut
			case <-t.session.Done():
				return t.session.Err()
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
}

// readLiveInstance reads the live instance znode with this instance's name. It deletes a persistent znode (one copied
// from another ZooKeeper or created by hand), because that would never expire.
func (t *participantSession) readLiveInstance(ctx context.Context, notify Notify) (data []byte, stat Stat, err error) {
	path := t.cluster.liveInstance(t.instance)
	for {
		data, stat, err = t.session.Get(ctx, path, notify)
		if err != nil || stat.Owner != "" {
			return data, stat, err
		}
		t.log.Warn("deleting live instance znode that is not ephemeral", "path", path)
		if err = t.session.DeleteTreeAtVersion(ctx, path, stat.Version); err != nil && !needsReread(err) {
			return nil, Stat{}, err
		}
	}
}

// needsReread reports whether a znode must be read again after a failed write. That is necessary if another client
// changed the znode, or if the outcome of the write is unknown.
func needsReread(err error) bool {
	return errors.Is(err, ErrBadVersion) || errors.Is(err, ErrNotFound) || errors.Is(err, ErrNotEmpty) ||
		errors.Is(err, ErrLost)
}

// nameChecks is the number of deadline checks that awaitName makes per session timeout.
const nameChecks = 20

// carryOver returns the ZooKeeper operations that create this session's current states. Every partition of the
// instance's earlier sessions is listed as OFFLINE. The controller then brings each partition ONLINE again, or drops
// it.
func (t *participantSession) carryOver(ctx context.Context) ([]Op, error) {
	names, err := t.session.Children(ctx, t.cluster.currentStates(t.instance), nil)
	if err != nil {
		return nil, err
	}
	t.oldSessions = slices.DeleteFunc(names, func(name string) bool { return name == t.session.ID() })
	t.reports = map[string]*report{}
	for _, former := range t.oldSessions {
		if err := t.carryOverSession(ctx, former); err != nil {
			return nil, err
		}
	}

	t.states = map[Partition]State{}
	ops := []Op{zkconn.CreateOp(t.cluster.sessionStates(t.instance, t.session.ID()), nil)}
	for resource, r := range t.reports {
		for partition := range r.record.Map {
			t.states[Partition{resource, partition}] = Offline
		}
		if len(r.record.Map) == 0 {
			continue
		}
		op, err := t.reportOp(resource, r)
		if err != nil {
			return nil, err
		}
		ops = append(ops, op)
		r.stored = true
	}
	return ops, nil
}

func (t *participantSession) carryOverSession(ctx context.Context, former string) error {
	dir := t.cluster.sessionStates(t.instance, former)
	names, err := t.session.ChildrenIfExists(ctx, dir)
	if err != nil {
		return err
	}
	records, err := t.session.getRecords(ctx, dir, names, func(path string, err error) {
		t.log.Warn("skipping a malformed Helix current-state record from an earlier session", "path", path, "error", err)
	})
	if err != nil {
		return err
	}

	for i, old := range records {
		if old == nil || old.Simple[keyStateModel] != OnlineOffline {
			continue
		}
		r := t.report(names[i])
		maps.Copy(r.record.Simple, old.Simple)
		r.record.Simple[keySessionID] = t.session.ID()
		for partition := range old.Map {
			r.record.Map[partition] = map[string]string{keyCurrentState: string(Offline)}
		}
	}
	return nil
}

// deleteOldSessions deletes the current states of earlier sessions. A failed deletion is retried at the next join.
func (t *participantSession) deleteOldSessions(ctx context.Context) {
	for _, former := range t.oldSessions {
		if err := t.session.DeleteTree(ctx, t.cluster.sessionStates(t.instance, former)); err != nil {
			t.log.Warn("failed to delete the current states of an earlier session", "session", former, "error", err)
		}
	}
}

// recordHistory records in the instance's history that it joined or left the cluster. The history is only
// informational.
func (t *participantSession) recordHistory(ctx context.Context, now time.Time, online bool) error {
	at := strconv.FormatInt(now.UnixMilli(), 10)
	return t.session.Update(ctx, t.cluster.history(t.instance), t.instance, func(r *Record) error {
		r.Simple[keyLastOffline] = at
		if online {
			r.Simple[keyLastOffline] = "-1"
			entry := fmt.Sprintf("{DATE=%s, SESSION=%s, TIME=%s}", javaDate(now), t.session.ID(), at)
			if list := r.List[keyHistory]; !slices.Contains(list, entry) {
				r.List[keyHistory] = append(list, entry)
			}
			r.List[keyHistory] = newest(r.List[keyHistory], historyLength)
		}
		return nil
	})
}

// javaDate formats a time as 2006-01-02T15:04:05:000. Helix puts a colon before the milliseconds.
func javaDate(t time.Time) string {
	return t.Format("2006-01-02T15:04:05:") + fmt.Sprintf("%03d", t.Nanosecond()/int(time.Millisecond))
}

// leave records in the instance's history that it left the cluster. The live instance znode is deleted when the session
// closes.
func (t *participantSession) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if err := t.recordHistory(ctx, time.Now(), false); err != nil {
		t.log.Debug("failed to write the instance history", "error", err)
	}
	t.log.Info("left the cluster", "cluster", string(t.cluster))
}

// leaveTimeout limits how long the optional history write can delay shutdown.
const leaveTimeout = time.Second
