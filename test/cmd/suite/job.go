package main

import "strings"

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

// forPackages returns the job for the selected packages, or no job if none is selected.
func (j job) forPackages(packages []testPackage, selected func(testPackage) bool) []job {
	for _, p := range packages {
		if selected(p) {
			j.packages = append(j.packages, p.path)
		}
	}
	if len(j.packages) == 0 {
		return nil
	}
	return []job{j}
}
