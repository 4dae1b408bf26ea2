package metasync

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

const (
	// internalGroups is the prefix of the consumer groups in which routes store their own state.
	internalGroups = "__causeway."
	// markerPrefix and a cluster ID form the group name of a marker ACL. The marker shows other routes that this
	// cluster has ACLs that were copied from that cluster. It grants and denies nothing that a client uses.
	markerPrefix = internalGroups + "acls-from."
)

func marker(clusterID string) cluster.Binding {
	return cluster.Binding{
		Resource: kmsg.ACLResourceTypeGroup, Name: markerPrefix + clusterID, Principal: "User:__causeway", Host: cluster.AnyHost,
		Operation: kmsg.ACLOperationDescribe, Deny: true,
	}
}

// aclInput is the input for planning ACLs.
type aclInput struct {
	source, target     []cluster.Binding
	sourceID, targetID string                   // the cluster IDs; empty if unknown
	owned              map[cluster.Binding]bool // the ACLs that the route has created, or was about to create
	topics             []*mirrored
	// origins has every topic of the target, with its current or former source topics. They are nil for a topic that is
	// not a mirror.
	origins map[string][]string
	// prefixes maps the prefix of a source ACL to the same prefix after the rename. The wildcard is the prefix "". A
	// prefix is missing if the target cannot have a prefixed ACL for it.
	prefixes    map[string]string
	principal   string // the mirror's principal on the target
	dropLoops   bool
	literalOnly bool // the target does not support prefixed ACLs
}

// aclPlanner collects the ACLs that the target should have.
type aclPlanner struct {
	*aclInput

	present  map[cluster.Binding]bool
	wanted   map[cluster.Binding]Change
	literal  map[string][]cluster.Binding // the source's topic ACLs for one topic, by name
	patterns []cluster.Binding            // the source's prefixed and wildcard topic ACLs
	denies   []cluster.Binding            // the source's DENY ACLs
	prefixed map[cluster.Binding]bool     // the patterns that are copied as one prefixed ACL
}

// planACLs returns the ACLs to create and to delete, and those that are skipped.
func planACLs(in *aclInput) []Change {
	p := &aclPlanner{
		aclInput: in, present: map[cluster.Binding]bool{}, wanted: map[cluster.Binding]Change{},
		literal: map[string][]cluster.Binding{}, prefixed: map[cluster.Binding]bool{},
	}
	p.index()
	var changes []Change
	reversed := p.reversed()
	if reversed {
		changes = append(changes, p.reversedNotice())
	} else {
		for _, b := range p.patterns {
			p.prefixed[b] = p.staysPrefixed(b)
		}
		p.planGroups()
	}
	if !reversed || !p.dropLoops { // with `loops: drop`, the opposite route may mirror the same topics
		for _, m := range p.topics {
			p.planTopic(m)
		}
		p.planFormerTopics()
	}
	if !reversed && len(p.wanted) > 0 && p.sourceID != "" && p.sourceID != p.targetID {
		p.want(marker(p.sourceID), Pending, "")
	}
	for b, c := range p.wanted {
		if !p.present[b] {
			changes = append(changes, c)
		}
	}
	changes = append(changes, p.deletions()...)
	sortChanges(changes)
	return changes
}

func (p *aclPlanner) index() {
	for _, b := range p.target {
		p.present[b] = true
	}
	for _, b := range p.source {
		if b.Deny {
			p.denies = append(p.denies, b)
		}
		if _, isPattern := b.Prefix(); b.Resource == kmsg.ACLResourceTypeTopic && isPattern {
			p.patterns = append(p.patterns, b)
		} else if b.Resource == kmsg.ACLResourceTypeTopic {
			p.literal[b.Name] = append(p.literal[b.Name], b)
		}
	}
}

// reversed reports whether the source has ACLs that were copied from the target. Copying them back would restore every
// ACL that is revoked on the target. If two routes start at the same time, the one with the lower source ID continues.
func (p *aclPlanner) reversed() bool {
	return slices.Contains(p.source, marker(p.targetID)) && (!p.owned[marker(p.sourceID)] || p.sourceID > p.targetID)
}

func (p *aclPlanner) reversedNotice() Change {
	name := "group ACLs"
	if p.dropLoops {
		name = "all ACLs"
	}
	return Change{
		Kind: ACLs, Action: Create, Name: name, Status: Skipped, warn: true,
		Reason: "another route copies ACLs from this route's target to its source, so revoked ACLs would be copied back; " +
			"if that route no longer exists, delete this ACL on the source: " + marker(p.targetID).String(),
	}
}

// want adds an ACL to the plan. Several source ACLs can lead to the same target ACL, with the same status.
func (p *aclPlanner) want(b cluster.Binding, status Status, reason string) {
	p.wanted[b] = Change{
		Kind: ACLs, Action: Create, Name: b.String(), Status: status, Reason: reason, binding: b,
		warn: status == Skipped || status == Blocked, Marker: strings.HasPrefix(b.Name, markerPrefix),
	}
}

// wantUnlessUnsafe adds an ACL unless it would lock the mirror out. An ALLOW is also skipped if it is restricted by a
// DENY that is skipped, because it would then grant more than on the source. denies are the source's DENY ACLs for
// the same resource.
func (p *aclPlanner) wantUnlessUnsafe(b cluster.Binding, denies []cluster.Binding, waiting string) {
	missing := slices.IndexFunc(denies, func(d cluster.Binding) bool { return (p.locksOut(d) || p.unsupported(d)) && restricts(d, b) })
	switch {
	case p.unsupported(b):
		p.want(b, Skipped, "a target before Kafka 2.0 does not support prefixed ACLs")
	case p.locksOut(b):
		p.want(b, Skipped, "the ACL would also apply to the mirror's own principal "+p.principal)
	case b.Deny:
		p.want(b, Pending, "")
	case missing >= 0 && b.Principal == p.principal:
		p.want(b, Skipped, "the source also has a DENY ACL for the mirror's own principal "+p.principal)
	case missing >= 0:
		p.want(b, Blocked, "the ACL would grant more than on the source, because this ACL cannot be copied: "+
			denies[missing].String()+"; create the ACLs of this resource manually")
	case waiting != "":
		p.want(b, Waiting, waiting)
	default:
		p.want(b, Pending, "")
	}
}

func (p *aclPlanner) locksOut(b cluster.Binding) bool {
	return b.Deny && samePrincipal(b.Principal, p.principal)
}

// unsupported reports whether the target cannot store a group ACL. A prefixed topic ACL becomes literal ACLs instead.
func (p *aclPlanner) unsupported(b cluster.Binding) bool {
	return p.literalOnly && b.Prefixed && b.Resource == kmsg.ACLResourceTypeGroup
}

// planGroups copies the group ACLs unchanged, because consumer groups keep their names. The markers of other routes
// are copied too, so that a ring of three clusters is also detected.
func (p *aclPlanner) planGroups() {
	for _, b := range p.source {
		internal := strings.HasPrefix(b.Name, internalGroups) && !strings.HasPrefix(b.Name, markerPrefix)
		if b.Resource != kmsg.ACLResourceTypeGroup || internal || b == marker(p.targetID) {
			continue
		}
		p.wantUnlessUnsafe(b, p.overlappingDenies(b), "")
	}
}

func (p *aclPlanner) overlappingDenies(b cluster.Binding) (denies []cluster.Binding) {
	for _, d := range p.denies {
		if d.Resource == b.Resource && (d.Matches(b.Name) || b.Matches(d.Name)) {
			denies = append(denies, d)
		}
	}
	return denies
}

// planTopic translates the ACLs of a target topic's source topics.
func (p *aclPlanner) planTopic(m *mirrored) {
	bySource := make([][]cluster.Binding, len(m.sources))
	for i, t := range m.sources {
		bySource[i] = p.topicACLs(t.Source)
	}
	all := slices.Concat(bySource...)
	denies := slices.DeleteFunc(slices.Clone(all), func(b cluster.Binding) bool { return !b.Deny })
	for _, source := range all {
		renamed, literal := p.rename(source, m.name)
		for _, op := range operationsOf(source) {
			renamed.Operation, literal.Operation = op, op
			switch {
			case source.Deny:
				p.wantUnlessUnsafe(renamed, nil, "")
			case !grantedByAll(bySource, literal):
				p.want(literal, Skipped, "the target topic also holds records of a source topic on which the principal lacks this ACL")
			case readOnly(op) && renamed.Prefixed:
				p.wantUnlessUnsafe(renamed, nil, "") // staysPrefixed has checked the DENY ACLs and the waiting topics
			case readOnly(op) || m.promoted():
				p.wantUnlessUnsafe(literal, denies, m.waiting)
			default: // listed with the prefix, so that the plan has one line for it
				p.want(renamed, Withheld, "only the mirror may change the target topic while it is mirrored; a promote or a failover creates this ACL")
			}
		}
	}
}

// planFormerTopics keeps the ACLs of the topics that are no longer mirrored, when a prefixed ACL that covers them is
// replaced by literal ACLs. Their consumers would otherwise lose an ALLOW, or gain access because a DENY is gone.
func (p *aclPlanner) planFormerTopics() {
	for owned := range p.owned {
		if _, kept := p.wanted[owned]; kept || owned.Resource != kmsg.ACLResourceTypeTopic || !owned.Prefixed || !p.coversMirrored(owned) {
			continue
		}
		for name, sources := range p.origins {
			former := owned.Matches(name) && sources != nil && !slices.ContainsFunc(p.topics, func(m *mirrored) bool { return m.name == name })
			if former && p.stillApplies(owned, sources) {
				literal := owned
				literal.Name, literal.Prefixed = name, false
				p.want(literal, Pending, "")
			}
		}
	}
}

// stillApplies reports whether the source still has the equivalent of a target ACL for the given source topics.
func (p *aclPlanner) stillApplies(b cluster.Binding, sources []string) bool {
	bySource := make([][]cluster.Binding, len(sources))
	for i, source := range sources {
		bySource[i] = p.topicACLs(source)
	}
	denied := slices.ContainsFunc(slices.Concat(bySource...), func(d cluster.Binding) bool {
		if b.Deny {
			return d.Deny && d.Principal == b.Principal && d.Host == b.Host && d.Operation == b.Operation
		}
		return d.Deny && restricts(d, b)
	})
	if b.Deny {
		return denied
	}
	return !denied && grantedByAll(bySource, b)
}

// topicACLs returns the source's ACLs that apply to a source topic.
func (p *aclPlanner) topicACLs(topic string) []cluster.Binding {
	all := slices.Clone(p.literal[topic])
	for _, b := range p.patterns {
		if b.Matches(topic) {
			all = append(all, b)
		}
	}
	return all
}

// coversMirrored reports whether a prefixed ACL applies to a target topic that is still mirrored.
func (p *aclPlanner) coversMirrored(b cluster.Binding) bool {
	return slices.ContainsFunc(p.topics, func(m *mirrored) bool { return b.Matches(m.name) })
}

// rename returns a source ACL as it is copied for a target topic, and as a literal ACL for that topic.
func (p *aclPlanner) rename(b cluster.Binding, target string) (renamed, literal cluster.Binding) {
	literal = b
	literal.Name, literal.Prefixed = target, false
	if renamed = p.withTargetPrefix(b); p.prefixed[b] && renamed.Matches(target) {
		return renamed, literal
	}
	return literal, literal
}

func (p *aclPlanner) withTargetPrefix(b cluster.Binding) cluster.Binding {
	prefix, _ := b.Prefix()
	b.Name, b.Prefixed = p.prefixes[prefix], true
	return b
}

// staysPrefixed reports whether a prefixed or wildcard ACL of the source can be one prefixed ACL on the target.
// Otherwise it becomes one literal ACL for each mirrored topic that it matches.
func (p *aclPlanner) staysPrefixed(b cluster.Binding) bool {
	renamed := p.withTargetPrefix(b)
	if renamed.Name == "" {
		return false
	}
	for name, sources := range p.origins {
		if renamed.Matches(name) && (sources == nil || slices.ContainsFunc(sources, func(s string) bool { return !b.Matches(s) })) {
			return false // the prefix also matches a topic with other data
		}
	}
	if b.Deny {
		return true
	}
	// A prefixed ALLOW applies to a new target topic immediately, but a DENY for that topic would be copied later.
	denies := p.overlappingDenies(b)
	waits := slices.ContainsFunc(p.topics, func(m *mirrored) bool { return m.waiting != "" && renamed.Matches(m.name) })
	return !slices.ContainsFunc(operationsOf(b), func(op kmsg.ACLOperation) bool {
		renamed.Operation = op
		restricted := slices.ContainsFunc(denies, func(d cluster.Binding) bool { return restricts(d, renamed) })
		return readOnly(op) && (restricted || waits && !p.present[renamed])
	})
}

// deletions returns the ACLs that the route has created and that the target should no longer have. The ACLs of a topic
// that is no longer mirrored are kept, because its consumers may have moved to the target.
func (p *aclPlanner) deletions() (changes []Change) {
	names := map[string]bool{}
	for _, m := range p.topics {
		names[m.name] = true
	}
	for b := range p.owned {
		mirrored := names[b.Name] || b.Prefixed && p.coversMirrored(b)
		if status := p.wanted[b].Status; status == Pending || status == Waiting || b.Resource == kmsg.ACLResourceTypeTopic && !mirrored {
			continue
		}
		c := Change{Kind: ACLs, Action: Delete, Name: b.String(), Status: Pending, binding: b}
		if len(p.source) == 0 && p.present[b] {
			c.block("the source lists no ACL at all, which may be a fault of its authorizer; if that is intended, " +
				"delete the ACL on the target manually")
		}
		changes = append(changes, c)
	}
	return changes
}

func samePrincipal(a, b string) bool {
	return a == b || a == cluster.AnyPrincipal || b == cluster.AnyPrincipal
}

// restricts reports whether a DENY takes away a part of what an ALLOW on the same resource grants. It ignores the hosts.
// Most operations imply Describe.
func restricts(deny, allow cluster.Binding) bool {
	return samePrincipal(deny.Principal, allow.Principal) && (allow.Operation == kmsg.ACLOperationAll ||
		slices.Contains([]kmsg.ACLOperation{allow.Operation, kmsg.ACLOperationAll, kmsg.ACLOperationDescribe}, deny.Operation))
}

// operationsOf returns the operations that are planned for a topic ACL. ALLOW ALL is withheld, so its read-only part is
// planned separately. Read implies Describe.
func operationsOf(b cluster.Binding) []kmsg.ACLOperation {
	if b.Operation == kmsg.ACLOperationAll && !b.Deny {
		return []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAll}
	}
	return []kmsg.ACLOperation{b.Operation}
}

func readOnly(op kmsg.ACLOperation) bool {
	return op == kmsg.ACLOperationRead || op == kmsg.ACLOperationDescribe || op == kmsg.ACLOperationDescribeConfigs
}

// grantedByAll reports whether the ACLs of every source topic include an ALLOW that grants at least as much as b.
func grantedByAll(bySource [][]cluster.Binding, b cluster.Binding) bool {
	grants := func(a cluster.Binding) bool { return a.Includes(b) }
	return !slices.ContainsFunc(bySource, func(acls []cluster.Binding) bool { return !slices.ContainsFunc(acls, grants) })
}
