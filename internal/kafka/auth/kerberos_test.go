package auth

import (
	"bytes"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/stretchr/testify/require"
)

// The tests with a real KDC and a real broker are in test/real/cluster.

func newKeytab(t *testing.T, encryption int32) string {
	t.Helper()
	keys := keytab.New()
	require.NoError(t, keys.AddEntry("mirror", "EXAMPLE.COM", "password", time.Now(), 1, encryption))
	data, err := keys.Marshal()
	require.NoError(t, err)
	return string(data)
}

func newKerberos(t *testing.T, kdc string) Kerberos {
	t.Helper()
	return Kerberos{
		Principal: "mirror", Keytab: write(t, newKeytab(t, etypeID.AES128_CTS_HMAC_SHA1_96)),
		ConfigFile: write(t, fmt.Sprintf("includedir /etc/krb5.conf.d/\n[libdefaults]\ndefault_realm = EXAMPLE.COM\n"+
			"dns_canonicalize_hostname = fallback\n[realms]\nEXAMPLE.COM = {\nkdc = %s\n}\n", kdc)),
	}
}

func TestKerberosValidate(t *testing.T) {
	t.Parallel()
	valid := newKerberos(t, "kdc:88")
	require.NoError(t, valid.Validate())
	for _, change := range []func(*Kerberos){
		func(k *Kerberos) { k.Principal = "mirror@example.com" },
		func(k *Kerberos) { k.ConfigFile = "/nowhere" },
		func(k *Kerberos) { k.Keytab = canary },
		func(k *Kerberos) { k.Keytab = write(t, newKeytab(t, etypeID.RC4_HMAC)) },
		func(k *Kerberos) { k.Keytab = write(t, "\x05\x02\x00\x00\x01\x00"+canary) }, // truncated
	} {
		invalid := valid
		change(&invalid)
		requireProblem(t, NoCredentials, invalid.Validate())
	}
}

func TestKDCReportsClockSkew(t *testing.T) {
	t.Parallel()
	kdc, err := net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	defer kdc.Close()
	skew := messages.NewKRBError(types.NewPrincipalName(2, "krbtgt/EXAMPLE.COM"), "EXAMPLE.COM", errorcode.KRB_AP_ERR_SKEW, "")
	response, err := skew.Marshal()
	require.NoError(t, err)
	go func() { // ends after one request, or when the test closes the socket
		if _, client, err := kdc.ReadFrom(make([]byte, 4096)); err == nil {
			_, _ = kdc.WriteTo(response, client)
		}
	}()
	_, _, err = newKerberos(t, kdc.LocalAddr().String()).Mechanism().Authenticate(t.Context(), "broker:9092")
	requireProblem(t, ClockSkew, err)
}

func TestBrokerMustKnowTheSessionKey(t *testing.T) {
	t.Parallel()
	key := func(fill byte) types.EncryptionKey {
		return types.EncryptionKey{KeyType: etypeID.AES128_CTS_HMAC_SHA1_96, KeyValue: bytes.Repeat([]byte{fill}, 16)}
	}
	offer := gssapi.WrapToken{Flags: 1, EC: 12, Payload: []byte{1, 1, 0, 0}}
	require.NoError(t, offer.SetCheckSum(key(1), keyusage.GSSAPI_ACCEPTOR_SEAL))
	challenge, err := offer.Marshal()
	require.NoError(t, err)
	_, _, err = gssapiSession{key(1)}.Challenge(challenge)
	require.NoError(t, err)
	_, _, err = gssapiSession{key(2)}.Challenge(challenge)
	require.Error(t, err)
}
