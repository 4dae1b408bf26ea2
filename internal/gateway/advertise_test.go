package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAdvertisedHostMayBeAnIPv6Address(t *testing.T) {
	t.Parallel()
	brokers := fake(t).ListenAddrs()
	for _, host := range []string{"2001:db8::1", "[2001:db8::1]"} {
		s := startGateway(t, brokers, 3, func(c *Config) { c.Advertise = host })
		resp := begin[*kmsg.MetadataResponse](t, s.connect(t), &kmsg.MetadataRequest{Version: 4})()
		require.Equal(t, "2001:db8::1", resp.Brokers[0].Host)
	}

	cfg := DefaultConfig()
	cfg.Upstream.Bootstrap = brokers
	for _, host := range []string{"[::1]:9092", "[::1", "[gate]", "[]", "gate:1", "::", "[::]", "0.0.0.0", "fe80::1%eth0"} {
		cfg.Advertise = host
		require.Error(t, cfg.Validate(), host)
	}
}
