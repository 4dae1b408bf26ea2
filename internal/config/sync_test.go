package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config/conf"
)

func TestInvalidConfigSyncSettingsNameTheirKey(t *testing.T) {
	t.Parallel()
	for text, key := range map[string]string{
		"sync: {configs: {existing_topics: true, enabled: false}}":        "route.sync.configs.existing_topics",
		"sync: {configs: {existing_topics: true}}, loops: drop":           "route.sync.configs.existing_topics",
		"sync: {configs: {include: [segment.ms, min.insync.replicas]}}":   "route.sync.configs.include[1]",
		"sync: {configs: {include: [segmnet.ms]}}":                        "route.sync.configs.include[0]",
		"sync: {configs: {include: [segment.ms], exclude: [segment.ms]}}": "route.sync.configs.include[0]",
	} {
		f := Default()
		require.NoError(t, conf.Decode([]byte("route: {"+text+"}"), &f, nil))
		require.ErrorContains(t, f.ValidateRoute(), key, text)
	}
}
