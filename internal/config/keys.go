package config

import (
	"encoding"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"
)

// Key is one key of a configuration. The package comment describes the struct tags that declare it.
type Key struct {
	Name  string // the full name, such as worker.spill.max_bytes
	tag   reflect.StructTag
	value reflect.Value
}

// declaredKeys returns all keys, for callers that read only their names and tags.
var declaredKeys = sync.OnceValue(new(File).Keys) //nolint:gochecknoglobals // a cache of the struct tags, which never change

// keysOf returns the keys of the struct that section points to. prefix is empty or ends with a dot.
func keysOf(prefix string, section any) []Key {
	var keys []Key
	v := reflect.ValueOf(section).Elem()
	for i := range v.NumField() {
		field := v.Type().Field(i)
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		switch {
		case !field.IsExported() || name == "-":
		case field.Type.Kind() != reflect.Struct:
			keys = append(keys, Key{prefix + name, field.Tag, v.Field(i)})
		case name == "": // an inlined struct
			keys = append(keys, keysOf(prefix, v.Field(i).Addr().Interface())...)
		default:
			keys = append(keys, keysOf(prefix+name+".", v.Field(i).Addr().Interface())...)
		}
	}
	return keys
}

// Field returns a pointer to the field that holds the key's value.
func (k Key) Field() any { return k.value.Addr().Interface() }

// ReloadedBy returns the components that apply a new value of the key. If there are none, a change needs a restart.
func (k Key) ReloadedBy() []Component {
	var all []Component
	for name := range strings.FieldsSeq(k.tag.Get("reload")) {
		all = append(all, Component(name))
	}
	return all
}

// Value returns the key's value.
func (k Key) Value() any { return k.value.Interface() }

// DecidesRecords reports whether the key decides, for all topics of a route, which records are copied or how.
func (k Key) DecidesRecords() bool { return k.tag.Get("fingerprint") != "" }

// Flag returns the name of the flag that sets the key, or "" if there is none. placeholder is the word that stands for
// the flag's value in its help text, or "".
func (k Key) Flag() (name, placeholder, help string) {
	name, placeholder, _ = strings.Cut(k.tag.Get("flag"), " ")
	return name, placeholder, k.tag.Get("help")
}

// Choices returns the values that shell completion offers.
func (k Key) Choices() []string {
	return strings.Fields(k.tag.Get("oneof") + " " + k.tag.Get("suggest"))
}

// parse converts the text of a struct tag to a value of the key's type.
func (k Key) parse(text string) reflect.Value {
	v := reflect.New(k.value.Type())
	var err error
	switch field := v.Interface().(type) {
	case *string:
		*field = text
	case encoding.TextUnmarshaler:
		err = field.UnmarshalText([]byte(text))
	default:
		err = yaml.Unmarshal([]byte(text), field)
	}
	if err != nil {
		panic("BUG: invalid struct tag of " + k.Name + ": " + err.Error())
	}
	return v.Elem()
}

// setDefaults applies the default tags of the struct that section points to.
func setDefaults(section any) {
	for _, k := range keysOf("", section) {
		if text, ok := k.tag.Lookup("default"); ok {
			k.value.Set(k.parse(text))
		}
	}
}

// validateKeys checks the keys of the struct that section points to against their tags.
func validateKeys(name string, section any) error {
	var errs []error
	for _, key := range keysOf(name+".", section) {
		errs = append(errs, key.validate(key.Name))
	}
	return errors.Join(errs...)
}

// validate checks the value against the tags. The error calls the key by the given name.
func (k Key) validate(name string) error {
	if k.valid() {
		return nil
	}
	return InvalidValue(name, fmt.Sprint(k.value), "must be "+k.rule())
}

// valid reports whether the value is one that rule describes.
func (k Key) valid() bool {
	if words, ok := k.tag.Lookup("oneof"); ok {
		return slices.Contains(strings.Fields(words), k.value.String())
	}
	if k.rule() == "" || k.zeroIsOff() && k.value.IsZero() {
		return true
	}
	limit := func(tag string, missing float64) float64 {
		if text, ok := k.tag.Lookup(tag); ok {
			return number(k.parse(text))
		}
		return missing
	}
	n := number(k.value) // NaN fails every comparison
	return n > limit("above", math.Inf(-1)) && n >= limit("min", math.Inf(-1)) && n <= limit("max", math.MaxFloat64)
}

// zeroIsOff reports whether the key has a positive minimum and no default. Its initial value 0 then turns a feature off.
func (k Key) zeroIsOff() bool {
	low := k.tag.Get("min")
	return low != "" && k.tag.Get("default") == "" && number(k.parse(low)) > 0
}

// rule describes the valid values, such as "at least 1". It returns "" if the tags do not restrict them.
func (k Key) rule() string {
	low := k.tag.Get("min")
	high := k.tag.Get("max")
	zero := ""
	if k.zeroIsOff() {
		zero = "0 or "
	}
	switch {
	case k.tag.Get("oneof") != "":
		return alternatives(k.Choices())
	case k.tag.Get("above") != "":
		return "more than " + k.tag.Get("above")
	case high != "":
		return zero + "between " + low + " and " + high
	case low == "":
		return ""
	case k.parse(low).IsZero():
		return low + " or more"
	default:
		return zero + "at least " + low
	}
}

func number(v reflect.Value) float64 {
	if v.CanFloat() {
		return v.Float()
	}
	return float64(v.Int())
}

// changedKeys compares the keys of two values of one type, and returns those that differ.
func changedKeys(before, after []Key) []Key {
	var changed []Key
	for i, k := range after {
		a := before[i].value
		b := k.value
		bothEmpty := (a.Kind() == reflect.Slice || a.Kind() == reflect.Map) && a.Len()+b.Len() == 0
		if !bothEmpty && !reflect.DeepEqual(a.Interface(), b.Interface()) {
			changed = append(changed, k)
		}
	}
	return changed
}
