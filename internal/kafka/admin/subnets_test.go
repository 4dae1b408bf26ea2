package admin

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
)

func TestHostsOfACLs(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		host, other      string
		includes, shares bool
	}{
		{"*", "10.0.0.0/8", true, true},
		{"0.0.0.0/0", "*", false, true},
		{"10.0.0.0/8", "10.255.255.255", true, true},
		{"10.9.9.9/8", "10.1.0.0/16", true, true},
		{"10.1.0.0/16", "10.0.0.0/8", false, true},
		{"10.0.0.0/8", "11.0.0.1", false, false},
		{"2001:db8::/32", "2001:db8:0:0:0:0:0:1", true, true},
		{"fe80::/10", "fe80::1%eth0", true, true},
		{"::/0", "10.0.0.1", false, false},
		{"::ffff:10.0.0.0/104", "10.0.0.1", false, true},
		{"10.0.0.0/33", "10.0.0.1", false, true},
	} {
		acl := Binding{Host: tc.host}
		require.Equal(t, tc.includes, acl.IncludesHost(tc.other), tc)
		require.Equal(t, tc.shares, acl.MayShareHost(Binding{Host: tc.other}), tc)
	}
}

func TestOnlyANewMetadataVersionMatchesSubnets(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		features []kmsg.ApiVersionsResponseFinalizedFeature
		ignores  bool
	}{
		"ZooKeeper": {ignores: true},
		"4.4-IV0":   {[]kmsg.ApiVersionsResponseFinalizedFeature{{Name: "metadata.version", MaxVersionLevel: 31}}, true},
		"4.4-IV1":   {[]kmsg.ApiVersionsResponseFinalizedFeature{{Name: "metadata.version", MaxVersionLevel: 32}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fake := kfaketest.NewCluster(t)
			fake.ControlKey(kmsg.ApiVersions.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				fake.KeepControl()
				response := r.ResponseKind().(*kmsg.ApiVersionsResponse)
				response.FinalizedFeatures = tc.features
				return response, nil, r.(*kmsg.ApiVersionsRequest).ClientSoftwareName == "causeway"
			})
			client := newClient(t, cluster.Config{Bootstrap: fake.ListenAddrs()})

			ignores, err := client.IgnoresSubnets(t.Context(), []Binding{{Host: "10.0.0.0/8"}})
			require.NoError(t, err)
			require.Equal(t, tc.ignores, ignores)
		})
	}
}
