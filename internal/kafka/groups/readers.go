package groups

import (
	"context"
	"maps"
	"slices"
)

// Readers returns the members of each listed group that may read one of the topics. Use it before an action that harms a
// reader, because it never takes missing evidence for the absence of readers.
//
// The topics of a group are unknown while it rebalances, if its protocol cannot be described, or if an ACL hides one of its
// topics. Such a group may read the topics in which it has offsets, or any topic if it has none. It gets one member with
// those topics.
//
// The error includes that of the listing, but not a missing ACL for one group. After an error, the result can be incomplete.
func (c *Client) Readers(ctx context.Context, listing Listing, topics []string) (map[string][]Member, error) {
	candidates := listing.readers()
	described, err := c.Describe(ctx, candidates)
	readers := map[string][]Member{}
	var unknown []string
	for _, name := range candidates {
		group, found := described[name]
		// A coordinator responds for a group of a later protocol as it does for a group that does not exist.
		hidden := !found || group.State == "" && listing.Groups[name].Active()
		if hidden || !group.showsTopics() {
			unknown = append(unknown, name)
		} else {
			readers[name] = group.Members
		}
	}

	for name, fetched := range c.Fetch(ctx, unknown) {
		member := Member{Topics: topics}
		if len(fetched.Offsets) > 0 {
			member.Topics = topicsOf(fetched.Offsets)
		}
		readers[name] = []Member{member}
	}

	reads := func(member Member) bool {
		return slices.ContainsFunc(member.Topics, func(topic string) bool { return slices.Contains(topics, topic) })
	}
	maps.DeleteFunc(readers, func(_ string, members []Member) bool { return !slices.ContainsFunc(members, reads) })
	if retriable(err) {
		return readers, firstRetriable(listing.Err, err)
	}
	return readers, listing.Err
}

// readers returns the groups that may have members which read topics.
func (l Listing) readers() (names []string) {
	// Kafka Connect, Schema Registry and Causeway use these protocol types only to elect a leader and to assign work.
	elections := []string{"connect", "sr", ElectionProtocol}
	for name, listed := range l.Groups {
		neverJoined := listed.ProtocolType == "" && listed.State == ""
		mayHaveMembers := listed.Active() || listed.State == ""
		if mayHaveMembers && !neverJoined && !slices.Contains(elections, listed.ProtocolType) {
			names = append(names, name)
		}
	}
	return names
}

// showsTopics reports whether the description has the topics that the members read.
func (d Described) showsTopics() bool {
	hasTopics := func(member Member) bool { return len(member.Topics) > 0 }
	idle := d.ProtocolType == "consumer" && d.State == "Stable" // for example, its pattern matches no topic
	return len(d.Members) == 0 || idle || slices.ContainsFunc(d.Members, hasTopics)
}

func topicsOf(offsets Offsets) (topics []string) {
	for p := range offsets {
		topics = append(topics, p.Topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
