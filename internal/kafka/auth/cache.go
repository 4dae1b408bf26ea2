package auth

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

const (
	// fetchTimeout limits one renewal. It is below the time limit for connecting to a broker, so that the operator sees
	// the issuer's failure instead of a timeout of the connection.
	fetchTimeout = 8 * time.Second
	// renewalWait is how long logins wait for a renewal while the old credential is still valid. A broker ends a SASL
	// session when its token expires, so a new token is worth a short wait. A longer wait would stall the data path.
	renewalWait = time.Second
	// minRetryDelay and maxRetryDelay limit the pause after a failed renewal.
	minRetryDelay, maxRetryDelay = 250 * time.Millisecond, 10 * time.Second
)

// TokenSource supplies OAUTHBEARER tokens. It is safe for concurrent use.
type TokenSource interface {
	// Token returns the token for one login. If a renewal fails while the old token is still valid, it logs a warning
	// to hclog.FromContext(ctx) and returns the old token.
	Token(ctx context.Context) (string, error)
	// Rejected reports that a broker rejected a token. The token is then renewed early.
	Rejected()
}

// cache holds one credential and renews it on demand.
type cache[T any] struct {
	// fetch gets a new credential and its expiry time. A credential without an expiry time is not cached.
	fetch func(context.Context) (T, time.Time, error)

	mu         sync.Mutex // guards the fields below
	value      T
	err        error // the result of the last fetch
	fetched    time.Time
	expires    time.Time
	nextFetch  time.Time
	retryDelay time.Duration
	running    chan struct{} // closed when the running fetch ends; nil if none is running
	started    time.Time     // when the running fetch started
}

// get returns the cached credential, and renews it first if the renewal is due.
func (c *cache[T]) get(ctx context.Context) (T, error) {
	c.mu.Lock()
	now := time.Now()
	if c.running == nil && !now.Before(c.nextFetch) {
		c.running = make(chan struct{})
		c.started = now
		go c.renew(context.WithoutCancel(ctx)) // other logins wait for the result too; see the package documentation
	}

	running := c.running
	var useOld <-chan time.Time
	if limit := c.started.Add(renewalWait); running != nil && c.expires.After(limit) && c.expires.After(now) {
		useOld = time.After(limit.Sub(now))
	}
	c.mu.Unlock()

	var none T
	if running != nil {
		select {
		case <-running:
		case <-useOld:
		case <-ctx.Done():
			return none, fmt.Errorf("%w: %w", ctx.Err(), &Error{
				Problem: IssuerUnavailable,
				Reason:  "no response from the token endpoint, metadata service or KDC",
				Fix:     "check that this host can reach that service",
			})
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil && !time.Now().Before(c.expires) {
		return none, c.err
	}
	return c.value, nil
}

// renew fetches a credential and wakes the waiting logins.
func (c *cache[T]) renew(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	value, expires, err := c.fetch(ctx)
	// Without the monotonic reading, the expiry time stays correct if the host is suspended.
	now := time.Now().Round(0)

	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.running)
	c.running = nil
	c.err = err
	if err == nil {
		// Connections re-authenticate after 80% of a session that ends with the token. Renewing at 75% gives each of
		// them the new token at its first attempt.
		c.value = value
		c.fetched = now
		c.expires = expires
		c.retryDelay = 0
		c.nextFetch = now.Add(max(expires.Sub(now), 0) / 4 * 3)
		return
	}

	c.retryDelay = min(max(2*c.retryDelay, minRetryDelay), maxRetryDelay)
	c.nextFetch = now.Add(c.retryDelay)
	if now.Before(c.expires) {
		hclog.FromContext(ctx).Warn("failed to renew the SASL credential; using the current one until it expires",
			"expires", c.expires.UTC().Format(time.RFC3339), "error", err)
	}
}

// Rejected makes the renewal due, because the credential may have been revoked. A broker that rejects every credential
// causes at most one fetch per maxRetryDelay.
func (c *cache[T]) Rejected() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if earliest := c.fetched.Add(maxRetryDelay); c.err == nil && earliest.Before(c.nextFetch) {
		c.nextFetch = earliest
	}
}

// tokenCache is a TokenSource for tokens that are used as the issuer returns them.
type tokenCache struct{ cache[string] }

func newTokenCache(fetch func(context.Context) (string, time.Time, error)) *tokenCache {
	return &tokenCache{cache[string]{fetch: fetch}}
}

// Token implements TokenSource.
func (c *tokenCache) Token(ctx context.Context) (string, error) { return c.get(ctx) }
