package config

import (
	"reflect"
	"strings"
)

// RestartKeys returns the changed configuration keys that need a restart to take effect. It does not return the values,
// because some are secrets. It ignores the list routes; call it for each named route too (see ForRoute).
func (f *File) RestartKeys(next *File) []string {
	return changedKeys("", reflect.ValueOf(f.withoutReloadable()), reflect.ValueOf(next.withoutReloadable()))
}

// withoutReloadable returns a copy of the configuration without the keys that SIGHUP can reload. Changing any other key
// requires a restart. When you add a reloadable key, clear it in this function too.
func (f *File) withoutReloadable() File {
	rest := *f
	rest.Log.Level, rest.Route.Limits, rest.Routes = "", Limits{}, nil
	t := &rest.Route.Topics
	t.Include, t.Exclude, t.Mapping, t.MappingFile, t.Overrides = nil, nil, nil, "", nil
	return rest
}

// changedKeys compares two values of one type and returns the YAML keys of the fields that differ.
func changedKeys(key string, a, b reflect.Value) []string {
	if a.Kind() != reflect.Struct {
		bothEmpty := (a.Kind() == reflect.Slice || a.Kind() == reflect.Map) && a.Len()+b.Len() == 0
		if bothEmpty || reflect.DeepEqual(a.Interface(), b.Interface()) {
			return nil
		}
		return []string{key}
	}
	var keys []string
	for i := range a.NumField() {
		field := a.Type().Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",") // empty for an inlined struct
		if field.IsExported() && name != "-" {
			keys = append(keys, changedKeys(strings.Trim(key+"."+name, "."), a.Field(i), b.Field(i))...)
		}
	}
	return keys
}
