package inventory

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
)

// This file finds the clusters on which more than Kafka's ACLs decides who has access, such as IAM policies or role
// bindings. No Kafka request lists those rules. Two such clusters can both have no ACL, while the standby denies every
// application. The only evidence is how a cluster treats the mirror itself.

// readACLsOf lists the ACLs of a cluster, and sets side.otherAccess. It returns the error of DescribeAcls.
func (r *reader) readACLsOf(ctx context.Context, from *clients.Set, into *side) error {
	listed, err := from.Admin.Bindings(ctx)
	into.acls = listed.All
	into.noAuthorizer = errors.Is(err, admin.ErrNoAuthorizer)
	if err != nil && !into.noAuthorizer {
		return err
	}

	into.ignoresSubnets, err = from.Admin.IgnoresSubnets(ctx, r.source.acls, into.acls)
	if err != nil {
		return err
	}

	// An ACL on the cluster resource may be the mirror's, because brokers can map its name to any principal.
	allowsOnCluster := func(b admin.Binding) bool { return b.Resource == kmsg.ACLResourceTypeCluster && !b.Deny }
	operations := wire.UnknownOperations
	if !into.noAuthorizer && !slices.ContainsFunc(into.acls, allowsOnCluster) {
		operations, err = from.Control.ClusterOperations(ctx)
		if !errclass.DeniedOrUnsupported(err) {
			r.recordError(partACLs, err)
		}
	}
	into.otherAccess = into.findOtherAccess(from.Config, operations, from == r.Source)
	return nil
}

// effectiveACLs returns the ACLs that the cluster is known to apply.
func (s *side) effectiveACLs() []admin.Binding { return admin.Effective(s.acls, s.ignoresSubnets) }

// findOtherAccess returns the evidence that the ACLs do not show all access to a cluster, or "". operations are those of
// the mirror on the cluster resource. They are unknown if an ACL could explain them.
func (s *side) findOtherAccess(cfg cluster.Config, operations wire.Operations, isSource bool) string {
	// Kafka's authorizer allows a request without an ACL only to a super user, or with allow.everyone.if.no.acl.found. Both
	// apply to all operations on the resource, and the mirror was allowed to list the ACLs.
	partlyAllowed := operations.Denies(kmsg.ACLOperationAlter) || operations.Denies(kmsg.ACLOperationClusterAction)
	// Applications use the source, so something allows that. A target without ACLs may simply lack them. A cluster that
	// serves an anonymous mirror without an ACL is assumed to be open to all.
	unexplained := isSource && !s.noAuthorizer && len(s.acls) == 0 && cfg.Identity().Principal != cluster.Anonymous

	switch {
	case cfg.SASL.UsesCloudIdentity():
		return "the mirror logs in to " + cfg.Label() + " with a cloud identity, whose permissions are not in Kafka's ACLs"
	case partlyAllowed:
		return cfg.Label() + " allows and denies requests by rules that are not in Kafka's ACLs"
	case unexplained:
		return cfg.Label() + " has an authorizer, but lists no ACL that explains the access of its clients"
	}
	return ""
}
