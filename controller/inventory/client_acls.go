package inventory

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// clientACLs decides which of the source's ACLs on groups, transactional IDs and the cluster the target needs.
type clientACLs struct {
	*facts

	clients metasync.Clients
	moving  metasync.Readers // the groups that need access on the target
	staying map[string]bool  // the other groups that read a mirrored topic
	// restricted has the principals with an ALLOW on any topic, or with a DENY on a mirrored one.
	restricted map[string]bool
	// local has the principals that only read, and only in staying groups. They need nothing on the target.
	local map[string]bool
}

func (f *facts) newClientACLs(source admin.BindingIndex, selected selection.Groups) *clientACLs {
	c := &clientACLs{facts: f, moving: metasync.Readers{}, staying: map[string]bool{}, restricted: map[string]bool{}}
	for name, g := range f.groups {
		if g.stays || selected.Excludes(name) {
			c.staying[name] = true
		} else {
			c.moving[name] = namesOf(g.topics, sourceName)
		}
	}
	for _, b := range f.source.acls {
		if b.Resource == kmsg.ACLResourceTypeTopic && !b.Deny {
			c.restricted[b.Principal] = true
		}
	}
	c.findLocal()

	reading := []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs}
	for _, t := range f.topics {
		ofTopic := source.On(kmsg.ACLResourceTypeTopic, t.Source)
		c.clients.Add(ofTopic, t.Source, f.principal)
		for _, b := range ofTopic {
			c.restricted[b.Principal] = true
			if !b.Deny && !slices.Contains(reading, b.Operation) {
				delete(c.local, b.Principal)
			}
		}
	}
	return c
}

// findLocal sets local to the principals that may use only staying groups.
func (c *clientACLs) findLocal() {
	c.local = map[string]bool{}
	for _, b := range c.source.acls {
		if b.Resource == kmsg.ACLResourceTypeGroup && !b.Deny && b.Principal != admin.AnyPrincipal {
			soFar, seen := c.local[b.Principal]
			c.local[b.Principal] = (soFar || !seen) && c.servesOnlyStayingGroups(b)
		}
	}
}

// servesOnlyStayingGroups reports whether an ACL on groups is an ALLOW for staying groups, and for no other known group. A
// wildcard may also serve an application that is stopped.
func (c *clientACLs) servesOnlyStayingGroups(b admin.Binding) bool {
	if b.Deny || b.Name == "*" || len(c.staying) == 0 {
		return false
	}
	if !b.Prefixed {
		return c.staying[b.Name]
	}
	matched := false
	for name := range c.groups {
		if b.Matches(name) && !c.staying[name] {
			return false
		}
		matched = matched || b.Matches(name)
	}
	return matched
}

// isClient reports whether a principal may need the mirrored topics on the target. A principal without topic ACLs may be a
// super user, or the topics may be open to all.
func (c *clientACLs) isClient(principal string) bool {
	if principal == c.principal || c.local[principal] {
		return false
	}
	open := principal == admin.AnyPrincipal || c.clients.Has(admin.AnyPrincipal)
	return open || c.clients.Has(principal) || !c.restricted[principal]
}

// isOfOtherTopics reports whether an ACL for producers belongs to a principal whose topic ACLs are all outside the route. It
// is a client only if it uses a mirrored topic that is open to all principals, which no ACL shows.
func (c *clientACLs) isOfOtherTopics(b admin.Binding) bool {
	named := b.Principal == admin.AnyPrincipal || c.clients.Has(b.Principal)
	return b.Resource != kmsg.ACLResourceTypeGroup && !named && c.restricted[b.Principal]
}

// neededFor returns the ACLs that the target needs in place of a source ACL. The ACLs of other teams need none.
func (c *clientACLs) neededFor(b admin.Binding) []admin.Binding {
	forProducers := b.Resource == kmsg.ACLResourceTypeTransactionalId || b.Operation == kmsg.ACLOperationIdempotentWrite
	onlyReads := c.clients.AllOnlyRead() && b.Principal != admin.AnyPrincipal && c.topicsOf[b.Principal] == nil
	switch {
	case b.Resource == kmsg.ACLResourceTypeTopic, b.Principal == c.principal, forProducers && onlyReads:
	case b.Operation == kmsg.ACLOperationClusterAction: // only brokers need this operation
	case forProducers && b.Name == "*" && b.Operation == kmsg.ACLOperationDescribe && !b.Deny: // only tools need this ACL
	case b.Resource == kmsg.ACLResourceTypeGroup:
		return c.neededOnGroups(b)
	case c.isClient(b.Principal):
		return []admin.Binding{b}
	}
	return nil
}

// neededOnGroups requires a prefixed or wildcard ACL only for the groups that read a topic of its principal. On a shared
// target, the ACL itself could also apply to the groups of other teams.
func (c *clientACLs) neededOnGroups(b admin.Binding) (needed []admin.Binding) {
	if selection.OwnGroup(b.Name) || c.servesOnlyStayingGroups(b) {
		return nil
	}
	for _, name := range c.clients.Groups(b, c.moving) {
		literal := b
		literal.Name = name
		literal.Prefixed = false
		needed = append(needed, literal)
	}
	if len(needed) == 0 && b.Name != "*" && c.topicsOf[b.Principal] != nil { // the application may be stopped
		return []admin.Binding{b}
	}
	return needed
}
