package redact

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

func TestMain(m *testing.M) { testkit.Main(m) }

func TestTextMasksSecretsAndKeepsTheRest(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`clone 'https://me:p/w@d@git/b.git' failed`:        `clone 'https://********@git/b.git' failed`,
		`"me:pw@kafka:9092": invalid`:                      `"********@kafka:9092": invalid`,
		`GET https://idp/token?code=abc failed`:            `GET https://idp/token?******** failed`,
		`/pause?access_token=abc&limit=1`:                  `/pause?access_token=********&limit=1`,
		`"required password=\"a b\";": invalid`:            `"required password=********;": invalid`,
		"open -----BEGIN EC PRIVATE KEY-----\nAAAA\nBBBB":  "open ********",
		`route @a@b@1: group:__causeway.@a@b@1 is missing`: "",
		`--api http://127.0.0.1:8080: use --token-file`:    "",
		`sasl.password: is missing; git@example.com:b.git`: "",
	} {
		if want == "" {
			want = text
		}
		require.Equal(t, want, Text(text))
	}
}

func TestURLMasksUserinfoAndQuery(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"https://me:a b@host/path?key=1": "https://********@host/path?********",
		"https://me:a?b@host":            "https://********",
		"me:pw@host:1":                   "********@host:1",
		"https://host/path":              "https://host/path",
	} {
		require.Equal(t, want, URL(text))
	}
}
