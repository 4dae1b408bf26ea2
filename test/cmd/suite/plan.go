package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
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

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

const module = "github.com/causeway-mirror/causeway/"

// corePackages have the lifecycle test, the journeys and the core guarantees on real brokers. The default tier runs all
// their tests except those that call testkit.Integration. Of the other packages, it runs only the unit tests.
func corePackages() []string {
	return []string{"test/real/faults", "connector", "test/real/cluster", "test/sim/lifecycle", "test/sim/journeys"}
}

// slowPackages start first, in this order, so that no slow package is still running after all others have finished.
func slowPackages() []string {
	return append(corePackages(), "test/sim/cutover", "test/real/walkthrough")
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

// tier is the plan for one tier of the tests.
type tier struct {
	together []job // run at the same time
	alone    []job // run afterwards, one by one
	shared   bool  // the tests share the programs and the brokers
}

// job is one `go test` command.
type job struct {
	dir       string   // the directory of the module; empty for the main module
	packages  []string // relative to that directory
	flags     []string
	env       []string
	run, skip []string // names of top-level tests; empty means no restriction
	cacheable bool     // Go's test cache may supply the results
}

func (j job) args() []string {
	// The linter runs vet. The tag and the linker flag are for test/kit/simulation, and change nothing in other packages.
	args := []string{"test", "-json", "-vet=off", "-tags=simulatedclock", "-ldflags=-checklinkname=0"}
	if !j.cacheable {
		args = append(args, "-count=1", "-shuffle=on")
	}
	// A selection in GOFLAGS would remove tests from the tier without a message. The job's own flags override these.
	args = append(args, "-short=false", "-run=", "-skip=")
	args = append(args, j.flags...)
	if len(j.run) > 0 {
		args = append(args, "-run=^("+strings.Join(j.run, "|")+")$")
	}
	if len(j.skip) > 0 {
		args = append(args, "-skip=^("+strings.Join(j.skip, "|")+")$")
	}
	for _, path := range j.packages {
		args = append(args, "./"+path)
	}
	return args
}

// planTier returns the jobs of the named tier for the packages that match the patterns.
func planTier(ctx context.Context, name string, patterns []string) (tier, error) {
	packages, err := listPackages(ctx, patterns)
	if err != nil {
		return tier{}, err
	}
	// A package that is not listed has index -1, which sorts last as a uint.
	rank := func(p testPackage) uint { return uint(slices.Index(slowPackages(), p.path)) }
	slices.SortStableFunc(packages, func(a, b testPackage) int { return cmp.Compare(rank(a), rank(b)) })

	var single job
	switch name {
	case "default", "integration":
		return planShared(packages, name == "integration"), nil
	case "race":
		single.packages = pathsOf(packages, needsRaceDetector)
		single.flags = []string{"-race", "-short", "-timeout=30m"}
		single.env = []string{"CGO_ENABLED=1", "GORACE=atexit_sleep_ms=50"}
	case "long":
		single.packages = pathsOf(packages, func(testPackage) bool { return true })
		single.flags = []string{"-timeout=3h", "-p=1"}
		single.env = []string{"CAUSEWAY_LONG=1"}
	case "bench":
		single.packages = pathsOf(packages, func(testPackage) bool { return true })
		single.flags = []string{"-run=^$", "-bench=.", "-benchtime=1x", "-timeout=20m"}
	case "chart":
		single.dir = "test/real/chart"
		single.packages = []string{"..."}
	default:
		return tier{}, errors.New(usage)
	}
	if len(single.packages) == 0 {
		return tier{}, fmt.Errorf("no package in %v has tests of the tier %s", patterns, name)
	}
	return tier{together: []job{single}}, nil
}

// needsRaceDetector excludes the system tests. Their concurrent code runs in other processes, and linking takes time.
func needsRaceDetector(p testPackage) bool {
	// The simulations run whole deployments, with gateways and client switches, in the test's process.
	inProcess := []string{
		"test/bench", "test/kit/brokers", "test/sim/cutover", "test/kit/kafkatest", "test/sim/lifecycle", "test/sim/operations", "test/kit/simulation",
		"test/kit/testkit",
	}
	return !strings.HasPrefix(p.path, "test/") || slices.Contains(inProcess, p.path)
}

func pathsOf(packages []testPackage, selected func(testPackage) bool) (paths []string) {
	for _, p := range packages {
		if selected(p) {
			paths = append(paths, p.path)
		}
	}
	return paths
}

// planShared returns the jobs of the tier default or integration. Tests that call testkit.Integration or testkit.Alone
// are selected by name. The job for the remaining tests of their package skips those names. Every test, example and fuzz
// seed therefore runs at its full size in exactly one job of exactly one of the two tiers.
func planShared(packages []testPackage, integration bool) tier {
	t := tier{shared: true}
	others := pathsOf(packages, func(p testPackage) bool { return p.base.integration })
	if !integration && len(others) > 0 {
		t.together = append(t.together, job{packages: others, flags: []string{"-short", "-timeout=20m"}, cacheable: true})
	}

	together := marks{integration: integration}
	alone := marks{integration: integration, alone: true}
	for _, p := range packages {
		j := sharedJob(together, p.path)
		switch {
		case p.base == together:
			for _, names := range p.marked {
				j.skip = append(j.skip, names...)
			}
			t.together = append(t.together, j)
		case len(p.marked[together]) > 0:
			j.run = p.marked[together]
			t.together = append(t.together, j)
		}

		if names := p.marked[alone]; len(names) > 0 {
			j := sharedJob(alone, p.path)
			j.run = names
			t.alone = append(t.alone, j)
		}
	}
	return t
}

func sharedJob(m marks, path string) job {
	// Most tests that use brokers wait rather than compute, so each job runs three of them at the same time. Many more
	// would saturate the shared brokers.
	return job{
		packages: []string{path},
		flags:    []string{"-timeout=30m", "-parallel=3"},
		env:      []string{testkit.MarksVariable + "=" + m.String()},
	}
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
		p.base.integration = !slices.Contains(corePackages(), p.path)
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
