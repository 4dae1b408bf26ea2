package main

import (
	"bytes"
	"cmp"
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
	"strconv"
	"strings"
)

const module = "github.com/causeway-mirror/causeway/"

// integrationPackages lists the packages whose tests are all integration tests. In other packages, an integration test
// calls testkit.Integration.
func integrationPackages() []string {
	return []string{
		"test/apifuzz", "test/applications", "test/gateway", "test/helix", "test/transcript", "test/ui", "test/versions",
		"test/walkthrough",
	}
}

// slowPackages start first, in this order, so that no slow package is still running after all others have finished.
func slowPackages() []string {
	return []string{"test/faults", "test/cluster", "connector", "test/cutover", "test/walkthrough"}
}

// marks records whether a test is an integration test and whether it must run alone.
type marks struct{ integration, alone bool }

// String formats the marks as the value of the environment variable testkit.MarksVariable.
func (m marks) String() string {
	var names []string
	if m.integration {
		names = append(names, "Integration")
	}
	if m.alone {
		names = append(names, "Alone")
	}
	return strings.Join(names, ",")
}

// testPackage is a package with tests.
type testPackage struct {
	path   string             // relative to the module
	base   marks              // applies to every test that the marked field does not list
	marked map[marks][]string // names of the tests with non-default marks (integration, run alone), grouped by marks
}

// job is one `go test` command.
type job struct {
	packages  []string
	marks     marks
	run, skip []string // names of top-level tests; empty means no restriction
}

func (j job) args() []string {
	// The linter runs vet.
	args := []string{"test", "-count=1", "-vet=off", "-shuffle=on", "-timeout=20m", "-parallel=" + strconv.Itoa(parallelTests)}
	if len(j.run) > 0 {
		args = append(args, "-run=^("+strings.Join(j.run, "|")+")$")
	}
	if len(j.skip) > 0 {
		args = append(args, "-skip=^("+strings.Join(j.skip, "|")+")$")
	}
	for _, path := range j.packages {
		args = append(args, module+path)
	}
	return args
}

// plan returns the `go test` commands for one tier (default or integration). Tests that call testkit.Integration or
// testkit.Alone are selected by name. The command for the remaining tests skips those names. Every test, example and
// fuzz seed therefore runs in exactly one command of exactly one tier.
func plan(packages []testPackage, integration bool) (together, alone []job) {
	// A package that is not listed has index -1, which sorts last as a uint.
	rank := func(p testPackage) uint { return uint(slices.Index(slowPackages(), p.path)) }
	slices.SortStableFunc(packages, func(a, b testPackage) int { return cmp.Compare(rank(a), rank(b)) })
	tier, tierAlone := marks{integration: integration}, marks{integration: integration, alone: true}
	unmarked := job{marks: tier} // one command for most packages, because each command takes time to start
	for _, p := range packages {
		j := job{packages: []string{p.path}, marks: tier}
		for _, names := range p.marked {
			j.skip = append(j.skip, names...)
		}
		switch {
		case p.base != tier && len(p.marked[tier]) > 0:
			j.run, j.skip = p.marked[tier], nil
			together = append(together, j)
		case p.base != tier:
		case len(j.skip) > 0 || integration || slices.Contains(slowPackages(), p.path):
			together = append(together, j)
		default:
			unmarked.packages = append(unmarked.packages, p.path)
		}
		if names := p.marked[tierAlone]; len(names) > 0 {
			alone = append(alone, job{packages: j.packages, marks: tierAlone, run: names})
		}
	}
	if len(unmarked.packages) > 0 {
		together = slices.Insert(together, min(len(together), len(slowPackages())), unmarked)
	}
	return together, alone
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
		p := testPackage{path: strings.TrimPrefix(listed.ImportPath, module), marked: map[marks][]string{}}
		p.base.integration = slices.Contains(integrationPackages(), p.path)
		for _, name := range files {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(listed.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, fmt.Errorf("find marked tests: %w", err)
			}
			p.addMarks(file)
		}
		if len(files) > 0 {
			packages = append(packages, p)
		}
	}
	return packages, nil
}

// addMarks records the tests of a file that call testkit.Integration or testkit.Alone directly in their body.
func (p *testPackage) addMarks(file *ast.File) {
	for _, decl := range file.Decls {
		fn, ok := decl.(*ast.FuncDecl)
		if !ok || fn.Recv != nil || !strings.HasPrefix(fn.Name.Name, "Test") {
			continue
		}
		m := p.base
		for _, stmt := range fn.Body.List {
			if expr, ok := stmt.(*ast.ExprStmt); ok {
				call := types.ExprString(expr.X)
				m.integration = m.integration || strings.HasPrefix(call, "testkit.Integration(")
				m.alone = m.alone || strings.HasPrefix(call, "testkit.Alone(")
			}
		}
		if m != p.base {
			p.marked[m] = append(p.marked[m], fn.Name.Name)
		}
	}
}
