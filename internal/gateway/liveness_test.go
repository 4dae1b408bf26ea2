package gateway

import (
	"context"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/program"
)

func TestUnreachableBrokerDoesNotReact(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for failure, want := range map[error]bool{
			syscall.ECONNREFUSED:            true,
			syscall.ECONNRESET:              true,
			io.EOF:                          true,
			syscall.EHOSTUNREACH:            false,
			syscall.ENETUNREACH:             false,
			&net.DNSError{IsNotFound: true}: false,
			&net.DNSError{UnwrapErr: syscall.ECONNREFUSED}: false,
		} {
			dial := func(context.Context, string, string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Err: failure}
			}
			ctx := program.WithHost(t.Context(), program.Host{Dial: dial})
			require.Equal(t, want, reacts(ctx, cluster.Config{}, "broker:9092"), failure)
			require.False(t, reacts(ctx, cluster.Config{Proxy: "http://proxy"}, "broker:9092"), "the proxy has failed: %v", failure)
		}
	})
}
