package cli

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kafkatest"
	"github.com/causeway-mirror/causeway/test/testkit"
)

func TestDemoOnRealBrokers(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	kafkatest.Require(t)
	dir := t.TempDir()
	code, stdout, stderr := command(t.Context(), "demo", "--kafka", "--for", "2s", "--rate", "1000", "--listen", "127.0.0.1:0", "--dir", dir)
	require.Equal(t, 0, code, stdout+stderr)
	require.Contains(t, stdout, "starting two Kafka ")
	require.Contains(t, stdout, "verdict: equal: ")
	require.DirExists(t, filepath.Join(dir, "kafka", "source", "data"))
	for _, side := range []string{"SOURCE", "TARGET"} {
		address := regexp.MustCompile(side + `=([0-9.:]+)`).FindStringSubmatch(stdout)
		require.Len(t, address, 2, stdout)
		require.True(t, connectionRefused(address[1]), "the broker must stop with the demo")
	}
}

// If the demo is killed with SIGKILL, it cannot stop its brokers, so the kernel must kill them.
func TestKilledDemoLeavesNoBroker(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("only Linux stops the children of a killed process")
	}
	kafkatest.Require(t)
	p := launch(t, "demo", "--kafka", "--listen", "127.0.0.1:0", "--dir", t.TempDir())
	brokers := regexp.MustCompile(`(?:SOURCE|TARGET)=(127\.0\.0\.1:[0-9]+)`)
	require.True(t, eventually(func() bool { return len(brokers.FindAllString(p.out.String(), -1)) == 2 }, 3*time.Minute), p.out.String()+p.errs.String())
	require.NoError(t, p.cmd.Process.Kill())
	p.wait(t)
	for _, m := range brokers.FindAllStringSubmatch(p.out.String(), -1) {
		require.True(t, eventually(func() bool { return connectionRefused(m[1]) }, 20*time.Second), m[1])
	}
}

// connectionRefused reports whether no process listens at an address.
func connectionRefused(address string) bool {
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return true
	}
	_ = conn.Close()
	return false
}

// This test is not parallel, because it changes the environment.
func TestDemoReportsMissingJavaAndKafka(t *testing.T) {
	empty := t.TempDir()
	for _, name := range []string{"JAVA_HOME", "KAFKA_HOME"} {
		t.Setenv(name, "")
	}
	t.Setenv("PATH", empty)
	t.Setenv("CAUSEWAY_KAFKA_HOME", empty)
	code, _, stderr := command(t.Context(), "demo", "--kafka", "--rate", "0")
	require.Equal(t, 1, code)
	for _, text := range []string{"--rate", "install a Java runtime", empty, "run `make kafka`", "set KAFKA_HOME"} {
		require.Contains(t, stderr, text)
	}
	t.Setenv("KAFKA_HOME", empty)
	code, _, stderr = command(t.Context(), "demo", "--kafka")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, `KAFKA_HOME "`+empty+`"`)
	require.Contains(t, stderr, "kafka-clients-VERSION.jar")
	require.NoError(t, os.WriteFile(filepath.Join(empty, "java"), []byte("#!/bin/sh\n"), 0o700))
	t.Setenv("JAVA_HOME", "/nope")
	code, _, stderr = command(t.Context(), "demo", "--kafka")
	require.Equal(t, 1, code)
	require.Contains(t, stderr, `JAVA_HOME "/nope": has no bin/java`, "an invalid JAVA_HOME must not silently fall back to another Java")
}
