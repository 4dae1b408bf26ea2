package deploy_test

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// metric is the declaration of a metric in the source code.
type metric struct {
	name, kind, help string
	labels           []string // without the route label
}

// metrics returns the declared metrics by name. It reads the source code, because no single process registers all of
// them. TestProgramsServeDocumentedMetrics compares the result with the metrics of running processes.
func metrics(t *testing.T) map[string]metric {
	t.Helper()
	all := map[string]metric{}
	fset := token.NewFileSet()
	root := inRoot(".")
	require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch name := entry.Name(); {
		case err != nil:
			return err
		case entry.IsDir() && path != root && (strings.HasPrefix(name, ".") || slices.Contains([]string{"test", "deploy", "tools", "bin", "node_modules", "testdata"}, name)):
			return filepath.SkipDir
		case entry.IsDir() || filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source, err := os.ReadFile(path)
		if err != nil || !bytes.Contains(source, []byte(`"causeway_`)) {
			return err
		}
		file, err := parser.ParseFile(fset, path, source, 0)
		if err != nil {
			return err
		}
		for _, declaration := range file.Decls {
			for _, m := range metricsIn(declaration) {
				require.NotContains(t, all, m.name, "declared twice")
				require.NotEmpty(t, m.help, "the help of %s must be a string literal", m.name)
				all[m.name] = m
			}
		}
		return nil
	}))
	require.NotEmpty(t, all)
	return all
}

// metricsIn returns the metrics that a function declares.
func metricsIn(function ast.Decl) (found []metric) {
	variables := map[string]ast.Expr{} // several metrics may share their labels through a variable
	ast.Inspect(function, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				variables[types.ExprString(n.Lhs[i])] = value
			}
		case *ast.CallExpr:
			if m := metricOf(n, variables); strings.HasPrefix(m.name, "causeway_") {
				found = append(found, m)
			}
		}
		return true
	})
	return found
}

// metricOf reads a call of the form f(Opts{...}, labels) or f(name, help, labels...). The metric is a gauge unless the
// name of the function has another type.
func metricOf(call *ast.CallExpr, variables map[string]ast.Expr) metric {
	m := metric{kind: "gauge"}
	if len(call.Args) == 0 {
		return m
	}
	for _, kind := range []string{"counter", "histogram"} {
		if strings.Contains(strings.ToLower(types.ExprString(call.Fun)), kind) {
			m.kind = kind
		}
	}
	labels := call.Args[1:]
	if options, ok := call.Args[0].(*ast.CompositeLit); ok {
		fields := map[string]ast.Expr{}
		for _, field := range options.Elts {
			if pair, isPair := field.(*ast.KeyValueExpr); isPair {
				fields[types.ExprString(pair.Key)] = pair.Value
			}
		}
		m.name, m.help = text(fields["Name"]), text(fields["Help"])
		labels = append([]ast.Expr{fields["ConstLabels"]}, labels...)
	} else if len(labels) > 0 {
		m.name, m.help, labels = text(call.Args[0]), text(call.Args[1]), call.Args[2:]
	}
	if types.ExprString(call.Fun) == "newPartitionGauge" {
		m.labels = []string{"topic", "partition"}
		return m
	}
	for _, arg := range labels {
		if variable, ok := arg.(*ast.Ident); ok {
			arg = variables[variable.Name]
		}
		m.labels = append(m.labels, labelNames(arg)...)
	}
	return m
}

// labelNames returns the label names, except route, in a string, a slice literal or the keys of a map literal.
func labelNames(e ast.Expr) (names []string) {
	switch e := e.(type) {
	case *ast.CompositeLit:
		for _, element := range e.Elts {
			names = append(names, labelNames(element)...)
		}
	case *ast.KeyValueExpr:
		return labelNames(e.Key)
	case *ast.BasicLit:
		if name := text(e); name != "route" {
			return []string{name}
		}
	}
	return names
}

func text(e ast.Expr) string {
	if joined, ok := e.(*ast.BinaryExpr); ok && joined.Op == token.ADD {
		return text(joined.X) + text(joined.Y)
	}
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	s, err := strconv.Unquote(literal.Value)
	if err != nil {
		return ""
	}
	return s
}

// use is a reference to a metric in a PromQL expression.
type use struct {
	name   string
	labels map[string][]string // the values that are matched, by label
}

var (
	selector = regexp.MustCompile(`\b((?:causeway|go|process)_[a-z0-9_]+|up\b)(?:\{([^}]*)\})?`)
	matcher  = regexp.MustCompile(`([a-z_]+)\s*(?:=~|!~|!=|=)\s*"([^"]*)"`)
	grouping = regexp.MustCompile(`\b(?:by|on|ignoring|without|group_left|group_right)\s*\(([^)]*)\)`)
)

// uses returns the metrics that an expression references, and the labels that it groups by.
func uses(expr string) (all []use, grouped []string) {
	for _, m := range selector.FindAllStringSubmatch(expr, -1) {
		u := use{name: m[1], labels: map[string][]string{}}
		for _, l := range matcher.FindAllStringSubmatch(m[2], -1) {
			u.labels[l[1]] = strings.Split(l[2], "|")
		}
		all = append(all, u)
	}
	for _, m := range grouping.FindAllStringSubmatch(expr, -1) {
		grouped = append(grouped, strings.Fields(strings.ReplaceAll(m[1], ",", " "))...)
	}
	return all, grouped
}

// requireServed checks that a PromQL expression uses only documented metrics and labels, or the standard metrics of the
// Go runtime and Prometheus.
func requireServed(t *testing.T, listed map[string]metric, where, expr string) {
	t.Helper()
	all, grouped := uses(expr)
	require.True(t, len(all) > 0 || strings.Contains(expr, "ALERTS{"), "%s references no metric", where)
	known := []string{"route", "direction", "job", "instance", "le"}
	if strings.Contains(expr, `, "reason", `) { // set by label_replace
		known = append(known, "reason")
	}
	for _, u := range all {
		own := []string{"route", "direction", "job", "instance"}
		if strings.HasPrefix(u.name, "causeway_") {
			name := u.name
			if _, ok := listed[name]; !ok {
				name = regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(name, "")
				own = append(own, "le")
			}
			require.Contains(t, listed, name, where)
			own = append(own, listed[name].labels...)
		}
		for label := range u.labels {
			require.Contains(t, own, label, "%s: %s has no such label", where, u.name)
		}
		known = append(known, own...)
	}
	for _, label := range grouped {
		require.Contains(t, known, label, "%s: no metric in the expression has this label", where)
	}
}
