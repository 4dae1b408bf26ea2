package auth

import (
	"bytes"
	"context"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
)

// fakeIssuer issues the tokens "1", "2" and so on. Each is valid for an hour. The tests use the clock of synctest.
type fakeIssuer struct {
	requests    atomic.Int32
	down, hangs atomic.Bool
}

func (i *fakeIssuer) fetch(ctx context.Context) (string, time.Time, error) {
	n := i.requests.Add(1)
	if i.hangs.Load() {
		<-ctx.Done()
	}
	if i.down.Load() || ctx.Err() != nil {
		return "", time.Time{}, &Error{IssuerUnavailable, "down", "wait"}
	}
	<-time.After(10 * time.Millisecond)
	return strconv.Itoa(int(n)), time.Now().Add(time.Hour), nil
}

func TestConcurrentLoginsShareOneRenewal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var issuer fakeIssuer
		source := newTokenCache(issuer.fetch)
		for _, step := range []struct {
			after time.Duration
			want  string
		}{{0, "1"}, {44 * time.Minute, "1"}, {2 * time.Minute, "2"}, {3 * time.Hour, "3"}} {
			<-time.After(step.after)
			var logins errgroup.Group
			got := make([]string, 50)
			for i := range got {
				logins.Go(func() (err error) {
					got[i], err = source.Token(t.Context())
					return err
				})
			}
			require.NoError(t, logins.Wait())
			for _, text := range got {
				require.Equal(t, step.want, text)
			}
		}
	})
}

func TestIssuerOutageHasNoEffectUntilTheTokenExpires(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var (
			issuer fakeIssuer
			log    bytes.Buffer
		)
		ctx := hclog.WithContext(t.Context(), hclog.New(&hclog.LoggerOptions{Output: &log}))
		source := newTokenCache(issuer.fetch)
		require.Equal(t, "1", token(t, source))
		issuer.down.Store(true)
		<-time.After(50 * time.Minute)
		for range 600 {
			got, err := source.Token(ctx)
			require.NoError(t, err)
			require.Equal(t, "1", got)
			<-time.After(100 * time.Millisecond)
		}
		require.InDelta(t, 12, issuer.requests.Load(), 2, "the renewal is retried with backoff")
		require.Contains(t, log.String(), "[WARN]")

		<-time.After(10 * time.Minute)
		requireFailure(t, IssuerUnavailable, source)
		issuer.down.Store(false)
		<-time.After(maxRetryDelay)
		require.NotEqual(t, "1", token(t, source))
	})
}

func TestHangingIssuerDelaysOnlyTheFirstLogins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var issuer fakeIssuer
		ctx := hclog.WithContext(t.Context(), hclog.NewNullLogger())
		source := newTokenCache(issuer.fetch)
		require.Equal(t, "1", token(t, source))
		issuer.hangs.Store(true)
		<-time.After(50 * time.Minute)
		started := time.Now()
		for range 10 {
			got, err := source.Token(ctx)
			require.NoError(t, err)
			require.Equal(t, "1", got)
		}
		require.Equal(t, renewalWait, time.Since(started))
		<-time.After(fetchTimeout)
	})
}

func TestRejectedTokenIsReplacedAtALimitedRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var issuer fakeIssuer
		source := newTokenCache(issuer.fetch)
		require.Equal(t, "1", token(t, source))
		<-time.After(time.Minute)
		for range 10 {
			source.Rejected()
			require.Equal(t, "2", token(t, source))
		}
	})
}
