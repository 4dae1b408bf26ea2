package controller

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

func TestHiddenTopicsAreDistinguishedFromMissingTopics(t *testing.T) {
	t.Parallel()
	describe := kfake.ACL{
		Resource: kmsg.ACLResourceTypeTopic, Name: "missing", Pattern: kmsg.ACLResourcePatternTypeLiteral,
		Operation: kmsg.ACLOperationDescribe, Allow: true,
	}
	source, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(1, "hidden"),
		kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "mirror", "secret", describe))
	require.NoError(t, err)
	defer source.Close()
	cfg := cluster.Config{
		Name: "a", Bootstrap: source.ListenAddrs(), SASL: cluster.SASL{Mechanism: "PLAIN", Username: "mirror", Password: "secret"},
	}.WithRole(cluster.RoleSource)
	k, admin := newKafka(endpoint{cluster: cfg}, "source", false, hclog.NewNullLogger()), cluster.NewAdmin(cfg, hclog.NewNullLogger())
	defer k.close()
	defer admin.Close()

	fromController, err := k.HiddenTopics(t.Context(), "hidden", "missing")
	require.NoError(t, err)
	fromAdmin, err := admin.HiddenTopics(t.Context(), "hidden", "missing")
	require.NoError(t, err)
	for _, hidden := range []map[string]error{fromController, fromAdmin} {
		require.Len(t, hidden, 1)
		var denied *cluster.AuthorizationError
		require.ErrorAs(t, hidden["hidden"], &denied)
		require.Equal(t, cluster.Identity{Cluster: "source cluster a", Principal: "User:mirror"}, denied.Identity)
		require.Equal(t, cluster.TopicACL("Describe", "hidden"), denied.ACL)
	}
}
