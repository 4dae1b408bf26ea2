package decodedsize

import (
	"errors"
	"math"
	"reflect"
	"sync"

	"github.com/twmb/franz-go/pkg/kbin"
)

// Message is a request or a response of package kmsg.
type Message interface {
	GetVersion() int16
	SetVersion(version int16)
	IsFlexible() bool
	AppendTo(dst []byte) []byte
	ReadFrom(src []byte) error
}

// ErrMalformed means that a body does not match the layout of its API version.
var ErrMalformed = errors.New("a field exceeds the message or has an invalid length")

// unknownTagBytes covers the map that kmsg creates for the first unknown tag of a structure. It also covers the growth of
// the map for each further tag, and the sorting of the tags when the message is encoded again.
const unknownTagBytes = 448

type kind uint8

const (
	kindFixed kind = iota
	kindString
	kindBytes
	kindArray
	kindStruct
	kindNullableStruct
)

// layout describes a value on the wire.
type layout struct {
	kind    kind
	size    int     // in memory: of a fixed value, of one element of an array, or of the target of a pointer
	element *layout // of an array or a nullable structure
	fields  []*layout
	tagged  map[uint32]*layout
}

type layoutKey struct {
	message reflect.Type
	version int16
}

var layouts sync.Map //nolint:gochecknoglobals // a cache of values that depend only on the version of kmsg

// Of returns an upper bound of the bytes that message.ReadFrom(body) allocates. It uses only the type and the version of
// message. The decoded message can also refer to body.
func Of(message Message, body []byte) (int, error) {
	key := layoutKey{reflect.TypeOf(message), message.GetVersion()}
	cached, _ := layouts.Load(key)
	root, found := cached.(*layout)
	if !found {
		var err error
		if root, err = derive(message); err != nil {
			return 0, err
		}
		layouts.Store(key, root)
	}

	s := scanner{Src: body, flexible: message.IsFlexible()}
	s.scan(root)
	if !s.Ok() {
		return 0, ErrMalformed
	}
	return s.total, nil
}

// Allocation returns an upper bound of the memory that the Go runtime uses for an object of n bytes.
func Allocation(n int) int {
	const page = 8 << 10
	if n <= 256 {
		return (n + 15) &^ 15
	}
	return n + min(n/4, page)
}

// scanner reads a body with the same primitives as kmsg, so that both agree on every length.
type scanner struct {
	kbin.Reader

	flexible bool
	total    int
}

func (s *scanner) fail() { s.Span(-1) }

func (s *scanner) scan(value *layout) {
	switch value.kind {
	case kindFixed:
		s.Span(value.size)
	case kindString:
		n := s.length(kindString)
		if n > math.MaxInt16 { // kmsg decodes such a string, but cannot encode it again
			s.fail()
		}
		s.Span(n)
		s.total += value.size + Allocation(n)
	case kindBytes:
		s.Span(s.length(kindBytes))
	case kindArray:
		s.scanArray(value)
	case kindNullableStruct:
		if s.Int8() != -1 {
			s.total += Allocation(value.size)
			s.scan(value.element)
		}
	case kindStruct:
		for _, field := range value.fields {
			s.scan(field)
		}
		if s.flexible {
			s.scanTags(value)
		}
	}
}

// length returns 0 for null.
func (s *scanner) length(of kind) int {
	switch {
	case s.flexible:
		return max(0, int(s.Uvarint())-1)
	case of == kindString:
		return max(0, int(s.Int16()))
	default:
		return max(0, int(s.Int32()))
	}
}

func (s *scanner) scanArray(array *layout) {
	n := s.length(kindArray)
	if n > len(s.Src) {
		s.fail()
	}
	s.total += Allocation(n * array.size)
	for ; n > 0 && s.Ok(); n-- {
		s.scan(array.element)
	}
}

func (s *scanner) scanTags(structure *layout) {
	for n := s.Uvarint(); n > 0 && s.Ok(); n-- {
		field := structure.tagged[s.Uvarint()]
		value := s.Span(int(s.Uvarint()))
		if field == nil {
			s.total += unknownTagBytes
			continue
		}

		rest := s.Reader
		before := s.total
		s.Src = value
		s.scan(field)
		s.total += s.total - before // if a tag is repeated, append can double the capacity of its array
		if s.Ok() {
			s.Reader = rest
		}
	}
}
