package helix

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxRecordBytes is Helix's limit for the data of a znode. It is slightly below ZooKeeper's default request limit
	// of 1 MiB.
	maxRecordBytes = 1000 * 1024
	// maxInflatedBytes limits the decompressed size of a record, because the input is untrusted.
	maxInflatedBytes = 256 << 20
)

// Record is a Helix ZNRecord, the content of a znode. The maps of a record from [NewRecord] or [DecodeRecord] are never
// nil.
type Record struct {
	ID     string
	Simple map[string]string
	List   map[string][]string
	Map    map[string]map[string]string
	// Raw is Helix's rawPayload, or nil. Causeway preserves it but does not interpret it.
	Raw []byte
}

// NewRecord returns an empty record.
func NewRecord(id string) *Record {
	return &Record{ID: id, Simple: map[string]string{}, List: map[string][]string{}, Map: map[string]map[string]string{}}
}

// Clone returns a deep copy.
func (r *Record) Clone() *Record {
	c := &Record{
		ID:     r.ID,
		Simple: maps.Clone(r.Simple),
		List:   maps.Clone(r.List),
		Map:    maps.Clone(r.Map),
		Raw:    slices.Clone(r.Raw),
	}
	for key, list := range c.List {
		c.List[key] = slices.Clone(list)
	}
	for key, m := range c.Map {
		c.Map[key] = maps.Clone(m)
	}
	return c
}

// Equal reports whether two records have the same content. Nil and empty values are equal.
func (r *Record) Equal(o *Record) bool {
	return r.ID == o.ID && maps.Equal(r.Simple, o.Simple) && maps.EqualFunc(r.List, o.List, slices.Equal[[]string]) &&
		maps.EqualFunc(r.Map, o.Map, maps.Equal[map[string]string, map[string]string]) && bytes.Equal(r.Raw, o.Raw)
}

// flag parses a simple field as a boolean. As in Java, only "true" is true, ignoring case.
func (r *Record) flag(key string) bool { return strings.EqualFold(r.Simple[key], configTrue) }

// wireRecord is the JSON form of a record. The field order matches Helix's streaming serializer.
type wireRecord struct {
	ID     string                       `json:"id"`
	Simple map[string]string            `json:"simpleFields"`
	List   map[string][]string          `json:"listFields"`
	Map    map[string]map[string]string `json:"mapFields"`
	Raw    []byte                       `json:"rawPayload,omitempty"`
}

// Encode returns the record as JSON that all Java Helix versions can read. It uses gzip if the record sets
// enableCompression or would otherwise be too large.
//
// It returns ErrTooLarge if the record does not fit even when compressed. It returns ErrMalformed if the record has no
// ID, because such a record would permanently stop a Java controller.
func (r *Record) Encode() ([]byte, error) {
	if r.ID == "" {
		return nil, fmt.Errorf("%w: no id", ErrMalformed)
	}
	encoded := wireRecord{
		ID:     r.ID,
		Simple: orEmpty(r.Simple),
		List:   maps.Clone(orEmpty(r.List)),
		Map:    maps.Clone(orEmpty(r.Map)),
		Raw:    r.Raw,
	}

	for key, list := range encoded.List { // a nil list would be encoded as null
		if list == nil {
			encoded.List[key] = []string{}
		}
	}
	for key, m := range encoded.Map {
		encoded.Map[key] = orEmpty(m)
	}

	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(encoded); err != nil {
		return nil, fmt.Errorf("encode record %s: %w", r.ID, err)
	}

	data := bytes.TrimSuffix(text.Bytes(), []byte("\n"))
	if r.flag(keyCompress) || len(data) > maxRecordBytes {
		data = compress(data)
	}
	if len(data) > maxRecordBytes {
		return nil, fmt.Errorf("encode record %s: %w: %d bytes, the limit is %d",
			r.ID, ErrTooLarge, len(data), maxRecordBytes)
	}
	return data, nil
}

func orEmpty[M ~map[string]V, V any](m M) M {
	if m == nil {
		return M{}
	}
	return m
}

func compress(data []byte) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(data) // writing to a bytes.Buffer cannot fail
	_ = w.Close()
	return packed.Bytes()
}

// DecodeRecord parses the data of a znode, which may be compressed with gzip. It is as lenient as Java Helix: fields
// may be missing, unknown or null, and numbers and booleans are read as strings. It returns ErrEmpty if there is no
// data, which is normal for directory znodes, and ErrMalformed if the data is invalid.
func DecodeRecord(data []byte) (*Record, error) {
	if len(data) == 0 {
		return nil, ErrEmpty
	}
	if len(data) > 1 && data[0] == 0x1f && data[1] == 0x8b {
		var err error
		if data, err = decompress(data); err != nil {
			return nil, err
		}
	}

	// Use a Decoder to ignore any data after the JSON object, as Java Helix does.
	var members map[string]json.RawMessage
	if err := json.NewDecoder(bytes.NewReader(data)).Decode(&members); err != nil {
		return nil, malformed(err)
	}
	if members == nil {
		return nil, fmt.Errorf("%w: null", ErrMalformed)
	}

	id, ok := members["id"]
	if !ok {
		return nil, fmt.Errorf("%w: no id", ErrMalformed)
	}
	r := NewRecord("")
	if err := decodeID(id, r); err != nil {
		return nil, malformed(err)
	}
	if err := decodeMaps(members, r); err != nil {
		return nil, malformed(err)
	}
	if err := decodeRaw(members["rawPayload"], r); err != nil {
		return nil, malformed(err)
	}
	return r, nil
}

func malformed(err error) error { return fmt.Errorf("%w: %w", ErrMalformed, err) }

func decompress(data []byte) ([]byte, error) {
	zip, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, malformed(err)
	}
	text, err := io.ReadAll(io.LimitReader(zip, maxInflatedBytes+1))
	if err != nil {
		return nil, malformed(err)
	}
	if len(text) > maxInflatedBytes {
		return nil, fmt.Errorf("%w: more than %d bytes when decompressed", ErrMalformed, maxInflatedBytes)
	}
	return text, nil
}

func decodeID(data json.RawMessage, r *Record) error {
	var id scalar
	if err := json.Unmarshal(data, &id); err != nil {
		return fmt.Errorf("id: %w", err)
	}
	if id.null {
		return errors.New("id: null")
	}
	r.ID = id.string
	return nil
}

func decodeMaps(members map[string]json.RawMessage, record *Record) error {
	var simple map[string]scalar
	var list map[string][]scalar
	var nested map[string]map[string]scalar
	for key, into := range map[string]any{"simpleFields": &simple, "listFields": &list, "mapFields": &nested} {
		if data, ok := members[key]; ok {
			if err := json.Unmarshal(data, into); err != nil {
				return fmt.Errorf("%s: %w", key, err)
			}
		}
	}

	record.Simple = stringMap(simple)
	for key, values := range list {
		record.List[key] = make([]string, 0, len(values))
		for _, v := range values {
			record.List[key] = append(record.List[key], v.string)
		}
	}
	for key, m := range nested {
		record.Map[key] = stringMap(m)
	}
	return nil
}

func decodeRaw(data json.RawMessage, r *Record) error {
	if data == nil {
		return nil
	}
	if err := json.Unmarshal(data, &r.Raw); err != nil {
		return fmt.Errorf("rawPayload: %w", err)
	}
	return nil
}

// stringMap converts decoded values to strings and omits keys whose value is null.
func stringMap(in map[string]scalar) map[string]string {
	out := make(map[string]string, len(in))
	for key, v := range in {
		if !v.null {
			out[key] = v.string
		}
	}
	return out
}

// scalar is a JSON scalar that is decoded as a string.
type scalar struct {
	string
	null bool
}

// UnmarshalJSON accepts strings, numbers, booleans and null.
func (t *scalar) UnmarshalJSON(data []byte) error {
	switch data[0] {
	case '"':
		return json.Unmarshal(data, &t.string)
	case '{', '[':
		return fmt.Errorf("%.20s…: must be a string", data)
	case 'n':
		t.null = true
		return nil
	}
	t.string = string(data)
	return nil
}

// IdealState is the desired assignment of a resource: partition → instance → state. Record fields that Causeway does
// not know are preserved.
type IdealState struct {
	Record *Record
	// Version is the znode version at the time of the read. SetIdealState uses it for its compare-and-set.
	Version int32
}

// NewIdealState returns a CUSTOMIZED ideal state without assignments, in the format that uReplicator writes. partitions
// is the partition count. replicas is the maximum number of instances on which one partition may be ONLINE.
func NewIdealState(resource string, partitions, replicas int) *IdealState {
	s := &IdealState{Record: NewRecord(resource)}
	maps.Copy(s.Record.Simple, map[string]string{
		keyRebalanceMode:  modeCustomized,
		keyIdealStateMode: modeCustomized,
		keyStateModelRef:  OnlineOffline,
		keyFactory:        DefaultFactory,
		keyReplicas:       strconv.Itoa(replicas),
	})
	s.SetPartitions(partitions)
	return s
}

// Resource returns the name of the resource.
func (s *IdealState) Resource() string { return s.Record.ID }

// SetPartitions sets the partition count. It does not change any assignment.
func (s *IdealState) SetPartitions(n int) {
	s.Record.Simple[keyNumPartitions] = strconv.Itoa(n)
	s.Record.Simple[keyMaxPerInstance] = strconv.Itoa(n)
}

// Partitions returns the partition count, or 0 if the field is missing or invalid.
func (s *IdealState) Partitions() int {
	n, err := strconv.Atoi(s.Record.Simple[keyNumPartitions])
	if err != nil || n < 0 {
		return 0
	}
	return n
}

// Usable reports whether the ideal state uses CUSTOMIZED mode and the OnlineOffline state model. The controller ignores
// all other resources, including those with a blank record.
func (s *IdealState) Usable() bool {
	mode := cmp.Or(s.Record.Simple[keyRebalanceMode], s.Record.Simple[keyIdealStateMode])
	return strings.EqualFold(mode, modeCustomized) && s.Record.Simple[keyStateModelRef] == OnlineOffline
}

// Blank reports whether the record has no fields. A blank record is the placeholder for an unreadable znode.
func (s *IdealState) Blank() bool {
	return len(s.Record.Simple) == 0 && len(s.Record.Map) == 0 && len(s.Record.List) == 0
}

// Enabled reports whether the resource is enabled, which is the default.
func (s *IdealState) Enabled() bool { return enabled(s.Record) }

// Assign assigns a partition to one instance with the given state, replacing its previous assignments.
func (s *IdealState) Assign(partition, instance string, state State) {
	s.Record.Map[partition] = map[string]string{instance: string(state)}
}

// factoryOf reads the state model factory of a message, an ideal state or a current state.
func factoryOf(r *Record) string { return cmp.Or(r.Simple[keyFactory], DefaultFactory) }

// enabled reads the HELIX_ENABLED field of an ideal state or an instance config.
func enabled(r *Record) bool {
	return r.Simple[keyEnabled] == "" || r.flag(keyEnabled)
}

// stateModelRecord returns the OnlineOffline definition. It is the same one that Java controllers write at startup.
func stateModelRecord() *Record {
	r := NewRecord(OnlineOffline)
	r.Simple[keyInitialState] = string(Offline)
	r.List[keyStatePriority] = []string{string(Online), string(Offline), string(Dropped)}
	r.List[keyTransitionsOrder] = []string{"OFFLINE-ONLINE", "ONLINE-OFFLINE", "OFFLINE-DROPPED"}
	r.Map = map[string]map[string]string{
		"ONLINE.meta":  {"count": "R"},
		"OFFLINE.meta": {"count": "-1"},
		"DROPPED.meta": {"count": "-1"},
		"ONLINE.next":  {string(Offline): string(Offline), string(Dropped): string(Offline)},
		"OFFLINE.next": {string(Online): string(Online), string(Dropped): string(Dropped)},
	}
	return r
}
