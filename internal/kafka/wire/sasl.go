package wire

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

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
func (c *Conn) loginLocked(ctx context.Context, m cluster.Mechanism) error {
	login := cluster.Login{SASL: c.client.cluster.SASL, Mechanism: m, Address: c.addr, MaxVersion: c.MaxVersion}
	var started time.Time // when the last request was sent; the time for obtaining a token is not part of the session
	login.Call = func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		started = time.Now()
		return c.callLocked(ctx, req)
	}
	lifetime, err := login.Run(hclog.WithContext(ctx, c.client.log, "cluster", c.client.cluster.Name))
	if err != nil {
		return err
	}
	c.login.due = dueIn(started, lifetime, c.cfg.ReauthInterval)
	return nil
}

// never is the re-authentication delay for a SASL session that does not expire.
const never = 100 * 365 * 24 * time.Hour

func dueIn(started time.Time, lifetime, minInterval time.Duration) time.Time {
	if lifetime <= 0 {
		return started.Add(never)
	}
	// This time may be after the SASL session has expired. The broker accepts a late re-authentication, as long as the
	// client sends no other request before it.
	return started.Add(max(lifetime/5*4, minInterval))
}
