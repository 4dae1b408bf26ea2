package chart_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v3/pkg/chartutil"
)

func TestAPISettingsFollowFromTheToken(t *testing.T) {
	t.Parallel()
	const service = "- mirror-causeway.mirrors.svc\n"
	for text, want := range map[string]struct{ has, lacks []string }{
		`{auth: {secret: s}}`: {
			has:   []string{`"name":"s"`, "token_file: ", "name: CAUSEWAY_TOKEN_FILE"},
			lacks: []string{"allowed_hosts", "protect_reads"},
		},
		`{auth: {secret: s, protectReads: false}}`: {has: []string{"protect_reads: false"}},
		`{auth: {secret: s, protectReads: true, tokens: [{name: ci, role: viewer, secret: v, key: k}]}, serviceMonitor: {enabled: true, token: ci}}`: {
			has: []string{`{"key":"k","path":"named/ci"}],"name":"v"`, "token_file: /etc/causeway/auth/named/ci", `credentials: {name: "v", key: "k"}`},
		},
		`{ingress: {enabled: true, hosts: [{host: ui.example.com}]}, config: {server: {allowed_hosts: [other]}}}`: {
			has: []string{"- ui.example.com\n"},
		},
		`{auth: {secret: s}, config: {server: {allowed_hosts: [ingress.example.com]}}}`: {
			has: []string{"- ingress.example.com\n", service},
		},
		`{auth: {secret: s, protectReads: true}, serviceMonitor: {enabled: true}}`: {
			has: []string{"protect_reads: true", `credentials: {name: "s", key: "token"}`},
		},
		`{mode: gateway, gateway: {config: {upstream: ["a:1"], allow_anonymous_clients: true}}}`: {
			has: []string{"allow_anonymous_clients: true"},
		},
	} {
		values, err := chartutil.ReadValues([]byte(text))
		require.NoError(t, err)
		manifests, err := render(t, values)
		require.NoError(t, err, text)
		for _, part := range want.has {
			require.Contains(t, manifests, part, text)
		}
		for _, part := range want.lacks {
			require.NotContains(t, manifests, part, text)
		}
	}
}
