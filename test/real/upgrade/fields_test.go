package upgrade_test

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/harness"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const module = "github.com/causeway-mirror/causeway/"

// storedTypes lists the types of the stored values, by package. Add the type of each new key or table.
var storedTypes = map[string][]string{
	"connector/topics":        {"ownValues"},
	"controller/cutover":      {"storedPlan"},
	"controller/cutover/plan": {"Progress"},
	"controller/gaps":         {"progress"},
	"controller/gateways":     {"Record", "Switch"},
	"controller/keys":         {"result"},
	"controller/metasync":     {"span", "release", "appliedRelease"},
	"controller/monitor":      {"storedPoint"},
	"controller/schemasync":   {"storedState", "wholeImport"},
	"controller/topicstate":   {"Record"},
	"internal/clientswitch":   {"Directive"},
	"internal/coordination":   {"Route", "StoredRoutes", "storedTopic", "storedCommand", "storedWorker", "storedView"},
	"internal/gateway":        {"stateRecord"},
	"internal/spill":          {"Position"},
	"internal/state":          {"Snapshot"},
	"internal/topicconfig":    {"Holding"},
	"offsets":                 {"Gap", "Owner"},
}

// TestStoredValuesKeepTheirFields fails if a change breaks the rule of docs/development/formats.md. An earlier release would
// refuse or drop a new field, and this one would refuse a field that it has lost. Use -update only to add a new type.
func TestStoredValuesKeepTheirFields(t *testing.T) {
	testkit.Integration(t)
	t.Parallel()
	packages := listPackages(t)
	var fields strings.Builder
	for _, dir := range slices.Sorted(maps.Keys(storedTypes)) {
		checked := packages.check(t, module+dir)
		for _, name := range storedTypes[dir] {
			object := checked.Scope().Lookup(name)
			require.NotNil(t, object, "%s has no type %s", dir, name)
			fmt.Fprintf(&fields, "%s.%s\n", dir, name)
			for _, path := range slices.Sorted(slices.Values(fieldsOf(object.Type(), ""))) {
				fmt.Fprintf(&fields, "  %s\n", path)
			}
		}
	}
	testkit.Golden(t, filepath.Join("testdata", "stored-fields.txt"), fields.String())
}

// fieldsOf returns the JSON path and the type of each field in a value.
func fieldsOf(of types.Type, path string) (fields []string) {
	if types.NewMethodSet(of).Lookup(nil, "MarshalText") != nil {
		return []string{path + " text"}
	}
	switch value := of.Underlying().(type) {
	case interface{ Elem() types.Type }: // a pointer, an array, a slice or a map
		if _, isPointer := value.(*types.Pointer); !isPointer {
			path += "[]"
		}
		return fieldsOf(value.Elem(), path)
	case *types.Struct:
		for i := range value.NumFields() {
			field := value.Field(i)
			name, _, _ := strings.Cut(reflect.StructTag(value.Tag(i)).Get("json"), ",")
			switch {
			case name == "" && field.Embedded():
				fields = append(fields, fieldsOf(field.Type(), path)...)
			case name != "-" && field.Exported():
				fields = append(fields, fieldsOf(field.Type(), path+"."+cmp.Or(name, field.Name()))...)
			}
		}
		if len(fields) > 0 {
			return fields
		}
		return []string{path + " object"}
	}
	return []string{path + " " + of.Underlying().String()}
}

// listedPackages has the directory, the compiled form and the source files of each package, by import path.
type listedPackages map[string][]string

func listPackages(t *testing.T) listedPackages {
	t.Helper()
	const template = `{{.ImportPath}}|{{.Dir}}|{{.Export}}|{{join .GoFiles "|"}}`
	output := harness.Run(t, "go", "list", "-deps", "-export", "-f", template, module+"cmd/causeway").OK(t)
	packages := listedPackages{}
	for line := range strings.Lines(output) {
		parts := strings.Split(strings.TrimSpace(line), "|")
		packages[parts[0]] = parts[1:]
	}
	return packages
}

// check reads a package from its source, because the compiled form lacks the types that are not exported.
func (l listedPackages) check(t *testing.T, path string) *types.Package {
	t.Helper()
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range l[path][2:] {
		file, err := parser.ParseFile(positions, filepath.Join(l[path][0], name), nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		files = append(files, file)
	}
	open := func(imported string) (io.ReadCloser, error) { return os.Open(l[imported][1]) }
	config := types.Config{Importer: importer.ForCompiler(positions, "gc", open), IgnoreFuncBodies: true}
	checked, err := config.Check(path, positions, files, nil)
	require.NoError(t, err)
	return checked
}
