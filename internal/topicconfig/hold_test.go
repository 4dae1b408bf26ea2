package topicconfig_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

func TestHold(t *testing.T) {
	t.Parallel()
	const base = "cleanup.policy=delete retention.ms=100 retention.bytes=100 delete.retention.ms=100 " +
		"min.compaction.lag.ms=100 max.compaction.lag.ms=9000 "
	const compact, both = "cleanup.policy=compact ", "cleanup.policy=compact,delete "
	const lags = "delete.retention.ms=5 min.compaction.lag.ms=5 max.compaction.lag.ms=1333"
	const limits, noLimits = "retention.ms=100 retention.bytes=100", "retention.ms=-1 retention.bytes=-1"
	const endTiering = "remote.storage.enable=false remote.log.delete.on.disable=true"
	for name, tc := range map[string]struct{ current, changes, exclude, now, held string }{
		"one limit rises and one falls": {
			changes: "retention.ms=-1 retention.bytes=5 compression.type=zstd",
			now:     "retention.ms=-1 compression.type=zstd", held: "retention.bytes=5",
		},
		"compaction limits":                    {current: compact, changes: lags, held: lags},
		"compaction limits without compaction": {changes: lags, now: lags},
		"retention without deletion":           {current: compact, changes: "retention.ms=5", now: "retention.ms=5"},
		"to compaction":                        {changes: compact + lags, now: noLimits, held: compact + lags + " " + limits},
		"to retention": {
			current: compact, changes: "cleanup.policy=delete", now: "cleanup.policy=delete " + noLimits, held: limits,
		},
		"to retention that the target chooses": {
			current: compact, changes: "cleanup.policy=delete", exclude: "retention.ms retention.bytes", held: "cleanup.policy=delete",
		},
		"a second policy":      {current: compact, changes: both + "retention.ms=5", held: both + "retention.ms=5"},
		"one of two policies":  {current: both, changes: compact, now: compact},
		"a topic without any":  {current: "cleanup.policy=", changes: compact, held: compact},
		"the end of tiering":   {current: "remote.storage.enable=true remote.log.delete.on.disable=false", changes: endTiering, held: endTiering},
		"the start of tiering": {current: "remote.storage.enable=false", changes: "remote.storage.enable=true", now: "remote.storage.enable=true"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			now, held := policy("", tc.exclude).Hold(parse(base+tc.current), parse(tc.changes))
			require.Equal(t, parse(tc.now), now)
			require.Equal(t, parse(tc.held), held)
		})
	}
}

func TestHeldTopicKeepsWhatEitherConfigsKeep(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 0))
	pick := func(values ...string) string { return values[rng.IntN(len(values))] }
	random := func() map[string]string {
		configs := map[string]string{topicconfig.CleanupPolicy: pick("delete", "compact", "compact,delete")}
		for _, key := range topicconfig.CopiedKeys() {
			if topicconfig.LimitsRetention(key) && key != topicconfig.CleanupPolicy {
				configs[key] = pick("5", "9", topicconfig.Unlimited)
			}
		}
		return configs
	}
	for range 2000 {
		current := random()
		wanted := random()
		now, held := topicconfig.Policy{}.Hold(current, wanted)
		meanwhile := topicconfig.With(current, now)
		require.Empty(t, topicconfig.Destructive(current, meanwhile), "from %v to %v", current, wanted)
		require.Empty(t, topicconfig.Destructive(wanted, meanwhile), "from %v to %v", current, wanted)

		_, later := topicconfig.Policy{}.Hold(meanwhile, wanted)
		require.Subset(t, held, later, "the delay must not restart")
		for key, value := range topicconfig.With(meanwhile, held) {
			require.True(t, topicconfig.SameValue(key, value, wanted[key]), "%s from %v to %v", key, current, wanted)
		}
	}
}

func TestDelayCountsOnlyTheTimeInWhichTheValueWasSeen(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	purge := parse("retention.ms=1000")
	holding := topicconfig.Holding{}.Seen(purge, start).Seen(purge, start.Add(time.Hour))
	require.Equal(t, start, holding.Since)

	later := start.Add(30 * time.Hour)
	require.Equal(t, later.Add(-time.Hour), holding.Seen(purge, later).Since, "after an outage")
	require.Equal(t, later, holding.Seen(parse("retention.ms=2000"), later).Since, "with a new value")
	require.Equal(t, later, holding.Seen(nil, later).Seen(purge, later).Since, "after the value was restored")
}

func TestHoldingKnowsWhichValuesTheMirrorHasSet(t *testing.T) {
	t.Parallel()
	const key = topicconfig.RetentionMs
	week := parse(key + "=7")
	forever := parse(key + "=-1")
	adopted := topicconfig.Holding{}.Adopt(week, week)
	require.True(t, adopted.HasSet(key, "7"))
	require.False(t, adopted.Of(route.TopicID{1}).HasSet(key, "7"), "the topic was recreated")
	require.False(t, adopted.Adopt(forever, forever).HasSet(key, "-1"), "an operator has set the value first")
	require.False(t, topicconfig.Holding{}.Adopt(forever, week).HasSet(key, "-1"))

	require.True(t, adopted.AfterWrite(week, forever, week).HasSet(key, "-1"))
	require.False(t, adopted.AfterWrite(parse(key+"=90"), forever, week).HasSet(key, "-1"), "it stands for an operator's value")
}
