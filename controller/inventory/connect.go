package inventory

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Kafka does not store which topics belong to a Connect cluster, so they are recognized by their names and their keys.
var (
	connectName = regexp.MustCompile(`(?i)connect|config|offset|status`)
	configKey   = regexp.MustCompile(
		`^(session-key|task-.+-\d+|(connector|commit|target-state|tasks-fencing|restart-connector|logger-cluster)-.+)$`,
	)
	offsetsKey = regexp.MustCompile(`^\["[^"]+",(\{|null)`)
	statusKey  = regexp.MustCompile(`^status-(connector|task|topic)-`)
	// activeTopic matches the key with which a worker records that a connector uses a topic (KIP-558).
	activeTopic = regexp.MustCompile(`^status-topic-([^:]+):connector-(.+)$`)
)

// The roles of the internal topics, which are named after the worker configs.
const (
	configRole  = "config.storage.topic"
	offsetsRole = "offset.storage.topic"
	statusRole  = "status.storage.topic"
)

// roleOf returns the role of a topic that has a record with the given key, or "".
func roleOf(key []byte) string {
	switch {
	case configKey.Match(key):
		return configRole
	case offsetsKey.Match(key):
		return offsetsRole
	case statusKey.Match(key):
		return statusRole
	}
	return ""
}

// connectState is the content of the internal topics of all Connect clusters that use one Kafka cluster.
type connectState struct {
	roles  map[string]string   // by topic
	topics map[string][]string // by connector: the source topics that it uses
}

// readConnect finds the internal topics of Connect among the named topics, and reads the status topics. The result is
// incomplete after an error.
func readConnect(ctx context.Context, client *wire.Client, names []string) (connectState, error) {
	state := connectState{roles: map[string]string{}, topics: map[string][]string{}}
	names = slices.DeleteFunc(names, func(name string) bool { return !connectName.MatchString(name) })
	err := readTopics(ctx, client, names, func(topic string) bool {
		role, known := state.roles[topic]
		return !known || role == statusRole
	}, state.add)
	maps.DeleteFunc(state.roles, func(_, role string) bool { return role == "" })
	return state, err
}

// readTopics calls visit for the committed records of each topic, for as long as the topic is wanted. An error does not
// end it.
func readTopics(
	ctx context.Context, client *wire.Client, names []string, wanted func(topic string) bool, visit func(string, *batch.Record),
) error {
	if len(names) == 0 {
		return nil
	}
	m, err := client.Metadata(ctx, names...)
	if err != nil {
		return err
	}
	for p, log := range client.LogOffsets(ctx, m.Leaders(names)) {
		if log.Err == nil && log.Start < log.End && wanted(p.Topic) {
			log.Err = scan(ctx, client, p, logscan.Unlimited, func(r *batch.Record) bool {
				visit(p.Topic, r)
				return wanted(p.Topic)
			})
		}
		if err == nil { // keep the first error
			err = log.Err
		}
	}
	return err
}

func (s *connectState) add(topic string, r *batch.Record) {
	if _, known := s.roles[topic]; !known {
		s.roles[topic] = roleOf(r.Key)
	}
	if match := activeTopic.FindStringSubmatch(string(r.Key)); match != nil {
		used := match[1]
		connector := match[2]
		s.topics[connector] = slices.DeleteFunc(s.topics[connector], func(name string) bool { return name == used })
		if r.Value != nil {
			s.topics[connector] = append(s.topics[connector], used)
		}
	}
}

// scan calls visit for the committed records in the last offsets of a partition, until visit returns false after a batch.
func scan(
	ctx context.Context, client *wire.Client, p route.Partition, last route.Offset, visit func(*batch.Record) bool,
) error {
	log, err := logscan.Open(ctx, client, p, true)
	if err != nil {
		return err
	}
	return log.Each(ctx, max(log.End-last, log.Start), log.End, func(b batch.Batch) (bool, error) {
		more := true
		err := batch.Each(b, func(r *batch.Record) error {
			more = visit(r)
			return nil
		})
		return more, err
	})
}

// readConnectClusters adds the groups of Connect workers, unless their connectors are known to use no mirrored topic.
func (r *reader) readConnectClusters(ctx context.Context, workers []string) {
	names, err := r.Source.Groups.TopicNames(ctx)
	if !r.recordError(partGroups, err) {
		return
	}
	// The condition names the roles whose topics were not found.
	state, _ := readConnect(ctx, r.Source.Control, slices.Clone(names))
	connect := &connectCluster{
		topics:   slices.Sorted(maps.Keys(state.roles)),
		notFound: []string{configRole, offsetsRole, statusRole},
	}
	connect.notFound = slices.DeleteFunc(connect.notFound, func(role string) bool {
		return slices.Contains(slices.Collect(maps.Values(state.roles)), role)
	})
	ofConnectors := slices.Concat(slices.Collect(maps.Values(state.topics))...)
	used := slices.Compact(slices.Sorted(slices.Values(slices.Concat(connect.topics, ofConnectors))))
	for _, topic := range used {
		if _, mirrored := find(r.topics, topic); !mirrored && slices.Contains(names, topic) {
			connect.unmirrored = append(connect.unmirrored, topic)
		}
	}
	if len(connect.unmirrored) == len(used) && slices.Contains(connect.notFound, statusRole) {
		// It is unknown whether the cluster concerns the route.
		used = namesOf(r.topics, sourceName)
		connect.unmirrored = nil
	}
	for _, name := range workers {
		r.addGroup(name, group{connect: connect}, used)
	}
}

// connectCluster describes the group of some Connect workers. Kafka does not show which of several clusters owns a
// topic, so the fields cover all Connect clusters of the source.
type connectCluster struct {
	topics     []string // the internal topics
	unmirrored []string // the internal topics and the topics of connectors that are not mirrored, or are copy-only
	notFound   []string // the roles that no readable topic has
}

func (c *connectCluster) conditions(name string) []status.Condition {
	message := "Connect cluster " + name + " stores its state in " + cmp.Or(strings.Join(c.topics, ", "), "unknown topics")
	if len(c.notFound) > 0 {
		message += "; its " + strings.Join(c.notFound, ", ") + " was not found, because it is empty, the mirror may not read it, " +
			"or its name does not contain connect, config, offset or status"
	}
	if slices.Contains(c.notFound, configRole) {
		message += "; it is therefore unknown whether its connectors contain an address of the source"
	}
	found := []status.Condition{status.ConnectCluster.Of(status.ScopeGroup, name, message)}
	if len(c.unmirrored) > 0 {
		message = "Connect cluster " + name + " uses " + strings.Join(c.unmirrored, ", ") + ", for which this route has no standby"
		found = append(found, status.OutputsNotMirrored.Of(status.ScopeGroup, name, message))
	}
	return found
}

const (
	// clockSkew is how far the clock of a Connect worker may be behind that of the mirror.
	clockSkew = time.Second
	// maxRewindBytes limits the request that a condition has, because the report of a cutover stores it.
	maxRewindBytes = 32 << 10
	// lastRecords is the number of offsets at the end of a log that are searched for its last record.
	lastRecords = 100
)

// connector is the progress of a source connector on the target.
type connector struct {
	until time.Time // all of its records before this time are mirrored; the Unix epoch if that is unknown
	topic string    // the topic that limits until; empty if the connector writes no topic of the failover
	// Both maps are by the JSON of a source partition. ahead has those with an offset after until, and safe has the last
	// offset before that.
	ahead map[string]bool
	safe  map[string]string
}

// ConnectorsAhead returns a connector_ahead condition for each source connector that would resume on the target after
// records that may be missing there, and one without a subject if the connectors are unknown. It reads only the target.
//
// complete holds, by source partition, a time before which all records are mirrored. Without an entry, the timestamp of
// the last record on the target is used, and is added.
func (j *Job) ConnectorsAhead(
	ctx context.Context, topics []metasync.Topic, complete map[route.Partition]time.Time,
) (found []status.Condition) {
	client := j.deps.Target.Control
	connectors := map[string]*connector{}
	state, err := readConnect(ctx, client, namesOf(topics, targetName))
	stores := slices.DeleteFunc(slices.Collect(maps.Keys(state.roles)), func(topic string) bool {
		return state.roles[topic] != offsetsRole
	})

	visit := func(_ string, r *batch.Record) {
		var name string
		var partition json.RawMessage
		if json.Unmarshal(r.Key, &[]any{&name, &partition}) != nil {
			return
		} else if connectors[name] == nil {
			connectors[name] = j.newConnector(ctx, slices.DeleteFunc(slices.Clone(topics), func(t metasync.Topic) bool {
				return state.roles[t.Target] != "" || len(state.topics[name]) > 0 && !slices.Contains(state.topics[name], t.Source)
			}), complete)
		}
		c := connectors[name]
		key := cmp.Or(string(partition), "null")
		c.ahead[key] = c.ahead[key] || !time.UnixMilli(r.Timestamp).Before(c.until.Add(-clockSkew))
		if !c.ahead[key] {
			c.safe[key] = string(r.Value)
		}
	}
	// The offsets topics that were found are read even after an error, because each connector that is ahead matters.
	readErr := readTopics(ctx, client, stores, func(string) bool { return true }, visit)
	if err == nil {
		err = readErr
	}

	for _, name := range slices.Sorted(maps.Keys(connectors)) {
		if c := connectors[name]; c.topic != "" && slices.Contains(slices.Collect(maps.Values(c.ahead)), true) {
			found = append(found, status.ConnectorAhead.Of(status.ScopeResource, name, c.describe(name)))
		}
	}
	hasConnect := j.hasConnect(namesOf(topics, sourceName))
	if err == nil && len(stores) == 0 && hasConnect {
		err = errNoOffsetsTopic
	}
	if err != nil && (len(state.roles) > 0 || errclass.Of(err) != errclass.Authorization || hasConnect) {
		found = append(found, status.ConnectorAhead.OfRoute(
			"the offsets of the source connectors, if there are any, were not checked: "+err.Error(),
		))
	}
	return found
}

var errNoOffsetsTopic = errors.New("the source has a Connect cluster, " +
	"but its offsets topic was not found among the topics of the failover")

// newConnector returns a connector that may write the given topics.
func (j *Job) newConnector(
	ctx context.Context, topics []metasync.Topic, complete map[route.Partition]time.Time,
) *connector {
	found := &connector{ahead: map[string]bool{}, safe: map[string]string{}}
	for _, t := range topics {
		for n := range t.Partitions {
			p := route.Partition{Topic: t.Source, Partition: n}
			if _, known := complete[p]; !known {
				complete[p] = time.UnixMilli(0) // it stays so after an error
				_ = scan(ctx, j.deps.Target.Control, route.Partition{Topic: t.Target, Partition: n}, lastRecords, func(r *batch.Record) bool {
					complete[p] = time.UnixMilli(r.Timestamp)
					return true
				})
			}
			if found.topic == "" || complete[p].Before(found.until) {
				found.until = complete[p]
				found.topic = t.Source
			}
		}
	}
	return found
}

// describe returns the request that sets the connector back to its safe offsets (KIP-875).
func (c *connector) describe(name string) string {
	text := fmt.Sprintf("topic %s is complete only until %s", c.topic, c.until.UTC().Format(time.RFC3339))
	if c.until.UnixMilli() <= 0 {
		text = fmt.Sprintf("it is unknown how far topic %s is complete", c.topic)
	}
	var changes []string
	for _, partition := range slices.Sorted(maps.Keys(c.ahead)) {
		if c.ahead[partition] {
			changes = append(changes, fmt.Sprintf(`{"partition":%s,"offset":%s}`, partition, cmp.Or(c.safe[partition], "null")))
		}
	}
	body := strings.Join(changes, ",")
	if len(body) > maxRewindBytes {
		return text + "; the connector has too many source partitions to list, so take their earlier offsets from the offsets topic"
	} else if strings.Contains(body, `"offset":null`) {
		text += "; no earlier offset is known where the offset is null, so the connector starts there as on its first run"
	}
	return fmt.Sprintf(`%s; PATCH /connectors/%s/offsets {"offsets":[%s]}`, text, name, body)
}
