package convert

import (
	"context"
	"encoding/json"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Routes returns the document of a catalog in the current format. It leaves an invalid document to its reader.
//
// Format 1 says in two fields which directions are listed and which run. The leader derives that from the topics in both
// formats, so the conversion only has to be right until the first term.
func Routes(text []byte) []byte {
	var catalog object
	if json.Unmarshal(text, &catalog) != nil {
		return text
	}
	uses := map[string]route.Use{}
	for name, retirement := range field[map[string]object](catalog, "retired") {
		if field[bool](retirement, "whole") {
			uses[route.ID{Name: name, Direction: route.Reverse}.StorageKey()] = route.Stopped
		}
	}
	changed := catalog.remove("retired")

	for _, list := range []string{"routes", "removed"} {
		specs := field[[]object](catalog, list)
		for _, spec := range specs {
			if list == "routes" && field[string](spec, "share") == "all" {
				uses[field[string](spec, "name")] = route.Unlisted
			}
			changed = spec.remove("share") || changed
		}
		if len(specs) > 0 {
			catalog.set(list, specs)
		}
	}

	if !changed {
		return text
	}
	if len(uses) > 0 && catalog["uses"] == nil {
		catalog.set("uses", uses)
	}
	return encode(catalog)
}

// Catalog returns a catalog whose reads have the current format, even before Place.Open. A process must read the catalog
// to find the routes that open the state.
func Catalog(stored coordination.Catalog) coordination.Catalog { return convertedCatalog{stored} }

type convertedCatalog struct{ coordination.Catalog }

// Read implements coordination.Catalog.
func (c convertedCatalog) Read(ctx context.Context) ([]byte, error) {
	text, err := c.Catalog.Read(ctx)
	return Routes(text), err
}
