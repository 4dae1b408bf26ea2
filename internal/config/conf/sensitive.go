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
	// The YAML library quotes the name of an unknown anchor, and a value that does not match its tag.
	quotedByYAML = regexp.MustCompile("(?s)(unknown anchor )'.*'|(cannot decode \\S+ )`.*`")
)

// sensitive reports whether key is in a section that holds credentials. Errors do not quote values from such a
// section, because a typo can move a secret to any key in it.
func sensitive(key string) bool { return sensitiveKey.MatchString(key) }

// printableName returns the name of an unknown key in the section with the given key. Inside { }, YAML reads both
// "password:abc" and the end of "password: a,bc" as a key without a value.
func printableName(section string, name, value *yaml.Node) string {
	if sensitive(section) && value.ShortTag() == "!!null" {
		return redact.Mask
	}
	return name.Value
}

// printableVariable returns the name of an unset variable. A password that contains ${ is parsed as a placeholder, so
// the name is masked unless it is the whole value or is written like an environment variable.
func printableVariable(name, value string) string {
	if variableName.MatchString(name) || strings.TrimSpace(value) == "${"+name+"}" {
		return name
	}
	return redact.Mask
}

// withoutValue masks the part of the document that an error of the YAML library quotes. An unquoted password that
// begins with an asterisk is parsed as an alias.
func withoutValue(err error) error {
	if err == nil || !quotedByYAML.MatchString(err.Error()) {
		return err
	}
	text := quotedByYAML.ReplaceAllString(err.Error(), "${1}${2}"+redact.Mask)
	return errors.New(text + " (a value that begins with * or ! needs quotes)")
}
