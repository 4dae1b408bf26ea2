package cluster

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
)

const (
	// loginTimeout limits the SASL exchange on one connection, including the requests to the KDC.
	loginTimeout = 30 * time.Second
	// maxLoginResponseBytes limits a response that arrives before the broker is authenticated.
	maxLoginResponseBytes = 1 << 20
)

// dialerLogin authenticates a connection before sarama gets it. It is used for Kerberos, because sarama's own
// implementation cannot share tickets: it sends two requests to the KDC for every connection, and cannot be canceled.
type dialerLogin struct {
	conn      net.Conn
	cfg       Config
	mechanism sasl.Mechanism
}

// run runs the SASL exchange, and returns the lifetime of the SASL session, or 0 if it does not expire (KIP-368).
func (l dialerLogin) run(ctx context.Context, address string) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = l.conn.SetDeadline(time.Now()) })()
	version, err := l.handshake()
	if err != nil {
		return 0, err
	}
	exchange, message, err := l.mechanism.Authenticate(ctx, address)
	for done := false; err == nil; {
		response := kmsg.SASLAuthenticateResponse{Version: version}
		if err := l.call(&kmsg.SASLAuthenticateRequest{Version: version, SASLAuthBytes: message}, &response); err != nil {
			return 0, err
		}
		if response.ErrorCode != 0 {
			return 0, l.failure(kerr.ErrorForCode(response.ErrorCode), response.ErrorMessage)
		}
		if done { // the broker has accepted the mechanism's final message
			return time.Duration(response.SessionLifetimeMillis) * time.Millisecond, nil
		}
		done, message, err = exchange.Challenge(response.SASLAuthBytes)
	}
	return 0, l.failure(err, nil)
}

// handshake selects the mechanism, and returns the version of SaslAuthenticate to use.
func (l dialerLogin) handshake() (int16, error) {
	var versions kmsg.ApiVersionsResponse
	if err := l.call(&kmsg.ApiVersionsRequest{}, &versions); err != nil {
		return 0, err
	}
	version := int16(-1)
	for _, api := range versions.ApiKeys {
		if api.ApiKey == kmsg.SASLAuthenticate.Int16() {
			version = min(api.MaxVersion, 1) // version 1 has the session lifetime, and later versions have another header
		}
	}
	if version < 0 {
		return 0, fmt.Errorf("SASL requires Kafka 1.0 or later: %w", kerr.UnsupportedVersion)
	}
	response := kmsg.SASLHandshakeResponse{Version: 1}
	if err := l.call(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: l.mechanism.Name()}, &response); err != nil {
		return 0, err
	}
	if response.ErrorCode != 0 {
		supported := "the broker supports " + strings.Join(response.SupportedMechanisms, ", ")
		return 0, l.failure(kerr.ErrorForCode(response.ErrorCode), &supported)
	}
	return version, nil
}

func (l dialerLogin) failure(err error, brokerMessage *string) error {
	failure := &AuthenticationError{Mechanism: l.mechanism.Name(), Err: err}
	if brokerMessage != nil {
		failure.Message = *brokerMessage
	}
	return failure
}

// call sends one request and reads its response.
func (l dialerLogin) call(request kmsg.Request, response kmsg.Response) error {
	format := kmsg.NewRequestFormatter(kmsg.FormatterClientID(l.cfg.clientID()))
	if _, err := l.conn.Write(format.AppendRequest(nil, request, 0)); err != nil {
		return err
	}
	var header [8]byte // the size and the correlation ID
	if _, err := io.ReadFull(l.conn, header[:]); err != nil {
		return err
	}
	size := binary.BigEndian.Uint32(header[:])
	if size < 4 || size > maxLoginResponseBytes {
		return &DisconnectError{Cause: CauseNotKafka, Err: io.ErrUnexpectedEOF}
	}
	body := make([]byte, size-4)
	if _, err := io.ReadFull(l.conn, body); err != nil {
		return err
	}
	return response.ReadFrom(body)
}
