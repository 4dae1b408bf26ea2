package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/krberror"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/causeway-mirror/causeway/internal/redact"
)

// Kerberos describes a login with a keytab.
type Kerberos struct {
	// Principal is the client's principal. Without @REALM, it is in the default realm.
	Principal string
	// Keytab is the path of the keytab.
	Keytab string
	// ServiceName is the first part of the brokers' principals. The default is "kafka".
	ServiceName string
	// ConfigFile is the path of krb5.conf. The default is KRB5_CONFIG, or else /etc/krb5.conf.
	ConfigFile string
}

// ticket is a service ticket for one broker.
type ticket struct {
	messages.Ticket
	key         types.EncryptionKey
	client      types.PrincipalName
	clientRealm string
}

// canonicalizeOption matches a setting that the library does not use. The library cannot parse the value "fallback",
// which is the default of Red Hat Enterprise Linux.
var canonicalizeOption = regexp.MustCompile(`(?m)^\s*dns_canonicalize_hostname\s*=.*$`)

// aesTypes returns the supported encryption types. RC4 and DES are deprecated (RFC 8429), and their GSS-API tokens have
// another format.
func aesTypes() []int32 {
	return []int32{
		etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96,
		etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
	}
}

// Validate checks that krb5.conf is readable, and that the keytab has a key for the principal. It does not use the
// network. The error is an *Error.
func (k Kerberos) Validate() error {
	_, err := k.newClient()
	return err
}

func (k Kerberos) readConfig() (*config.Config, error) {
	path := cmp.Or(k.ConfigFile, os.Getenv("KRB5_CONFIG"), "/etc/krb5.conf")
	unreadable := func(err error) error {
		return &Error{
			Problem: NoCredentials,
			Reason:  fmt.Sprintf("cannot read the Kerberos configuration %s: %s", path, describe(err)),
			Fix:     "set sasl.krb5_config_file or KRB5_CONFIG to a krb5.conf that names the realm's KDCs",
		}
	}

	text, err := os.ReadFile(path) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, unreadable(err)
	}
	cfg, err := config.NewFromString(canonicalizeOption.ReplaceAllString(string(text), ""))
	if _, harmless := errors.AsType[config.UnsupportedDirective](err); err != nil && !harmless {
		return nil, unreadable(err)
	}
	return cfg, nil
}

func (k Kerberos) readKeytab() (*keytab.Keytab, error) {
	const fix = "name a readable keytab file, as written by kadmin, ktutil or ktpass"
	data, err := os.ReadFile(k.Keytab)
	if err != nil {
		_, err = redact.SecretFile(k.Keytab, err)
		return nil, &Error{NoCredentials, "cannot read the keytab: " + err.Error(), fix}
	}
	keys := keytab.New()
	if keys.Unmarshal(data) != nil { // the library's error can contain the whole file
		return nil, &Error{NoCredentials, k.Keytab + " is not a valid keytab", fix}
	}
	return keys, nil
}

// newClient reads both files. The client requests only the encryption types that the keytab has keys for.
func (k Kerberos) newClient() (*client.Client, error) {
	keys, err := k.readKeytab()
	if err != nil {
		return nil, err
	}
	cfg, err := k.readConfig()
	if err != nil {
		return nil, err
	}

	name, realm, _ := strings.Cut(k.Principal, "@")
	realm = cmp.Or(realm, cfg.LibDefaults.DefaultRealm)
	principal := types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, name)
	cfg.LibDefaults.DefaultTGSEnctypeIDs = aesTypes()
	cfg.LibDefaults.DefaultTktEnctypeIDs = slices.DeleteFunc(aesTypes(), func(id int32) bool {
		_, _, missing := keys.GetEncryptionKey(principal, realm, 0, id)
		return missing != nil
	})
	if len(cfg.LibDefaults.DefaultTktEnctypeIDs) == 0 {
		var found []string
		for _, entry := range keys.Entries {
			found = append(found, entry.Principal.String())
		}
		slices.Sort(found)
		return nil, &Error{
			Problem: NoCredentials,
			Reason: fmt.Sprintf("the keytab %s has no AES key for %s@%s; its principals are %v",
				k.Keytab, name, realm, slices.Compact(found)),
			Fix: "correct the principal, which is case-sensitive, or export the keytab again with AES keys",
		}
	}
	// As in MIT Kerberos and Java, DNS is used for a realm whose KDCs are not listed.
	cfg.LibDefaults.DNSLookupKDC = true
	// Active Directory does not support the library's FAST negotiation.
	return client.NewWithKeytab(name, realm, keys, cfg, client.DisablePAFXFAST(true)), nil
}

// fetch logs in with the keytab and gets a service ticket for one broker. A new login replaces ticket renewal, so
// tickets need not be renewable. The library takes no context; it waits 5 s for each KDC.
func (k Kerberos) fetch(_ context.Context, host string) (ticket, time.Time, error) {
	cl, err := k.newClient()
	if err != nil {
		return ticket{}, time.Time{}, err
	}
	defer cl.Destroy() // stops the goroutine that the library starts after a referral
	name := cl.Credentials.CName()
	realm := cl.Credentials.Domain()
	services := []string{cmp.Or(k.ServiceName, "kafka") + "/" + host}
	serviceRealm := cmp.Or(cl.Config.ResolveRealm(host), realm)
	explain := func(err error) *Error {
		return explainKerberos(err, name.PrincipalNameString()+"@"+realm, services[len(services)-1]+"@"+serviceRealm)
	}
	request, err := messages.NewASReqForTGT(realm, cl.Config, name)
	if err != nil {
		return ticket{}, time.Time{}, explain(err)
	}

	login, err := cl.ASExchange(realm, request, 0)
	if err != nil {
		return ticket{}, time.Time{}, explain(err)
	}
	if serviceRealm != realm {
		services = slices.Insert(services, 0, "krbtgt/"+serviceRealm) // cross-realm trust (RFC 4120 §1.2)
	}

	last := login.KDCRepFields
	kdcRealm := realm
	for _, service := range services {
		principal := types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, service)
		_, response, err := cl.TGSREQGenerateAndExchange(principal, kdcRealm, last.Ticket,
			last.DecryptedEncPart.Key, false)
		if err != nil {
			return ticket{}, time.Time{}, explain(err)
		}
		last = response.KDCRepFields
		kdcRealm = serviceRealm
	}
	return ticket{last.Ticket, last.DecryptedEncPart.Key, name, realm}, last.DecryptedEncPart.EndTime, nil
}

// explainKerberos converts an error of the library, which keeps the KDC's error code (RFC 4120 §7.5.9) only as text.
func explainKerberos(err error, principal, service string) *Error {
	text := describe(err)
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(text, word) })
	}
	switch {
	case has("KDC_ERR_C_PRINCIPAL_UNKNOWN"):
		return &Error{
			Problem: UnknownPrincipal,
			Reason:  "KDC_ERR_C_PRINCIPAL_UNKNOWN: the KDC does not know the principal " + principal,
			Fix:     "check the principal and its realm, or create the principal",
		}
	case has("KDC_ERR_S_PRINCIPAL_UNKNOWN"):
		return &Error{
			Problem: UnknownService,
			Reason:  "KDC_ERR_S_PRINCIPAL_UNKNOWN: the KDC does not know the broker's principal " + service,
			Fix: "check sasl.service_name, and use the host names of the brokers' principals in bootstrap and " +
				"advertised.listeners",
		}
	case has("KRB_AP_ERR_SKEW", "KRB_AP_ERR_TKT_NYV", "KDC_ERR_NEVER_VALID", "clock skew"):
		return &Error{ClockSkew, "clock skew too great: the clocks of this host and of the KDC differ", fixClock}
	case has("KDC_ERR_PREAUTH_FAILED", krberror.DecryptingError, "matching key not found"):
		return &Error{
			Problem: WrongKey,
			Reason:  "the keytab does not have the current key of " + principal,
			Fix:     "export the keytab again; a password change or a later export replaces the key",
		}
	case has(krberror.NetworkingError):
		return &Error{
			Problem: IssuerUnavailable,
			Reason:  "cannot reach a KDC for " + principal + ": " + text,
			Fix:     "check the realm's kdc entries in krb5.conf, and the network",
		}
	}
	return &Error{Denied, "cannot get a Kerberos ticket for " + principal + ": " + text, "check the KDC's log"}
}
