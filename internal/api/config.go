package api

import (
	"time"

	"github.com/causeway-mirror/causeway/internal/network"
)

// Config holds the server's timeouts, limits and security settings. The zero value is invalid; start from
// DefaultConfig.
type Config struct {
	HeaderTimeout time.Duration // time allowed for reading the request headers
	WriteTimeout  time.Duration // time allowed for writing a response; long polls add their wait time
	IdleTimeout   time.Duration // an idle keep-alive connection is closed after this time
	MaxWait       time.Duration // longest wait time that a client may request
	DrainTimeout  time.Duration // time that in-flight requests get to finish on shutdown
	LeaderTimeout time.Duration // time allowed for the leader's response to a read; the process then serves its own view

	Connections       network.Quotas
	MaxRequests       int    // maximum concurrent requests of one pool and role, excluding long polls
	MaxWaits          int    // maximum concurrent long polls and event streams of one role
	CertFile, KeyFile string // PEM files, reloaded when they change; if empty, TLS is disabled
	ReadOnly          bool   // reject all writes
	Pprof             bool   // serve profiles to requests that have the operator role
	PartitionMetrics  bool   // export all gauges of the lag and the recovery point for each partition

	// By default, reads need a token unless the listener is on loopback, and /metrics needs none.
	ProtectReads bool // reads and /metrics need a token on any listener
	OpenReads    bool // reads need no token on any listener
	// AuthDisabled lets other hosts use the native API of a server without tokens.
	AuthDisabled bool

	// TokenFile holds the operator token that the processes send to each other. It may be the file of one of Tokens, and
	// is required with them. If it is empty, the server has no tokens.
	TokenFile string
	Tokens    []Token

	// AllowedHosts are the patterns for NewHostFilter. The Host header is checked if there is no token or if the list is
	// not empty.
	AllowedHosts []string
	ListenHost   string // the host of the configured listen address, which is always allowed
}

// DefaultConfig returns limits that suit browsers, Prometheus and scripts.
func DefaultConfig() Config {
	return Config{
		HeaderTimeout: 10 * time.Second,
		WriteTimeout:  30 * time.Second,
		IdleTimeout:   5 * time.Minute,
		MaxWait:       10 * time.Minute,
		DrainTimeout:  2 * time.Second,
		LeaderTimeout: 3 * time.Second,
		Connections:   network.Quotas{PerAddress: 100, Total: 1000},
		MaxRequests:   200,
		MaxWaits:      1000,
	}
}
