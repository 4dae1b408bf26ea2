package conf

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// expand replaces ${NAME} in all values, but not in keys. It runs after parsing, so a value from the environment cannot
// add keys or lines.
func (c *checker) expand(n *yaml.Node) {
	switch n.Kind {
	case yaml.MappingNode:
		for i := 1; i < len(n.Content); i += 2 {
			c.expand(n.Content[i])
		}
	case yaml.SequenceNode:
		for _, item := range n.Content {
			c.expand(item)
		}
	case yaml.ScalarNode:
		c.expandScalar(n)
	case yaml.DocumentNode, yaml.AliasNode: // variables in a YAML alias are expanded at the anchor that the alias refers to
	}
}

func (c *checker) expandScalar(n *yaml.Node) {
	if !strings.Contains(n.Value, "${") {
		return
	}
	before := n.Value
	n.Value = placeholder().ReplaceAllStringFunc(before, func(found string) string {
		if found == "$${" {
			return "${"
		}
		name, closed := strings.CutSuffix(found[2:], "}")
		value, ok := "", false
		if closed && name != "" && c.env != nil {
			value, ok = c.env(name)
		}
		if !ok {
			reason := fmt.Sprintf("environment variable %s is not set", printableVariable(name, before))
			if !closed || name == "" {
				reason = "incomplete ${NAME} placeholder; write $${ for a literal ${"
			}
			c.addError(n, "", "%s", reason)
			c.unset[n] = append(c.unset[n], c.lastError())
		}
		return value
	})
	c.expanded[n] = before
	if n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) == 0 {
		n.Tag = "" // infer the type of an unquoted value again, because ${STREAMS} may be a number
	}
}

func placeholder() *regexp.Regexp { return regexp.MustCompile(`\$\$\{|\$\{[^}\s]*\}?`) }
