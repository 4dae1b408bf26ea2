package topicconfig

import (
	"maps"
	"math"
	"slices"
)

// Source is a source topic that is mirrored into the target topic.
type Source struct {
	Name       string
	Partitions int32
	Configs    map[string]string
	// Rewritten is true if a filter or a transform re-encodes the records.
	Rewritten bool
}

// Target is the target topic.
type Target struct {
	Partitions int32
	Configs    map[string]string
}

// rewriteHeadroom is added to max.message.bytes if records are re-encoded. The mirror splits a batch that has grown,
// but it cannot split a single record that was just below the source's limit.
const rewriteHeadroom = 64 << 10

// Desired returns the configs to set on a target topic. target.Configs holds the values that apply if nothing is set.
// For a new topic, pass the result of BrokerDefaults, or nil if the defaults are unknown.
func (p Policy) Desired(sources []Source, target Target) map[string]string {
	desired := merge(sources, target.Partitions)
	for _, key := range p.Include {
		if value := commonValue(sources, key); value != "" && !slices.Contains(CopiedKeys(), key) {
			desired[key] = value
		}
	}
	policy, overridden := p.Overrides[CleanupPolicy]
	mayDelete := p.excludes(CleanupPolicy) || overridden && parseCleanup(policy).deletes
	// The source topic uses only compaction, so its retention configs have no effect. The target topic may delete by
	// retention, so the target's retention must be unlimited.
	if mayDelete && desired[CleanupPolicy] == "compact" {
		desired[RetentionMs], desired[RetentionBytes] = "-1", "-1"
	}
	if n, known := limit(desired, MaxMessageBytes); known && slices.ContainsFunc(sources, Source.reencoded) {
		desired[MaxMessageBytes] = formatLimit(MaxMessageBytes, min(add(n, rewriteHeadroom), math.MaxInt32))
	}
	desired[TimestampType] = "CreateTime"
	// The source broker validated a record's timestamp when the record was produced. The target broker validates it
	// again when the record is mirrored, which can be any time later, and it uses a different clock. Any finite
	// timestamp limit on the target could therefore reject a valid record.
	for _, key := range boundsToLift(target.Configs) {
		desired[key] = Unlimited
	}
	if legacyFormat(target.Configs) {
		desired[MessageFormatVersion] = batchFormat
	}
	maps.DeleteFunc(desired, func(key, _ string) bool { return p.excludes(key) })
	maps.Copy(desired, p.Overrides)
	return desired
}

// commonValue returns the value of a config if all source topics have the same one, and otherwise "".
func commonValue(sources []Source, key string) string {
	if len(sources) == 0 || slices.ContainsFunc(sources, func(s Source) bool { return s.Configs[key] != sources[0].Configs[key] }) {
		return ""
	}
	return sources[0].Configs[key]
}

func (s Source) reencoded() bool { return s.Rewritten || legacyFormat(s.Configs) }

// boundsToLift returns the names of the timestamp limit configs that must be set to unlimited on the target topic. It
// chooses them based on the target broker's defaults. If it is unknown which of these configs the target supports, it
// returns all of them.
func boundsToLift(defaults map[string]string) []string {
	switch difference := defaults[TimestampDifferenceMaxMs]; {
	case defaults[TimestampBeforeMaxMs] != "" && (difference == "" || difference == Unlimited):
		// The deprecated key is set only where it is needed, because it is invalid after an upgrade to Kafka 4.
		return []string{TimestampBeforeMaxMs, TimestampAfterMaxMs}
	case defaults[TimestampBeforeMaxMs] == "" && difference != "":
		return []string{TimestampDifferenceMaxMs}
	default:
		return timestampBounds()
	}
}

// merge combines the configs of several source topics, so that the target topic retains every record that any of the
// sources retains. If there is only one source topic and it has the same partition count as the target, merge returns
// its configs unchanged.
func merge(sources []Source, partitions int32) map[string]string {
	merged := map[string]string{}
	policy, known := commonCleanup(sources)
	switch {
	case !known:
	case policy.compacts && policy.deletes:
		merged[CleanupPolicy] = "compact,delete"
	case policy.compacts:
		merged[CleanupPolicy] = "compact"
	default:
		merged[CleanupPolicy] = "delete"
	}
	for _, s := range sources {
		for _, key := range CopiedKeys() {
			mergeKey(merged, key, s, partitions)
		}
	}
	if known && policy == (cleanup{}) { // the sources share no cleanup policy, so the target must keep everything
		merged[RetentionMs], merged[RetentionBytes] = "-1", "-1"
	}
	return merged
}

// commonCleanup returns the cleanup policies (compact, delete) that all source topics have in common.
func commonCleanup(sources []Source) (common cleanup, known bool) {
	common = cleanup{compacts: true, deletes: true}
	for _, s := range sources {
		if text, ok := s.Configs[CleanupPolicy]; ok {
			policy := parseCleanup(text)
			common, known = cleanup{common.compacts && policy.compacts, common.deletes && policy.deletes}, true
		}
	}
	return common, known
}

// mergeKey updates one config of a target topic that receives several source topics. If the source topic s needs a
// higher value than the merged config has so far, mergeKey raises the value.
func mergeKey(merged map[string]string, key string, s Source, partitions int32) {
	if codec := s.Configs[key]; key == CompressionType && codec != "" {
		if merged[key] != "" && merged[key] != codec {
			codec = "producer"
		}
		merged[key] = codec
		return
	}
	n, numeric := limit(s.Configs, key)
	if !numeric {
		return
	}
	before, _ := limit(merged, key)
	// retention.bytes applies per partition, and one target partition can hold several source partitions.
	if key == RetentionBytes {
		sharing := (int64(s.Partitions)-1)/int64(max(partitions, 1)) + 1
		n = add(before, multiply(n, max(sharing, 1)))
	}
	merged[key] = formatLimit(key, max(before, n))
}
