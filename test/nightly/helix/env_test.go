package helix_test

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/causeway-mirror/causeway/test/kit/javahelix"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	topicA = "topicA"
	ctrl   = "ctrl_1"
	a, b   = "a_1", "b_2" // Helix instance names, in the form host_port
)

// eachVersion runs a test against each Helix release in parallel. The release that uReplicator does not use needs
// CAUSEWAY_LONG=1.
func eachVersion(t *testing.T, test func(t *testing.T, version string)) {
	t.Helper()
	t.Parallel()
	for _, version := range []string{javahelix.Helix06, javahelix.Helix14} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			if version == javahelix.Helix14 {
				testkit.LongOnly(t)
			}
			test(t, version)
		})
	}
}

// testEnv is the Helix cluster for one test and one Helix release.
type testEnv struct {
	*testing.T

	version string
	cluster string
	addr    string // ZooKeeper address
	java    *javahelix.Peer
	admin   javahelix.Admin
	tree    *tree
}

// withJavaCluster runs a test against each release, in a new cluster created by Java.
func withJavaCluster(t *testing.T, test func(l *testEnv)) {
	t.Helper()
	eachVersion(t, func(t *testing.T, version string) {
		t.Helper()
		l := newTestEnv(t, version)
		l.admin.AddCluster(map[string]string{"allowParticipantAutoJoin": "true"})
		test(l)
	})
}

// newTestEnv returns an environment whose cluster does not exist yet.
func newTestEnv(t *testing.T, version string) *testEnv {
	t.Helper()
	l := &testEnv{T: t, version: version, cluster: clusterOf(t), java: javahelix.Shared(t, version)}
	l.addr = kafkatest.SharedZooKeeper(t).Addr()
	l.admin = l.java.Admin(t, l.cluster)
	l.tree = openTree(t, l.addr, l.cluster)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(l.tree.dump())
		}
	})
	return l
}

// clusterOf returns a cluster name that is unique to this run of the test.
func clusterOf(t *testing.T) string {
	t.Helper()
	return strings.ReplaceAll(t.Name(), "/", "-") + "-" + strconv.FormatInt(time.Now().UnixNano(), 36)
}

// old reports whether the Java process runs the Helix release that uReplicator uses.
func (l *testEnv) old() bool { return l.version == javahelix.Helix06 }

// startJavaController starts a Java controller.
func (l *testEnv) startJavaController() *javahelix.Controller {
	l.Helper()
	return l.java.Controller(l.T, l.cluster, ctrl)
}

// ideal parses an ideal state such as "0:a_1=ONLINE 1:a_1=OFFLINE,b_2=ONLINE 2:". The text may also contain simple
// fields such as "REPLICAS=1".
func ideal(text string) javahelix.Record {
	r := javahelix.Record{Simple: map[string]string{"REPLICAS": "1"}, Replicas: map[string]map[string]string{}}
	for field := range strings.FieldsSeq(text) {
		partition, replicas, ok := strings.Cut(field, ":")
		if !ok {
			key, value, _ := strings.Cut(field, "=")
			r.Simple[key] = value
			continue
		}
		r.Replicas[partition] = map[string]string{}
		for replica := range strings.SplitSeq(replicas, ",") {
			if instance, state, ok := strings.Cut(replica, "="); ok {
				r.Replicas[partition][instance] = state
			}
		}
	}
	return r
}

// formatReplicas formats replica states in the syntax that ideal parses.
func formatReplicas(replicas map[string]map[string]string) string {
	var fields []string
	for _, partition := range slices.Sorted(maps.Keys(replicas)) {
		var states []string
		for _, instance := range slices.Sorted(maps.Keys(replicas[partition])) {
			states = append(states, instance+"="+replicas[partition][instance])
		}
		fields = append(fields, partition+":"+strings.Join(states, ","))
	}
	return strings.Join(fields, " ")
}

// many returns an ideal state, in text form, in which n partitions have the same state on one instance.
func many(n int, instance, state string) string {
	replicas := map[string]map[string]string{}
	for p := range n {
		replicas[strconv.Itoa(p)] = map[string]string{instance: state}
	}
	return formatReplicas(replicas)
}

// size returns a test's partition count: the argument "long" if CAUSEWAY_LONG=1 is set, and the argument "short"
// otherwise.
func size(short, long int) int {
	if testkit.Long() {
		return long
	}
	return short
}

// wait polls a function until it returns the wanted value. On timeout, it fails the test with the last value.
func wait[T any](t *testing.T, want T, got func() T, about ...any) {
	t.Helper()
	testkit.Await(t, func() error {
		if last := got(); !equal(want, last) {
			return fmt.Errorf("%s: got %+v, want %+v", fmt.Sprint(about...), last, want)
		}
		return nil
	})
}

// view waits until the external view of topicA, as read by Java, equals want.
func (l *testEnv) view(want string) {
	l.Helper()
	wait(l.T, want, func() string { return formatReplicas(l.admin.ExternalView(topicA).Replicas) }, "external view")
}

// states waits until an instance reports the expected states for the partitions of topicA, such as "0=ONLINE 1=ERROR".
// Only the instance's live session counts. An empty string means that no states are expected.
func (l *testEnv) states(instance, want string) {
	l.Helper()
	wait(l.T, want, func() string { return l.tree.line(instance, topicA) }, "current states of "+instance)
}

// onlyMessage waits until an instance has exactly one pending Helix message, and returns the message's name.
func (l *testEnv) onlyMessage(instance string) string {
	l.Helper()
	var messages []string
	wait(l.T, 1, func() int {
		messages = l.tree.children("INSTANCES", instance, "MESSAGES")
		return len(messages)
	}, "messages of "+instance)
	return messages[0]
}

// quiet waits until an instance has no pending Helix messages.
func (l *testEnv) quiet(instance string) {
	l.Helper()
	wait(l.T, nil, func() []string { return l.tree.children("INSTANCES", instance, "MESSAGES") }, "messages of "+instance)
}

// settled waits until topicA has converged. No instance may have pending messages. The current states of all live
// instances and the external view must equal the expected states. They are read in the order in which Helix updates
// them.
func (l *testEnv) settled(want string) {
	l.Helper()
	wait(l.T, [3]string{"", want, want}, func() [3]string {
		var messages []string
		for _, instance := range l.tree.children("INSTANCES") {
			messages = append(messages, l.tree.children("INSTANCES", instance, "MESSAGES")...)
		}
		replicas := map[string]map[string]string{}
		for _, instance := range l.tree.children("LIVEINSTANCES") {
			for partition, state := range l.tree.states(instance, topicA) {
				if replicas[partition] == nil {
					replicas[partition] = map[string]string{}
				}
				replicas[partition][instance] = state
			}
		}
		return [3]string{strings.Join(messages, " "), formatReplicas(replicas), formatReplicas(l.admin.ExternalView(topicA).Replicas)}
	}, "messages, current states, external view")
}

// failAndReset takes a topicA partition whose transition to ONLINE is blocked. It makes that transition fail, and then
// resets the partition.
//
// Helix 1.4 soon drops a replica in ERROR, even if the replica is still in the ideal state. That also happens with Java
// participants. The controller is therefore paused until the replica is reset.
func (l *testEnv) failAndReset(instance, partition string, fail, succeed func(partition, from, to string), reset func()) {
	l.Helper()
	if !l.old() {
		l.admin.Do("enableCluster", "false")
	}
	fail(partition, "OFFLINE", "ONLINE")
	wait(l.T, "ERROR", func() string { return l.tree.states(instance, topicA)[partition] }, "state of "+partition)
	l.quiet(instance)
	if l.old() {
		wait(l.T, "ERROR", func() string { return l.admin.ExternalView(topicA).Replicas[partition][instance] }, "view of "+partition)
	}
	succeed(partition, "OFFLINE", "ONLINE")
	reset()
	if !l.old() {
		wait(l.T, "OFFLINE", func() string { return l.tree.states(instance, topicA)[partition] }, "state of "+partition)
		l.admin.Do("enableCluster", "true")
	}
}
