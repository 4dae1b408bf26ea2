package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

// AddRoute adds a run-time route to c. The error wraps route.ErrInvalid if the route is invalid with this file, or if
// it conflicts with another route.
func (f *File) AddRoute(c *coordination.StoredRoutes, spec route.Spec) error {
	if i := slices.IndexFunc(c.Routes, named(spec.Like)); i >= 0 { // only a route of the file has further settings
		like := &c.Routes[i]
		spec.Like = like.Like
		spec.SyncACLs = spec.SyncACLs || like.SyncACLs
		if len(spec.Groups) == 0 {
			spec.Groups = like.Groups
		}
	}
	err := f.CheckOverlap(&spec, append(f.RouteSpecs(), c.Routes...))
	if i := slices.IndexFunc(c.Removed, named(spec.Name)); i >= 0 && (c.Removed[i].Source != spec.Source || c.Removed[i].Target != spec.Target) {
		err = InvalidValue("name", spec.Name, fmt.Sprintf("holds the checkpoints of a route from %s to %s; choose another name",
			c.Removed[i].Source, c.Removed[i].Target))
	}
	if err != nil {
		return fmt.Errorf("%w: %s", route.ErrInvalid, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	c.Routes, c.Removed = append(c.Routes, spec), slices.DeleteFunc(c.Removed, named(spec.Name))
	return nil
}

// RemoveRoute removes a run-time route from c, and returns it.
func (f *File) RemoveRoute(c *coordination.StoredRoutes, name string) (route.Spec, error) {
	i := slices.IndexFunc(c.Routes, named(name))
	switch {
	case f.HasRoute(name):
		return route.Spec{}, fmt.Errorf("%w: route %s is defined by the configuration file or the flags; change it there, or pause it",
			route.ErrUnsupported, name)
	case i < 0:
		return route.Spec{}, &route.NotFoundError{What: "route", Name: name}
	}
	spec := c.Routes[i]
	c.Routes = slices.Delete(c.Routes, i, i+1)
	c.Removed = append(c.Removed, route.Spec{
		Name:         name,
		Source:       spec.Source,
		Target:       spec.Target,
		Rename:       spec.Rename,
		Like:         spec.Like,
		OffsetsGroup: spec.OffsetsGroup,
	})
	return spec, nil
}

func named(name string) func(route.Spec) bool {
	return func(s route.Spec) bool { return s.Name == name }
}
