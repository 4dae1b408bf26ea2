package config

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const referenceHead = "# Configuration\n\n" +
	"<!-- Generated from the field comments by `go test ./internal/config -run Reference -update`. -->\n\n" +
	"This page lists every key of the YAML file that `causeway run`, workers and controllers read with `--config`.\n" +
	"`causeway config show` prints the effective values. The gateway has [its own file](../guides/client-switch.md#configuration-file).\n\n" +
	"- An unknown key is an error.\n" +
	"- `${NAME}` in a value is replaced with the environment variable `NAME`. With `${NAME:?}`, an empty variable is an error.\n" +
	"- A list item that is only `${NAME}` becomes one item for each comma-separated part of the variable, as in a flag.\n" +
	"- A size is a number of bytes, or a number with a unit, such as `256MiB`. A duration has a unit, such as `30s`.\n" +
	"- A secret is a string that is masked in all output.\n" +
	"- If no default is shown, it is empty or false.\n" +
	"- SIGHUP [reloads](../guides/operations.md#change-the-configuration) the keys that are marked as reloadable. Other changes need a restart.\n"

const advancedHead = "\n## Advanced\n\n" +
	"These keys tune the capacities and thresholds of the spill queue. The defaults suit most mirrors.\n\n" + tableHead

const tableHead = "| key | type | default | description |\n|---|---|---|---|\n"

// sharedBlocks are the sections that occur under several keys. The reference describes each of them once.
var sharedBlocks = []struct {
	name  string
	of    reflect.Type
	intro string
}{
	{
		"Cluster", reflect.TypeFor[cluster.Config](),
		"The keys of `route.source`, `route.target` and `clusters.NAME`. `name` defaults to `source` or `target`, and is omitted in `clusters`.",
	},
	{"TLS", reflect.TypeFor[cluster.TLS](), "The keys of `tls` in a cluster, in its `schema_registry`, in `coordination` and in `offsets`."},
	{"Store", reflect.TypeFor[cluster.Store](), "The keys of `tls.truststore` and `tls.keystore`."},
	{"Digest", reflect.TypeFor[ZooKeeperAuth](), "The keys of `coordination.auth` and `offsets.auth`."},
}

// blockLink returns the link to a shared block, or "" if the type is not one.
func blockLink(of reflect.Type) string {
	for _, b := range sharedBlocks {
		if b.of == of {
			return "[" + b.name + " block](#" + strings.ToLower(b.name) + "-block)"
		}
	}
	return ""
}

func TestReferenceMatchesStructComments(t *testing.T) {
	t.Parallel()
	const path = "../../docs/reference/configuration.md"
	r := reference{t: t, declared: map[string]*ast.TypeSpec{}}
	r.walk("", reflect.ValueOf(Default()))
	r.inBlock = true
	for _, b := range sharedBlocks {
		fmt.Fprintf(&r.out, "\n## %s block\n\n%s\n\n| key | type | description |\n|---|---|---|\n", b.name, b.intro)
		r.walk("", reflect.Zero(b.of))
	}
	require.Empty(t, r.undocumented, "the fields of these keys need a comment")
	text := referenceHead + r.out.String() + advancedHead + r.advanced.String()
	testkit.Golden(t, path, text)
}

// reference generates docs/reference/configuration.md. It takes keys, types and defaults from reflection, and descriptions from
// the comments in the source files.
type reference struct {
	t            *testing.T
	declared     map[string]*ast.TypeSpec // by package.Name
	out          strings.Builder
	advanced     strings.Builder
	inBlock      bool     // shared blocks have no defaults, so their tables lack that column
	undocumented []string // keys without a description
}

// walk writes the documentation of a struct's keys, recursively.
func (r *reference) walk(prefix string, v reflect.Value) {
	for i := range v.NumField() {
		field, value := v.Type().Field(i), v.Field(i)
		if !field.IsExported() || keyOf(field) == "-" {
			continue
		}
		if field.Anonymous {
			if prefix != "routes[]." { // the section route documents the same settings
				r.walk(prefix, value)
			}
			continue
		}
		if value.Kind() == reflect.Pointer {
			value = reflect.Zero(field.Type.Elem())
		}
		key, description := prefix+keyOf(field), r.description(v.Type(), field, value.Type())
		if description == "" {
			r.undocumented = append(r.undocumented, key)
		}
		if v.Type() == reflect.TypeFor[File]() {
			fmt.Fprintf(&r.out, "\n## %s\n\n%s.\n\n%s", key, description, tableHead)
		} else {
			r.row(Key{key, field.Tag, value}, description)
		}
		r.writeNested(key, value)
	}
}

// writeNested writes the keys that are nested in a key, if there are any.
func (r *reference) writeNested(key string, v reflect.Value) {
	switch {
	case blockLink(v.Type()) != "": // the type of the key links to the block
	case key == "clusters":
		r.row(Key{Name: key + ".NAME", value: reflect.Zero(v.Type().Elem())}, "One cluster")
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		r.walk(key+"[].", reflect.Zero(v.Type().Elem()))
	case v.Kind() == reflect.Struct:
		r.walk(key+".", v)
	case v.Kind() == reflect.Map && v.Type().Elem().Kind() == reflect.Struct:
		r.walk(key+".NAME.", reflect.Zero(v.Type().Elem()))
	case key == "route.on": // a map, but its keys are fixed
		known := route.Policies()
		for _, failure := range sortedKeys(known) {
			r.row(Key{Name: key + "." + failure, value: v.MapIndex(reflect.ValueOf(failure))},
				"[Policy](../concepts/failure-policies.md#policies): "+strings.Join(known[failure], ", "))
		}
	}
}

// row writes one key. It adds what the struct tags declare to the description.
func (r *reference) row(key Key, description string) {
	if rule := key.rule(); rule != "" {
		description += ". Must be " + rule
	}
	if name, _, _ := key.Flag(); name != "" {
		description += ". Flag: `--" + name + "`"
	}
	if len(key.ReloadedBy()) > 0 {
		description += ". **Reloadable**"
	}
	v, out := key.value, &r.out
	if key.tag.Get("advanced") != "" {
		out = &r.advanced
	}
	preset := fmt.Sprintf("`%v`", v)
	if k := v.Kind(); k == reflect.Struct || k == reflect.Map || (k == reflect.Slice || k == reflect.String) && v.Len() == 0 {
		preset = ""
	}
	if key.Name == "offsets.store" || key.Name == "server.auth.protect_reads" { // the default depends on other keys, as the description says
		preset = ""
	}
	cells := []string{"`" + key.Name + "`", typeWord(v.Type())}
	if !r.inBlock {
		cells = append(cells, preset)
	}
	fmt.Fprintf(out, "| %s | %s |\n", strings.Join(cells, " | "), strings.ReplaceAll(description, "|", `\|`))
}

// description returns the comment of a field. For a section without one, it returns the comment of the section's type.
func (r *reference) description(owner reflect.Type, field reflect.StructField, of reflect.Type) string {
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
	return withoutSubject(strings.TrimSuffix(strings.Join(strings.Fields(text), " "), "."), keyOf(field))
}

// withoutSubject removes the key from the start of a Go comment, because the row already names it. "`id` is the name"
// becomes "The name", and "`id` names" becomes "Names".
func withoutSubject(text, key string) string {
	text = regexp.MustCompile("^`"+key+"` (?:(?:is|are) (the|an?) |(\\w{3,}s) )").ReplaceAllString(text, "$1$2 ")
	if text == "" {
		return ""
	}
	return strings.ToUpper(text[:1]) + text[1:]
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
					spec.Doc = general.Doc // the parser attaches the comment to the enclosing declaration
					r.declared[file.Name.Name+"."+spec.Name.Name] = spec
				}
			}
		}
	}
	require.NotNil(r.t, r.declared[of.String()], "%s is not declared by itself", of)
	return r.declared[of.String()]
}

// withKeys replaces Go field names in a comment with their YAML keys.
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
	case of == reflect.TypeFor[yamlconf.Bytes]():
		return "size"
	case of == reflect.TypeFor[yamlconf.Duration]():
		return "duration"
	case of == reflect.TypeFor[cluster.Secret]():
		return "secret"
	case blockLink(of) != "":
		return blockLink(of)
	case k == reflect.Slice:
		return "list of " + typeWord(of.Elem())
	case k == reflect.Map:
		return "map of " + typeWord(of.Elem())
	case k == reflect.Struct:
		return "section"
	case k == reflect.String:
		return "string"
	case k == reflect.Int || k == reflect.Int64:
		return "integer"
	case k == reflect.Float64:
		return "number"
	default:
		return k.String()
	}
}
