package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

func TestStateDirectoryIsNeverIgnored(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]struct {
		backend, dir string
		invalid      bool
	}{
		"{}":                             {backend: BackendKafka},
		"offsets: {dir: state}":          {backend: BackendLocal, dir: "state"},
		"offsets: {store: file}":         {backend: BackendLocal, dir: defaultStateDir},
		"coordination: {backend: local}": {backend: BackendLocal, dir: defaultStateDir},
		"{coordination: {backend: kafka}, offsets: {dir: state}}":    {backend: BackendKafka, dir: "state", invalid: true},
		"{coordination: {backend: kafka}, offsets: {store: file}}":   {backend: BackendKafka, invalid: true},
		"{coordination: {zookeeper: 'zk:1'}, offsets: {dir: state}}": {backend: BackendZooKeeper, dir: "state", invalid: true},
		"offsets: {store: zookeeper}":                                {backend: BackendKafka, invalid: true},
	} {
		f := DefaultForRun()
		require.NoError(t, yamlconf.Decode([]byte(text), &f, nil), text)
		f.SelectBackend()
		require.Equal(t, want.backend, f.Coordination.Backend, text)
		require.Equal(t, want.dir, f.Offsets.Dir, text)
		require.Equal(t, want.invalid, f.ValidateOffsets() != nil, text)
	}
}

// The stored assignment names the worker, so another ID would have to wait for a rebalance after a restart.
func TestDefaultIDWithAStateDirectoryIsConstant(t *testing.T) {
	t.Parallel()
	f := DefaultForRun()
	f.Offsets.Dir = "state"
	f.SelectBackend()
	require.Equal(t, "local", f.WorkerID("causeway"))
}
