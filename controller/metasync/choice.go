package metasync

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
)

// choice selects the source's ACLs that count for some topics: the ACLs of each topic as literal ACLs,
// and the client ACLs of the topics' clients.
type choice struct {
	*aclRound

	acls    []admin.Binding
	clients principals
	ignored []admin.Binding // the ACLs that are not copied back, with the names that they would have on the target

	foreign           admin.BindingIndex         // the target's ACLs that the route has not created
	byPrincipal       map[string][]admin.Binding // the source's client ACLs
	foreignClientACLs []admin.Binding
	clientACLs        map[admin.Binding]bool     // the chosen client ACLs
	originals         map[admin.Binding]bool     // the chosen topic ACLs as the source has them
	topicACLs         map[string][]admin.Binding // the chosen topic ACLs by target topic, with its name
	topicClients      map[string]principals      // by target topic
}

// choose returns the choice for the round's topics.
//
// Topic ACLs alone do not let an application run. A broker also requires READ on the consumer group, WRITE on the
// transactional ID and, before Kafka 2.8 (KIP-679), IdempotentWrite on the cluster. Those ACLs name no topic, so they
// are chosen by principal: a principal with an ALLOW on a topic is a client of that topic.
func (r *aclRound) choose() *choice {
	chosen := &choice{
		aclRound:     r,
		clients:      principals{},
		foreign:      r.in.foreign(),
		byPrincipal:  map[string][]admin.Binding{},
		originals:    map[admin.Binding]bool{},
		clientACLs:   map[admin.Binding]bool{},
		topicACLs:    map[string][]admin.Binding{},
		topicClients: map[string]principals{},
	}

	all := r.known.source
	for _, b := range all {
		if isDirectionTag(b) {
			chosen.acls = append(chosen.acls, b)
		} else if isClientACL(b) {
			chosen.byPrincipal[b.Principal] = append(chosen.byPrincipal[b.Principal], b)
		}
	}
	chosen.foreignClientACLs = slices.DeleteFunc(slices.Clone(r.in.target), func(b admin.Binding) bool {
		return !isClientACL(b) || r.in.owned[b]
	})

	target := admin.NewBindingIndex(r.in.target)
	done := map[string]bool{}
	standbys := ownACLs{}
	for _, topic := range r.now.topics {
		clients := principals{}
		clients.add(target.On(kmsg.ACLResourceTypeTopic, topic.name), r.in.principal)
		for _, t := range topic.sources {
			forward := r.known.forward[t.Source]
			maps.Copy(standbys, forward.Own)
			acls := chosen.resolve(r.in.onSource.On(kmsg.ACLResourceTypeTopic, t.Source), forward.Own, topic.name)
			for _, b := range acls {
				chosen.acls = append(chosen.acls, literalOn(b, t.Source))
				chosen.topicACLs[topic.name] = append(chosen.topicACLs[topic.name], literalOn(b, topic.name))
				chosen.originals[b] = true
			}
			clients.add(acls, r.in.principal)
			// Many topics have the same clients, so their client ACLs are chosen once.
			if key := fmt.Sprint(forward.At, clients); !done[key] {
				done[key] = true
				for _, b := range chosen.resolve(chosen.clientACLsOf(clients), forward.Own, "") {
					chosen.clientACLs[b] = true
				}
			}
		}
		maps.Copy(chosen.clients, clients)
		chosen.topicClients[topic.name] = clients
	}

	// A principal that has read only the standby is no client, so resolve has not seen its client ACLs.
	for _, b := range all {
		if _, isOwn := standbys[ownedKey(b)]; isOwn && isClientACL(b) && !chosen.clients.overlaps(b.Principal) {
			chosen.ignored = append(chosen.ignored, b)
		}
	}

	chosen.acls = slices.AppendSeq(chosen.acls, maps.Keys(chosen.clientACLs))
	return chosen
}

// clientACLsOf returns the client ACLs of some principals. An ALLOW for all principals comes with the DENY ACLs that
// restrict it, also those of other principals, unless the target's owner has created that ALLOW too.
func (c *choice) clientACLsOf(clients principals) (acls []admin.Binding) {
	isException := func(deny admin.Binding) bool {
		return deny.Deny && slices.ContainsFunc(c.byPrincipal[admin.AnyPrincipal], func(allow admin.Binding) bool {
			return !allow.Deny && overlap(deny, allow) && restricts(deny, allow) && !c.foreign.Covers(allow)
		})
	}
	for principal, own := range c.byPrincipal {
		for _, b := range own {
			if clients.overlaps(principal) || len(clients) > 0 && isException(b) {
				acls = append(acls, b)
			}
		}
	}
	return acls
}

// resolve returns those of the source's ACLs that count. They are the ACLs of one topic, which has the given name on the
// target, or client ACLs if the name is empty.
func (c *choice) resolve(all []admin.Binding, own ownACLs, target string) []admin.Binding {
	onTarget := func(b admin.Binding) admin.Binding {
		if target == "" {
			return b
		}
		return literalOn(b, target)
	}

	// own is empty in a forward direction. In a reverse direction, it has the ACLs that this source had as a standby.
	// Each is replaced with the ACLs of the first cluster that it has made unnecessary.
	var chosen, ignored []admin.Binding
	for _, b := range all {
		standsFor, isOwn := own[ownedKey(b)]
		if !isOwn {
			chosen = append(chosen, b)
			continue
		}
		ignored = append(ignored, b)
		c.ignored = append(c.ignored, onTarget(b))
		for _, key := range standsFor {
			if original, err := parseKey(key); err == nil && b.Covers(original) { // a forged row must not grant more
				chosen = append(chosen, original)
			}
		}
	}

	// A broker lets a DENY override every ALLOW. An ALLOW that the target lacks must therefore come with the DENY ACLs
	// that restrict it, even with ignored ones. Otherwise it would grant more than it does on the source. The same holds
	// for the target's own ALLOW on a topic: during a disaster, an operator can lock a principal out only on the standby.
	allows := slices.DeleteFunc(slices.Clone(chosen), func(b admin.Binding) bool { return c.foreign.Covers(onTarget(b)) })
	if target != "" {
		allows = append(allows, c.foreign.On(kmsg.ACLResourceTypeTopic, target)...)
	}
	var denies []admin.Binding
	for _, deny := range ignored {
		needsDeny := func(allow admin.Binding) bool {
			return !allow.Deny && overlap(onTarget(deny), onTarget(allow)) && restricts(deny, allow)
		}
		if deny.Deny && slices.ContainsFunc(allows, needsDeny) {
			denies = append(denies, deny)
		}
	}
	return append(chosen, denies...)
}

// own returns release.Own for a target topic.
//
// For example, the standby's owner allows User:app ALL on the topic, and the source allows only WRITE. The Release
// creates no ACL, because ALL covers WRITE. A failback that copied ALL would let the application delete the topic on the
// first cluster. A failback that ignored the ACL would not know that the application writes. The result therefore maps
// ALL to WRITE.
func (c *choice) own(target string) ownACLs {
	own := ownACLs{}
	add := func(b admin.Binding, chosen []admin.Binding) {
		keys := []string{}
		for _, original := range chosen {
			for _, original.Operation = range operationsOf(original) {
				if b.Covers(original) {
					keys = append(keys, ownedKey(original))
				}
			}
		}
		own[ownedKey(b)] = slices.Compact(slices.Sorted(slices.Values(keys)))
	}
	for _, b := range c.foreign.On(kmsg.ACLResourceTypeTopic, target) {
		add(b, c.topicACLs[target])
	}
	for _, b := range c.foreignClientACLs {
		if c.topicClients[target].overlaps(b.Principal) {
			add(b, slices.Collect(maps.Keys(c.clientACLs)))
		}
	}
	return own
}
