package helix

import "time"

// State is a state of the OnlineOffline model. States are stored in upper case.
type State string

// The states of the OnlineOffline model, and DROPPED and ERROR, which every Helix state model has.
const (
	Offline State = "OFFLINE" // the initial state
	Online  State = "ONLINE"
	Dropped State = "DROPPED" // never stored; the partition's entry is deleted instead
	Error   State = "ERROR"   // the partition stays in this state until it is reset or dropped
)

// The only state model and factory that Causeway supports.
const (
	OnlineOffline  = "OnlineOffline"
	DefaultFactory = "DEFAULT"
)

// PublishedVersion is the Helix version that Causeway advertises. Java Helix up to 0.9 compares each part of a version
// number separately with its minimum version. It therefore wrongly treats 1.x and 2.x as too old. All Helix versions
// accept 0.6.8 and send batch messages to participants with that version.
const PublishedVersion = "0.6.8"

// Field names in Helix records.
const (
	keySessionID    = "SESSION_ID"
	keyLiveInstance = "LIVE_INSTANCE" // <pid>@<host>, informational
	keyHelixVersion = "HELIX_VERSION"

	keyEnabled = "HELIX_ENABLED" // enabled if the field is absent
	keyHost    = "HELIX_HOST"
	keyPort    = "HELIX_PORT"
	keyTagList = "TAG_LIST" // stored as a list field
	// keyDisabledPartition is a map field from resource to comma-separated partitions. In old records, it is a list
	// field that applies to all resources.
	keyDisabledPartition = "HELIX_DISABLED_PARTITION"
	keyAutoJoin          = "allowParticipantAutoJoin"
	keyCompress          = "enableCompression"

	keyRebalanceMode    = "REBALANCE_MODE"
	keyIdealStateMode   = "IDEAL_STATE_MODE" // old name of REBALANCE_MODE
	keyStateModelRef    = "STATE_MODEL_DEF_REF"
	keyFactory          = "STATE_MODEL_FACTORY_NAME"
	keyNumPartitions    = "NUM_PARTITIONS"
	keyReplicas         = "REPLICAS"
	keyMaxPerInstance   = "MAX_PARTITIONS_PER_INSTANCE"
	keyBatchMode        = "BATCH_MESSAGE_MODE"
	keyBucketSize       = "BUCKET_SIZE"
	keyExternalViewOff  = "EXTERNAL_VIEW_DISABLED"
	modeCustomized      = "CUSTOMIZED"
	keyStateModel       = "STATE_MODEL_DEF"
	keyCurrentState     = "CURRENT_STATE"
	keyPreviousState    = "PREVIOUS_STATE"
	keyInfo             = "INFO"
	keyStartTime        = "START_TIME" // Unix time in milliseconds, like all timestamps in records
	keyEndTime          = "END_TIME"
	keyTriggeredBy      = "TRIGGERED_BY"
	keyHistory          = "HISTORY" // stored as a list field
	keyLastOffline      = "LAST_OFFLINE_TIME"
	keyInitialState     = "INITIAL_STATE"
	keyStatePriority    = "STATE_PRIORITY_LIST"
	keyTransitionsOrder = "STATE_TRANSITION_PRIORITYLIST"
)

// Keys and values of messages.
const (
	keyMsgID         = "MSG_ID"
	keyMsgType       = "MSG_TYPE"
	keyMsgState      = "MSG_STATE"
	keyCreated       = "CREATE_TIMESTAMP"
	keyExpiryPeriod  = "EXPIRY_PERIOD" // in milliseconds
	keyTimeout       = "TIMEOUT"       // in milliseconds; no timeout if absent or less than 1
	keyFrom          = "FROM_STATE"
	keyTo            = "TO_STATE"
	keyResource      = "RESOURCE_NAME"
	keyPartition     = "PARTITION_NAME" // simple field; in a batch message also a list field
	keySource        = "SRC_NAME"
	keySourceSession = "SRC_SESSION_ID"
	keySourceType    = "SRC_INSTANCE_TYPE"
	keyTarget        = "TGT_NAME"
	keyTargetSession = "TGT_SESSION_ID"
	keyRetryCount    = "RETRY_COUNT"

	msgTransition    = "STATE_TRANSITION"
	msgCancellation  = "STATE_TRANSITION_CANCELLATION"
	msgNoOp          = "NO_OP"
	msgSessionChange = "PARTICIPANT_SESSION_CHANGE"

	msgNew     = "new"
	anySession = "*"

	sessionSync    = "SESSION-SYNC" // ID of the message that makes the controller read the live instances again
	controllerName = "Controller"
)

const configTrue = "true"

// pollInterval is how often a watched znode is also polled, in case a watch event is lost.
const pollInterval = time.Second
