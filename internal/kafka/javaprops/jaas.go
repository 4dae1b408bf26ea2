package javaprops

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// loginModule is one login module of a JAAS configuration. Its options contain secrets and must not appear in errors.
type loginModule struct {
	module  string
	options []option
}

// option is one name="value" pair of a login module.
type option struct{ name, value string }

// assign stores the value in the field that has the option's name. It returns false if there is no such field.
func (o option) assign(fields map[string]*string) bool {
	field, known := fields[o.name]
	if known {
		*field = o.value
	}
	return known
}

// jaasToken is a word, a quoted string, an equals sign or a semicolon.
type jaasToken struct {
	text   string
	quoted bool
}

// is reports whether the token is the given punctuation mark.
func (t jaasToken) is(mark string) bool { return !t.quoted && t.text == mark }

// parseJAAS parses `module flag name="value" …;`. Errors identify an option by its position, because its name could be
// part of a badly quoted password.
func parseJAAS(text string) (*loginModule, error) {
	tokens, err := scanJAAS(text)
	if err != nil {
		return nil, err
	}
	if len(tokens) < 3 {
		return nil, errors.New("is not a login module entry; expected a class name, a control flag, options and a semicolon")
	}

	out := &loginModule{module: tokens[0].text}
	switch strings.ToLower(tokens[1].text) {
	case "required", "requisite", "sufficient", "optional":
	default:
		return nil, errors.New("has no control flag after the login module (usually \"required\")")
	}

	rest := tokens[2:]
	for len(rest) > 0 && !rest[0].is(";") {
		if len(rest) < 3 || rest[0].quoted || !rest[1].is("=") || rest[2].is(";") || rest[2].is("=") {
			return nil, fmt.Errorf(`option %d is not of the form name="value"`, len(out.options)+1)
		}
		out.options = append(out.options, option{name: rest[0].text, value: rest[2].text})
		rest = rest[3:]
	}

	switch len(rest) {
	case 0:
		return nil, errors.New("does not end with a semicolon")
	case 1:
		return out, nil
	default:
		return nil, errors.New("has more than one login module, or text after the semicolon")
	}
}

// scanJAAS splits a JAAS configuration into tokens.
func scanJAAS(text string) ([]jaasToken, error) {
	var tokens []jaasToken
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		switch first := text[0]; first {
		case '=', ';':
			tokens = append(tokens, jaasToken{text: text[:1]})
			text = text[1:]
		case '"', '\'':
			value, rest, closed := unquoteJAAS(text[1:], first)
			if !closed {
				return nil, errors.New("has an unclosed quotation mark")
			}
			tokens = append(tokens, jaasToken{text: value, quoted: true})
			text = rest
		default:
			end := strings.IndexAny(text, " \t\r\n=;\"'")
			if end < 0 {
				end = len(text)
			}
			tokens = append(tokens, jaasToken{text: text[:end]})
			text = text[end:]
		}
	}
	return tokens, nil
}

// unquoteJAAS reads up to the closing quote. A backslash escapes the next character; \n, \r and \t have their usual
// meanings.
func unquoteJAAS(text string, quote byte) (value, rest string, closed bool) {
	var unquoted strings.Builder
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case quote:
			return unquoted.String(), text[i+1:], true
		case '\\':
			i++
			if i == len(text) {
				return "", "", false
			}
			switch text[i] {
			case 'n':
				unquoted.WriteByte('\n')
			case 'r':
				unquoted.WriteByte('\r')
			case 't':
				unquoted.WriteByte('\t')
			default:
				unquoted.WriteByte(text[i])
			}
		default:
			unquoted.WriteByte(text[i])
		}
	}
	return "", "", false
}

// apply copies the login module's options into login. The module must match the SASL mechanism.
func (l *loginModule) apply(login *cluster.SASL) error {
	class := SimpleName(l.module)
	var matches bool
	var read func(*cluster.SASL, option) bool
	switch class {
	case "PlainLoginModule":
		matches = login.Mechanism == cluster.MechanismPlain
		read = readPlain
	case "ScramLoginModule":
		matches = login.Mechanism == cluster.MechanismScram256 || login.Mechanism == cluster.MechanismScram512
		read = readScram
	case "OAuthBearerLoginModule":
		matches = login.Mechanism == cluster.MechanismOAuth
		read = readOAuth
		if login.Mechanism == cluster.MechanismMSK { // selected by the callback handler class
			matches = true
			read = readAWS
		}
	case "Krb5LoginModule":
		matches = login.Mechanism == cluster.MechanismKerberos
		read = readKerberos
	case "IAMLoginModule":
		matches = login.Mechanism == cluster.MechanismMSK
		read = readAWS
	default:
		return fmt.Errorf("the login module %s is not supported", class)
	}

	if !matches {
		return fmt.Errorf("the login module %s does not match the mechanism %s", class, login.Mechanism)
	}
	for i, o := range l.options {
		if !read(login, o) {
			return fmt.Errorf("option %d is not supported for %s, or its value is invalid", i+1, class)
		}
	}
	if login.Unsecured != nil {
		return checkPrincipal(login.Unsecured.Claims, l.options)
	}
	return nil
}

// readPlain applies a PLAIN option. It returns false if the option is not supported.
func readPlain(s *cluster.SASL, o option) bool {
	return o.assign(map[string]*string{"username": &s.Username, "password": (*string)(&s.Password)})
}

// readScram applies a SCRAM option. It returns false if the option is not supported.
func readScram(s *cluster.SASL, o option) bool {
	if o.name == "tokenauth" {
		s.DelegationToken = strings.EqualFold(o.value, "true")
		return true
	}
	return readPlain(s, o)
}

// readOAuth applies an OAUTHBEARER option. It returns false if the option is unsupported or invalid.
func readOAuth(login *cluster.SASL, o option) bool {
	if name, ok := cutAny(o.name, "extension_", "unsecuredLoginExtension_"); ok {
		if login.Extensions == nil {
			login.Extensions = map[string]string{}
		}
		login.Extensions[name] = o.value
		return true
	}

	return readUnsecured(login, o) || o.assign(map[string]*string{
		"token":        (*string)(&login.Token),
		"clientId":     &login.ClientID,
		"clientSecret": (*string)(&login.ClientSecret),
		"scope":        &login.Scope,
		"tenantId":     &login.TenantID,

		// The options of Strimzi's OAuth client.
		"oauth.token.endpoint.uri":        &login.TokenEndpoint,
		"oauth.client.id":                 &login.ClientID,
		"oauth.client.secret":             (*string)(&login.ClientSecret),
		"oauth.client.assertion.location": &login.Assertion.File,
		"oauth.scope":                     &login.Scope,
		"oauth.access.token":              (*string)(&login.Token),
		"oauth.access.token.location":     &login.TokenFile,
	})
}

// readUnsecured applies an option of Java's unsecured OAUTHBEARER login, which uses unsigned tokens.
func readUnsecured(s *cluster.SASL, opt option) bool {
	if !strings.HasPrefix(opt.name, "unsecuredLogin") {
		return false
	}
	if s.Unsecured == nil {
		s.Unsecured = &cluster.Unsecured{Claims: map[string]any{}}
	}

	unsecured := s.Unsecured
	if name, ok := cutAny(opt.name, "unsecuredLoginStringClaim_"); ok {
		unsecured.Claims[name] = opt.value
		return true
	}
	if name, ok := cutAny(opt.name, "unsecuredLoginNumberClaim_"); ok {
		number, err := strconv.ParseFloat(opt.value, 64)
		unsecured.Claims[name] = number
		return err == nil
	}
	if name, ok := cutAny(opt.name, "unsecuredLoginListClaim_"); ok {
		if opt.value == "" {
			unsecured.Claims[name] = []string{}
			return true
		}
		unsecured.Claims[name] = strings.Split(opt.value[1:], opt.value[:1]) // the first character is the delimiter
		return true
	}

	switch opt.name {
	case "unsecuredLoginLifetimeSeconds":
		seconds, err := strconv.ParseInt(opt.value, 10, 32)
		unsecured.Lifetime = time.Duration(seconds) * time.Second
		return err == nil && seconds > 0
	case "unsecuredLoginPrincipalClaimName", "unsecuredLoginScopeClaimName":
		// Both options are accepted but not used here. checkPrincipal reads the principal claim name, and
		// only brokers use the scope claim name.
		return true
	}
	return false
}

// checkPrincipal verifies that the claims include the principal.
func checkPrincipal(claims map[string]any, options []option) error {
	principal := "sub"
	for _, o := range options {
		if o.name == "unsecuredLoginPrincipalClaimName" {
			principal = o.value
		}
	}
	if name, ok := claims[principal].(string); !ok || name == "" {
		return errors.New("does not name the principal; set the JAAS option unsecuredLoginStringClaim_sub")
	}
	return nil
}

// cutAny removes the first matching prefix from a string. A prefix matches only if more text follows it.
func cutAny(text string, prefixes ...string) (string, bool) {
	for _, prefix := range prefixes {
		if rest, ok := strings.CutPrefix(text, prefix); ok && rest != "" {
			return rest, true
		}
	}
	return "", false
}
