package controller

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	topicsPerRequest = 100 // maximum number of topics in one request to the Chaperone audit service
	windowLength     = 10 * time.Minute
)

// chaperone is a client of Chaperone, the audit service that uReplicator uses. The service reports the bytes and
// messages of each topic in a time window.
type chaperone struct {
	address string // HOST:PORT
	tier    string // Chaperone's name for the source cluster
	client  *http.Client
	topics  func() map[string]int32 // returns the partition count of each topic
}

// Rates implements controller.Workload. A topic's rate is spread evenly over its partitions.
func (c *chaperone) Rates(ctx context.Context) (map[route.Partition]controller.Rate, error) {
	type window struct {
		Start    int64   `json:"startTimeSec"`
		End      int64   `json:"endTimeSec"`
		Bytes    float64 `json:"totalBytes"`
		Messages float64 `json:"totalCount"`
	}
	topics := c.topics()
	out := map[route.Partition]controller.Rate{}
	end := time.Now().Add(-windowLength).Truncate(windowLength)
	for names := range slices.Chunk(slices.Sorted(maps.Keys(topics)), topicsPerRequest) {
		q := url.Values{
			"startSec": {strconv.FormatInt(end.Add(-windowLength).Unix(), 10)}, "endSec": {strconv.FormatInt(end.Unix(), 10)},
			"tier": {c.tier}, "topicList": {strings.Join(names, ",")},
		}
		var response map[string][]window
		if _, err := getJSON(ctx, c.client, "http://"+c.address+"/chaperone3/rawmetrics?"+q.Encode(), "", &response); err != nil {
			return nil, fmt.Errorf("query the Chaperone service: %w", err)
		}
		for topic, windows := range response {
			n := topics[topic]
			for _, w := range windows {
				seconds := float64(w.End - w.Start)
				if seconds <= 0 || n == 0 {
					continue
				}
				for p := range n {
					rate := controller.Rate{Bytes: w.Bytes / seconds / float64(n), Messages: w.Messages / seconds / float64(n)}
					at := route.Partition{Topic: topic, Partition: p}
					if rate.Bytes >= out[at].Bytes {
						out[at] = rate
					}
				}
			}
		}
	}
	return out, nil
}
