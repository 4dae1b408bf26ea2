package api

import (
	"bytes"
	"crypto/sha256"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/network"
)

// InstanceHeader repeats the secret clientswitch.Report.Instance, so that the server knows the gateway before it reads
// the body.
const InstanceHeader = "Causeway-Gateway-Instance"

// ExcessRoleHeader is set in the response to a report whose token has the operator role.
const ExcessRoleHeader = "Causeway-Excess-Role"

const (
	// maxKnownGateways is the number of instances that have their own share. The first of them get larger shares. An
	// attacker can register instances too, so large shares for all would add up to too much memory and CPU time.
	maxKnownGateways = 128
	firstGateways    = 8
	// shareIdleTimeout is how long an instance keeps its share without sending a report.
	shareIdleTimeout = time.Minute
	// requestsPerGateway allows for the reports that have timed out, and whose handlers have not returned yet.
	requestsPerGateway = 4

	// These are the average intervals between the reports of a share.
	firstGatewayInterval = 20 * time.Millisecond
	laterGatewayInterval = 200 * time.Millisecond
	newGatewaysInterval  = 4 * time.Millisecond
	reportBurst          = 50

	smallReportBytes  = 16 << 10 // such a report never waits for the report of another share
	mediumReportBytes = 256 << 10
	maxReportBytes    = 6 << 20 // a full survey, with the members and transactions of a hold
	sharedBodies      = 2
)

// gatewayCapacity is the capacity for reports. All gateways usually have the same token, so the token cannot
// distinguish them from an attacker who has stolen it. Instead, an instance whose report the leader has accepted gets
// its own share, and keeps it while it reports. All other instances have one share together.
type gatewayCapacity struct {
	paced        bool // false if the server has no tokens
	unknown      *gatewayShare
	unknownSlots *network.Pool
	laterBodies  semaphore
	// There are two decoders, so that a survey of the usual size does not wait for the largest reports.
	medium, large reportDecoder

	mu    sync.Mutex
	known []*gatewayShare
}

// gatewayShare is the capacity of one instance, or that of all unknown instances.
type gatewayShare struct {
	connections network.Reservation
	interval    time.Duration
	pacer       pacer
	bodies      semaphore // for the bodies in memory that are larger than smallReportBytes

	// gatewayCapacity.mu guards these fields.
	instance [sha256.Size]byte // a hash, so that the time of a comparison reveals nothing
	lastUsed time.Time
	requests int
}

// reportDecoder allows one decoding at a time, and then pauses for as long as the decoding took.
type reportDecoder struct {
	turn  semaphore
	pacer pacer
}

func newGatewayCapacity(unknownSlots *network.Pool, paced bool) *gatewayCapacity {
	unknown := newGatewayShare(newGatewaysInterval, make(semaphore, sharedBodies))
	unknown.connections.Size = maxKnownGateways
	return &gatewayCapacity{
		paced:        paced,
		unknown:      unknown,
		unknownSlots: unknownSlots,
		laterBodies:  make(semaphore, sharedBodies),
		medium:       reportDecoder{turn: make(semaphore, 1)},
		large:        reportDecoder{turn: make(semaphore, 1)},
	}
}

func newGatewayShare(interval time.Duration, bodies semaphore) *gatewayShare {
	return &gatewayShare{
		connections: network.Reservation{Size: requestsPerGateway},
		interval:    interval,
		pacer:       pacer{burst: reportBurst * interval},
		bodies:      bodies,
	}
}

func (c *gatewayCapacity) admit(ex *exchange) error {
	secret := ex.request.Header.Get(InstanceHeader)
	instance := sha256.Sum256([]byte(secret))
	share := c.acquireOwn(instance)
	switch {
	case share != nil:
		ex.atEnd(func() { c.releaseOwn(share) })
	case c.unknownSlots.TryAcquire():
		share = c.unknown
		ex.atEnd(func() {
			c.unknownSlots.Release()
			acceptedByLeader := ex.response.code == http.StatusOK
			if secret != "" && acceptedByLeader {
				c.remember(instance)
			}
		})
	default:
		return errBusy
	}
	ex.gateway = share
	ex.markAdmitted(&share.connections)
	if !c.paced {
		return nil
	}

	if ex.caller.Role == Operator {
		ex.response.Header().Set(ExcessRoleHeader, string(Operator))
	}
	return share.pacer.wait(ex.request.Context(), func() time.Duration { return share.interval })
}

// acquireOwn returns nil unless the instance has a share with a free slot.
func (c *gatewayCapacity) acquireOwn(instance [sha256.Size]byte) *gatewayShare {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, share := range c.known {
		if share.instance == instance && share.requests < requestsPerGateway {
			share.requests++
			share.lastUsed = time.Now()
			return share
		}
	}
	return nil
}

func (c *gatewayCapacity) releaseOwn(share *gatewayShare) {
	c.mu.Lock()
	defer c.mu.Unlock()
	share.requests--
}

// remember gives an instance the first free share, if there is one. It never displaces an instance that still reports.
func (c *gatewayCapacity) remember(instance [sha256.Size]byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var free *gatewayShare
	for _, share := range c.known {
		if share.instance == instance {
			return
		}
		if free == nil && share.requests == 0 && time.Since(share.lastUsed) > shareIdleTimeout {
			free = share
		}
	}

	switch {
	case free != nil:
	case len(c.known) < firstGateways:
		free = newGatewayShare(firstGatewayInterval, make(semaphore, 1))
		c.known = append(c.known, free)
	case len(c.known) < maxKnownGateways:
		free = newGatewayShare(laterGatewayInterval, c.laterBodies)
		c.known = append(c.known, free)
	default:
		return
	}
	free.instance = instance
	free.lastUsed = time.Now()
}

// decode reads the body of a report, and then calls parse. A slow sender therefore never holds a decoder.
func (c *gatewayCapacity) decode(r *http.Request, share *gatewayShare, parse func()) error {
	ctx := r.Context()
	if r.ContentLength < 0 || r.ContentLength > smallReportBytes {
		if err := share.bodies.acquire(ctx); err != nil {
			return err
		}
		defer share.bodies.release()
	}
	body, readErr := io.ReadAll(r.Body)

	// An invalid body also counts toward the rate limit. It could otherwise be sent again at once.
	if len(body) > smallReportBytes {
		decoder := &c.medium
		if len(body) > mediumReportBytes {
			decoder = &c.large
		}
		if err := decoder.turn.acquire(ctx); err != nil {
			return err
		}
		defer decoder.turn.release()
		if err := decoder.pacer.wait(ctx, func() time.Duration { return 0 }); err != nil {
			return err
		}
		began := time.Now()
		defer func() { decoder.pacer.charge(min(time.Since(began), maxChargedTime)) }()
	}

	if err := checkExpansion(body); err != nil {
		return err
	}
	if readErr != nil {
		return invalidf("invalid request body: %v", readErr)
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	parse()
	r.Body = http.NoBody // the long poll must not keep the text in memory
	return nil
}

// The limits of the arrays in a report. The elements of the outer arrays, such as the clients of a survey, are the
// largest structs.
const (
	outerDepth         = 3 // the report, the survey and the array
	maxOuterElements   = 50_000
	minBytesPerOuter   = 8
	maxInnerElements   = 800_000
	elementsOfAnyValue = 100
)

// checkExpansion rejects JSON that would need far more memory when it is decoded. In [{},{},{}] or [0,0,0], the decoder
// allocates a whole struct for every two or three bytes, even if the type is wrong. The decoder reports syntax errors.
func checkExpansion(text []byte) error {
	var depth, outer, inner int
	inString := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{', c == '[':
			depth++
		case c == '}', c == ']':
			depth--
		case c == ',' && depth <= outerDepth && !startsField(text[i+1:]):
			outer++
		case c == ',':
			inner++
		}
	}
	if outer > min(maxOuterElements, elementsOfAnyValue+len(text)/minBytesPerOuter) || inner > maxInnerElements {
		return invalidf("invalid request body: the report has too many elements")
	}
	return nil
}

// startsField reports whether JSON starts with a plain field name and its colon.
func startsField(text []byte) bool {
	name, isString := bytes.CutPrefix(text, []byte(`"`))
	if !isString {
		return false
	}
	end := bytes.IndexAny(name, `"\`)
	return end >= 0 && bytes.HasPrefix(name[end:], []byte(`":`))
}
