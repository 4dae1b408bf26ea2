package check

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestCheckReportsWhatACLSyncLacks(t *testing.T) {
	t.Parallel()
	topic := []kfake.Opt{kfake.SeedTopics(1, "orders")}
	l := newFixture(t, topic, topic)
	file := l.file(t, "include: [orders]", "", "  sync: {acls: {enabled: true}}\n")
	report := l.check(t, file)
	requireFinding(t, report, OK, aclSyncKey, "true")
	requireFinding(t, report, Warning, aclSyncKey, "true", "orders")

	for c, err := range map[*kfake.Cluster]*kerr.Error{l.source: kerr.ClusterAuthorizationFailed, l.target: kerr.SecurityDisabled} {
		c.ControlKey(int16(kmsg.DescribeACLs), func(r kmsg.Request) (kmsg.Response, error, bool) {
			resp := r.ResponseKind().(*kmsg.DescribeACLsResponse)
			resp.ErrorCode = err.Code
			return resp, nil, true
		})
	}
	report = l.check(t, file)
	requireFinding(t, report, Error, sourceACLKey, "no Describe")
	requireFinding(t, report, Error, aclSyncKey, "true")
}
