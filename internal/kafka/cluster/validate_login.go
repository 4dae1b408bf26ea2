package cluster

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/auth"
)

var (
	awsRegion  = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)+-\d+$`)
	awsRoleARN = regexp.MustCompile(`^arn:aws[a-z-]*:iam::\d{12}:role/.+$`)
)

// unusedLoginKeys rejects the keys that belong to another login. Ignoring such a key could make the mirror log in with
// another identity than the operator intended.
func (v *validator) unusedLoginKeys(s SASL) {
	is := func(mechanism string) bool { return strings.EqualFold(s.Mechanism, mechanism) }
	only := func(used bool, login string, settings ...[2]string) {
		for _, setting := range settings {
			v.reject(!used && setting[1] != "", "sasl."+setting[0], "", "is used only with "+login, "remove it, or correct sasl.mechanism")
		}
	}
	only(is(mechanismMSK), "the mechanism AWS_MSK_IAM",
		[2]string{"region", s.Region}, [2]string{"profile", s.Profile}, [2]string{"role_arn", s.RoleARN},
		[2]string{"role_session_name", s.RoleSessionName}, [2]string{"external_id", s.ExternalID.Reveal()}, [2]string{"sts_region", s.STSRegion})
	only(is(mechanismKerberos), "the mechanism GSSAPI",
		[2]string{"keytab_file", s.KeytabFile}, [2]string{"service_name", s.ServiceName}, [2]string{"krb5_config_file", s.Krb5ConfigFile})
	only(is(mechanismKerberos) || s.Provider == providerGoogle, "the mechanism GSSAPI or the provider google", [2]string{"principal", s.Principal})
	only(s.Provider == providerAzure, "the provider azure", [2]string{"tenant_id", s.TenantID})
	only(!is(mechanismMSK) && !is(mechanismKerberos) && s.Provider == "", "PLAIN and SCRAM",
		[2]string{"username", s.Username}, [2]string{"password", s.Password.Reveal()}, [2]string{"password_file", s.PasswordFile})
	only(s.Provider == "", "a token endpoint",
		[2]string{"client_secret", s.ClientSecret.Reveal()}, [2]string{"client_secret_file", s.ClientSecretFile})
	v.reject(s.Assertion != (Assertion{}) && s.TokenEndpoint == "", "sasl.token_endpoint", "",
		"is missing, but an assertion is configured", "set the URL to which the assertion is sent")
}

// cloudTLS rejects a cloud login without TLS. The managed services accept only TLS, so such a login can only reach a
// wrong address, and it would send the token of the host's cloud identity there in clear text. A Google token is valid
// for all Google Cloud APIs.
func (v *validator) cloudTLS(c Config) {
	cloud := strings.EqualFold(c.SASL.Mechanism, mechanismMSK) || c.SASL.Provider != ""
	v.reject(cloud && !c.TLS.On(), "tls.enabled", "", "does not enable TLS, so the token of the cloud identity would be sent in clear text",
		"set tls.enabled: true, or security.protocol=SASL_SSL in a properties file")
}

// msk checks the settings of AWS_MSK_IAM. It does not look for credentials, because that can need the network.
func (v *validator) msk(s SASL, bootstrap []string) {
	v.reject(s.Region != "" && !awsRegion.MatchString(s.Region), "sasl.region", s.Region, "is not an AWS region", "example: us-east-1")
	v.reject(s.STSRegion != "" && !awsRegion.MatchString(s.STSRegion), "sasl.sts_region", s.STSRegion, "is not an AWS region", "example: us-east-1")
	actual := mskRegion(bootstrap)
	v.reject(s.Region != "" && actual != "" && s.Region != actual, "sasl.region", s.Region,
		"is the wrong region, because the bootstrap brokers are in "+actual, "set it to "+actual+" or remove it")
	v.reject(s.RoleARN != "" && !awsRoleARN.MatchString(s.RoleARN), "sasl.role_arn", "", "is not the ARN of an IAM role",
		"example: arn:aws:iam::123456789012:role/mirror")
	v.reject(s.ExternalID != "" && s.RoleARN == "", "sasl.role_arn", "", "is missing, but an external ID is set", "set the role to assume")
}

// kerberos checks the settings of GSSAPI and reads their files.
func (v *validator) kerberos(s SASL) {
	v.reject(s.Principal == "", "sasl.principal", "", "is missing", "example: mirror@EXAMPLE.COM")
	v.reject(s.KeytabFile == "", "sasl.keytab_file", "", "is missing", "Kerberos needs a keytab; passwords and ticket caches are not supported")
	if s.Principal == "" || s.KeytabFile == "" {
		return
	}
	if invalid, ok := errors.AsType[*auth.Error](s.kerberos().Validate()); ok {
		v.reject(true, "sasl.mechanism", s.Mechanism, invalid.Reason, invalid.Fix)
	}
}

func (v *validator) provider(s SASL) {
	v.reject(!slices.Contains([]string{"", providerGoogle, providerAzure}, s.Provider), "sasl.provider", s.Provider,
		"is not a known provider", "use google or azure; for Amazon MSK, use the mechanism AWS_MSK_IAM")
}

// assertion checks the settings of a client assertion by creating one.
func (v *validator) assertion(s SASL) {
	a := s.Assertion
	v.exclusive(s.ClientSecret != "" || s.ClientSecretFile != "", "sasl.client_secret", "sasl.assertion")
	v.exclusive(a.KeyPassword != "" && a.KeyPasswordFile != "", "sasl.assertion.key_password", "sasl.assertion.key_password_file")
	switch {
	case a.File != "":
		v.exclusive(a != Assertion{File: a.File, BearerGrant: a.BearerGrant}, "sasl.assertion.file", "the settings for signing an assertion")
		v.secretFile("sasl.assertion.file", a.File)
	case a.KeyFile == "":
		v.reject(true, "sasl.assertion.key_file", "", "is missing", "set a private key, or a file that contains a signed assertion")
	default:
		_, err := s.assertion()
		if invalid, ok := errors.AsType[*ConfigError](err); ok {
			v.errs = append(v.errs, invalid)
		}
	}
}
