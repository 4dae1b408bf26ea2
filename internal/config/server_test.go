package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func fileWith(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestServerWithCertificateAndToken(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	cert, key := ca.Files(t, "me")
	f := Default()
	require.False(t, f.Server.TLS.Enabled())
	f.Server.TLS = ServerTLS{CertFile: cert, KeyFile: key, CAFile: ca.File}
	f.Server.Auth.TokenFile = fileWith(t, "\n s3cret-token \r\n")
	require.NoError(t, f.Server.Validate())
	require.True(t, f.Server.TLS.Enabled())
}

func TestServerErrorsAreReportedWithoutSecrets(t *testing.T) {
	t.Parallel()
	ca := testkit.NewAuthority(t)
	cert, key := ca.Files(t, "me")
	other, _ := ca.Files(t, "other")
	dir, err := os.Getwd()
	require.NoError(t, err)
	tr := testkit.NewTranscript(t)
	for name, path := range map[string]string{
		"CERT": cert, "KEY": key, "OTHER_CERT": other, "WORKING_DIRECTORY": dir,
		"TOKEN_1": fileWith(t, "s3cret-1"), "SAME_TOKEN": fileWith(t, "s3cret-1\n"), "TOKEN_2": fileWith(t, "s3cret-2"),
		"BLANK": fileWith(t, " \n"), "TWO_WORDS": fileWith(t, "s3cret s3cret"),
	} {
		tr.Define(name, path)
	}

	tr.Replay(func(section string) string {
		f := Default()
		require.NoError(t, yamlconf.Decode([]byte("server: {"+section+"}"), &f, nil))
		err := f.Server.Validate()
		require.Error(t, err, section)
		require.NotRegexp(t, "s3cret|BEGIN", err.Error())
		return err.Error()
	})
}
