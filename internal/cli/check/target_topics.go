package check

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/app/controlplane"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// withoutForeign reports the topics whose target topic has, or may have, another owner, and returns the other pairs. The
// route does not start such a topic, so the further checks do not apply to it.
func (p *checker) withoutForeign(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) []*topicPair {
	names := make([]string, len(pairs))
	for i, pair := range pairs {
		names[i] = pair.Source
	}
	names = p.withoutExplainedByMirror(names)
	blocked := controlplane.ForeignFinder(p.file, p.handler, source.Set, target.Set).Find(ctx, names)
	var foreign, unknown []string
	for _, name := range names {
		switch err := blocked[name]; {
		case errors.Is(err, route.ErrForeignTopic):
			foreign = append(foreign, name)
		case errors.Is(err, route.ErrComparisonFailed):
			unknown = append(unknown, name)
		default: // checkTarget reports other errors
			delete(blocked, name)
		}
	}

	if len(foreign) > 0 {
		p.addForeign(foreign)
	}
	if len(unknown) > 0 {
		p.add(result{
			Severity: Error,
			Key:      "target topic",
			Value:    "unknown",
			Reason:   "it is unknown whether the target topic is an earlier copy: " + blocked[unknown[0]].Error(),
			Fix: "correct that error, or repeat the check with a longer --timeout; " +
				"if the topic belongs to another team, add it to route.topics.exclude (--exclude)",
		}, unknown...)
	}
	for name := range blocked {
		delete(p.selectedTopics, name)
	}
	return slices.DeleteFunc(pairs, func(pair *topicPair) bool { return blocked[pair.Source] != nil })
}

// withoutExplainedByMirror removes the source topics that the running mirror selects and does not report. After a move,
// applications write to the target, and only the mirror's state can distinguish their records from those of another team.
func (p *checker) withoutExplainedByMirror(topics []string) []string {
	if p.running == nil || !p.running.Moved {
		return topics
	}
	loaded := *p.file
	loaded.Topics.Include = p.running.Include
	loaded.Topics.Exclude = p.running.Exclude
	filter, _ := loaded.Filter() // the mirror has validated its patterns
	reported, _ := status.Find(p.running.Conditions, status.TopicOnBothClusters)

	return slices.DeleteFunc(topics, func(name string) bool {
		return filter.SkipReason(name, false) == "" && !slices.Contains(reported.Subjects, name)
	})
}

// reportedAsInUse reports whether addForeign has already reported the topics of a condition of the running mirror.
func (p *checker) reportedAsInUse(limit *status.Condition) bool {
	return limit.Code == status.TopicOnBothClusters && slices.ContainsFunc(p.Findings, func(f *Finding) bool {
		omitted := func(name string) bool { return !slices.Contains(f.Topics, name) }
		return f.Code == limit.Code && len(f.Topics) >= limit.Count && !slices.ContainsFunc(limit.Subjects, omitted)
	})
}

// addForeign reports the source topics whose target topics have another owner, with the ways forward.
func (p *checker) addForeign(topics []string) {
	earlierCopy := "use --start target or --start group:NAME"
	if _, atGroup := route.StartGroup(p.file.Start); atGroup || p.file.Start == "target" {
		earlierCopy = "start the route, and run `causeway topics add " + topics[0] + " --existing-copy`"
	}
	match := "{match: '" + selection.Exact(topics[0]) + "', "
	p.addWithCode(status.TopicOnBothClusters, result{
		Severity: Error,
		Key:      "target topic",
		Value:    "in use",
		Reason:   "it " + route.ErrForeignTopic.Error() + ", so the topic is not mirrored",
		Fix: "add it to route.topics.exclude (--exclude), or add a rule to route.topics.rules: " +
			match + "rename: '" + p.file.Source.Name + "." + topics[0] + "'} copies it under another name, and " +
			match + "shared: true} appends to it; if the target topic is unused, delete or recreate it; " +
			"to continue the copy of an earlier mirror, " + earlierCopy,
	}, topics...)
}

// checkLostStateDir warns if there is no state directory, but a target topic already has an earlier copy. This mirror may
// have written it in a run that used a different state directory.
func (p *checker) checkLostStateDir(ctx context.Context, target *clusterInfo, pairs []*topicPair) {
	routeConfig := p.file
	_, atGroup := route.StartGroup(routeConfig.Start)
	if !routeConfig.Coordination.OnDisk() || atGroup || routeConfig.Start == "latest" || routeConfig.Start == "target" {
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
				"or resume after the existing records with --start target or --start group:NAME",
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

	replicas := int64(pair.target.replicas)
	if least, _ := pair.target.intConfig("min.insync.replicas"); 0 < replicas && replicas < least {
		key := "route.topics.replication_factor"
		if index, found := pair.Rules["replication_factor"]; found {
			key = config.RuleKey(index, "replication_factor")
		}
		p.add(result{
			Severity: Warning,
			Key:      key,
			Value:    decimal(replicas),
			Reason:   fmt.Sprintf("min.insync.replicas is %d, so every produce request with acks=all would fail", least),
			Fix:      "increase the replication factor if the target has enough brokers, or lower min.insync.replicas",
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
			Fix: "set cleanup.policy and retention.ms on the target topic, or in route.topics.rules",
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
