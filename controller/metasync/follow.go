package metasync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/offsets"
)

// FollowACLs is the ownership.Follow of the ACLs that a route has created. The store to must already have the records of
// the topics (topicconfig.Records). The previous route keeps its rows, but changes no ACL of a topic that it does not
// mirror, or of that topic's clients.
func FollowACLs(ctx context.Context, from, to offsets.DocumentStore, targets map[string]string) error {
	owned, err := loadOwned(ctx, from)
	if err != nil || len(owned) == 0 {
		return err
	}
	previous, err := topicconfig.Records(from).Load(ctx)
	if err != nil {
		return fmt.Errorf("read the target topics of the previous route: %w", err)
	}
	next, err := topicconfig.Records(to).Load(ctx)
	if err != nil {
		return fmt.Errorf("read the target topics of the route: %w", err)
	}

	leaving := slices.Collect(maps.Values(targets))
	staying := slices.DeleteFunc(slices.Collect(maps.Keys(previous)), func(topic string) bool {
		_, handedOver := next[topic]
		return handedOver || slices.Contains(leaving, topic)
	})
	var keys []string
	for _, b := range followingACLs(slices.Collect(maps.Keys(owned)), leaving, staying) {
		keys = append(keys, ownedKey(b))
	}
	return ownedTable(from).CopyTo(ctx, to, keys)
}

// followingACLs returns those of a route's ACLs that serve a leaving target topic and no staying one. The next route
// must not delete any other ACL, because it cannot know whether applications use a staying topic on the target.
func followingACLs(owned []admin.Binding, leaving, staying []string) (following []admin.Binding) {
	onTopics := func(topics []string) map[admin.Binding]bool {
		index := admin.NewBindingIndex(owned)
		found := map[admin.Binding]bool{}
		for _, topic := range topics {
			for _, b := range index.On(kmsg.ACLResourceTypeTopic, topic) {
				found[b] = true
			}
		}
		return found
	}
	onLeaving := onTopics(leaving)
	onStaying := onTopics(staying)

	leavingClients := principals{}
	leavingClients.add(slices.Collect(maps.Keys(onLeaving)), "")
	stayingClients := principals{}
	stayingClients.add(slices.Collect(maps.Keys(onStaying)), "")

	for _, b := range owned {
		follows := onLeaving[b] && !onStaying[b]
		if isClientACL(b) {
			follows = leavingClients[b.Principal] && !stayingClients.overlaps(b.Principal)
		}
		if follows {
			following = append(following, b)
		}
	}
	return following
}
