package api

import (
	"context"
	"fmt"
	"net/http"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/route"
)

func gapOperations() []operation {
	return []operation{
		{
			pattern:  "GET /api/v1/gaps",
			scope:    scopeAdmin,
			access:   accessRead,
			pool:     poolInspections,
			requires: requireCutovers,
			timeout:  cutoverTimeout,
			handler:  respondsJSON(http.StatusOK, parseGapsInput, newKnownGaps, knownGaps.list),
		},
		{
			pattern:  "POST /api/v1/gaps/accept",
			scope:    scopeAdmin,
			access:   accessOperator,
			requires: requireCutovers,
			timeout:  cutoverTimeout,
			handler:  respondsJSON(http.StatusOK, parseAcceptGaps, newKnownGaps, knownGaps.accept),
		},
		{
			// The request changes nothing, but only operators may read the contents of records.
			pattern:  "POST /api/v1/gaps/records",
			scope:    scopeAdmin,
			access:   accessOperator,
			audit:    auditLogOnly,
			pool:     poolScans,
			requires: requireCutovers,
			timeout:  cutoverTimeout,
			handler:  respondsJSON(http.StatusOK, jsonBody[gaps.Gap], newKnownGaps, knownGaps.records),
		},
	}
}

// Gaps lists, accepts and reads the known gaps of a route.
type Gaps interface {
	CheckSource(ctx context.Context) error
	Gaps(ctx context.Context) ([]gaps.Gap, error)
	AcceptGaps(ctx context.Context, listed []gaps.Gap) error
	GapRecords(ctx context.Context, g gaps.Gap) (boundary.GapPage, error)
}

// AcceptGaps is the request to accept known gaps, and its response.
type AcceptGaps struct {
	Gaps []gaps.Gap `json:"gaps"` // as they were listed
}

// knownGaps serves the known gaps of a route.
type knownGaps struct{ gaps Gaps }

func newKnownGaps(ex *exchange) knownGaps { return knownGaps{gaps: ex.route.deps.Gaps} }

func gapLister() lister[gaps.Gap] {
	return lister[gaps.Gap]{
		key: func(g *gaps.Gap) string {
			return fmt.Sprintf("%s/%010d/%019d/%s/%s/%s", g.Topic, g.Partition, g.From, g.Cluster, g.Kind, g.TopicID)
		},
		text: func(g *gaps.Gap) []string { return []string{g.Topic, g.ClusterTopic, g.Cluster, string(g.Kind)} },
	}
}

type gapsInput struct {
	page        page
	isFirstPage bool
}

func parseGapsInput(p *parser) gapsInput {
	return gapsInput{page: gapLister().parsePage(p), isFirstPage: !p.query.Has("after")}
}

func (h knownGaps) list(ctx context.Context, input gapsInput) (List[gaps.Gap], error) {
	if input.isFirstPage { // the later pages belong to the same measurement
		if err := h.gaps.CheckSource(ctx); err != nil {
			return List[gaps.Gap]{}, err
		}
	}
	all, err := h.gaps.Gaps(ctx)
	if err != nil {
		return List[gaps.Gap]{}, err
	}
	return gapLister().list(all, input.page)
}

func parseAcceptGaps(p *parser) AcceptGaps {
	body := jsonBody[AcceptGaps](p)
	if !p.failed() && len(body.Gaps) == 0 {
		p.check(&route.InvalidError{Key: "gaps", Value: "[]", Reason: "must have at least one gap of GET /api/v1/gaps"})
	}
	return body
}

func (h knownGaps) accept(ctx context.Context, input AcceptGaps) (AcceptGaps, error) {
	return input, h.gaps.AcceptGaps(ctx, input.Gaps)
}

func (h knownGaps) records(ctx context.Context, gap gaps.Gap) (boundary.GapPage, error) {
	return h.gaps.GapRecords(ctx, gap)
}
