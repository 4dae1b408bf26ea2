package inventory

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// uncoveredItems returns one condition for each item that a failover would not cover.
func uncoveredItems(cfg Config, f *facts) []status.Condition {
	acls := admin.NewBindingIndex(f.source.acls)
	f.topicsOf = f.topicsByPrincipal(acls)
	clients := f.newClientACLs(acls, cfg.Groups)
	found := slices.Concat(f.unknownParts(), uncoveredGroups(f.groups, cfg.Groups), f.uncoveredConfigs(cfg.Configs),
		f.uncoveredACLs(acls, clients), f.deniedOnTarget(clients.isClient), f.revokedAccess(acls),
		f.uncoveredUsers(clients.isClient), f.uncleanElections(cfg), f.failover.Limits, f.connectors)
	for _, t := range f.topics {
		if names := groups.PurgingGroups(t.Source); len(names) > 0 && !slices.ContainsFunc(names, cfg.Groups.Selects) {
			found = append(found, status.CopiesNotPurged.Of(status.ScopeTopic, t.Source,
				"group sync does not select the application of topic "+t.Source))
		}
	}
	if f.noFence != "" {
		found = append(found, status.FenceUnavailable.Of(status.ScopeResource, partFence, f.noFence))
	}
	slices.SortStableFunc(found, func(a, b status.Condition) int {
		return cmp.Or(cmp.Compare(a.Code, b.Code), cmp.Compare(a.Subjects[0], b.Subjects[0]))
	})
	return combine(found)
}

// unknownParts returns a condition for each part that could not be compared. Unknown access is only a limit: many hosted
// services never show it, and a client that is locked out fails visibly, without losing or skipping a record.
func (f *facts) unknownParts() (found []status.Condition) {
	for part, err := range f.unread {
		code := status.InventoryIncomplete
		if part == partACLs || part == partUsers || part == partQuotas {
			code = status.AccessNotChecked
		}
		found = append(found, code.Of(status.ScopeResource, part, err.Error()))
	}
	if evidence := cmp.Or(f.target.otherAccess, f.source.otherAccess); evidence != "" {
		found = append(found, status.AccessNotChecked.Of(status.ScopeResource, partACLs, evidence))
	}
	return found
}

// combine joins adjacent conditions that have the same code and subject, such as one prefixed ACL of several topics.
func combine(sorted []status.Condition) (combined []status.Condition) {
	for _, item := range sorted {
		n := len(combined)
		if n == 0 || combined[n-1].Code != item.Code || combined[n-1].Subjects[0] != item.Subjects[0] {
			combined = append(combined, item.For(slices.Clip(item.Topics)...))
		} else if last := &combined[n-1]; len(last.Topics) > 0 && len(item.Topics) > 0 {
			last.Topics = append(last.Topics, item.Topics...)
		} else {
			last.Topics = nil
		}
	}
	return combined
}

// topicsByPrincipal returns the mirrored topics that each principal may use. It omits a principal without an ACL on one
// of them, which may be a super user. A topic without an ACL may be open to all.
func (f *facts) topicsByPrincipal(source admin.BindingIndex) map[string][]string {
	allowed := map[string][]string{}
	for _, t := range f.topics {
		ofTopic := source.On(kmsg.ACLResourceTypeTopic, t.Source)
		if len(ofTopic) == 0 {
			ofTopic = allowAll(kmsg.ACLResourceTypeTopic)
		}
		for _, b := range ofTopic {
			if !b.Deny {
				allowed[b.Principal] = append(allowed[b.Principal], t.Source)
			}
		}
	}

	open := allowed[admin.AnyPrincipal]
	delete(allowed, admin.AnyPrincipal)
	for principal, topics := range allowed {
		allowed[principal] = slices.Compact(slices.Concat(topics, open))
	}
	return allowed
}

// uncoveredGroups returns a condition for each group that group sync does not cover.
func uncoveredGroups(all map[string]group, selected selection.Groups) (found []status.Condition) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		reader := all[name]
		topics := namesOf(reader.topics, sourceName)
		code := status.GroupNotSelected
		if reader.share {
			code = status.ShareGroupNotSynced
		} else if reader.idle {
			code = status.IdleGroupNotSelected
		}
		switch {
		case len(topics) == 0:
		case reader.connect != nil:
			for _, item := range reader.connect.conditions(shortGroupName(name)) {
				found = append(found, item.For(topics...))
			}
		case selected.Excludes(name):
		case reader.share || !selected.Selects(name):
			shown := shortGroupName(name)
			message := fmt.Sprintf("group %s reads topic %s", shown, topics[0])
			if reader.idle {
				message = fmt.Sprintf("group %s has read topic %s", shown, topics[0])
			}
			if !reader.share && selected.TooLong(name) {
				message += fmt.Sprintf("; its name has more than %d bytes, so only the complete name selects it",
					selection.MaxGroupBytes)
			}
			found = append(found, code.Of(status.ScopeGroup, shown, message).For(topics...))
		}
	}
	return found
}

// shortGroupName shortens a name that exceeds selection.MaxGroupBytes. A checksum distinguishes names that start alike.
func shortGroupName(name string) string {
	if len(name) <= selection.MaxGroupBytes {
		return name
	}
	return fmt.Sprintf("%.60s...%08x", name, crc32.ChecksumIEEE([]byte(name)))
}

func (f *facts) uncoveredConfigs(policy topicconfig.Policy) (found []status.Condition) {
	sources := map[string][]topicconfig.Source{}
	set := map[string]map[string]string{} // by source topic
	for _, t := range f.topics {
		settings := f.source.configs[t.Source]
		source := topicconfig.Source{Partitions: t.Partitions, Configs: settings.Effective, Set: settings.Overrides}
		source = policy.For(t.Source).WithoutStandbySettings(source, f.failover.Originals[t.Source], f.target.configs[t.Target].Effective)
		sources[t.Target] = append(sources[t.Target], source)
		set[t.Source] = source.Set
	}
	for _, t := range f.topics {
		copied := f.target.topics[t.Target]
		target := topicconfig.Target{
			Partitions: int32(len(copied.Partitions)),
			Configs:    f.target.configs[t.Target].Effective,
		}
		if target.Configs == nil { // the source topic has only defaults, or the part is incomplete
			continue
		}
		target.Configs = topicconfig.With(target.Configs, f.failover.Configs[t.Target])
		if f.failover.Synced[t.Target] { // config sync reports the changes that it holds
			rules := policy.For(t.Source)
			_, held := rules.Hold(target.Configs, rules.Changes(sources[t.Target], target))
			maps.Copy(target.Configs, held)
		}

		// The copy would reject every record with that value. The status reports its missing replicas instead.
		wanted := set[t.Source]
		if inSync, _ := strconv.Atoi(wanted[topicconfig.MinInsyncReplicas]); target.Partitions > 0 && inSync > copied.ReplicationFactor() {
			wanted = maps.Clone(wanted)
			delete(wanted, topicconfig.MinInsyncReplicas)
		}
		if differences := policy.For(t.Source).Differences(wanted, sources[t.Target], target); len(differences) > 0 {
			found = append(found, status.ConfigDiffers.Of(status.ScopeTopic, t.Source,
				"topic "+t.Source+" has "+strings.Join(differences, ", ")))
		}
	}
	return found
}

func (f *facts) uncoveredACLs(source admin.BindingIndex, clients *clientACLs) (found []status.Condition) {
	if !f.aclsKnown() {
		return nil
	}
	target := admin.NewBindingIndex(slices.Concat(f.target.effectiveACLs(), f.failover.ACLs))
	check := func(b, needed admin.Binding, topics ...string) {
		cause := ""
		if b.ForSubnet() && f.target.ignoresSubnets {
			cause = "the target ignores " + b.String() + ", because a subnet as host needs metadata.version 4.4-IV1"
		}
		switch {
		case f.target.noAuthorizer:
			found = append(found, status.AccessNotRestricted.Of(status.ScopeResource, partACLs,
				"the source has ACLs, and the target has no authorizer"))
		case target.Covers(needed), clients.local[b.Principal] && !b.Deny:
		case b.Deny:
			found = append(found, status.AccessNotRestricted.Of(status.ScopeResource, b.String(), cause).For(topics...))
		case b.Resource != kmsg.ACLResourceTypeTopic && clients.isOfOtherTopics(b):
			found = append(found, status.ClientACLNotCopied.Of(status.ScopeResource, b.String(), cause).For(topics...))
		default:
			found = append(found, status.ACLNotOnTarget.Of(status.ScopeResource, b.String(), cause).For(topics...))
		}
	}
	for _, t := range f.topics {
		ofTopic := source.On(kmsg.ACLResourceTypeTopic, t.Source)
		if len(ofTopic) == 0 && f.restrictsOpenTopic(target, t.Target) {
			found = append(found, f.openTopicItem(target, t))
		}
		for _, b := range ofTopic {
			needed := b
			needed.Name = t.Target
			needed.Prefixed = false
			if b.Principal != f.principal {
				check(b, needed, t.Source)
			}
		}
	}
	for _, b := range f.source.acls {
		if lacking := slices.DeleteFunc(clients.neededFor(b), target.Covers); len(lacking) > 0 {
			check(b, lacking[0], f.topicsOf[b.Principal]...)
		}
	}
	return found
}

// restrictsOpenTopic reports whether the target may reject the clients of a topic that has no ACL on the source. Two
// authorizers without an ACL for the topic are assumed to have the same settings.
func (f *facts) restrictsOpenTopic(target admin.BindingIndex, topic string) bool {
	if f.target.noAuthorizer || !f.source.noAuthorizer && len(target.On(kmsg.ACLResourceTypeTopic, topic)) == 0 {
		return false
	}
	allowsAll := func(op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) bool {
		return target.Covers(admin.Binding{
			Resource:  kind,
			Name:      name,
			Principal: admin.AnyPrincipal,
			Host:      admin.AnyHost,
			Operation: op,
		})
	}
	readable := allowsAll(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, topic)
	writable := allowsAll(kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, topic)
	return !readable || !writable || f.source.noAuthorizer && !allowsAll(kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, "*")
}

// openTopicItem returns the item for a topic that has no ACL on the source, and that the target restricts. Its clients are
// unknown, so a lockout is certain only if ACLs govern the copy, and no application may read it or none may write it.
func (f *facts) openTopicItem(target admin.BindingIndex, t metasync.Topic) status.Condition {
	acls := target.On(kmsg.ACLResourceTypeTopic, t.Target)
	for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationWrite, kmsg.ACLOperationRead} {
		granted := slices.ContainsFunc(acls, func(b admin.Binding) bool {
			return !b.Deny && b.Principal != f.targetPrincipal && (b.Operation == op || b.Operation == kmsg.ACLOperationAll)
		})
		if !granted && len(acls) > 0 && f.target.otherAccess == "" {
			return status.ACLNotOnTarget.Of(status.ScopeTopic, t.Source,
				fmt.Sprintf("topic %s has no ACL on the source, and the ACLs of its copy allow no application to %s", t.Source, op))
		}
	}
	return status.AccessNotChecked.Of(status.ScopeResource, partACLs,
		"topic "+t.Source+" has no ACL on the source, so it is unknown which applications need access on the target").For(t.Source)
}

// deniedOnTarget returns the DENY ACLs of the target that override access which the source allows.
func (f *facts) deniedOnTarget(isClient func(string) bool) (found []status.Condition) {
	if !f.aclsKnown() {
		return nil
	}
	sourceACLs := f.source.effectiveACLs()
	source := admin.NewBindingIndex(sourceACLs)
	check := func(deny, renamed admin.Binding, allowed []admin.Binding, matters func(principal string) bool) {
		if slices.ContainsFunc(allowed, func(allow admin.Binding) bool {
			lost, overlaps := overridden(allow, renamed)
			return overlaps && lost.Principal != f.principal && matters(lost.Principal) && !source.Covers(lost)
		}) {
			topics := f.topicsOf[deny.Principal]
			if deny.Resource == kmsg.ACLResourceTypeTopic {
				topics = []string{renamed.Name}
			}
			found = append(found, status.AccessDeniedOnTarget.Of(status.ScopeResource, deny.String(), "").For(topics...))
		}
	}
	denies := slices.DeleteFunc(missing(f.target.effectiveACLs(), f.failover.Deleted), func(b admin.Binding) bool {
		ownGroup := b.Resource == kmsg.ACLResourceTypeGroup && selection.OwnGroup(b.Name)
		return !b.Deny || b.Operation == kmsg.ACLOperationClusterAction || ownGroup
	})
	target := admin.NewBindingIndex(denies)
	checkUsed := func(kind kmsg.ACLResourceType, name, targetName string) {
		for _, deny := range target.On(kind, targetName) {
			renamed := deny
			renamed.Name = name
			renamed.Prefixed = false
			allowed := source.On(kind, name)
			if len(allowed) == 0 { // it is in use without an ACL, so it is open
				allowed = allowAll(kind)
			}
			check(deny, renamed, allowed, func(string) bool { return true })
		}
	}
	for _, t := range f.topics {
		checkUsed(kmsg.ACLResourceTypeTopic, t.Source, t.Target)
	}
	for name := range f.groups {
		checkUsed(kmsg.ACLResourceTypeGroup, name, name)
	}
	for _, deny := range denies {
		switch {
		case deny.Resource == kmsg.ACLResourceTypeTopic, source.Covers(deny):
		case f.source.noAuthorizer && deny.Resource != kmsg.ACLResourceTypeGroup:
			// It is unknown which of these resources are in use.
			check(deny, deny, allowAll(deny.Resource), isClient)
		default:
			check(deny, deny, sourceACLs, isClient)
		}
	}
	return found
}

// revokedAccess returns the ACLs of the target that give access which was revoked on the source.
func (f *facts) revokedAccess(source admin.BindingIndex) (found []status.Condition) {
	if !f.aclsKnown() || f.source.noAuthorizer || len(f.failover.OwnerGrants) == 0 {
		return nil
	}
	after := admin.NewBindingIndex(append(missing(f.target.effectiveACLs(), f.failover.Deleted), f.failover.Created...))
	for i := range f.failover.OwnerGrants {
		grant := &f.failover.OwnerGrants[i]
		denial := grant.Access
		denial.Name = grant.Topic.Target
		denial.Deny = true
		if !source.Covers(grant.Access) && !after.Covers(denial) {
			item := status.RevokedAccessRemains.Of(status.ScopeResource, grant.ACL.String(), "")
			found = append(found, item.For(grant.Topic.Source))
		}
	}
	return found
}

func allowAll(kind kmsg.ACLResourceType) []admin.Binding {
	return []admin.Binding{{Resource: kind, Name: "*", Principal: admin.AnyPrincipal, Host: admin.AnyHost, Operation: kmsg.ACLOperationAll}}
}

// overridden returns the part of a DENY ACL that takes away access which an ALLOW ACL grants, and false if there is none.
func overridden(allow, deny admin.Binding) (lost admin.Binding, overlaps bool) {
	lost = deny
	if _, isPattern := deny.Prefix(); isPattern && deny.Matches(allow.Name) {
		lost.Name = allow.Name
		lost.Prefixed = allow.Prefixed
	}
	if deny.Principal == admin.AnyPrincipal {
		lost.Principal = allow.Principal
	}
	if deny.IncludesHost(allow.Host) {
		lost.Host = allow.Host
	}
	if deny.Operation == kmsg.ACLOperationAll {
		lost.Operation = allow.Operation
	}
	needed := lost
	needed.Deny = false
	if lost.Operation == implied(allow.Operation) {
		needed.Operation = allow.Operation
	}
	return lost, allow.Resource == deny.Resource && allow.Matches(lost.Name) && allow.Includes(needed)
}

// implied returns the operation that Kafka also allows if it allows op, or op itself.
func implied(op kmsg.ACLOperation) kmsg.ACLOperation {
	switch op {
	case kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter:
		return kmsg.ACLOperationDescribe
	case kmsg.ACLOperationAlterConfigs:
		return kmsg.ACLOperationDescribeConfigs
	default:
		return op
	}
}

func (f *facts) uncoveredUsers(isClient func(string) bool) (found []status.Condition) {
	for _, c := range missing(f.source.credentials, f.target.credentials) {
		if f.unread[partUsers] == nil && isClient("User:"+c.User) {
			found = append(found, status.ScramUserMissing.Of(status.ScopeResource, c.User,
				"user "+c.User+" has a "+c.Mechanism+" credential on the source").For(f.topicsOf["User:"+c.User]...))
		}
	}
	for _, q := range missing(f.source.quotas, f.target.quotas) {
		if f.unread[partQuotas] == nil && q.ClientID != f.clientID && isClient("User:"+q.User) {
			found = append(found, status.QuotaMissing.Of(status.ScopeResource, q.Entity(), q.Entity()+" has a "+q.Key+" on the source"))
		}
	}
	return found
}

// missing returns the items of the source that the target lacks.
func missing[T comparable](source, target []T) []T {
	present := make(map[T]bool, len(target))
	for _, item := range target {
		present[item] = true
	}
	return slices.DeleteFunc(slices.Clone(source), func(item T) bool { return present[item] })
}
