package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const module = "github.com/causeway-mirror/causeway/"

// kind decides in which tier the tests of a package run, unless a test has a mark.
type kind int

const (
	unitPackage      kind = iota // the short tests in the default tier, and the others in the integration tier
	corePackage                  // the default tier
	integrationSuite             // the integration tier
	nightlySuite                 // only the long tier, whatever the marks
)

// corePackages have the core guarantees, the journeys, the lifecycle test and the checks of generated files. They start in
// this order, so that no slow package is still running after all others have finished.
func corePackages() []string {
	return []string{
		"test/sim/journeys", "test/real/faults", "test/sim/lifecycle", "test/real/upgrade", "connector", "test/real/cluster",
		"test/real/deploy",
	}
}

func kindOf(path string) kind {
	switch {
	case slices.Contains(corePackages(), path):
		return corePackage
	case strings.HasPrefix(path, "test/nightly/"):
		return nightlySuite
	case strings.HasPrefix(path, "test/sim/"), strings.HasPrefix(path, "test/real/"):
		return integrationSuite
	default:
		return unitPackage
	}
}

// marks records which of testkit.Integration, testkit.Alone and testkit.Race apply to a test.
type marks struct{ integration, alone, race bool }

// String formats the marks as the value of the environment variable testkit.MarksVariable.
func (m marks) String() string {
	var names []string
	if m.integration {
		names = append(names, "Integration")
	}
	if m.alone {
		names = append(names, "Alone")
	}
	if m.race {
		names = append(names, "Race")
	}
	return strings.Join(names, ",")
}

// testPackage is a package with tests.
type testPackage struct {
	path       string // relative to the module
	kind       kind
	base       marks              // applies to every test that the field marked does not list
	marked     map[marks][]string // the names of the tests with other marks
	benchmarks bool               // the package has a benchmark
}

func newTestPackage(path string) testPackage {
	p := testPackage{path: path, kind: kindOf(path), marked: map[marks][]string{}}
	p.base.integration = p.kind != corePackage
	return p
}

// listPackages returns the packages with tests that match the patterns, or all of the module.
func listPackages(ctx context.Context, patterns []string) ([]testPackage, error) {
	if len(patterns) == 0 {
		patterns = []string{module + "..."}
	}
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles"}, patterns...)...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list packages: %w", err)
	}
	var packages []testPackage
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var listed struct {
			ImportPath, Dir           string
			TestGoFiles, XTestGoFiles []string
		}
		if err := decoder.Decode(&listed); err != nil {
			return nil, fmt.Errorf("list packages: %w", err)
		}
		files := slices.Concat(listed.TestGoFiles, listed.XTestGoFiles)
		p := newTestPackage(strings.TrimPrefix(listed.ImportPath, module))
		for _, name := range files {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(listed.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, fmt.Errorf("find marked tests: %w", err)
			}
			p.addFile(file)
		}
		if len(files) > 0 {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

// addFile records the benchmarks and the marked tests of a file.
func (p *testPackage) addFile(file *ast.File) {
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Recv != nil {
			continue
		}
		name := fn.Name.Name
		p.benchmarks = p.benchmarks || strings.HasPrefix(name, "Benchmark")
		if !strings.HasPrefix(name, "Test") {
			continue
		}
		m := p.marksOf(fn)
		if m != p.base {
			p.marked[m] = append(p.marked[m], name)
		}
	}
}

// marksOf finds only the marks that a test calls directly in its body.
func (p *testPackage) marksOf(test *ast.FuncDecl) marks {
	m := p.base
	for _, stmt := range test.Body.List {
		expr, ok := stmt.(*ast.ExprStmt)
		if !ok {
			continue
		}
		function, _, _ := strings.Cut(types.ExprString(expr.X), "(")
		switch function {
		case "testkit.Integration":
			m.integration = true
		case "testkit.Alone":
			m.alone = true
		case "testkit.Race":
			return marks{integration: true, race: true}
		}
	}
	return m
}
