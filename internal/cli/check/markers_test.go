package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestCheckEstimatesMarkers(t *testing.T) {
	testkit.NotShort(t)
	t.Parallel()
	const everyOther = `{match: orders, filter: {key: {matches: "[02468]$"}}}`
	for name, c := range map[string]struct {
		load         kafkatest.LoadOptions
		policy, rule string
		response     *kerr.Error
		severity     Severity
		want         string
	}{
		"no holes":              {want: "no holes"},
		"no holes, no ACL":      {response: kerr.ClusterAuthorizationFailed, want: "refuses markers"},
		"transactions":          {load: kafkatest.LoadOptions{Records: 50, TxnRecords: 10, AbortEvery: 3}, want: " 15 markers"},
		"timestamps":            {rule: everyOther, want: "lookup"},
		"extrapolated filter":   {load: kafkatest.LoadOptions{Records: 20_000}, rule: everyOther, want: " 10,000 markers"},
		"compacted, many holes": {load: kafkatest.LoadOptions{Records: 20_000}, policy: "compact", rule: everyOther, want: " 10,000 temporary filler records"},
		"compacted, no ACL":     {policy: "compact", response: kerr.ClusterAuthorizationFailed, severity: Warning, want: "ClusterAction"},
		"unknown permission":    {response: kerr.UnknownServerError, severity: Warning, want: "cannot test"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newFixture(t, nil, nil)
			require.NoError(t, l.source.CreateTopic("orders", 1, map[string]string{"cleanup.policy": cmp.Or(c.policy, "delete")}))
			c.load.Topic, c.load.Records = "orders", max(c.load.Records, 10)
			kafkatest.Load(t, l.source.ListenAddrs(), c.load)
			l.mu.Lock()
			l.changes, l.reads = nil, []string{"WriteTxnMarkers"}
			l.mu.Unlock()
			l.target.ControlKey(int16(kmsg.WriteTxnMarkers), func(req kmsg.Request) (kmsg.Response, error, bool) {
				l.target.KeepControl()
				resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
				resp.Markers = []kmsg.WriteTxnMarkersResponseMarker{{Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{{
					Topic:      req.(*kmsg.WriteTxnMarkersRequest).Markers[0].Topics[0].Topic,
					Partitions: []kmsg.WriteTxnMarkersResponseMarkerTopicPartition{{ErrorCode: cmp.Or(c.response, kerr.UnknownTopicOrPartition).Code}},
				}}}}
				return resp, nil, true
			})
			r := l.check(t, l.file(t, fmt.Sprintf("include: [orders], rules: [%s]", c.rule), "", "  preserve_offsets: true\n"))
			require.True(t, slices.ContainsFunc(r.Findings, func(f *Finding) bool {
				return f.Severity == cmp.Or(c.severity, OK) && strings.Contains(f.Reason, c.want)
			}), "%v", r.Findings)
		})
	}
}

func TestTargetWithoutMarkersGetsNoAdviceToGrantAnACL(t *testing.T) {
	t.Parallel()
	require.Equal(t, targetACLKey, markersRefused(kerr.ClusterAuthorizationFailed).Key)
	for _, err := range []error{wire.ErrUnsupported, kerr.UnsupportedVersion} {
		require.Equal(t, preserveKey, markersRefused(err).Key)
		require.Equal(t, useTranslation, markersRefused(err).Fix)
	}
}

func TestCheckWarnsAboutLongAndFrequentHoles(t *testing.T) {
	t.Parallel()
	part := route.Partition{Topic: "orders"}
	warnings := func(found topicHoles, offsetsPerSecond route.Offset, trip time.Duration) int {
		p, logs := &checker{}, logRanges{ends: map[route.Partition]wire.ListedOffset{part: {Offset: 60 * offsetsPerSecond}}}
		p.checkHoleLimits(&topicPair{source: topicInfo{leaders: map[route.Partition]int32{part: 0}}}, found, logs, trip)
		return p.Count(Warning)
	}
	everyTenth := topicHoles{newest: holeSample{offsets: 1000, missing: 100, holes: 100}}
	require.Zero(t, warnings(everyTenth, 100, 20*time.Millisecond))
	require.Equal(t, 1, warnings(everyTenth, 100, 80*time.Millisecond))
	require.Equal(t, 1, warnings(everyTenth, 400, 20*time.Millisecond))
	require.Equal(t, 1, warnings(topicHoles{newest: holeSample{offsets: 1000, missing: 1000}}, markersPerSecond, minHoleTime))
	require.Zero(t, warnings(topicHoles{backlog: holeSample{longest: offsets.MaxMarkers}}, 0, minHoleTime))
	require.Equal(t, 1, warnings(topicHoles{backlog: holeSample{longest: offsets.MaxMarkers + 1}}, 0, minHoleTime))
}
