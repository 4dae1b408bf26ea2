package api

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/causeway-mirror/causeway/internal/status"
)

func topicOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/topics",
			scope:   scopeLeaderOrLocal,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, parseTopicsInput, newTopicReader, topicReader.list),
		},
		{
			pattern: "GET /api/v1/topics/{topic}",
			scope:   scopeLeaderOrLocal,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, topicInPath, newTopicReader, topicReader.get),
		},
		{
			pattern: "GET /api/v1/partitions",
			scope:   scopeLeaderOrLocal,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, parsePartitionsInput, newTopicReader, topicReader.partitions),
		},
		{
			pattern: "GET /api/v1/excluded-topics",
			scope:   scopeLeaderOrLocal,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, excludedLister().parsePage, newTopicReader, topicReader.excluded),
		},
	}
}

// Topic holds the totals of a topic's partitions.
type Topic struct {
	Topic            string               `json:"topic"`
	TargetTopic      string               `json:"target_topic"`
	Origin           string               `json:"origin,omitempty"` // discovered, manual or unknown; empty on a worker
	PartitionCount   int                  `json:"partition_count"`
	States           map[status.State]int `json:"states"`
	LagRecords       int64                `json:"lag_records"` // -1 if the lag of a partition is unknown
	LagSeconds       float64              `json:"lag_seconds"` // maximum over the partitions
	RecordsPerSecond float64              `json:"records_per_second"`
	BytesPerSecond   float64              `json:"bytes_per_second"`
	Partitions       []status.Partition   `json:"partitions,omitempty"` // only in the response for a single topic
	Trend            []*float64           `json:"trend,omitempty"`      // recent metric samples; only if requested

	RecoveryPointSeconds float64   `json:"recovery_point_seconds"`  // maximum over the partitions; -1 if one is unknown
	RecoveryPoint        time.Time `json:"recovery_point,omitzero"` // see status.Status.RecoveryPointOf
}

// topicReader serves the status of topics and partitions.
type topicReader struct {
	mirror  Mirror
	view    *routeView
	history *history
}

func newTopicReader(ex *exchange) topicReader {
	return topicReader{mirror: ex.route.deps.Mirror, view: ex.route.view, history: ex.route.history}
}

type topicsInput struct {
	topic string // "" means all topics
	trend string // the name of a metric, or ""
	page  page
}

func parseTopicsInput(p *parser) topicsInput {
	return topicsInput{
		topic: topicInQuery(p),
		trend: p.emptyOrOneOf("trend", historyMetrics()),
		page:  topicLister().parsePage(p),
	}
}

func (h topicReader) list(_ context.Context, input topicsInput) (List[Topic], error) {
	current := h.mirror.Status()
	out, err := topicLister().list(totalsOfTopics(current.Of(input.topic), current.Origins), input.page)
	if err != nil {
		return out, err
	}

	out.Partial = current.Route.Partial
	for i := range out.Items {
		out.Items[i].RecoveryPoint = current.RecoveryPointOf(out.Items[i].Topic)
	}
	if input.trend != "" {
		metric := metricIndex(input.trend)
		for i := range out.Items {
			out.Items[i].Trend = h.history.trend(out.Items[i].Topic, metric)
		}
	}
	return out, nil
}

func (h topicReader) get(_ context.Context, name string) (Topic, error) {
	current := h.mirror.Status()
	partitions, err := h.view.partitionsOf(current, name)
	if err != nil {
		return Topic{}, err
	}
	topic := totalsOfTopics(partitions, current.Origins)[0]
	topic.RecoveryPoint = current.RecoveryPointOf(name)
	for _, p := range partitions {
		topic.Partitions = append(topic.Partitions, *p)
	}
	return topic, nil
}

type partitionsInput struct {
	topic string // "" means all topics
	page  page
}

func parsePartitionsInput(p *parser) partitionsInput {
	return partitionsInput{topic: topicInQuery(p), page: partitionLister().parsePage(p)}
}

func (h topicReader) partitions(_ context.Context, input partitionsInput) (List[status.Partition], error) {
	current := h.mirror.Status()
	out, err := partitionLister().listOf(current.Of(input.topic), input.page)
	out.Partial = current.Route.Partial
	return out, err
}

func (h topicReader) excluded(_ context.Context, wanted page) (List[status.Excluded], error) {
	out, err := excludedLister().list(h.mirror.Excluded(), wanted)
	out.Partial = h.view.partial()
	return out, err
}

// totalsOfTopics aggregates partitions. origins is status.Status.Origins.
func totalsOfTopics(parts status.Partitions, origins map[string]string) (topics []Topic) {
	for len(parts) > 0 {
		origin := origins[parts[0].Topic]
		if origin == "" && origins != nil {
			origin = "unknown"
		}
		count := 0
		for count < len(parts) && parts[count].Topic == parts[0].Topic {
			count++
		}
		totals := status.Sum(parts[:count])
		topics = append(topics, Topic{
			Topic:                parts[0].Topic,
			TargetTopic:          parts[0].TargetTopic,
			Origin:               origin,
			PartitionCount:       count,
			States:               totals.Partitions,
			LagRecords:           totals.LagRecords,
			LagSeconds:           totals.LagSeconds,
			RecoveryPointSeconds: totals.RecoveryPointSeconds,
			RecordsPerSecond:     totals.RecordsPerSecond,
			BytesPerSecond:       totals.BytesPerSecond,
		})
		parts = parts[count:]
	}
	return topics
}

func topicLister() lister[Topic] {
	return lister[Topic]{
		key: func(t *Topic) string { return t.Topic },
		text: func(t *Topic) []string {
			fields := []string{t.Topic, t.TargetTopic}
			for state := range t.States {
				fields = append(fields, string(state))
			}
			return fields
		},
		sorts: map[string]func(a, b *Topic) int{
			"topic":       func(a, b *Topic) int { return cmp.Compare(a.Topic, b.Topic) },
			"lag_records": func(a, b *Topic) int { return cmp.Compare(a.LagRecords, b.LagRecords) },
			"lag_seconds": func(a, b *Topic) int { return cmp.Compare(a.LagSeconds, b.LagSeconds) },
			"recovery_point_seconds": func(a, b *Topic) int {
				return compareRecoveryPoints(a.RecoveryPointSeconds, b.RecoveryPointSeconds)
			},
			"records_per_second": func(a, b *Topic) int { return cmp.Compare(a.RecordsPerSecond, b.RecordsPerSecond) },
			"bytes_per_second":   func(a, b *Topic) int { return cmp.Compare(a.BytesPerSecond, b.BytesPerSecond) },
		},
	}
}

func partitionLister() lister[status.Partition] {
	return lister[status.Partition]{
		// The numbers are zero-padded so that the pagination keys sort numerically.
		key: func(p *status.Partition) string {
			return p.Topic + "/" + strconv.FormatInt(1e10+int64(p.Partition), 10)[1:]
		},
		text: func(p *status.Partition) []string {
			return []string{p.Source().String(), p.TargetTopic, string(p.State)}
		},
		sorts: map[string]func(a, b *status.Partition) int{
			"topic":       func(a, b *status.Partition) int { return cmp.Compare(a.Topic, b.Topic) },
			"state":       func(a, b *status.Partition) int { return cmp.Compare(a.State, b.State) },
			"lag_records": func(a, b *status.Partition) int { return cmp.Compare(a.LagRecords, b.LagRecords) },
			"lag_bytes":   func(a, b *status.Partition) int { return cmp.Compare(a.LagBytes, b.LagBytes) },
			"lag_seconds": func(a, b *status.Partition) int { return cmp.Compare(a.LagSeconds, b.LagSeconds) },
			"recovery_point_seconds": func(a, b *status.Partition) int {
				return compareRecoveryPoints(a.RecoveryPointSeconds, b.RecoveryPointSeconds)
			},
			"records_per_second": func(a, b *status.Partition) int { return cmp.Compare(a.RecordsPerSecond, b.RecordsPerSecond) },
			"bytes_per_second":   func(a, b *status.Partition) int { return cmp.Compare(a.BytesPerSecond, b.BytesPerSecond) },
		},
	}
}

func excludedLister() lister[status.Excluded] {
	return lister[status.Excluded]{
		key:  func(e *status.Excluded) string { return e.Topic },
		text: func(e *status.Excluded) []string { return []string{e.Topic, e.Reason} },
		sorts: map[string]func(a, b *status.Excluded) int{
			"topic":  func(a, b *status.Excluded) int { return cmp.Compare(a.Topic, b.Topic) },
			"reason": func(a, b *status.Excluded) int { return cmp.Compare(a.Reason, b.Reason) },
		},
	}
}

// compareRecoveryPoints sorts an unknown recovery point after all others.
func compareRecoveryPoints(a, b float64) int {
	if a < 0 || b < 0 {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}
