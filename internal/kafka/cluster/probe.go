package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/network"
)

// Probe returns the function with which Config.Monitor connects to a broker. The ping is an ApiVersions request, which
// needs no ACL. The connection logs in first, because a SASL listener accepts only one such request before the login.
func (c Config) Probe(address string) network.Connect {
	c.Monitor = nil // the probe connection is not one of the watched connections
	return func(ctx context.Context) (network.Ping, error) {
		dialer, err := NewDialer(ctx, c)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, dialer.Abort)

		conn, err := dialer.Dial("tcp", address)
		if err != nil {
			return nil, err
		}
		var response kmsg.ApiVersionsResponse
		err = dialer.roundTrip(conn, &kmsg.ApiVersionsRequest{}, &response)
		if err != nil {
			return nil, err
		}

		for _, api := range response.ApiKeys {
			if api.ApiKey == response.Key() {
				// Version 0 has no throttle time, and version 3 has another header.
				response.Version = min(api.MaxVersion, 2)
			}
		}

		return func() (time.Duration, error) {
			if dialer.Broken() {
				return 0, errors.New("the SASL session of the probe connection is about to end")
			}
			err := dialer.roundTrip(conn, &kmsg.ApiVersionsRequest{Version: response.Version}, &response)
			return time.Duration(response.ThrottleMillis) * time.Millisecond, err
		}, nil
	}
}
