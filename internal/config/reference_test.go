package config

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

var update = flag.Bool("update", false, "write docs/configuration.md anew")

const referenceHead = "# Configuration\n\n" +
	"<!-- Written from the structs and their comments by `go test ./internal/config -run Reference -update`: change those. -->\n\n" +
	"Every key of the file that `causeway standalone`, workers and controllers take with `--config` ([an example](cli.md#config); the gateway has\n" +
	"[its own](gateway.md#configuration-file)). An unknown key is an error; `${NAME}` is taken from the environment. A size is bytes, or such as `256MiB`; a duration is such\n" +
	"as `30s`; a secret is text that is shown masked. Where no default stands, it is empty.\n" +
	"SIGHUP [reloads](operations.md#reloading-the-configuration) some keys.\n"

func TestReferenceIsWhatTheStructsSay(t *testing.T) {
	t.Parallel()
	const path = "../../docs/configuration.md"
	r := reference{t: t, declared: map[string]*ast.TypeSpec{}}
	r.walk("", reflect.ValueOf(Default()))
	require.Empty(t, r.bare, "the fields of these keys need a comment")
	text := referenceHead + r.out.String()
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, text, string(have), "`go test ./internal/config -run Reference -update` writes it anew")
}

// reference takes keys, types and defaults from a value, and meanings from the sources, since reflection knows no comments.
type reference struct {
	t        *testing.T
	declared map[string]*ast.TypeSpec // by package.Name
	out      strings.Builder
	bare     []string // keys of which nothing is said
}

// walk writes the keys of a struct and all below them.
func (r *reference) walk(prefix string, v reflect.Value) {
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		if !field.IsExported() || keyOf(field) == "-" {
			continue
		}
		if field.Anonymous {
			r.walk(prefix, value)
			continue
		}
		if value.Kind() == reflect.Pointer {
			value = reflect.Zero(field.Type.Elem())
		}
		key, meaning := prefix+keyOf(field), r.meaning(v.Type(), field, value.Type())
		if meaning == "" {
			r.bare = append(r.bare, key)
		}
		if prefix == "" {
			fmt.Fprintf(&r.out, "\n## %s\n\n%s.\n\n| key | type | default | meaning |\n|---|---|---|---|\n", key, meaning)
		} else {
			r.row(key, value, meaning)
		}
		r.below(key, value)
	}
}

// below writes the keys within a key, if it has any.
func (r *reference) below(key string, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Struct:
		r.walk(key+".", v)
	case v.Kind() == reflect.Map && v.Type().Elem().Kind() == reflect.Struct:
		r.walk(key+".NAME.", reflect.Zero(v.Type().Elem()))
	case key == "route.on": // a map, but its keys are fixed
		known := route.Policies()
		for _, trouble := range sortedKeys(known) {
			r.row(key+"."+trouble, v.MapIndex(reflect.ValueOf(trouble)), "a [policy](guarantees.md#policies): "+strings.Join(known[trouble], ", "))
		}
	}
}

func (r *reference) row(key string, v reflect.Value, meaning string) {
	preset := fmt.Sprintf("`%v`", v)
	if k := v.Kind(); k == reflect.Struct || k == reflect.Map || (k == reflect.Slice || k == reflect.String) && v.Len() == 0 {
		preset = ""
	}
	fmt.Fprintf(&r.out, "| `%s` | %s | %s | %s |\n", key, typeWord(v.Type()), preset, strings.ReplaceAll(meaning, "|", `\|`))
}

// meaning is the comment above a field or beside it; a section without one has that of its type.
func (r *reference) meaning(owner reflect.Type, field reflect.StructField, of reflect.Type) string {
	declared, ok := r.declaration(owner).Type.(*ast.StructType)
	require.True(r.t, ok, owner)
	var text string
	for _, f := range declared.Fields.List {
		if len(f.Names) > 0 && f.Names[0].Name == field.Name {
			if text = withKeys(f.Doc.Text(), owner); text == "" {
				text = f.Comment.Text()
			}
		}
	}
	if text == "" && of.Kind() == reflect.Struct {
		text = strings.Replace(r.declaration(of).Doc.Text(), of.Name(), "`"+keyOf(field)+"`", 1)
	}
	return strings.TrimSuffix(strings.Join(strings.Fields(text), " "), ".")
}

// declaration finds a type in the sources of its package.
func (r *reference) declaration(of reflect.Type) *ast.TypeSpec {
	if found := r.declared[of.String()]; found != nil {
		return found
	}
	paths, err := filepath.Glob(strings.Replace(of.PkgPath(), "github.com/causeway-mirror/causeway", "../..", 1) + "/*.go")
	require.NoError(r.t, err)
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		require.NoError(r.t, err)
		for _, d := range file.Decls {
			if general, ok := d.(*ast.GenDecl); ok && len(general.Specs) == 1 {
				if spec, ok := general.Specs[0].(*ast.TypeSpec); ok {
					spec.Doc = general.Doc // the parser gives it to the keyword
					r.declared[file.Name.Name+"."+spec.Name.Name] = spec
				}
			}
		}
	}
	require.NotNil(r.t, r.declared[of.String()], "%s is not declared by itself", of)
	return r.declared[of.String()]
}

// withKeys calls the fields in a comment as the file does, whose readers do not know Go's names.
func withKeys(text string, owner reflect.Type) string {
	return regexp.MustCompile(`\b[A-Z]\w*`).ReplaceAllStringFunc(text, func(word string) string {
		if field, ok := owner.FieldByName(word); ok {
			return "`" + keyOf(field) + "`"
		}
		return word
	})
}

func keyOf(field reflect.StructField) string {
	key, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
	return key
}

func typeWord(of reflect.Type) string {
	switch k := of.Kind(); {
	case of == reflect.TypeFor[conf.Bytes]():
		return "size"
	case of == reflect.TypeFor[conf.Duration]():
		return "duration"
	case of == reflect.TypeFor[cluster.Secret]():
		return "secret"
	case k == reflect.Slice:
		return "list of " + typeWord(of.Elem())
	case k == reflect.Map:
		return typeWord(of.Elem()) + " by name"
	case k == reflect.Struct:
		return "section"
	case k == reflect.String:
		return "text"
	case k == reflect.Int || k == reflect.Int64:
		return "integer"
	case k == reflect.Float64:
		return "number"
	default:
		return k.String()
	}
}
