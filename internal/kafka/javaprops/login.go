package javaprops

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// loginKeys maps the properties of Kerberos and of OAuth assertions (KIP-1139, KIP-1258) to the functions that apply
// them.
func (r *reader) loginKeys() map[string]setter {
	const assertion = "sasl.oauthbearer.assertion."
	return map[string]setter{
		"sasl.login.callback.handler.class":    r.callbackHandler,
		"sasl.client.callback.handler.class":   r.callbackHandler,
		"sasl.oauthbearer.jwt.retriever.class": r.retriever,

		assertion + "file":                   setText(&r.cfg.SASL.Assertion.File),
		assertion + "private.key.file":       setText(&r.cfg.SASL.Assertion.KeyFile),
		assertion + "private.key.passphrase": r.setSecret(&r.cfg.SASL.Assertion.KeyPassword),
		assertion + "algorithm":              setText(&r.cfg.SASL.Assertion.Algorithm),
		assertion + "template.file":          setText(&r.cfg.SASL.Assertion.TemplateFile),
		assertion + "claim.iss":              setText(&r.cfg.SASL.Assertion.Issuer),
		assertion + "claim.sub":              setText(&r.cfg.SASL.Assertion.Subject),
		assertion + "claim.aud":              setText(&r.cfg.SASL.Assertion.Audience),
		assertion + "claim.exp.seconds":      r.setSeconds(&r.cfg.SASL.Assertion.Lifetime),
		assertion + "claim.nbf.seconds":      r.setSeconds(&r.cfg.SASL.Assertion.Backdate),
		assertion + "claim.jti.include":      r.noEffect, // every assertion has an ID

		"sasl.kerberos.service.name":               setText(&r.serviceName),
		"sasl.kerberos.kinit.cmd":                  r.noEffect, // tickets always come from the keytab
		"sasl.kerberos.min.time.before.relogin":    r.noEffect,
		"sasl.kerberos.ticket.renew.jitter":        r.noEffect,
		"sasl.kerberos.ticket.renew.window.factor": r.noEffect,
	}
}

// noEffect accepts a key that only tunes Java's implementation.
func (r *reader) noEffect(key, _ string) { r.cfg.Ignored = append(r.cfg.Ignored, key) }

// setSeconds stores a number of seconds in a field.
func (r *reader) setSeconds(field *time.Duration) setter {
	return func(key, value string) {
		seconds, err := strconv.ParseUint(value, 10, 31)
		if err != nil {
			r.addError(key, value, "is not a number of seconds", "example: 300")
		}
		*field = time.Duration(seconds) * time.Second
	}
}

// SimpleName returns the name of a Java class without its package. Packages differ between releases and shaded jars.
func SimpleName(class string) string { return class[strings.LastIndexByte(class, '.')+1:] }

// retriever reads sasl.oauthbearer.jwt.retriever.class.
func (r *reader) retriever(key, class string) {
	switch SimpleName(class) {
	case "DefaultJwtRetriever", "ClientCredentialsJwtRetriever", "FileJwtRetriever":
		// The other keys select the same behavior.
	case "JwtBearerJwtRetriever":
		r.cfg.SASL.Assertion.BearerGrant = true
	default:
		r.addError(key, printableClass(class), "Java classes cannot be loaded", "use one of Kafka's own retrievers")
	}
}

// printableClass returns the name of a class for an error message, or "" if the value has no package and may be a secret.
func printableClass(class string) string {
	if SimpleName(class) == class {
		return ""
	}
	return class
}

// The logins that a callback handler class selects, in addition to the providers.
const (
	handlerEndpoint = "endpoint"
	handlerAWS      = "aws"
)

// callbackHandler reads a callback handler class. This package implements the behavior of the well-known classes.
func (r *reader) callbackHandler(key, class string) {
	switch SimpleName(class) {
	case "":
	case "OAuthBearerLoginCallbackHandler", "JaasClientOauthLoginCallbackHandler": // Kafka and Strimzi
		r.handler = handlerEndpoint
	case "IAMClientCallbackHandler", "IAMOAuthBearerLoginCallbackHandler":
		r.handler = handlerAWS
	case "GcpLoginCallbackHandler":
		r.handler = cluster.ProviderGoogle
	case "KafkaOAuth2AuthenticateCallbackHandler", "AzureManagedIdentityCallbackHandler",
		"AzureEntraLoginCallbackHandler":
		r.handler = cluster.ProviderAzure // Spring Cloud Azure, Conduktor and Kafbat
	default:
		r.addError(key, printableClass(class), "Java classes cannot be loaded",
			"docs/guides/security.md#java-properties lists the classes that have an equivalent")
	}
}

// selectLogin applies the callback handler, which decides the options that the login module accepts.
func (r *reader) selectLogin() {
	s := &r.cfg.SASL
	switch {
	case r.handler == handlerAWS && s.Mechanism == cluster.MechanismOAuth:
		s.Mechanism = cluster.MechanismMSK
	case r.handler == cluster.ProviderGoogle, r.handler == cluster.ProviderAzure:
		s.Provider = r.handler
	}
}

// finishLogin applies the rules of the Java client that involve both the properties and the login module.
func (r *reader) finishLogin() {
	login := &r.cfg.SASL
	if login.Mechanism == cluster.MechanismKerberos { // templates often set the service name for every mechanism
		login.ServiceName = cmp.Or(login.ServiceName, r.serviceName)
	}
	hasTokenSource := login.TokenEndpoint != "" || login.TokenFile != "" || login.Token != ""
	if r.handler == handlerEndpoint && login.Mechanism != "" && !hasTokenSource {
		r.addError("sasl.oauthbearer.token.endpoint.url", "",
			"is missing, but the callback handler class requires it", "set the URL")
	}

	// An assertion file takes precedence over a private key, and both over a client secret (KIP-1258).
	switch a := login.Assertion; {
	case a.File != "":
		login.Assertion = cluster.Assertion{File: a.File, BearerGrant: a.BearerGrant}
		login.ClientSecret = ""
	case a.KeyFile != "":
		login.ClientSecret = ""
	case login.ClientSecret != "" && !a.BearerGrant:
		login.Assertion = cluster.Assertion{}
	}
}

// readKerberos applies an option of Krb5LoginModule. It returns false if the option is not supported.
func readKerberos(s *cluster.SASL, o option) bool {
	switch o.name {
	case "principal":
		s.Principal = o.value
	case "keyTab":
		s.KeytabFile = strings.TrimPrefix(strings.TrimPrefix(o.value, "file:"), "//")
	case "serviceName":
		s.ServiceName = o.value
	case "useKeyTab", "storeKey", "useTicketCache", "ticketCache", "renewTGT", "renewTicket", "doNotPrompt",
		"refreshKrb5Config",
		"isInitiator", "client", "debug":
		// These options have no effect, because the keytab is required and is always used.
	default:
		return false
	}
	return true
}

// readAWS applies an option of the aws-msk-iam-auth library. It returns false if the option is not supported.
func readAWS(s *cluster.SASL, o option) bool {
	// These options only tune the Java library.
	javaOnly := []string{"awsDebugCreds", "awsMaxRetries", "awsMaxBackOffTimeMs"}
	return slices.Contains(javaOnly, o.name) || o.assign(map[string]*string{
		"awsProfileName":     &s.Profile,
		"awsRoleArn":         &s.RoleARN,
		"awsRoleSessionName": &s.RoleSessionName,
		"awsRoleExternalId":  (*string)(&s.ExternalID),
		"awsStsRegion":       &s.STSRegion,
	})
}
