package network

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFloodEvictsNeitherRunningNorNewClients(t *testing.T) {
	t.Parallel()
	for name, flood := range map[string]struct {
		addresses int
		login     bool
	}{
		"same address":              {addresses: 1},
		"same address with a login": {addresses: 1, login: true},
		"many addresses":            {addresses: 1000},
		"few addresses with logins": {addresses: 3, login: true},
	} {
		limiter := NewLimiter(Quotas{PerAddress: 80, Total: 100}, NewMetrics("test", "", nil))
		attack := func(connections int) {
			for i := range connections {
				hostile := limiter.admit(nil, strconv.Itoa(i%flood.addresses))
				if flood.login {
					hostile.Served()
				}
			}
		}
		running := limiter.admit(nil, "0")
		running.Served()
		attack(500)
		late := limiter.admit(nil, "0")
		for range 100 {
			attack(5)
			late.Served()
		}

		require.Zero(t, running.evicted, name)
		require.Zero(t, late.evicted, name)
		require.LessOrEqual(t, len(limiter.open), 100, name)
		require.LessOrEqual(t, limiter.byAddress["0"].open, 80, name)
	}
}

func TestUserWithManyAddressesEvictsNoOtherUser(t *testing.T) {
	t.Parallel()
	limiter := NewLimiter(Quotas{PerAddress: 80, Total: 100}, NewMetrics("test", "", nil))
	logIn := func(user, address string) {
		conn := limiter.admit(nil, address)
		conn.SetUser(user)
		conn.Served()
	}
	for range 10 {
		logIn("shop", "application")
	}
	for i := range 500 {
		logIn("hostile", strconv.Itoa(i))
	}

	require.Contains(t, limiter.byAddress, "application")
	require.Equal(t, 10, limiter.byAddress["application"].open)
}
