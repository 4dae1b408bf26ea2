package app

import (
	"maps"
	"slices"

	"github.com/causeway-mirror/causeway/internal/coordination"
)

// Routes is the access to the routes of a process that other packages get. It has no state of its own, and implements
// api.Routes and controlplane.Routes. A route comes from the configuration file, or from a catalog in the backend.
// docs/adr/029-many-routes.md gives the reasons for the design.
//
// A change travels in one direction:
//
//	routeEditor -> catalog -> catalogReader -> supervisor -> directory
type Routes struct {
	*directory
	*catalogReader
	*routeEditor
}

func newRoutes(p *Process, byLocation map[string]coordination.Catalog) (*Routes, *supervisor) {
	var catalogs []*catalog
	for _, location := range slices.Sorted(maps.Keys(byLocation)) {
		catalogs = append(catalogs, newCatalog(location, byLocation[location]))
	}

	listed := &directory{processID: p.program.ID, routesOfOthers: p.backend.RoutesOfOthers}
	runner := newSupervisor(p, catalogs, listed)
	reader := &catalogReader{catalogs: catalogs, supervisor: runner}
	editor := &routeEditor{process: p, catalogs: catalogs, reader: reader, supervisor: runner, directory: listed}
	return &Routes{directory: listed, catalogReader: reader, routeEditor: editor}, runner
}
