// Package gateway implements the command `causeway gateway`: it opens the ports, runs the proxy from internal/gateway,
// and serves the proxy's metrics.
package gateway
