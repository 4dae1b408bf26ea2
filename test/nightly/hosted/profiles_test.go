package hosted

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// profile has the documented restrictions of a service. The zero value of a field imposes no restriction.
type profile struct {
	name string

	// The plugins of testdata/Hosted.java impose these restrictions. A rejected config fails with POLICY_VIOLATION.
	editable           []string         // the only topic configs that can be set
	minimum, maximum   map[string]int64 // the limits of topic configs
	fixedCleanupPolicy bool             // cleanup.policy can be set only when a topic is created
	denied             []string         // operations on the cluster, as Java's AclOperation names them

	// The proxy imposes these restrictions.
	versions    map[kmsg.Key]int16 // the only requests, with the highest version of each
	implemented []string           // all other topic configs are accepted, ignored and not described
	longest     int64              // a longer duration, in milliseconds, is described as this one

	defaults map[string]string // broker properties
}

const (
	mebibyte   = 1 << 20
	week       = 7 * 24 * 60 * 60 * 1000 // in milliseconds
	anyVersion = math.MaxInt16
)

var profiles = []profile{confluentCloud, mskExpress, mskServerless, redpanda, warpStream}

// confluentCloud imitates the editable configs and the limits of a Standard cluster. Clients have no ClusterAction, and
// Alter is documented only for the ACL requests. Sources:
//
//   - docs.confluent.io/cloud/current/topics/manage.html
//   - docs.confluent.io/cloud/current/security/access-control/acls/operations.html
var confluentCloud = profile{
	name: "confluent-cloud",
	editable: []string{
		"cleanup.policy", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
		"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.difference.max.ms",
		"message.timestamp.type", "min.compaction.lag.ms", "min.insync.replicas", "retention.bytes", "retention.ms",
		"segment.bytes", "segment.ms",
	},
	minimum: map[string]int64{"segment.bytes": 50 * mebibyte, "segment.ms": 600_000, "max.compaction.lag.ms": week},
	maximum: map[string]int64{
		"segment.bytes":       1024 * mebibyte,
		"max.message.bytes":   8 * mebibyte,
		"delete.retention.ms": 60_566_400_000,
		"min.insync.replicas": 2,
	},
	denied: []string{"CLUSTER_ACTION", "ALTER"},
}

// mskExpress imitates the topic configs that Express brokers list as writable. The segment configs, min.insync.replicas
// and unclean.leader.election.enable are protected. Source:
//
//   - docs.aws.amazon.com/msk/latest/developerguide/msk-configuration-express-read-write.html
var mskExpress = profile{
	name: "msk-express",
	editable: []string{
		"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.message.bytes",
		"message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type",
		"min.compaction.lag.ms", "retention.bytes", "retention.ms",
	},
	minimum: map[string]int64{"max.compaction.lag.ms": week},
}

// mskServerless imitates the seven editable configs, the default size limit of a partition, and the cluster actions that
// IAM cannot grant on a serverless cluster. Sources:
//
//   - docs.aws.amazon.com/msk/latest/developerguide/serverless-config.html
//   - docs.aws.amazon.com/msk/latest/developerguide/kafka-actions.html
var mskServerless = profile{
	name: "msk-serverless",
	editable: []string{
		"cleanup.policy", "compression.type", "max.message.bytes", "message.timestamp.difference.max.ms",
		"message.timestamp.type", "retention.bytes", "retention.ms",
	},
	maximum:            map[string]int64{"max.message.bytes": 8 * mebibyte},
	fixedCleanupPolicy: true,
	denied:             []string{"CLUSTER_ACTION", "ALTER", "ALTER_CONFIGS", "DESCRIBE_CONFIGS"},
	defaults:           map[string]string{"log.retention.bytes": "268435456000"}, // 250 GiB
}

// redpanda imitates the request versions of December 2024, which lack WriteTxnMarkers. It also imitates the topic configs
// of 2025, whose durations end at 292 years. Sources:
//
//   - github.com/redpanda-data/redpanda at 1c6cff34, src/v/kafka/server/handlers (handlers.h and create_topics.cc)
//   - docs.redpanda.com/current/reference/properties/topic-properties
var redpanda = profile{
	name: "redpanda",
	versions: map[kmsg.Key]int16{
		kmsg.Produce: 7, kmsg.Fetch: 11, kmsg.ListOffsets: 4, kmsg.Metadata: 8, kmsg.OffsetCommit: 8, kmsg.OffsetFetch: 7,
		kmsg.FindCoordinator: 3, kmsg.JoinGroup: 6, kmsg.Heartbeat: 4, kmsg.LeaveGroup: 4, kmsg.SyncGroup: 4,
		kmsg.DescribeGroups: 5, kmsg.ListGroups: 4, kmsg.SASLHandshake: 1, kmsg.ApiVersions: 3, kmsg.CreateTopics: 6,
		kmsg.DeleteTopics: 5, kmsg.DeleteRecords: 2, kmsg.InitProducerID: 3, kmsg.OffsetForLeaderEpoch: 4,
		kmsg.AddPartitionsToTxn: 3, kmsg.AddOffsetsToTxn: 1, kmsg.EndTxn: 3, kmsg.TxnOffsetCommit: 3, kmsg.DescribeACLs: 2,
		kmsg.CreateACLs: 2, kmsg.DeleteACLs: 2, kmsg.DescribeConfigs: 3, kmsg.AlterConfigs: 2, kmsg.DescribeLogDirs: 2,
		kmsg.SASLAuthenticate: 2, kmsg.CreatePartitions: 3, kmsg.DeleteGroups: 2, kmsg.IncrementalAlterConfigs: 1,
		kmsg.OffsetDelete: 0, kmsg.DescribeClientQuotas: 1, kmsg.AlterClientQuotas: 1, kmsg.DescribeProducers: 0,
		kmsg.DescribeTransactions: 0, kmsg.ListTransactions: 0,
	},
	implemented: []string{
		"cleanup.policy", "compression.type", "delete.retention.ms", "flush.ms", "max.compaction.lag.ms",
		"max.message.bytes", "message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type",
		"min.cleanable.dirty.ratio", "min.compaction.lag.ms", "retention.bytes", "retention.ms", "segment.bytes", "segment.ms",
	},
	longest: 9_223_372_036_854,
}

// warpStream imitates the list of supported requests, which lacks DescribeProducers, IncrementalAlterConfigs,
// OffsetForLeaderEpoch, DeleteRecords and WriteTxnMarkers. Compaction cannot be switched on or off, and unknown configs are
// ignored. The list of implemented configs is an assumption: a service without segments or replicas needs few. Source:
//
//   - docs.warpstream.com/warpstream/kafka/reference/protocol-and-feature-support, and its topic-configuration-reference
var warpStream = profile{
	name: "warpstream",
	versions: atAnyVersion(
		kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.FindCoordinator,
		kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup, kmsg.DescribeGroups, kmsg.ListGroups,
		kmsg.SASLHandshake, kmsg.ApiVersions, kmsg.CreateTopics, kmsg.DeleteTopics, kmsg.InitProducerID,
		kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.EndTxn, kmsg.TxnOffsetCommit, kmsg.DescribeACLs, kmsg.CreateACLs,
		kmsg.DeleteACLs, kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.SASLAuthenticate, kmsg.CreatePartitions,
		kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.DescribeCluster, kmsg.DescribeTransactions, kmsg.ListTransactions,
	),
	implemented: []string{
		"cleanup.policy", "delete.retention.ms", "message.timestamp.type", "min.compaction.lag.ms", "retention.ms",
	},
	fixedCleanupPolicy: true,
}

func atAnyVersion(keys ...kmsg.Key) map[kmsg.Key]int16 {
	versions := map[kmsg.Key]int16{}
	for _, key := range keys {
		versions[key] = anyVersion
	}
	return versions
}
