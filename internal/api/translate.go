package api

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/route"
)

func translateOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/offsets/translate",
			scope:   scopeLeader,
			access:  accessRead,
			pool:    poolScans,
			timeout: untilMaxWait,
			handler: respondsJSON(http.StatusOK, parseTranslateInput, newTranslations, translations.list),
		},
	}
}

// Translator translates source offsets to target offsets. It returns route.ErrNotFound for a partition that is not
// mirrored by this process or its cluster.
type Translator interface {
	Translate(ctx context.Context, p route.Partition, offset route.Offset) (route.Translation, error)
	// TranslateGroup translates the committed offsets of a consumer group on the source.
	TranslateGroup(ctx context.Context, group string) ([]route.Translation, error)
}

func translationLister() lister[route.Translation] {
	return lister[route.Translation]{
		key:  func(t *route.Translation) string { return fmt.Sprintf("%s/%010d", t.Topic, t.Partition) },
		text: func(t *route.Translation) []string { return []string{t.Topic, t.TargetTopic, t.Reason} },
		sorts: map[string]func(a, b *route.Translation) int{
			"topic": func(a, b *route.Translation) int { return cmp.Compare(a.Topic, b.Topic) },
		},
	}
}

// translateInput has either a group, or a partition and an offset.
type translateInput struct {
	group     string
	partition route.Partition
	offset    route.Offset
	page      page
}

func parseTranslateInput(params *parser) translateInput {
	group := params.text("group")
	topic := topicInQuery(params)
	partition := params.number("partition", 0)
	offset := params.number("offset", -1)

	switch {
	case params.failed():
	case partition > math.MaxInt32:
		params.failf("query parameter partition: %d: must be at most %d", partition, math.MaxInt32)
	case group == "" && (topic == "" || offset < 0):
		params.failf(`set either the query parameter "group", or both "topic" and "offset"`)
	case group != "" && (topic != "" || offset >= 0 || params.query.Has("partition")):
		params.failf(`query parameter "group" cannot be combined with "topic", "partition" or "offset"`)
	}
	return translateInput{
		group:     group,
		partition: route.Partition{Topic: topic, Partition: int32(partition)},
		offset:    route.Offset(offset),
		page:      translationLister().parsePage(params),
	}
}

// translations serves the results of a Translator.
type translations struct {
	translator Translator
	role       string // of this process
}

func newTranslations(ex *exchange) translations {
	return translations{translator: ex.route.deps.Translator, role: ex.route.deps.Identity.Role}
}

func newWorkerTranslations(ex *exchange) translations {
	return translations{translator: ex.route.deps.Worker, role: ex.route.deps.Identity.Role}
}

// list returns a list even for a single offset.
func (h translations) list(ctx context.Context, input translateInput) (List[route.Translation], error) {
	all, err := h.translate(ctx, input)
	if err != nil {
		return List[route.Translation]{}, err
	}
	out, err := translationLister().list(all, input.page)
	out.Partial = input.group != "" && h.role == "worker" // a worker translates only its own partitions
	return out, err
}

func (h translations) translate(ctx context.Context, input translateInput) ([]route.Translation, error) {
	if input.group != "" {
		return h.translator.TranslateGroup(ctx, input.group)
	}
	one, err := h.translator.Translate(ctx, input.partition, input.offset)
	return []route.Translation{one}, err
}
