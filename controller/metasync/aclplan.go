package metasync

import (
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
)

const (
	// internalGroups is the prefix of the consumer groups in which routes store their own state.
	internalGroups = "__causeway."
	// directionTagPrefix and a cluster ID form the group name of a direction tag. The direction tag shows other routes
	// that this cluster has ACLs that were copied from that cluster. It grants and denies nothing that a client uses.
	directionTagPrefix = internalGroups + "acls-from."
)

func directionTag(clusterID string) admin.Binding {
	return admin.Binding{
		Resource:  kmsg.ACLResourceTypeGroup,
		Name:      directionTagPrefix + clusterID,
		Principal: "User:__causeway",
		Host:      admin.AnyHost,
		Operation: kmsg.ACLOperationDescribe,
		Deny:      true,
	}
}

func isDirectionTag(b admin.Binding) bool {
	return b.Resource == kmsg.ACLResourceTypeGroup && strings.HasPrefix(b.Name, directionTagPrefix)
}

// clientOperation returns the operation that the clients of topics need on another type of resource, or 0.
func clientOperation(kind kmsg.ACLResourceType) kmsg.ACLOperation {
	switch kind {
	case kmsg.ACLResourceTypeGroup:
		return reads
	case kmsg.ACLResourceTypeTransactionalId:
		return writes
	case kmsg.ACLResourceTypeCluster:
		return kmsg.ACLOperationIdempotentWrite
	default:
		return 0
	}
}

// isClientACL reports whether an ACL belongs to a principal, and not to a topic: it is on a group or on a transactional
// ID, or it decides on IdempotentWrite. ALLOW All on the cluster is an administrator's ACL, which is not synced.
func isClientACL(b admin.Binding) bool {
	if b.Resource == kmsg.ACLResourceTypeCluster {
		return b.Operation == kmsg.ACLOperationIdempotentWrite || b.Deny && b.Operation == kmsg.ACLOperationAll
	}
	return clientOperation(b.Resource) != 0
}

// aclInput is the input for planning ACLs.
type aclInput struct {
	source, target     []admin.Binding
	sourceID, targetID string                 // the cluster IDs; empty if unknown
	owned              map[admin.Binding]bool // the ACLs that the route has created, or was about to create
	topics             []*mirrored
	// origins has every topic of the target, with its current or former source topics. They are nil for a topic that is
	// not a mirror.
	origins map[string][]string
	readers Readers
	// onSource has all ACLs of the source, although source may be only a selection.
	onSource admin.BindingIndex
	// prefixes maps the prefix of a source ACL to the same prefix after the rename. The wildcard is the prefix "". A
	// prefix is missing if the target cannot have a prefixed ACL for it.
	prefixes    map[string]string
	principal   string                     // the mirror's principal on the target
	deadLetter  func(source string) string // see Config.DeadLetterTopic
	dropLoops   bool
	literalOnly bool // the target does not support prefixed ACLs
	// ignoresSubnets is true if an ACL for a subnet has no effect on the target. target then omits those ACLs.
	ignoresSubnets bool
	// released has the target topics that a Release has handed to the applications, and that are not mirrored again.
	released map[string]bool
	reverse  bool // see Deps.Forward
	// clients is nil in a round. In a Release, it has the principals that use the topics. Only their client ACLs change.
	clients principals
	// wholePrefixes has the prefixed ACLs that a Release may create in place of literal ACLs.
	wholePrefixes []admin.Binding
	// grantsPrefix is choice.grantsPrefix. Only a Release sets it.
	grantsPrefix func(admin.Binding) bool
}

// aclPlanner collects the ACLs that the target should have.
type aclPlanner struct {
	*aclInput

	present  map[admin.Binding]bool
	wanted   map[admin.Binding]Change
	bySource admin.BindingIndex     // the source's ACLs
	denies   []admin.Binding        // the source's DENY ACLs
	prefixed map[admin.Binding]bool // the patterns that are copied as one prefixed ACL
	planned  map[string]bool        // the names of topics
	// former has the other target topics that the route has mirrored. Their clients may have moved to the target, so the
	// plan must not change who has access to them.
	former   []string
	moved    principals // the clients of those topics
	promoted principals // those of them whose topic a cutover has released
}

// principals is a set of principals, which may include admin.AnyPrincipal.
type principals map[string]bool

// add adds the clients of a topic with the given ACLs.
func (set principals) add(acls []admin.Binding, mirror string) {
	for _, b := range acls {
		if makesClient(b, mirror) {
			set[b.Principal] = true
		}
	}
}

// overlaps reports whether an ACL for a principal applies to a principal of the set.
func (set principals) overlaps(principal string) bool {
	return set[principal] || set[admin.AnyPrincipal] || principal == admin.AnyPrincipal && len(set) > 0
}

// names is like overlaps, except that admin.AnyPrincipal in the set stands for no particular principal.
func (set principals) names(principal string) bool {
	return set[principal] || principal == admin.AnyPrincipal && len(set) > 0
}

// planACLs returns the ACLs to create and to delete, and those that are skipped. It omits the Withheld ones, which only
// the plan of a Release knows exactly.
func planACLs(in *aclInput) []Change {
	planner := &aclPlanner{
		aclInput: in,
		present:  map[admin.Binding]bool{},
		wanted:   map[admin.Binding]Change{},
		bySource: admin.NewBindingIndex(in.source),
		prefixed: map[admin.Binding]bool{},
		planned:  map[string]bool{},
		moved:    principals{},
		promoted: principals{},
	}
	planner.index()
	var changes []Change
	reversed := !planner.reverse && planner.reversed()
	if reversed {
		changes = append(changes, planner.reversedNotice())
	} else {
		for _, b := range planner.source {
			if _, isPattern := b.Prefix(); isPattern && b.Resource == kmsg.ACLResourceTypeTopic {
				planner.prefixed[b] = planner.staysPrefixed(b)
			}
		}
		planner.planClientACLs()
	}
	if !reversed || !planner.dropLoops { // with `loops: drop`, the opposite route may mirror the same topics
		for _, m := range planner.topics {
			planner.planTopic(m)
		}
	}
	if !reversed && planner.needsDirectionTag() {
		planner.want(directionTag(planner.sourceID), Pending, "")
	}

	kept := planner.planOwnedPrefixes()
	if !reversed {
		kept = append(kept, planner.planWholePrefixes()...)
	}
	prefixed := admin.NewBindingIndex(kept)
	for _, b := range kept {
		planner.want(b, Pending, "")
	}

	// A copy beside an ACL of the target's owner would still grant the access after the owner has revoked that ACL.
	foreign := planner.foreign()
	maps.DeleteFunc(planner.wanted, func(b admin.Binding, _ Change) bool { return foreign.Covers(b) })
	for b, c := range planner.wanted {
		if !planner.present[b] && c.Status != Withheld && (b.Prefixed || !prefixed.Covers(b)) {
			changes = append(changes, c)
		}
	}
	changes = append(changes, planner.deletions()...)
	sortChanges(changes)
	return changes
}

func (in *aclInput) releasing() bool { return in.clients != nil }

// foreign returns the target's ACLs that the route has not created.
func (in *aclInput) foreign() admin.BindingIndex {
	return admin.NewBindingIndex(slices.DeleteFunc(slices.Clone(in.target), func(b admin.Binding) bool {
		return in.owned[b]
	}))
}

func (p *aclPlanner) index() {
	for _, b := range p.target {
		p.present[b] = true
	}
	p.denies = slices.DeleteFunc(slices.Clone(p.source), func(b admin.Binding) bool { return !b.Deny })
	for _, m := range p.topics {
		p.planned[m.name] = true
	}
	target := admin.NewBindingIndex(p.target)
	for name, sources := range p.origins {
		released := p.released[name] ||
			sources == nil && slices.ContainsFunc(target.On(kmsg.ACLResourceTypeTopic, name), p.isReleasedPrefix)
		if p.planned[name] || sources == nil && !released {
			continue
		}
		p.former = append(p.former, name)
		// For a Release, the other topics may still be mirrored, or may belong to the same cutover. A round cannot tell
		// whether a topic is about to be released.
		if released || !p.releasing() {
			p.moved.add(target.On(kmsg.ACLResourceTypeTopic, name), p.principal)
		}
		if released {
			p.promoted.add(target.On(kmsg.ACLResourceTypeTopic, name), p.principal)
		}
	}
}

// isReleasedPrefix reports whether an ACL is a prefixed ALLOW of the route whose clients have moved to the target. A new
// topic with that prefix may belong to those clients, so it keeps its ACLs like a released topic.
func (p *aclPlanner) isReleasedPrefix(b admin.Binding) bool {
	if !p.owned[b] || !b.Prefixed || b.Deny {
		return false
	}
	if !readOnly(b.Operation) { // only a Release creates such an ACL
		return true
	}
	for name, released := range p.released {
		if released && !p.planned[name] && b.Matches(name) {
			return true
		}
	}
	return false
}

// frozen reports whether the source no longer decides on a client ACL, because its principal has moved to the target. The
// principal identifies the moved groups: a group's name may be unknown, and one prefixed ACL can serve many groups.
//
// An ALLOW stays if its principal may have moved. A DENY is frozen only if the principal is known to have moved: a cutover
// has released a topic whose ACLs name that principal.
func (p *aclPlanner) frozen(b admin.Binding) bool {
	if isDirectionTag(b) {
		return p.releasing()
	}
	moved := p.moved.overlaps(b.Principal)
	if b.Deny {
		moved = p.promoted.names(b.Principal)
	}
	return moved || p.releasing() && !p.clients.overlaps(b.Principal)
}

// reversed reports whether the source has ACLs that were copied from the target. Copying them back would restore every
// ACL that is revoked on the target. If two routes start at the same time, the one with the lower source ID continues.
func (p *aclPlanner) reversed() bool {
	hasPriority := p.owned[directionTag(p.sourceID)] && p.sourceID <= p.targetID
	return slices.Contains(p.source, directionTag(p.targetID)) && !hasPriority
}

// needsDirectionTag reports whether the plan is that of a forward round that has copied ACLs from another cluster.
func (p *aclPlanner) needsDirectionTag() bool {
	forwardRound := !p.reverse && !p.releasing()
	hasCopies := len(p.wanted)+len(p.moved) > 0
	otherCluster := p.sourceID != "" && p.sourceID != p.targetID
	return forwardRound && hasCopies && otherCluster
}

func (p *aclPlanner) reversedNotice() Change {
	name := "group ACLs"
	if p.dropLoops {
		name = "all ACLs"
	}
	return Change{
		Kind:   ACLs,
		Action: Create,
		Name:   name,
		Status: Skipped,
		warn:   true,
		Reason: "another route copies ACLs to this route's source from its target, or from a cluster that shares the " +
			"target's cluster ID, so revoked ACLs could be copied back; " +
			"if that route no longer exists, delete this ACL on the source: " + directionTag(p.targetID).String(),
	}
}

// want adds an ACL to the plan. Several source ACLs can lead to the same target ACL, with the same status.
func (p *aclPlanner) want(b admin.Binding, status Status, reason string) {
	p.wanted[b] = Change{
		Kind:         ACLs,
		Action:       Create,
		Name:         b.String(),
		Status:       status,
		Reason:       reason,
		binding:      b,
		warn:         status == Skipped || status == Blocked,
		DirectionTag: isDirectionTag(b),
	}
}

// wantUnlessUnsafe adds an ACL unless it would lock the mirror out. An ALLOW is also skipped if it is restricted by a
// DENY that is skipped, because it would then grant more than on the source. denies are the source's DENY ACLs for
// the same resource.
func (p *aclPlanner) wantUnlessUnsafe(acl admin.Binding, denies []admin.Binding, waiting string) {
	missing := slices.IndexFunc(denies, func(d admin.Binding) bool {
		return (p.locksOut(d) || p.unsupported(d) || p.locksOutMoved(d)) && restricts(d, acl)
	})
	switch {
	case p.locksOutMoved(acl):
		p.want(acl, Skipped, "the principal uses a promoted topic on the target")
	case p.ignoresSubnets && acl.ForSubnet():
		p.want(acl, Skipped, "the target would ignore the ACL, because a subnet as host needs metadata.version 4.4-IV1")
	case p.unsupported(acl):
		p.want(acl, Skipped, "a target before Kafka 2.0 does not support prefixed ACLs")
	case p.locksOut(acl):
		p.want(acl, Skipped, "the ACL would also apply to the mirror's own principal "+p.principal)
	case acl.Deny:
		p.want(acl, Pending, "")
	case missing >= 0 && acl.Principal == p.principal:
		p.want(acl, Skipped, "the source also has a DENY ACL for the mirror's own principal "+p.principal)
	case missing >= 0:
		p.want(acl, Blocked, "the ACL would grant more than on the source, because this ACL cannot be copied: "+
			denies[missing].String()+"; create the ACLs of this resource manually")
	case waiting != "":
		p.want(acl, Waiting, waiting)
	default:
		p.want(acl, Pending, "")
	}
}

func (p *aclPlanner) locksOut(b admin.Binding) bool {
	return b.Deny && samePrincipal(b.Principal, p.principal)
}

func (p *aclPlanner) locksOutMoved(b admin.Binding) bool {
	return b.Deny && isClientACL(b) && !isDirectionTag(b) && p.promoted.names(b.Principal) && !p.present[b]
}

// unsupported reports whether the target cannot apply an ACL. A prefixed topic ACL becomes literal ACLs instead.
func (p *aclPlanner) unsupported(b admin.Binding) bool {
	return p.literalOnly && b.Prefixed && isClientACL(b) || p.ignoresSubnets && b.ForSubnet()
}

// overlap reports whether two ACLs apply to a common resource.
func overlap(a, b admin.Binding) bool {
	return a.Resource == b.Resource && (a.Matches(b.Name) || b.Matches(a.Name))
}

// planTopic translates the ACLs of a target topic's source topics.
func (p *aclPlanner) planTopic(topic *mirrored) {
	bySource := make([][]admin.Binding, len(topic.sources))
	for i, t := range topic.sources {
		bySource[i] = p.bySource.On(kmsg.ACLResourceTypeTopic, t.Source)
	}
	all := slices.Concat(bySource...)
	denies := slices.DeleteFunc(slices.Clone(all), func(b admin.Binding) bool { return !b.Deny })
	for _, source := range all {
		renamed, literal := p.rename(source, topic.name)
		for _, op := range operationsOf(source) {
			renamed.Operation, literal.Operation = op, op
			switch {
			case source.Deny:
				p.wantUnlessUnsafe(renamed, nil, "")
			case !grantedByAll(bySource, literal):
				p.want(literal, Skipped,
					"the target topic also holds records of a source topic on which the principal lacks this ACL")
			case readOnly(op) && renamed.Prefixed:
				p.wantUnlessUnsafe(renamed, nil, "") // staysPrefixed has checked the DENY ACLs and the waiting topics
			case readOnly(op) && p.reverse && !topic.promoted() && !p.present[literal]:
				p.want(literal, Withheld, "") // the ACL may have been revoked on the target
			case readOnly(op) || topic.promoted():
				p.wantUnlessUnsafe(literal, denies, topic.waiting)
			default: // only the mirror may change the target topic while it is mirrored
				p.want(literal, Withheld, "")
			}
		}
	}
}

// planOwnedPrefixes decides on the route's prefixed topic ACLs that are not wanted as such. A Release plans only
// literal ACLs, and keeps a prefixed ACL if it wants the same for each of its topics. An ACL that allows changes must
// also be one of the wholePrefixes. planOwnedPrefixes returns the kept ACLs. Any other prefixed ACL is deleted, so the
// former topics get a literal copy. Their clients would otherwise lose an ALLOW, or gain access because a DENY is gone.
func (p *aclPlanner) planOwnedPrefixes() (kept []admin.Binding) {
	var replaced []admin.Binding
	for b := range p.owned {
		if b.Resource != kmsg.ACLResourceTypeTopic || !b.Prefixed || !p.present[b] || p.stays(b) || !p.coversMirrored(b) {
			continue
		}
		mayStay := p.releasing() && (b.Deny || readOnly(b.Operation) && p.grantsPrefix(b) || slices.Contains(p.wholePrefixes, b))
		unwantedOn := func(m *mirrored) bool { return b.Matches(m.name) && !p.stays(literalOn(b, m.name)) }
		if mayStay && !slices.ContainsFunc(p.topics, unwantedOn) {
			kept = append(kept, b)
		} else {
			replaced = append(replaced, b)
		}
	}
	for _, b := range replaced {
		for _, name := range p.former {
			if b.Matches(name) {
				p.want(literalOn(b, name), Pending, "")
			}
		}
	}
	return kept
}

// planWholePrefixes returns those of the wholePrefixes that grant on each of the topics only what a literal ACL would
// grant now.
func (p *aclPlanner) planWholePrefixes() []admin.Binding {
	return slices.DeleteFunc(slices.Clone(p.wholePrefixes), func(b admin.Binding) bool {
		return slices.ContainsFunc(p.topics, func(m *mirrored) bool {
			return b.Matches(m.name) && p.wanted[literalOn(b, m.name)].Status != Pending
		})
	})
}

// stays reports whether the target should keep an ACL that it has.
func (p *aclPlanner) stays(b admin.Binding) bool {
	status := p.wanted[b].Status
	return status == Pending || status == Waiting
}

func literalOn(b admin.Binding, name string) admin.Binding {
	b.Name = name
	b.Prefixed = false
	return b
}

// coversMirrored reports whether a prefixed ACL applies to a target topic that is still mirrored.
func (p *aclPlanner) coversMirrored(b admin.Binding) bool {
	return slices.ContainsFunc(p.topics, func(m *mirrored) bool { return b.Matches(m.name) })
}

// rename returns a source ACL as it is copied for a target topic, and as a literal ACL for that topic.
func (p *aclPlanner) rename(b admin.Binding, target string) (renamed, literal admin.Binding) {
	literal = literalOn(b, target)
	renamed = p.withTargetPrefix(b)
	if p.prefixed[b] && renamed.Matches(target) {
		return renamed, literal
	}
	return literal, literal
}

func (p *aclPlanner) withTargetPrefix(b admin.Binding) admin.Binding {
	prefix, _ := b.Prefix()
	b.Name = p.prefixes[prefix]
	b.Prefixed = true
	return b
}

// staysPrefixed reports whether a prefixed or wildcard ACL of the source can be one prefixed ACL on the target.
// Otherwise it becomes one literal ACL for each mirrored topic that it matches.
func (p *aclPlanner) staysPrefixed(acl admin.Binding) bool {
	renamed := p.withTargetPrefix(acl)
	if renamed.Name == "" {
		return false
	}
	for name, sources := range p.origins {
		unmatched := func(source string) bool { return !acl.Matches(source) }
		if renamed.Matches(name) && (sources == nil || slices.ContainsFunc(sources, unmatched)) {
			return false // the prefix also matches a topic with other data
		}
	}
	changesFormer := slices.ContainsFunc(p.former, renamed.Matches)
	if acl.Deny {
		return !changesFormer || p.present[renamed]
	}
	// A prefixed ALLOW applies to a new target topic immediately, but a DENY for that topic would be copied later.
	denies := overlapping(p.denies, acl)
	waits := slices.ContainsFunc(p.topics, func(m *mirrored) bool { return m.waiting != "" && renamed.Matches(m.name) })
	return !slices.ContainsFunc(operationsOf(acl), func(op kmsg.ACLOperation) bool {
		renamed.Operation = op
		restricted := slices.ContainsFunc(denies, func(d admin.Binding) bool { return restricts(d, renamed) })
		return readOnly(op) && (restricted || (waits || changesFormer) && !p.present[renamed])
	})
}

// deletions returns the ACLs that the route has created and that the target should no longer have. The ACLs of former
// topics and the client ACLs of their clients are kept.
func (p *aclPlanner) deletions() (changes []Change) {
	var frozenAllows []admin.Binding
	for b := range p.owned {
		// The source still decides on the exceptions of an ALLOW that it has, unless a cutover has moved the principal.
		sourceDecides := p.stays(b) && !p.promoted.overlaps(b.Principal)
		if isClientACL(b) && !b.Deny && p.present[b] && p.frozen(b) && !sourceDecides {
			frozenAllows = append(frozenAllows, b)
		}
	}

	for b := range p.owned {
		synced := p.planned[b.Name] || b.Prefixed && p.coversMirrored(b)
		if isClientACL(b) {
			synced = p.followsSource(b, frozenAllows)
		}
		if !synced || p.stays(b) {
			continue
		}
		c := Change{Kind: ACLs, Action: Delete, Name: b.String(), Status: Pending, binding: b}
		if b.Deny && !isDirectionTag(b) && len(p.source)+len(p.onSource) == 0 && p.present[b] {
			c.block("the source lists no ACL at all, which may be a fault of its authorizer; if that is intended, " +
				"delete the ACL on the target manually")
		}
		changes = append(changes, c)
	}
	return changes
}

// followsSource reports whether a client ACL of the route is deleted if the plan does not want it.
func (p *aclPlanner) followsSource(b admin.Binding, frozenAllows []admin.Binding) bool {
	if !b.Deny || isDirectionTag(b) {
		return !p.frozen(b)
	}
	if p.clients.overlaps(b.Principal) && !p.onSource.Covers(b) {
		return true // a DENY that the source has dropped must not lock out the clients of a Release
	}
	// An ALLOW for all principals stays with the clients that have moved, and so must its exceptions.
	isException := slices.ContainsFunc(frozenAllows, func(allow admin.Binding) bool {
		return overlap(b, allow) && restricts(b, allow)
	})
	return !isException && (!p.frozen(b) || p.clients.overlaps(b.Principal))
}

func samePrincipal(a, b string) bool {
	return a == b || a == admin.AnyPrincipal || b == admin.AnyPrincipal
}

// restricts reports whether a DENY takes away a part of what an ALLOW on the same resource grants.
// Most operations imply Describe, and AlterConfigs implies DescribeConfigs.
func restricts(deny, allow admin.Binding) bool {
	restricting := []kmsg.ACLOperation{allow.Operation, kmsg.ACLOperationAll, kmsg.ACLOperationDescribe}
	if allow.Operation == kmsg.ACLOperationAlterConfigs {
		restricting = append(restricting, kmsg.ACLOperationDescribeConfigs)
	}
	sameOperation := allow.Operation == kmsg.ACLOperationAll || slices.Contains(restricting, deny.Operation)
	return samePrincipal(deny.Principal, allow.Principal) && sameOperation && deny.MayShareHost(allow)
}

// operationsOf returns the operations that are planned for a topic ACL. ALLOW ALL is withheld, so its read-only part is
// planned separately. Read implies Describe.
func operationsOf(b admin.Binding) []kmsg.ACLOperation {
	if b.Operation == kmsg.ACLOperationAll && !b.Deny {
		return []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationDescribeConfigs, kmsg.ACLOperationAll}
	}
	return []kmsg.ACLOperation{b.Operation}
}

func readOnly(op kmsg.ACLOperation) bool {
	return op == kmsg.ACLOperationRead || op == kmsg.ACLOperationDescribe || op == kmsg.ACLOperationDescribeConfigs
}

// grantedByAll reports whether the ACLs of every source topic include an ALLOW that grants at least as much as b.
func grantedByAll(bySource [][]admin.Binding, b admin.Binding) bool {
	grants := func(a admin.Binding) bool { return a.Includes(b) }
	return !slices.ContainsFunc(bySource, func(acls []admin.Binding) bool { return !slices.ContainsFunc(acls, grants) })
}
