package wire

import (
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// Operators read these messages as the first line of the route status.
func TestConnectionErrorsAreOneActionableLine(t *testing.T) {
	t.Parallel()
	down := cluster.Config{Name: "sjc1", Bootstrap: []string{"127.0.0.1:1", "127.0.0.1:2"}}.WithRole(cluster.RoleSource)
	_, err := newClient(t, down, quick()).Metadata(t.Context())
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.EqualError(t, err, "source cluster sjc1, bootstrap server 127.0.0.1:1: cannot connect: connection refused "+
		"(check the address and that the broker is running); 1 other address also failed")

	kc := newCluster(t, kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "me", "secret"))
	kc.ControlKey(int16(kmsg.SASLAuthenticate), func(req kmsg.Request) (kmsg.Response, error, bool) {
		kc.KeepControl()
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		resp.ErrorCode = kerr.SaslAuthenticationFailed.Code
		resp.ErrorMessage = new("Authentication failed: Invalid username or password")
		return resp, nil, true
	})
	addr := kc.ListenAddrs()[0]
	denied := down
	denied.Bootstrap, denied.SASL = []string{"127.0.0.1:1", addr}, user("PLAIN", "wrong")
	_, err = newClient(t, denied, quick()).Metadata(t.Context())
	const failure = "SASL PLAIN authentication failed for user me: SASL_AUTHENTICATION_FAILED: Invalid username or " +
		"password (check sasl.username and the password)"
	require.EqualError(t, err, "source cluster sjc1, bootstrap server "+addr+": cannot connect: "+failure+
		"; 1 other address also failed")

	denied.Bootstrap = []string{addr}
	for cfg, want := range map[*cluster.Config]string{
		&denied: "cannot connect to " + addr + ": " + failure,
		&down:   ": connection refused (check the address and that the broker is running); 1 other address also failed",
	} {
		admin := cluster.NewAdmin(*cfg, hclog.NewNullLogger())
		_, err = admin.BrokerConfig(t.Context())
		admin.Close()
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "dial")
		t.Log(err)
	}
}
