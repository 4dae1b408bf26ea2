package check

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestCheckReportsAnUnusableStateTopic(t *testing.T) {
	t.Parallel()
	const name = "__causeway-state-causeway"
	all := []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribeConfigs}
	tr := testkit.NewTranscript(t)
	for _, row := range []struct {
		name       string
		policy     string // empty if the topic does not exist
		operations []kmsg.ACLOperation
		severity   Severity
	}{
		{"usable", "compact", all, OK},
		{"missing", "", append(all[:3:3], kmsg.ACLOperationCreate), OK},
		{"missing, no Create", "", all, Error},
		{"not compacted", "delete", all, Error},
		{"no Read", "compact", all[1:], Error},
		{"no DescribeConfigs", "compact", all[:2], Error},
	} {
		acls := []kfake.ACL{{
			Resource: kmsg.ACLResourceTypeGroup, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: kmsg.ACLOperationRead, Allow: true,
		}}
		for _, op := range row.operations {
			acls = append(acls, kfake.ACL{Resource: kmsg.ACLResourceTypeTopic, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op, Allow: true})
		}
		opts := []kfake.Opt{kfake.EnableSASL(), kfake.EnableACLs(), kfake.User("PLAIN", "mirror", "s3cret", acls...)}
		l := newFixture(t, opts, opts)
		l.reads = []string{"FindCoordinator", "Heartbeat", "OffsetFetch"}
		if row.policy != "" {
			require.NoError(t, l.target.CreateTopic(name, 1, map[string]string{"cleanup.policy": row.policy}))
		}
		r := l.check(t, l.file(t, "include: [orders]", ", sasl: {mechanism: PLAIN, username: mirror, password: s3cret}", "coordination: {backend: kafka}"))
		tr.Add(row.name, requireFinding(t, r, row.severity, stateTopicKey, name).String())
	}
}

func TestCheckExaminesTheClusterThatHoldsTheStateOfEachRoute(t *testing.T) {
	t.Parallel()
	const name = "__causeway-state-causeway"
	l := newFixture(t, nil, nil)
	l.reads = []string{"FindCoordinator", "Heartbeat"}
	third, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(third.Close)
	require.NoError(t, l.source.CreateTopic("orders", 1, nil))
	require.NoError(t, l.target.CreateTopic("orders", 1, nil))
	for _, c := range []*kfake.Cluster{l.source, third} {
		require.NoError(t, c.CreateTopic(name, 1, map[string]string{"cleanup.policy": "delete"}))
	}
	check := func(name, stateCluster string) *Report {
		f := parseFile(t, fmt.Sprintf(`
clusters: {a: {bootstrap: [%q]}, b: {bootstrap: [%q]}, c: {bootstrap: [%q]}}
routes: [{name: ab, source: a, target: b, topics: {include: [orders]}}, {name: ba, source: b, target: a, topics: {include: [orders]}}]
coordination: {backend: kafka, kafka: {cluster: %q}}`, l.source.ListenAddrs()[0], l.target.ListenAddrs()[0], third.ListenAddrs()[0], stateCluster))
		one, err := f.ForRoute(&route.Spec{Name: name})
		require.NoError(t, err)
		return l.check(t, one)
	}

	r := check("ab", "")
	requireFinding(t, r, OK, stateTopicKey, name)
	require.Equal(t, status.FailbackImpossible, requireFinding(t, r, Warning, readinessKey, "ready with limits").Code)
	require.Zero(t, r.Count(Error), "the source is no obstacle until a failback")
	r = check("ba", "")
	requireFinding(t, r, Error, stateTopicKey, name)
	require.NotContains(t, fmt.Sprint(r.Findings), "a failback")
	requireFinding(t, check("ab", "c"), Error, stateTopicKey, name)
	require.Equal(t, status.StateOnSource, requireFinding(t, check("ba", "b"), Warning, readinessKey, "not ready").Code)
	require.Nil(t, l.target.TopicInfo(name))
}
