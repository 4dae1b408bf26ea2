package remove

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// The name of a group does not show its owner. Two deployments with default names write their lineage records to the same
// group, and all deployments share the sync records of a synced group. Ownership is therefore decided for each offset.

// otherWriters describes what other deployments write to a cluster, according to their lineage records.
type otherWriters struct {
	topics  map[string]bool
	sources map[string]bool // by cluster ID
	running bool            // the group of another state topic has members
}

// groupChange removes the deployment's part of one group.
type groupChange struct {
	name      string
	deleted   []route.Partition
	rewritten groups.Offsets // lineage records that keep the entries of other deployments
	whole     bool           // no visible offset remains
}

// findGroups finds the deployment's offsets in the groups __causeway.* and in its progress groups.
func (d *deployment) findGroups(ctx context.Context, s *site) ([]*Leftover, error) {
	tags := d.progressTags(ctx, s)
	stored, err := s.readGroups(ctx, slices.Collect(maps.Keys(tags)))
	if err != nil {
		return nil, err
	}

	// The lineage records come first, because they show which topics have other writers.
	changes := s.planLineage(stored)
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if lineage.HoldsRecords(name) {
			continue
		}
		change := groupChange{name: name}
		for partition, committed := range stored[name] {
			isSyncState := strings.HasPrefix(name, lineage.SyncPrefix) && d.ownsSyncState(s, partition.Topic, committed)
			if isSyncState || tags[name] != "" && committed.Metadata == tags[name] {
				change.deleted = append(change.deleted, partition)
			}
		}
		change.whole = len(change.deleted) == len(stored[name])
		if len(change.deleted) > 0 || change.whole && tags[name] != "" && s.isUnused(ctx, name) {
			changes = append(changes, change)
		}
	}
	if len(changes) == 0 {
		return nil, nil
	}

	seesAll, err := s.seesAllTopics(ctx)
	return s.describeGroups(changes, seesAll), err
}

// progressTags returns the metadata of the offsets that the routes from a cluster commit there, by progress group.
func (d *deployment) progressTags(ctx context.Context, source *site) map[string]string {
	tags := map[string]string{}
	for _, spec := range d.file.RouteSpecs() {
		cfg, err := d.routeConfig(spec)
		target := d.byName[spec.Target]
		if err != nil || cfg.ProgressGroup == "" || d.byName[spec.Source] != source || target.err != nil {
			continue
		}

		// If the source was unreachable in an earlier run, the state is gone, and so are the route's lineage records. With a
		// mistyped name of the deployment, only the state is missing.
		if !slices.ContainsFunc(target.directions, func(dir *direction) bool { return dir.id == spec.ID() }) {
			records, err := target.Groups.GroupMetadata(ctx, lineage.Group(cfg.RouteName().String()))
			if err != nil || len(records) > 0 {
				continue
			}
		}
		tags[cfg.ProgressGroup] = lag.Tag(cfg.RouteName(), target.metadata.ClusterID)
	}
	return tags
}

// isUnused reports whether a group exists, and no consumer has joined it. A promote leaves a progress group without offsets.
// After an error, the group stays until the brokers delete it.
func (s *site) isUnused(ctx context.Context, group string) bool {
	listing, err := s.Groups.List(ctx)
	listed, exists := listing.Groups[group]
	return err == nil && exists && listed.ProtocolType == "" && !listed.Active()
}

// readGroups returns the offsets of the named groups, and those of the groups __causeway.* if a route writes to the cluster.
func (s *site) readGroups(ctx context.Context, names []string) (map[string]groups.Offsets, error) {
	s.others = otherWriters{topics: map[string]bool{}, sources: map[string]bool{}}
	if len(s.directions) > 0 {
		own, err := s.Groups.Groups(ctx, lineage.GroupPrefix)
		if err != nil {
			return nil, err
		}
		names = append(names, own...)

		listing, err := s.Groups.List(ctx)
		if err = cmp.Or(err, listing.Err); err != nil {
			return nil, err
		}
		for name, group := range listing.Groups {
			s.others.running = s.others.running || strings.HasPrefix(name, selection.StatePrefix) && group.Active()
		}
	}

	stored := map[string]groups.Offsets{}
	for name, fetched := range s.Groups.Fetch(ctx, names) {
		if fetched.Err != nil {
			return nil, fmt.Errorf("read the offsets of group %s: %w", name, fetched.Err)
		}
		stored[name] = fetched.Offsets
	}
	return stored, nil
}

// planLineage returns the changes of the lineage records, and completes s.others.
func (s *site) planLineage(stored map[string]groups.Offsets) (changes []groupChange) {
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		if !lineage.HoldsRecords(name) {
			continue
		}
		change := groupChange{name: name, rewritten: groups.Offsets{}}
		for partition, committed := range stored[name] {
			rest := s.withoutOwnEntries(name, partition.Topic, committed.Metadata)
			switch {
			case rest == "" && (committed.Metadata != "" || s.copies[partition.Topic] != nil):
				change.deleted = append(change.deleted, partition)
			case rest != committed.Metadata:
				change.rewritten[partition] = groups.Committed{Offset: committed.Offset, Metadata: rest}
			}
			s.others.add(partition.Topic, rest)
		}

		change.whole = len(change.deleted) == len(stored[name])
		if len(change.deleted)+len(change.rewritten) > 0 || change.whole && s.hasRouteOf(name) {
			changes = append(changes, change)
		}
	}
	return changes
}

// add notes the routes of a lineage record. A route that has not renewed its entry for days is gone.
func (o *otherWriters) add(topic, text string) {
	record, _ := lineage.Parse(text) // an invalid lineage record is empty
	for _, hop := range lineage.Fresh(record.Hops) {
		o.topics[topic] = true
		o.sources[hop.Cluster] = true
	}
}

// withoutOwnEntries returns the lineage record of a topic without the entries that the deployment has written.
func (s *site) withoutOwnEntries(group, topic, text string) string {
	copied := s.copies[topic]
	if copied == nil {
		return text
	}
	record, _ := lineage.Parse(text) // an invalid lineage record is empty
	for _, from := range copied.origins {
		source := lineage.ClusterTopic{Cluster: from.clusterID, Topic: from.topic}
		var producers []int64
		for i := range record.Hops {
			if record.Hops[i].From() == source {
				producers = append(producers, record.Hops[i].Producers...)
			}
		}
		if rest, found := lineage.Without(text, source); found && s.hasWritten(group, copied, producers) {
			text = rest
		}
	}
	return text
}

// hasWritten reports whether an entry for one of the deployment's pairs of topics is its own. Another deployment can have
// continued the copy, for example after a trial. Its entry has other producer IDs. If both routes have the same name, they
// share the entry, which then also has a later ID. Without producer IDs, only the name of the route can decide.
func (s *site) hasWritten(group string, topic *mirrored, producers []int64) bool {
	if len(producers) == 0 {
		return s.hasRouteOf(group)
	}
	known := false
	highest := int64(-1)
	for _, dir := range s.directions {
		known = known || slices.ContainsFunc(producers, func(id int64) bool { return dir.producers[id] })
		for id := range dir.producers {
			highest = max(highest, id)
		}
	}
	continued := s.others.running && !topic.active() && slices.Max(producers) > highest
	return known && !continued
}

// hasRouteOf reports whether a group has the name of one of the deployment's routes into the cluster. The group of the
// default route also has the names of its clusters, which may have changed.
func (s *site) hasRouteOf(group string) bool {
	return slices.ContainsFunc(s.directions, func(dir *direction) bool {
		name := route.Route{Name: dir.id.Name, Direction: dir.id.Direction, Source: "*", Target: "*", Instance: dir.Record.ID}
		if dir.config != nil {
			name.Instance = dir.config.ID
		}
		matches, _ := path.Match(lineage.Group(name.String()), group) // names have no special characters
		return matches
	})
}

// ownsSyncState reports whether an offset in a group __causeway.@@* is the deployment's. A route of a two-way mirror also
// commits offsets in the topics that the opposite route reads.
func (d *deployment) ownsSyncState(s *site, topic string, committed groups.Committed) bool {
	if s.others.topics[topic] {
		return false
	}
	if s.copies[topic] != nil {
		return true
	}

	fromOwnSource := slices.ContainsFunc(s.directions, func(dir *direction) bool {
		return groupsync.TranslatedFrom(committed, dir.Record.SourceID)
	})
	return fromOwnSource && slices.ContainsFunc(d.sites, func(other *site) bool {
		return other.hasCopyOf(origin{s.metadata.ClusterID, topic})
	})
}

func (s *site) hasCopyOf(source origin) bool {
	for _, copied := range s.copies {
		if slices.Contains(copied.origins, source) {
			return true
		}
	}
	return false
}

// seesAllTopics reports whether the principal may describe any topic. Otherwise a broker hides some offsets of a group, and
// deleting the group could delete the offsets of another deployment. A broker checks the ACL before it looks for the topic.
func (s *site) seesAllTopics(ctx context.Context) (bool, error) {
	name := rand.Text()
	metadata, err := s.Control.Metadata(ctx, name)
	if err != nil {
		return false, err
	}
	return errors.Is(metadata.Topics[name].Err, kerr.UnknownTopicOrPartition), nil
}

// describeGroups returns one leftover for the groups that are deleted, and one for those that only lose some offsets.
func (s *site) describeGroups(changes []groupChange, seesAll bool) (found []*Leftover) {
	var whole, partial []groupChange
	for _, change := range changes {
		change.whole = change.whole && seesAll
		if change.whole {
			whole = append(whole, change)
		} else if len(change.deleted)+len(change.rewritten) > 0 {
			partial = append(partial, change)
		}
	}

	add := func(kind string, part []groupChange, format string) {
		if len(part) == 0 {
			return
		}
		names := make([]string, len(part))
		for i := range part {
			names[i] = part[i].name
		}
		found = append(found, &Leftover{
			Kind:    kind,
			Action:  Delete,
			Text:    fmt.Sprintf(format, counted(names, "group")),
			Objects: names,
			remove:  func(ctx context.Context) error { return s.changeGroups(ctx, part) },
		})
	}
	add("groups", whole, "%s with the mirror's own state")
	add("group_offsets", partial, "the mirror's own offsets in %s, which other deployments may share; "+
		"the brokers delete a group when it is empty")
	return found
}

// concurrentGroups limits the number of groups that are changed at the same time.
const concurrentGroups = 16

func (s *site) changeGroups(ctx context.Context, changes []groupChange) error {
	requests, ctx := errgroup.WithContext(ctx)
	requests.SetLimit(concurrentGroups)
	for _, change := range changes {
		requests.Go(func() error {
			if change.whole {
				return s.Groups.DeleteGroup(ctx, change.name)
			}
			if len(change.rewritten) > 0 {
				if err := s.Groups.CommitGroup(ctx, change.name, change.rewritten, true); err != nil {
					return err
				}
			}
			if len(change.deleted) == 0 {
				return nil
			}
			return s.Groups.DeleteGroupOffsets(ctx, change.name, change.deleted)
		})
	}
	return requests.Wait()
}
