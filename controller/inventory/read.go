package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/groups"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

// The parts of the inventory. They are the subjects of inventory_incomplete and of access_not_checked.
const (
	partTopics   = "topics"
	partGroups   = "groups"
	partConfigs  = "configs"
	partACLs     = "acls"
	partUsers    = "users"
	partQuotas   = "quotas"
	partFence    = "fence"
	partForecast = "forecast"
)

var errTopicsUnknown = errors.New("the topics of the source have not been listed yet")

// facts is what one run has read.
type facts struct {
	topics []metasync.Topic
	groups map[string]group // the groups that read a mirrored topic
	// source and target hold the other items. Apart from the ACLs, target has only the kinds that the source has.
	source, target side
	failover       metasync.Forecast
	elections      electionConfigs
	// principal and clientID identify the mirror on the source. The target needs other ACLs and quotas for the mirror.
	principal, clientID string
	targetPrincipal     string              // the mirror on the target
	unread              map[string]error    // by part
	topicsOf            map[string][]string // the result of topicsByPrincipal
	noFence             string              // why a cutover cannot fence a worker; empty if it can
	connectors          []status.Condition  // see readConnectors
	sourceAddresses     []string            // nil unless a config topic of Connect may be mirrored
}

type group struct {
	share     bool
	stays     bool             // see Deps.Stays
	idle      bool             // the group has no members, and is not known to keep committing
	committed int64            // the sum of its committed offsets
	connect   *connectCluster  // nil unless the members are Connect workers
	topics    []metasync.Topic // the mirrored topics that the group reads
}

type side struct {
	configs        map[string]admin.TopicSettings
	topics         map[string]wire.TopicMetadata
	noAuthorizer   bool
	otherAccess    string // see findOtherAccess
	acls           []admin.Binding
	ignoresSubnets bool // see admin.Client.IgnoresSubnets
	credentials    []wire.Credential
	quotas         []wire.Quota
}

// reader collects the facts.
type reader struct {
	facts
	Deps

	err error // the first error that a retry may fix
}

func read(ctx context.Context, deps Deps, topics []metasync.Topic) (*facts, error) {
	reading := &reader{
		Deps:      deps,
		topics:    topics,
		groups:    map[string]group{},
		unread:    map[string]error{},
		principal: deps.Source.Config.Identity().Principal,
		clientID:  deps.Source.Config.EffectiveClientID(),
	}
	parts := []func(context.Context){
		reading.readGroups, reading.readFence, reading.readConfigs, reading.readACLs, reading.readForecast,
		reading.readUsers, reading.readConnectors, reading.readElectionConfigs,
	}
	for _, part := range parts {
		if len(topics) > 0 && reading.err == nil {
			part(ctx)
		}
	}
	return &reading.facts, reading.err
}

// recordError records an error, and reports whether there is none. A rejected request makes only one part unknown.
func (r *reader) recordError(part string, err error) bool {
	code, fromBroker := errors.AsType[*kerr.Error](err)
	switch class := errclass.Of(err); {
	case err == nil:
	case class == errclass.Authorization, class == errclass.Invalid, class == errclass.NotFound,
		class == errclass.Other && fromBroker && !code.Retriable, errors.Is(err, errclass.ErrUnsupported):
		if r.unread[part] == nil {
			r.unread[part] = err
		}
	case r.err == nil:
		r.err = fmt.Errorf("read the %s: %w", part, err)
	}
	return err == nil
}

// recordErrorUnlessUnsupported is like recordError, for a request that an old source does not support. Such a source
// has no items.
func (r *reader) recordErrorUnlessUnsupported(part string, err error) bool {
	return !errors.Is(err, errclass.ErrUnsupported) && r.recordError(part, err)
}

func (r *reader) readGroups(ctx context.Context) {
	listing, err := r.Source.Groups.List(ctx)
	if !r.recordErrorUnlessUnsupported(partGroups, err) || !r.recordErrorUnlessUnsupported(partGroups, listing.Err) {
		return
	}
	var workers []string
	maps.DeleteFunc(listing.Groups, func(name string, l groups.Listed) bool {
		if l.ProtocolType == "connect" {
			workers = append(workers, name)
		}
		return selection.OwnGroup(name) || !l.Consumes() && !l.Shares()
	})
	if len(workers) > 0 {
		r.readConnectClusters(ctx, workers)
	}
	var consumers []string
	for name, listed := range listing.Groups {
		if listed.Consumes() {
			consumers = append(consumers, name)
		} else if names, err := r.Source.Groups.ShareTopics(ctx, name); r.recordError(partGroups, err) {
			r.addGroup(name, group{share: true}, names)
		}
	}
	assigned, err := r.Source.Groups.Assigned(ctx, listing) // a group may read a topic without a commit
	r.recordErrorUnlessUnsupported(partGroups, err)
	for name, fetched := range r.Source.Groups.Fetch(ctx, consumers) {
		names := assigned[name]
		consumer := group{idle: len(names) == 0 && !listing.Groups[name].Active()}
		for p, committed := range fetched.Offsets {
			if !lag.IsTag(committed.Metadata) { // the progress group of a route is not a consumer
				names = append(names, p.Topic)
				consumer.committed += int64(committed.Offset)
			}
		}
		if r.recordError(partGroups, fetched.Err) {
			r.addGroup(name, consumer, names)
		}
	}
}

// addGroup adds a group if one of the named topics is mirrored.
func (r *reader) addGroup(name string, g group, topics []string) {
	g.stays = r.Stays != nil && r.Stays(name)
	slices.Sort(topics)
	for _, topic := range slices.Compact(topics) {
		if i, mirrored := find(r.topics, topic); mirrored {
			g.topics = append(g.topics, r.topics[i])
			r.groups[name] = g
		}
	}
}

func (r *reader) readConfigs(ctx context.Context) {
	describe := func(c *clients.Set, names []string, into *side, check func(string, error) bool) {
		m, err := metadata(ctx, c, names)
		if !r.recordError(partConfigs, err) {
			return
		}
		settings, failed := c.Admin.DescribeTopicSettings(ctx, nil, names...)
		into.configs = settings
		into.topics = m.Topics
		for _, name := range names {
			if deleted := c == r.Source && errclass.Of(failed[name]) == errclass.NotFound; !deleted { // discovery handles that
				check(partConfigs, failed[name])
			}
		}
	}
	describe(r.Source, namesOf(r.topics, sourceName), &r.source, r.recordErrorUnlessUnsupported)
	tuned := slices.DeleteFunc(slices.Clone(r.topics), func(t metasync.Topic) bool {
		return len(r.source.configs[t.Source].Overrides) == 0
	})
	describe(r.Target, namesOf(tuned, targetName), &r.target, r.recordError)
}

func (r *reader) readACLs(ctx context.Context) {
	r.targetPrincipal = r.Target.Config.Identity().Principal
	err := r.readACLsOf(ctx, r.Source, &r.source)
	if errclass.Of(err) == errclass.Authorization { // without the same ACL, ListGroups silently omits groups
		r.recordError(partGroups, err)
	}
	if r.recordError(partACLs, err) {
		r.recordError(partACLs, r.readACLsOf(ctx, r.Target, &r.target))
	}
}

// aclsKnown reports whether the ACLs of both clusters, and those that a failover would add, have been read.
func (f *facts) aclsKnown() bool { return f.unread[partACLs] == nil && f.unread[partForecast] == nil }

// readForecast reads what a failover would apply. After an error, the configs that it would set are listed as
// differences.
func (r *reader) readForecast(ctx context.Context) {
	if r.SetReaders != nil && r.unread[partGroups] == nil {
		readers := make(metasync.Readers, len(r.groups))
		for name, g := range r.groups {
			readers[name] = namesOf(g.topics, sourceName)
		}
		r.SetReaders(readers)
	}
	if r.AfterFailover != nil {
		var err error
		r.failover, err = r.AfterFailover(ctx, r.topics)
		if len(r.source.acls) > 0 && r.unread[partACLs] == nil {
			r.recordError(partForecast, err)
		}
	}
}

func (r *reader) readUsers(ctx context.Context) {
	var err error
	r.source.credentials, err = r.Source.Control.Credentials(ctx)
	if r.recordErrorUnlessUnsupported(partUsers, err) && len(r.source.credentials) > 0 {
		r.target.credentials, err = r.Target.Control.Credentials(ctx)
		r.recordError(partUsers, err)
	}

	r.source.quotas, err = r.Source.Control.Quotas(ctx)
	if r.recordErrorUnlessUnsupported(partQuotas, err) && len(r.source.quotas) > 0 {
		r.target.quotas, err = r.Target.Control.Quotas(ctx)
		r.recordError(partQuotas, err)
	}
}

// metadata describes the named topics. Without names, it sends no request.
func metadata(ctx context.Context, c *clients.Set, names []string) (*wire.Metadata, error) {
	if len(names) == 0 {
		return &wire.Metadata{}, nil
	}
	return metasync.Metadata(ctx, c, names)
}

func find(topics []metasync.Topic, source string) (int, bool) {
	return slices.BinarySearchFunc(topics, source, func(t metasync.Topic, name string) int {
		return cmp.Compare(t.Source, name)
	})
}

func sourceName(t metasync.Topic) string { return t.Source }
func targetName(t metasync.Topic) string { return t.Target }

func namesOf(topics []metasync.Topic, name func(metasync.Topic) string) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = name(t)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (r *reader) readFence(ctx context.Context) {
	if err := r.Target.Control.CheckMarkers(ctx); wire.MarkersRefused(err) {
		r.noFence = err.Error()
	} else {
		r.recordError(partFence, err)
	}
}
