package controller

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/storetest"
)

// termWithTopic returns the leader's Term for a cluster that mirrors one topic. The periodic jobs do not run.
func termWithTopic(t *testing.T) *Term {
	t.Helper()
	r := newRig(t, DefaultConfig(), "w1")
	term := newTerm(r.Controller, r.cluster)
	require.NoError(t, term.Topics.Add(t.Context(), "orders", 2))
	return term
}

// export returns a backup without the check for completeness.
func export(t *testing.T, term *Term) state.Snapshot {
	t.Helper()
	snapshot, err := state.Export(t.Context(), state.Backend{Cluster: term.cluster}, term.cluster.State(), state.ForBackup)
	require.NoError(t, err)
	return *snapshot
}

func restore(ctx context.Context, term *Term, saved state.Snapshot) error {
	_, err := term.Backups.Restore(ctx, saved)
	return err
}

func TestBackupIsWrittenOnlyAfterAChange(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "backups")
	term := termWithTopic(t)
	b := backup.NewDirectory(backup.Config{Dir: dir, Name: "env-mirrors"}, term.Backups)
	require.NoError(t, b.Write(t.Context()))
	read := func(name string, into any) {
		text, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, into))
	}
	var saved state.Snapshot
	read("causeway-backup-env-mirrors.json", &saved)
	require.Equal(t, []state.Topic{{Topic: "orders", Partitions: 2, Origin: "manual", Owners: map[int32]string{0: "w1", 1: "w1"}}}, saved.Topics)
	var ideals []map[string]any
	read("idealState-backup-env-mirrors", &ideals)
	require.Equal(t, []map[string]any{{"topic": "orders", "idealStateMeta": map[string]any{
		"0": map[string]any{"w1": "ONLINE"}, "1": map[string]any{"w1": "ONLINE"},
	}}}, ideals)
	read("partitionAssgn-backup-env-mirrors", &ideals)
	require.Equal(t, "orders", ideals[0]["topic"])

	path := filepath.Join(dir, "causeway-backup-env-mirrors.json")
	require.NoError(t, os.Remove(path))
	require.NoError(t, b.Write(t.Context()))
	require.NoFileExists(t, path, "nothing has changed")
	require.NoError(t, term.Topics.Delete(t.Context(), "orders"))
	require.NoError(t, b.Write(t.Context()))
	require.NoFileExists(t, path, "an empty cluster must not overwrite a backup")
	require.NoError(t, term.Topics.Add(t.Context(), "payments", 1))
	require.NoError(t, b.Write(t.Context()))
	require.FileExists(t, path)
}

// Regression test: a restore must apply pauses, rate limits and blacklist entries before the topic's partitions can
// run.
func TestRestoreNeverStartsBlacklistedPartitions(t *testing.T) {
	r := newRig(t, DefaultConfig(), "w1")
	w := &watched{fakeCluster: r.cluster}
	term := newTerm(r.Controller, w)
	saved := state.Snapshot{Version: format.Version, Topics: []state.Topic{
		{Topic: "orders", Partitions: 2, Owners: map[int32]string{0: "w1", 1: "w1"}, Off: []int32{1}, Settings: &route.TopicSettings{Paused: true}},
	}}
	require.NoError(t, restore(t.Context(), term, saved))
	require.NoError(t, restore(t.Context(), term, saved), "again")
	require.Equal(t, []string{"pause orders", "create orders: map[0:map[w1:ONLINE] 1:map[w1:OFFLINE]]"}, w.did)

	r.cluster.live("w1", false)
	saved.Topics[0].Topic = "payments"
	require.NoError(t, restore(t.Context(), term, saved), "a restore also works without workers")
	require.Equal(t, coordination.Assignment{1: {"w1": coordination.Offline}}, term.State().Topics["payments"].Assigned)
}

// Regression test: a restore lost the setting that disables balancing.
func TestRestoreKeepsBalancingOff(t *testing.T) {
	old := newTerm(newRig(t, DefaultConfig(), "w1").Controller, newFakeCluster(t, "w1"))
	require.NoError(t, old.Rebalancer.SetBalancing(t.Context(), false))
	off := export(t, old)
	require.NoError(t, old.Rebalancer.SetBalancing(t.Context(), true))
	on := export(t, old)
	on.Time = off.Time
	require.NotEqual(t, on, off, "disabling balancing must count as a change")

	r := newRig(t, DefaultConfig(), "w1")
	term := newTerm(r.Controller, r.cluster)
	require.NoError(t, restore(t.Context(), term, on))
	require.True(t, term.Rebalancer.Balancing())
	require.NoError(t, restore(t.Context(), term, off))
	require.False(t, term.Rebalancer.Balancing())
	require.NoError(t, restore(t.Context(), term, on))
	require.False(t, term.Rebalancer.Balancing(), "a restore must not enable balancing that was disabled after the backup")
	r.cluster.edit(func(s *coordination.State) { s.Balancing, s.Maintenance = true, true })
	require.False(t, term.Rebalancer.Balancing())
	require.False(t, export(t, term).BalancingOff, "Helix maintenance mode must not be saved as disabled balancing")
}

// Regression test: a restore must keep partitions pinned to their workers. Otherwise balancing would move partitions
// that an operator placed manually.
func TestRestoreKeepsPins(t *testing.T) {
	old := newTerm(newRig(t, DefaultConfig(), "w1", "w2").Controller, newFakeCluster(t, "w1", "w2"))
	require.NoError(t, old.Topics.Add(t.Context(), "orders", 3))
	require.NoError(t, old.Workers.Move(t.Context(), part("orders", 0), "w2"))
	require.NoError(t, old.Workers.Move(t.Context(), part("orders", 1), "w2"))
	text, err := json.Marshal(export(t, old))
	require.NoError(t, err)
	var saved state.Snapshot
	require.NoError(t, json.Unmarshal(text, &saved))

	r := newRig(t, DefaultConfig(), "w1", "w2")
	term := newTerm(r.Controller, r.cluster)
	require.NoError(t, term.Topics.Add(t.Context(), "orders", 3))
	require.NoError(t, term.Workers.Move(t.Context(), part("orders", 1), "w1"))
	require.NoError(t, restore(t.Context(), term, saved))
	require.Equal(t, map[route.Partition]string{part("orders", 0): "w2", part("orders", 1): "w1"}, term.State().Pins, "a restore must not remove pins")

	var invalid *route.InvalidError
	saved.Topics[0].Pins = map[int32]string{3: "w1"}
	require.ErrorAs(t, restore(t.Context(), term, saved), &invalid)
	saved.Topics[0].Pins = map[int32]string{0: ""}
	require.ErrorAs(t, restore(t.Context(), term, saved), &invalid)
}

// watched is a Cluster that records each write of a topic's assignment.
type watched struct {
	*fakeCluster

	did []string
}

func (w *watched) Create(ctx context.Context, topics ...coordination.Topic) error {
	for _, one := range topics {
		w.did = append(w.did, fmt.Sprintf("create %s: %v", one.Name, one.Assigned))
	}
	return w.fakeCluster.Create(ctx, topics...)
}

func (w *watched) Configure(ctx context.Context, topic string, change func(*route.TopicSettings)) error {
	if !strings.HasPrefix(topic, "restore:") { // the progress of the restore
		w.did = append(w.did, "pause "+topic)
	}
	return w.fakeCluster.Configure(ctx, topic, change)
}

func TestRestoreRejectsInvalidTopicsAndPartitions(t *testing.T) {
	r := newRig(t, DefaultConfig(), "w1")
	term := newTerm(r.Controller, r.cluster)
	for name, saved := range map[string]state.Snapshot{
		"exclusion": {Version: format.Version, Excluded: []string{"a/b"}},
		"off":       {Version: format.Version, Topics: []state.Topic{{Topic: "t", Partitions: 1, Off: []int32{1}}}},
		"owner":     {Version: format.Version, Topics: []state.Topic{{Topic: "t", Partitions: 1, Owners: map[int32]string{-1: "w1"}}}},
	} {
		var invalid *route.InvalidError
		require.ErrorAs(t, restore(t.Context(), term, saved), &invalid, name)
	}
	require.Empty(t, term.State().Topics)
	require.Empty(t, term.State().Excluded)
}

// After the state was lost, the first periodic backup would replace the only file that can restore it.
func TestBackupFromBeforeTheLossOfTheStateIsKept(t *testing.T) {
	dir := t.TempDir()
	files := func(producerID int64, checkpoints int) []string {
		store, err := storetest.OpenDir(t.TempDir())
		require.NoError(t, err)
		defer store.Close()
		require.NoError(t, store.SaveRoute(t.Context(), offsets.Route{ProducerID: producerID}))
		for n := range checkpoints {
			first := offsets.BeginRequest{Next: storetest.Checkpoint("orders", int32(n), 0)}
			require.NoError(t, store.BeginAll(t.Context(), []offsets.BeginRequest{first}))
		}
		r := newRig(t, DefaultConfig(), "w1")
		r.deps.Backup.Store = &backup.Store{Checkpoints: store}
		term := newTerm(r.Controller, r.cluster)
		require.NoError(t, term.Topics.Add(t.Context(), "orders", 2))
		require.NoError(t, backup.NewDirectory(backup.Config{Dir: dir}, term.Backups).Write(t.Context()))
		names, err := filepath.Glob(filepath.Join(dir, "causeway-backup.json*"))
		require.NoError(t, err)
		return names
	}
	require.Len(t, files(7, 1), 1)
	require.Len(t, files(7, 2), 1, "a new leader has the same state")
	require.Len(t, files(-1, 0), 2)
}

// On ZooKeeper, a backup has no checkpoints that could show the loss. uReplicator's tools read the other two files.
func TestBackupWithATopicThatTheStateLacksIsKept(t *testing.T) {
	dir := t.TempDir()
	term := termWithTopic(t)
	require.NoError(t, term.Topics.Add(t.Context(), "payments", 1))
	require.NoError(t, backup.NewDirectory(backup.Config{Dir: dir}, term.Backups).Write(t.Context()))
	require.NoError(t, backup.NewDirectory(backup.Config{Dir: dir}, termWithTopic(t).Backups).Write(t.Context()))

	kept, err := filepath.Glob(filepath.Join(dir, "*Z"))
	require.NoError(t, err)
	require.Len(t, kept, 3)
	for _, path := range kept {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Contains(t, string(text), "payments")
	}
}

// creating is a Cluster that calls a function before it creates topics.
type creating struct {
	*fakeCluster

	before func() error
}

func (c creating) Create(ctx context.Context, topics ...coordination.Topic) error {
	if err := c.before(); err != nil {
		return err
	}
	return c.fakeCluster.Create(ctx, topics...)
}

// Regression test: a backup during a restore had only the topics that were restored so far.
func TestBackupFailsUntilARestoreHasFinished(t *testing.T) {
	dir := t.TempDir()
	cfg := DefaultConfig()
	cfg.Backup.Dir = dir
	r := newRig(t, cfg, "w1")
	saved := state.Snapshot{Version: format.Version, Topics: []state.Topic{{Topic: "a", Partitions: 1}, {Topic: "b", Partitions: 1}}}
	requireNoBackup := func() {
		next := newTerm(r.Controller, r.cluster)
		_, err := next.Backups.Backup(t.Context())
		require.ErrorIs(t, err, backup.ErrIncomplete)
		require.ErrorIs(t, backup.NewDirectory(r.cfg.Backup, next.Backups).Write(t.Context()), backup.ErrIncomplete)
		require.NoFileExists(t, filepath.Join(dir, "causeway-backup.json"))
	}

	interrupted := newTerm(r.Controller, creating{r.cluster, func() error {
		if len(r.cluster.State().Topics) == 0 {
			return nil
		}
		requireNoBackup()
		return route.ErrNotLeader
	}})
	require.ErrorIs(t, restore(t.Context(), interrupted, saved), route.ErrNotLeader)
	requireNoBackup()

	term := newTerm(r.Controller, r.cluster)
	require.NoError(t, restore(t.Context(), term, saved))
	complete, err := term.Backups.Backup(t.Context())
	require.NoError(t, err)
	require.Len(t, complete.Topics, 2)
	require.Empty(t, complete.Settings)
}

func TestBackupFailsWhileATopicIsUnreadable(t *testing.T) {
	r := newRig(t, DefaultConfig(), "w1")
	r.cluster.edit(func(s *coordination.State) { s.Unreadable = map[string]bool{"orders": true} })
	_, err := newTerm(r.Controller, r.cluster).Backups.Backup(t.Context())
	require.ErrorIs(t, err, backup.ErrIncomplete)
}

// The rig has no backup.Store, like a route on ZooKeeper.
func TestRouteThatAwaitsARestoreHasNoBackupAndNoTopics(t *testing.T) {
	for name, include := range map[string][]string{"patterns": {"orders"}, "topics from the API": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := discoveryRig(t, selecting(include), "orders", "manual")
				r.cfg.AwaitRestore = true
				term := r.lead(t)
				pass(time.Minute)
				_, err := term.Backups.Backup(t.Context())
				require.ErrorIs(t, err, errAwaitRestore)
				require.ErrorIs(t, term.Topics.Add(t.Context(), "manual", 2), route.ErrInvalid)
				require.True(t, status.Has(topicConditions(term), status.AwaitingRestore))
				require.Empty(t, term.State().TopicNames())

				require.NoError(t, restore(t.Context(), term, state.Snapshot{Version: format.Version, Topics: []state.Topic{{Topic: "orders", Partitions: 2}}}))
				synctest.Wait()
				require.False(t, status.Has(topicConditions(term), status.AwaitingRestore))
				require.NoError(t, term.Topics.Add(t.Context(), "manual", 2))
				saved, err := newTerm(r.Controller, r.cluster).Backups.Backup(t.Context())
				require.NoError(t, err, "the next leader must not wait again")
				require.Len(t, saved.Topics, 2)
			})
		})
	}
}

func TestRouteWithOnlyPromotedTopicsAwaitsNoRestore(t *testing.T) {
	term := termWithTopic(t)
	term.restore.enabled = true
	require.NoError(t, term.Promotions.StopTopics(t.Context(), []string{"orders"}))
	_, err := term.Backups.Backup(t.Context())
	require.ErrorIs(t, err, errAwaitRestore, "a lineage record excludes a topic even after the state was lost")

	term.restore.promoted = func(context.Context, []string) (map[string]bool, error) { return map[string]bool{"orders": true}, nil }
	_, err = term.Backups.Backup(t.Context())
	require.NoError(t, err)
}
