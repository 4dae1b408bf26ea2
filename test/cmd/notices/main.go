// Command notices prints the licences and NOTICE files of all third-party code in the Causeway programs. Archives and
// images include the output, as the Apache License 2.0 (section 4) and the BSD and MIT licences require. Run it in the
// root of the repository.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if err := run(context.Background(), os.Stdout, "."); err != nil {
		fmt.Fprintln(os.Stderr, "notices:", err)
		os.Exit(1)
	}
}

// goPackage has the fields of `go list -json` that locate a package's licence.
type goPackage struct {
	Dir    string
	Root   string
	Goroot bool
	Module *struct {
		Path, Version, Dir string
		Main               bool
	}
}

// component is a module, the Go standard library or the libraries of the web UI.
type component struct {
	root  string
	files map[string]bool // the paths of its legal files
}

var legalFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)([.-](txt|md|mit|apache|bsd))?$`)

func run(ctx context.Context, out io.Writer, repository string) error {
	web := filepath.Join(repository, "internal", "api", "web")
	components := map[string]component{"Libraries of the web UI": {root: web, files: map[string]bool{filepath.Join(web, "licenses.txt"): true}}}
	for _, system := range []string{"linux", "darwin"} {
		packages, err := dependencies(ctx, repository, system)
		if err != nil {
			return err
		}
		for _, p := range packages {
			if err := addFiles(components, p); err != nil {
				return err
			}
		}
	}
	text := bytes.NewBufferString("The Causeway programs contain the following third-party software. The source code of each Go module\n" +
		"is available with `go mod download MODULE@VERSION`.\n")
	for _, name := range slices.Sorted(maps.Keys(components)) {
		c := components[name]
		if len(c.files) == 0 {
			return fmt.Errorf("%s has no licence file in %s", name, c.root)
		}
		for _, path := range slices.Sorted(maps.Keys(c.files)) {
			content, err := os.ReadFile(path)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			fmt.Fprintf(text, "\n===== %s: %s =====\n\n%s\n", name, strings.TrimPrefix(path, c.root+string(filepath.Separator)), bytes.TrimSpace(content))
		}
	}
	_, err := text.WriteTo(out)
	return err
}

// dependencies lists the packages that are linked into the programs for an operating system.
func dependencies(ctx context.Context, repository, system string) ([]goPackage, error) {
	list := exec.CommandContext(ctx, "go", "list", "-deps", "-buildvcs=false", "-json=Dir,Root,Goroot,Module", "./cmd/...")
	list.Dir = repository
	list.Stderr = os.Stderr
	list.Env = append(os.Environ(), "GOOS="+system, "CGO_ENABLED=0")
	text, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list for %s: %w", system, err)
	}
	var packages []goPackage
	for decoder := json.NewDecoder(bytes.NewReader(text)); ; {
		var p goPackage
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			return packages, nil
		} else if err != nil {
			return nil, fmt.Errorf("decode the output of go list: %w", err)
		}
		packages = append(packages, p)
	}
}

// addFiles adds the legal files in the directory of a package and in its parents, up to the root of its module. Code
// that a module has copied from another project has its own licence in a subdirectory.
func addFiles(components map[string]component, p goPackage) error {
	var name, root string
	switch {
	case p.Goroot:
		name, root = "Go standard library", p.Root
	case p.Module == nil || p.Module.Main:
		return nil
	default:
		name, root = p.Module.Path+"@"+p.Module.Version, p.Module.Dir
	}
	if _, known := components[name]; !known {
		components[name] = component{root: root, files: map[string]bool{}}
	}
	for dir := p.Dir; len(dir) >= len(root); dir = filepath.Dir(dir) {
		entries, err := os.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		for _, entry := range entries {
			if !entry.IsDir() && legalFile.MatchString(entry.Name()) {
				components[name].files[filepath.Join(dir, entry.Name())] = true
			}
		}
	}
	return nil
}
