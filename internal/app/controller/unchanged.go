package controller

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"sync"

	"github.com/causeway-mirror/causeway/internal/api"
)

// lastPartitions is a worker's latest list of all its partitions. The worker sends the list again only if it has changed.
type lastPartitions struct {
	mu   sync.Mutex // held during a request
	tag  string     // the entity tag of list; empty if the list is unknown, or the worker is of an older release
	list []api.Partition
}

// partitionLists holds the lastPartitions of the live workers, by ID.
type partitionLists struct {
	mu       sync.Mutex
	byWorker map[string]*lastPartitions
}

// of returns the lists of the given workers, and forgets those of all others.
func (l *partitionLists) of(workers []string) map[string]*lastPartitions {
	l.mu.Lock()
	defer l.mu.Unlock()
	next := make(map[string]*lastPartitions, len(workers))
	for _, id := range workers {
		if next[id] = l.byWorker[id]; next[id] == nil {
			next[id] = &lastPartitions{}
		}
	}
	l.byWorker = next
	return next
}

// allPartitions is like Partitions for all topics. The caller must not change the result.
func (c httpClient) allPartitions(ctx context.Context) ([]api.Partition, error) {
	last := c.last
	last.mu.Lock()
	defer last.mu.Unlock()
	var page api.List[api.Partition]
	query := url.Values{"limit": {strconv.Itoa(pageSize)}}
	header, err := c.getUnless(ctx, workerTimeout, "/api/v1/partitions?"+query.Encode(), last.tag, &page)
	switch {
	case hasStatus(err, http.StatusNotModified):
	case err != nil:
		return nil, err
	case page.Next != "":
		return c.Partitions(ctx, "")
	default:
		last.tag, last.list = header.Get("ETag"), page.Items
	}
	return last.list, nil
}
