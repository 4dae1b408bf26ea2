package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller"
)

func TestTagsOfEveryKeyAreConsistent(t *testing.T) {
	t.Parallel()
	flags := map[string]bool{}
	for _, k := range new(Default()).Keys() {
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
	apply := func(*File) { applied = true }
	Hooks(InWorker, Hook{keys, apply})(&File{})
	require.True(t, applied)
	require.Panics(t, func() { Hooks(InWorker, Hook{keys[1:], apply}) }, "a key claims to reload without a hook")
	require.Panics(t, func() { Hooks(InWorker, Hook{append(keys, "worker.streams"), apply}) }, "a reload would reject the key")
}

// The controller keeps its own defaults and validation, because uReplicator's options allow other values than the file.
func TestControllerDefaultsEqualThoseOfTheFile(t *testing.T) {
	t.Parallel()
	got, want := new(Default()).ControllerConfig(nil), controller.DefaultConfig()
	require.Equal(t, want.Discovery.Interval, got.Discovery.Interval)
	got.Discovery, got.Backup = want.Discovery, want.Backup
	require.Equal(t, want, got)
}
