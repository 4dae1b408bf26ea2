package status

// Code identifies a kind of condition. The values appear in the API and in metric labels. catalogue.yaml describes each code.
type Code string

// The route in one process.
const (
	RouteFailed     Code = "route_failed"
	RouteNotAllowed Code = "route_not_allowed"
	Draining        Code = "draining"
)

// Outages.
const (
	TargetUnreachable       Code = "target_unreachable"
	SourceUnreachable       Code = "source_unreachable"
	StateUnavailable        Code = "state_unavailable"
	SourceBrokerUnreachable Code = "source_broker_unreachable"
	TargetBrokerUnreachable Code = "target_broker_unreachable"
	WorkerSuspended         Code = "worker_suspended"
	DuplicateProcess        Code = "duplicate_process"
	NoLeader                Code = "no_leader"
	NoWorker                Code = "no_worker"
	WorkerUnresponsive      Code = "worker_unresponsive"
)

// Brokers that respond, but do not accept the mirror's login or certificate, or whose certificate the mirror does not accept.
const (
	TargetAuthenticationFailed       Code = "target_authentication_failed"
	SourceAuthenticationFailed       Code = "source_authentication_failed"
	TargetBrokerAuthenticationFailed Code = "target_broker_authentication_failed"
	SourceBrokerAuthenticationFailed Code = "source_broker_authentication_failed"
)

// Problems of a state store that is still usable.
const (
	StateWriteRejected Code = "state_write_rejected"
	StateForeignRecord Code = "state_foreign_record"
	StateNotCompacted  Code = "state_not_compacted"
	StateNotDurable    Code = "state_not_durable"
)

// Cutovers that have happened.
const (
	SourceWrittenAfterCutover Code = "source_written_after_cutover"
	FailedOver                Code = "failed_over"
	StrandedUnknown           Code = "stranded_unknown"
	StrandedRecords           Code = "stranded_records"
	FewerReplicas             Code = "fewer_replicas"
	PartitionCountsDiffer     Code = "partition_counts_differ"
	LogStartsNotCompared      Code = "log_starts_not_compared"
	KnownGaps                 Code = "known_gaps"
)

// The keys of compacted topics.
const (
	KeysDiffer      Code = "keys_differ"
	KeysNotCompared Code = "keys_not_compared"
)

// Blockers and warnings that only the plan of a cutover has.
const (
	SourceStillWritten   Code = "source_still_written"
	Lagging              Code = "lagging"
	OpenTransaction      Code = "open_transaction"
	TransactionsUnknown  Code = "transactions_unknown"
	SourceReachable      Code = "source_reachable"
	TopicRecreated       Code = "topic_recreated"
	LogTruncated         Code = "log_truncated"
	NotPromoted          Code = "not_promoted"
	FailbackImpossible   Code = "failback_impossible"
	ActiveClusterUnknown Code = "active_cluster_unknown"
	DestinationRequired  Code = "destination_required"
	NotMirroredBack      Code = "not_mirrored_back"
	TopicsOmitted        Code = "topics_omitted"
	CopyOnly             Code = "copy_only"
	AlreadyDone          Code = "already_done"
	GroupKeepsRunning    Code = "group_keeps_running"
	GroupActive          Code = "group_active_on_source"
	ApplicationSplit     Code = "application_split"
	ConnectorAhead       Code = "connector_ahead"
	GroupSyncOff         Code = "group_sync_off"
	GroupsNotChecked     Code = "groups_not_checked"
	TargetWritten        Code = "target_written"
	CutoverInexact       Code = "cutover_offsets_inexact"
	TopicCreatedOnTarget Code = "topic_created_on_target"
	TopicRebuilt         Code = "topic_rebuilt"
	OnlyCopy             Code = "only_copy"
	ComparingRecords     Code = "comparing_records"
	TopicSettingsLost    Code = "topic_settings_lost"
	PartitionsAdded      Code = "partitions_added"
	StoredOffsetsAhead   Code = "stored_offsets_ahead"
	PromotionNotMarked   Code = "promotion_not_marked"
	RecordsMissing       Code = "records_missing"
	NoWriter             Code = "no_writer"
	ExtraAccess          Code = "extra_access"
)

// Findings of a failover, a failback, an undo or a rebuild.
const (
	SourceReplaced        Code = "source_replaced"
	OtherRouteNotMoved    Code = "other_route_not_moved"
	SpillNotWritten       Code = "spill_not_written"
	FillersReadable       Code = "fillers_readable"
	FillersBetweenRecords Code = "fillers_between_records"
	LogsNotCompared       Code = "logs_not_compared"
	CutoverRewound        Code = "cutover_offsets_rewound"
	AlreadyMirroredBack   Code = "already_mirrored_back"
	OppositeStateMissing  Code = "opposite_state_missing"
	PartitionsMissing     Code = "partitions_missing"
	MarkersRejected       Code = "markers_rejected"
	TimestampsNotKept     Code = "timestamps_not_kept"
	StandbyOfOtherRoute   Code = "standby_of_other_route"
	StrandedUnrecoverable Code = "stranded_unrecoverable"
	CopiesMayExpire       Code = "copies_may_expire"
	CompactionAssumed     Code = "compaction_assumed"
	TopicNotDeleted       Code = "topic_not_deleted"
	RebuildImpossible     Code = "rebuild_impossible"
	RebuildIncomplete     Code = "rebuild_incomplete"
	RebuildInterrupted    Code = "rebuild_interrupted"
	StandbyInUse          Code = "standby_in_use"
	WrittenDuringRebuild  Code = "written_during_rebuild"
)

// Findings about the clients of gateways.
const (
	GroupBypassesGateway    Code = "group_bypasses_gateway"
	GroupKeepsPartitions    Code = "group_keeps_partitions"
	GroupNotHandedOff       Code = "group_not_handed_off"
	GroupActiveOnTarget     Code = "group_active_on_target"
	ProducerWithoutAcks     Code = "producer_without_acks"
	TopicUsedByGateway      Code = "topic_used_by_gateway"
	TopicUsedByOtherGateway Code = "topic_used_by_other_gateway"
	GatewayClientsUnknown   Code = "gateway_clients_unknown"
	GatewayUnverified       Code = "gateway_unverified"
	GatewayIDShared         Code = "gateway_id_shared"
	GatewayMissing          Code = "gateway_missing"
	TooManyProducers        Code = "too_many_producers"
)

// Halted partitions.
const (
	ACLMissing           Code = "acl_missing"
	RecordTooLarge       Code = "record_too_large"
	RecordRejected       Code = "record_rejected"
	BatchCorrupt         Code = "batch_corrupt"
	SourceTruncated      Code = "source_truncated"
	SourceDiverged       Code = "source_diverged"
	SourceTopicRecreated Code = "source_topic_recreated"
	TargetLostRecords    Code = "target_lost_records"
	ForeignWriter        Code = "foreign_writer"
	CheckpointMissing    Code = "checkpoint_missing"
	CheckpointUnusable   Code = "checkpoint_unusable"
	SameCluster          Code = "same_cluster"
	ReplicationLoop      Code = "replication_loop"
	RouteConflict        Code = "route_conflict"
	TopicNotAllowed      Code = "topic_not_allowed"
	ConfigurationInvalid Code = "configuration_invalid"
	PartitionHalted      Code = "partition_halted"
)

// Records that are not being copied.
const (
	SourcePartitionOffline Code = "source_partition_offline"
	TargetPartitionOffline Code = "target_partition_offline"
	SourceBelowMinISR      Code = "source_below_min_isr"
	TargetBelowMinISR      Code = "target_below_min_isr"
	MinISRUnknown          Code = "min_isr_unknown"
	ConfigurationDiffers   Code = "configuration_differs"
	PatternsDiffer         Code = "patterns_differ"
	FingerprintMismatch    Code = "fingerprint_mismatch"
	LeaderOutdated         Code = "leader_outdated"
	TopicMissing           Code = "topic_missing"
	AwaitingRestore        Code = "awaiting_restore"
	DiscoveryFailed        Code = "discovery_failed"
	TargetDeletedRecords   Code = "target_deleted_records"
	TargetMayLackRecords   Code = "target_may_lack_records"
	SourceFailing          Code = "source_failing"
	TargetFailing          Code = "target_failing"
	TransactionStalled     Code = "transaction_stalled"
	TargetTransactionOpen  Code = "target_transaction_open"
	ConfigConflict         Code = "config_conflict"
	SourceTopicDeleted     Code = "source_topic_deleted"
	RoutePaused            Code = "route_paused"
	PartitionPaused        Code = "partition_paused"
	TopicPatternSuspicious Code = "topic_pattern_suspicious"
	TopicStopped           Code = "topic_stopped"
	SpillFull              Code = "spill_full"
	SpillFailed            Code = "spill_failed"
)

// Facts that are not known yet, or no longer.
const (
	RouteStarting       Code = "route_starting"
	SourceUnknown       Code = "source_unknown"
	TargetUnknown       Code = "target_unknown"
	PartialView         Code = "partial_view"
	TopicsUnknown       Code = "topics_unknown"
	PromotionsUnknown   Code = "promotions_unknown"
	RoutesUnknown       Code = "routes_unknown"
	NothingMirrored     Code = "nothing_mirrored"
	PartitionUnknown    Code = "partition_unknown"
	PartitionPadding    Code = "partition_padding"
	PartitionDraining   Code = "partition_draining"
	PartitionNotStarted Code = "partition_not_started"
	InventoryUnknown    Code = "inventory_unknown"
	ClustersNotCompared Code = "clusters_not_compared"
	UnknownCode         Code = "unknown_code"
)

// Features beside the data path.
const (
	GroupOnBothClusters Code = "group_on_both_clusters"
	GroupSyncFailed     Code = "group_sync_failed"
	SyncFailed          Code = "sync_failed"
	MemoryExhausted     Code = "memory_exhausted"
	CertificateExpiring Code = "certificate_expiring"
	FailoverBlocked     Code = "failover_blocked"
	CutoverInProgress   Code = "cutover_in_progress"
)

// The location of the state. StateOnTarget is a warning of cutovers.
const (
	StateOnSource         Code = "state_on_source"
	StateOnTarget         Code = "state_on_target"
	ZooKeeperSiteUnknown  Code = "zookeeper_site_unknown"
	CheckpointSiteUnknown Code = "checkpoint_site_unknown"
)

// Schema sync. The last three codes are warnings of cutovers.
const (
	TargetRegistryUnreachable Code = "target_registry_unreachable"
	SourceRegistryUnreachable Code = "source_registry_unreachable"
	SchemaIDsNotReserved      Code = "schema_ids_not_reserved"
	RegistryLacksSchemas      Code = "registry_lacks_schemas"
	WrongSourceRegistry       Code = "wrong_source_registry"
	TargetRegistryNotWritable Code = "target_registry_not_writable"
	SchemasNeverSynced        Code = "schemas_never_synced"
	SchemaConflict            Code = "schema_conflict"
	SchemaImportChanged       Code = "schema_import_changed"
	SchemaImportFailed        Code = "schema_import_failed"
	SchemasNotCompared        Code = "schemas_not_compared"
	SchemaNotOnTarget         Code = "schema_not_on_target"
	TargetRegistryMissing     Code = "target_registry_missing"
	SchemaNotSelected         Code = "schema_not_selected"
	SchemaRelocated           Code = "schema_relocated"
	SchemaDiffers             Code = "schema_differs"
	RegistryClientsNotMoved   Code = "registry_clients_not_moved"
	SchemasNotCopiedBack      Code = "schemas_not_copied_back"
	SchemasOnlyOnSource       Code = "schemas_only_on_source"
)

// Gateways and their clients. The last two codes are blockers of cutovers.
const (
	ClientsHeld          Code = "clients_held"
	GatewayHolding       Code = "gateway_holding"
	GatewayUnresponsive  Code = "gateway_unresponsive"
	GatewayMisconfigured Code = "gateway_misconfigured"
	GatewayBypassed      Code = "gateway_bypassed"
	TopicNotMoved        Code = "topic_not_moved"
	ProtocolUnsupported  Code = "protocol_unsupported"
	ClientListIncomplete Code = "client_list_incomplete"
)

// Items of the inventory that a failover would not cover.
const (
	InventoryIncomplete   Code = "inventory_incomplete"
	ShareGroupNotSynced   Code = "share_group_not_synced"
	GroupSkipsRecords     Code = "group_skips_records"
	AccessDeniedOnTarget  Code = "access_denied_on_target"
	ClientACLNotCopied    Code = "client_acl_not_copied"
	RevokedAccessRemains  Code = "revoked_access_remains"
	ACLNotOnTarget        Code = "acl_not_on_target"
	ACLDeletedRepeatedly  Code = "acl_deleted_repeatedly"
	PrefixNotReleased     Code = "prefix_not_released"
	ScramUserMissing      Code = "scram_user_missing"
	GroupNotSelected      Code = "group_not_selected"
	IdleGroupNotSelected  Code = "idle_group_not_selected"
	GroupNotSynced        Code = "group_not_synced"
	OutputsNotMirrored    Code = "outputs_not_mirrored"
	TopicOnBothClusters   Code = "topic_on_both_clusters"
	TopicNotMirrored      Code = "topic_not_mirrored"
	InternalTopicsRenamed Code = "internal_topics_renamed"
	OutputsUnknown        Code = "outputs_unknown"
	StatefulApplication   Code = "stateful_application"
	StreamsStateInvalid   Code = "streams_state_invalid"
	ConnectCluster        Code = "connect_cluster"
	ConnectorUsesSource   Code = "connector_uses_source"
	OffsetMetadataDropped Code = "offset_metadata_dropped"
	GroupRepeatsRecords   Code = "group_repeats_records"
	OffsetsDiffer         Code = "offsets_differ"
	FenceUnavailable      Code = "fence_unavailable"
	ConfigDiffers         Code = "config_differs"
	GroupReadsOtherTopics Code = "group_reads_other_topics"
	AccessNotRestricted   Code = "access_not_restricted"
	AccessNotChecked      Code = "access_not_checked"
	QuotaMissing          Code = "quota_missing"
	ConfigHeld            Code = "config_held"
	CopiesNotPurged       Code = "copies_not_purged"

	UncleanElectionEnabled Code = "unclean_election_enabled"
)

// Facts that need no action.
const (
	Promoted         Code = "promoted"
	Retired          Code = "retired"
	FailedBack       Code = "failed_back"
	WorkerView       Code = "worker_view"
	WorkerWithoutAPI Code = "worker_without_api"
	Throttled        Code = "throttled"
	OffsetsAligning  Code = "offsets_aligning"
	RateLimited      Code = "rate_limited"
	RecordsSkipped   Code = "records_skipped"

	TopicPatternUnmatched Code = "topic_pattern_unmatched"
	GroupPatternUnmatched Code = "group_pattern_unmatched"
)
