package inventory

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestEvidenceOfAccessOutsideTheACLs(t *testing.T) {
	t.Parallel()
	password := cluster.SASL{Mechanism: "PLAIN", Username: "mirror"}
	some := side{acls: acls("allow app read topic orders")}
	for name, row := range map[string]struct {
		side           side
		login          cluster.SASL
		isTarget, want bool
	}{
		"no authorizer":             {side: side{noAuthorizer: true}, login: password},
		"open to anonymous clients": {},
		"password and ACLs":         {side: some, login: password},
		"token and ACLs":            {side: some, login: cluster.SASL{Mechanism: cluster.MechanismOAuth}},
		"password and no ACL":       {login: password, want: true},
		"target that lacks ACLs":    {login: password, isTarget: true},
		"IAM":                       {login: cluster.SASL{Mechanism: cluster.MechanismMSK}, isTarget: true, want: true},
		"IAM and no authorizer":     {side: side{noAuthorizer: true}, login: cluster.SASL{Mechanism: cluster.MechanismMSK}, want: true},
		"cloud token and ACLs":      {side: some, login: cluster.SASL{Mechanism: cluster.MechanismOAuth, Provider: "google"}, want: true},
	} {
		evidence := row.side.findOtherAccess(cluster.Config{SASL: row.login}, wire.UnknownOperations, !row.isTarget)
		require.Equal(t, row.want, evidence != "", name)
	}
}

func TestClusterThatDeniesWithoutAnACLIsNotChecked(t *testing.T) {
	t.Parallel()
	source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	target := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
	target.ControlKey(int16(kmsg.DescribeCluster), func(req kmsg.Request) (kmsg.Response, error, bool) {
		target.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
		resp.ClusterAuthorizedOperations = 1 << kmsg.ACLOperationDescribe
		return resp, nil, req.(*kmsg.DescribeClusterRequest).IncludeClusterAuthorizedOperations
	})
	j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
	await(t, j, true, item(status.AccessNotChecked, partACLs))

	require.Empty(t, j.deps.Target.Admin.CreateBindings(t.Context(), acls("allow mirror describe cluster kafka-cluster")))
	await(t, j, true)
}

func TestTargetThatDeniesOrLacksARequestIsOnlyALimit(t *testing.T) {
	t.Parallel()
	for part, key := range map[string]kmsg.Key{
		partACLs: kmsg.DescribeACLs, partUsers: kmsg.DescribeUserSCRAMCredentials, partQuotas: kmsg.DescribeClientQuotas,
	} {
		t.Run(part, func(t *testing.T) {
			t.Parallel()
			source := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
			source.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
				source.KeepControl()
				switch resp := req.ResponseKind().(type) {
				case *kmsg.DescribeUserSCRAMCredentialsResponse:
					resp.Results = []kmsg.DescribeUserSCRAMCredentialsResponseResult{
						{User: "app", CredentialInfos: make([]kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo, 1)},
					}
					return resp, nil, part == partUsers
				case *kmsg.DescribeClientQuotasResponse:
					resp.Entries = []kmsg.DescribeClientQuotasResponseEntry{{Values: make([]kmsg.DescribeClientQuotasResponseEntryValue, 1)}}
					return resp, nil, part == partQuotas
				}
				return nil, nil, false
			})
			message := func(target *kfake.Cluster) string {
				j := newJob(t, source.ListenAddrs(), target.ListenAddrs(), "orders")
				await(t, j, true, item(status.AccessNotChecked, part))
				return j.Observation().Conditions[0].Message
			}

			denying := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"))
			denying.Fault(kfake.Fault{Keys: []kmsg.Key{key}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
			require.Contains(t, message(denying), "grant")

			versions := kversion.Stable()
			versions.SetMaxKeyVersion(key.Int16(), -1)
			lacking := message(kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders"), kfake.MaxVersions(versions)))
			require.NotContains(t, lacking, "grant")
			require.Contains(t, lacking, "target cluster")
		})
	}
}
