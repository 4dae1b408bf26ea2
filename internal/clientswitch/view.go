package clientswitch

import "time"

// Gateway is a registered gateway, as the API lists it.
type Gateway struct {
	ID string `json:"id"`
	// Instance is the SecretHash of Report.Instance, and identifies the process. Several processes can have one ID.
	Instance string `json:"instance"`
	Route    string `json:"route"`
	Address  string `json:"address"`
	// State is forwarding, holding, starting, unresponsive, or misconfigured if its address of the active cluster is wrong.
	State string `json:"state"`
	// Cluster is the name of the cluster to which the gateway last reported that it forwards. It is empty if that is unknown.
	Cluster    string    `json:"cluster"`
	Generation int32     `json:"generation"`
	LastSeen   time.Time `json:"last_seen,omitzero"` // zero if this leader has had no report
	// Problems lists the reasons why the gateway could not take part in a switch.
	Problems []string `json:"problems"`
	Clients  []Client `json:"clients"` // nil if they are unknown
}

// Move states what a cutover means for one client. It merges the surveys of all gateways.
type Move struct {
	Client

	// Outcome is the worst of: continues, rejoins (its group), may_repeat (records), reinitializes (its transactional ID),
	// unknown, may_lose (records), needs_restart and blocks (the cutover).
	Outcome string `json:"outcome"`
	Detail  string `json:"detail"` // the reasons, as sentences
}
