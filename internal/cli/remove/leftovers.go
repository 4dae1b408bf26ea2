package remove

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/route"
)

// finder returns the leftovers of one kind at a reachable site. It changes nothing.
type finder func(ctx context.Context, s *site) ([]*Leftover, error)

// finders lists the kinds of leftovers, in the order of their removal. To add a kind, add its finder here.
func (d *deployment) finders() []finder {
	return []finder{
		d.findMembership, // first, because the coordinator rejects the deletion if a process has started meanwhile
		d.findGroups,     // it sets site.others, which the following finders use
		findDirectionTags,
		findConfigs,
		d.findTopics,
		d.findSchemas,
		d.findDeadLetters,
	}
}

// plan finds all leftovers. The state comes last.
func (d *deployment) plan(ctx context.Context) *Report {
	report := &Report{Clusters: []string{}, Leftovers: []*Leftover{}}
	if d.file.Coordination.OnKafka() {
		report.Name = d.file.Coordination.Name
	}
	for _, s := range d.sites {
		var found []*Leftover
		for _, find := range d.finders() {
			if s.err == nil {
				var more []*Leftover
				more, s.err = find(ctx, s)
				found = append(found, more...)
			}
		}

		if s.err != nil {
			// An old source is often switched off by now, and then holds nothing that matters.
			expected := s.metadata == nil && !s.isTarget && !s.hasRoutes
			report.Skipped = append(report.Skipped, Skipped{Cluster: s.name, Error: s.err.Error(), Expected: expected})
			continue
		}
		for _, leftover := range found {
			leftover.Place = s.name
		}
		report.Clusters = append(report.Clusters, s.name)
		report.Leftovers = append(report.Leftovers, found...)
	}

	for _, stored := range d.stores {
		if stored.site == nil || stored.site.err == nil {
			report.Leftovers = append(report.Leftovers, stateOf(stored))
		}
	}
	return report
}

// stateOf describes a store.
func stateOf(stored *store) *Leftover {
	if stored.site == nil {
		return kept("state", stored.name+", which you can delete when every cluster is done")
	}

	name := stored.topic
	state := &Leftover{Place: stored.site.name, Kind: "state", Action: Keep, Objects: []string{name}}
	if stored.foreign != nil {
		state.Text = fmt.Sprintf("the topic %s of another deployment with this name: %v", name, stored.foreign)
		return state
	}

	state.needs = []string{stored.site.name}
	for _, dir := range stored.directions {
		if dir.target == nil {
			continue
		}
		if dir.target.err != nil && !dir.retired() {
			state.Text = fmt.Sprintf("the topic %s, which a later run needs for cluster %s", name, dir.target.name)
			return state
		}
		state.needs = append(state.needs, dir.target.name)
	}
	state.Action = Delete
	state.Text = "the topic " + name + ", with the checkpoints and the history of all cutovers"
	state.remove = func(ctx context.Context) error { return stored.site.Admin.DeleteTopic(ctx, name) }
	return state
}

// retired reports whether a reverse direction writes to a cluster that an operator has given up.
func (dir *direction) retired() bool {
	for _, record := range dir.states {
		if record.Phase != topicstate.Retired && record.Phase != topicstate.Deleted {
			return false
		}
	}
	return dir.id.Direction == route.Reverse && len(dir.states) > 0
}

// findMembership finds the group in which the processes elect their leader.
func (d *deployment) findMembership(ctx context.Context, s *site) ([]*Leftover, error) {
	hasState := slices.ContainsFunc(d.stores, func(stored *store) bool { return stored.site == s && stored.foreign == nil })
	if !hasState {
		return nil, nil
	}
	name := d.file.Coordination.StateName()
	listed, err := s.Groups.Groups(ctx, name)
	if err != nil || !slices.Contains(listed, name) {
		return nil, err
	}
	return []*Leftover{{
		Kind:    "membership",
		Action:  Delete,
		Text:    "the group " + name,
		Objects: []string{name},
		guards:  true,
		remove:  func(ctx context.Context) error { return s.Groups.DeleteGroup(ctx, name) },
	}}, nil
}

// findDirectionTags finds the ACLs for User:__causeway, and counts the copied ACLs. All deployments between two clusters
// use one tag, so the last of them removes it, whichever has created it.
func findDirectionTags(ctx context.Context, s *site) (found []*Leftover, err error) {
	created := map[admin.Binding]bool{}
	tags := map[admin.Binding]string{} // the ID of the source cluster
	for _, dir := range s.directions {
		maps.Copy(created, dir.createdACLs)
		if len(dir.createdACLs) > 0 || dir.config != nil && dir.config.Sync.ACLs.Enabled {
			tags[metasync.DirectionTag(dir.Record.SourceID)] = dir.Record.SourceID
		}
	}
	if len(tags) == 0 {
		return nil, nil
	}
	present, err := s.Admin.Bindings(ctx)
	if errors.Is(err, admin.ErrNoAuthorizer) {
		return nil, nil
	}

	var copied []string
	for _, acl := range present.All {
		switch sourceID, isTag := tags[acl]; {
		case isTag && s.others.sources[sourceID]:
			found = append(found, kept("direction_tag", "the ACL for "+acl.Principal+
				", because another deployment mirrors between the same clusters", acl.String()))
		case isTag:
			found = append(found, &Leftover{
				Kind:    "direction_tag",
				Action:  Delete,
				Text:    "the ACL for " + acl.Principal + ", which applies to no client",
				Objects: []string{acl.String()},
				remove:  func(ctx context.Context) error { return s.Admin.DeleteBindings(ctx, []admin.Binding{acl})[acl] },
			})
		case created[acl]:
			copied = append(copied, acl.String())
		}
	}
	if len(copied) > 0 {
		slices.Sort(copied)
		found = append(found, kept("copied_acls", human.Plural(len(copied), "ACL")+" that ACL sync has copied", copied...))
	}
	return found, err
}

// findTopics says what the mirrored topics lose with the state.
func (d *deployment) findTopics(_ context.Context, s *site) (found []*Leftover, _ error) {
	var active, standbys, shared []string
	movable := false
	for _, name := range s.existingCopies() {
		switch topic := s.copies[name]; {
		case s.others.topics[name]:
			shared = append(shared, name)
		case topic.active() && !d.movedOn(topic, name):
			active = append(active, name)
			movable = movable || topic.by.states[topic.source].Phase != topicstate.Retired
		default:
			standbys = append(standbys, name)
		}
	}

	add := func(kind string, topics []string, format string) {
		if len(topics) > 0 {
			found = append(found, kept(kind, fmt.Sprintf(format, counted(topics, "topic")), topics...))
		}
	}
	if movable {
		add("active_topics", active, "%s that applications use here, with their offsets; no cutover can move them afterwards")
	} else {
		add("active_topics", active, "%s that applications use here, with their offsets")
	}
	add("copies", standbys, "the copies of %s; they are no longer updated, and no cutover can move clients to them")
	add("shared_topics", shared, "%s that another deployment also writes, with unchanged configs")
	return found, nil
}

// movedOn reports whether the opposite direction has promoted a topic since. A promote that does not reverse the route
// changes only its own record.
func (d *deployment) movedOn(topic *mirrored, name string) bool {
	own := topic.by.states[topic.source]
	for _, stored := range d.stores {
		for _, dir := range stored.directions {
			other := dir.states[name]
			if dir.id == topic.by.id.Opposite() && other.Active == topicstate.Target && other.Generation > own.Generation {
				return true
			}
		}
	}
	return false
}

// existingCopies returns the sorted names of the topics that the deployment has written, unless they were recreated since.
func (s *site) existingCopies() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(s.copies)), func(name string) bool {
		id, exists := s.topicID(name)
		return !exists || id.Differs(s.copies[name].id)
	})
}

// findSchemas describes what schema sync has left in the registry of a cluster.
func (*deployment) findSchemas(_ context.Context, s *site) ([]*Leftover, error) {
	syncs := func(dir *direction) bool { return dir.config != nil && dir.config.SyncsSchemas() }
	if !slices.ContainsFunc(s.directions, syncs) {
		return nil, nil
	}
	return []*Leftover{kept("schemas", "the schemas in the registry of "+s.name+", and its subject causeway-reserved-ids, "+
		"which must stay: it keeps that registry from assigning the IDs of the other one")}, nil
}

// findDeadLetters mentions the dead-letter topics, which can hold the only copy of a record.
func (*deployment) findDeadLetters(_ context.Context, s *site) ([]*Leftover, error) {
	for _, dir := range s.directions {
		if dir.config != nil && slices.Contains(slices.Collect(maps.Values(dir.config.On)), "dead-letter") {
			return []*Leftover{kept("dead_letters", "the dead-letter topics, and the groups causeway.dead-letters.* "+
				"with the progress of their replays")}, nil
		}
	}
	return nil, nil
}

func kept(kind, text string, objects ...string) *Leftover {
	return &Leftover{Kind: kind, Action: Keep, Text: text, Objects: objects}
}

// counted returns the number of some names with the first name, such as "3 topics (orders and 2 more)".
func counted(names []string, noun string) string {
	if len(names) == 1 {
		return fmt.Sprintf("1 %s (%s)", noun, names[0])
	}
	return fmt.Sprintf("%s (%s)", human.Plural(len(names), noun), human.AndMore(names[0], len(names)-1))
}
