package decodedsize

import (
	"bytes"
	"fmt"
	"reflect"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeTag is an unknown tag whose position shows where the tagged fields of a structure start.
const probeTag = 0x0ABCDEF1

// derive returns the layout of a message's type and version.
//
// The Go type gives the order and the types of the fields. It does not say which fields a version has, or which fields
// are tagged. So derive changes one field at a time, and compares the encodings. If nothing changes, the version lacks
// the field. If the first change is the number of tags, the field is tagged, and its tag follows.
func derive(like Message) (*layout, error) {
	message, value := newMessage(like)
	root := prober{message: message}.layoutOf(value)

	for elements := range 3 {
		s := scanner{Src: Example(like, elements).AppendTo(nil), flexible: like.IsFlexible()}
		s.scan(root)
		if !s.Ok() || len(s.Src) > 0 {
			return nil, fmt.Errorf("cannot derive the layout of %T version %d", like, like.GetVersion())
		}
	}
	return root, nil
}

// Example returns a message of the same type and version as like. No field has its default value, and each array has
// the given number of elements.
func Example(like Message, elements int) Message {
	message, value := newMessage(like)
	change(value, elements)
	message.SetVersion(like.GetVersion())
	return message
}

func newMessage(like Message) (Message, reflect.Value) {
	pointer := reflect.New(reflect.TypeOf(like).Elem())
	message, _ := reflect.TypeAssert[Message](pointer)
	message.SetVersion(like.GetVersion())
	return message, pointer.Elem()
}

type prober struct {
	message Message
	inTag   bool // Kafka defines no tagged field within a tagged field
}

// layoutOf returns the layout of a part of the message. It changes that part.
func (p prober) layoutOf(value reflect.Value) *layout {
	switch value.Kind() {
	case reflect.String:
		return &layout{kind: kindString}
	case reflect.Struct:
		return p.layoutOfStruct(value)
	case reflect.Pointer:
		target := value.Type().Elem()
		if target.Kind() == reflect.String {
			return &layout{kind: kindString, size: int(target.Size())}
		}
		value.Set(reflect.New(target))
		return &layout{kind: kindNullableStruct, size: int(target.Size()), element: p.layoutOf(value.Elem())}
	case reflect.Slice:
		element := value.Type().Elem()
		if element.Kind() == reflect.Uint8 {
			return &layout{kind: kindBytes}
		}
		value.Set(reflect.MakeSlice(value.Type(), 1, 1))
		return &layout{kind: kindArray, size: int(element.Size()), element: p.layoutOf(value.Index(0))}
	default:
		return &layout{kind: kindFixed, size: int(value.Type().Size())}
	}
}

func (p prober) layoutOfStruct(value reflect.Value) *layout {
	if defaults, ok := reflect.TypeAssert[interface{ Default() }](value.Addr()); ok {
		defaults.Default() // a tagged field with its default value is not encoded
	}
	unchanged := p.message.AppendTo(nil)
	tagCount := p.findTagCount(value, unchanged)
	isMessage := value.Addr().Type() == reflect.TypeOf(p.message)

	result := &layout{kind: kindStruct, tagged: map[uint32]*layout{}}
	for declared, field := range value.Fields() {
		if isMessage && declared.Name == "Version" {
			continue
		}
		original := reflect.ValueOf(field.Interface())
		change(field, 1)
		changed := p.message.AppendTo(nil)
		field.Set(original)

		switch {
		case bytes.Equal(changed, unchanged):
		case firstDifference(changed, unchanged) == tagCount:
			tag, _ := kbin.Uvarint(changed[tagCount+1:])
			result.tagged[tag] = prober{message: p.message, inTag: true}.layoutOf(field)
		default:
			result.fields = append(result.fields, p.layoutOf(field))
		}
		field.Set(original)
	}
	return result
}

// findTagCount returns the position of a structure's number of tags in the encoded message, or -1.
func (p prober) findTagCount(structure reflect.Value, encoded []byte) int {
	field := structure.FieldByName("UnknownTags")
	if p.inTag || !p.message.IsFlexible() || !field.IsValid() {
		return -1
	}
	var tags kmsg.Tags
	tags.Set(probeTag, nil)
	field.Set(reflect.ValueOf(tags))
	defer field.SetZero()
	return firstDifference(p.message.AppendTo(nil), encoded)
}

func firstDifference(a, b []byte) (position int) {
	for position < min(len(a), len(b)) && a[position] == b[position] {
		position++
	}
	return position
}

// change gives all exported parts of a value another value.
func change(value reflect.Value, elements int) {
	const step = 77 // as a length, it exceeds most examples, so a wrong layout does not match by chance
	switch kind := value.Kind(); {
	case !value.CanSet():
	case value.CanInt():
		value.SetInt(value.Int() + step)
	case value.CanUint():
		value.SetUint(value.Uint() + step)
	case value.CanFloat():
		value.SetFloat(value.Float() + step)
	case kind == reflect.Bool:
		value.SetBool(!value.Bool())
	case kind == reflect.String:
		value.SetString(value.String() + "abc")
	case kind == reflect.Pointer:
		value.Set(reflect.New(value.Type().Elem()))
		change(value.Elem(), elements)
	case kind == reflect.Struct:
		for _, field := range value.Fields() {
			change(field, elements)
		}
	case kind == reflect.Array:
		change(value.Index(0), elements)
	case kind == reflect.Slice:
		value.Set(reflect.MakeSlice(value.Type(), elements, elements))
		for i := range elements {
			change(value.Index(i), elements)
		}
	}
}
