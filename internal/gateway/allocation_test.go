package gateway

import (
	"bytes"
	"maps"
	"math"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/gateway/decodedsize"
	"github.com/causeway-mirror/causeway/internal/gateway/handoff"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// allowedMessages returns an empty request and response for each allowed version. It includes the APIs that the gateway
// does not decode today.
func allowedMessages() (all []decodedsize.Message) {
	allowed := allowedVersions()
	for _, key := range slices.Sorted(maps.Keys(allowed)) {
		for version := allowed[key].lowest; version <= allowed[key].highest; version++ {
			for _, message := range []decodedsize.Message{kmsg.RequestForKey(key), kmsg.ResponseForKey(key)} {
				message.SetVersion(version)
				all = append(all, message)
			}
		}
	}
	return all
}

// allocationCheck processes messages as a gateway does after a switch.
type allocationCheck struct {
	mapping *mapping
	allowed map[int16]versionRange
}

func newAllocationCheck(t testing.TB) allocationCheck {
	t.Helper()
	testkit.SkipUnderRace(t) // kmsg then allocates each array twice
	return allocationCheck{switchedSession().mapping, allowedVersions()}
}

func (c allocationCheck) process(message decodedsize.Message, frame []byte, reserve func(int) error) error {
	pending := pendingRequest{key: message.(interface{ Key() int16 }).Key(), version: message.GetVersion()}
	if _, isRequest := message.(kmsg.Request); isRequest {
		req, header, err := pending.decodeRequest(frame, reserve)
		if err == nil && decoded(kmsg.Key(pending.key)) {
			c.mapping.request(req)
			handoff.Groups{}.Decide(req, "plan")
			encode(header, req, len(frame))
		}
		return err
	}

	host, _ := outside(0, "", 0)
	pending.growth = addressGrowth(pending.key, len(frame), len(host))
	if decoded(kmsg.Key(pending.key)) && pending.key != keyFetch {
		pending.convert = c.mapping.response
	}
	resp, header, err := pending.decodeWithin(frame, reserve)
	if err == nil {
		pending.rewrite(resp, outside, c.allowed)
		encode(header, resp, len(frame)+pending.growth)
	}
	return err
}

// run fails if a body causes more allocations than the gateway has reserved. It returns the error of the decoder.
func (c allocationCheck) run(t *testing.T, message decodedsize.Message, body []byte) (err error) {
	t.Helper()
	header := headSize
	if _, isRequest := message.(kmsg.Request); isRequest {
		header = requestHead
	}
	if _, untagged := message.(*kmsg.ApiVersionsResponse); message.IsFlexible() && !untagged {
		header++
	}
	frame := append(make([]byte, header), body...)

	var before, after runtime.MemStats
	var reserved int
	reserve := func(size int) error {
		reserved = size
		return nil
	}
	for range 10 { // the first call derives the layout, and other goroutines can allocate too
		runtime.ReadMemStats(&before)
		err = c.process(message, frame, reserve)
		runtime.ReadMemStats(&after)
		if int(after.TotalAlloc-before.TotalAlloc) <= reserved+inFlightBytes {
			return err
		}
	}
	t.Errorf("%T version %d of %d bytes: allocated %d bytes, reserved %d", message, message.GetVersion(), len(body),
		after.TotalAlloc-before.TotalAlloc, reserved)
	return err
}

// inflate gives each array at a depth many elements of the smallest size, and gives each structure unknown tags.
func inflate(v reflect.Value, depth, tags int) {
	switch {
	case v.Type() == reflect.TypeFor[kmsg.Tags]():
		for tag := range tags {
			v.Addr().Interface().(*kmsg.Tags).Set(uint32(50+tag), nil)
		}
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		inflate(v.Elem(), depth, tags)
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			inflate(field, depth, tags)
		}
	case v.Kind() == reflect.Slice && depth < 0:
		v.SetZero()
	case v.Kind() == reflect.Slice:
		n := 1
		if depth == 0 {
			n = 65
		}
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			inflate(v.Index(i), depth-1, tags)
		}
	}
}

// expensiveBodies returns valid bodies that need much memory for their size.
func expensiveBodies(like decodedsize.Message) (all [][]byte) {
	for _, shape := range []struct{ depth, tags int }{{0, 0}, {0, 1}, {1, 0}, {1, 1}, {2, 1}, {-1, 60}} {
		message := decodedsize.Example(like, 0)
		inflate(reflect.ValueOf(message).Elem(), shape.depth, shape.tags)
		all = append(all, message.AppendTo(nil))
	}
	return append(all, decodedsize.Example(like, 2).AppendTo(nil))
}

// The test is not parallel, because it measures the allocations of the process. It fails if an upgrade of kmsg adds a
// layout that package decodedsize does not understand.
func TestEveryMessageStaysWithinItsReservation(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // each measurement stops all threads
	check := newAllocationCheck(t)
	for _, message := range allowedMessages() {
		for _, body := range expensiveBodies(message) {
			if err := check.run(t, message, body); err != nil {
				t.Errorf("%T version %d: %v", message, message.GetVersion(), err)
			}
			_ = check.run(t, message, body[:len(body)*9/10]) // the arrays claim more elements than they have
		}
	}
}

func FuzzAllocations(f *testing.F) {
	check := newAllocationCheck(f)
	messages := allowedMessages()
	add := func(like decodedsize.Message, body []byte) {
		f.Add(uint16(slices.IndexFunc(messages, func(m decodedsize.Message) bool {
			return reflect.TypeOf(m) == reflect.TypeOf(like) && m.GetVersion() == like.GetVersion()
		})), body, []byte{}, uint8(0))
	}
	for i, message := range messages {
		if i+2 >= len(messages) || messages[i+2].GetVersion() == 0 { // the highest version
			add(message, decodedsize.Example(message, 1).AppendTo(nil))
		}
	}
	// kmsg decodes this group name, but returns nil when it encodes it.
	add(&kmsg.HeartbeatRequest{Version: 4}, append(kbin.AppendCompactString(nil, strings.Repeat("g", 1<<15)), 0, 0, 0, 0, 1, 0, 0))
	add(&kmsg.HeartbeatResponse{Version: 4}, kbin.AppendUvarint(make([]byte, 6), math.MaxUint32)) // the number of tags
	subscription := kmsg.ConsumerMemberMetadata{Topics: make([]string, 1000)}
	join := &kmsg.JoinGroupRequest{ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Metadata: subscription.AppendTo(nil)}}}
	add(join, join.AppendTo(nil))

	f.Fuzz(func(t *testing.T, index uint16, start, element []byte, repeats uint8) {
		body := slices.Concat(start, bytes.Repeat(element[:min(len(element), 64)], int(repeats)))
		_ = check.run(t, messages[int(index)%len(messages)], body)
	})
}
