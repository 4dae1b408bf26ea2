package gateway

import (
	"encoding/binary"
	"io"
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// exchangeFrame sends bytes, and returns the content of the next frame.
func exchangeFrame(t *testing.T, conn net.Conn, frame []byte) ([]byte, error) {
	t.Helper()
	_, err := conn.Write(frame)
	require.NoError(t, err)
	var size uint32
	if err = binary.Read(conn, binary.BigEndian, &size); err != nil {
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
		return nil, err
	}
	content := make([]byte, size)
	_, err = io.ReadFull(conn, content)
	return content, err
}

func handshakeV0(t *testing.T, conn net.Conn, mechanism string) error {
	t.Helper()
	resp := begin[*kmsg.SASLHandshakeResponse](t, conn, &kmsg.SASLHandshakeRequest{Mechanism: mechanism})()
	require.NotNil(t, resp)
	return kerr.ErrorForCode(resp.ErrorCode)
}

func logInWithV0(t *testing.T, conn net.Conn, mechanism sasl.Mechanism) error {
	t.Helper()
	require.NoError(t, handshakeV0(t, conn, mechanism.Name()))
	exchange, token, err := mechanism.Authenticate(t.Context(), "")
	for done := false; !done && err == nil; {
		if token, err = exchangeFrame(t, conn, kbin.AppendBytes(nil, token)); err == nil {
			done, token, err = exchange.Challenge(token)
		}
	}
	return err
}

func TestClientLogsInWithSaslHandshakeV0(t *testing.T) {
	t.Parallel()
	following := newSwitch(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "a", "b"), kfake.Superuser("SCRAM-SHA-256", "a", "b"))
	following.start(nil, nil)
	for _, s := range []*fixture{following.fixture, startGateway(t, following.clusters[0].ListenAddrs(), 1, nil)} {
		for _, mechanism := range []sasl.Mechanism{
			plain.Auth{User: "a", Pass: "b"}.AsMechanism(), // this token is shorter than a request header
			scram.Auth{User: "a", Pass: "b"}.AsSha256Mechanism(),
		} {
			conn := s.connect(t)
			require.NoError(t, logInWithV0(t, conn, mechanism))
			require.Equal(t, []int16{0}, following.send(conn, -1, -1)())
		}
		require.Error(t, logInWithV0(t, s.connect(t), plain.Auth{User: "a", Pass: "guessed"}.AsMechanism()))

		conn := s.connect(t)
		require.NoError(t, handshakeV0(t, conn, "PLAIN"))
		_, err := exchangeFrame(t, conn, binary.BigEndian.AppendUint32(nil, 1<<20))
		require.Error(t, err, "the token is too large")
	}
}

// The broker of this test would process a request at any time, like a listener without SASL.
func TestRequestDoesNotPassAHoldAsASASLToken(t *testing.T) {
	t.Parallel()
	s := newSwitch(t).start(nil, nil)
	s.clusters[0].Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		s.clusters[0].KeepControl()
		switch req := req.(type) {
		case *kmsg.SASLHandshakeRequest:
			if req.Mechanism == "rejected" {
				return &kmsg.SASLHandshakeResponse{Version: req.Version, ErrorCode: kerr.IllegalSaslState.Code}, nil, true
			}
			return req.ResponseKind(), nil, true
		case *kmsg.SASLAuthenticateRequest:
			return &kmsg.SASLAuthenticateResponse{SASLAuthBytes: []byte("challenge")}, nil, true
		}
		return nil, nil, false
	})
	s.hold(clientswitch.HoldAll)
	_, write := ownRequest(produceOf(8, -1, -1), 1)

	conn := s.connect(t)
	require.NoError(t, handshakeV0(t, conn, "endless"))
	for range 2 {
		token, err := exchangeFrame(t, conn, write)
		require.NoError(t, err)
		require.Equal(t, "challenge", string(token))
	}
	_, err := conn.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)

	conn = s.connect(t)
	require.Error(t, handshakeV0(t, conn, "rejected"))
	s.send(conn, -1, -1)
	testkit.AwaitTrue(t, s.holdsRequest)
	require.Zero(t, s.end(0))
}
