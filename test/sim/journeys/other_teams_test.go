package journeys

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/registrytest"
	"github.com/causeway-mirror/causeway/test/kit/simulation"
)

// team is another user of a site. Its name is also that of its group and of its principal.
type team struct {
	name, topic string
	onA, onB    bool
}

var teams = []team{
	{name: "analytics", topic: "clickstream", onA: true},
	{name: "archive", topic: "payments-archive", onA: true}, // a careless pattern for payments.* matches it
	{name: "warehouse", topic: "inventory", onB: true},
	{name: "logging", topic: "logs", onA: true, onB: true}, // two unrelated topics with one name
	{name: "schema-registry", topic: "_schemas", onA: true, onB: true},
}

// teamACLs are the ACLs of each team, in the format of the step create-acl.
var teamACLs = []string{
	"allow TEAM read topic TOPIC",
	"allow TEAM write topic TOPIC*",
	"allow TEAM read group TEAM",
	"allow TEAM read group TEAM-*",
	"allow TEAM describe transactional_id *",
	"allow TEAM write transactional_id TEAM*",
	"deny contractor all topic TOPIC",
	"deny contractor all group TEAM",
}

func (c *company) addOtherTeams() {
	c.b.registry.SetCompatibility("", "FULL_TRANSITIVE") // so that a copy of the other registry's level shows
	for _, one := range teams {
		if one.onA {
			c.addTeam(c.a, one)
		}
		if one.onB {
			c.addTeam(c.b, one)
		}
	}
}

func (c *company) addTeam(s *site, one team) {
	_, err := s.Admin.CreateTopic(c.t.Context(), 1, defaultReplicas, map[string]*string{"retention.ms": new("-1")}, one.topic)
	require.NoError(c.t, err)
	s.Produce(one.topic, s.name+"-1", s.name+"-2", s.name+"-3")
	s.Commit(one.name, one.topic, 0, 2)

	for _, acl := range teamACLs {
		c.createACL(s, strings.Fields(strings.NewReplacer("TEAM", one.name, "TOPIC", one.topic).Replace(acl)))
	}

	_, err = s.registry.Register(one.topic+"-value", registrytest.Avro("Event", "id"))
	require.NoError(c.t, err)
}

// allowCopies stops looking at kafka-b for the teams of some topics that only kafka-a has.
func (c *company) allowCopies(topics []string) {
	for _, topic := range topics {
		onlyOnA := func(one team) bool { return one.topic == topic && !one.onB }
		require.True(c.t, slices.ContainsFunc(teams, onlyOnA), "%s is not a topic that only kafka-a has", topic)
	}
	require.Empty(c.t, changedLines(c.otherTeams, c.describeOtherTeams()))
	c.allowedCopies = append(c.allowedCopies, topics...)
	c.otherTeams = c.describeOtherTeams()
}

// describeOtherTeams returns one line for each thing of another team. It looks for every team at both sites, so a copy
// counts as a change too.
func (c *company) describeOtherTeams() (lines []string) {
	for _, s := range []*site{c.a, c.b} {
		lines = append(lines, fmt.Sprintf("%s: registry %s, %s", s.name, s.registry.Mode(""), s.registry.Compatibility("")))
		for _, one := range teams {
			if s == c.b && slices.Contains(c.allowedCopies, one.topic) {
				continue
			}
			things := slices.Concat(c.describeTopic(s, one), c.describeGroup(s, one), c.describeACLs(s, one), describeSchemas(s, one))
			slices.Sort(things)
			for _, thing := range things {
				lines = append(lines, fmt.Sprintf("%s: the team %s has %s", s.name, one.name, thing))
			}
		}
	}
	return lines
}

func (c *company) describeTopic(s *site, one team) (things []string) {
	ctx := c.t.Context()
	s.Client.PurgeTopicsFromClient(one.topic) // the client caches metadata
	topics, err := s.Admin.ListTopics(ctx, one.topic)
	require.NoError(c.t, err)
	if !topics.Has(one.topic) {
		return nil
	}
	things = append(things, fmt.Sprintf("the topic %s with the ID %s", one.topic, topics[one.topic].ID))

	starts, err := s.Admin.ListStartOffsets(ctx, one.topic)
	require.NoError(c.t, errors.Join(err, starts.Error()))
	ends, err := s.Admin.ListEndOffsets(ctx, one.topic)
	require.NoError(c.t, errors.Join(err, ends.Error()))
	for i, end := range ends[one.topic] {
		things = append(things, fmt.Sprintf("the offsets %d to %d in %s-%d", starts[one.topic][i].Offset, end.Offset, one.topic, i))
	}

	configs, err := s.Admin.DescribeTopicConfigs(ctx, one.topic)
	require.NoError(c.t, err)
	for _, config := range configs[0].Configs {
		if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
			things = append(things, fmt.Sprintf("%s=%s on %s", config.Key, config.MaybeValue(), one.topic))
		}
	}
	return things
}

func (c *company) describeGroup(s *site, one team) (things []string) {
	offsets, err := s.Admin.FetchOffsets(c.t.Context(), one.name)
	if !errors.Is(err, kerr.GroupIDNotFound) {
		require.NoError(c.t, err)
	}
	offsets.Each(func(o kadm.OffsetResponse) {
		things = append(things, fmt.Sprintf("the committed offset %d %q in %s-%d", o.At, o.Metadata, o.Topic, o.Partition))
	})
	return things
}

// describeACLs includes the ACLs that allow or deny any principal something on the team's topic, group or transactional
// ID. They decide what each principal may do there, also with allow.everyone.if.no.acl.found.
func (c *company) describeACLs(s *site, one team) (things []string) {
	for _, acl := range c.listACLs(s) {
		name := one.name
		if acl.Type == kmsg.ACLResourceTypeTopic {
			name = one.topic
		}
		covers := acl.Name == name || acl.Name == "*" || acl.Pattern == kadm.ACLPatternPrefixed && strings.HasPrefix(name, acl.Name)
		if acl.Principal == "User:"+one.name || covers {
			things = append(things, "the ACL "+formatACL(acl))
		}
	}
	return things
}

func describeSchemas(s *site, one team) (things []string) {
	for _, version := range s.registry.Versions() {
		if subject := version.Subject; subject == one.topic+"-value" {
			things = append(things, fmt.Sprintf("the schema %+v, %s, %s", version, s.registry.Mode(subject), s.registry.Compatibility(subject)))
		}
	}
	return things
}

func TestHarnessNoticesChangesForOtherTeams(t *testing.T) {
	simulation.Test(t, func(t *testing.T) {
		c := newCompany(t, false)
		ctx := t.Context()
		retention := []kadm.AlterConfig{{Name: "retention.ms", Value: new("1000")}}
		changes := map[string]func(){
			"record":        func() { c.b.Produce("_schemas", "copy") },
			"copied topic":  func() { c.b.Admin.CreateTopic(ctx, 1, 1, nil, "clickstream") },
			"deleted topic": func() { c.a.Admin.DeleteTopic(ctx, "payments-archive") },
			"config":        func() { c.a.Admin.AlterTopicConfigs(ctx, retention, "logs") },
			"offset":        func() { c.b.Commit("warehouse", "inventory", 0, 3) },
			"ACL":           func() { c.createACL(c.b, strings.Fields("allow mirror read topic *")) },
			"group ACL":     func() { c.createACL(c.b, strings.Fields("deny app read group ware*")) },
			"copied ACL":    func() { c.createACL(c.b, strings.Fields("allow analytics read group other")) },
			"schema":        func() { c.b.registry.SoftDelete("inventory-value", 1) },
			"registry mode": func() { c.a.registry.SetMode("", "IMPORT") },
			"compatibility": func() { c.b.registry.SetCompatibility("", "NONE") },
		}
		for name, change := range changes {
			before := c.describeOtherTeams()
			require.Equal(t, before, c.describeOtherTeams())
			change()
			require.NotEmpty(t, changedLines(before, c.describeOtherTeams()), name)
		}
	})
}
