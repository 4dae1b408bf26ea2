package chart_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	core "k8s.io/api/core/v1"
)

func TestEveryPodGetsTheRegistriesAndTheirSecrets(t *testing.T) {
	t.Parallel()
	const more = `
config:
  route:
    source:
      schema_registry: {url: "https://registry-a", token_file: /etc/causeway/registries/token}
    target:
      schema_registry:
        url: https://registry-b
        username: mirror
        password_file: /etc/causeway/registries/password
        tls: {ca_file: /etc/causeway/registries/ca.crt}
    sync: {schemas: {include: ['common\..*'], exclude: [test-value]}}
secretMounts: [{secret: registries, mountPath: /etc/causeway/registries}]
`
	isSecret := func(v core.Volume) bool { return v.Secret != nil && v.Secret.SecretName == "registries" }
	for _, mode := range []string{"run", "cluster", "standalone"} {
		all := pods(renderedWith(t, mode, more))
		require.NotEmpty(t, all)
		for _, pod := range all {
			config := pod.Annotations["causeway.io/config"]
			require.Contains(t, config, "token_file: /etc/causeway/registries/token")
			require.Contains(t, config, "password_file: /etc/causeway/registries/password")
			require.Contains(t, config, "ca_file: /etc/causeway/registries/ca.crt")
			require.Contains(t, config, "test-value")

			volume := slices.IndexFunc(pod.Spec.Volumes, isSecret)
			require.GreaterOrEqual(t, volume, 0)
			require.Contains(t, pod.Spec.Containers[0].VolumeMounts, core.VolumeMount{
				Name:      pod.Spec.Volumes[volume].Name,
				MountPath: "/etc/causeway/registries",
				ReadOnly:  true,
			})
		}
	}
}
