package zkoffsets

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

func TestValidateReportsAllErrors(t *testing.T) {
	t.Parallel()
	cfg := Config{Address: ",", Group: "a/b"}
	_, err := Open(t.Context(), cfg, hclog.NewNullLogger())
	for _, want := range []string{`zookeeper: ","`, `group: "a/b"`} {
		require.ErrorContains(t, err, want)
	}
	cfg = DefaultConfig()
	cfg.Address, cfg.Group = "zk", "g"
	require.NoError(t, cfg.Validate())
}
