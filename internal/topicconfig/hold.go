package topicconfig

import (
	"maps"
	"slices"
)

// Hold splits the changes of a topic, so that the topic keeps every record that its current configs or the changed configs
// would keep. now has the changes to apply at once. held has the changes that remain afterwards, each of which lets a
// broker delete records earlier.
//
// Compaction and retention delete different records. During a change from one to the other, now therefore has values that
// are not among the changes, and that make the topic delete nothing.
func (p Policy) Hold(current, changes map[string]string) (now, held map[string]string) {
	wanted := With(current, changes)
	safe := With(wanted, nil)
	for key := range changes {
		if deletesEarlier(key, current, wanted) {
			safe[key] = current[key]
		}
	}
	if replacesCleanup(current, wanted) {
		p.stopCleanup(safe)
	}

	now = maps.Clone(safe)
	maps.DeleteFunc(now, func(key, value string) bool { return SameValue(key, value, current[key]) })
	held = wanted
	maps.DeleteFunc(held, func(key, value string) bool { return SameValue(key, value, safe[key]) })
	return now, held
}

// deletesEarlier reports whether the wanted value of one config lets a broker delete a record that the current value keeps.
func deletesEarlier(key string, current, wanted map[string]string) bool {
	if _, known := current[key]; !known {
		return false
	}
	lower := limitOrUnlimited(wanted, key) < limitOrUnlimited(current, key)
	switch key {
	case CleanupPolicy:
		return Compacts(wanted) && !Compacts(current) || Deletes(wanted) && !Deletes(current)
	case RetentionMs, RetentionBytes:
		return lower && (Deletes(current) || Deletes(wanted))
	case DeleteRetentionMs, MinCompactionLagMs, MaxCompactionLagMs:
		return lower && (Compacts(current) || Compacts(wanted))
	case RemoteStorageEnable, remoteDeleteOnDisable: // together, they delete the remote segments (KIP-950)
		return Tiered(current) && !Tiered(wanted)
	}
	return false
}

// replacesCleanup reports whether a topic changes from compaction to retention, or from retention to compaction.
func replacesCleanup(current, wanted map[string]string) bool {
	from := parseCleanup(current[CleanupPolicy])
	to := parseCleanup(wanted[CleanupPolicy])
	return from.compacts != from.deletes && to.compacts == from.deletes && to.deletes == from.compacts
}

// stopCleanup changes configs so that the topic deletes nothing, as far as the exclusions allow.
func (p Policy) stopCleanup(configs map[string]string) {
	expires := false
	for _, key := range []string{RetentionMs, RetentionBytes} {
		if configs[key] != "" && !p.excludes(key) {
			configs[key] = "-1"
		}
		expires = expires || limitOrUnlimited(configs, key) < unlimited
	}
	if !expires {
		configs[CleanupPolicy] = "delete"
	}
}

// CanDelete reports whether Hold can hold a change of a config.
func CanDelete(key string) bool {
	return LimitsRetention(key) || slices.Contains([]string{RemoteStorageEnable, remoteDeleteOnDisable}, key)
}

// NeedsOthersFirst reports whether one of the changes that Hold allows must wait until the topic shows the others. A target
// may reject or cap an unlimited retention, and cleanup.policy=delete would then delete the old records of a compacted topic.
func NeedsOthersFirst(current map[string]string, key, value string) bool {
	return key == CleanupPolicy && KeepsLess(current, key, value, current[key])
}
