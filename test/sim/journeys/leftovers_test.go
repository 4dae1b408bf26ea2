package journeys

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the steps that show what a mirror has left on a cluster.

// showLeftovers lists the topics, groups and ACLs that have Causeway's name.
func (c *company) showLeftovers(s *site) string {
	s.Reconnect()
	var found []string
	topics, err := s.Admin.ListTopicsWithInternal(c.t.Context())
	require.NoError(c.t, err)
	for _, name := range topics.Names() {
		found = append(found, "topic "+name)
	}

	groups, err := s.Admin.ListGroups(c.t.Context())
	require.NoError(c.t, err)
	for _, name := range groups.Groups() {
		found = append(found, "group "+name)
	}

	filter := kadm.NewACLs().AnyResource().Allow().AllowHosts().Deny().DenyHosts().Operations()
	acls, err := s.Admin.DescribeACLs(c.t.Context(), filter.ResourcePatternType(kadm.ACLPatternAny))
	require.NoError(c.t, err)
	for _, result := range acls {
		for _, acl := range result.Described {
			found = append(found, fmt.Sprintf("ACL for %s on %s", acl.Principal, acl.Name))
		}
	}

	found = slices.DeleteFunc(found, func(thing string) bool { return !strings.Contains(thing, "causeway") })
	slices.Sort(found)
	return cmp.Or(strings.Join(found, "\n"), "nothing of Causeway")
}

// showOverrides lists the configs that are set on a topic itself, as far as their names contain a text.
func (c *company) showOverrides(s *site, topic, part string) string {
	results, err := s.Admin.DescribeTopicConfigs(c.t.Context(), topic)
	require.NoError(c.t, err)
	var found []string
	for _, config := range results[0].Configs {
		if config.Source == kmsg.ConfigSourceDynamicTopicConfig && strings.Contains(config.Key, part) {
			found = append(found, config.Key+"="+config.MaybeValue())
		}
	}
	slices.Sort(found)
	return cmp.Or(strings.Join(found, "\n"), "none")
}
