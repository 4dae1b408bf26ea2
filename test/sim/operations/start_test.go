package operations

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const (
	oldGroup = "old:mirror" // a group name may contain colons
	atGroup  = " --topics orders.* --start group:" + oldGroup
	atTarget = " --topics orders.* --start target"
)

// copyAsOldMirror writes records to one partition of the cluster b, as MirrorMaker 1 does with records without keys.
func (d *deployment) copyAsOldMirror(partition int32, records ...*kgo.Record) {
	for _, r := range records {
		d.b.Send(&kgo.Record{Topic: r.Topic, Partition: partition, Value: r.Value, Timestamp: r.Timestamp})
	}
}

// mirroredBefore creates a topic with four records. An old mirror has copied all of them to partition 1, and has committed
// the offsets of the given partitions.
func (d *deployment) mirroredBefore(topic string, committed ...int32) {
	d.a.create(topic)
	d.b.create(topic)
	d.a.write(topic)
	d.copyAsOldMirror(1, d.a.Records(topic)...)
	for _, partition := range committed {
		d.a.Commit(oldGroup, topic, partition, 2)
	}
	testkit.Sleep(d.t.Context(), time.Second) // later records have later timestamps
}

// requireEachOnce requires that b has each record of a once, in any partition.
func (d *deployment) requireEachOnce(topic string) {
	d.t.Helper()
	d.run("wait --topics " + topic)
	require.ElementsMatch(d.t, d.a.Values(topic), d.b.Values(topic))
}

// checkStart runs `causeway check`, and returns the severities of its findings about route.start.
func (d *deployment) checkStart(flags string) (severities []string) {
	checked := d.bed.Run(strings.Fields("check" + d.aToB() + flags)...)
	for line := range strings.Lines(checked.Stdout) {
		if words := strings.Fields(line); len(words) > 1 && words[1] == "route.start" {
			severities = append(severities, words[0])
		}
	}
	return severities
}

// checkAndStart requires the severities of checkStart, and then starts a process.
func (d *deployment) checkAndStart(flags string, severities ...string) {
	d.t.Helper()
	require.Equal(d.t, severities, d.checkStart(flags))
	d.start(flags)
}

func (d *deployment) hasEvent(kind events.Type) bool {
	return strings.Contains(d.get("/api/v1/events").Body, fmt.Sprintf("%q", kind))
}

func TestStartAtGroupContinuesAnotherMirror(t *testing.T) {
	simulateEach(t, map[string]string{
		"default":          "",
		"preserve offsets": " --preserve-offsets",
		"at least once":    " --delivery at-least-once",
	}, func(t *testing.T, d *deployment, flags string) {
		d.mirroredBefore("orders", 0, 1)
		d.a.write("orders")
		d.checkAndStart(atGroup+flags, "ok")
		d.requireEachOnce("orders")
		require.False(t, d.hasEvent(events.DuplicatesPossible))
		file := d.config(fmt.Sprintf("route: {start: 'group:%s'}", oldGroup))
		require.Contains(t, d.refused("verify --topics orders"+d.aToB()+file), "route.start")

		// The group is not needed any more, not even for new topics and partitions.
		d.Stop()
		_, err := d.a.Admin.DeleteGroup(t.Context(), oldGroup)
		require.NoError(t, err)
		d.a.create("orders-new")
		d.a.write("orders", "orders-new")
		d.a.addPartition("orders")
		require.NotContains(t, d.checkStart(atGroup+flags), "error")
		d.start(atGroup + flags)
		d.b.awaitCount("orders-new", 4)
		testkit.AwaitTrue(t, func() bool { return len(d.b.EndOffsets("orders")) == 3 })
		d.requireEachOnce("orders")
	})
}

func TestStartAtGroupAppliesToRunTimeRoutesAndToLaterTopics(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("clicks")
		d.mirroredBefore("orders", 0, 1)
		d.startRoutes(routeOf("ab", "clicks"))
		d.run("wait")
		d.refused("routes add new --source a --target b --topics orders.* --start group:")
		d.run("routes add new --source a --target b"+atGroup, "wait --route new")
		d.run("routes pause new")
		d.mirroredBefore("orders-later", 0, 1)
		d.a.write("orders", "orders-later")
		d.run("routes resume new")
		d.b.awaitCount("orders", 8)
		d.b.awaitCount("orders-later", 8)
		require.ElementsMatch(t, d.a.Values("orders-later"), d.b.Values("orders-later"))
	})
}

func TestStartAtGroupHaltsWithoutAUsableOffset(t *testing.T) {
	type row struct {
		prepare func(*deployment)
		copied  int // by the partitions that can start
	}
	simulateEach(t, map[string]row{
		"unknown group": {prepare: func(d *deployment) { d.mirroredBefore("orders") }},
		"unknown group, empty target": {prepare: func(d *deployment) {
			d.a.create("orders")
			d.a.write("orders")
		}},
		"expired partition": {copied: 2, prepare: func(d *deployment) { d.mirroredBefore("orders", 1) }},
		"expired topic": {prepare: func(d *deployment) {
			d.mirroredBefore("orders")
			d.a.create("other")
			d.a.Commit(oldGroup, "other", 0, 0)
		}},
		"beyond the log end": {copied: 2, prepare: func(d *deployment) {
			d.mirroredBefore("orders", 1)
			d.a.Commit(oldGroup, "orders", 0, 100)
		}},
	}, func(t *testing.T, d *deployment, row row) {
		row.prepare(d)
		before := d.b.count("orders")
		d.a.write("orders")
		require.Contains(t, d.checkStart(atGroup), "error")
		d.start(atGroup)
		d.awaitCondition(status.ConfigurationInvalid)
		d.refused("wait --timeout 1m")
		require.Equal(t, before+row.copied, d.b.count("orders"))
		if row.copied == 0 {
			require.Contains(t, d.checkStart(atGroup), "warning")
		}

		// A reset of one partition and a commit for the other end the halt.
		d.run("partitions reset --yes --topic orders --partition 0 --to 2")
		d.a.Commit(oldGroup, "orders", 1, 2)
		d.run("wait")
		require.Equal(t, before+4, d.b.count("orders"))
	})
}

func TestStartAtGroupCopiesWhatTheOldMirrorHasNotRead(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("orders", "orders-unread", "orders-empty")
		d.b.create("orders")
		d.a.Produce("orders", "old")
		d.copyAsOldMirror(1, d.a.Records("orders")...)
		d.a.Commit(oldGroup, "orders", 0, 1) // partition 1 is empty, so it gets no offset
		testkit.Sleep(d.t.Context(), time.Second)
		d.a.write("orders", "orders-unread")
		d.checkAndStart(atGroup, "warning", "ok")
		d.requireEachOnce("orders")
		d.requireEachOnce("orders-unread")
	})
}

func TestStartAtGroupWaitsForItsMembers(t *testing.T) {
	simulateEach(t, map[string]bool{"classic": false, "consumer protocol": true}, func(t *testing.T, d *deployment, kip848 bool) {
		d.mirroredBefore("orders", 0, 1)
		d.mirroredBefore("orders-moved", 0, 1)
		d.a.write("orders", "orders-moved")
		options := []kgo.Opt{kgo.ConsumerGroup(oldGroup), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit()}
		if kip848 {
			options = append(options, kgo.ServerSideBalancer())
		}
		old := d.a.Connect(options...)
		var read []*kgo.Record
		for len(read) < 4 {
			read = append(read, old.PollFetches(t.Context()).Records()...)
		}

		d.checkAndStart(atGroup, "warning", "ok")
		d.awaitOutput(oldGroup, "status")
		d.refused("wait --timeout 1m")
		require.Equal(t, 4, d.b.count("orders"))
		d.b.awaitCount("orders-moved", 8)

		d.copyAsOldMirror(0, read...)
		require.NoError(t, old.CommitRecords(t.Context(), read...))
		old.Close()
		d.a.write("orders")
		d.requireEachOnce("orders")
	})
}

func TestStartAtGroupHaltsWithoutTheACL(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.mirroredBefore("orders", 0, 1)
		d.a.ControlKey(kmsg.DescribeGroups.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			d.a.KeepControl()
			response := kmsg.NewPtrDescribeGroupsResponse()
			response.Version = r.GetVersion()
			response.Groups = []kmsg.DescribeGroupsResponseGroup{{Group: oldGroup, ErrorCode: kerr.GroupAuthorizationFailed.Code}}
			return response, nil, true
		})
		d.checkAndStart(atGroup, "error")
		d.awaitCondition(status.ACLMissing)
		require.Equal(t, 4, d.b.count("orders"))
	})
}

func TestStartAtGroupReportsRecordsThatAreLostOrRepeated(t *testing.T) {
	t.Run("below the log start offset", func(t *testing.T) {
		simulate(t, func(t *testing.T, d *deployment) {
			d.mirroredBefore("orders", 0, 1)
			d.a.write("orders")
			require.NoError(t, d.a.DeleteRecords("orders", 0, 3))
			d.checkAndStart(atGroup, "error", "ok")
			testkit.AwaitTrue(t, func() bool { return d.hasEvent(events.SourceTruncated) })
			d.b.awaitCount("orders", 7)
			d.awaitOutput("truncated", "gaps list")
		})
	})
	t.Run("killed before the commit", func(t *testing.T) {
		simulate(t, func(t *testing.T, d *deployment) {
			d.mirroredBefore("orders", 1)
			d.a.Commit(oldGroup, "orders", 0, 1)
			d.checkAndStart(atGroup, "warning", "ok")
			d.b.awaitCount("orders", 5)
			require.True(t, d.hasEvent(events.DuplicatesPossible))
		})
	})
}

func TestStartAtGroupInsideATransaction(t *testing.T) {
	simulateEach(t, map[string]kgo.TransactionEndTry{"commit": kgo.TryCommit, "abort": kgo.TryAbort},
		func(t *testing.T, d *deployment, outcome kgo.TransactionEndTry) {
			d.a.create("orders")
			end := d.a.Begin("orders", "read", "unread")
			d.a.Commit(oldGroup, "orders", 0, 1)
			d.start(atGroup)
			d.awaitOutput(oldGroup, "status")
			end(outcome)
			d.a.Produce("orders", "later")
			d.run("wait")
			want := []string{"later"}
			if outcome == kgo.TryCommit {
				want = []string{"unread", "later"}
			}
			require.Equal(t, want, d.b.Values("orders"))
		})
}

// MirrorMaker 2 and uReplicator read uncommitted records by default, so their copy can end inside a transaction.
func TestStartTargetInsideATransaction(t *testing.T) {
	type row struct {
		outcome     kgo.TransactionEndTry
		endsAtStart bool
		want        []string
	}
	simulateEach(t, map[string]row{
		"aborted":       {kgo.TryAbort, true, []string{"first", "copied", "later"}},
		"open, aborts":  {kgo.TryAbort, false, []string{"first", "copied", "later"}},
		"open, commits": {kgo.TryCommit, false, []string{"first", "copied", "not copied", "later"}},
	}, func(t *testing.T, d *deployment, row row) {
		d.a.create("orders")
		d.b.create("orders")
		d.a.Produce("orders", "first")
		end := d.a.Begin("orders", "copied", "not copied")
		reader := d.a.Connect(kgo.ConsumeTopics("orders"))
		var read []*kgo.Record
		for len(read) < 2 {
			read = append(read, reader.PollFetches(t.Context()).Records()...)
		}
		reader.Close()
		d.copyAsOldMirror(0, read[:2]...)

		if row.endsAtStart {
			end(row.outcome)
		}
		d.start(atTarget)
		if !row.endsAtStart {
			d.awaitOutput("waiting for an open transaction", "status --details")
			end(row.outcome)
		}
		d.a.Produce("orders", "later")
		d.b.AwaitValues("orders", row.want)
	})
}

// The checkpoint is then beyond the last stable offset, as the committed offset of uReplicator can be.
func TestChangeToReadCommittedInsideATransaction(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders")
		end := d.a.Begin("orders", "copied")
		d.start("--topics orders --isolation read_uncommitted")
		d.b.AwaitValues("orders", []string{"copied"})
		d.Stop()

		d.a.Produce("orders", "held back")
		d.start("--topics orders").awaitProbe("/readyz")
		testkit.Sleep(d.t.Context(), 20*time.Second)
		end(kgo.TryAbort)
		d.a.Begin("orders", "aborted")(kgo.TryAbort)
		d.a.Produce("orders", "later")
		d.b.AwaitValues("orders", []string{"copied", "held back", "later"})
		d.run("wait")
	})
}

func TestStartAtGroupDoesNotRepeatTheCopyAfterTheStateIsLost(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.mirroredBefore("orders", 0, 1)
		d.a.write("orders")
		d.useStateDir()
		d.start(atGroup).run("wait")
		d.Stop()
		d.useStateDir()
		d.start(atGroup).awaitCondition(status.CheckpointMissing)
		d.Stop()
		d.a.write("orders")
		d.start(atTarget)
		d.requireEachOnce("orders")
	})
}

// The group has not read a record that the old mirror has written to another partition. It would skip that record, because
// it has read the other partition to its end.
func TestGroupBeforeTheStartIsNotReadyForACutover(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.mirroredBefore("orders", 0, 1)
		d.a.Produce("orders", "last")
		d.copyAsOldMirror(0, d.a.Records("orders")[2])
		d.a.Commit(oldGroup, "orders", 0, 3)
		d.a.Commit("app", "orders", 0, 1)
		d.a.Commit("app", "orders", 1, 2)
		d.start(atGroup + " --groups app").run("wait")
		_, err := d.a.Admin.DeleteGroup(t.Context(), oldGroup)
		require.NoError(t, err)
		d.awaitCondition(status.GroupSkipsRecords)
		require.Contains(t, d.refused("promote --yes --timeout 1m"), status.GroupSkipsRecords)
		require.Contains(t, d.run("offsets translate --topic orders --partition 0 --offset 1"), "route.start")

		d.a.write("orders")
		d.a.Commit("app", "orders", 0, 4)
		d.b.AwaitCommitted("app", "orders", 0, 2)
		d.run("promote --yes")
		d.b.write("orders")

		// The same holds on the way back, for a group that has not read all records of the old mirror.
		d.b.Commit("app", "orders", 1, 1)
		d.run("failback --yes", "wait")
		require.Contains(t, d.refused("promote --yes --to source --timeout 1m"), status.GroupSkipsRecords)
		d.b.Commit("app", "orders", 1, 4)
		d.run("promote --yes --to source")
		require.ElementsMatch(t, d.b.Values("orders"), d.a.Values("orders"))
	})
}

// Regression test: the old mirror has written the records of partition 0 to partition 1, whose last record has a match.
func TestStartTargetCopiesNoPartitionAgain(t *testing.T) {
	simulateEach(t, map[string]func(*deployment, []*kgo.Record){
		"empty target partition": func(d *deployment, records []*kgo.Record) { d.copyAsOldMirror(1, records...) },
		"every last record has a match": func(d *deployment, records []*kgo.Record) {
			d.copyAsOldMirror(0, records[0])
			d.copyAsOldMirror(1, records[1:]...)
		},
		"the first record was not copied": func(d *deployment, records []*kgo.Record) { d.copyAsOldMirror(1, records[1:]...) },
	}, func(t *testing.T, d *deployment, copyRecords func(*deployment, []*kgo.Record)) {
		d.a.create("orders")
		d.b.create("orders")
		d.a.write("orders")
		copyRecords(d, d.a.Records("orders"))
		d.a.Commit(oldGroup, "orders", 0, 2)
		d.a.Commit(oldGroup, "orders", 1, 2)
		before := d.b.count("orders")
		emptyPartition := slices.Contains(d.b.EndOffsets("orders"), 0)

		require.Equal(t, emptyPartition, slices.Contains(d.checkStart(atTarget), "error"))
		d.start(atTarget).awaitCondition(status.CheckpointMissing)
		d.awaitOutput("--start group:NAME", "status")
		d.refused("partitions reset --yes --topic orders --partition 0 --to target")
		require.Equal(t, before, d.b.count("orders"))

		d.Stop()
		d.a.write("orders")
		d.start(atGroup).run("wait")
		require.Equal(t, before+4, d.b.count("orders"))
	})
}

func TestStartTargetCopiesPartitionsThatNoMirrorHasCopied(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders", "orders-idle", "orders-empty", "orders-new")
		d.b.create("orders", "orders-idle", "orders-empty")
		for _, topic := range []string{"orders", "orders-idle"} {
			d.a.Produce(topic, "old")
			d.copyAsOldMirror(0, d.a.Records(topic)...)
		}
		testkit.Sleep(d.t.Context(), time.Second)
		d.a.write("orders", "orders-empty", "orders-new")
		d.checkAndStart(atTarget)
		d.run("wait")
		d.requireEqual("orders.*")

		// The record of the added partition is older than those of the old mirror.
		_, err := d.a.Admin.UpdatePartitions(t.Context(), 3, "orders")
		require.NoError(t, err)
		d.a.Reconnect()
		d.a.Send(&kgo.Record{Topic: "orders", Partition: 2, Timestamp: time.Now().Add(-time.Hour)})
		d.b.awaitCount("orders", 6)
	})
}

func TestStatusOfACopyOnlyTopicNamesTheRecordsBeforeItsStart(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("orders")
		d.a.write("orders")
		d.start("--topics orders --shared-topics --start latest").run("wait")
		d.awaitOutput(status.BeforeStart, "status")
	})
}
