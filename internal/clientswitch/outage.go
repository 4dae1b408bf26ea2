package clientswitch

// MaxSponsored limits Report.Sponsored, and the gateways that one process admits during an outage.
const MaxSponsored = 50

// Newcomer is a gateway that has started while it could not register (docs/adr/050-gateways-without-the-state.md).
type Newcomer struct {
	ID string `json:"id"`
	// State is the SecretHash of Report.StateSecret. Only a gateway without that secret has the SecretHash of its
	// Instance, so a gateway with a state directory is the same newcomer after a restart.
	State    string `json:"state,omitempty"`
	Instance string `json:"instance,omitempty"`
}

// OutageReport is a gateway's request to each process of the mirror while its reports to the leader fail.
type OutageReport struct {
	// Report has only the identity of the gateway, the version of its directive, Sponsored, and Restore without a Switch.
	Report Report `json:"report"`
	// ReachesSource and ReachesTarget are the connection tests of a gateway without a directive.
	ReachesSource bool `json:"reaches_source,omitempty"`
	ReachesTarget bool `json:"reaches_target,omitempty"`
	// LeavingAt replaces Report.Leaving. It is the OutageResponse.Process of the only process that may end the
	// registration. That process can therefore rely on the registration until then.
	LeavingAt string `json:"leaving_at,omitempty"`
}

// OutageResponse is the response of one process to an OutageReport.
type OutageResponse struct {
	// Process is a random ID of the responding process. It is empty if the process does not know the gateway.
	Process string `json:"process,omitempty"`
	// Directive is a provisional directive for a gateway that has none. Otherwise Refusal may give the reason.
	Directive *Directive `json:"directive,omitempty"`
	Refusal   string     `json:"refusal,omitempty"`
	// The gateway adds Newcomers to Report.Sponsored, and removes Left.
	Newcomers []Newcomer `json:"newcomers,omitempty"`
	Left      []Newcomer `json:"left,omitempty"`
}
