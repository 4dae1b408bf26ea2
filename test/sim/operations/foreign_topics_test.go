package operations

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// useLogsOnBothClusters creates two unrelated topics with one name. That of b has fewer partitions, and only one has a record.
func (d *deployment) useLogsOnBothClusters() {
	d.a.create("orders", "logs")
	d.a.addPartition("logs")
	d.a.write("orders", "logs")
	testkit.Sleep(d.t.Context(), time.Second)
	d.b.create("logs")
	d.b.Produce("logs", "of another team")
}

func TestTargetTopicOfAnotherOwnerIsNotChanged(t *testing.T) {
	type row struct {
		flags   string
		prepare func(*deployment)
	}
	simulateEach(t, map[string]row{
		"default":          {},
		"state directory":  {prepare: (*deployment).useStateDir},
		"at least once":    {flags: " --delivery at-least-once"},
		"preserve offsets": {flags: " --preserve-offsets"},
		"start latest":     {flags: " --start latest"},
		"start target":     {flags: " --start target"},
		"start at a group": {flags: " --start group:" + oldGroup, prepare: func(d *deployment) {
			d.a.Commit(oldGroup, "orders", 0, 0)
		}},
		"expired records": {prepare: func(d *deployment) { require.NoError(d.t, d.b.DeleteRecords("logs", 0, 1)) }},
	}, func(t *testing.T, d *deployment, row row) {
		d.useLogsOnBothClusters()
		if row.prepare != nil {
			row.prepare(d)
		}
		flags := " --topics orders|logs" + row.flags
		checked := d.check(flags)
		require.Equal(t, 1, checked.Code)
		require.Contains(t, checked.Stdout, status.TopicOnBothClusters)

		for range 2 { // the first start leaves nothing that makes the topic look like a copy
			d.start(flags).run("wait")
			d.a.write("logs")
			testkit.Sleep(t.Context(), time.Minute)
			require.Contains(t, d.run("status -o json"), status.TopicOnBothClusters)
			require.Equal(t, []int64{1, 0}, d.b.EndOffsets("logs"))
			d.Stop()
		}
	})
}

func TestSharedTargetTopicStarts(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useLogsOnBothClusters()
		d.start(" --topics .* --shared-topics").run("wait")
		require.Equal(t, d.a.count("logs")+1, d.b.count("logs"))
	})
}

func TestStartLatestContinuesAfterAnotherMirror(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.mirroredBefore("orders")
		d.start(" --topics orders --start latest").run("wait")
		d.a.write("orders")
		d.requireEachOnce("orders")
	})
}

func (d *deployment) check(flags string) harness.Result {
	return d.bed.Run(strings.Fields("check" + d.aToB() + flags)...)
}

// expire deletes all records of a topic.
func (c *cluster) expire(topic string) {
	for partition, end := range c.EndOffsets(topic) {
		require.NoError(c.t, c.DeleteRecords(topic, int32(partition), end))
	}
}

func (c *cluster) createWithAppendTime(topic string) {
	require.NoError(c.t, c.CreateTopic(topic, 2, map[string]string{"message.timestamp.type": "LogAppendTime"}))
}

// copyAsMirrorMaker2 copies the records of topics from a to b, and keeps their partitions.
func (d *deployment) copyAsMirrorMaker2(topics ...string) {
	for _, topic := range topics {
		for _, r := range d.a.Records(topic) {
			d.copyAsOldMirror(r.Partition, r)
		}
	}
}

func TestStartTargetNeedsEvidenceOfACopy(t *testing.T) {
	simulateEach(t, map[string]func(*deployment){
		"LogAppendTime": func(d *deployment) {
			d.b.deleteTopic("logs")
			d.b.createWithAppendTime("logs")
			d.b.Reconnect()
			d.b.write("logs")
		},
		"older than the source's first record": func(d *deployment) {
			d.a.expire("logs")
			testkit.Sleep(d.t.Context(), time.Second)
			d.a.write("logs")
		},
		"expired on the target": func(d *deployment) { d.b.expire("logs") },
		"expired on the source": func(d *deployment) { d.a.expire("logs") },
		"expired on both, with other partitions": func(d *deployment) {
			d.a.expire("logs")
			d.b.expire("logs")
		},
	}, func(t *testing.T, d *deployment, prepare func(*deployment)) {
		d.useLogsOnBothClusters()
		prepare(d)
		before := d.b.EndOffsets("logs")
		d.start(" --topics .* --start target")
		testkit.Sleep(t.Context(), time.Minute)
		d.a.write("logs")
		testkit.Sleep(t.Context(), time.Minute)
		require.Equal(t, before, d.b.EndOffsets("logs"))
		require.Contains(t, d.run("status -o json"), status.TopicOnBothClusters)
		d.refused("topics add logs")
	})
}

func TestStartTargetContinuesIdleAndEmptiedCopies(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		all := []string{"idle", "emptied", "appended", "archived"}
		d.a.create(all...)
		d.b.create("idle", "emptied", "archived")
		d.b.createWithAppendTime("appended")
		d.a.write(all...)
		d.copyAsMirrorMaker2(all...)
		d.a.expire("emptied")
		d.b.expire("emptied")
		d.a.expire("archived")
		d.a.Produce("appended", slices.Repeat([]string{"later"}, 1200)...) // the original is not in the first part that is searched

		d.start(" --topics .* --start target").run("wait")
		d.refused("topics add archived") // nothing shows that its records are a copy
		d.run("topics add archived --existing-copy", "wait")
		d.a.write(all...)
		for _, topic := range all {
			d.b.awaitCount(topic, d.a.count(topic))
		}
		require.NotContains(t, d.try("status -o json").Stdout, status.TopicOnBothClusters)
	})
}

func TestFailedComparisonIsNotReportedAsAnotherOwner(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders")
		d.b.create("orders")
		d.a.write("orders")
		d.copyAsMirrorMaker2("orders")
		var repaired atomic.Bool
		d.a.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			d.a.KeepControl()
			return nil, kerr.NetworkException, !repaired.Load()
		})

		checked := d.check(atTarget)
		require.Equal(t, 1, checked.Code)
		require.NotContains(t, checked.Stdout, status.TopicOnBothClusters)
		d.start(atTarget)
		testkit.Sleep(t.Context(), time.Minute)
		require.NotContains(t, d.try("status -o json").Stdout, status.TopicOnBothClusters)
		d.awaitCondition(status.DiscoveryFailed)

		repaired.Store(true)
		d.a.write("orders")
		d.b.awaitCount("orders", 8)
	})
}

func TestUnreadableTargetTopicLimitsOnlyTheReadiness(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.useLogsOnBothClusters()
		id := d.b.TopicInfo("logs").TopicID
		d.b.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			d.b.KeepControl()
			request, _ := r.(*kmsg.FetchRequest)
			response, _ := r.ResponseKind().(*kmsg.FetchResponse)
			for _, topic := range request.Topics {
				if topic.Topic != "logs" && topic.TopicID != id {
					return nil, nil, false
				}
				denied := []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}
				response.Topics = []kmsg.FetchResponseTopic{{Topic: topic.Topic, TopicID: topic.TopicID, Partitions: denied}}
			}
			return response, nil, true
		})

		d.start(" --topics .*").run("wait")
		d.awaitCondition(status.TopicNotMirrored)
		require.NotContains(t, d.run("status -o json"), status.TopicOnBothClusters)
		require.Equal(t, []int64{1, 0}, d.b.EndOffsets("logs"))
	})
}

func TestTopicsStartWhileOthersAreStillCompared(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		var copied []string
		for i := range 40 {
			copied = append(copied, fmt.Sprint("orders-", i))
		}
		d.a.create(copied...)
		d.b.create(copied...)
		d.a.write(copied...)
		d.copyAsMirrorMaker2(copied...)
		d.a.create("orders-new")
		d.a.write("orders-new")
		var fast atomic.Bool
		d.b.ControlKey(kmsg.Fetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			d.b.KeepControl()
			if !fast.Load() {
				d.b.SleepControl(func() { testkit.Sleep(t.Context(), 2*time.Second) })
			}
			return nil, nil, false
		})

		d.start(atTarget)
		testkit.Sleep(t.Context(), 25*time.Second)
		require.Contains(t, d.run("topics list"), "orders-new")
		require.NotContains(t, d.try("status -o json").Stdout, status.DiscoveryFailed)

		fast.Store(true)
		d.a.write(copied...)
		d.run("wait")
		require.Equal(t, 8, d.b.count("orders-9"))
	})
}

func TestPatternSelectsAnApplicationsHeartbeats(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("heartbeats")
		d.a.write("heartbeats")
		d.start(" --topics .*")
		d.b.awaitCount("heartbeats", 4)
	})
}
