package verify

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/causeway-mirror/causeway/internal/config"
)

// timed returns a record for each word such as a1, whose letter is the key and whose digit is the value and the time.
func timed(words string) (records []kgo.Record) {
	for word := range strings.FieldsSeq(words) {
		records = append(records, kgo.Record{Key: []byte(word[:1]), Value: []byte(word[1:]), Timestamp: second(int64(word[1] - '0'))})
	}
	return records
}

func second(n int64) time.Time { return time.Unix(1_700_000_000+n, 0) }

func TestComparisonStartsAtATimeOrAtTheFirstCopy(t *testing.T) {
	t.Parallel()
	const different = -1
	compact, appended := map[string]string{"cleanup.policy": "compact"}, map[string]string{"message.timestamp.type": "LogAppendTime"}
	for name, c := range map[string]struct {
		source, target string
		since          int64 // 0 selects MirrorStart
		configs        map[string]string
		deleted        int64 // the log start offset of the source
		start          int64 // the first compared source offset
	}{
		"complete copy":                {source: "a1 b2", target: "a1 b2"},
		"partial copy":                 {source: "a1 b1 c1 d2", target: "c1 d2", start: 2},
		"record missing after start":   {source: "a1 b2 c3 d4", target: "b2 d4", start: different},
		"last record missing":          {source: "a1 b2 c3", target: "b2", start: different},
		"foreign first record":         {source: "a1 b2", target: "x1 b2", start: different},
		"source has deleted the start": {source: "a1 b2 c3 d4", target: "b2 c3 d4", deleted: 2},
		"compacted":                    {source: "a1 b2 c3 b4", target: "c3 b4", configs: compact, start: 2},
		"original is compacted":        {source: "a1 c3 b4", target: "b2 c3 b4", configs: compact, start: 1},
		"compacted, key missing":       {source: "a1 b2 c3 d4", target: "b2 d4", configs: compact, start: different},

		"time":                         {source: "a1 b2 c3", target: "x1 b2 c3", since: 2, start: 1},
		"time, older record follows":   {source: "a1 b3 c1 d4", target: "b3 c1 d4", since: 2, start: 1},
		"time, older record missing":   {source: "a1 b3 c1 d4", target: "b3 d4", since: 2, start: different},
		"time before the mirror start": {source: "a1 b2 c3", target: "c3", since: 2, start: different},
		"time, foreign record":         {source: "a1 c3", target: "a1 x2 c3", since: 2, start: different},
		"time, only a foreign record":  {source: "a1", target: "a1 x2", since: 2, start: different},
		"time, LogAppendTime":          {source: "a1 b2 c3", target: "a1 b2 c3", since: 2, configs: appended, start: 1},
		"time, compacted":              {source: "a1 b2 c3", target: "x1 b1 b2 c3", since: 2, configs: compact, start: 1},
		"time, compacted, stale value": {source: "a1 b2 c3", target: "b1 c3", since: 2, configs: compact, start: different},
		"time, compacted, foreign key": {source: "a1 c3", target: "x2 c3", since: 2, configs: compact, start: different},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target := embedded(t), embedded(t)
			require.NoError(t, source.CreateTopic("t", 1, map[string]string{"cleanup.policy": cmp.Or(c.configs["cleanup.policy"], "delete")}))
			require.NoError(t, target.CreateTopic("t", 1, c.configs))
			fill(t, source, "t", timed(c.source)...)
			fill(t, target, "t", timed(c.target)...)
			if c.deleted > 0 {
				require.NoError(t, source.DeleteRecords("t", 0, c.deleted))
			}
			f := config.Default()
			f.Route.Source.Bootstrap, f.Route.Target.Bootstrap, f.Route.Topics.Include = source.ListenAddrs(), target.ListenAddrs(), []string{"t"}
			cfg := Config{Route: f.SectionRoute(), Timeout: 50 * time.Millisecond, Sample: 1, MirrorStart: c.since == 0}
			if c.since != 0 {
				cfg.Since = second(c.since)
			}
			found, err := Run(t.Context(), cfg)
			require.NoError(t, err)
			require.Equal(t, c.start == different, found.Difference != "", found.String())
			if c.start > 0 {
				require.Equal(t, []Range{{Topic: "t", To: c.start}}, found.BeforeStart)
				require.Equal(t, int64(len(timed(c.source)))-c.start, found.Records)
			} else if c.start == 0 {
				require.Empty(t, found.BeforeStart)
			}
		})
	}
}
