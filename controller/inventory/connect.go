package inventory

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Kafka does not store which topics belong to a Connect cluster, so they are recognized by their names and their keys.
var (
	connectName = regexp.MustCompile(`(?i)connect|config|offset|status`)
	connectKeys = map[string]*regexp.Regexp{
		"config.storage.topic": regexp.MustCompile(`^(session-key$|(connector|task|commit|target-state|tasks-fencing)-)`),
		offsetsRole:            regexp.MustCompile(`^\["[^"]+",(\{|null)`),
		statusRole:             regexp.MustCompile(`^status-(connector|task|topic)-`),
	}
	// activeTopic matches the key with which a worker records that a connector uses a topic (KIP-558).
	activeTopic = regexp.MustCompile(`^status-topic-([^:]+):connector-(.+)$`)
)

const (
	offsetsRole = "offset.storage.topic"
	statusRole  = "status.storage.topic"
)

// connectState is the content of the internal topics of all Connect clusters that use one Kafka cluster.
type connectState struct {
	roles  map[string]string   // by topic: the worker config that names it
	topics map[string][]string // by connector: the source topics that it uses
}

// readConnect finds the internal topics of Connect among the named topics. If offset is not nil, it is called for each
// record of the offsets topics. A topic that the principal may not read is ignored.
func readConnect(ctx context.Context, client *wire.Client, names []string, offset func(*batch.Record)) (connectState, error) {
	state := connectState{roles: map[string]string{}, topics: map[string][]string{}}
	if names = slices.DeleteFunc(names, func(name string) bool { return !connectName.MatchString(name) }); len(names) == 0 {
		return state, nil
	}
	m, err := client.Metadata(ctx, names...)
	if err != nil {
		return state, err
	}
	for p, log := range client.LogOffsets(ctx, m.Leaders(names)) {
		wantsMore := func() bool {
			role, known := state.roles[p.Topic]
			return !known || role == statusRole || role == offsetsRole && offset != nil
		}
		if log.Err == nil && log.Start < log.End && wantsMore() {
			log.Err = scan(ctx, client, p, log.Start, func(r *batch.Record) bool { state.add(p.Topic, r, offset); return wantsMore() })
		}
		if cluster.Classify(log.Err) != cluster.Authorization {
			err = cmp.Or(err, log.Err)
		}
	}
	maps.DeleteFunc(state.roles, func(_, role string) bool { return role == "" })
	return state, err
}

func (s *connectState) add(topic string, r *batch.Record, offset func(*batch.Record)) {
	if _, known := s.roles[topic]; !known {
		s.roles[topic] = ""
		for role, keys := range connectKeys {
			if keys.Match(r.Key) {
				s.roles[topic] = role
			}
		}
	}
	if match := activeTopic.FindStringSubmatch(string(r.Key)); match != nil && !slices.Contains(s.topics[match[2]], match[1]) {
		s.topics[match[2]] = append(s.topics[match[2]], match[1])
	} else if s.roles[topic] == offsetsRole && offset != nil {
		offset(r)
	}
}

// scan calls visit for the committed records of a partition from an offset on, until visit returns false after a batch.
func scan(ctx context.Context, client *wire.Client, p route.Partition, from route.Offset, visit func(*batch.Record) bool) error {
	log, err := logscan.Open(ctx, client, p, true)
	if err != nil {
		return err
	}
	return log.Each(ctx, max(from, log.Start), log.End, func(b batch.Batch) (bool, error) {
		more := true
		err := batch.Each(b, func(r *batch.Record) error { more = visit(r); return nil })
		return more, err
	})
}

// readConnectClusters adds the groups of Connect workers, unless their connectors are known to use no mirrored topic.
func (r *reader) readConnectClusters(ctx context.Context, workers []string) {
	names, err := r.Source.Groups.TopicNames(ctx)
	if !r.recordError(partGroups, err) {
		return
	}
	state, _ := readConnect(ctx, r.Source.Control, names, nil) // an unrelated topic may be offline; the message lists the topics that were found
	g, mirroredRoles := group{connect: &connectCluster{}}, map[string]bool{}
	for topic, role := range state.roles {
		_, mirrored := find(r.topics, topic)
		mirroredRoles[role] = mirroredRoles[role] || mirrored
	}
	g.connect.topics = slices.Sorted(maps.Keys(state.roles))
	g.connect.unmirrored = slices.DeleteFunc(slices.Clone(g.connect.topics), func(topic string) bool { return mirroredRoles[state.roles[topic]] })
	used := slices.Concat(g.connect.topics, slices.Concat(slices.Collect(maps.Values(state.topics))...))
	if len(state.roles) == 0 {
		used = namesOf(r.topics, sourceName)
	}
	for _, name := range workers {
		r.addGroup(name, g, used)
	}
}

// connectCluster describes the group of some Connect workers.
type connectCluster struct {
	topics     []string // the internal topics of all Connect clusters of the source
	unmirrored []string // those of them for whose role no topic is mirrored
}

func (c *connectCluster) conditions(name string) []status.Condition {
	message := "the source has the Connect cluster " + name + ", and the internal topics " + strings.Join(c.topics, ", ")
	if len(c.topics) == 0 {
		message = "the topics of Connect cluster " + name + " were not found, so a failover cannot list its connectors; " +
			"the mirror needs Read on them, and their names must contain connect, config, offset or status"
	}
	found := []status.Condition{status.ConnectCluster.Of(status.ScopeGroup, name, message)}
	if len(c.unmirrored) > 0 {
		found = append(found, status.OutputsNotMirrored.Of(status.ScopeGroup, name, "Connect cluster "+name+" needs "+strings.Join(c.unmirrored, ", ")))
	}
	return found
}

// storedOffset is a record of an offsets topic.
type storedOffset struct {
	at    time.Time
	value json.RawMessage
}

const (
	// clockSkew is how far the clock of a Connect worker may be behind that of the mirror.
	clockSkew = time.Second
	// maxRewindBytes limits the request that a condition has, because the report of a cutover stores it.
	maxRewindBytes = 32 << 10
	// lastRecords is the number of offsets at the end of a log that are searched for its last record.
	lastRecords = 100
)

// ConnectorsAhead returns a connector_ahead condition for each source connector that would resume on the target after
// records that may be missing there. It reads only the target. complete holds, by source partition, a time before which
// all records are mirrored. Without an entry, the timestamp of the last record on the target is used.
func (j *Job) ConnectorsAhead(ctx context.Context, topics []metasync.Topic, complete map[route.Partition]time.Time) (found []status.Condition) {
	stored := map[string]map[string][]storedOffset{} // by connector and by the JSON of its source partition
	state, err := readConnect(ctx, j.deps.Target.Control, namesOf(topics, targetName), func(r *batch.Record) {
		var name string
		var partition json.RawMessage
		if json.Unmarshal(r.Key, &[]any{&name, &partition}) != nil {
			return
		} else if stored[name] == nil {
			stored[name] = map[string][]storedOffset{}
		}
		key := cmp.Or(string(partition), "null")
		stored[name][key] = append(stored[name][key], storedOffset{time.UnixMilli(r.Timestamp), slices.Clone(r.Value)})
	})
	if err != nil && len(state.roles) > 0 {
		return []status.Condition{status.ConnectorAhead.OfRoute("the offsets of the connectors cannot be read, so rewind all of them: " + err.Error())}
	}
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		written := slices.DeleteFunc(slices.Clone(topics), func(t metasync.Topic) bool { // if the topics are unknown, any may be written
			return state.roles[t.Target] != "" || len(state.topics[name]) > 0 && !slices.Contains(state.topics[name], t.Source)
		})
		until, topic := j.completeUntil(ctx, written, complete)
		if request := rewind(name, stored[name], until.Add(-clockSkew)); topic != "" && request != "" {
			message := fmt.Sprintf("topic %s is complete only until %s; %s", topic, until.UTC().Format(time.RFC3339), request)
			found = append(found, status.ConnectorAhead.Of(status.ScopeResource, name, message))
		}
	}
	return found
}

// completeUntil returns the time before which all records of some topics are mirrored, and the topic that limits it.
func (j *Job) completeUntil(ctx context.Context, topics []metasync.Topic, complete map[route.Partition]time.Time) (until time.Time, topic string) {
	for _, t := range topics {
		for n := range t.Partitions {
			at, known := complete[route.Partition{Topic: t.Source, Partition: n}]
			if !known {
				at = j.lastTimestamp(ctx, route.Partition{Topic: t.Target, Partition: n})
			}
			if topic == "" || at.Before(until) {
				until, topic = at, t.Source
			}
		}
	}
	return until, topic
}

// lastTimestamp returns the timestamp of the last record of a target partition, or the Unix epoch if it is unknown.
func (j *Job) lastTimestamp(ctx context.Context, p route.Partition) time.Time {
	var last int64
	if log, err := logscan.Open(ctx, j.deps.Target.Control, p, true); err == nil {
		_ = scan(ctx, j.deps.Target.Control, p, log.End-lastRecords, func(r *batch.Record) bool { last = r.Timestamp; return true })
	}
	return time.UnixMilli(last)
}

// rewind returns the request that sets a connector back to the offsets that it had before a time (KIP-875), or "" if it
// has stored none since then. A source partition without an earlier offset starts from its beginning.
func rewind(connector string, stored map[string][]storedOffset, before time.Time) string {
	var changes []string
	for _, partition := range slices.Sorted(maps.Keys(stored)) {
		history, value := stored[partition], "null"
		if i := slices.IndexFunc(history, func(o storedOffset) bool { return !o.at.Before(before) }); i > 0 {
			value = cmp.Or(string(history[i-1].value), value)
		} else if i < 0 {
			continue
		}
		changes = append(changes, fmt.Sprintf(`{"partition":%s,"offset":%s}`, partition, value))
	}
	switch body := strings.Join(changes, ","); {
	case len(changes) == 0:
		return ""
	case len(body) > maxRewindBytes:
		return "the connector has too many source partitions to list, so take its offsets before that time from the offsets topic"
	default:
		return fmt.Sprintf(`PATCH /connectors/%s/offsets {"offsets":[%s]}`, connector, body)
	}
}
