package cutover

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const week, day = "retention.ms=604800000", "retention.ms=86400000"

// runWithShorterRetention lowers the retention of a mirrored topic after meanwhile, and waits until the change is held.
func (w *world) runWithShorterRetention(section string, meanwhile func(*process)) *process {
	w.a.createWith("orders", week)
	w.a.produce("orders", 3)
	w.syncConfigs(section)
	p := w.run()
	p.caughtUp()
	meanwhile(p)
	w.a.alter("orders", "retention.ms", "86400000")
	p.awaitCondition(status.ConfigHeld, true)
	return p
}

func (p *process) awaitHeldBecause(reason string) {
	p.t.Helper()
	testkit.AwaitTrue(p.t, func() bool { return strings.Contains(string(p.succeed("sync", "plan")), reason) }, reason)
}

func TestLastingShorterRetentionNeedsNoOperator(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		p := w.runWithShorterRetention("deletion_delay: 20s", func(*process) {})
		heldAt := time.Now()
		p.awaitReadiness(status.Ready)
		p.Kill()
		w.a.produce("orders", 3)
		p = w.run()
		w.b.awaitConfigs("orders", day)
		require.Greater(t, time.Since(heldAt), 15*time.Second)
		p.awaitCondition(status.ConfigHeld, false)
		p.awaitReadiness(status.Ready)
	})
}

func TestRecordsThatTheSourceNeverHadKeepAChangeHeld(t *testing.T) {
	for reason, meanwhile := range map[string]func(*world, *process){
		"foreign gap": func(w *world, _ *process) { w.b.produce("orders", 2) },
		"surplus gap": func(w *world, p *process) {
			require.NoError(w.t, w.a.fake.DeleteTopic("orders"))
			w.a.createWith("orders", week)
			p.awaitEvent(events.TopicRecreated)
			p.caughtUp()
		},
	} {
		t.Run(reason, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				p := w.runWithShorterRetention("deletion_delay: 0s", func(p *process) { meanwhile(w, p) })
				p.awaitHeldBecause(reason)
				require.Contains(t, string(p.succeed("sync", "apply", "orders", "--dry-run")), reason)
				require.NoError(t, w.b.checkConfigs("orders", week))

				p.succeed("sync", "apply", "orders", "--yes")
				require.NoError(t, w.b.checkConfigs("orders", day))
			})
		})
	}
}

func TestOperatorAppliesAChangeThatACutoverHasLeftHeld(t *testing.T) {
	for name, move := range map[string]func(*process) cutover.Plan{
		"failover":          (*process).failOverEarly,
		"promote --reverse": (*process).promoteAndReverse,
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				p := w.runWithShorterRetention("", func(*process) {})
				var remedies strings.Builder
				for _, warning := range move(p).Warnings {
					require.NotEqual(t, status.ConfigDiffers, warning.Code)
					remedies.WriteString(warning.Remedy)
				}
				require.Contains(t, remedies.String(), "`causeway sync apply orders")

				require.NotZero(t, p.command("sync", "apply", "orders").Code, "the command needs a confirmation")
				require.NotZero(t, p.command("sync", "apply", "orders", "nosuch", "--yes").Code)
				require.NoError(t, w.b.checkConfigs("orders", week))

				shown := p.succeed("sync", "apply", "orders", "--yes")
				require.Contains(t, string(shown), "0 of 3 records")
				require.NoError(t, w.b.checkConfigs("orders", day))
				require.NoError(t, w.a.checkConfigs("orders", day))
				p.awaitCondition(status.ConfigConflict, false)
			})
		})
	}
}

func TestOldSourceMustKeepWhatTheActiveClusterKeeps(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		p := w.runWithShorterRetention("", func(*process) {})
		p.promoteAndReverse()
		command := "--bootstrap-server " + w.a.address + " --alter --topic orders --add-config '" + week + "'"
		testkit.AwaitTrue(t, func() bool { return strings.Contains(p.command("status").Stdout, command) }, command)
		require.NotContains(t, p.command("status").Stdout, "sync apply")

		w.a.alter("orders", "retention.ms", "604800000")
		testkit.AwaitTrue(t, func() bool { return !strings.Contains(p.command("status").Stdout, "config_") })
		require.NoError(t, w.b.checkConfigs("orders", week))
	})
}

func TestChangedCleanupPolicyIsOnlyANote(t *testing.T) {
	for from, to := range map[string]string{"delete": "compact", "compact": "delete"} {
		t.Run(to, func(t *testing.T) {
			simulate(t, func(t *testing.T, w *world) {
				w.a.createWith("orders", week+" cleanup.policy="+from)
				w.syncConfigs("")
				p := w.run()
				p.caughtUp()
				w.a.alter("orders", "cleanup.policy", to)
				w.b.awaitConfigs("orders", "cleanup.policy=delete retention.ms=-1")
				p.awaitCondition(status.ConfigHeld, true)
				p.awaitReadiness(status.Ready)
				require.Zero(t, p.count(events.ConfigConflict)+p.count(events.TargetChanged))

				p.succeed("sync", "apply", "orders", "--yes")
				require.NoError(t, w.b.checkConfigs("orders", week+" cleanup.policy="+to))
			})
		})
	}
}
