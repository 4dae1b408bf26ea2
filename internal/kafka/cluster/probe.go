package cluster

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/causeway-mirror/causeway/internal/network"
)

// probe returns the function with which Config.Monitor connects to a broker. The ping is an ApiVersions request, which needs
// no ACL. The connection logs in first, because a SASL listener accepts only one such request before the login.
func (c Config) probe(address string) network.Connect {
	c.Monitor = nil // the probe connection is not one of the watched connections
	return func(ctx context.Context) (_ network.Ping, err error) {
		dialer := newSessionDialer(ctx, c)
		context.AfterFunc(ctx, dialer.abort)
		if dialer.mechanism, err = c.Mechanism(); err != nil {
			return nil, err
		}
		conn, err := dialer.Dial("tcp", address)
		if err != nil {
			return nil, err
		}
		var response kmsg.ApiVersionsResponse
		err = dialer.roundTrip(conn, &kmsg.ApiVersionsRequest{}, &response)
		for _, api := range response.ApiKeys {
			if api.ApiKey == response.Key() {
				response.Version = min(api.MaxVersion, 2) // version 0 has no throttle time, and version 3 has another header
			}
		}
		return func() (time.Duration, error) {
			if dialer.broken() { // the SASL session is about to end
				return 0, ErrClosed
			}
			err := dialer.roundTrip(conn, &kmsg.ApiVersionsRequest{Version: response.Version}, &response)
			return time.Duration(response.ThrottleMillis) * time.Millisecond, err
		}, err
	}
}

// idleConnectionsRespond pings the session's connections that have been idle for too long. sarama would wait 30 seconds on
// a connection that a NAT gateway has forgotten, and a request such as CreateTopics may then have an unknown outcome. No
// call may be running.
func (l *sessionDialer) idleConnectionsRespond() bool {
	l.mu.Lock()
	open := slices.Collect(maps.Keys(l.open))
	l.mu.Unlock()
	var pings errgroup.Group
	for _, conn := range open {
		if conn.socket != nil && conn.socket.Idle() >= l.cfg.Monitor.Config().MaxIdle {
			pings.Go(func() error {
				defer time.AfterFunc(l.cfg.Monitor.Config().ResponseTimeout, l.abort).Stop()
				_ = conn.SetDeadline(time.Time{}) // sarama's deadline has expired; a failure also fails the request
				return l.roundTrip(conn, &kmsg.ApiVersionsRequest{}, &kmsg.ApiVersionsResponse{})
			})
		}
	}
	return pings.Wait() == nil
}
