package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/route"
)

func settingOperations() []operation {
	return []operation{
		{
			pattern: "POST /api/v1/topics/{topic}/pause",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, topicInPath, newSettings, settings.pauseTopic),
		},
		{
			pattern: "POST /api/v1/topics/{topic}/resume",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, topicInPath, newSettings, settings.resumeTopic),
		},
		{
			pattern: "PUT /api/v1/topics/{topic}/limits",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, parseTopicLimits, newSettings, settings.limitTopic),
		},
		{
			pattern: "POST /api/v1/topics/{topic}/partitions/{partition}/pause",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, partitionInPath, newSettings, settings.pausePartition),
		},
		{
			pattern: "POST /api/v1/topics/{topic}/partitions/{partition}/resume",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, partitionInPath, newSettings, settings.resumePartition),
		},
		{
			pattern: "PUT /api/v1/topics/{topic}/partitions/{partition}/limits",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, parsePartitionLimits, newSettings, settings.limitPartition),
		},
		{
			pattern: "POST /api/v1/topics/{topic}/partitions/{partition}/retry",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, partitionInPath, newSettings, settings.retry),
		},
		{
			pattern: "POST /api/v1/topics/{topic}/partitions/{partition}/reset",
			scope:   scopeAdmin,
			access:  accessOperator,
			handler: respondsEmpty(http.StatusAccepted, parseResetInput, newSettings, settings.reset),
		},
	}
}

// SettingsAdmin is the part of Admin that stores the settings and commands that the workers apply.
type SettingsAdmin interface {
	PauseRoute(ctx context.Context, on bool) error
	PauseTopic(ctx context.Context, topic string, on bool) error
	PausePartition(ctx context.Context, p route.Partition, on bool) error
	LimitTopic(ctx context.Context, topic string, l route.Limits) error
	LimitPartition(ctx context.Context, p route.Partition, l route.Limits) error
	Reset(ctx context.Context, p route.Partition, to route.OffsetSpec) error
	Retry(ctx context.Context, p route.Partition) error
}

// settings pauses, limits, retries and resets topics and partitions.
type settings struct {
	admin  SettingsAdmin
	mirror Mirror
}

func newSettings(ex *exchange) settings {
	return settings{admin: ex.admin, mirror: ex.route.deps.Mirror}
}

func (h settings) pauseTopic(ctx context.Context, topic string) error {
	return h.admin.PauseTopic(ctx, topic, true)
}

func (h settings) resumeTopic(ctx context.Context, topic string) error {
	return h.admin.PauseTopic(ctx, topic, false)
}

func (h settings) pausePartition(ctx context.Context, partition route.Partition) error {
	return h.admin.PausePartition(ctx, partition, true)
}

func (h settings) resumePartition(ctx context.Context, partition route.Partition) error {
	return h.admin.PausePartition(ctx, partition, false)
}

func (h settings) retry(ctx context.Context, partition route.Partition) error {
	return h.admin.Retry(ctx, partition)
}

type topicLimits struct {
	topic  string
	limits route.Limits
}

func parseTopicLimits(p *parser) topicLimits {
	return topicLimits{topic: topicInPath(p), limits: parseLimits(p)}
}

func (h settings) limitTopic(ctx context.Context, input topicLimits) error {
	return h.admin.LimitTopic(ctx, input.topic, input.limits)
}

type partitionLimits struct {
	partition route.Partition
	limits    route.Limits
}

func parsePartitionLimits(p *parser) partitionLimits {
	return partitionLimits{partition: partitionInPath(p), limits: parseLimits(p)}
}

func (h settings) limitPartition(ctx context.Context, input partitionLimits) error {
	return h.admin.LimitPartition(ctx, input.partition, input.limits)
}

// parseLimits parses rate limits, which replace the current ones. An omitted limit means unlimited.
func parseLimits(p *parser) route.Limits {
	body := jsonBody[struct {
		Records *float64 `json:"records_per_second"`
		Bytes   *float64 `json:"bytes_per_second"`
	}](p)
	if !p.failed() && body.Records == nil && body.Bytes == nil {
		p.failf("set records_per_second or bytes_per_second; 0 means unlimited")
	}

	unlimited := new(0.0)
	limits := route.Limits{
		RecordsPerSecond: *cmp.Or(body.Records, unlimited),
		BytesPerSecond:   *cmp.Or(body.Bytes, unlimited),
	}
	p.check(limits.Validate())
	return limits
}

type resetInput struct {
	partition route.Partition
	to        route.OffsetSpec
}

func parseResetInput(p *parser) resetInput {
	partition := partitionInPath(p)
	body := jsonBody[struct {
		To json.RawMessage `json:"to"`
	}](p)
	if p.failed() {
		return resetInput{}
	}
	to, err := decodeOffsetSpec(body.To)
	p.check(err)
	return resetInput{partition: partition, to: to}
}

// decodeOffsetSpec decodes the field "to" of a reset. An offset may be a JSON number or a string.
func decodeOffsetSpec(field json.RawMessage) (route.OffsetSpec, error) {
	if len(field) == 0 {
		return route.OffsetSpec{}, errors.New(`field "to" is required and must be earliest, latest, target, ` +
			"an offset, or a time such as 2006-01-02T15:04:05Z")
	}
	text := string(field)
	if text[0] == '"' {
		if err := json.Unmarshal(field, &text); err != nil {
			return route.OffsetSpec{}, fmt.Errorf("to: %w", err)
		}
	}
	return route.ParseOffsetSpec(text)
}

// reset immediately rejects an offset below the last known log start offset. The log start offset only increases, so
// such a reset could never succeed.
func (h settings) reset(ctx context.Context, input resetInput) error {
	if offset, ok := input.to.Offset(); ok {
		for _, partition := range h.mirror.Status().Partitions {
			if partition.Source() == input.partition && offset < partition.SourceStart {
				return invalidf(`field "to": offset %d is below the log start offset %d of the source`,
					offset, partition.SourceStart)
			}
		}
	}
	return h.admin.Reset(ctx, input.partition, input.to)
}
