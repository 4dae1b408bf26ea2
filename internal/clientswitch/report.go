package clientswitch

import "time"

// Report is a gateway's request to the leader. The first report registers the gateway. Reports can arrive out of order,
// because a gateway sends the next one after a timeout.
type Report struct {
	// ID stays the same after a restart. Instance is a secret that is new at each start (see SecretHash), and Number rises
	// with each report of an instance.
	ID       string `json:"id"`
	Instance string `json:"instance"`
	Number   int64  `json:"number"`
	Address  string `json:"address"` // the advertised bootstrap address, for display
	// StateSecret is stored in the state directory, if the gateway has one. It proves that the instance is a restart.
	StateSecret string `json:"state_secret,omitempty"`
	// StateError is set while the state directory cannot be written. The gateway then confirms no hold.
	StateError string `json:"state_error,omitempty"`
	// Leaving ends the registration. The gateway has closed all connections, and cannot start again without the API.
	Leaving bool `json:"leaving,omitempty"`

	// Applied is the version that the gateway follows. It is nil until the first directive, and nothing is forwarded until then.
	Applied  *Version `json:"applied,omitempty"`
	OnTarget bool     `json:"on_target"`
	// SurveyID is the latest Directive.SurveyID that the gateway has received. The survey itself follows in a later report.
	SurveyID string `json:"survey_id,omitempty"`

	// InProgress is true while the gateway works on a hold or on a requested survey. The leader then delays its response only
	// briefly, so that the next report can use the same connection. During a flood, a new connection has to wait.
	InProgress bool `json:"in_progress,omitempty"`
	// Confirmed is true if the hold of the version Applied is in effect, and no request that it covers is in flight.
	Confirmed bool `json:"confirmed"`
	// Abandoned is true if the gateway lost contact before HoldAll and has resumed. It will never confirm this plan.
	Abandoned bool `json:"abandoned,omitempty"`
	// Members lists the group members during a hold. The connections of one member can use several gateways, so a member has
	// released its partitions if any gateway says so.
	Members []Member `json:"members,omitempty"`
	// MembersOmitted is true if Members is incomplete because of its size.
	MembersOmitted bool `json:"members_omitted,omitempty"`
	// Transactions lists, during a hold, the open transactions that began with AddPartitionsToTxn or AddOffsetsToTxn. The
	// partitions do not know such a transaction until its first batch.
	Transactions []Transaction `json:"transactions,omitempty"`
	// HighestEpoch is the highest leader epoch that the gateway has sent to a client.
	HighestEpoch int32 `json:"highest_epoch"`

	// Restore is the gateway's directive with its Switch. It is set after the leader has sent an earlier directive, so that
	// a leader that has lost its state can restore it.
	Restore *Directive `json:"restore,omitempty"`

	// Survey is set every SurveyInterval, and after a new Directive.SurveyID.
	Survey *Survey `json:"survey,omitempty"`
}

// Timeout returns how long the leader delays its response if it has no new directive.
func (r *Report) Timeout() time.Duration {
	if r.InProgress {
		return progressInterval
	}
	return PollTimeout
}

// Member is a member of a group.
type Member struct {
	Group    string `json:"group"`
	ID       string `json:"id"`
	ClientID string `json:"client_id"`
	// Protocol is classic, consumer (KIP-848), streams (KIP-1071) or share (KIP-932). Only the first two are handed off, and
	// Report.Members omits the others.
	Protocol string `json:"protocol"`
	// Released is true if the member has revoked its partitions and waits for the end of the hold.
	Released bool `json:"released,omitempty"`
}

// The values of Member.Protocol.
const (
	ProtocolClassic  = "classic"
	ProtocolConsumer = "consumer"
	ProtocolStreams  = "streams"
	ProtocolShare    = "share"
)

// Transaction is an open transaction, with the producer ID that the brokers see.
type Transaction struct {
	Producer

	TransactionalID string `json:"transactional_id"`
}

const (
	// SurveyInterval is the interval between the surveys that no directive has asked for.
	SurveyInterval = 5 * time.Second
	// ClientMemory is how long a survey lists a closed connection. The time of an outage or a hold does not count.
	ClientMemory = 5 * time.Minute
	// MaxSurveyBytes limits Survey.Clients as JSON.
	MaxSurveyBytes = 2 << 20
)

// Survey describes the clients of a gateway, and its connections to both clusters.
type Survey struct {
	ID string `json:"id"` // the Directive.SurveyID that the gateway had when it began the survey
	// Generation is the generation of the clients, and ObservedSeconds is how long this instance has served it.
	Generation      int32    `json:"generation"`
	ObservedSeconds float64  `json:"observed_seconds"`
	Active          Upstream `json:"active"`
	Standby         Upstream `json:"standby"`
	Clients         []Client `json:"clients"`
	// Dropped is true if Clients lacks entries because of a size limit. DroppedIdle is the same for idle clients; see Client.Idle.
	Dropped     bool `json:"dropped,omitempty"`
	DroppedIdle bool `json:"dropped_idle,omitempty"`
	// Outage is true if a broker or a partition of the active cluster is unavailable, so that its new clients are unknown.
	Outage bool `json:"outage,omitempty"`
}

// Upstream is the result of a connection test. A test takes at most two seconds.
type Upstream struct {
	Error string `json:"error,omitempty"` // empty if a broker has responded
	// ClusterID is empty if the brokers require SASL, and no client has used the cluster through this instance.
	ClusterID string `json:"cluster_id,omitempty"`
	// Listener is the result of the latest complete test, or nil.
	Listener *Listener `json:"listener,omitempty"`
}

// Listener describes the brokers' listener to which a gateway connects.
type Listener struct {
	// Versions holds the lowest and the highest version in the ApiVersions response of one broker, by API key.
	Versions map[int16][2]int16 `json:"versions"`
	// SASL is true if the listener requires a login. Mechanisms is then empty if the broker has not listed them.
	SASL       bool     `json:"sasl,omitempty"`
	Mechanisms []string `json:"mechanisms,omitempty"`
	// GatewayHost is the IP address of the gateway, or of its proxy. Unless it is translated, the brokers compare it with
	// the hosts in ACLs.
	GatewayHost string `json:"gateway_host,omitempty"`
	// Certificate is true if the gateway has a client certificate, which can be the principal of the clients without SASL.
	Certificate bool `json:"certificate,omitempty"`
}
