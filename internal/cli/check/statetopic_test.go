package check

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCheckReportsAnUnusableStateTopic(t *testing.T) {
	t.Parallel()
	const name = "__causeway-state-causeway"
	all := []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDescribeConfigs}
	for want, row := range map[string]struct {
		policy     string // empty if the topic does not exist
		operations []kmsg.ACLOperation
		severity   Severity
	}{
		"will resume":              {"compact", all, OK},
		"will create":              {"", append(all[:3:3], kmsg.ACLOperationCreate), OK},
		"cannot be created":        {"", all, Error},
		"cleanup.policy":           {"delete", all, Error},
		"Read on topic":            {"compact", all[1:], Error},
		"DescribeConfigs on topic": {"compact", all[:2], Error},
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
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
			require.Contains(t, requireFinding(t, r, row.severity, stateTopicKey, name).Reason, want)
		})
	}
}
