// Package check decides whether a cutover is safe.
//
// Each check is a pure function from an observation to findings. It does no I/O, reads no clock, and changes none of
// its arguments. The status, the dry run and the steps call the same checks. Package gateways has the checks
// of a gateway's clients.
//
// If a finding delays a topic, the caller gives the later checks an observation without that topic. Their findings
// would only be consequences, and would keep all topics waiting.
package check
