package helix

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestJoinCreatesHelixZnodes(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("host1_9001")
	ctx, c := t.Context(), r.cfg.Cluster
	config, err := r.admin.record(ctx, c.configParticipant("host1_9001"))
	require.NoError(t, err)
	in := ParseInstance("host1_9001", config)
	require.Equal(t, Instance{Name: "host1_9001", Host: "host1", Port: "9001", Enabled: true, Disabled: map[string][]string{}}, in)
	dirs, err := r.session().Children(ctx, c.join("INSTANCES", "host1_9001"), nil)
	require.NoError(t, err)
	require.Equal(t, []string{"CURRENTSTATES", "CUSTOMIZEDSTATES", "ERRORS", "HISTORY", "MESSAGES", "STATUSUPDATES", "TASKCURRENTSTATES"}, dirs)
	live, stat, err := r.session().GetRecord(ctx, c.liveInstance("host1_9001"), nil)
	require.NoError(t, err)
	require.Equal(t, m.p.Session().ID(), stat.Owner)
	require.Equal(t, stat.Owner, live.Simple[keySessionID])
	require.Equal(t, "0.6.8", live.Simple[keyHelixVersion])
	history, _, err := r.session().GetRecord(ctx, c.history("host1_9001"), nil)
	require.NoError(t, err)
	require.Equal(t, "-1", history.Simple[keyLastOffline])
	require.Len(t, history.List[keyHistory], 1)
	require.Regexp(t, `^\{DATE=\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d:\d{3}, SESSION=`+stat.Owner+`, TIME=\d+\}$`, history.List[keyHistory][0])

	require.NoError(t, m.stop())
	found, _, err := r.session().Exists(ctx, c.liveInstance("host1_9001"), nil)
	require.NoError(t, err)
	require.False(t, found, "the live instance znode is deleted immediately")
	history, _, err = r.session().GetRecord(ctx, c.history("host1_9001"), nil)
	require.NoError(t, err)
	require.NotEqual(t, "-1", history.Simple[keyLastOffline])
}

func TestJoinFailsWithoutAutoJoinOrCluster(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	require.NoError(t, r.admin.SetConfig(t.Context(), map[string]string{keyAutoJoin: "false"}))
	err := r.prepare("a_1").p.Run(t.Context())
	require.ErrorIs(t, err, ErrNotSetUp)
	require.ErrorContains(t, err, "auto-join")
	names, err := r.session().Children(t.Context(), r.cfg.Cluster.configParticipants(), nil)
	require.NoError(t, err)
	require.Empty(t, names, "nothing was created")

	require.NoError(t, r.admin.addInstance(t.Context(), "a_1"))
	m := r.join("a_1")
	require.NoError(t, m.stop())

	path := r.cfg.Cluster.join("CONTROLLER", "ERRORS")
	require.NoError(t, r.session().Delete(t.Context(), path, AnyVersion))
	err = r.prepare("a_1").p.Run(t.Context())
	var missing *MissingError
	require.ErrorAs(t, err, &missing)
	require.Equal(t, []string{path}, missing.Paths)
}

// Regression test: while its cluster does not exist yet, a participant must not create a new ZooKeeper session for
// every join attempt.
func TestWaitingForClusterSetupUsesOneSession(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	cfg := r.cfg
	cfg.Cluster = "late-" + r.cfg.Cluster
	var log bytes.Buffer
	errs := make(chan error, 100)
	m := r.prepare("a_1", func(c *ParticipantConfig, d *ParticipantDeps) {
		c.Config, d.Log, d.NotSetUp = cfg, hclog.New(&hclog.LoggerOptions{Output: &log}), func(err error) { errs <- err }
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- m.p.Run(ctx) }() // the test waits for this goroutine below
	for range 3 {
		var missing *MissingError
		require.ErrorAs(t, <-errs, &missing)
		require.True(t, missing.AllMissing)
	}
	require.NoError(t, NewAdmin(r.session(), cfg.Cluster).CreateCluster(t.Context(), map[string]string{keyAutoJoin: "true"}))
	testkit.AwaitTrue(t, func() bool { return m.p.Session() != nil })
	cancel()
	require.NoError(t, <-ended)
	sessions := regexp.MustCompile(` session=\w+`).FindAllString(log.String(), -1)
	require.Len(t, slices.Compact(sessions), 1)
}

// A participant does not create a missing chroot, because the path may be a typo. An Admin creates it and logs a
// warning.
func TestOnlyAdminCreatesMissingChroot(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	root := "/no-" + string(r.cfg.Cluster)
	cfg := r.cfg
	cfg.ZooKeeper += root + "/such"
	m := r.prepare("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) { c.Config = cfg })
	err := m.p.Run(t.Context())
	require.ErrorIs(t, err, ErrNotSetUp)
	require.ErrorContains(t, err, root+"/such")
	found, _, err := r.session().Exists(t.Context(), root, nil)
	require.NoError(t, err)
	require.False(t, found)

	var log bytes.Buffer
	s, err := Open(t.Context(), cfg, hclog.New(&hclog.LoggerOptions{Output: &log}))
	require.NoError(t, err)
	require.NoError(t, NewAdmin(s, cfg.Cluster).CreateCluster(t.Context(), nil))
	s.Close()
	require.Contains(t, log.String(), "path="+root+"/such")
}

func TestTransitionsAreRunReportedAndTheirMessagesDeleted(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	m.transition("topic", Offline, Online, "0", "1")
	require.Equal(t, all(2, Online), m.reported("topic"))
	record, _, err := r.session().GetRecord(t.Context(), r.cfg.Cluster.currentState("a_1", m.p.Session().ID(), "topic"), nil)
	require.NoError(t, err)
	require.Equal(t, map[string]string{
		keySessionID: m.p.Session().ID(), keyStateModel: OnlineOffline, keyFactory: DefaultFactory, keyBucketSize: "0",
	}, record.Simple)
	require.Equal(t, "test", record.Map["0"][keyTriggeredBy])
	require.Equal(t, "OFFLINE", record.Map["0"][keyPreviousState])

	m.transition("topic", Online, Offline, "0")
	m.transition("topic", Offline, Dropped, "0")
	require.Equal(t, map[string]State{"1": Online}, m.reported("topic"))
	m.transition("topic", Online, Offline, "1")
	m.transition("topic", Offline, Dropped, "1")
	names, err := r.session().Children(t.Context(), r.cfg.Cluster.sessionStates("a_1", m.p.Session().ID()), nil)
	require.NoError(t, err)
	require.Empty(t, names, "an empty current state znode is deleted")
	m.transition("topic", Offline, Online, "7")
	require.Equal(t, map[string]State{"7": Online}, m.reported("topic"), "the znode is recreated when needed")
}

func TestFailedTransitionIsErrorUntilResetOrDropped(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	fails := true
	m := r.prepare("a_1")
	m.model.hook = func(_ context.Context, tr Transition) error {
		if tr.Name == "0" && tr.To == Online && fails {
			return errors.New("broken")
		}
		return nil
	}
	m.run()
	m.awaitMember("")
	is := NewIdealState("topic", 3, 1)
	for _, p := range numbers(3) {
		is.Assign(p, "a_1", Online)
	}
	require.NoError(t, r.admin.AddResource(t.Context(), is))
	m.transition("topic", Offline, Online, numbers(3)...)
	require.Equal(t, map[string]State{"0": Error, "1": Online, "2": Online}, m.reported("topic"))

	require.ErrorIs(t, r.admin.ResetPartitions(t.Context(), "a_1", "topic", "0", "1"), ErrRejected)
	require.Empty(t, m.queue(), "no partition is reset if one is rejected")
	fails = false
	require.NoError(t, r.admin.ResetPartitions(t.Context(), "a_1", "topic", "0"))
	m.awaitQueue(0)
	require.Equal(t, map[string]State{"0": Offline, "1": Online, "2": Online}, m.reported("topic"))
	m.transition("topic", Offline, Online, "0")
	require.Equal(t, all(3, Online), m.reported("topic"))

	fails = true
	m.transition("topic", Online, Offline, "0")
	m.transition("topic", Offline, Online, "0")
	m.transition("topic", Error, Dropped, "0")
	require.Equal(t, map[string]State{"1": Online, "2": Online}, m.reported("topic"))
}

func TestErrorStateIsRetriedAutomatically(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	const minBackoff = 50 * time.Millisecond
	m := r.prepare("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) { c.RetryMin, c.RetryMax = minBackoff, 4*minBackoff })
	var mu sync.Mutex
	var failed time.Time
	var waited []time.Duration
	m.model.hook = func(_ context.Context, tr Transition) error {
		mu.Lock()
		defer mu.Unlock()
		if tr.From == Error {
			if waited = append(waited, time.Since(failed)); len(waited) > 1 {
				return nil
			}
			failed = time.Now()
			return errors.New("the reset fails too")
		}
		failed = time.Now()
		return errors.New("broken")
	}
	m.run()
	m.awaitMember("")
	offline := func() {
		t.Helper()
		m.transition("topic", Offline, Online, "0") // the controller would send this after every reset
		testkit.Await(t, func() error {
			if state := m.reported("topic")["0"]; state != Offline {
				return fmt.Errorf("in %s", state)
			}
			return nil
		})
	}
	offline()
	require.Equal(t, []Transition{
		{Partition{"topic", "0"}, Offline, Online}, {Partition{"topic", "0"}, Error, Offline}, {Partition{"topic", "0"}, Error, Offline},
	}, m.model.transitions())
	offline()
	offline()
	mu.Lock()
	defer mu.Unlock()
	require.Len(t, waited, 4)
	for i, pause := range []time.Duration{minBackoff, 2 * minBackoff, 4 * minBackoff, 4 * minBackoff} {
		require.GreaterOrEqual(t, waited[i], pause, "backoff before attempt %d", i+1)
	}
}

func TestRetryBackoffGrowsToMaximum(t *testing.T) {
	t.Parallel()
	c, last := DefaultParticipantConfig(), time.Duration(0)
	require.Equal(t, c.RetryMin, c.retryBackoff(0))
	for n := range 100 {
		require.GreaterOrEqual(t, c.retryBackoff(n), last)
		last = c.retryBackoff(n)
	}
	require.Equal(t, c.RetryMax, last)
}

// Regression test: a message znode may have a child, or an ACL that denies reading. Such a message must not make the
// participant leave and rejoin the cluster in a loop.
func TestForeignZnodesInQueueDoNotEndSession(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	m.transition("topic", Offline, Online, "0")
	session := m.p.Session()
	for _, target := range []string{session.ID(), "ffff"} { // one message is executed and the other is discarded
		msg := newTransition(Message{Source: "test", Target: "a_1", TargetSession: target, Resource: "topic", From: Offline, To: Online, Created: time.Now()}, "1")
		path := r.cfg.Cluster.message("a_1", msg.ID)
		require.NoError(t, r.session().Multi(t.Context(), zkconn.CreateOp(path, encoded(t, msg.record())), zkconn.CreateOp(path+"/child", nil)))
	}
	m.awaitQueue(0)
	otherUser := r.cfg
	otherUser.Security.Digest = zkconn.NewDigest("some", "body")
	require.NoError(t, r.open(otherUser).Create(t.Context(), r.cfg.Cluster.message("a_1", "secret"), []byte("{}")))
	m.send("topic", Offline, Online, "2")
	m.awaitQueue(1)
	require.Equal(t, map[string]State{"0": Online, "1": Online, "2": Online}, m.reported("topic"))
	require.Same(t, session, m.p.Session())
	require.Zero(t, m.model.resetCount())
}

func TestInapplicableMessagesAreDiscarded(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	m.transition("topic", Offline, Online, "0")
	done := len(m.model.transitions())
	m.send("topic", Offline, Online, "0")  // a duplicate of an earlier message
	m.send("topic", Online, Offline, "7")  // unknown partition
	m.send("topic", Offline, Dropped, "0") // wrong from-state: the partition is ONLINE
	noOp := &Message{ID: newMessageID(), Type: msgNoOp, Status: msgNew, Target: "a_1", TargetSession: m.p.Session().ID(), Created: time.Now()}
	user := &Message{ID: newMessageID(), Type: "USER_DEFINE_MSG", Status: msgNew, Target: "a_1", TargetSession: m.p.Session().ID(), Created: time.Now()}
	m.post(noOp, user)
	m.awaitQueue(0)
	require.Equal(t, map[string]State{"0": Online}, m.reported("topic"))
	require.Len(t, m.model.transitions(), done)

	m.transition("topic", Online, "SLAVE", "0") // an invalid transition must stop the partition
	require.Equal(t, map[string]State{"0": Error}, m.reported("topic"))
	require.Equal(t, 1, m.model.resetCount())
}

func TestMalformedMessagesAreSkipped(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	whole := newTransition(Message{Source: "test", Target: "a_1", TargetSession: m.p.Session().ID(), Resource: "topic", From: Offline, To: Online, Created: time.Now()}, "0")
	data, err := whole.record().Encode()
	require.NoError(t, err)
	for name, bad := range map[string][]byte{
		"a-empty": nil, "b-truncated": data[:len(data)/2], "c-array": []byte("[]"), "d-null": []byte("null"), "e-no-id": []byte(`{"simpleFields":{}}`),
		"f-gzip": {0x1f, 0x8b, 8}, "g-nested": []byte(`{"id":"x","simpleFields":{"a":{"b":"c"}}}`),
	} {
		require.NoError(t, r.session().Create(t.Context(), r.cfg.Cluster.message("a_1", name), bad))
	}
	foreign := newTransition(Message{Source: "test", Target: "a_1", TargetSession: m.p.Session().ID(), Resource: "other", From: Offline, To: Online, Created: time.Now()}, "0")
	foreign.StateModel = "MasterSlave"
	m.post(foreign, whole)
	m.awaitQueue(8)
	require.Equal(t, all(1, Online), m.reported("topic"))
	require.NoError(t, r.session().DeleteTree(t.Context(), r.cfg.Cluster.messages("a_1")), "delete the queue itself")
	testkit.Await(t, func() error {
		found, _, err := r.session().Exists(t.Context(), r.cfg.Cluster.messages("a_1"), nil)
		if err == nil && !found {
			err = errors.New("no queue")
		}
		return err
	})
	m.transition("topic", Online, Offline, "0")
	require.Equal(t, all(1, Offline), m.reported("topic"))
}

func TestIncompleteMessagesAreDeleted(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	for _, key := range []string{keyMsgState, keyTarget, keyTargetSession, keyResource, keyPartition, keyFrom, keyTo, keyStateModel} {
		msg := newTransition(Message{Source: "test", Target: "a_1", TargetSession: m.p.Session().ID(), Resource: "topic", From: Offline, To: Online, Created: time.Now()}, key)
		record := msg.record()
		delete(record.Simple, key)
		data, err := record.Encode()
		require.NoError(t, err)
		require.NoError(t, r.session().Create(t.Context(), r.cfg.Cluster.message("a_1", msg.ID), data))
	}
	m.awaitQueue(0)
	require.Empty(t, m.model.transitions())
	require.Empty(t, m.reported("topic"))
}

func TestThousandPartitionsAreReportedInFewWrites(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	const n = 1000
	messages := func(from, to State) []*Message {
		var list []*Message
		for _, p := range numbers(n) {
			list = append(list, newTransition(Message{Source: "test", Target: "a_1", TargetSession: m.p.Session().ID(), Resource: "topic", From: from, To: to, Created: time.Now()}, p))
		}
		return list
	}
	before := testutil.ToFloat64(m.p.metrics.commits)
	m.post(messages(Offline, Online)...)
	m.awaitQueue(0)
	require.Equal(t, all(n, Online), m.reported("topic"))
	require.LessOrEqual(t, testutil.ToFloat64(m.p.metrics.commits)-before, 20.0)
	_, stat, err := r.session().Get(t.Context(), r.cfg.Cluster.currentState("a_1", m.p.Session().ID(), "topic"), nil)
	require.NoError(t, err)
	require.LessOrEqual(t, stat.Version, int32(20), "the znode is about 100 KB, so writes must be batched")
	m.post(messages(Online, Offline)...)
	m.awaitQueue(0)
	m.post(messages(Offline, Dropped)...)
	m.awaitQueue(0)
	require.Empty(t, m.reported("topic"))
	require.LessOrEqual(t, testutil.ToFloat64(m.p.metrics.commits)-before, 60.0)
}

func TestOversizedCurrentStateIsCompressed(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.join("a_1")
	names := make([]string, 7000) // about 1.3 MB of JSON
	for i := range names {
		names[i] = "partition-" + strconv.Itoa(i)
	}
	m.send("topic", Offline, Online, names...)
	m.awaitQueue(0)
	data, _, err := r.session().Get(t.Context(), r.cfg.Cluster.currentState("a_1", m.p.Session().ID(), "topic"), nil)
	require.NoError(t, err)
	require.Equal(t, []byte{0x1f, 0x8b}, data[:2])
	require.Len(t, m.reported("topic"), len(names))
	m.send("topic", Online, Offline, names...)
	m.awaitQueue(0)
	m.send("topic", Offline, Dropped, names...)
	m.awaitQueue(0)
	require.Empty(t, m.reported("topic"), "a batch drops all of its partitions in one write")
}

func TestBatchIsReportedWithItsFailures(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.prepare("a_1")
	m.model.hook = func(_ context.Context, tr Transition) error {
		if tr.Name == "1" {
			return errors.New(strings.Repeat("broken ", 100))
		}
		return nil
	}
	m.run()
	m.awaitMember("")
	m.transition("topic", Offline, Online, "2") // this partition is already ONLINE when the batch message arrives
	m.send("topic", Offline, Online, "0", "1", "2", "3", "0")
	m.awaitQueue(0)
	require.Equal(t, map[string]State{"0": Online, "1": Error, "2": Online, "3": Online}, m.reported("topic"))
	require.Len(t, m.model.transitions(), 4)
}

func TestSecondMessageForABusyPartitionIsDeleted(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.prepare("a_1")
	started, release := make(chan struct{}), make(chan struct{})
	m.model.hook = func(ctx context.Context, tr Transition) error {
		if tr.Name != "0" {
			return nil
		}
		close(started)
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil
	}
	m.run()
	m.awaitMember("")
	first := m.send("topic", Offline, Online, "0")
	testkit.Receive(t, started, "the first transition")
	m.send("topic", Offline, Online, "0")
	m.send("topic", Offline, Online, "1")
	testkit.Await(t, func() error {
		if queue := m.queue(); len(queue) != 1 || queue[0] != first.ID {
			return fmt.Errorf("queue %v", queue)
		}
		return nil
	})
	require.Equal(t, map[string]State{"1": Online}, m.reported("topic"), "partitions do not wait for each other")
	close(release)
	m.awaitQueue(0)
	require.Equal(t, all(2, Online), m.reported("topic"))
	require.Len(t, m.model.transitions(), 2)
}

func TestCancellationAffectsOnlyUnstartedTransitions(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.prepare("a_1", func(c *ParticipantConfig, _ *ParticipantDeps) { c.Concurrency = 1 })
	started, release := make(chan struct{}, 8), make(chan struct{})
	m.model.hook = func(ctx context.Context, _ Transition) error {
		started <- struct{}{}
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil
	}
	m.run()
	m.awaitMember("")
	m.send("topic", Offline, Online, "0") // this transition starts immediately
	testkit.Receive(t, started, "the first transition")
	m.send("topic", Offline, Online, "1") // this transition waits because of the concurrency limit
	cancelOf := func(partition string) *Message {
		c := newTransition(Message{Source: "test", Target: "a_1", TargetSession: m.p.Session().ID(), Resource: "topic", From: Offline, To: Online, Created: time.Now()}, partition)
		c.Type = msgCancellation
		return c
	}
	testkit.AwaitTrue(t, func() bool {
		return testutil.ToFloat64(m.p.metrics.messages.WithLabelValues(run.String())) == 2
	}, "second message not seen")
	together := newTransition(Message{Source: "test", Target: "a_1", TargetSession: m.p.Session().ID(), Resource: "topic", From: Offline, To: Online, Created: time.Now()}, "2")
	// Cancel a running transition, a waiting transition, and a transition that arrives together with its cancellation.
	m.post(cancelOf("0"), cancelOf("1"), cancelOf("2"), together)
	m.awaitQueue(2) // the messages of the running and the waiting transition remain
	close(release)
	m.awaitQueue(0)
	require.Equal(t, map[string]State{"0": Online}, m.reported("topic"))
	require.Len(t, m.model.transitions(), 1)
}

func TestTimeoutOfAMessageEndsItsTransition(t *testing.T) {
	t.Parallel()
	r := newFixture(t)
	m := r.prepare("a_1")
	m.model.hook = func(ctx context.Context, _ Transition) error {
		<-ctx.Done()
		return ctx.Err()
	}
	m.run()
	m.awaitMember("")
	msg := newTransition(Message{Source: "test", Target: "a_1", TargetSession: m.p.Session().ID(), Resource: "topic", From: Offline, To: Online, Created: time.Now()}, "0")
	msg.Timeout = 50 * time.Millisecond
	m.post(msg)
	m.awaitQueue(0)
	require.Equal(t, all(1, Error), m.reported("topic"))
}

func TestParticipantMetricsPassLint(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	m := newParticipantMetrics(reg)
	m.transitions.WithLabelValues("OFFLINE", "ONLINE", "ok").Inc()
	m.messages.WithLabelValues("run").Inc()
	problems, err := testutil.GatherAndLint(reg)
	require.NoError(t, err)
	require.Empty(t, problems)
}
