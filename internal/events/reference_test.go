package events

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// generatedMark starts the generated part of the reference. The text before it is written by hand.
const generatedMark = "<!-- Generated from events.go by `go test ./internal/events -run Reference -update`. -->\n"

// Each block of event types is a table. The comment of the block is its heading, and the comment of a type is its row.
func TestReferenceMatchesTheDeclarations(t *testing.T) {
	t.Parallel()
	const path = "../../docs/reference/events.md"
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	head, _, found := strings.Cut(string(have), generatedMark)
	require.True(t, found)
	file, err := parser.ParseFile(token.NewFileSet(), "events.go", nil, parser.ParseComments)
	require.NoError(t, err)

	var want strings.Builder
	want.WriteString(head + generatedMark)
	var declared []Type
	for _, d := range file.Decls {
		block, ok := d.(*ast.GenDecl)
		if !ok || block.Tok != token.CONST || !block.Lparen.IsValid() || fmt.Sprint(block.Specs[0].(*ast.ValueSpec).Type) != "Type" {
			continue
		}
		fmt.Fprintf(&want, "\n## %s\n\n| type | meaning and action |\n|---|---|\n", strings.TrimRight(block.Doc.Text(), ".\n"))
		for _, spec := range block.Specs {
			constant := spec.(*ast.ValueSpec)
			name := strings.Trim(constant.Values[0].(*ast.BasicLit).Value, `"`)
			require.NotNil(t, constant.Doc, "the event type %s needs a comment", name)
			fmt.Fprintf(&want, "| `%s` | %s |\n", name, strings.Join(strings.Fields(constant.Doc.Text()), " "))
			declared = append(declared, Type(name))
		}
	}
	require.ElementsMatch(t, declared, Types())
	testkit.Golden(t, path, want.String())
}
