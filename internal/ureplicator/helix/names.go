package helix

import (
	"fmt"
	"strings"
	"time"
)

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

// Cluster is the name of a Helix cluster. Its methods return znode paths relative to the session's chroot.
type Cluster string

// join builds a path under the cluster's root.
func (c Cluster) join(parts ...string) string {
	return "/" + string(c) + "/" + strings.Join(parts, "/")
}

// Root returns the path of the cluster's root znode.
func (c Cluster) Root() string { return "/" + string(c) }

// Paths of the standard Helix znodes.
func (c Cluster) configCluster() string             { return c.join("CONFIGS", "CLUSTER", string(c)) }
func (c Cluster) configParticipants() string        { return c.join("CONFIGS", "PARTICIPANT") }
func (c Cluster) configParticipant(i string) string { return c.join("CONFIGS", "PARTICIPANT", i) }
func (c Cluster) configResources() string           { return c.join("CONFIGS", "RESOURCE") }
func (c Cluster) configResource(r string) string    { return c.join("CONFIGS", "RESOURCE", r) }
func (c Cluster) idealStates() string               { return c.join("IDEALSTATES") }
func (c Cluster) idealState(r string) string        { return c.join("IDEALSTATES", r) }
func (c Cluster) externalViews() string             { return c.join("EXTERNALVIEW") }
func (c Cluster) externalView(r string) string      { return c.join("EXTERNALVIEW", r) }
func (c Cluster) stateModels() string               { return c.join("STATEMODELDEFS") }
func (c Cluster) stateModel(name string) string     { return c.join("STATEMODELDEFS", name) }
func (c Cluster) liveInstances() string             { return c.join("LIVEINSTANCES") }
func (c Cluster) liveInstance(i string) string      { return c.join("LIVEINSTANCES", i) }
func (c Cluster) instances() string                 { return c.join("INSTANCES") }
func (c Cluster) messages(i string) string          { return c.join("INSTANCES", i, "MESSAGES") }
func (c Cluster) message(i, id string) string       { return c.join("INSTANCES", i, "MESSAGES", id) }

func (c Cluster) currentStates(i string) string { return c.join("INSTANCES", i, "CURRENTSTATES") }

func (c Cluster) sessionStates(i, s string) string { return c.join("INSTANCES", i, "CURRENTSTATES", s) }

func (c Cluster) currentState(i, s, r string) string {
	return c.join("INSTANCES", i, "CURRENTSTATES", s, r)
}
func (c Cluster) history(i string) string            { return c.join("INSTANCES", i, "HISTORY") }
func (c Cluster) controller() string                 { return c.join("CONTROLLER") }
func (c Cluster) leader() string                     { return c.join("CONTROLLER", "LEADER") }
func (c Cluster) controllerHistory() string          { return c.join("CONTROLLER", "HISTORY") }
func (c Cluster) controllerMessages() string         { return c.join("CONTROLLER", "MESSAGES") }
func (c Cluster) controllerMessage(id string) string { return c.join("CONTROLLER", "MESSAGES", id) }
func (c Cluster) pause() string                      { return c.join("CONTROLLER", "PAUSE") }
func (c Cluster) maintenance() string                { return c.join("CONTROLLER", "MAINTENANCE") }

// Property returns a path in the property store, which holds application data. Example: Property("causeway", "epoch").
func (c Cluster) Property(parts ...string) string {
	return c.join(append([]string{"PROPERTYSTORE"}, parts...)...)
}

// required returns the znodes that must exist before a Java HelixManager can connect.
func (c Cluster) required() []string {
	return []string{
		c.idealStates(), c.configCluster(), c.configParticipants(), c.configResources(), c.Property(),
		c.liveInstances(), c.instances(),
		c.externalViews(), c.controller(), c.stateModels(), c.controllerMessages(), c.join("CONTROLLER", "ERRORS"),
		c.join("CONTROLLER", "STATUSUPDATES"), c.controllerHistory(),
	}
}

// instanceDirs returns the child znodes of an instance. Only some Helix versions require the last three; the other
// versions ignore them.
func (c Cluster) instanceDirs(i string) []string {
	dirs := []string{
		"MESSAGES", "CURRENTSTATES", "ERRORS", "STATUSUPDATES", "HISTORY", "TASKCURRENTSTATES", "CUSTOMIZEDSTATES",
	}
	for n, dir := range dirs {
		dirs[n] = c.join("INSTANCES", i, dir)
	}
	return dirs
}

// requiredInstanceDirs is the number of mandatory child znodes of an instance. They come first in the result of
// instanceDirs. An instance is set up when all of them exist.
const requiredInstanceDirs = 4

// checkName returns an error if name is not a valid znode name.
func checkName(kind, name string) error {
	illegalCharacter := strings.ContainsRune(name, '/') || strings.ContainsFunc(name, unprintable)
	if name == "" || name == "." || name == ".." || illegalCharacter {
		return fmt.Errorf("%s: %q: must be a valid znode name (not empty, . or .., and without / or control characters)",
			kind, name)
	}
	return nil
}

// unprintable reports whether ZooKeeper rejects the character in a path.
func unprintable(r rune) bool {
	return r <= 0x1f || r >= 0x7f && r <= 0x9f || r >= 0xd800 && r <= 0xf8ff || r >= 0xfff0
}
