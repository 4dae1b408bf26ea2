package versions_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/testkit"
	"github.com/causeway-mirror/causeway/mirror"
	"github.com/causeway-mirror/causeway/test/kafkatest"
)

// A topic in message format 1 cannot store producer IDs.
func TestTargetWithAnOldMessageFormatNeedsAtLeastOnceDelivery(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	onVersions(t, []string{kafkatest.Kafka1}, func(r *rig) {
		r.source, r.target = r.source+"-old", r.source+"-old-copy"
		r.kafka.CreateTopic(r.t, r.source, 1, nil)
		r.kafka.CreateTopic(r.t, r.target, 1, map[string]string{"message.format.version": "0.10.2"})
		r.produce(0, 30)
		r.start()
		r.awaitState(mirror.Halted)
		require.Contains(r.t, r.status().Reason, route.AtLeastOnceHint)
		r.stop()
		r.cfg.AtLeastOnce = true
		r.start()
		r.awaitCopied(30)
		r.awaitTarget(values(0, 30))
	})
}
