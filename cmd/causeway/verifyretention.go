package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// cleanup describes which records a topic keeps. The zero value is a topic whose configs cannot be read: no missing record is excused.
type cleanup struct {
	known     bool
	compacted bool
	expired   time.Time // retention.ms allows the broker to delete older records; zero if there is no time limit
	bytes     int64     // retention.bytes; 0 or less if there is no size limit
}

// expires reports whether the topic's broker may already delete a record with this timestamp, in milliseconds.
func (r cleanup) expires(timestamp int64) bool {
	return !r.expired.IsZero() && timestamp >= 0 && timestamp < r.expired.UnixMilli()
}

// satisfiedBy reports whether a partition of this size holds as much as retention.bytes keeps.
func (r cleanup) satisfiedBy(bytes int64) bool { return r.bytes > 0 && bytes >= r.bytes }

// retentions reads the cleanup configs of topics. A topic for which the principal lacks the DescribeConfigs ACL is not in the result.
func (s *side) retentions(ctx context.Context, topics []string) (map[string]cleanup, error) {
	all := map[string]cleanup{}
	if len(topics) == 0 {
		return all, nil
	}
	described, err := s.admin.DescribeTopicConfigs(ctx, topics...)
	if errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed) {
		// kadm fails the whole request for one topic.
		return s.retentionsOneByOne(ctx, topics)
	}
	if err != nil {
		return nil, fmt.Errorf("describe topic configs on the %s: %w", s.name, err)
	}
	for _, topic := range described {
		configs := map[string]string{}
		for _, c := range topic.Configs {
			configs[c.Key] = c.MaybeValue()
		}
		if topic.Err == nil {
			all[topic.Name] = parseRetention(configs, time.Now())
		}
	}
	return all, nil
}

func (s *side) retentionsOneByOne(ctx context.Context, topics []string) (map[string]cleanup, error) {
	all := map[string]cleanup{}
	if len(topics) == 1 {
		return all, nil
	}
	for _, topic := range topics {
		one, err := s.retentions(ctx, []string{topic})
		if err != nil {
			return nil, err
		}
		all[topic] = one[topic]
	}
	return all, nil
}

func parseRetention(configs map[string]string, now time.Time) cleanup {
	policy := configs["cleanup.policy"]
	r := cleanup{known: true, compacted: strings.Contains(policy, "compact")}
	if !strings.Contains(policy, "delete") {
		return r
	}
	if ms, err := strconv.ParseInt(configs["retention.ms"], 10, 64); err == nil && ms >= 0 && ms < now.UnixMilli() {
		r.expired = time.UnixMilli(now.UnixMilli() - ms)
	}
	if bytes, err := strconv.ParseInt(configs["retention.bytes"], 10, 64); err == nil {
		r.bytes = bytes
	}
	return r
}
