package topicconfig

import (
	"cmp"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Source is a source topic that is mirrored into the target topic.
type Source struct {
	Partitions int32
	Configs    map[string]string
	// Set has the configs that are set on the topic itself. Only Remaining reads it.
	Set map[string]string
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
	mayDelete := p.excludes(CleanupPolicy) && !p.reversed || overridden && parseCleanup(policy).deletes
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

	if LegacyFormat(target.Configs) {
		desired[MessageFormatVersion] = batchFormat
	}
	maps.DeleteFunc(desired, func(key, _ string) bool { return p.excludes(key) })
	maps.Copy(desired, p.Overrides)
	return desired
}

// commonValue returns the value of a config if all source topics have the same one, and otherwise "".
func commonValue(sources []Source, key string) string {
	differs := func(s Source) bool { return s.Configs[key] != sources[0].Configs[key] }
	if len(sources) == 0 || slices.ContainsFunc(sources, differs) {
		return ""
	}
	return sources[0].Configs[key]
}

func (s Source) reencoded() bool { return s.Rewritten || LegacyFormat(s.Configs) }

// boundsToLift returns the names of the timestamp limit configs that must be set to unlimited on the target topic. It
// chooses them based on the target broker's defaults. If it is unknown which of these configs the target supports, it
// returns all of them.
func boundsToLift(defaults map[string]string) []string {
	switch difference := defaults[TimestampDifferenceMaxMs]; {
	case defaults[TimestampBeforeMaxMs] != "" && (difference == "" || IsUnlimited(TimestampDifferenceMaxMs, difference)):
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
			common = cleanup{common.compacts && policy.compacts, common.deletes && policy.deletes}
			known = true
		}
	}
	return common, known
}

// mergeKey updates one config of a target topic that receives several source topics. If the source topic needs a
// higher value than the merged config has so far, mergeKey raises the value.
func mergeKey(merged map[string]string, key string, source Source, partitions int32) {
	if codec := source.Configs[key]; key == CompressionType && codec != "" {
		if merged[key] != "" && merged[key] != codec {
			codec = "producer"
		}
		merged[key] = codec
		return
	}

	n, numeric := number(source.Configs[key])
	if !numeric {
		return
	}
	before, _ := number(merged[key])
	// retention.bytes applies per partition, and one target partition can hold several source partitions.
	if key == RetentionBytes {
		sharing := (int64(source.Partitions)-1)/int64(max(partitions, 1)) + 1
		n = add(before, multiply(n, max(sharing, 1)))
	}
	merged[key] = formatLimit(key, max(before, n))
}

// Changes returns the desired configs whose effective values on an existing target topic are different.
func (p Policy) Changes(sources []Source, target Target) map[string]string {
	changes := p.Desired(sources, target)
	maps.DeleteFunc(changes, func(key, want string) bool {
		have, known := target.Configs[key]
		if !known { // an old target lacks some of the copied configs; only a config that the user named is attempted
			return p.Overrides[key] == "" && !slices.Contains(p.Include, key)
		}
		return SameValue(key, have, want)
	})
	return changes
}

// Raises returns the Changes that let a target topic keep and accept more records, if it has a conflict. None of them
// makes the topic delete earlier, whichever of the others the target rejects.
func (p Policy) Raises(sources []Source, target Target) map[string]string {
	conflicting := map[string]bool{}
	for _, c := range p.Conflicts(sources, target) {
		if c.Effect != KeepsMore {
			conflicting[c.Key] = true
		}
	}
	if len(conflicting) == 0 {
		return nil
	}

	changes, _ := p.Hold(target.Configs, p.Changes(sources, target))
	maps.DeleteFunc(changes, func(key, value string) bool {
		return NeedsOthersFirst(target.Configs, key, value) || !conflicting[key] && !LimitsRetention(key)
	})
	return changes
}

// Agrees reports whether a target topic has the same value for a config as its source topics, and the policy asks for no
// other value. A change of such a config is only a preference of the mirror, such as an unlimited timestamp bound.
func (p Policy) Agrees(sources []Source, target Target, key string) bool {
	return p.Overrides[key] == "" && SameValue(key, commonValue(sources, key), target.Configs[key])
}

// Differences describes how a target topic differs from the configs that are set on one of its source topics, such as
// "min.insync.replicas=2 on the source and 1 on the target". It omits the differences that the mirror needs or that the
// policy asks for.
func (p Policy) Differences(set map[string]string, sources []Source, target Target) (found []string) {
	changes := p.Changes(sources, target)
	set = forTarget(set, target)
	for _, key := range slices.Sorted(maps.Keys(set)) {
		have := target.Configs[key]
		switch {
		case SameValue(key, set[key], have): // also despite an override, which a topic lacks if the route has not created it
		case p.excludes(key), SameValue(key, cmp.Or(p.Overrides[key], set[key]), have):
		case slices.Contains(CopiedKeys(), key) && changes[key] == "": // several sources share the target topic
		case key == MaxMessageBytes && limitOrUnlimited(target.Configs, key) > limitOrUnlimited(set, key):
		case ElectsCleanly(key, have), !HasEffect(key, target.Configs):
		case p.Overrides[key] != "":
			found = append(found, key+"="+p.Overrides[key]+" in route.topics.rules and "+cmp.Or(have, "no such config")+" on the target")
		default:
			found = append(found, key+"="+set[key]+" on the source and "+cmp.Or(have, "no such config")+" on the target")
		}
	}
	return found
}

// DescribeChange returns a text such as "set retention.ms=7200000 on target topic orders (was 3600000)".
func DescribeChange(topic, key, current, desired string) string {
	return "set " + key + "=" + desired + " on target topic " + topic + " (was " + cmp.Or(current, "unset") + ")"
}

// ElectsCleanly reports whether a config forbids unclean leader elections. A standby needs that value, so it is not reported
// as a difference from the source.
func ElectsCleanly(key, value string) bool {
	return key == UncleanElection && SameValue(key, value, "false")
}

// Remaining returns the configs that a target topic should get when it is promoted: those that are set on its source
// topics and are not synced, and those for which Desired has other values than the source. A config is omitted if the
// source topics disagree. The result ignores the overrides, except for that of max.message.bytes.
func (p Policy) Remaining(sources []Source, target Target) map[string]string {
	sources = slices.Clone(sources)
	keys := []string{TimestampType}
	var replicas int64
	for i, s := range sources {
		set := forTarget(s.Set, target)
		keys = slices.AppendSeq(keys, maps.Keys(set))
		sources[i].Configs = With(s.Configs, set)
		n, _ := limit(s.Configs, MinInsyncReplicas)
		replicas = max(replicas, n)
	}

	remaining := map[string]string{}
	for _, key := range keys {
		if !slices.Contains(CopiedKeys(), key) && !slices.Contains(p.Include, key) {
			remaining[key] = commonValue(sources, key)
		}
	}

	// The durability of a topic often comes from the default of its brokers, so a higher effective value counts too.
	if _, set := remaining[MinInsyncReplicas]; set || replicas > limitOrUnlimited(target.Configs, MinInsyncReplicas) {
		remaining[MinInsyncReplicas] = formatLimit(MinInsyncReplicas, replicas)
	}
	// The mirror raises the size limit, so the source's default counts too, unless the target is known to have no such config.
	lacksSizeLimit := len(target.Configs) > 0 && target.Configs[MaxMessageBytes] == ""
	if !lacksSizeLimit || slices.Contains(keys, MaxMessageBytes) {
		remaining[MaxMessageBytes] = cmp.Or(p.Overrides[MaxMessageBytes], merge(sources, target.Partitions)[MaxMessageBytes])
	}
	maps.DeleteFunc(remaining, func(key, value string) bool { return value == "" || p.excludes(key) })
	return remaining
}

// forTarget returns the configs that are set on a source topic and that matter to applications, with the target's names
// for the timestamp limits. An unlimited value is omitted, because a mirror sets that on its own target topics.
func forTarget(set map[string]string, target Target) map[string]string {
	set = With(set, nil)
	if target.Configs[TimestampBeforeMaxMs] != "" && set[TimestampDifferenceMaxMs] != "" {
		for _, key := range []string{TimestampBeforeMaxMs, TimestampAfterMaxMs} {
			set[key] = cmp.Or(set[activeBound(set, key)], Unlimited)
		}
		delete(set, TimestampDifferenceMaxMs)
	}
	maps.DeleteFunc(set, func(key, value string) bool {
		return notCompared.MatchString(key) || slices.Contains(timestampBounds(), key) && IsUnlimited(key, value)
	})
	return set
}

// notCompared matches the configs of a partition reassignment, and the message format, for which the mirror needs its
// own value.
var notCompared = regexp.MustCompile(`^((leader|follower)\.replication\..*|message\.format\.version)$`)

// Portable reports whether a promoted topic can get a config of Remaining. The right values of a vendor's configs and
// of those for tiered storage depend on the cluster.
func Portable(key string) bool {
	known := ownedByTarget.MatchString(key) && !notCompared.MatchString(key) || key == MaxMessageBytes ||
		ForTimestamps(key)
	return known && !ForTiering(key)
}

// ForTimestamps reports whether a config makes a broker replace or reject the timestamps of records.
func ForTimestamps(key string) bool {
	return key == TimestampType || slices.Contains(timestampBounds(), key)
}

// KeepsTimestamps reports whether the value of a config of ForTimestamps lets a broker store every timestamp unchanged.
func KeepsTimestamps(key, value string) bool {
	if key == TimestampType {
		return value == "CreateTime"
	}
	return IsUnlimited(key, value)
}

// IsTrue reports whether a boolean config is on.
func IsTrue(value string) bool { return strings.EqualFold(strings.TrimSpace(value), "true") }

// SameValue reports whether two values of a config mean the same. A broker returns the value that it has parsed, such as
// 0.5 for 0.50. Comparing the text would alter such a config again in every round.
func SameValue(key, a, b string) bool {
	if a == b || IsUnlimited(key, a) && IsUnlimited(key, b) {
		return true
	}
	normalize := func(value string) []string {
		value = strings.ToLower(strings.ReplaceAll(value, " ", ""))
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			value = strconv.FormatInt(n, 10)
		} else if f, err := strconv.ParseFloat(value, 64); err == nil {
			value = strconv.FormatFloat(f, 'f', -1, 64)
		}
		return slices.Sorted(strings.SplitSeq(value, ","))
	}
	return slices.Equal(normalize(a), normalize(b))
}

// Destructive returns the sorted keys of the changes that make a topic delete data earlier than it does now. Applying
// all other changes together is safe.
func Destructive(current, changes map[string]string) (keys []string) {
	deletes := func(changed map[string]string) bool {
		before := []Source{{Partitions: 1, Configs: current}}
		return len(Deleting(Policy{}.Conflicts(before, Target{Partitions: 1, Configs: With(current, changed)}))) > 0
	}
	// Two changes can be harmless separately and destructive together, so each one is added to the earlier ones. The
	// reverse order of the keys tries a longer retention before the cleanup.policy that may need it.
	safe := map[string]string{}
	for _, key := range slices.Backward(slices.Sorted(maps.Keys(changes))) {
		safe[key] = changes[key]
		if deletes(safe) {
			delete(safe, key)
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// UnsafeAlone returns the keys of the accepted changes that must not be applied without the changes that the target has
// rejected. For example, the source changes from compaction to unlimited retention. If the target rejects the retention, the
// new cleanup.policy alone would delete records that both clusters have kept so far.
func (p Policy) UnsafeAlone(sources []Source, target Target, accepted map[string]string) []string {
	result := Target{Partitions: target.Partitions, Configs: With(target.Configs, accepted)}
	if len(Deleting(p.Conflicts(sources, result))) == 0 {
		return nil
	}
	return Destructive(target.Configs, accepted)
}

// With returns a copy of configs with the changes applied.
func With(configs, changes map[string]string) map[string]string {
	changed := make(map[string]string, len(configs))
	maps.Copy(changed, configs)
	maps.Copy(changed, changes)
	return changed
}

// Unknown returns the configs to assume for a source topic whose brokers cannot report configs (Kafka 0.10). The topic
// may be compacted or may have any retention, so the only safe target topic is one that never deletes a record.
func Unknown() map[string]string {
	return map[string]string{CleanupPolicy: "delete", RetentionMs: "-1", RetentionBytes: "-1"}
}

// UnknownHint describes the effect of Unknown for an operator.
const UnknownHint = "the source's Kafka version cannot report topic configs, so the target topic keeps all records; " +
	"set cleanup.policy and retention.ms on the topic, or beforehand in route.topics.rules"
