package inventory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// A connector can have its own Kafka client, as Debezium has for its schema history. The address of that client is mirrored
// with the config topic, so after a cutover the connector still uses the old cluster. This file finds such connectors.
//
// Connector configs contain passwords. Only the names of connectors and config keys may leave this file.

// Any Kafka client may be able to fill a config topic, so the work and the result are limited.
const (
	configsTimeout = 3 * time.Second // for all config topics; it is below the timeout with which a cutover reads a cluster
	maxConfigBytes = 128 << 20       // of the keys and values of one topic
	maxConnectors  = 1000            // with findings, in one topic
	maxKeys        = 5               // in one sentence
)

var (
	bootstrapKey = regexp.MustCompile(`(?i)bootstrap[._-]?servers?$`)
	// historyKey matches schema.history.internal.kafka.topic, and database.history.kafka.topic of Debezium 1.
	historyKey = regexp.MustCompile(`^(.*history\.(.+\.)?)topic$`)
	hostPort   = regexp.MustCompile(`(\[[0-9a-f:.]+\]|[a-z0-9_.-]+):\d+`)

	errTooManyConfigs = fmt.Errorf("it has more than %d MiB of records, or more than %d connectors with findings",
		maxConfigBytes>>20, maxConnectors)
)

// addressesIn returns the HOST:PORT addresses in a text, in a form that can be compared.
func addressesIn(text string) []string {
	found := hostPort.FindAllString(strings.ToLower(text), -1)
	for i, address := range found {
		if ip, err := netip.ParseAddrPort(address); err == nil {
			found[i] = ip.String()
		} else {
			found[i] = strings.Replace(address, ".:", ":", 1) // a host name can end with a dot
		}
	}
	return found
}

// addressesOf returns the bootstrap addresses of a cluster, and the advertised ones if it responds.
func addressesOf(ctx context.Context, cluster *clients.Set) []string {
	all := slices.Clone(cluster.Config.Bootstrap)
	if m, err := cluster.Control.Brokers(ctx); err == nil {
		all = append(all, m.Identity().Brokers...)
	}
	return addressesIn(strings.Join(all, ","))
}

// addressCheck examines the configs of connectors that move from the source to the target.
type addressCheck struct {
	cluster        string            // the name of the source
	source, target []string          // results of addressesIn
	mirrored       map[string]string // the target topics, by source topic
	// onSource reports whether the source has a topic. It is nil if the source is not read.
	onSource func(topic string) bool
}

func newAddressCheck(cluster string, source, target []string, topics []metasync.Topic) *addressCheck {
	check := &addressCheck{cluster: cluster, source: source, target: target, mirrored: map[string]string{}}
	for _, t := range topics {
		check.mirrored[t.Source] = t.Target
	}
	return check
}

// usesSource reports whether a config value contains an address of the source.
func (c *addressCheck) usesSource(value string) bool {
	return slices.ContainsFunc(addressesIn(value), func(address string) bool { return slices.Contains(c.source, address) })
}

// usesOnlyTarget reports whether each entry of a list of bootstrap servers is an address of the target.
func (c *addressCheck) usesOnlyTarget(value string) bool {
	if strings.Contains(value, "${") { // a config provider (KIP-297)
		return false
	}
	entries := strings.FieldsFunc(value, func(r rune) bool { return r == ',' || r == ' ' })
	return !slices.ContainsFunc(entries, func(entry string) bool {
		found := addressesIn(entry)
		return len(found) != 1 || !slices.Contains(c.target, found[0])
	})
}

// examine returns the findings of one connector.
func (c *addressCheck) examine(name string, config map[string]string) (found []status.Condition) {
	var ofSource, unknown, renamed, unknownHistory, unmirrored []string
	for key, value := range config {
		switch {
		case c.usesSource(value):
			ofSource = append(ofSource, key)
		case bootstrapKey.MatchString(key) && !c.usesOnlyTarget(value):
			unknown = append(unknown, key)
		}

		match := historyKey.FindStringSubmatch(key)
		if match == nil {
			continue
		}
		address, hasClient := config[match[1]+"bootstrap.servers"]
		topic := strings.TrimSpace(value)
		switch target, mirrored := c.mirrored[topic]; {
		case !hasClient, mirrored && target == topic:
		case mirrored:
			renamed = append(renamed, key)
		case strings.Contains(topic, "${"):
			unknownHistory = append(unknownHistory, key)
		case c.usesSource(address), c.onSource != nil && c.onSource(topic):
			unmirrored = append(unmirrored, key)
		case c.onSource == nil && !c.usesOnlyTarget(address):
			unknownHistory = append(unknownHistory, key)
		}
	}

	report := func(code status.Code, facts ...string) {
		if facts = slices.DeleteFunc(facts, func(fact string) bool { return fact == "" }); len(facts) > 0 {
			found = append(found, code.Of(status.ScopeResource, name, "connector "+name+" "+strings.Join(facts, "; it ")))
		}
	}
	report(status.ConnectorUsesSource,
		aboutKeys("has an address of cluster "+c.cluster+" in {keys}", ofSource),
		aboutKeys("may use cluster "+c.cluster+", because of a placeholder or an unknown address in {keys}", unknown),
		aboutKeys("has a history topic in {keys} whose copy has another name", renamed),
		aboutKeys("has a history topic in {keys} that is not known to be mirrored", unknownHistory))
	report(status.OutputsNotMirrored, aboutKeys("has a history topic in {keys}, which this route does not mirror", unmirrored))
	return found
}

// aboutKeys replaces {keys} in a text with a list of config keys. It returns "" if there are none.
func aboutKeys(text string, keys []string) string {
	if len(keys) == 0 {
		return ""
	}
	slices.Sort(keys)
	var shown []string
	for _, key := range keys[:min(len(keys), maxKeys)] {
		shown = append(shown, fmt.Sprintf("%.100s", key))
	}
	if len(keys) > maxKeys {
		shown = append(shown, human.Plural(len(keys)-maxKeys, "other key"))
	}
	return strings.Replace(text, "{keys}", human.And(shown), 1)
}

// parseConnectorConfig decodes the value of a record with the key connector-NAME. It returns false for a value that Connect
// would ignore too.
func parseConnectorConfig(value []byte) (map[string]string, bool) {
	var record struct {
		Properties map[string]string
		Payload    struct{ Properties map[string]string } // if the worker's internal converter writes schemas
	}
	_ = json.Unmarshal(value, &record) // the error may quote a secret; a property of another type is only left empty
	if record.Properties != nil {
		return record.Properties, true
	}
	return record.Payload.Properties, record.Payload.Properties != nil
}

// readTopic returns the findings for the latest config of each connector in a topic. It stops after the first batch if that
// is not a config topic. After an error, the findings may be outdated or incomplete.
func (c *addressCheck) readTopic(ctx context.Context, cluster *clients.Set, topic string) ([]status.Condition, error) {
	byConnector := map[string][]status.Condition{}
	isConfigTopic := false
	bytes := 0
	exceeded := func() bool { return bytes > maxConfigBytes || len(byConnector) > maxConnectors }

	err := scan(ctx, cluster.Control, route.Partition{Topic: topic}, logscan.Unlimited, func(r *batch.Record) bool {
		bytes += len(r.Key) + len(r.Value)
		if exceeded() || ctx.Err() != nil {
			return false
		}
		isConfigTopic = isConfigTopic || roleOf(r.Key) == configRole
		name, isConnector := strings.CutPrefix(string(r.Key), "connector-")
		if !isConnector {
			return isConfigTopic
		}

		name = shortGroupName(name)
		config, valid := parseConnectorConfig(r.Value)
		if found := c.examine(name, config); len(found) > 0 {
			byConnector[name] = found
		} else if valid || r.Value == nil {
			delete(byConnector, name)
		}
		return true
	})

	found := slices.Concat(slices.Collect(maps.Values(byConnector))...)
	switch {
	case err != nil:
		return found, err
	case exceeded():
		return found, errTooManyConfigs
	case isConfigTopic:
		return found, ctx.Err()
	}
	return nil, nil
}

// read returns the findings for the config topics among the topics. name gives their names on the cluster that is read.
func (c *addressCheck) read(
	ctx context.Context, cluster *clients.Set, topics []metasync.Topic, name func(metasync.Topic) string,
) (all []status.Condition) {
	ctx, cancel := context.WithTimeout(ctx, configsTimeout)
	defer cancel()
	for _, t := range topics {
		found, err := c.readTopic(ctx, cluster, name(t))
		if err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			found = append(found, status.ConnectorUsesSource.Of(status.ScopeResource, t.Source,
				"the connectors in topic "+t.Source+", if it has any, were not all checked: "+err.Error()))
		}
		for i := range found {
			all = append(all, found[i].For(t.Source))
		}
	}
	slices.SortStableFunc(all, func(a, b status.Condition) int { return strings.Compare(a.Subjects[0], b.Subjects[0]) })
	return all
}

// configTopics returns the topics that may be the config topic of a Connect cluster, which has exactly one partition.
// The group of the workers is no evidence, because it disappears soon after they have stopped for a planned move. The
// likeliest topics come first, in case the time runs out.
func configTopics(topics []metasync.Topic) []metasync.Topic {
	var likely, others []metasync.Topic
	for _, t := range topics {
		switch {
		case t.Partitions != 1 || !connectName.MatchString(t.Source):
		case strings.Contains(strings.ToLower(t.Source), "config"):
			likely = append(likely, t)
		default:
			others = append(others, t)
		}
	}
	return append(likely, others...)
}

// readConnectors finds the connectors that would still use the source after a cutover.
func (r *reader) readConnectors(ctx context.Context) {
	candidates := configTopics(r.topics)
	if len(candidates) == 0 {
		return
	}
	r.sourceAddresses = addressesOf(ctx, r.Source)
	check := newAddressCheck(r.Source.Config.Name, r.sourceAddresses, addressesOf(ctx, r.Target), r.topics)
	names := sync.OnceValues(func() ([]string, error) { return r.Source.Groups.TopicNames(ctx) })
	check.onSource = func(topic string) bool {
		all, err := names()
		_, exists := slices.BinarySearch(all, topic)
		return r.recordError(partTopics, err) && exists
	}
	r.connectors = check.read(ctx, r.Source, candidates, sourceName)
}

// ConnectorsUsingSource returns the conditions of the connectors that would still use the source after a failover of the
// topics. It reads only the target, whose copy of the config topic may lag behind the source.
func (j *Job) ConnectorsUsingSource(ctx context.Context, topics []metasync.Topic) []status.Condition {
	candidates := configTopics(topics)
	if len(candidates) == 0 {
		return nil
	}
	// Without an earlier run, an advertised address of the source is reported as an unknown address.
	source := addressesIn(strings.Join(j.deps.Source.Config.Bootstrap, ","))
	j.mu.Lock()
	source = append(source, j.sourceAddresses...)
	j.mu.Unlock()

	mirrored, _ := j.deps.Topics()
	target := addressesOf(ctx, j.deps.Target)
	check := newAddressCheck(j.deps.Source.Config.Name, source, target, slices.Concat(mirrored, topics))
	return check.read(ctx, j.deps.Target, candidates, targetName)
}
