package check

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/causeway-mirror/causeway/internal/selection"
)

// The in-memory broker does not authorize heartbeats of unknown groups, so test/real/faults checks the target's ACL.
func TestCheckReportsGroupPatternsAndACLs(t *testing.T) {
	t.Parallel()
	opts := func(op kmsg.ACLOperation, groups ...string) []kfake.Opt {
		var acls []kfake.ACL
		for _, name := range groups {
			acls = append(acls, kfake.ACL{
				Resource: kmsg.ACLResourceTypeGroup, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral, Operation: op, Allow: true,
			})
		}
		return []kfake.Opt{
			kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "mirror", "s3cret", acls...),
			kfake.SeedTopics(1, "orders"),
		}
	}
	l := newFixture(t, opts(kmsg.ACLOperationDescribe, "billing-eu", "billing-us"), opts(kmsg.ACLOperationRead, "billing-eu", "hidden"))
	client, err := kgo.NewClient(kgo.SeedBrokers(l.source.ListenAddrs()...), kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism()))
	require.NoError(t, err)
	defer client.Close()
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 0, -1)
	for _, group := range []string{"billing-eu", "billing-us", "hidden"} {
		require.NoError(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets))
	}
	l.mu.Lock()
	l.changes, l.reads = nil, []string{"FindCoordinator", "OffsetFetch", "Heartbeat"}
	l.mu.Unlock()

	sasl := ", sasl: {mechanism: PLAIN, username: mirror, password: s3cret}"
	r := l.check(t, l.file(t, `include: [orders]`, sasl, `  sync: {groups: {include: ["billing.*", "biling.*", hidden]}}`))
	requireFinding(t, r, Warning, selection.GroupsKey, "biling.*")
	require.Contains(t, requireFinding(t, r, Error, sourceACLKey, "no Describe on groups").Reason, "group hidden")
}
