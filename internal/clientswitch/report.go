package clientswitch

import "time"

// Report is a gateway's request to the leader. The first report registers the gateway. A gateway cancels a delayed request
// as soon as it has something new to report, so reports can arrive out of order.
type Report struct {
	// ID stays the same after a restart. Instance is a secret that is new at each start (see Fingerprint), and Number rises
	// with each report of an instance.
	ID       string `json:"id"`
	Instance string `json:"instance"`
	Number   int64  `json:"number"`
	Address  string `json:"address"` // the advertised bootstrap address, for display
	// StateSecret is stored in the state directory, if the gateway has one. It proves that the instance is a restart.
	StateSecret string `json:"state_secret,omitempty"`
	// Leaving ends the registration. The gateway has closed all connections, and cannot start again without the API.
	Leaving bool `json:"leaving,omitempty"`

	// Applied is the version that the gateway follows. It is nil until the first directive, and nothing is forwarded until then.
	Applied  *Version `json:"applied,omitempty"`
	OnTarget bool     `json:"on_target"`
	// SurveyID is the latest Directive.SurveyID that the gateway has received. The survey itself follows in a later report.
	SurveyID string `json:"survey_id,omitempty"`

	// Confirmed is true if the hold of the version Applied is in effect, and no request that it covers is in flight.
	Confirmed bool `json:"confirmed"`
	// Abandoned is true if the gateway lost contact before HoldAll and has resumed. It will never confirm this plan.
	Abandoned bool `json:"abandoned,omitempty"`
	// Members lists the group members during a hold. The connections of one member can use several gateways, so a member has
	// released its partitions if any gateway says so.
	Members []Member `json:"members,omitempty"`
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
	// ClientMemory is how long a survey lists a client after its last connection has closed.
	ClientMemory = 5 * time.Minute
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
}

// Upstream is the result of a connection test. A test takes at most two seconds.
type Upstream struct {
	Error string `json:"error,omitempty"` // empty if a broker has responded
	// ClusterID is empty if the brokers require SASL, and no client has used the cluster through this instance.
	ClusterID string `json:"cluster_id,omitempty"`
}

// Client describes the connections with one client ID from one host. The lists are sorted, and cover the open connections. If
// there is none, they cover the closed connections.
type Client struct {
	ClientID    string `json:"client_id"`
	Host        string `json:"host"`
	Software    string `json:"software,omitempty"` // the name and version from ApiVersions (KIP-511)
	Connections int    `json:"connections"`
	SASL        bool   `json:"sasl,omitempty"`
	NoAcks      bool   `json:"no_acks,omitempty"` // it has produced with acks=0
	// Produces and Consumes hold topic names. A topic whose name the gateway has not seen is listed by its topic ID on the
	// active cluster.
	Produces []string `json:"produces,omitempty"`
	Consumes []string `json:"consumes,omitempty"`
	// ProducerIDs holds the IDs that the brokers see, also those of closed connections. -1 means batches without idempotence.
	ProducerIDs      []int64  `json:"producer_ids,omitempty"`
	TransactionalIDs []string `json:"transactional_ids,omitempty"`
	Members          []Member `json:"members,omitempty"`
	// Commits lists the groups for which the client has committed offsets, with or without being a member.
	Commits []string `json:"commits,omitempty"`
}
