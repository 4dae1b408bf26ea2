package config

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

func decodeZooKeeper(t *testing.T, text string) File {
	t.Helper()
	f := Default()
	require.NoError(t, yamlconf.Decode([]byte(text), &f, func(string) (string, bool) { return "s3cret", true }))
	return f
}

func TestIncompleteZooKeeperSecurityIsRejected(t *testing.T) {
	t.Parallel()
	for settings, key := range map[string]string{
		`auth: {username: u}`:                                     "auth.password",
		`auth: {password: s3cret}`:                                "auth.username",
		`auth: {username: "u:s3cret"}`:                            "auth.username",
		`auth: {world_readable: true}`:                            "auth.username",
		`auth: {username: u, password_file: /missing}`:            "auth.password_file",
		`auth: {username: u, password: s3cret, password_file: f}`: "auth.password_file",
		`tls: {ca_file: /missing}`:                                "tls.ca_file",
		`tls: {cert_file: c}`:                                     "tls.key_file",
	} {
		f := decodeZooKeeper(t, "coordination: {zookeeper: a, "+settings+"}\noffsets: {"+settings+"}")
		for section, err := range map[string]error{"coordination": f.ValidateCoordination(), "offsets": f.ValidateOffsets()} {
			require.ErrorContains(t, err, section+"."+key, settings)
			require.NotContains(t, err.Error(), "s3cret")
		}
	}
}
