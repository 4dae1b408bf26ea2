package conf

import (
	"errors"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/causeway-mirror/causeway/internal/redact"
)

var (
	sensitiveKey = regexp.MustCompile(`(^|\.)(sasl|tls|auth)(\.|$)`)
	variableName = regexp.MustCompile(`^[A-Z_][A-Z0-9_]*$`)
	// quotedByYAML matches the parts of the YAML library's errors that quote the document: the name of an unknown
	// anchor, and a value that does not match its tag.
	quotedByYAML = regexp.MustCompile("(?s)(unknown anchor )'.*'|(cannot decode \\S+ )`.*`")
)

// sensitive reports whether key is in a section that holds credentials. Errors do not quote values from such a
// section, because a typo can move a secret to any key in it.
func sensitive(key string) bool { return sensitiveKey.MatchString(key) }

// printableName returns the name of an unknown key for an error message. A syntax mistake can make YAML parse part of a
// password as a key without a value. For example, inside { }, "password: a,bc" gives the key "bc". In a section with
// credentials, printableName therefore masks every key that has no value.
func printableName(section string, name, value *yaml.Node) string {
	if sensitive(section) && value.ShortTag() == "!!null" {
		return redact.Mask
	}
	return name.Value
}

// printableVariable returns the name of an unset environment variable for an error message. If a password contains ${,
// the text after it is parsed as a variable name, so the name is normally masked. The name is shown in two cases:
// ${NAME} is the whole value, or the name looks like a typical environment variable.
func printableVariable(name, value string) string {
	if variableName.MatchString(name) || strings.TrimSpace(value) == "${"+name+"}" {
		return name
	}
	return redact.Mask
}

// withoutValue masks the document text that a YAML error message quotes, because that text can be a secret. For
// example, an unquoted password that begins with an asterisk is parsed as a YAML alias. The error message would then
// show the password as the alias name.
func withoutValue(err error) error {
	if err == nil || !quotedByYAML.MatchString(err.Error()) {
		return err
	}
	text := quotedByYAML.ReplaceAllString(err.Error(), "${1}${2}"+redact.Mask)
	return errors.New(text + " (a value that begins with * or ! needs quotes)")
}
