package metasync

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
)

// This file decides which prefixed topic ACLs a Release may create as prefixed ACLs. Such an ACL also applies to the
// topics that applications create after the cutover. It must not grant access to any other topic, least of all to a
// mirrored one.
//
// For example, a Kafka Streams application has ALL on the prefix of its application ID, and creates internal topics
// with that prefix. With only literal ACLs, it runs after the cutover, but gets TOPIC_AUTHORIZATION_FAILED for its next
// new topic. With the prefixed ACL, it could write to a topic with that prefix that is still mirrored. The second
// failure damages data, so any obstacle leads to literal ACLs and a warning.

// prefixedACL is a prefixed or wildcard ALLOW ACL of the source, with the prefix that it has on the target.
type prefixedACL struct {
	admin.Binding

	obstacle string // why the Release must use literal ACLs, or ""
	earlier  bool   // only topics of earlier cutovers have the ACL
}

// prefixedACLs returns the prefixed ACLs of the topics, and those for which earlier cutovers have created literal ACLs.
// The result is sorted.
func (c *choice) prefixedACLs(ctx context.Context, req *Request, others []Topic) (all []prefixedACL) {
	mayMirror := sync.OnceValue(func() func(string) bool { return c.deps.MayMirror(ctx, req) })
	target := admin.NewBindingIndex(c.in.target)
	denies := c.topicDenies()
	mirror := c.deps.Source.Config.Identity().Principal
	topics := slices.DeleteFunc(slices.Sorted(maps.Keys(c.in.origins)), func(name string) bool {
		return c.topicClients[name] != nil
	})
	for _, binding := range c.known.source {
		prefix, isPattern := binding.Prefix()
		ofMirror := binding.Principal == c.in.principal || binding.Principal == mirror
		if !isPattern || binding.Deny || binding.Resource != kmsg.ACLResourceTypeTopic || ofMirror {
			continue
		}
		candidate := prefixedACL{Binding: binding, earlier: !c.originals[binding]}
		if c.prefixes[prefix] != "" {
			candidate.Name = c.prefixes[prefix]
			candidate.Prefixed = true
		}
		if candidate.earlier && !c.releasedEarlier(candidate.Binding) {
			continue
		}
		foreign := slices.IndexFunc(topics, func(name string) bool {
			return candidate.Matches(name) && !target.Covers(literalOn(candidate.Binding, name))
		})
		denied := slices.IndexFunc(denies, func(d admin.Binding) bool { return overlap(d, binding) && restricts(d, binding) })
		stillMirrored := slices.ContainsFunc(others, func(t Topic) bool { return candidate.Matches(t.Target) })

		switch {
		case c.prefixes[prefix] == "":
			candidate.obstacle = "the target has no equivalent prefix, or the mirror may not describe all topics with it"
		case stillMirrored, c.deps.MayMirror != nil && mayMirror()(candidate.Name):
			candidate.obstacle = "a route still mirrors topics with this prefix, or can discover such topics"
		case foreign >= 0:
			candidate.obstacle = "the prefix also matches target topic " +
				topics[foreign] + ", on which the principal lacks this ACL"
		case denied >= 0:
			candidate.obstacle = "this ACL of the source restricts it: " + denies[denied].String()
		}
		all = append(all, candidate)
	}
	slices.SortFunc(all, func(a, b prefixedACL) int { return cmp.Compare(a.String(), b.String()) })
	return all
}

// releasedEarlier reports whether an earlier cutover has created a literal ACL in place of a prefixed ACL that the source
// still has. In the reverse direction, that could be an ACL that the standby had of its own, which is not copied back.
func (c *choice) releasedEarlier(b admin.Binding) bool {
	if c.in.reverse {
		return false
	}
	for name := range c.known.releases {
		if c.topicClients[name] == nil && b.Matches(name) && c.in.owned[literalOn(b, name)] {
			return true
		}
	}
	return false
}

// grantsPrefix reports whether the source still gives all access of a prefixed ALLOW of the target, without an exception.
func (c *choice) grantsPrefix(copied admin.Binding) bool {
	denies := c.topicDenies()
	return slices.ContainsFunc(c.known.source, func(b admin.Binding) bool {
		prefix, isPattern := b.Prefix()
		if !isPattern || b.Resource != copied.Resource || c.prefixes[prefix] != copied.Name || !b.Includes(copied) {
			return false
		}
		return !slices.ContainsFunc(overlapping(denies, b), func(d admin.Binding) bool { return restricts(d, copied) })
	})
}

// topicDenies returns the source's DENY ACLs on topics, sorted.
func (c *choice) topicDenies() (denies []admin.Binding) {
	for _, b := range c.known.source {
		if b.Deny && b.Resource == kmsg.ACLResourceTypeTopic {
			denies = append(denies, b)
		}
	}
	slices.SortFunc(denies, func(a, b admin.Binding) int { return cmp.Compare(a.String(), b.String()) })
	return denies
}

// narrowed returns a change for each prefixed ACL that allows creating topics on the source, but not on the target.
// after has the target's ACLs after the Release.
func narrowed(all []prefixedACL, after admin.BindingIndex) (changes []Change) {
	for _, p := range all {
		creates := p.Operation == kmsg.ACLOperationCreate || p.Operation == kmsg.ACLOperationAll
		if creates && !p.earlier && !after.Covers(p.Binding) {
			c := Change{Kind: ACLs, Action: Create, Name: p.String(), binding: p.Binding}
			c.lose("only existing topics get this ACL, because " +
				cmp.Or(p.obstacle, "it cannot be copied for every topic with the prefix"))
			changes = append(changes, c)
		}
	}
	return changes
}
