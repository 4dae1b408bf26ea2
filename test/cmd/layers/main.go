// Command layers checks the imports of the product's packages against the table of layers in the documentation. A
// package may import the packages of its own row and of rows with a lower layer number. Run it from the
// repository root.
package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const module = "github.com/causeway-mirror/causeway/"

// tablePath is the document that has the table of layers.
const tablePath = "docs/development/packages.md"

// row is one row of the table of layers.
type row struct {
	layer int
	name  string
}

func main() {
	document, err := os.ReadFile(tablePath)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	list := exec.Command("go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, "./...")
	list.Stderr = os.Stderr
	imports, err := list.Output()
	if err != nil {
		os.Exit(1)
	}
	if problems := check(parse(string(document)), string(imports)); len(problems) > 0 {
		fmt.Fprintln(os.Stderr, strings.Join(problems, "\n"))
		os.Exit(1)
	}
}

// parse reads the table of layers and maps each directory to its table row.
func parse(document string) map[string]row {
	table := map[string]row{}
	directory := regexp.MustCompile("`([^`]+)`")
	for _, cells := range regexp.MustCompile(`(?m)^\| (\d+) \| ([^|]+) \| ([^|]+) \|$`).FindAllStringSubmatch(document, -1) {
		layer, _ := strconv.Atoi(cells[1])
		for _, name := range directory.FindAllStringSubmatch(cells[3], -1) {
			table[name[1]] = row{layer, cells[2]}
		}
	}
	return table
}

// check returns one line for each import that violates the layering. Each line of the imports argument is a package
// followed by the packages that it imports.
func check(table map[string]row, imports string) (problems []string) {
	unused := maps.Clone(table)
	rowOf := func(pkg string) (row, bool) {
		for ; pkg != "."; pkg = path.Dir(pkg) {
			if r, ok := table[pkg]; ok {
				delete(unused, pkg)
				return r, true
			}
		}
		return row{}, false
	}
	for line := range strings.Lines(imports) {
		fields := strings.Fields(line)
		pkg := strings.TrimPrefix(fields[0], module)
		from, ok := rowOf(pkg)
		if !ok {
			problems = append(problems, pkg+" is missing from the table of layers in "+tablePath)
			continue
		}
		for _, imported := range fields[1:] {
			name, ours := strings.CutPrefix(imported, module)
			if !ours {
				continue
			}
			if to, ok := rowOf(name); ok && to != from && to.layer >= from.layer {
				problems = append(problems, fmt.Sprintf("%s (layer %d, %s) must not import %s (layer %d, %s)",
					pkg, from.layer, from.name, name, to.layer, to.name))
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(unused)) {
		problems = append(problems, name+" is in the table of layers in "+tablePath+", but has no package")
	}
	return problems
}
