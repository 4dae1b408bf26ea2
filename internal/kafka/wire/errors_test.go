package wire

import (
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// Operators read these messages as the first line of the route status.
func TestConnectionErrorsAreOneActionableLine(t *testing.T) {
	t.Parallel()
	down := cluster.Config{Name: "sjc1", Bootstrap: []string{"127.0.0.1:1", "127.0.0.1:2"}}.WithRole(cluster.RoleSource)
	_, err := newClient(t, down, quick()).Metadata(t.Context())
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	messages := []string{err.Error()}

	kc := kfaketest.NewCluster(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "me", "secret"))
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
	require.ErrorIs(t, err, kerr.SaslAuthenticationFailed)
	messages = append(messages, err.Error())

	denied.Bootstrap = []string{addr}
	for _, cfg := range []cluster.Config{denied, down} {
		adminClient := admin.New(cfg, hclog.NewNullLogger())
		_, err = adminClient.BrokerConfig(t.Context())
		adminClient.Close()
		require.Error(t, err)
		messages = append(messages, err.Error())
	}
	// The admin client tries the addresses in random order.
	text := regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllString(strings.Join(messages, "\n"), "ADDRESS")
	testkit.Golden(t, "testdata/connection_errors.txt", text+"\n")
}
