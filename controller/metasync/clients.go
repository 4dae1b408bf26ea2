package metasync

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// Readers has the source topics of each group that reads a mirrored topic on the source. It is nil if they are unknown.
type Readers map[string][]string

// Clients has the principals of the mirrored topics, which may include admin.AnyPrincipal. ACL sync and the inventory both
// use it, so that the readiness requires the ACLs that ACL sync copies. The zero value is empty.
type Clients struct {
	topicsOf map[string]map[string]bool // the source topics to which each principal has access
	allRead  map[string]bool            // the source topics that all principals may read
	allWrite bool                       // all principals may write to a topic
}

// makesClient reports whether a topic ACL makes its principal a client. The mirror's own principal is none. Many clusters
// let all principals describe all topics, which does not make them clients.
func makesClient(b admin.Binding, mirror string) bool {
	if b.Deny || b.Principal == mirror {
		return false
	}
	return b.Principal != admin.AnyPrincipal || concerns(b, reads) || concerns(b, writes)
}

// Add adds the clients of a source topic with the given ACLs.
func (c *Clients) Add(acls []admin.Binding, topic, mirror string) {
	if c.topicsOf == nil {
		c.topicsOf = map[string]map[string]bool{}
		c.allRead = map[string]bool{}
	}
	for _, b := range acls {
		if !makesClient(b, mirror) {
			continue
		}
		forAll := b.Principal == admin.AnyPrincipal
		if c.topicsOf[b.Principal] == nil {
			c.topicsOf[b.Principal] = map[string]bool{}
		}
		c.topicsOf[b.Principal][topic] = true
		if forAll && concerns(b, reads) {
			c.allRead[topic] = true
		}
		c.allWrite = c.allWrite || forAll && concerns(b, writes)
	}
}

// Has reports whether an ACL that names the principal makes it a client.
func (c *Clients) Has(principal string) bool { return c.topicsOf[principal] != nil }

// AllOnlyRead reports whether all principals may read a topic, but may write to none.
func (c *Clients) AllOnlyRead() bool { return len(c.allRead) > 0 && !c.allWrite }

// Groups returns those of the readers to which an ACL applies. A prefixed or wildcard ACL counts only for the groups that
// read a topic of its principal.
func (c *Clients) Groups(b admin.Binding, readers Readers) (groups []string) {
	if b.Resource != kmsg.ACLResourceTypeGroup {
		return nil
	}
	if _, isPattern := b.Prefix(); !isPattern {
		if readers[b.Name] == nil {
			return nil
		}
		return []string{b.Name}
	}

	mayUse := func(topic string) bool {
		return b.Principal == admin.AnyPrincipal || c.topicsOf[b.Principal][topic] || c.allRead[topic]
	}
	for name, topics := range readers {
		// A literal ACL for a group with the name "*" would be a wildcard.
		if b.Matches(name) && name != "*" && len(name) <= selection.MaxGroupBytes && slices.ContainsFunc(topics, mayUse) {
			groups = append(groups, name)
		}
	}
	return groups
}
