package check

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/probe"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// routeTo returns a route whose source is unreachable.
func routeTo(t *testing.T, target []string, more string) *config.Route {
	t.Helper()
	return parse(t, fmt.Sprintf("route:\n  source: {name: a, bootstrap: ['127.0.0.1:1']}\n  target: {name: b, bootstrap: [%q]}\n"+
		"  topics: {include: ['.*']}\n  %s\n", target[0], more))
}

// probeKafka probes a real cluster, and requires that the topic does not exist afterwards.
func probeKafka(t *testing.T, k *kafkatest.Cluster) *Report {
	t.Helper()
	topic := selection.NewProbeTopic()
	start := time.Now()
	report, leftover, err := Probe(t.Context(), routeTo(t, k.Bootstrap(), "preserve_offsets: true"), topic)
	require.NoError(t, err)
	t.Log(time.Since(start), report.Findings)
	require.Nil(t, leftover)
	topics, err := kadm.NewClient(k.Client(t)).ListTopics(t.Context())
	require.NoError(t, err)
	require.False(t, topics.Has(topic))
	return report
}

func requireAllHold(t *testing.T, report *Report) {
	t.Helper()
	for _, feature := range []probe.Feature{probe.AtLeastOnce, probe.ExactlyOnce, probe.Padding, probe.Markers, probe.Fence} {
		i := slices.IndexFunc(report.Findings, func(f *Finding) bool { return f.Key == probePrefix+string(feature) })
		require.GreaterOrEqual(t, i, 0, report.Findings)
		require.EqualValues(t, probe.Holds, report.Findings[i].Value, report.Findings)
	}
	require.Zero(t, report.Count(Error)+report.Count(Warning), report.Findings)
}

func TestProbePassesOnKafka3(t *testing.T) {
	t.Parallel()
	requireAllHold(t, probeKafka(t, kafkatest.Shared(t, kafkatest.Kafka3)))
}

func TestProbePassesOnKafka4WithTheDocumentedACLs(t *testing.T) {
	t.Parallel()
	k := kafkatest.Start(t, kafkatest.Options{Version: kafkatest.Kafka4, LongSessions: true, Config: map[string]string{
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"allow.everyone.if.no.acl.found": "true", // the brokers have the same principal, and need the cluster resource
	}})
	admin := kadm.NewClient(k.Client(t))
	allow := func(operations ...kadm.ACLOperation) {
		acls := kadm.NewACLs().Topics(selection.ProbePrefix).ResourcePatternType(kadm.ACLPatternPrefixed).
			Allow("User:ANONYMOUS").AllowHosts("*").Operations(operations...)
		_, err := admin.CreateACLs(t.Context(), acls)
		require.NoError(t, err)
		testkit.AwaitTrue(t, func() bool {
			found, err := admin.DescribeACLs(t.Context(), acls)
			return err == nil && !slices.ContainsFunc(found, func(r kadm.DescribeACLsResult) bool { return len(r.Described) == 0 })
		})
	}

	// Without Delete, the probe must not create a topic.
	allow(kadm.OpCreate, kadm.OpWrite, kadm.OpRead)
	report := probeKafka(t, k)
	require.Len(t, report.Findings, 1)
	require.Equal(t, Error, report.Findings[0].Severity)

	allow(kadm.OpDelete)
	requireAllHold(t, probeKafka(t, k))
}

func TestProbeReportsWhatTheResultsMeanForTheRoute(t *testing.T) {
	t.Parallel()
	const (
		atLeastOnce = "delivery: at-least-once"
		preserve    = "preserve_offsets: true"
	)
	broken := func(feature probe.Feature) probe.Result {
		return probe.Result{Name: "RULE", Feature: feature, Risk: "RISK", Status: probe.Broken, Reason: "REASON"}
	}
	unavailable := func(feature probe.Feature) probe.Result {
		return probe.Result{Feature: feature, Status: probe.Unavailable, Reason: "REASON"}
	}
	notTested := func(failed bool) probe.Result {
		return probe.Result{Name: "RULE", Feature: probe.ExactlyOnce, Status: probe.NotTested, Reason: "REASON", Failed: failed}
	}
	withoutMarkers := []probe.Result{unavailable(probe.Markers), unavailable(probe.Fence)}

	var text strings.Builder
	for _, row := range []struct {
		name    string
		route   string
		results []probe.Result
		fails   bool
	}{
		{"no DescribeProducers", "", []probe.Result{{Feature: probe.ExactlyOnce, Optional: true, Status: probe.Unavailable}}, false},
		{"no markers", "", withoutMarkers, false},
		{"no markers and no DeleteRecords", preserve, append(withoutMarkers, unavailable(probe.Padding)), false},
		{"wrong offsets", atLeastOnce, []probe.Result{broken(probe.AtLeastOnce)}, true},
		{"wrong sequences", "", []probe.Result{notTested(false), broken(probe.ExactlyOnce)}, true},
		{"wrong sequences", atLeastOnce, []probe.Result{broken(probe.ExactlyOnce)}, false},
		{"no idempotence", "", []probe.Result{unavailable(probe.ExactlyOnce)}, true},
		{"no idempotence", atLeastOnce, []probe.Result{unavailable(probe.ExactlyOnce)}, false},
		{"wrong DeleteRecords", "", []probe.Result{broken(probe.Padding)}, true},
		{"wrong markers", "", []probe.Result{broken(probe.Markers)}, true},
		{"wrong fence", "", []probe.Result{broken(probe.Fence)}, true},
		{"no high first sequence", "", []probe.Result{notTested(false)}, false},
		{"a timeout", "", []probe.Result{notTested(false), notTested(true)}, true},
	} {
		report := &Report{}
		probeReport{Report: report, route: routeTo(t, []string{"b:9092"}, row.route), results: row.results}.addAll()
		require.Equal(t, row.fails, report.Count(Error) > 0, "%s: %v", row.name, report.Findings)

		fmt.Fprintf(&text, "# %s {%s}\n", row.name, row.route)
		for _, f := range report.Findings {
			require.False(t, f.Severity == OK && f.Value == string(probe.Unavailable), "%s: %s", row.name, f)
			fmt.Fprintln(&text, f)
		}
	}
	testkit.Golden(t, "testdata/probe.txt", text.String())
}

func TestNoRouteSelectsTheTopicOfAProbe(t *testing.T) {
	t.Parallel()
	filter, err := routeTo(t, []string{"b:9092"}, "").Filter()
	require.NoError(t, err)
	require.NotEmpty(t, filter.SkipReason(selection.NewProbeTopic(), false))
	require.Empty(t, filter.SkipReason(selection.ProbePrefix+"test", false))
}
