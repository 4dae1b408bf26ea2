package journeys

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the steps for ACLs. The clusters store ACLs, but do not enforce them.

// createACL creates an ACL such as "allow alice read topic orders". A name that ends with "*" is a prefix.
func (c *company) createACL(s *site, words []string) {
	acl := kmsg.CreateACLsRequestCreation{
		Principal: "User:" + words[1], Host: "*", ResourceName: words[4], ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
	}
	require.NoError(c.t, acl.PermissionType.UnmarshalText([]byte(words[0])))
	require.NoError(c.t, acl.Operation.UnmarshalText([]byte(words[2])))
	require.NoError(c.t, acl.ResourceType.UnmarshalText([]byte(words[3])))
	if prefix, found := strings.CutSuffix(words[4], "*"); found && prefix != "" {
		acl.ResourceName = prefix
		acl.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed
	}

	request := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{acl}}
	response, err := request.RequestWith(c.t.Context(), s.Client)
	require.NoError(c.t, err)
	require.NoError(c.t, kerr.ErrorForCode(response.Results[0].ErrorCode))
}

// deleteACL deletes an ACL, which must exist.
func (c *company) deleteACL(s *site, text string) {
	all := c.listACLs(s)
	i := slices.IndexFunc(all, func(acl kadm.DescribedACL) bool { return formatACL(acl) == text })
	require.GreaterOrEqual(c.t, i, 0, "%s has no such ACL", s.name)

	acl := all[i]
	request := kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: acl.Type, ResourceName: &acl.Name, ResourcePatternType: acl.Pattern,
		Principal: &acl.Principal, Operation: acl.Operation, PermissionType: acl.Permission,
	}}}
	response, err := request.RequestWith(c.t.Context(), s.Client)
	require.NoError(c.t, err)
	require.Len(c.t, response.Results[0].MatchingACLs, 1)
}

func (c *company) listACLs(s *site) []kadm.DescribedACL {
	filter := kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations()
	results, err := s.Admin.DescribeACLs(c.t.Context(), filter.ResourcePatternType(kadm.ACLPatternAny))
	require.NoError(c.t, err)
	var all []kadm.DescribedACL
	for _, result := range results {
		require.NoError(c.t, result.Err)
		all = append(all, result.Described...)
	}
	return all
}

// formatACL is the inverse of createACL.
func formatACL(acl kadm.DescribedACL) string {
	if acl.Pattern == kadm.ACLPatternPrefixed {
		acl.Name += "*"
	}
	principal := strings.TrimPrefix(acl.Principal, "User:")
	return strings.ToLower(fmt.Sprintf("%s %s %s %s %s", acl.Permission, principal, acl.Operation, acl.Type, acl.Name))
}

// showACLs returns the ACLs of a cluster, except for the teamACLs.
func (c *company) showACLs(s *site) string {
	var lines []string
	for _, acl := range c.listACLs(s) {
		ofTeam := func(one team) bool { return acl.Principal == "User:"+one.name }
		if acl.Principal != "User:contractor" && !slices.ContainsFunc(teams, ofTeam) {
			lines = append(lines, formatACL(acl))
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%d ACLs\n%s", len(lines), strings.Join(lines, "\n"))
}
