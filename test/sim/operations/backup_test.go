package operations

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// mirror starts a process that selects the topics orders, clicks and secret.
func (d *deployment) mirror(flags ...string) {
	d.t.Helper()
	d.start("--topics orders,clicks,secret --commit-interval 50ms " + strings.Join(flags, " "))
}

// simulateRepair is like simulate, but the processes have a state directory, and cluster a has the topics of mirror.
func simulateRepair(t *testing.T, test func(*testing.T, *deployment)) {
	t.Helper()
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders", "clicks", "secret")
		test(t, d)
	})
}

// loseState stops the process, and deletes its state.
func (d *deployment) loseState() {
	d.t.Helper()
	d.Stop()
	if d.stateDir == "" {
		d.b.deleteTopic(stateTopic)
		return
	}
	require.NoError(d.t, os.RemoveAll(d.stateDir))
}

// copyState restarts the process, and returns a copy of its state directory.
func (d *deployment) copyState() string {
	d.t.Helper()
	d.Stop()
	dir := filepath.Join(d.t.TempDir(), "old")
	require.NoError(d.t, os.CopyFS(dir, os.DirFS(d.stateDir)))
	d.mirror()
	return dir
}

func TestPromotedTopicReceivesNothingAfterTheStateWentBack(t *testing.T) {
	type row struct {
		onKafka, failback, oldState, restore bool
		flags                                string
	}
	simulateEach(t, map[string]row{
		"start at the target, Kafka": {onKafka: true, flags: "--start target"},
		"start at the target":        {flags: "--start target"},
		"after a failback":           {failback: true, flags: "--start target"},
		"older backup":               {restore: true, flags: "--await-restore"},
		"older state":                {oldState: true}, // as after a truncation of the state topic
	}, func(t *testing.T, d *deployment, row row) {
		if !row.onKafka {
			d.useStateDir()
		}
		d.a.create("orders", "clicks", "secret")
		d.a.write("orders", "clicks")
		d.mirror()
		d.run("wait", "backup --file "+d.backup)
		var oldState string
		if row.oldState {
			oldState = d.copyState()
			d.run("wait")
		}
		d.run("promote --yes --topics orders")
		d.a.write("orders", "clicks")
		if row.failback {
			d.run("failback --yes")
		}

		d.loseState()
		if row.oldState {
			d.stateDir = oldState
		}
		d.mirror(row.flags)
		if row.restore {
			require.Contains(t, d.run("restore "+d.backup), "orders", "the output names the omitted topic")
		}

		d.run("wait --topics clicks --route default")
		require.Equal(t, 4, d.b.count("orders"))
		d.requireEqual("clicks")
		require.NotContains(t, d.run("topics list --route default"), "orders")
		d.awaitCondition(status.TopicMissing)
		d.refused("topics add orders --route default")
		require.Equal(t, 4, d.b.count("orders"))
	})
}

func TestRestoreBringsBackEverythingAfterTheStateWasLost(t *testing.T) {
	type row struct{ onKafka, awaitRestore bool }
	simulateEach(t, map[string]row{
		"Kafka":                 {true, true},
		"state directory":       {false, true},
		"without await-restore": {false, false},
	}, func(t *testing.T, d *deployment, row row) {
		if !row.onKafka {
			d.useStateDir()
		}
		d.a.create("orders", "clicks", "secret", "manual", "audit")
		d.a.write("orders", "clicks", "manual", "audit")
		d.mirror()
		d.run("wait", "topics remove --yes secret", "topics add manual", "topics limit clicks --records-per-second 5000",
			"wait", "promote --yes --topics orders", "routes add extra --source source --target target --topics audit",
			"wait --topics audit", "routes pause extra", "backup --file "+d.backup)
		d.a.write("orders", "clicks", "manual") // the checkpoints of the backup become old
		d.run("wait --topics clicks", "wait --topics manual")
		d.loseState()

		d.a.write("clicks", "manual", "audit")
		if row.awaitRestore {
			d.a.write("secret")
			d.mirror("--await-restore")
			d.awaitCondition(status.AwaitingRestore)
		} else {
			d.mirror()
			d.awaitCondition(status.CheckpointMissing)
		}
		require.NotContains(t, d.run("restore "+d.backup), "too old")
		d.run("restore "+d.backup, "wait --topics clicks,manual")

		d.requireEqual("clicks,manual")
		require.Equal(t, 4, d.b.count("orders"), "the topic is promoted")
		require.Equal(t, 4, d.b.count("audit"), "the route is paused")
		require.Zero(t, d.b.count("secret"), "the topic was removed")
		require.NotContains(t, d.run("topics list"), "secret")
		restored := d.run("backup --route default")
		require.Contains(t, restored, `"records_per_second":5000`)
		require.Regexp(t, `"ownership":.*"promoted":true`, restored, "no other route may claim the topic")
		d.run("routes resume extra", "wait --topics audit")
		d.requireEqual("audit")

		d.b.write("orders")
		d.run("failback --yes --route default")
		d.a.awaitCount("orders", 12) // 4 mirrored, 4 stranded and 4 new records
	})
}

func TestRestoreWithAtLeastOnceDeliveryReplacesOldCheckpoints(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders", "clicks", "secret")
		d.a.write("clicks")
		d.mirror("--delivery", route.AtLeastOnce)
		d.run("wait", "backup --file "+d.backup)
		d.a.write("clicks")
		d.run("wait")
		d.loseState()

		d.a.write("clicks")
		d.mirror("--delivery", route.AtLeastOnce, "--await-restore")
		d.awaitCondition(status.AwaitingRestore)
		require.Contains(t, d.run("restore "+d.backup), "too old")
		d.run("wait")
		d.requireEqual("clicks")
	})
}

func TestRestoreDoesNotUndoALaterCutover(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.a.write("orders")
		d.mirror()
		d.run("wait", "promote --yes --topics orders", "backup --file "+d.backup, "failback --yes",
			"wait --topics orders", "promote --to source --yes --topics orders", "failback --yes --topics orders",
			"restore "+d.backup)
		d.a.write("orders")
		d.run("wait --route default --topics orders")
		require.Equal(t, 8, d.b.count("orders"))

		d.Stop() // the lineage record must no longer list the promotion either
		d.mirror()
		d.a.write("orders")
		d.run("wait --route default --topics orders")
		require.Equal(t, 12, d.b.count("orders"))
	})
}

func TestRestoreOmitsAPromotionThatHasEnded(t *testing.T) {
	type row struct{ lineageDeleted, awaitRestore bool }
	simulateEach(t, map[string]row{
		"lineage record kept":    {awaitRestore: true},
		"without await-restore":  {},
		"lineage record deleted": {lineageDeleted: true, awaitRestore: true},
	}, func(t *testing.T, d *deployment, row row) {
		d.a.create("orders", "clicks", "secret")
		d.a.write("orders")
		d.mirror()
		d.run("wait", "promote --yes --topics orders", "failback --yes")
		d.b.write("orders")
		d.run("wait --topics orders", "promote --to source --yes --topics orders", "backup --file "+d.backup,
			"failback --yes --topics orders")
		d.a.write("orders")
		d.run("wait --route default --topics orders")
		d.loseState()
		if row.lineageDeleted {
			groups, err := d.b.Admin.ListGroups(t.Context())
			require.NoError(t, err)
			_, err = d.b.Admin.DeleteGroups(t.Context(), groups.Groups()...)
			require.NoError(t, err)
		}

		d.a.write("orders")
		if row.awaitRestore {
			d.mirror("--await-restore")
		} else {
			d.mirror()
			d.awaitCondition(status.CheckpointMissing, "--route default")
		}
		// The new leader removes the idle reverse direction, possibly while it is being restored. The guide says to repeat a
		// restore that has failed.
		if first := d.try("restore " + d.backup); first.Code != exitOK {
			require.Contains(t, first.Stderr, "not_found")
			d.run("restore " + d.backup)
		}
		// No direction mirrors the topic.
		require.Contains(t, d.get("/api/v1/status?route=default&direction=forward").Body, `"healthy":false`)
		if row.lineageDeleted {
			return
		}

		d.run("topics add orders --route default")
		d.awaitCondition(status.CheckpointMissing, "--route default")
		d.run("partitions reset --yes --topic orders --partition 0 --to target --route default",
			"partitions reset --yes --topic orders --partition 1 --to target --route default",
			"wait --route default --topics orders")
		require.Equal(t, 16, d.b.count("orders"))
		d.requireEqual("orders")
	})
}

func TestRestoreBringsBackBothDirections(t *testing.T) {
	testkit.Race(t)
	simulateShort(t, func(_ *testing.T, d *deployment) {
		d.useStateDir()
		d.a.create("orders", "clicks", "secret")
		d.a.write("orders")
		d.mirror()
		d.run("wait", "promote --reverse --yes")
		d.b.write("orders")
		d.run("wait", "backup --file "+d.backup)
		d.loseState()

		d.b.write("orders")
		d.mirror("--await-restore")
		d.run("restore " + d.backup)
		d.a.awaitCount("orders", 12)
		d.awaitOutput(`"direction": "reverse"`, "routes describe default -o json")
		d.run("wait", "promote --to source --reverse --yes")
		d.requireEqual("orders")
	})
}

func TestAwaitRestoreKeepsTheLastBackupAndEndsWithOneRestore(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.a.write("orders")
		d.mirror()
		d.run("wait", "backup --file "+d.backup)
		complete := d.read(d.backup)
		d.loseState()
		d.mirror("--await-restore")
		d.awaitCondition(status.AwaitingRestore)

		d.refused("backup --file " + d.backup)
		require.Equal(t, complete, d.read(d.backup))

		d.run("restore "+d.backup, "wait", "backup --file "+d.backup)
		// The directions that the cutovers start must not await another restore.
		d.run("promote --yes", "failback --yes", "wait", "backup", "promote --yes --reverse --to source", "wait", "backup")
	})
}

func TestBackupWithoutARouteFailsAndKeepsTheLastFile(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders")
		d.startRoutes(routeOf("ab", "orders")+","+routeOf("ac", "orders"), "worker: {shutdown_timeout: 1s}")
		d.run("wait", "backup --file "+d.backup)
		complete := d.read(d.backup)
		d.c.Close()

		require.Contains(t, d.refused("backup --file "+d.backup), "route ac")
		require.Equal(t, complete, d.read(d.backup))
		d.refused("restore " + d.backup + ".partial")
		d.run("restore --route ab "+d.backup+".partial", "backup --route ab")
	})
}

// Regression test: without --await-restore, a backup after the loss of the state replaced the last good one.
func TestBackupAndExportFailAfterTheStateWasLost(t *testing.T) {
	type row struct {
		before []string
		flags  string
		// onlyFileShowsLoss is set if the route has recovered all its topics, and the target has no evidence of the rest.
		onlyFileShowsLoss bool
	}
	simulateEach(t, map[string]row{
		"checkpoints":    {},
		"an added topic": {before: []string{"topics add manual", "wait"}, flags: "--start target"},
		"a promotion":    {before: []string{"promote --yes --topics orders"}, flags: "--start target"},
		"an added route": {
			before: []string{"routes add extra --source source --target target --topics manual", "wait --topics manual"},
			flags:  "--start target", onlyFileShowsLoss: true,
		},
	}, func(t *testing.T, d *deployment, row row) {
		d.useStateDir()
		d.a.create("orders", "clicks", "secret", "manual")
		d.a.write("orders", "clicks", "manual")
		d.mirror()
		d.run("wait")
		d.run(row.before...)
		d.run("backup --file " + d.backup)
		complete := d.read(d.backup)

		d.loseState()
		d.mirror(row.flags)
		if row.flags != "" {
			d.run("wait --topics clicks")
		}
		d.refused("backup --file " + d.backup)
		if !row.onlyFileShowsLoss {
			d.refused("backup")
			d.refused("offsets export --file " + d.backup)
		}
		require.Equal(t, complete, d.read(d.backup))

		d.run("restore "+d.backup, "backup --file "+d.backup)
	})
}

func TestBackupSucceedsAfterTopicsAndRoutesWereRemoved(t *testing.T) {
	simulateRepair(t, func(t *testing.T, d *deployment) {
		d.a.create("manual", "audit")
		d.a.write("orders", "manual", "audit")
		d.mirror()
		d.run("wait", "topics add manual", "wait", "routes add extra --source source --target target --topics audit",
			"wait --topics audit", "backup --file "+d.backup)

		d.run("routes remove --yes extra", "topics remove --yes manual", "topics remove --yes orders", "backup --file "+d.backup)
		kept, err := filepath.Glob(d.backup + ".*")
		require.NoError(t, err)
		require.Len(t, kept, 1, "only the earlier file has the removed route")
	})
}

func TestBackupFailsIfTheStateTopicIsDeletedWhileTheMirrorRuns(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("orders")
		d.a.write("orders")
		d.start("--topics orders")
		d.run("wait", "backup")
		d.b.deleteTopic(stateTopic)
		d.refused("backup")
	})
}

func TestFailbackIsPossibleAfterATruncationLostThePromotion(t *testing.T) {
	simulateEach(t, map[string]string{
		"restore":  "restore BACKUP",
		"failover": "failover --to target --accept source_reachable --yes --topics orders --route default",
	}, func(_ *testing.T, d *deployment, remedy string) {
		d.useStateDir()
		d.a.create("orders", "clicks", "secret")
		d.a.write("orders")
		d.mirror()
		// After these cutovers, the document that holds the promotion exists in the old state.
		d.run("wait", "promote --yes --topics orders", "failback --yes", "wait --topics orders",
			"promote --to source --yes --topics orders", "failback --yes --topics orders", "wait --route default")
		oldState := d.copyState()
		d.a.write("orders") // the old state lacks the checkpoints of these records too
		d.run("wait --route default", "promote --yes --topics orders --route default", "backup --file "+d.backup)
		d.Stop()
		d.stateDir = oldState
		d.b.write("orders")
		d.mirror()
		d.awaitCondition(status.TopicMissing, "--route default")

		d.run(strings.Replace(remedy, "BACKUP", d.backup, 1), "failback --yes --route default", "wait --topics orders")
		d.a.awaitCount("orders", 12)
		d.requireEqual("orders")
	})
}

func TestReverseRouteContinuesAfterTheRemedyForALostPromotion(t *testing.T) {
	simulate(t, func(t *testing.T, d *deployment) {
		d.a.create("orders", "clicks", "secret")
		d.a.write("orders")
		d.mirror()
		d.run("wait", "promote --yes --topics orders", "failback --yes", "wait --topics orders")
		d.loseState()
		d.mirror("--start target")
		d.awaitCondition(status.TopicNotAllowed, "--route default")
		require.Contains(t, d.refused("status"), "runtime_routes.allow")
		d.Stop()

		d.mirror(d.config("runtime_routes: {allow: [{source: target, target: source, topics: [orders]}]}"))
		d.b.write("orders")
		d.a.awaitCount("orders", 8)
		d.run("wait --topics orders")
	})
}

func TestLostStateTopicWithOnlyRunTimeRoutesIsRepaired(t *testing.T) {
	simulate(t, func(_ *testing.T, d *deployment) {
		d.a.create("orders", "clicks", "secret")
		d.a.write("orders")
		d.mirror()
		d.run("wait", "promote --yes --topics orders", "failback --yes", "wait --topics orders", "backup --file "+d.backup)
		lose := func() {
			d.Stop()
			d.a.deleteTopic(stateTopic)
			d.mirror("--await-restore")
			d.awaitOutput("causeway restore", "status")
			d.refused("status")
			d.awaitProbe("/startupz")
		}

		lose()
		d.b.write("orders")
		d.run("restore " + d.backup)
		d.a.awaitCount("orders", 8)

		lose()
		// This is the remedy if no route is needed.
		d.run("routes add empty --source target --target source", "routes remove --yes empty", "wait")
	})
}
