package kafkatest

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// The realms of a KDC. Services in Realm, the default realm, also accept the principals of TrustedRealm.
const (
	Realm        = "CAUSEWAY.TEST"
	TrustedRealm = "USERS.TEST"
)

// KDC is an MIT Kerberos KDC with its own port, configuration and databases.
type KDC struct {
	*process
	// ConfigFile is the krb5.conf for clients and brokers.
	ConfigFile string
}

// StartKDC starts a KDC and stops it when the test ends. It skips the test if MIT Kerberos is not installed.
func StartKDC(t testing.TB) *KDC {
	t.Helper()
	for _, program := range []string{"krb5kdc", "kdb5_util", "kadmin.local"} {
		if _, err := kerberosProgram(program); err != nil {
			t.Skipf("needs Debian's packages krb5-kdc and krb5-admin-server: %v", err)
		}
	}
	dir := t.TempDir()
	ports, err := kafkad.FreePorts(1)
	require.NoError(t, err)
	address := kafkad.Loopback(ports[0])
	k := &KDC{process: &process{Name: "kdc", Dir: dir}, ConfigFile: filepath.Join(dir, "krb5.conf")}
	require.NoError(t, os.WriteFile(k.ConfigFile, []byte(kerberosConfig(dir, address)), 0o600))
	for _, realm := range []string{Realm, TrustedRealm} {
		k.run(t, "kdb5_util", "-r", realm, "-P", "master-password", "create", "-s")
		k.run(t, "kadmin.local", "-r", realm, "add_principal", "-pw", "trust-password", "krbtgt/"+Realm+"@"+TrustedRealm)
	}
	k.Args = k.command("krb5kdc", "-n", "-r", Realm, "-r", TrustedRealm)
	require.NoError(t, k.Launch())
	t.Cleanup(func() { require.NoError(t, k.Kill()) })
	require.NoError(t, k.Until(t.Context(), func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	return k
}

// kerberosConfig returns a krb5.conf that also has the settings of the KDC.
func kerberosConfig(dir, address string) string {
	var realms strings.Builder
	for _, realm := range []string{Realm, TrustedRealm} {
		fmt.Fprintf(&realms, " %[1]s = {\n  kdc = %[2]s\n  database_name = %[3]s.db\n  key_stash_file = %[3]s.stash\n }\n",
			realm, address, filepath.Join(dir, realm))
	}
	return fmt.Sprintf(`[libdefaults]
 default_realm = %[1]s
 dns_canonicalize_hostname = fallback
 udp_preference_limit = 1
[kdcdefaults]
 kdc_listen = ""
 kdc_tcp_listen = %[2]s
[realms]
%[3]s[domain_realm]
 127.0.0.1 = %[1]s
[logging]
 kdc = FILE:%[4]s
`, Realm, address, &realms, filepath.Join(dir, "server.log"))
}

// kerberosProgram finds a program of MIT Kerberos. Debian installs them in /usr/sbin, which only root has in PATH.
func kerberosProgram(name string) (string, error) {
	if path, err := exec.LookPath("/usr/sbin/" + name); err == nil {
		return path, nil
	}
	return exec.LookPath(name)
}

// command returns a command line that ignores the system's Kerberos configuration.
func (k *KDC) command(program string, args ...string) []string {
	path, _ := kerberosProgram(program) // StartKDC has found all programs
	return append([]string{"env", "KRB5_CONFIG=" + k.ConfigFile, "KRB5_KDC_PROFILE=" + os.DevNull, path}, args...)
}

func (k *KDC) run(t testing.TB, program string, args ...string) {
	t.Helper()
	line := k.command(program, args...)
	out, err := exec.CommandContext(t.Context(), line[0], line[1:]...).CombinedOutput()
	require.NoError(t, err, "%s %s: %s", program, args, out)
}

// Admin runs a kadmin command for a principal, which must include its realm.
func (k *KDC) Admin(t testing.TB, principal string, command ...string) {
	t.Helper()
	_, realm, _ := strings.Cut(principal, "@")
	k.run(t, "kadmin.local", append(append([]string{"-r", realm}, command...), principal)...)
}

// Add creates a principal with the given options of kadmin's add_principal, and returns the path of its keytab.
func (k *KDC) Add(t testing.TB, principal string, options ...string) string {
	t.Helper()
	keytab := filepath.Join(k.Dir, strings.ReplaceAll(principal, "/", "_")+".keytab")
	k.Admin(t, principal, append([]string{"add_principal", "-randkey"}, options...)...)
	k.Admin(t, principal, "ktadd", "-k", keytab)
	return keytab
}

// Issued returns the number of tickets that the KDC has issued to a client for a service.
func (k *KDC) Issued(client, service string) int {
	n := 0
	for line := range strings.Lines(k.Log()) {
		if strings.Contains(line, "ISSUE:") && strings.Contains(line, client+" for "+service) {
			n++
		}
	}
	return n
}
