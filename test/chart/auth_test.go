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
		`{}`:                  {has: []string{"kind: Secret", "secretName: mirror-causeway-token", "token_file: "}, lacks: []string{"allowed_hosts"}},
		`{auth: {secret: s}}`: {has: []string{"secretName: s,", "token_file: "}, lacks: []string{"kind: Secret", "protect_reads: true"}},
		`{auth: {protectReads: true}, serviceMonitor: {enabled: true}}`: {
			has: []string{"protect_reads: true", "credentials: {name: mirror-causeway-token, key: token}"},
		},
		`{auth: {secret: s}, config: {server: {allowed_hosts: [ingress.example.com]}}}`: {
			has: []string{"- ingress.example.com\n", service},
		},
		`{auth: {secret: s, protectReads: true}, serviceMonitor: {enabled: true}}`: {
			has: []string{"protect_reads: true", "credentials: {name: s, key: token}"},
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
