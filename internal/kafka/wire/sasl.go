package wire

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

var errExchange = errors.New("the broker ended the SASL exchange before it was complete")

// authenticate runs the SASL exchange if SASL is configured. It also sets up re-authentication after 80% of the session
// lifetime (KIP-368).
func (c *Client) authenticate(ctx context.Context, conn *Conn) error {
	if c.mechanism == nil {
		return nil
	}
	if err := conn.lock(ctx.Done()); err != nil {
		return err
	}
	defer conn.unlock()
	if err := conn.loginLocked(ctx, c.mechanism); err != nil {
		return err
	}
	later := context.WithoutCancel(ctx) // the connection outlives the caller's context
	conn.login.renew = func() error {
		if err := conn.drainLocked(); err != nil { // no other request may be in flight during the exchange
			return err
		}
		ctx, cancel := context.WithTimeout(later, conn.cfg.RequestTimeout)
		defer cancel()
		return conn.loginLocked(ctx, c.mechanism)
	}
	return nil
}

// loginLocked runs one SASL exchange and schedules the next re-authentication.
func (c *Conn) loginLocked(ctx context.Context, m sasl.Mechanism) error {
	authError := func(err error, message *string) error {
		cluster.ReportLoginFailure(m, err)
		e := &AuthError{Mechanism: strings.ToUpper(c.client.cluster.SASL.Mechanism), User: c.client.cluster.SASL.Username, Err: err}
		if message != nil {
			e.Message = *message
		}
		return e
	}
	if err := c.handshakeLocked(ctx, m.Name()); err != nil {
		return err
	}
	session, out, err := m.Authenticate(hclog.WithContext(ctx, c.client.log, "cluster", c.client.cluster.Name), c.addr)
	if err != nil {
		return authError(err, nil)
	}
	var lifetime time.Duration
	started := time.Now()
	for done := false; !done || len(out) > 0; {
		req := kmsg.NewPtrSASLAuthenticateRequest()
		req.SASLAuthBytes = out
		req.Version = c.MaxVersion(req.Key())
		r, err := c.callLocked(ctx, req)
		if err != nil {
			return err
		}
		resp, ok := r.(*kmsg.SASLAuthenticateResponse)
		if !ok {
			panic("BUG: unexpected response type for SaslAuthenticate")
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return authError(err, resp.ErrorMessage)
		}
		lifetime = time.Duration(resp.SessionLifetimeMillis) * time.Millisecond
		if done {
			break // the mechanism has sent its final message
		}
		if done, out, err = session.Challenge(resp.SASLAuthBytes); err != nil {
			return authError(err, nil)
		}
		if !done && len(out) == 0 {
			return authError(errExchange, nil)
		}
	}
	c.login.due = dueIn(started, lifetime, c.cfg.ReauthInterval)
	return nil
}

// never is the re-authentication delay for a SASL session that does not expire.
const never = 100 * 365 * 24 * time.Hour

func dueIn(started time.Time, lifetime, gap time.Duration) time.Time {
	if lifetime <= 0 {
		return started.Add(never)
	}
	// This time may be after the SASL session has expired. The broker accepts a late re-authentication, as long as the
	// client sends no other request before it.
	return started.Add(max(lifetime/5*4, gap))
}

func (c *Conn) handshakeLocked(ctx context.Context, mechanism string) error {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Mechanism = mechanism
	req.Version = c.MaxVersion(req.Key())
	if req.Version < 1 || c.MaxVersion((*kmsg.SASLAuthenticateRequest)(nil).Key()) < 0 {
		return fmt.Errorf("cannot use SaslAuthenticate: %w (SASL requires Kafka 1.0 or later)", ErrUnsupported)
	}
	r, err := c.callLocked(ctx, req)
	if err != nil {
		return err
	}
	resp, ok := r.(*kmsg.SASLHandshakeResponse)
	if !ok {
		panic("BUG: unexpected response type for SaslHandshake")
	}
	if err = kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return &AuthError{Mechanism: mechanism, Message: "the broker supports " + strings.Join(resp.SupportedMechanisms, ", "), Err: err}
	}
	return nil
}
