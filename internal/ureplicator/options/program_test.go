package options

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOptionsOfRemovedFeaturesNameTheirReplacement(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	clusters := f.write("clusters.properties", "kafka.cluster.zkStr.a=zk:2181\n")
	federated := []string{"-config", clusters, "-zookeeper", "zk:2181", "-srcClusters", "a", "-destClusters", "b"}
	for _, row := range []struct {
		program       Program
		args          []string
		option, value string
		advice        string
	}{
		{Worker(), f.args(), "graphite_port", "2003", "Prometheus"},
		{Controller(), minimalArgs(), "graphiteHost", "g", "Prometheus"},
		{Controller(), minimalArgs(), "c3Port", "80", "workers"},
		{Controller(), minimalArgs(), "backUpToGit", "true", "-localBackupFilePath"},
		{Controller(), append([]string{"-enableFederated", "true", "-port", "1", "-deploymentName", "d"}, federated...), "graphiteHost", "g", "Prometheus"},
		{Manager(), append([]string{"-managerPort", "1", "-deployment", "d"}, federated...), "graphiteHost", "g", "Prometheus"},
	} {
		without, err := row.program.Parse(row.args)
		require.NoError(t, err)
		with, err := row.program.Parse(append([]string{"-" + row.option, row.value}, row.args...))
		require.NoError(t, err)
		require.Len(t, with.Warnings, len(without.Warnings)+1)
		require.Regexp(t, "-"+row.option+" .*"+row.advice, strings.Join(with.Warnings, "\n"))
		require.Equal(t, without.File.Controller, with.File.Controller)
	}
}

func TestEveryProgramTakesAnOptionalToken(t *testing.T) {
	t.Parallel()
	f := newFiles(t)
	token := f.write("token", "s3cret")
	manager := []string{
		"-config", f.write("clusters.properties", "kafka.cluster.zkStr.a=zk:2181\n"), "-zookeeper", "zk:2181",
		"-srcClusters", "a", "-destClusters", "b", "-managerPort", "1", "-deployment", "d",
	}
	for _, row := range []struct {
		program Program
		args    []string
		option  string
	}{{Worker(), f.args(), "-token_file"}, {Controller(), minimalArgs(), "-tokenFile"}, {Manager(), manager, "-tokenFile"}} {
		without, err := row.program.Parse(row.args)
		require.NoError(t, err)
		require.True(t, without.File.Compat.TokenOptional)

		with, err := row.program.Parse(append([]string{row.option, token}, row.args...))
		require.NoError(t, err)
		require.Equal(t, token, with.File.Server.Auth.TokenFile)

		_, err = row.program.Parse(append([]string{row.option, token + ".missing"}, row.args...))
		require.ErrorContains(t, err, row.option)
	}
}

// The controller names a cluster after its chroot, and two ensembles often have the same chroot.
func TestClustersWithTheSameChrootStayApart(t *testing.T) {
	t.Parallel()
	r, err := Controller().Parse(minimalArgs("-srcKafkaZkPath", "a:2181/kafka", "-destKafkaZkPath", "b:2181/kafka"))
	require.NoError(t, err)
	one, err := r.File.ForRoute(&r.File.RouteSpecs()[0])
	require.NoError(t, err)
	require.Equal(t, "a:2181/kafka", one.Source.Lookup.String())
	require.Equal(t, "b:2181/kafka", one.Target.Lookup.String())
}
