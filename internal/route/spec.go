package route

// Values of Entry.Origin.
const (
	OriginFile = "file" // the configuration file or the flags
	OriginAPI  = "api"  // added at run time
)

// AllTopics is the key of the settings that apply to a whole route. It is not a valid topic name. Only the field Paused
// is used.
const AllTopics = "*"

// Spec defines a route that is added at run time, or the reverse direction of any route. In that case, the clusters
// are exchanged, and the other fields are those of the route.
//
// It is stored in the coordination backend, so it must never hold an address, a file path or a credential: each process
// looks up the cluster names in its own configuration.
type Spec struct {
	Name      string    `json:"name"`
	Direction Direction `json:"direction"`
	Source    string    `json:"source"` // the name of a cluster
	Target    string    `json:"target"` // the name of a cluster
	// Topics, ExcludeTopics and Groups are RE2 patterns. Without Topics, only topics that are added by hand are mirrored.
	Topics          []string          `json:"topics,omitempty"`
	ExcludeTopics   []string          `json:"exclude_topics,omitempty"`
	Groups          []string          `json:"groups,omitempty"`
	Rename          string            `json:"rename,omitempty"`
	Mapping         map[string]string `json:"mapping,omitempty"` // source topic → target topic
	Start           string            `json:"start,omitempty"`
	SyncACLs        bool              `json:"sync_acls,omitempty"`
	PreserveOffsets bool              `json:"preserve_offsets,omitempty"`
	// Like names a route of the configuration file. This route copies its isolation, delivery, policies, limits and sync
	// settings, and preserves offsets if that route does.
	Like string `json:"like,omitempty"`
	// OffsetsGroup is the consumer group name under which ZooKeeper stores the checkpoints.
	OffsetsGroup string `json:"offsets_group,omitempty"`
	// OriginalNames is set only in a reverse direction. It maps topics of the route's target to the source topics that they
	// were copied from, if the rules alone would reverse their names differently.
	OriginalNames map[string]string `json:"original_names,omitempty"`
	// FoundOn is set only if the route was read from a cluster other than its target, and names that cluster. Such a
	// route never runs, because write access to one cluster must not give write access to another.
	FoundOn string `json:"-"`
}

// ID identifies the direction that s defines.
func (s *Spec) ID() ID { return ID{Name: s.Name, Direction: s.Direction} }

// NameWithClusters distinguishes the two directions of a route in output that shows both.
func (s *Spec) NameWithClusters() string { return s.Name + " (" + s.Source + " -> " + s.Target + ")" }

// Entry describes one direction of a route of a deployment.
type Entry struct {
	Spec

	Origin string `json:"origin"`
}

// Use says what the processes do with one direction of a route. It follows from the records of the route's topics.
type Use string

// The uses.
const (
	Listed   Use = ""         // the direction has topics, so the status shows it, and the route's name selects it
	Unlisted Use = "unlisted" // it runs without topics, for example to discover new ones
	Stopped  Use = "stopped"  // only a reverse direction; a failback starts it again
)

// Uses has the Use of both directions. The forward direction is always listed unless the reverse direction is.
type Uses struct{ Forward, Reverse Use }

// Activity states what a direction still does with its source.
type Activity struct {
	// Ended is true if cutovers have left the direction without a topic. The source then has no more influence on the
	// target, until discovery finds a new topic.
	Ended bool
	// Idle is true if the direction also has no promoted topic to watch. Its source may then be switched off.
	Idle bool
	// Partial is true for a reverse direction that has only some of the topics that the patterns select.
	Partial bool
}

// ReverseState is what the catalogs of a process say about the reverse direction of a route.
type ReverseState struct {
	Uses Uses

	Stored bool // a catalog has the direction, even if it does not run
	Unread bool // the catalog that would have the direction has not been read
}

// DeletedTopic describes a source topic of a direction that was deleted on its active cluster.
type DeletedTopic struct {
	OnTarget bool // the target was the active cluster, so the source has the copy
}
