package topicconfig

import "time"

// Retention describes which records a target topic may delete although its source topic still has them. Two clusters never
// delete their segments at the same time, even with equal configs.
type Retention struct {
	ms, bytes int64
	// Compacts is true if the target may remove a record whose key has a later record.
	Compacts bool
	tiered   bool
}

// RetentionKeys returns the configs that Policy.Retention needs.
func RetentionKeys() []string {
	return []string{CleanupPolicy, RetentionMs, RetentionBytes, RemoteStorageEnable}
}

// Retention returns the shorter of the source's retention and the one that the route intends for the target. The arguments
// are effective configs. A value of the target counts only if the route leaves that config to the target.
func (p Policy) Retention(source, target map[string]string, original Original) Retention {
	intended := With(p.WithoutStandbySettings(Source{Configs: source}, original, target).Configs, p.Overrides)
	for _, key := range p.Exclude {
		intended[key] = target[key]
	}
	// A limit that the target does not have explains no deletion. By default, an existing topic does not get the overrides.
	for _, key := range []string{RetentionMs, RetentionBytes} {
		if target[key] != "" && limitOrUnlimited(target, key) > limitOrUnlimited(intended, key) {
			intended[key] = target[key]
		}
	}

	allowed := Retention{ms: unlimited, bytes: unlimited, tiered: Tiered(target)}
	for _, configs := range []map[string]string{source, intended} {
		policy := parseCleanup(configs[CleanupPolicy])
		allowed.Compacts = allowed.Compacts || policy.compacts
		if policy.deletes {
			allowed.ms = min(allowed.ms, limitOrUnlimited(configs, RetentionMs))
			allowed.bytes = min(allowed.bytes, limitOrUnlimited(configs, RetentionBytes))
		}
	}
	return allowed
}

// KeepsSince returns the oldest timestamp that has not expired, in milliseconds. It is 0 if no record has expired.
func (r Retention) KeepsSince(now time.Time) int64 { return max(0, now.UnixMilli()-r.ms) }

// LimitsSize reports whether retention.bytes applies.
func (r Retention) LimitsSize() bool { return r.bytes < unlimited }

// KeepsBytes reports whether retention.bytes never advances the log start offset to the log end offset.
func (r Retention) KeepsBytes() bool { return r.bytes > 0 }

// MayHaveBeenFull reports whether a partition with a size on disk may have deleted records because of retention.bytes. A
// broker deletes a segment only if at least that many bytes remain. Compaction and tiering can reduce the size afterwards.
func (r Retention) MayHaveBeenFull(size int64) bool {
	return size >= r.bytes || r.LimitsSize() && (r.Compacts || r.tiered)
}
