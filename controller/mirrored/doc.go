// Package mirrored tells the leader's features which topics a direction mirrors, and under which names.
//
// The assignment alone does not show that. It lacks topics until the source has responded, it includes topics that the
// workers refuse to copy, and with uReplicator's options only the workers know the names on the target. [Topics]
// therefore combines the assignment with the configuration, the checkpoints and the reports of the workers. It changes
// nothing.
//
// The package also separates the standby topics from the copy-only topics. The cutovers and the comparisons get only the
// standby topics, so none of them depends on how a topic is copied.
package mirrored
