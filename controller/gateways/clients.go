package gateways

import (
	"cmp"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/inventory"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Move describes how a procedure moves clients. The outcomes for the clients follow from it.
type Move struct {
	// Drained is true if the new cluster gets every record and every committed offset before the clients move.
	Drained bool
	// Forced is true if the old cluster may be lost. It is not read, and the clients are disconnected without a hand-off.
	Forced bool
	// Back is true if the applications move from the direction's target to its source. Such a move has no hold, so it is
	// possible only while no gateway is registered.
	Back bool
}

// Cutover is what the checks of the clients need to know about a plan.
type Cutover struct {
	Move

	Target string // the name of the cluster
	Policy finding.Policy
	// Moves reports whether a topic moves with the plan.
	Moves func(topic string) bool
	// mayHaveOldCopy is Inspector.MayHaveOldCopy.
	mayHaveOldCopy func(topic string) bool
	// Effects holds the result of the last round of group sync, by group.
	Effects map[string]groupsync.Effect
	// GroupsUnknown is true if Effects may lack groups that are synced.
	GroupsUnknown bool
	// TooManyProducers holds the topics of which LimitSequences warns.
	TooManyProducers map[string]bool
	// Started is true for a running plan. Predicted holds the outcomes of its previous check.
	Started   bool
	Predicted []clientswitch.Move
}

// inRunningFailover reports whether the operator has started a failover. A gateway or a client must then not be able to
// stop it with a blocker that the operator has not seen, so their facts count as resolved.
func (c *Cutover) inRunningFailover() bool { return c.Started && c.Forced }

// Clients is everything that the outcomes for the clients of gateways depend on. It is never changed.
type Clients struct {
	// Groups is the result of GroupsInUse.
	Groups []string
	// Rebalancing names one of these groups that is not stable, or is empty.
	Rebalancing string

	cutover  Cutover
	observed *observe.Observation
	view     *View
	list     []clientswitch.Client
	unsynced []string        // the groups that group sync does not select, sorted
	deleted  map[string]bool // the topics in use that do not exist

	surveyEntries               map[clientswitch.Identity][]surveyEntry
	activeAccess, standbyAccess inventory.Access

	// The members according to the group coordinators. They are not read for a forced move.
	members    map[string][]groups.Member
	membersErr error
}

// surveyedClients returns the facts that need no further request.
func surveyedClients(view *View, observed *observe.Observation, cutover Cutover) *Clients {
	if cutover.Forced { // the steps do not read the source, so the dry run must not get a better result from it
		observed = observed.WithoutSource()
	}
	named := topicNamer(observed, cutover.Move)
	return &Clients{
		cutover:       cutover,
		observed:      observed,
		view:          view,
		list:          named(view.Clients()),
		surveyEntries: surveyEntries(view, named),
	}
}

// groupFacts is what the outcomes need to know about the groups. It is computed once, because clients choose the number of
// members.
type groupFacts struct {
	released map[[2]string]bool // by group and member ID
	// lacksCommit has the groups to which group sync gives the log start offset of a partition with records, because it knows
	// no position there.
	lacksCommit map[string]bool
	synced      map[string]bool // the groups that group sync has found
	hasRecords  map[string]bool // by topic
}

func (c *Clients) groupFacts() *groupFacts {
	facts := &groupFacts{
		released:    map[[2]string]bool{},
		lacksCommit: map[string]bool{},
		synced:      map[string]bool{},
		hasRecords:  map[string]bool{},
	}
	reported, _ := c.view.InHold()
	for _, member := range reported {
		if member.Released {
			facts.released[[2]string{member.Group, member.ID}] = true
		}
	}

	hasRecords := func(p route.Partition) bool { return c.observed.Source.Of(p).End > c.observed.Source.Of(p).Start }
	for _, p := range c.observed.Partitions {
		facts.hasRecords[p.Topic] = facts.hasRecords[p.Topic] || hasRecords(p)
	}
	for _, group := range cmp.Or(c.observed.Groups, &groupsync.Status{}).Groups {
		facts.synced[group.Group] = len(group.Partitions) > 0
		facts.lacksCommit[group.Group] = slices.ContainsFunc(group.Partitions, func(row groupsync.Partition) bool {
			return row.SourceOffset < 0 && hasRecords(route.Partition{Topic: row.Topic, Partition: row.Partition})
		})
	}

	// If the group lacked no commit before the hold, the partition was empty then. Its log start offset is therefore the
	// position of a member that has not committed since.
	for i := range c.cutover.Predicted {
		if move := &c.cutover.Predicted[i]; move.Outcome == rejoins && c.cutover.Started {
			for _, member := range move.Members {
				facts.synced[member.Group] = true
				delete(facts.lacksCommit, member.Group)
			}
		}
	}
	return facts
}

// GroupsInUse returns the groups of some clients, and the synced groups that read the selected topics, sorted.
func GroupsInUse(
	clients []clientswitch.Client, synced *groupsync.Status, selected func(topic string) bool,
) (names []string) {
	for i := range clients {
		names = append(names, clients[i].Commits...)
		for _, m := range clients[i].Members {
			names = append(names, m.Group)
		}
	}
	for _, g := range observe.GroupsIn(synced, selected) {
		names = append(names, g.Group)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func producerIDs(clients []clientswitch.Client) map[int64]bool {
	ids := map[int64]bool{}
	for i := range clients {
		for _, id := range clients[i].ProducerIDs {
			ids[id] = true
		}
	}
	return ids
}

// Unreleased returns the members that no gateway has reported as released. The description of a group decides who is a
// member.
func Unreleased(reported []clientswitch.Member, described map[string][]groups.Member) (all []clientswitch.Member) {
	released := map[[2]string]bool{}
	for _, m := range reported {
		_, known := described[m.Group]
		if m.Released {
			released[[2]string{m.Group, m.ID}] = true
		} else if !known {
			all = append(all, m)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(described)) {
		for _, m := range described[group] {
			all = append(all, clientswitch.Member{Group: group, ID: m.ID})
		}
	}
	return slices.DeleteFunc(all, func(m clientswitch.Member) bool { return released[[2]string{m.Group, m.ID}] })
}

// topicNamer returns a function that replaces the IDs of the observed topics in the lists of some clients.
func topicNamer(observed *observe.Observation, move Move) func([]clientswitch.Client) []clientswitch.Client {
	names := map[string]string{}
	for _, p := range observed.Partitions {
		target := observed.Topics[p.Topic].Target
		if move.Back {
			names[observed.Target.Topics[target].ID.String()] = target
		} else {
			names[cmp.Or(observed.Source.Topics[p.Topic].ID, observed.CheckpointOf(p).SourceTopicID).String()] = p.Topic
		}
	}
	named := func(topics []string) (all []string) {
		for _, topic := range topics {
			all = append(all, cmp.Or(names[topic], topic))
		}
		return slices.Compact(slices.Sorted(slices.Values(all)))
	}
	return func(clients []clientswitch.Client) []clientswitch.Client {
		for i := range clients {
			clients[i].Produces = named(clients[i].Produces)
			clients[i].Consumes = named(clients[i].Consumes)
		}
		return clients
	}
}

func topicsInUse(c *clientswitch.Client) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(c.Produces, c.Consumes))))
}

func clientName(c *clientswitch.Client) string {
	name := "client " + c.ClientID + " on " + c.Host
	if c.Connections == 0 {
		name += ", which has disconnected"
	}
	return name
}

// shownMemberID omits the end of a member ID, which is random. With the whole ID, a viewer with a gateway's token could
// report that the member has released its partitions, and the group would repeat records.
func shownMemberID(id string) string {
	const hidden, shortest = 12, 22 // the shortest ID is a UUID in Base64 (KIP-848)
	if len(id) < shortest {
		return id
	}
	return id[:len(id)-hidden] + "..."
}

// shownClient returns a client as the API may show it.
func shownClient(client clientswitch.Client) clientswitch.Client {
	shown := map[string]string{}
	client.Members = slices.Clone(client.Members)
	for i, member := range client.Members {
		shown[member.ID] = shownMemberID(member.ID)
		client.Members[i].ID = shown[member.ID]
	}
	client.Closed = slices.Clone(client.Closed)
	for i, name := range client.Closed {
		client.Closed[i] = cmp.Or(shown[name], name)
	}
	return client
}
