package wire

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// versions holds the highest and the lowest version of each API that both sides of a connection support.
type versions struct {
	newest [kmsg.MaxKey + 1]int16 // version plus one, so that zero means unsupported
	oldest [kmsg.MaxKey + 1]int16
}

func (v *versions) max(key int16) int16 {
	if key < 0 || int(key) >= len(v.newest) {
		return -1
	}
	return v.newest[key] - 1
}

// of returns the version with which a request is sent, or -1. That is the highest one, unless it would drop the retention
// time of an OffsetCommit request.
func (v *versions) of(req kmsg.Request) int16 {
	const lastWithRetentionTime = 4
	key := req.Key()
	commit, isCommit := req.(*kmsg.OffsetCommitRequest)
	if isCommit && commit.RetentionTimeMillis > 0 && v.oldest[key] <= lastWithRetentionTime {
		return min(v.max(key), lastWithRetentionTime)
	}
	return v.max(key)
}

// update stores the result of an ApiVersions response. An API is unsupported if the broker's and the client's version
// ranges do not overlap.
func (v *versions) update(keys []kmsg.ApiVersionsResponseApiKey) {
	for _, k := range keys {
		if k.ApiKey < 0 || int(k.ApiKey) >= len(v.newest) {
			continue
		}
		oldest, newest := clientVersions(k.ApiKey)
		newest = min(newest, k.MaxVersion)
		oldest = max(oldest, k.MinVersion)
		if newest >= oldest {
			v.oldest[k.ApiKey] = oldest
			v.newest[k.ApiKey] = newest + 1
		}
	}
}

func clientVersions(key int16) (oldest, newest int16) {
	switch key {
	case keyProduce:
		return minProduce, maxProduce
	case keyFetch:
		return minFetch, maxFetch
	case kmsg.OffsetCommit.Int16(), kmsg.OffsetFetch.Int16():
		return 0, 9 // version 10 replaces topic names with topic IDs
	case kmsg.ListOffsets.Int16(): // version 0 returns segment boundaries in another field
		return 1, new(kmsg.ListOffsetsRequest).MaxVersion()
	}
	if req := kmsg.RequestForKey(key); req != nil {
		return 0, req.MaxVersion()
	}
	return 0, -1
}

// negotiate sends ApiVersions. It tries version 3 first, which includes the client software name. A broker that does
// not support version 3 returns UNSUPPORTED_VERSION (KIP-511), and negotiate falls back to version 0.
func (c *Conn) negotiate(ctx context.Context) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName = "causeway"
	req.ClientSoftwareVersion = "1"
	for _, req.Version = range []int16{3, 0} {
		r, err := c.call(ctx, req)
		if err != nil {
			return err
		}
		resp, ok := r.(*kmsg.ApiVersionsResponse)
		if !ok {
			panic("BUG: unexpected response type for ApiVersions")
		}
		if resp.ErrorCode == kerr.UnsupportedVersion.Code && req.Version > 0 {
			continue
		}
		if err = kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return fmt.Errorf("ApiVersions request failed: %w", err)
		}
		c.versions.update(resp.ApiKeys)
		return nil
	}
	return fmt.Errorf("ApiVersions request failed: %w", ErrUnsupported)
}
