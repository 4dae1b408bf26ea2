package gateway

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	maxRawTokenBytes = 512 << 10 // the default of sasl.server.max.receive.size
	maxRawTokens     = 2         // SCRAM needs two tokens, and so does a failure of OAUTHBEARER
)

// rawLogin translates a login with SaslHandshake v0, after which both sides send their SASL tokens as frames without a
// Kafka header. The forwarder and the broker see SaslHandshake v1 and SaslAuthenticate instead (KIP-152).
//
// Such frames must never reach the broker unchanged. If the broker did not expect a token, it would process the frame as
// a request, which would have bypassed the hold and the version filter.
type rawLogin struct {
	pipe    *pipe
	forward forwarder
	// expectsToken is set with each response. The goroutine of the requests reads it only while no request is in flight.
	expectsToken bool
}

// withRawLogins returns a forwarder that also accepts SaslHandshake v0.
func withRawLogins(p *pipe, forward forwarder) forwarder {
	return func(ctx context.Context, pending pendingRequest, head []byte, left int) error {
		if pending.key != keySASLHandshake || pending.version != 0 {
			return forward(ctx, pending, head, left)
		}
		login := &rawLogin{pipe: p, forward: forward}
		return login.run(ctx, pending, head, left)
	}
}

// run forwards the handshake, and then the tokens.
func (l *rawLogin) run(ctx context.Context, pending pendingRequest, head []byte, left int) error {
	defer time.AfterFunc(l.pipe.gateway.cfg.FrameTimeout, l.pipe.abort).Stop()

	binary.BigEndian.PutUint16(head[6:], 1) // both versions have the same fields
	pending.version = 1
	pending.reframe = l.handshakeResponse
	err := l.forward(ctx, pending, head, left)

	for tokens := 0; err == nil; tokens++ {
		switch {
		case !l.pipe.window.AwaitEmpty():
			return net.ErrClosed
		case !l.expectsToken:
			return nil
		case tokens == maxRawTokens:
			return &RequestError{keySASLHandshake, 0, "the gateway allows this version only for PLAIN, SCRAM and OAUTHBEARER"}
		}
		err = l.forwardToken(ctx)
	}
	return err
}

// forwardToken adds a request header to the next frame. A token with its length is the body of SaslAuthenticate v0.
func (l *rawLogin) forwardToken(ctx context.Context) error {
	length := make([]byte, 4)
	size, err := l.pipe.client.Await(length, 0)
	if err != nil {
		return err
	}
	if size > maxRawTokenBytes {
		reason := fmt.Sprintf("a SASL token of %d bytes exceeds the limit of %d bytes", size, maxRawTokenBytes)
		return &RequestError{keySASLHandshake, 0, reason}
	}
	l.pipe.client.Unread(length)

	pending := pendingRequest{key: kmsg.SASLAuthenticate.Int16(), reframe: l.tokenResponse}
	head := make([]byte, requestHead) // version 0, correlation ID 0, and an empty client ID
	binary.BigEndian.PutUint32(head, uint32(requestHead+size))
	binary.BigEndian.PutUint16(head[4:], uint16(pending.key))
	return l.forward(ctx, pending, head, len(length)+size)
}

func (l *rawLogin) handshakeResponse(frame []byte) ([]byte, error) {
	body := kbin.Reader{Src: frame[headSize:]}
	l.expectsToken = body.Int16() == 0
	return frame, body.Complete()
}

// tokenResponse returns the broker's token as a frame. That format has no error code, so a failed login closes the
// connection, as it does on a broker.
func (l *rawLogin) tokenResponse(frame []byte) ([]byte, error) {
	body := kbin.Reader{Src: frame[headSize:]}
	if err := kerr.ErrorForCode(body.Int16()); err != nil {
		return nil, fmt.Errorf("the broker has rejected the login: %w", err)
	}
	body.NullableString() // the error message
	token := body.Bytes()

	// The broker's last token is empty with PLAIN and OAUTHBEARER, and is the server signature with SCRAM (RFC 5802).
	l.expectsToken = len(token) > 0 && !bytes.HasPrefix(token, []byte("v="))
	return kbin.AppendBytes(nil, token), body.Complete()
}
