package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/lineage"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
	"github.com/causeway-mirror/causeway/internal/worker"
)

// topicInfo holds the metadata and configs of one topic on one cluster.
type topicInfo struct {
	err        error // the topic's error in the Metadata response
	id         route.TopicID
	partitions int32
	leaderless int
	leaders    map[route.Partition]int32
	replicas   int // replica count of partition 0
	isr        int // size of the smallest ISR among the partitions
	operations wire.Operations
	configs    map[string]string // nil if the principal may not describe the configs
	// configsUnsupported is true if the configs are nil because the brokers have no DescribeConfigs.
	configsUnsupported bool
}

// intConfig returns the value of an integer topic config.
func (t *topicInfo) intConfig(name string) (n int64, ok bool) {
	n, err := strconv.ParseInt(t.configs[name], 10, 64)
	return n, err == nil
}

// topicPair is a source topic and its target topic.
type topicPair struct {
	handler.Topic

	source, target topicInfo
	merged         []*topicPair // all pairs with the same target topic, including this one
}

// sides returns the source topics and the target topics of the pairs.
func sides(pairs []*topicPair) (sources, targets []*topicInfo) {
	for _, t := range pairs {
		sources = append(sources, &t.source)
		targets = append(targets, &t.target)
	}
	return sources, targets
}

// checkTopics checks each selected source topic against its existing or future target topic.
func (p *checker) checkTopics(ctx context.Context, source, target *clusterInfo) {
	const key = "route.topics.include (--topics)"
	if len(p.file.Topics.Include) == 0 { // an empty include list is allowed only for separate controllers and workers
		p.add(result{
			Severity: Warning,
			Key:      key,
			Reason:   "no topics are configured, so none were checked",
			Fix:      "use --topics to check the topics that you plan to add",
		})
		return
	}

	listed, err := source.Control.Metadata(ctx)
	if err != nil {
		p.add(source.failure(result{Key: source.key("topics"), Value: strings.Join(source.Config.Bootstrap, ",")}, err))
		return
	}
	pairs := p.selected(ctx, source, listed.Topics)
	if len(pairs) == 0 {
		p.add(result{
			Severity: Warning,
			Key:      key,
			Value:    strings.Join(p.file.Topics.Include, ","),
			Reason:   "no existing topic would be mirrored",
			Fix:      "create the topics or correct the patterns",
		})
		return
	}
	if p.describePairs(ctx, source, target, pairs) {
		groupByTarget(pairs)
		p.readWriters(ctx, target, pairs)
		for _, t := range pairs {
			p.checkSource(t)
			p.checkRequestSize(target, t)
			p.checkTarget(ctx, target, t)
		}

		p.checkTransactions(ctx, source, pairs)
		p.checkPreservedOffsets(ctx, source, target, pairs)
		p.checkSelfCopy(ctx, source, target, pairs)
		p.checkNonEmptyTargets(ctx, target, pairs)
		p.checkClocks(ctx, source, target, pairs)
		p.checkProgressGroup(ctx, source, target, pairs[0].Source)
		p.checkLoops(ctx, source, target, pairs)
		p.checkConfigSync(pairs)
		p.checkACLSync(ctx, source, target, pairs)
		p.checkInventoryACLs(ctx, source, target)
		p.checkIDExpiration(ctx, target)
		p.add(result{OK, "route.topics", strconv.Itoa(len(pairs)), "topics checked", ""})
	}
}

// checkSelfCopy finds topics that would be mirrored into themselves. It also detects the case where the source and the
// target are the same cluster under different addresses.
func (p *checker) checkSelfCopy(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	from, fromErr := source.Control.Metadata(ctx, pairs[0].Source)
	to, toErr := target.Control.Metadata(ctx, pairs[0].Target)
	if fromErr != nil || toErr != nil || !wire.SameCluster(from, to) { // other checks report an unreachable cluster
		return
	}
	for _, t := range pairs {
		if t.Source == t.Target {
			p.add(result{
				Severity: Error,
				Key:      "route.topics.rename (--rename)",
				Value:    p.file.Topics.Rename,
				Reason:   "the source and target are the same cluster, so the topic would be mirrored onto itself",
				Fix:      "use another target cluster, or rename the target topic",
			}, t.Source)
		}
	}
}

// checkNonEmptyTargets warns if there is no state directory but a target topic already has records. This mirror may
// have written those records in an earlier run that used a different state directory.
func (p *checker) checkNonEmptyTargets(ctx context.Context, target *clusterInfo, pairs []*topicPair) {
	routeConfig := p.file
	if !routeConfig.Coordination.OnDisk() || routeConfig.Start == "latest" || routeConfig.Start == "target" {
		return
	}
	if _, err := os.Stat(routeConfig.Offsets.Dir); !errors.Is(err, os.ErrNotExist) {
		return
	}

	_, topics := sides(pairs)
	ends, _ := target.listOffsets(ctx, topics, wire.AtEnd, false) // partitions that did not respond are skipped
	filled := map[string]bool{}
	for part, end := range ends {
		if end.Offset > 0 {
			filled[part.Topic] = true
		}
	}

	for _, topic := range slices.Sorted(maps.Keys(filled)) {
		p.add(result{
			Severity: Warning,
			Key:      stateKey,
			Value:    routeConfig.Offsets.Dir,
			Reason: "there are no checkpoints, but the target topic has records; " +
				"partitions that were mirrored before will halt",
			Fix: "use the state directory of the mirror that wrote the target topic, " +
				"or resume after the existing records with --start target",
		}, topic)
	}
}

// checkLoops finds topics that other routes would copy back, which creates a replication loop. It reads the lineage
// records, which say where each topic came from. A failure to read the lineage records is only a warning, because a
// mirror also runs without them.
func (p *checker) checkLoops(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	if source.id == "" || target.id == "" { // the mirror also skips loop detection without cluster IDs
		return
	}
	topics := make(map[string]string, len(pairs))
	for _, t := range pairs {
		topics[t.Source] = t.Target
	}

	cfg := lineage.Config{
		Route:     p.file.RouteName().String(),
		Selection: new(worker.Selection(p.file)),
		Drop:      p.file.Loops == config.LoopsDrop,
	}
	watch := lineage.NewWatch(cfg, source.Groups, target.Groups, hclog.NewNullLogger(), nil)
	looping, err := watch.Preview(ctx, lineage.Identity{Source: source.id, Target: target.id, Producer: -1}, topics)
	if err != nil {
		p.add(result{
			Severity: Warning,
			Key:      "route.loops",
			Value:    p.file.Loops,
			Reason:   cause(err),
			Fix:      "grant the missing ACLs (see docs/reference/acls.md); without them, replication loops are not detected",
		})
		return
	}

	for _, topic := range slices.Sorted(maps.Keys(looping)) {
		p.add(result{
			Severity: Error,
			Key:      "route.loops",
			Value:    p.file.Loops,
			Reason:   looping[topic].Error(),
			Fix:      "exclude the topic from one of the routes, or rename the target topic",
		}, topic)
	}
}

// selected returns the topics that would be mirrored. It reports the selected topics that have no valid target.
func (p *checker) selected(ctx context.Context, source *clusterInfo, topics map[string]wire.TopicMetadata) []*topicPair {
	names := slices.Sorted(maps.Keys(topics))
	reasons := map[string]string{}
	var pairs []*topicPair
	for _, name := range names {
		reasons[name] = p.filter.SkipReason(name, topics[name].Internal)
		if reasons[name] != "" {
			continue
		}
		t, err := p.handler.Topic(name)
		if err != nil {
			reasons[name] = err.Error()
			p.add(result{
				Severity: Error,
				Key:      "route.topics.rename (--rename)",
				Value:    p.file.Topics.Rename,
				Reason:   err.Error(),
				Fix:      "exclude the topic, or map it to another target name",
			}, name)
			continue
		}
		pairs = append(pairs, &topicPair{Topic: t})
	}

	if config.SameCluster(p.file.Source.Bootstrap, p.file.Target.Bootstrap) {
		for _, t := range pairs {
			reasons[t.Target] = "the source and target are the same cluster, and this topic is the copy of topic " +
				t.Source
		}
		pairs = slices.DeleteFunc(pairs, func(t *topicPair) bool { return reasons[t.Source] != "" })
	}
	skipReason := func(topic string) string { return reasons[topic] }
	p.checkSelection(ctx, source, p.filter.Lists().Check(selection.Source{Topics: names, SkipReason: skipReason}))
	return pairs
}

// describeTopics returns the metadata of the topics by name, without their configs.
func (s *clusterInfo) describeTopics(ctx context.Context, topics []string) (map[string]*topicInfo, error) {
	all := make(map[string]*topicInfo, len(topics))
	if len(topics) == 0 {
		return all, nil
	}
	metadata, err := s.Control.MetadataWithOperations(ctx, topics...)
	if err != nil {
		return nil, err
	}

	for name, t := range metadata.Topics {
		info := &topicInfo{
			err:        t.Err,
			partitions: int32(len(t.Partitions)),
			leaders:    metadata.Leaders([]string{name}),
			isr:        math.MaxInt,
			operations: t.Operations,
			id:         t.ID,
		}

		for _, part := range t.Partitions {
			if part.Leader < 0 {
				info.leaderless++
			}
			if part.Partition == 0 {
				info.replicas = len(part.Replicas)
			}
			info.isr = min(info.isr, len(part.ISR))
		}
		all[name] = info
	}
	return all, nil
}

// describePairs reads the metadata and configs of the source and target topics from both clusters. If a request fails,
// it adds the failure to the report and returns false.
func (p *checker) describePairs(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) bool {
	for _, side := range []*clusterInfo{source, target} {
		names := make([]string, len(pairs))
		for i, t := range pairs {
			names[i] = t.Source
			if side == target {
				names[i] = t.Target
			}
		}

		at := result{Key: side.key("topics"), Value: strings.Join(side.Config.Bootstrap, ",")}
		infos, err := side.describeTopics(ctx, names)
		if err != nil {
			p.add(side.failure(at, err))
			return false
		}
		if err = side.readConfigs(ctx, infos); err != nil {
			p.add(side.failure(at, err))
			return false
		}

		for i, t := range pairs {
			f := infos[names[i]]
			if f == nil {
				f = &topicInfo{err: kerr.UnknownTopicOrPartition, operations: wire.UnknownOperations}
			}
			if side == source {
				t.source = *f
			} else {
				t.target = *f
			}
		}
	}
	return true
}

// readConfigs reads the configs of the topics that exist. A topic's configs stay nil if the principal may not describe
// them.
func (s *clusterInfo) readConfigs(ctx context.Context, infos map[string]*topicInfo) error {
	configs, failed := s.Admin.DescribeTopicConfigs(ctx, nil, slices.Collect(maps.Keys(infos))...)
	for name, f := range infos {
		err := failed[name]
		f.configs = configs[name]
		f.configsUnsupported = errors.Is(err, errclass.ErrUnsupported)
		if f.err == nil && err != nil && !f.configsUnsupported && errclass.Of(err) != errclass.Authorization {
			return err
		}
	}
	return nil
}

// checkSource checks that a source topic can be read.
func (p *checker) checkSource(pair *topicPair) {
	info := &pair.source
	if info.err != nil {
		p.add(result{
			Severity: Error,
			Key:      "source topic",
			Value:    cause(info.err),
			Reason:   "failed to describe the topic",
			Fix:      "fix the error that the broker reports",
		}, pair.Source)
		return
	}

	p.checkLeaders("source", pair.Source, info)
	if info.operations == wire.UnknownOperations {
		p.add(result{
			Severity: Warning,
			Key:      sourceACLKey,
			Value:    "unknown",
			Reason:   "brokers before Kafka 2.3 do not report authorized operations",
			Fix:      "compare the ACLs with docs/reference/acls.md manually",
		})
	} else if info.operations.Denies(kmsg.ACLOperationRead) {
		p.add(result{
			Severity: Error,
			Key:      sourceACLKey,
			Value:    "no Read",
			Reason:   p.denial("source", onTopic("Read")),
			Fix:      "grant Read on the topic",
		}, pair.Source)
	}
}

func (p *checker) checkLeaders(part, topic string, f *topicInfo) {
	if f.leaderless > 0 {
		p.add(result{
			Severity: Error,
			Key:      part + " leaders",
			Value:    fmt.Sprintf("%d missing", f.leaderless),
			Reason:   "partitions without a leader cannot be mirrored",
			Fix:      "start the brokers that host their replicas",
		}, topic)
	}
}

// checkTarget checks that a target topic can be written, created or expanded.
func (p *checker) checkTarget(ctx context.Context, target *clusterInfo, pair *topicPair) {
	info := &pair.target
	switch class := errclass.Of(info.err); {
	case class == errclass.NotFound:
		p.checkCreation(ctx, target, pair)
		return
	case class == errclass.Authorization:
		p.add(result{
			Severity: Error,
			Key:      targetACLKey,
			Value:    "no Describe",
			Reason:   p.denial("target", onTopic("Describe")),
			Fix:      "grant Write, Read and Describe on the topic",
		}, pair.Target)
		return
	case info.err != nil:
		p.add(result{
			Severity: Error,
			Key:      "target topic",
			Value:    cause(info.err),
			Reason:   "failed to describe the topic",
			Fix:      "fix the error that the broker reports",
		}, pair.Target)
		return
	}

	p.checkLeaders("target", pair.Target, info)
	p.checkTargetACLs(info, pair.Target)
	p.checkGrowth(ctx, target, pair)
	if info.configs == nil {
		p.add(result{
			Severity: Warning,
			Key:      targetACLKey,
			Value:    "no DescribeConfigs",
			Reason:   "size limits cannot be compared, and oversized batches are split only after the broker rejects them",
			Fix:      "grant DescribeConfigs on the topic",
		}, pair.Target)
		return
	}
	p.checkReplicas(pair)
	p.checkLimits(target, pair)
}

// checkTargetACLs compares the authorized operations with the table in docs/reference/acls.md.
func (p *checker) checkTargetACLs(info *topicInfo, topic string) {
	if info.operations == wire.UnknownOperations {
		p.add(result{
			Severity: Warning,
			Key:      targetACLKey,
			Value:    "unknown",
			Reason:   "brokers before Kafka 2.3 do not report authorized operations",
			Fix:      "compare the ACLs with docs/reference/acls.md manually",
		})
		return
	}
	if info.operations.Denies(kmsg.ACLOperationWrite) {
		p.add(result{
			Severity: Error,
			Key:      targetACLKey,
			Value:    "no Write",
			Reason:   p.denial("target", onTopic("Write")) + ": no records can be mirrored",
			Fix:      "grant Write on the topic",
		}, topic)
	}
	if info.operations.Denies(kmsg.ACLOperationRead) && !p.file.AtLeastOnce() {
		const reason = ": after a restart or a lost connection, " +
			"the mirror cannot determine which records were written, and the partition halts"
		p.add(result{
			Severity: Error,
			Key:      targetACLKey,
			Value:    "no Read",
			Reason:   p.denial("target", onTopic("Read")) + reason,
			Fix:      "grant Read on the topic; " + route.AtLeastOnceHint,
		}, topic)
	} else if info.operations.Denies(kmsg.ACLOperationRead) && len(p.file.Sync.Groups.Include) > 0 {
		const reason = ": the offsets of consumer groups cannot be committed"
		p.add(result{
			Severity: Error,
			Key:      targetACLKey,
			Value:    "no Read",
			Reason:   p.denial("target", onTopic("Read")) + reason,
			Fix:      "grant Read on the topic",
		}, topic)
	}
}

// checkCreation checks that the target would create a missing topic. It does not create the topic.
func (p *checker) checkCreation(ctx context.Context, target *clusterInfo, pair *topicPair) {
	const key = "route.topics.create (--create-topics)"
	if !p.file.Topics.Create {
		p.add(result{
			Severity: Error,
			Key:      key,
			Value:    "false",
			Reason:   "the topic does not exist on the target",
			Fix:      "create the topic, or enable topic creation",
		}, pair.Target)
		return
	}
	if !p.validateCreation(ctx, target, pair, result{Key: key, Value: "true"}) {
		return
	}
	p.add(result{OK, key, "true", "the topic does not exist on the target yet and will be created", ""}, pair.Target)
	p.checkDefaults(target, pair)
}

// checkDefaults checks a target topic that does not exist yet. It uses the configs that the topic would be created
// with, as determined by validateCreation.
func (p *checker) checkDefaults(target *clusterInfo, pair *topicPair) {
	p.checkLimits(target, pair)
	if target.configsErr != nil {
		p.add(result{
			Severity: Warning,
			Key:      "target defaults",
			Value:    "unknown",
			Reason:   "cannot read the broker defaults for the new topic",
			Fix:      "grant DescribeConfigs on the cluster, or run the check again after the topic is created",
		}, pair.Target)
		return
	}

	// Problems with the default replication factor are only warnings. A dedicated KRaft controller uses its own
	// default.replication.factor, which can differ from the broker's value that is checked here.
	key := "target default.replication.factor"
	fix := "increase the default replication factor, set route.topics.replication_factor, or create the topic manually"
	replicas, err := strconv.ParseInt(target.configs["default.replication.factor"], 10, 64)
	if n := p.file.Topics.ReplicationFactor; n > 0 {
		key = "route.topics.replication_factor"
		fix = "increase it"
		replicas = int64(n)
		err = nil
	}

	switch least, _ := pair.target.intConfig("min.insync.replicas"); {
	case err != nil:
	case replicas < least:
		p.add(result{
			Severity: Warning,
			Key:      key,
			Value:    decimal(replicas),
			Reason:   fmt.Sprintf("min.insync.replicas is %d, so every produce request with acks=all would fail", least),
			Fix:      fix,
		}, pair.Target)
	case replicas == 1 && pair.source.replicas > 1 && target.brokers > 1:
		p.add(result{
			Severity: Warning,
			Key:      key,
			Value:    decimal(replicas),
			Reason: fmt.Sprintf("the source topic has %d replicas, but the target topic would have only one, "+
				"so one broker failure would lose its data", pair.source.replicas),
			Fix: fix,
		}, pair.Target)
	}
}

// creationRejected returns the finding for a rejected CreateTopics or CreatePartitions request.
func (s *clusterInfo) creationRejected(at result, err error, acl string) result {
	at = s.failure(at, err)
	at.Reason = "the target would reject the request: " + at.Reason
	switch errclass.Of(err) {
	case errclass.Authorization:
		if denied, ok := errors.AsType[*cluster.AuthorizationError](err); ok {
			at.Reason = denied.Denial(onTopic(denied.ACL.Operation))
		}
		at.Fix = "grant " + acl + ", or make the change manually"
	case errclass.Invalid:
		at.Fix = "make the change manually, with values that the broker accepts"
	case errclass.Unreachable, errclass.Authentication, errclass.NotFound, errclass.Exists, errclass.Other:
	}
	return at
}

// checkGrowth checks that each source partition has, or would get, a target partition.
func (p *checker) checkGrowth(ctx context.Context, target *clusterInfo, pair *topicPair) {
	want := pair.source.partitions
	have := pair.target.partitions
	if have >= want || want == 0 {
		return
	}
	_, alignErr := p.handler.Align(pair.Source, want, have)
	at := result{Key: "target partitions", Value: strconv.Itoa(int(have))}
	if !p.file.Topics.AddsPartitions() {
		if alignErr != nil {
			at.Severity = Error
			at.Reason = fmt.Sprintf("the source topic has %d partitions, and route.topics.create is false", want)
			at.Fix = "add partitions, enable route.topics.create, or set route.topics.partition_mismatch to " +
				handler.Modulo
			p.add(at, pair.Target)
		}
		return
	}
	if err := target.Admin.TryPartitions(ctx, pair.Target, want); err != nil {
		at = target.creationRejected(at, err, "the Alter ACL on the topic")
		if alignErr == nil {
			at.Severity = Warning // several source partitions then share a target partition
		}
	} else {
		at.Severity = Warning
		at.Reason = fmt.Sprintf("the source topic has %d partitions, so the mirror will add the missing ones; "+
			"that cannot be undone, and other producers of the topic then map their keys differently", want)
		at.Fix = "to keep the partition count, set route.topics.partition_mismatch to " + handler.Modulo
	}
	p.add(at, pair.Target)
}

// checkReplicas checks that the target topic can accept writes with acks=all, which the mirror uses.
func (p *checker) checkReplicas(pair *topicPair) {
	const key = "target min.insync.replicas"
	want, ok := pair.target.intConfig("min.insync.replicas")
	value := decimal(want)
	switch {
	case !ok || pair.target.partitions == 0:
	case want > int64(pair.target.replicas):
		p.add(result{
			Severity: Error,
			Key:      key,
			Value:    value,
			Reason: fmt.Sprintf("the topic has only %d replicas, so every produce request with acks=all would fail",
				pair.target.replicas),
			Fix: "lower min.insync.replicas, or add replicas",
		}, pair.Target)
	case want > int64(pair.target.isr):
		p.add(result{
			Severity: Error,
			Key:      key,
			Value:    value,
			Reason: fmt.Sprintf("a partition has only %d in-sync replicas, so produce requests to it would fail",
				pair.target.isr),
			Fix: "start the brokers that host the other replicas",
		}, pair.Target)
	}
}

// checkLimits compares the configs of the source and target topics. It reports configs that would make the target
// reject or change a valid source record.
func (p *checker) checkLimits(target *clusterInfo, pair *topicPair) {
	if pair.source.configsUnsupported {
		p.add(result{
			Severity: Warning,
			Key:      "source topic configs",
			Value:    "unknown",
			Reason: "the source's Kafka version cannot report topic configs, so retention and limits cannot be compared, " +
				"and a topic that the mirror creates keeps all records",
			Fix: "set cleanup.policy and retention.ms on the target topic, or in route.sync.configs.overrides",
		}, pair.Source)
		return
	}
	if pair.source.configs == nil {
		p.add(result{
			Severity: Warning,
			Key:      sourceACLKey,
			Value:    "no DescribeConfigs",
			Reason:   "retention and limits cannot be compared",
			Fix:      "grant DescribeConfigs on the topic",
		}, pair.Source)
		return
	}

	from := &pair.source
	to := &pair.target
	codec := to.configs["compression.type"]
	if codec != "" && codec != "producer" && codec != from.configs["compression.type"] {
		p.add(result{
			Severity: Warning,
			Key:      "target compression.type",
			Value:    codec,
			Reason:   "the target brokers recompress every batch, which costs CPU",
			Fix:      "set compression.type=producer on the target topic",
		}, pair.Target)
	}
	if from.configs["compression.type"] == "zstd" && target.versions[kmsg.Produce] < zstdVersion {
		p.add(result{
			Severity: Warning,
			Key:      "source compression.type",
			Value:    "zstd",
			Reason:   "target brokers before Kafka 2.1 do not support zstd, so every batch is rewritten",
			Fix:      "upgrade the target brokers",
		}, pair.Source)
	}
	if to.configs["message.timestamp.type"] == "LogAppendTime" &&
		from.configs["message.timestamp.type"] != "LogAppendTime" {
		p.add(result{
			Severity: Warning,
			Key:      "target message.timestamp.type",
			Value:    "LogAppendTime",
			Reason:   "the target replaces the original timestamps with the append time",
			Fix:      "set message.timestamp.type=CreateTime on the target topic",
		}, pair.Target)
	}
	if topicconfig.RemovesTombstonesWithin(from.configs, time.Hour) {
		p.add(result{
			Severity: Warning,
			Key:      "source delete.retention.ms",
			Value:    from.configs[topicconfig.DeleteRetentionMs],
			Reason:   "if the first copy or an outage of the mirror takes longer, deleted keys can remain on the target",
			Fix:      "increase it on the source topic",
		}, pair.Source)
	}
	p.checkConflicts(pair)
}

func decimal[N ~int16 | ~int32 | ~int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// checkIDExpiration warns if the target's producer.id.expiration.ms cannot be read. The mirror then assumes one day.
func (p *checker) checkIDExpiration(ctx context.Context, target *clusterInfo) {
	const key = "target producer.id.expiration.ms"
	// This is the last check, so it is also responsible for reporting an expired overall timeout.
	err := target.configsErr
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	switch {
	case err == nil || errors.Is(err, context.Canceled):
	case p.file.AtLeastOnce() && ctx.Err() == nil: // no producer ID is used
	case errclass.Of(err) == errclass.Authorization:
		p.add(result{
			Severity: Warning,
			Key:      key,
			Value:    "unknown",
			Reason:   "the mirror's principal may not read this broker config, so the default of one day is assumed",
			Fix:      "grant DescribeConfigs on the cluster if the brokers use a lower value",
		})
	default:
		p.add(target.failure(result{Key: key, Value: "unknown"}, err))
	}
}

// checkSelection reports the configured topic names and patterns that are ignored or match no source topic.
func (p *checker) checkSelection(ctx context.Context, source *clusterInfo, problems []selection.Problem) {
	var missing []string
	for _, problem := range problems {
		if problem.Missing() {
			missing = append(missing, problem.Text)
		}
	}

	infos, err := source.describeTopics(ctx, missing)
	if err != nil {
		p.add(source.failure(result{Key: config.IncludeKey, Value: missing[0]}, err))
	}
	for _, problem := range problems {
		at := result{
			Severity: Warning,
			Key:      problem.Key,
			Value:    problem.Text,
			Reason:   problem.Reason,
			Fix:      cmp.Or(problem.Hint, "correct or remove the entry"),
		}

		switch f := infos[problem.Text]; {
		case f != nil && errclass.Of(f.err) == errclass.Authorization:
			p.add(result{
				Severity: Error,
				Key:      sourceACLKey,
				Value:    "no Describe",
				Reason:   p.denial("source", onTopic("Describe")),
				Fix:      "grant Read and Describe on the topic",
			}, problem.Text)
			continue
		case problem.Missing():
			at.Fix = cmp.Or(problem.Hint, "create the topic or correct the name")
		case problem.Blocking:
			at.Severity = Error
		}
		p.add(at)
	}
}

// checkTransactions warns about source partitions in which an open transaction prevents records from being mirrored.
func (p *checker) checkTransactions(ctx context.Context, source *clusterInfo, pairs []*topicPair) {
	const key = "source transactions"
	if p.file.Isolation != connector.ReadCommitted {
		return
	}
	topics, _ := sides(pairs)
	listEnds := func(ctx context.Context, stable bool) (map[route.Partition]int64, error) {
		listed, err := source.listOffsets(ctx, topics, wire.AtEnd, stable)
		offsets := map[route.Partition]int64{}
		for part, end := range listed {
			offsets[part] = int64(end.Offset)
		}
		return offsets, err
	}
	held, err := logscan.AwaitTransactions(ctx, listEnds, p.transactionWait)
	if err != nil {
		p.add(result{Warning, key, "unknown", err.Error(), "run the check again"})
	}

	for _, h := range held {
		p.add(result{
			Severity: Warning,
			Key:      key,
			Value:    "open",
			Reason:   h.String(),
			Fix:      "if the transaction does not end, find it with kafka-transactions.sh find-hanging",
		})
	}
}

// Keys of the findings about ACLs. Scripts match them in the JSON output, so they must not change.
const (
	sourceACLKey = "source rights"
	targetACLKey = "target rights"
)

// denial describes a missing ACL with the same message that a running mirror would report.
func (p *checker) denial(role string, acl cluster.ACL) string {
	cfg := p.file.Source
	if role == cluster.RoleTarget {
		cfg = p.file.Target
	}
	return cfg.WithRole(role).Identity().Denial(acl)
}

// onTopic returns the ACL for an operation on a topic. The ACL does not name the topic, because one entry of the report
// can list several topics.
func onTopic(operation string) cluster.ACL {
	return cluster.ACL{Operation: operation, Resource: "the topic"}
}

// checkRequestSize warns if the source topic accepts records that do not fit into a request to the target.
func (p *checker) checkRequestSize(target *clusterInfo, t *topicPair) {
	limit, err := strconv.ParseInt(target.configs[wire.MaxRequestSizeKey], 10, 64)
	if largest, known := t.source.intConfig("max.message.bytes"); err == nil && known && limit < largest {
		p.add(result{
			Severity: Warning,
			Key:      "target " + wire.MaxRequestSizeKey,
			Value:    decimal(limit),
			Reason: fmt.Sprintf("the source accepts records of up to %d bytes; "+
				"a record larger than the target's request size limit halts its partition", largest),
			Fix: "increase this setting on the target brokers and restart them",
		}, t.Source)
	}
}
