package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"

	"github.com/causeway-mirror/causeway/internal/route"
)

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

// translate returns the handler of GET /api/v1/offsets/translate. The response is always a list, even for a single offset.
func (s *Server) translate(translator Translator, limit scans) http.HandlerFunc {
	//nolint:contextcheck // the request carries the context
	return func(w http.ResponseWriter, r *http.Request) { s.translateWith(w, r, translator, limit) }
}

func (s *Server) translateWith(w http.ResponseWriter, r *http.Request, translator Translator, limit scans) {
	q := r.URL.Query()
	group := q.Get("group")
	topic := q.Get("topic")
	partition, err := parseNumber(q, "partition", 0)
	offset, err2 := parseNumber(q, "offset", -1)
	switch singleOffset := topic != "" && offset >= 0; {
	case err != nil || err2 != nil:
	case partition > math.MaxInt32:
		err = fmt.Errorf("query parameter partition: %d: must be at most %d", partition, math.MaxInt32)
	case group == "" && !singleOffset:
		err = errors.New("set either the query parameter \"group\", or both \"topic\" and \"offset\"") //nolint:err113 // only used as a message
	case group != "" && (topic != "" || offset >= 0 || q.Has("partition")):
		err = errors.New("query parameter \"group\" cannot be combined with \"topic\", \"partition\" or \"offset\"") //nolint:err113 // only used as a message
	}
	if err = errors.Join(err, err2, rejectRepeated(q)); err != nil {
		writeError(w, http.StatusUnprocessableEntity, "invalid", err.Error())
		return
	}
	r, cancel := s.slow(w, r, s.cfg.MaxWait)
	defer cancel()
	read := func() ([]route.Translation, error) {
		if group != "" {
			return translator.TranslateGroup(r.Context(), group)
		}
		one, err := translator.Translate(r.Context(), route.Partition{Topic: topic, Partition: int32(partition)}, route.Offset(offset))
		return []route.Translation{one}, err
	}
	if page, ok := scanPage(w, r, limit, translationLister(), read); ok {
		page.Partial = group != "" && s.deps.Identity.Role == "worker" // a worker translates only its own partitions
		respond(w, http.StatusOK, page)
	}
}
