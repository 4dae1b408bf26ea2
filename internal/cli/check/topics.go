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

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/connector"
	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/app/engine"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/loops"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// topicInfo are what a cluster says of one topic.
type topicInfo struct {
	err        error // why it says nothing
	partitions int32
	leaderless int
	leaders    map[route.Partition]int32
	replicas   int // of its first partition
	isr        int // the fewest of a partition
	operations int32
	configs    map[string]string // nil if they may not be read
}

// setting is a number among the topic's settings.
func (t *topicInfo) setting(name string) (n int64, ok bool) {
	n, err := strconv.ParseInt(t.configs[name], 10, 64)
	return n, err == nil
}

// topicPair is a topic and its copy.
type topicPair struct {
	handler.Topic

	source, target topicInfo
	merged         []*topicPair // all pairs with the same target topic, including this one
}

// checkTopics compares the topics that would be mirrored with what they would become.
func (p *checker) checkTopics(ctx context.Context, source, target *clusterInfo) {
	const key = "route.topics.include (--topics)"
	if len(p.file.Route.Topics.Include) == 0 { // of a cluster only
		p.add(result{Warning, key, "", "topics are added by hand, so none was looked at", "name with --topics those that you will add"})
		return
	}
	topics, err := source.admin.Topics(ctx)
	if err != nil {
		p.add(source.failure(result{Key: source.key("topics"), Value: strings.Join(source.cfg.Bootstrap, ",")}, err))
		return
	}
	pairs := p.selected(ctx, source, topics)
	if len(pairs) == 0 {
		p.add(result{Warning, key, strings.Join(p.file.Route.Topics.Include, ","), "no topic that is there is mirrored", "create one, or name others"})
		return
	}
	if p.describePairs(ctx, source, target, pairs) {
		groupByTarget(pairs)
		for _, t := range pairs {
			p.checkSource(t)
			p.checkRequestSize(target, t)
			p.checkTarget(ctx, target, t)
		}
		p.checkTransactions(ctx, source, pairs)
		p.checkSelfCopy(ctx, source, target, pairs)
		p.checkNonEmptyTargets(ctx, target, pairs)
		p.checkClocks(ctx, source, target, pairs)
		p.checkLoops(ctx, source, target, pairs)
		p.checkIDExpiration(ctx, target)
		p.add(result{OK, "route.topics", strconv.Itoa(len(pairs)), "topics looked at", ""})
	}
}

// checkSelfCopy finds topics that would be copied onto themselves, also if the cluster is configured under two addresses.
func (p *checker) checkSelfCopy(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	from, fromErr := source.client.Metadata(ctx, pairs[0].Source)
	to, toErr := target.client.Metadata(ctx, pairs[0].Target)
	if fromErr != nil || toErr != nil || !wire.OneCluster(from, to) { // other checks report an unreachable cluster
		return
	}
	for _, t := range pairs {
		if t.Source == t.Target {
			p.add(result{
				Error, "route.topics.rename (--rename)", p.file.Route.Topics.Rename,
				"source and target are one cluster, and it would be copied onto itself", "name another cluster, or give the copy another name",
			}, t.Source)
		}
	}
}

// checkNonEmptyTargets warns if there is no state directory but a target topic has records. This mirror may have written them
// with another directory.
func (p *checker) checkNonEmptyTargets(ctx context.Context, target *clusterInfo, pairs []*topicPair) {
	s := p.file
	if _, err := os.Stat(s.Offsets.Dir); p.file.Clustered() || s.Route.Start == "latest" || s.Route.Start == "target" || !errors.Is(err, os.ErrNotExist) {
		return
	}
	var topics []*topicInfo
	for _, t := range pairs {
		topics = append(topics, &t.target)
	}
	ends, _ := target.listOffsets(ctx, topics, wire.AtEnd, false) // a partial result is still useful
	filled := map[string]bool{}
	for part, end := range ends {
		if end.Offset > 0 {
			filled[part.Topic] = true
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(filled)) {
		p.add(result{
			Warning, stateKey, s.Offsets.Dir, "there are no checkpoints, and the target has been written to: partitions that were mirrored before will halt",
			"use the state directory of the mirror that wrote it, or resume after its records with --start target",
		}, topic)
	}
}

// checkLoops finds topics that other routes would copy back. Unreadable loop markers do not stop a mirror, so they are a warning.
func (p *checker) checkLoops(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) {
	if source.id == "" || target.id == "" { // the mirror also skips loop detection without cluster IDs
		return
	}
	topics := make(map[string]string, len(pairs))
	for _, t := range pairs {
		topics[t.Source] = t.Target
	}
	cfg := loops.Config{Route: p.file.RouteName().String(), Takes: new(engine.Selection(p.file)), Drop: p.file.Route.Loops == config.LoopsDrop}
	watch := loops.NewWatch(cfg, source.admin, target.admin, hclog.NewNullLogger(), nil)
	refused, err := watch.Preview(ctx, loops.Ends{Source: source.id, Target: target.id, Producer: -1}, topics)
	if err != nil {
		p.add(result{Warning, "route.loops", p.file.Route.Loops, cause(err), "grant what the brokers refuse, see docs/security.md: till then loops aren't noticed"})
		return
	}
	for _, topic := range slices.Sorted(maps.Keys(refused)) {
		p.add(result{Error, "route.loops", p.file.Route.Loops, refused[topic].Error(), "exclude the topic, here or there, or give it another name"}, topic)
	}
}

// selected returns the topics that would be mirrored. It reports the selected topics that have no valid target.
func (p *checker) selected(ctx context.Context, source *clusterInfo, topics map[string]cluster.Topic) []*topicPair {
	names, reasons := slices.Sorted(maps.Keys(topics)), map[string]string{}
	var pairs []*topicPair
	for _, name := range names {
		if reasons[name] = p.filter.Refusal(name, topics[name].Internal); reasons[name] != "" {
			continue
		}
		t, err := p.handler.Topic(name)
		if err != nil {
			reasons[name] = err.Error()
			p.add(result{Error, "route.topics.rename (--rename)", p.file.Route.Topics.Rename, err.Error(), "exclude it, or give it another name"}, name)
			continue
		}
		pairs = append(pairs, &topicPair{Topic: t})
	}
	if config.SameCluster(p.file.Route.Source.Bootstrap, p.file.Route.Target.Bootstrap) {
		for _, t := range pairs {
			reasons[t.Target] = "source and target are one cluster, and it is the copy of topic " + t.Source
		}
		pairs = slices.DeleteFunc(pairs, func(t *topicPair) bool { return reasons[t.Source] != "" })
	}
	refusal := func(topic string) string { return reasons[topic] }
	p.checkSelection(ctx, source, p.filter.Lists().Check(selection.Source{Topics: names, Refusal: refusal}))
	return pairs
}

// facts describes topics by name, without their configs.
func (s *clusterInfo) facts(ctx context.Context, topics []string) (map[string]*topicInfo, error) {
	all := make(map[string]*topicInfo, len(topics))
	if len(topics) == 0 {
		return all, nil
	}
	metadata, err := describe(ctx, s.client, topics)
	if err != nil {
		return nil, err
	}
	for i := range metadata.Topics {
		t := &metadata.Topics[i]
		if t.Topic == nil {
			continue
		}
		f := &topicInfo{err: kerr.ErrorForCode(t.ErrorCode), partitions: int32(len(t.Partitions)), isr: math.MaxInt, operations: unknownOperations}
		if metadata.Version >= 8 { // KIP-430
			f.operations = t.AuthorizedOperations
		}
		f.leaders = make(map[route.Partition]int32, len(t.Partitions))
		for j := range t.Partitions {
			part := &t.Partitions[j]
			f.leaders[route.Partition{Topic: *t.Topic, Partition: part.Partition}] = part.Leader
			if part.Leader < 0 {
				f.leaderless++
			}
			if part.Partition == 0 {
				f.replicas = len(part.Replicas)
			}
			f.isr = min(f.isr, len(part.ISR))
		}
		all[*t.Topic] = f
	}
	return all, nil
}

// describePairs reads the metadata and configs of the pairs from both clusters. It reports a failed request and returns false.
func (p *checker) describePairs(ctx context.Context, source, target *clusterInfo, pairs []*topicPair) bool {
	for _, side := range []*clusterInfo{source, target} {
		names := make([]string, len(pairs))
		for i, t := range pairs {
			names[i] = t.Source
			if side == target {
				names[i] = t.Target
			}
		}
		facts, err := side.facts(ctx, names)
		if err == nil {
			err = side.readConfigs(ctx, facts)
		}
		if err != nil {
			p.add(side.failure(result{Key: side.key("topics"), Value: strings.Join(side.cfg.Bootstrap, ",")}, err))
			return false
		}
		for i, t := range pairs {
			f := facts[names[i]]
			if f == nil {
				f = &topicInfo{err: kerr.UnknownTopicOrPartition, operations: unknownOperations}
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

// readConfigs reads the configs of the topics that exist. They stay nil where the principal may not describe them.
func (s *clusterInfo) readConfigs(ctx context.Context, facts map[string]*topicInfo) error {
	configs, failed := s.admin.DescribeTopicConfigs(ctx, nil, slices.Collect(maps.Keys(facts))...)
	for name, f := range facts {
		if err := failed[name]; f.err == nil && err != nil && cluster.Classify(err) != cluster.Authorization {
			return err
		}
		f.configs = configs[name]
	}
	return nil
}

// checkSource checks that a source topic can be read.
func (p *checker) checkSource(t *topicPair) {
	f := &t.source
	if f.err != nil {
		p.add(result{Error, "source topic", cause(f.err), "it can't be described", "mend what the broker says"}, t.Source)
		return
	}
	p.checkLeaders("source", t.Source, f)
	if f.operations == unknownOperations {
		p.add(result{Warning, "source rights", "unknown", "the brokers do not tell them (before Kafka 2.3)", "compare with docs/security.md by hand"})
	} else if !allows(f.operations, kmsg.ACLOperationRead) {
		p.add(result{Error, "source rights", "no Read", p.denial("source", onTopic("Read")), "grant Read on the topic"}, t.Source)
	}
}

func (p *checker) checkLeaders(part, topic string, f *topicInfo) {
	if f.leaderless > 0 {
		p.add(result{Error, part + " leaders", fmt.Sprintf("%d missing", f.leaderless), "partitions without a leader stand still", "start the brokers that hold them"}, topic)
	}
}

// checkTarget checks that a target topic can be written, created or expanded.
func (p *checker) checkTarget(ctx context.Context, target *clusterInfo, t *topicPair) {
	f := &t.target
	switch class := cluster.Classify(f.err); {
	case class == cluster.NotFound:
		p.checkCreation(ctx, target, t)
		return
	case class == cluster.Authorization:
		p.add(result{Error, "target rights", "no Describe", p.denial("target", onTopic("Describe")), "grant Write, Read and Describe on the topic"}, t.Target)
		return
	case f.err != nil:
		p.add(result{Error, "target topic", cause(f.err), "it can't be described", "mend what the broker says"}, t.Target)
		return
	}
	p.checkLeaders("target", t.Target, f)
	p.checkTargetACLs(f, t.Target)
	p.checkGrowth(ctx, target, t)
	if f.configs == nil {
		p.add(result{Warning, "target rights", "no DescribeConfigs", "limits can't be compared, nor batches split before the broker refuses them", "grant DescribeConfigs on the topic"}, t.Target)
		return
	}
	p.checkReplicas(t)
	p.checkLimits(target, t)
}

// checkTargetACLs compares the authorized operations with the table in docs/security.md.
func (p *checker) checkTargetACLs(f *topicInfo, topic string) {
	if f.operations == unknownOperations {
		p.add(result{Warning, "target rights", "unknown", "the brokers do not tell them (before Kafka 2.3)", "compare with docs/security.md by hand"})
		return
	}
	for _, needed := range []struct {
		op           kmsg.ACLOperation
		name, reason string
	}{
		{kmsg.ACLOperationWrite, "Write", "nothing can be copied"},
		{kmsg.ACLOperationRead, "Read", "after a restart or a lost connection it can't be found out what arrived, and the partition halts"},
	} {
		if !allows(f.operations, needed.op) {
			p.add(result{Error, "target rights", "no " + needed.name, p.denial("target", onTopic(needed.name)) + ": " + needed.reason, "grant " + needed.name + " on the topic"}, topic)
		}
	}
}

// checkCreation asks the target whether it would create a topic, without creating it.
func (p *checker) checkCreation(ctx context.Context, target *clusterInfo, t *topicPair) {
	const key = "route.topics.create (--create-topics)"
	if !p.file.Route.Topics.Create {
		p.add(result{Error, key, "false", "the target does not have it", "create it, or let the mirror do it"}, t.Target)
		return
	}
	if !p.validateCreation(ctx, target, t, result{Key: key, Value: "true"}) {
		return
	}
	p.add(result{OK, key, "true", "the target does not have it yet and would create it", ""}, t.Target)
	p.checkDefaults(target, t)
}

// checkDefaults checks a topic as it would be created, with the configs that validateCreation has found.
func (p *checker) checkDefaults(target *clusterInfo, t *topicPair) {
	p.checkLimits(target, t)
	if target.configsErr != nil {
		p.add(result{Warning, "target defaults", "unknown", "what it would be created with can't be read", "grant DescribeConfigs on the cluster, or check again once it is there"}, t.Target)
		return
	}
	// No more than warnings: controllers that run apart from the brokers go by a default.replication.factor of their own.
	key, remedy := "target default.replication.factor", "raise it, set route.topics.replication_factor, or create the topic by hand"
	replicas, err := strconv.ParseInt(target.configs["default.replication.factor"], 10, 64)
	if n := p.file.Route.Topics.ReplicationFactor; n > 0 {
		key, remedy, replicas, err = "route.topics.replication_factor", "raise it", int64(n), nil
	}
	switch least, _ := t.target.setting("min.insync.replicas"); {
	case err != nil:
	case replicas < least:
		p.add(result{Warning, key, decimal(replicas), fmt.Sprintf("min.insync.replicas is %d, so nothing could be produced with acks=all", least), remedy}, t.Target)
	case replicas == 1 && t.source.replicas > 1 && target.brokers > 1:
		p.add(result{Warning, key, decimal(replicas), fmt.Sprintf("the source has %d replicas, and the copy would be lost with one broker", t.source.replicas), remedy}, t.Target)
	}
}

// creationRejected says why the target would not make or grow a topic.
func (s *clusterInfo) creationRejected(at result, err error, right string) result {
	at = s.failure(at, err)
	at.Reason = "the target would refuse it: " + at.Reason
	switch cluster.Classify(err) {
	case cluster.Authorization:
		if denied, ok := errors.AsType[*cluster.AuthorizationError](err); ok {
			at.Reason = denied.Denial(onTopic(denied.ACL.Operation))
		}
		at.Remedy = "grant " + right + ", or do it by hand"
	case cluster.Invalid:
		at.Remedy = "do it by hand as the broker wants it"
	case cluster.Unreachable, cluster.Authentication, cluster.NotFound, cluster.Exists, cluster.Other:
	}
	return at
}

// checkGrowth checks that each source partition has, or would get, a target partition.
func (p *checker) checkGrowth(ctx context.Context, target *clusterInfo, t *topicPair) {
	want, have := t.source.partitions, t.target.partitions
	if have >= want || want == 0 {
		return
	}
	_, alignErr := p.handler.Align(t.Source, want, have)
	at := result{Key: "target partitions", Value: strconv.Itoa(int(have))}
	if !p.file.Route.Topics.Create {
		if alignErr != nil {
			at.Severity, at.Reason = Error, fmt.Sprintf("the source has %d, and route.topics.create is false", want)
			at.Remedy = "add partitions, let the mirror do it, or set route.topics.roleition_mismatch to " + handler.Modulo
			p.add(at, t.Target)
		}
		return
	}
	if err := target.admin.TryPartitions(ctx, t.Target, want); err != nil {
		at = target.creationRejected(at, err, "Alter on the topic")
		if alignErr == nil {
			at.Severity = Warning // they share partitions then
		}
	} else {
		at.Severity, at.Reason = OK, fmt.Sprintf("the source has %d; the mirror would add the others", want)
	}
	p.add(at, t.Target)
}

// checkReplicas: we produce with acks=all.
func (p *checker) checkReplicas(t *topicPair) {
	const key = "target min.insync.replicas"
	want, ok := t.target.setting("min.insync.replicas")
	value := decimal(want)
	switch {
	case !ok || t.target.partitions == 0:
	case want > int64(t.target.replicas):
		p.add(result{Error, key, value, fmt.Sprintf("there are only %d replicas, so nothing can be produced with acks=all", t.target.replicas), "lower it, or add replicas"}, t.Target)
	case want > int64(t.target.isr):
		p.add(result{Error, key, value, fmt.Sprintf("a partition has only %d in-sync replicas now, so nothing can be produced to it", t.target.isr), "start the brokers that hold the others"}, t.Target)
	}
}

// checkLimits finds configs with which the target rejects or changes records that the source accepts.
func (p *checker) checkLimits(target *clusterInfo, t *topicPair) {
	if t.source.configs == nil {
		p.add(result{Warning, "source rights", "no DescribeConfigs", "retention and limits cannot be compared", "grant DescribeConfigs on the topic"}, t.Source)
		return
	}
	from, to := &t.source, &t.target
	if s, d := from.configs["compression.type"], to.configs["compression.type"]; d != "" && d != "producer" && d != s {
		p.add(result{Warning, "target compression.type", d, "its brokers compress each batch anew, at their expense", "set it to producer"}, t.Target)
	}
	if from.configs["compression.type"] == "zstd" && target.oldest[kmsg.Produce] < zstdVersion {
		p.add(result{Warning, "source compression.type", "zstd", "the target's brokers do not know it (before Kafka 2.1), so each batch is rewritten", "upgrade them"}, t.Source)
	}
	if to.configs["message.timestamp.type"] == "LogAppendTime" && from.configs["message.timestamp.type"] != "LogAppendTime" {
		p.add(result{Warning, "target message.timestamp.type", "LogAppendTime", "records get the time of their copy in place of their own", "set it to CreateTime"}, t.Target)
	}
	p.checkConflicts(t)
}

func decimal[N ~int16 | ~int32 | ~int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// checkIDExpiration: a day is assumed where it can't be read.
func (p *checker) checkIDExpiration(ctx context.Context, target *clusterInfo) {
	const key = "target producer.id.expiration.ms"
	err := cmp.Or(ctx.Err(), target.configsErr) // this check runs last, so it reports an expired timeout
	switch {
	case err == nil || errors.Is(err, context.Canceled):
	case cluster.Classify(err) == cluster.Authorization:
		p.add(result{Warning, key, "unknown", "the mirror's user may not read it; a day is assumed", "grant DescribeConfigs on the cluster if it is set lower"})
	default:
		p.add(target.failure(result{Key: key, Value: "unknown"}, err))
	}
}

// checkSelection reports the entries of topic lists that are ignored or match nothing.
func (p *checker) checkSelection(ctx context.Context, source *clusterInfo, problems []selection.Problem) {
	var missing []string
	for _, problem := range problems {
		if problem.Reason == selection.ReasonMissing {
			missing = append(missing, problem.Text)
		}
	}
	facts, err := source.facts(ctx, missing)
	if err != nil {
		p.add(source.failure(result{Key: config.IncludeKey, Value: missing[0]}, err))
	}
	for _, problem := range problems {
		at := result{Warning, problem.Key, problem.Text, problem.Reason, cmp.Or(problem.Hint, "correct or remove the entry")}
		switch f := facts[problem.Text]; {
		case f != nil && cluster.Classify(f.err) == cluster.Authorization:
			p.add(result{Error, "source rights", "no Describe", p.denial("source", onTopic("Describe")), "grant Read and Describe on the topic"}, problem.Text)
			continue
		case problem.Reason == selection.ReasonMissing:
			at.Remedy = cmp.Or(problem.Hint, "create the topic or correct the name")
		case problem.Blocking:
			at.Severity = Error
		}
		p.add(at)
	}
}

// checkTransactions warns of source partitions that have records held back.
func (p *checker) checkTransactions(ctx context.Context, source *clusterInfo, pairs []*topicPair) {
	const key = "source transactions"
	if p.file.Route.Isolation != connector.ReadCommitted {
		return
	}
	var topics []*topicInfo
	for _, t := range pairs {
		topics = append(topics, &t.source)
	}
	held, err := logscan.AwaitTransactions(ctx, func(ctx context.Context, stable bool) (map[route.Partition]int64, error) {
		listed, err := source.listOffsets(ctx, topics, wire.AtEnd, stable)
		offsets := map[route.Partition]int64{}
		for part, end := range listed {
			offsets[part] = int64(end.Offset)
		}
		return offsets, err
	}, p.transactionWait)
	if err != nil {
		p.add(result{Warning, key, "unknown", err.Error(), "run the check again"})
	}
	for _, h := range held {
		p.add(result{Warning, key, "open", h.String(), "if it does not end, find it with kafka-transactions.sh find-hanging"})
	}
}
