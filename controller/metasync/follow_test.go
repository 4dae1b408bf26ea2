package metasync

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
)

func TestACLFollowsATopicUnlessItServesAStayingOne(t *testing.T) {
	read := func(principal string, kind kmsg.ACLResourceType, name string) admin.Binding {
		name, prefixed := strings.CutSuffix(name, "*")
		return admin.Binding{
			Resource: kind, Name: name, Prefixed: prefixed, Principal: principal, Host: admin.AnyHost, Operation: reads,
		}
	}
	topic := func(principal, name string) admin.Binding { return read(principal, kmsg.ACLResourceTypeTopic, name) }
	group := func(principal string) admin.Binding { return read(principal, kmsg.ACLResourceTypeGroup, "g") }
	type acls = []admin.Binding

	for name, row := range map[string]struct{ follow, stay acls }{
		"a client of the topic":      {follow: acls{topic("User:a", "shop.orders"), group("User:a")}},
		"a client of another topic":  {stay: acls{topic("User:a", "shop.carts"), group("User:a")}},
		"a client without topics":    {stay: acls{group("User:a"), directionTag("a")}},
		"a prefix of only the topic": {follow: acls{topic("User:a", "shop.o*"), group("User:a")}},
		"a prefix of both topics":    {stay: acls{topic("User:a", "shop.*"), group("User:a")}},
		"a client of both topics": {
			follow: acls{topic("User:a", "shop.orders")},
			stay:   acls{topic("User:a", "shop.carts"), group("User:a")},
		},
		"everybody reads another topic": {
			follow: acls{topic("User:a", "shop.orders")},
			stay:   acls{topic(admin.AnyPrincipal, "shop.carts"), group("User:a")},
		},
	} {
		found := followingACLs(slices.Concat(row.follow, row.stay), []string{"shop.orders"}, []string{"shop.carts"})
		require.ElementsMatch(t, row.follow, found, name)
	}
}
