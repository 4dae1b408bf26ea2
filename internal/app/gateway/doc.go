// Package gateway wires `causeway gateway`: it opens the ports, runs the proxy of internal/gateway, and serves its
// metrics.
package gateway
