package chart_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

// Every pod that logs in to Kafka gets the mirror's identity, and the gateway does not.
func TestOnlyTheMirrorGetsTheCloudIdentity(t *testing.T) {
	t.Parallel()
	all := rendered(t, "everything")
	accounts := map[string]*core.ServiceAccount{}
	for _, account := range of[core.ServiceAccount](all) {
		accounts[account.Name] = account
	}
	hasToken := func(pod core.PodSpec) bool {
		return slices.ContainsFunc(pod.Containers[0].VolumeMounts, func(m core.VolumeMount) bool { return m.MountPath == "/var/run/secrets/causeway" })
	}
	check := of[core.Pod](all)[0]
	pods := []core.PodTemplateSpec{{ObjectMeta: check.ObjectMeta, Spec: check.Spec}}
	for _, set := range of[apps.StatefulSet](all) {
		pods = append(pods, set.Spec.Template)
	}
	for _, pod := range pods {
		require.Equal(t, "mirror", accounts[pod.Spec.ServiceAccountName].Annotations["example.com/role"])
		require.Equal(t, "data", pod.Labels["team"])
		require.True(t, hasToken(pod.Spec))
	}
	gateway := of[apps.Deployment](all)[0].Spec.Template.Spec
	require.Empty(t, accounts[gateway.ServiceAccountName].Annotations)
	require.False(t, hasToken(gateway))
}
