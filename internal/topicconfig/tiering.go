package topicconfig

import (
	"strconv"
	"strings"
	"time"
)

// The topic configs of tiered storage (KIP-405 and KIP-950).
const (
	RemoteStorageEnable   = "remote.storage.enable"
	remoteCopyDisable     = "remote.log.copy.disable"
	remoteDeleteOnDisable = "remote.log.delete.on.disable"
	localRetentionMs      = "local.retention.ms"
	localRetentionBytes   = "local.retention.bytes"
)

// suggestedLocalRetention applies if the source topic has no local retention that suits the target topic.
const suggestedLocalRetention = 24 * time.Hour

// ForTiering reports whether a config belongs to tiered storage.
func ForTiering(key string) bool {
	return strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

// Tiered reports whether a topic uses tiered storage.
func Tiered(configs map[string]string) bool { return IsTrue(configs[RemoteStorageEnable]) }

// Offloads reports whether a topic keeps fewer records on the brokers' disks than in total. Tiering alone does not do
// that, because the local retention defaults to the total retention.
func Offloads(configs map[string]string) bool {
	copies := Tiered(configs) && !IsTrue(configs[remoteCopyDisable])
	byAge := limitOrUnlimited(configs, localRetentionMs) < limitOrUnlimited(configs, RetentionMs)
	bySize := limitOrUnlimited(configs, localRetentionBytes) < limitOrUnlimited(configs, RetentionBytes)
	return copies && (byAge || bySize)
}

// TieringFor returns the configs with which a target topic offloads its records. They have the local retention of the
// source topic where possible. A broker rejects a local retention above the topic's total retention.
func TieringFor(source, target map[string]string) map[string]string {
	configs := map[string]string{RemoteStorageEnable: "true"}
	if IsTrue(target[remoteCopyDisable]) {
		configs[remoteCopyDisable] = "false"
	}
	for local, total := range map[string]string{localRetentionMs: RetentionMs, localRetentionBytes: RetentionBytes} {
		if limitOrUnlimited(source, local) < limitOrUnlimited(target, total) {
			configs[local] = source[local]
		}
	}

	if configs[localRetentionMs] == "" && configs[localRetentionBytes] == "" {
		ms := min(suggestedLocalRetention.Milliseconds(), limitOrUnlimited(target, RetentionMs)/2)
		configs[localRetentionMs] = strconv.FormatInt(ms, 10)
	}
	return configs
}
