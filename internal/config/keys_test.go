package config

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTagsOfEveryKeyAreConsistent(t *testing.T) {
	t.Parallel()
	checkTags(t, new(Default()).Keys())
	checkTags(t, new(DefaultGateway()).Keys())
	for _, k := range new(Gateway).Keys() {
		name, _, _ := k.Flag()
		require.Equal(t, strings.ReplaceAll(k.Name, "_", "-"), name)
	}
}

func checkTags(t *testing.T, keys []Key) {
	t.Helper()
	flags := map[string]bool{}
	for _, k := range keys {
		require.True(t, k.valid(), "the default of %s must be %s", k.Name, k.rule())
		require.Subset(t, []Component{InProcess, InRoute, InWorker, InController}, k.ReloadedBy(), k.Name)
		if name, placeholder, help := k.Flag(); name != "" {
			require.NotEmpty(t, help, k.Name)
			require.Contains(t, help, placeholder, k.Name)
			require.False(t, flags[name], "two keys have the flag --%s", name)
			flags[name] = true
		}
	}
}

func TestHooksMustCoverExactlyTheReloadableKeys(t *testing.T) {
	t.Parallel()
	var keys []string
	for _, k := range new(File).Keys() {
		for _, c := range k.ReloadedBy() {
			if c == InWorker {
				keys = append(keys, k.Name)
			}
		}
	}
	applied := false
	apply := func(*Route) { applied = true }
	Hooks(InWorker, Hook[Route]{keys, apply})(&Route{})
	require.True(t, applied)
	require.Panics(t, func() { Hooks(InWorker, Hook[Route]{keys[1:], apply}) }, "a key claims to reload without a hook")
	require.Panics(t, func() { Hooks(InWorker, Hook[Route]{append(keys, "worker.streams"), apply}) }, "a reload would reject the key")
}
