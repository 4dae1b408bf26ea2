package metasync

import (
	"slices"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// Kind is one of the two things that a Syncer syncs.
type Kind string

// The kinds. They are the values of the metric label "kind".
const (
	Configs Kind = "configs"
	ACLs    Kind = "acls"
)

// Action is what a Change does on the target.
type Action string

// The actions.
const (
	Set    Action = "set" // a topic config
	Create Action = "create"
	Delete Action = "delete"
)

// Status shows whether a Change will be applied.
type Status string

// The statuses.
const (
	// Pending means that the next round applies the change, if sync is enabled.
	Pending Status = "pending"
	// Waiting means that the change is applied when the mirroring of its topic has started.
	Waiting Status = "waiting"
	// Withheld means that the change is applied when its topic is promoted.
	Withheld Status = "withheld"
	// Held means that the change would let the topic delete records earlier. held.go explains when it is applied.
	Held Status = "held"
	// Skipped means that the change is not applied, by design or because the target keeps its own value.
	Skipped Status = "skipped"
	// Blocked means that the change needs an operator: it is not safe, or the target rejects it although it is needed.
	Blocked Status = "blocked"
	// Applied means that the change was made. No Plan has this status.
	Applied Status = "applied"
)

// Change is one difference between the source and the target.
type Change struct {
	Kind    Kind   `json:"kind"`
	Action  Action `json:"action"`
	Topic   string `json:"topic"`   // the target topic of a config; empty for an ACL
	Name    string `json:"name"`    // the config key, or the ACL as text; "*" means all configs of the topic
	Current string `json:"current"` // the config's value on the target
	Desired string `json:"desired"`
	Status  Status `json:"status"`
	Reason  string `json:"reason"` // why the status is not Pending
	// DirectionTag is true for a direction tag, which has no effect on clients.
	DirectionTag bool `json:"-"`

	source  string        // a source topic of Topic, for events
	whyHeld string        // the Reason of a Held change, without the remedy
	binding admin.Binding // the ACL
	warn    bool          // the operator gets an event with Reason
	dropped bool          // the change is Skipped, because the target does not apply it
	lost    bool          // the change is Skipped, and a cutover warns that applications lack it
}

// SourceTopic returns a source topic of the target topic whose config is changed.
func (c *Change) SourceTopic() string { return c.source }

// ID identifies a change within a plan, and defines the order of the plan.
func (c *Change) ID() string {
	kind := "1"
	if c.Kind == ACLs {
		kind = "2"
	}
	return strings.Join([]string{kind, c.Topic, c.Name, string(c.Action), c.Desired}, " ")
}

// String describes the change.
func (c *Change) String() string {
	if c.Kind == ACLs {
		return string(c.Action) + " " + c.Name
	}
	return topicconfig.DescribeChange(c.Topic, c.Name, c.Current, c.Desired)
}

// block marks a change as needing an operator.
func (c *Change) block(reason string) {
	c.Status = Blocked
	c.Reason = reason
	c.warn = true
}

// skip marks a change that is not applied by design.
func (c *Change) skip(reason string) {
	c.Status = Skipped
	c.Reason = reason
}

// lose marks a change that a cutover should apply, but cannot. It causes no event, because mirroring does not need it.
func (c *Change) lose(reason string) {
	c.Status = Skipped
	c.Reason = reason
	c.warn = false
	c.lost = true
}

// drop marks a change that the target does not apply, and that no record depends on.
func (c *Change) drop(reason string, target topicconfig.Target) {
	c.skip(reason)
	c.dropped = true
	// Kafka 4 limits future timestamps by default, so applications expect that limit.
	liftsDefault := c.Name == topicconfig.TimestampAfterMaxMs && c.Desired == topicconfig.Unlimited
	c.lost = !liftsDefault && topicconfig.HasEffect(c.Name, target.Configs)
}

// withhold marks a change that a cutover applies.
func (c *Change) withhold() {
	c.Status = Withheld
	c.Reason = "a promote or a failover applies this change"
}

func sortChanges(changes []Change) {
	slices.SortFunc(changes, func(a, b Change) int { return strings.Compare(a.ID(), b.ID()) })
}

// State is the state of config sync or of ACL sync.
type State struct {
	Enabled bool `json:"enabled"`
	// LastSync is the end of the last round that read both clusters and got a response to every change. It is nil if
	// there has been no such round since this controller became the leader.
	LastSync *time.Time `json:"last_sync,omitempty"`
	// Error describes why the differences are unknown. The plan then has no changes of this kind.
	Error string `json:"error"`
}

// Plan lists the differences between the source and the target.
type Plan struct {
	Configs State    `json:"configs"`
	ACLs    State    `json:"acls"`
	Changes []Change `json:"items"`
}
