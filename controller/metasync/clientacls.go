package metasync

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// This file decides which client ACLs of the source belong to the route, and how far their copies may reach.
//
// A client ACL names no topic. It belongs to the route if its principal has access to a topic of the route, or if it is
// on a group that reads such a topic. Its copy must not apply to a group or a transactional ID of another team on the
// target. For example, READ on all groups would let an application reset the offsets of that team. With
// allow.everyone.if.no.acl.found, it would also lock that team out. The groups of the route get literal ACLs instead.

// maxLiteralGroups limits the literal copies of one ACL. Any consumer can create groups, and a full table of created
// ACLs would keep a failover from granting write access.
const maxLiteralGroups = 1000

// clientScope has the facts that decide on the copies of client ACLs.
type clientScope struct {
	*aclPlanner

	users     Clients
	others    map[resource]admin.Binding // an ACL of the target for each name or prefix that another team uses
	otherUser string                     // names a topic or an ACL of another team on the target; empty if there is none
}

// planClientACLs plans the client ACLs. Consumer groups and transactional IDs keep their names. Only producers need the
// ACLs that are not on groups, so those are withheld like Write. The direction tags of other routes are copied too, so
// that a ring of three clusters is also detected.
func (p *aclPlanner) planClientACLs() {
	var candidates, copies []admin.Binding
	for _, b := range p.source {
		if !isClientACL(b) {
			continue
		} else if b.Resource == kmsg.ACLResourceTypeCluster { // the rest of a DENY All is not synced
			b.Operation = kmsg.ACLOperationIdempotentWrite
		}
		switch {
		case isDirectionTag(b):
			if b != directionTag(p.targetID) && !p.releasing() && !p.reverse {
				copies = append(copies, b)
			}
		case p.releasing() || b.Resource == kmsg.ACLResourceTypeGroup:
			candidates = append(candidates, b)
		}
	}
	copies = append(copies, p.newClientScope().copiesOf(candidates)...)

	denies := slices.DeleteFunc(slices.Clone(copies), func(b admin.Binding) bool { return !b.Deny })
	for _, b := range copies {
		if !p.releasing() && !p.present[b] && (p.reverse || p.frozen(b)) {
			p.want(b, Withheld, "") // the principal may be using the target already
		} else {
			p.wantUnlessUnsafe(b, overlapping(denies, b), "")
		}
	}
}

func (p *aclPlanner) newClientScope() *clientScope {
	scope := &clientScope{aclPlanner: p, others: map[resource]admin.Binding{}}
	foreign := p.foreign()
	for _, m := range p.topics {
		for _, t := range m.sources {
			scope.users.Add(p.bySource.On(kmsg.ACLResourceTypeTopic, t.Source), t.Source, p.principal)
			scope.users.Add(foreign.On(kmsg.ACLResourceTypeTopic, m.name), t.Source, p.principal)
		}
	}
	scope.findOtherTeams()
	return scope
}

// findOtherTeams looks for the topics and the ACLs of other teams on the target. The examples are the first ones by
// name, so that reasons are stable.
func (s *clientScope) findOtherTeams() {
	target := admin.NewBindingIndex(s.target)
	formerClients := principals{}
	for _, name := range s.former {
		formerClients.add(target.On(kmsg.ACLResourceTypeTopic, name), s.principal)
	}

	var examples []string
	for _, name := range s.otherTopics() {
		examples = append(examples, "topic "+name)
	}
	for _, b := range s.target {
		ofRoute := s.owned[b] || b.Principal == s.principal || s.users.Has(b.Principal) || formerClients[b.Principal]
		uses := isClientACL(b) && !b.Deny && concerns(b, clientOperation(b.Resource))
		named := b.Name != "*" && b.Resource != kmsg.ACLResourceTypeCluster && !selection.OwnGroup(b.Name)
		if ofRoute || !uses || !named {
			continue
		}
		examples = append(examples, "the ACL "+b.String())
		on := resource{b.Resource, b.Name}
		if known, found := s.others[on]; !found || b.String() < known.String() {
			s.others[on] = b
		}
	}
	if len(examples) > 0 {
		s.otherUser = slices.Min(examples)
	}
}

// otherTopics returns the target's topics of other teams. The topics of the platform belong to no team, and neither do those
// of other tools, whose names start with an underscore.
func (s *clientScope) otherTopics() (names []string) {
	ofRoute := maps.Clone(s.planned)
	for _, name := range s.former {
		ofRoute[name] = true
	}
	for _, sources := range s.origins {
		for _, source := range sources {
			if s.deadLetter != nil {
				ofRoute[s.deadLetter(source)] = true
			}
		}
	}

	for name, sources := range s.origins {
		if sources == nil && !ofRoute[name] && !selection.IsPlatformTopic(name) && !strings.HasPrefix(name, "_") {
			names = append(names, name)
		}
	}
	return names
}

// copiesOf returns the ACLs that the target should have in place of some client ACLs of the source.
func (s *clientScope) copiesOf(source []admin.Binding) (copies []admin.Binding) {
	var partialDenies []admin.Binding
	for _, b := range source {
		readers := s.users.Groups(b, s.readers)
		if s.belongs(b, readers) {
			obstacle := s.obstacle(b)
			if obstacle == "" || s.present[b] && s.keepsCopies() {
				copies = append(copies, b)
				continue
			}
			s.reportNarrowed(b, obstacle)
		}
		copies = append(copies, s.literalCopies(b, readers)...)
		if b.Deny {
			partialDenies = append(partialDenies, b)
		}
	}

	// Without its DENY, a copied ALLOW would grant more than it does on the source.
	allows := slices.DeleteFunc(slices.Clone(copies), func(b admin.Binding) bool { return b.Deny })
	for _, deny := range partialDenies {
		for _, allow := range overlapping(allows, deny) {
			if restricts(deny, allow) {
				copies = append(copies, within(deny, allow))
			}
		}
	}
	return copies
}

// belongs reports whether an ACL belongs to the route. A copy stays for as long as the source has the ACL, because a
// group that has stopped or has moved to the target is no longer among the readers.
func (s *clientScope) belongs(b admin.Binding, readers []string) bool {
	switch forAll := b.Principal == admin.AnyPrincipal; {
	case strings.HasPrefix(b.Name, internalGroups): // a DENY is still copied with an ALLOW that it restricts
		return false
	case len(readers) > 0, s.present[b] && s.owned[b]:
		return true
	case b.Resource != kmsg.ACLResourceTypeGroup:
		return forAll || s.users.Has(b.Principal)
	case forAll:
		return b.Name == "*" && len(s.users.topicsOf) > 0
	}
	return s.users.Has(b.Principal)
}

// obstacle returns why an ACL that belongs to the route cannot be copied as it is, or "".
func (s *clientScope) obstacle(b admin.Binding) string {
	if reached := s.reaches(b); reached != "" {
		return "another team on the target has " + reached
	}
	// If all principals may read a topic, any principal with a wildcard may be running one of its groups.
	if b.Name == "*" && !b.Deny && b.Principal != admin.AnyPrincipal && !s.users.Has(b.Principal) {
		return "no ACL of a mirrored topic names the principal"
	}
	return ""
}

// reaches names a topic or an ACL of another team that keeps an ACL from being copied as it is, or returns "".
func (s *clientScope) reaches(b admin.Binding) string {
	prefix, isPattern := b.Prefix()
	if isPattern && prefix == "" {
		return s.otherUser
	}

	// Two principals can share a name on the source too, for example if another route has copied the other ACL.
	var reached []string
	if other, found := s.others[resource{b.Resource, b.Name}]; found && !s.onSource.Covers(other) {
		reached = append(reached, other.String())
	}
	if isPattern {
		for on, other := range s.others {
			if on.kind == b.Resource && on.name != prefix && b.Matches(on.name) {
				reached = append(reached, other.String())
			}
		}
	}
	if len(reached) == 0 {
		return ""
	}
	return "the ACL " + slices.Min(reached)
}

// keepsCopies reports whether the existing copies of an ACL stay, even for groups that are not among the readers. The
// readers of a Release can be older than the last round of another leader.
func (s *clientScope) keepsCopies() bool { return s.readers == nil || s.releasing() }

// literalCopies returns the literal ACLs that replace an ACL on groups.
func (s *clientScope) literalCopies(b admin.Binding, readers []string) (copies []admin.Binding) {
	tooMany := len(readers) > maxLiteralGroups
	for _, name := range readers {
		if literal := literalOn(b, name); !tooMany && s.reaches(literal) == "" {
			copies = append(copies, literal)
		}
	}
	if _, isPattern := b.Prefix(); isPattern && (tooMany || s.keepsCopies()) {
		for have := range s.owned {
			if have == literalOn(b, have.Name) && b.Matches(have.Name) && s.present[have] {
				copies = append(copies, have)
			}
		}
	}
	return copies
}

// reportNarrowed makes a Release warn that applications cannot use further groups or transactional IDs.
func (s *clientScope) reportNarrowed(b admin.Binding, obstacle string) {
	if !s.releasing() || b.Deny || !concerns(b, clientOperation(b.Resource)) {
		return
	}
	effect := "not copied"
	if _, isPattern := b.Prefix(); isPattern && b.Resource == kmsg.ACLResourceTypeGroup {
		effect = "only for existing groups"
	}
	c := Change{Kind: ACLs, Action: Create, Name: b.String(), binding: b}
	c.lose(effect + ", because " + obstacle)
	s.wanted[b] = c
}

// within returns the part of a DENY that applies to the resources of an overlapping ALLOW.
func within(deny, allow admin.Binding) admin.Binding {
	if _, isPattern := deny.Prefix(); isPattern && deny.Matches(allow.Name) {
		deny.Name = allow.Name
		deny.Prefixed = allow.Prefixed
	}
	return deny
}

// overlapping returns those of the ACLs that apply to a resource of b.
func overlapping(acls []admin.Binding, b admin.Binding) (found []admin.Binding) {
	for _, other := range acls {
		if overlap(other, b) {
			found = append(found, other)
		}
	}
	return found
}
