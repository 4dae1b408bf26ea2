package wire

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/slab"
)

const (
	minFetch, maxFetch = 3, 17 // version 3 is the first with a size limit for the whole response (KIP-74)
	firstFetchWithLSO  = 4
	maxFetchByName     = 12 // version 13 and later identify topics by ID (KIP-516)
)

// Fetch sends a Fetch request and reads the response into a buffer (slab) from pool. The record batches are slices of
// that buffer, which the caller must release. reserved is the number of bytes that the caller has reserved in the
// pool's memory budget. The caller must not free the reservation. Fetch either uses the reserved bytes for the buffer
// or returns them to the budget.
//
// Fetch uses the highest version from 3 to 17 that both sides support. It uses at most version 12 if a topic in the
// request has no TopicID. An incremental request uses the version that opened its fetch session. From version 13, the
// response contains only topic IDs. Fetch fills in the names of the topics in the request; other topics of the session
// have empty names.
//
// If ctx ends first, the connection stays usable and discards the response when it arrives.
func (c *Conn) Fetch(
	ctx context.Context, req *kmsg.FetchRequest, pool *slab.Pool, reserved int64,
) (*kmsg.FetchResponse, *slab.Slab, error) {
	v := c.fetchVersion(req)
	if v < minFetch {
		pool.Budget().Return(reserved)
		return nil, nil, fmt.Errorf("cannot send Fetch request: %w: %w", ErrUnsupported, ErrSourceTooOld)
	}
	req.Version = v
	pending := c.newWaiter(req)
	pending.pool = pool
	pending.reserved = reserved
	pending.delayable = delaysResponse(keyFetch, v)
	if err := c.submit(ctx, pending, req); err != nil {
		pool.Budget().Return(reserved)
		return nil, nil, err
	}

	r, err := c.wait(ctx, pending)
	if err != nil {
		return nil, nil, err
	}
	resp, ok := r.(*kmsg.FetchResponse)
	if !ok {
		panic("BUG: unexpected response type for Fetch")
	}
	c.trackSession(req, resp)
	nameTopics(req, resp)
	fillLastStableOffsets(resp)
	return resp, pending.body, nil
}

// fillLastStableOffsets completes a response of Kafka 0.10. That release has no transactions, so the last stable offset
// equals the high watermark.
func fillLastStableOffsets(resp *kmsg.FetchResponse) {
	if resp.Version >= firstFetchWithLSO {
		return
	}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			p := &resp.Topics[i].Partitions[j]
			p.LastStableOffset = p.HighWatermark
		}
	}
}

func (c *Conn) fetchVersion(req *kmsg.FetchRequest) int16 {
	v := c.MaxVersion(keyFetch)
	if req.SessionID != 0 && req.SessionEpoch > 0 {
		c.mu.Lock()
		if opened, ok := c.sessions[req.SessionID]; ok {
			v = min(v, opened)
		}
		c.mu.Unlock()
	}
	if v > maxFetchByName && !allHaveIDs(req) {
		v = maxFetchByName
	}
	return v
}

func allHaveIDs(req *kmsg.FetchRequest) bool {
	for i := range req.Topics {
		if req.Topics[i].TopicID == [16]byte{} {
			return false
		}
	}
	for i := range req.ForgottenTopics {
		if req.ForgottenTopics[i].TopicID == [16]byte{} {
			return false
		}
	}
	return true
}

// trackSession records the Fetch version that opened a session. A broker rejects a request with topic IDs in a session
// that was opened with topic names. An incremental request may contain no topics, so the version cannot be derived from
// the request.
func (c *Conn) trackSession(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	if req.SessionEpoch > 0 && resp.ErrorCode == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.sessions, req.SessionID)
	if resp.SessionID == 0 || resp.ErrorCode != 0 {
		return
	}
	if c.sessions == nil {
		c.sessions = make(map[int32]int16)
	}
	c.sessions[resp.SessionID] = resp.Version
}

func nameTopics(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	if resp.Version <= maxFetchByName || len(resp.Topics) == 0 {
		return
	}
	names := make(map[[16]byte]string, len(req.Topics))
	for i := range req.Topics {
		names[req.Topics[i].TopicID] = req.Topics[i].Topic
	}
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.Topic == "" {
			t.Topic = names[t.TopicID]
		}
	}
}
