package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/route"
)

func (*Controller) getTopics(w http.ResponseWriter, req request) {
	name := req.arg(0)
	if name == "" {
		topics := req.term.State().TopicNames()
		if len(topics) == 0 {
			writeText(w, http.StatusOK, "No topic is added in MirrorMaker Controller!")
			return
		}
		writeText(w, http.StatusOK, "Current serving topics: [%s]", strings.Join(topics, ", "))
		return
	}
	topic, view, err := req.term.Topics.Topic(name)
	if err != nil {
		writeText(w, http.StatusNotFound, "Failed to get ExternalView for topic: %s, it is not existed!", name)
		return
	}
	writeJSON(w, topicView(name, topic.Assigned, view))
}

// topicView returns the response body of GET /topics/{topic}.
func topicView(name string, ideal, external coordination.Assignment) map[string]any {
	type states map[string]string
	servers := map[string]states{}
	online := map[string]int{}
	for p, workers := range external {
		for worker, state := range workers {
			if servers[worker] == nil {
				servers[worker] = states{}
				online[worker] = 0
			}
			servers[worker][strconv.Itoa(int(p))] = state
			if state == "ONLINE" {
				online[worker]++
			}
		}
	}
	return map[string]any{
		"topic":                        name,
		"idealState":                   orEmpty(ideal),
		"externalView":                 orEmpty(external),
		"serverToPartitionMapping":     servers,
		"serverToNumPartitionsMapping": online,
	}
}

// orEmpty replaces a nil map with an empty one, so that it is encoded as {} instead of null.
func orEmpty(m map[int32]map[string]string) map[int32]map[string]string {
	if m == nil {
		return map[int32]map[string]string{}
	}
	return m
}

// topicBody is the body of POST and PUT /topics. The partition count may be a JSON number or a string.
type topicBody struct {
	topic      string
	partitions int32
}

const topicBodyHint = `; send a body such as {"topic":"orders","numPartitions":6}`

var errNoBody = errors.New("the request has no body" + topicBodyHint)

func notANumber(key, value string) error {
	return &route.InvalidError{Key: key, Value: value, Reason: "must be a whole number"}
}

// parseTopic parses {"topic":…,"numPartitions":…}.
func parseTopic(r *http.Request) (topicBody, error) {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		return topicBody{}, fmt.Errorf("failed to read the request body: %w", err)
	}
	if len(strings.TrimSpace(string(text))) == 0 {
		return topicBody{}, errNoBody
	}
	var fields map[string]any
	decoder := json.NewDecoder(strings.NewReader(string(text)))
	decoder.UseNumber()
	if err = decoder.Decode(&fields); err != nil {
		return topicBody{}, errors.New("the body is not a valid JSON object" + topicBodyHint)
	}
	if _, err = decoder.Token(); !errors.Is(err, io.EOF) {
		return topicBody{}, errors.New("invalid request body: unexpected data after the JSON value")
	}
	for _, name := range []string{"topic", "numPartitions"} {
		if fields[name] == nil {
			return topicBody{}, errors.New("missing field: " + name + topicBodyHint)
		}
	}
	n, err := strconv.ParseInt(fmt.Sprint(fields["numPartitions"]), 10, 32)
	if err != nil {
		return topicBody{}, notANumber("numPartitions", fmt.Sprint(fields["numPartitions"]))
	}
	return topicBody{topic: fmt.Sprint(fields["topic"]), partitions: int32(n)}, nil
}

// describe formats a topic in the same way as uReplicator's success responses.
func describe(topic string, partitions int32) string {
	return fmt.Sprintf("{topic: %s, partition: %d, pipeline: null}", topic, partitions)
}

func (c *Controller) postTopic(w http.ResponseWriter, req request) {
	body, err := parseTopic(req.Request)
	switch {
	case errors.Is(err, errNoBody) && req.arg(0) != "" && c.cfg.UseSource:
		body.topic = req.arg(0)
		body.partitions, err = req.term.Topics.AddFromSource(req.Context(), body.topic)
	case err != nil:
		writeException(w, req, err)
		return
	case body.partitions < 0:
		err = &route.InvalidError{
			Key:    "numPartitions",
			Value:  strconv.Itoa(int(body.partitions)),
			Reason: "must not be negative",
		}
	default:
		err = req.term.Topics.Add(req.Context(), body.topic, body.partitions)
	}
	switch {
	case err == nil:
		writeText(w, http.StatusOK, "Successfully add new topic: %s", describe(body.topic, body.partitions))
	case errors.Is(err, route.ErrAbsent):
		const text = "Failed to add new topic: %s, it's not exsited in source kafka cluster!" //nolint:misspell // clients parse it as it is
		writeText(w, http.StatusBadRequest, text, body.topic)
	case errors.Is(err, route.ErrExists):
		writeText(w, http.StatusNotFound, "Failed to add new topic: %s, it is already existed!", body.topic)
	case errors.Is(err, route.ErrInvalid), errors.Is(err, route.ErrNoSource):
		writeException(w, req, err)
	default:
		writeFailure(w, err, "Failed to add new topic, with exception: %s", err)
	}
}

func (*Controller) putTopic(w http.ResponseWriter, req request) {
	const failure = "Failed to expand topic, with exception: %s"
	body, err := parseTopic(req.Request)
	if err != nil {
		writeFailure(w, err, failure, err)
		return
	}

	err = req.term.Topics.Expand(req.Context(), body.topic, body.partitions)
	switch {
	case err == nil:
		writeText(w, http.StatusOK, "Successfully expand topic: %s", describe(body.topic, body.partitions))
	case errors.Is(err, route.ErrNotFound):
		writeText(w, http.StatusNotFound, "Failed to expand topic, topic: %s is not existed!", body.topic)
	default:
		writeFailure(w, err, failure, err)
	}
}

func (*Controller) deleteTopic(w http.ResponseWriter, req request) {
	name := req.arg(0)
	if name == "" {
		writeText(w, http.StatusNotFound, "Failed to delete not existed topic: null")
		return
	}
	switch err := req.term.Topics.Delete(req.Context(), name); {
	case err == nil:
		writeText(w, http.StatusOK, "Successfully finished delete topic: %s", name)
	case errors.Is(err, route.ErrNotFound):
		writeText(w, http.StatusNotFound, "Failed to delete not existed topic: %s", name)
	default:
		writeFailure(w, err, "Failed to delete topic: %s, with exception: %s", name, err)
	}
}

func (c *Controller) getHealth(w http.ResponseWriter, req request) {
	measured := req.term.Lag.Table().MeasuredAt()
	if measured.IsZero() { // no lag measurement has run yet
		measured = req.term.StartTime()
	}
	if c.cfg.MaxLagAge == 0 || time.Since(measured) < c.cfg.MaxLagAge {
		writeText(w, http.StatusOK, "OK\n")
		return
	}
	writeText(w, http.StatusServiceUnavailable, "Unhealthy\n")
}

func (c *Controller) getValidation(w http.ResponseWriter, req request) {
	if req.arg(0) == "srcKafka" {
		discrepancy := controller.Discrepancy{}
		err := route.ErrNoSource
		if c.cfg.UseSource {
			discrepancy, err = req.term.Validator.Compare(req.Context())
		}
		switch {
		case errors.Is(err, route.ErrNoSource):
			writeText(w, http.StatusOK, "SrcKafkaValidationManager is not been initialized!")
		case err != nil:
			writeFailure(w, err, "Failed to compare with the source kafka cluster, with exception: %s", err)
		default:
			writeJSON(w, map[string]any{
				"numMissingTopics":             discrepancy.Missing,
				"numMismatchedTopics":          len(discrepancy.Mismatched),
				"numMismatchedTopicPartitions": discrepancy.Partitions,
				"mismatchedTopicPartitions":    discrepancy.Mismatched,
			})
		}
		return
	}
	v := req.term.Validator.Validate()
	writeJSON(w, map[string]any{
		"numTopics":                 v.Topics,
		"numTopicPartitions":        v.Partitions,
		"numOnlineTopicPartitions":  v.Online,
		"numOfflineTopicPartitions": v.Offline,
		"numErrorTopicPartitions":   v.Error,
		"numErrorTopics":            v.ErrorTopics,
		"IdealState":                v.Ideal,
		"ExternalView":              v.External,
	})
}

// lagOf returns the latest lag measurement of a partition. For a lagging partition, the result comes from Table.Lagging,
// and its Time field is an estimate.
func lagOf(t *controller.Term, p route.Partition) (lag.Sample, bool) {
	if sample, lagging := t.Lag.Table().Lagging(p, time.Now()); lagging {
		return sample, true
	}
	return t.Lag.Table().Latest(p)
}

// lagBody returns a partition's lag in the format of GET /offset.
func lagBody(l lag.Sample) map[string]any {
	return map[string]any{
		"latestOffset": l.End,
		"commitOffset": l.Committed,
		"timeStamp":    l.At.UnixMilli(),
		"lag":          l.Records,
		"lagTime":      int64(l.Time.Seconds()),
	}
}

func (*Controller) getOffset(w http.ResponseWriter, req request) {
	if len(req.args) == 0 {
		all := map[string]any{}
		for _, p := range req.term.State().Partitions() {
			if sample, ok := lagOf(req.term, p); ok {
				all[p.String()] = lagBody(sample)
			}
		}
		writeJSON(w, all)
		return
	}
	n, err := strconv.ParseInt(req.arg(1), 10, 32)
	if err != nil {
		writeException(w, req, notANumber("partition", req.arg(1)))
		return
	}
	sample, ok := lagOf(req.term, route.Partition{Topic: req.arg(0), Partition: int32(n)})
	if !ok {
		const text = "Failed to get offset for topic partition: %s:%d, with exception: it was not measured"
		writeText(w, http.StatusInternalServerError, text, req.arg(0), n)
		return
	}
	writeJSON(w, lagBody(sample))
}

func (*Controller) getNoProgress(w http.ResponseWriter, req request) {
	stalled := req.term.Lag.Table().Stalled()
	if len(stalled) == 0 {
		writeJSON(w, map[string]any{})
		return
	}
	var topics []map[string]any
	for _, p := range stalled {
		entry := map[string]any{"topic": p.Topic, "partition": p.Partition}
		if topic, view, err := req.term.Topics.Topic(p.Topic); err == nil {
			for worker := range topic.Assigned[p.Partition] {
				entry["idealWorker"] = worker
			}
			for worker := range view[p.Partition] {
				entry["actualWorker"] = worker
			}
		}
		topics = append(topics, entry)
	}
	writeJSON(w, map[string]any{"topics": topics})
}

func (*Controller) getBlacklist(w http.ResponseWriter, req request) {
	list := []map[string]any{}
	for _, p := range req.term.Partitions.Blacklisted() {
		list = append(list, map[string]any{"topic": p.Topic, "partition": p.Partition})
	}
	writeJSON(w, map[string]any{"blacklist": list})
}

func (*Controller) postBlacklist(w http.ResponseWriter, req request) {
	q := req.URL.Query()
	topic := q.Get("topic")
	partition := q.Get("partition")
	opt := q.Get("opt")
	if topic == "" || partition == "" || opt == "" {
		writeText(w, http.StatusBadRequest, "Parameter topic, partition and opt are required.")
		return
	}
	number, err := strconv.ParseInt(partition, 10, 32)
	if err != nil {
		writeText(w, http.StatusBadRequest, "Parameter partition should be Integer")
		return
	}
	off := opt == "blacklist"
	state := "OFFLINE"
	if !off {
		state = "ONLINE"
		if opt != "whitelist" {
			writeText(w, http.StatusBadRequest, "Invalid parameter opt")
			return
		}
	}
	err = req.term.Partitions.Blacklist(req.Context(), route.Partition{Topic: topic, Partition: int32(number)}, off)
	switch {
	case err == nil:
		writeText(w, http.StatusOK, "OK")
	case errors.Is(err, route.ErrAlready):
		writeText(w, http.StatusBadRequest, "Topic %s, partition %d already set %s", topic, number, state)
	case errors.Is(err, route.ErrNotFound):
		writeText(w, http.StatusBadRequest, "Topic %s, partition %d not exists in current route.", topic, number)
	default:
		writeFailure(w, err, "%s", err)
	}
}
