package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/controller/schemasync"
)

func schemaOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/schemas",
			scope:   scopeAdmin,
			access:  accessRead,
			handler: respondsJSON(http.StatusOK, parseSubjectsInput, newSubjectReader, subjectReader.list),
		},
	}
}

// SchemaReporter reports on the schema sync of a route.
type SchemaReporter interface {
	// Report returns the latest comparison of the two registries. It does no I/O. The server does not modify the result.
	Report() schemasync.Report
}

// SubjectList is the response of GET /api/v1/schemas.
type SubjectList struct {
	List[schemasync.Subject]
	SchemaSync
}

// SchemaSync describes the schema sync of the whole route. The filters of a request do not affect it.
// schemasync.Report documents the fields that both types have.
type SchemaSync struct {
	Enabled    bool                     `json:"enabled"`
	Ended      bool                     `json:"ended"`
	Source     schemasync.RegistryState `json:"source,omitzero"`
	Target     schemasync.RegistryState `json:"target,omitzero"`
	ComparedAt time.Time                `json:"compared_at,omitzero"`
	// AgeSeconds is the time since ComparedAt on the leader's clock. It is -1 if ComparedAt is zero.
	AgeSeconds float64                  `json:"age_seconds"`
	States     map[schemasync.State]int `json:"states"` // the number of subjects in each state
}

// SubjectStates returns the values of the query parameter state, from best to worst.
func SubjectStates() []string {
	var names []string
	for _, state := range schemasync.States() {
		names = append(names, string(state))
	}
	return names
}

func subjectLister() lister[schemasync.Subject] {
	states := schemasync.States()
	severity := func(s *schemasync.Subject) int { return slices.Index(states, s.State) }
	return lister[schemasync.Subject]{
		key: func(s *schemasync.Subject) string { return s.Name },
		text: func(s *schemasync.Subject) []string {
			return []string{s.Name, s.TargetName, s.Topic, string(s.State), s.Reason}
		},
		sorts: map[string]func(a, b *schemasync.Subject) int{
			"subject":  func(a, b *schemasync.Subject) int { return cmp.Compare(a.Name, b.Name) },
			"topic":    func(a, b *schemasync.Subject) int { return cmp.Compare(a.Topic, b.Topic) },
			"state":    func(a, b *schemasync.Subject) int { return cmp.Compare(severity(a), severity(b)) },
			"versions": func(a, b *schemasync.Subject) int { return cmp.Compare(a.Versions, b.Versions) },
		},
	}
}

type subjectsInput struct {
	topic string           // "" means all subjects
	state schemasync.State // "" means all states
	page  page
}

func parseSubjectsInput(p *parser) subjectsInput {
	return subjectsInput{
		topic: topicInQuery(p),
		state: schemasync.State(p.emptyOrOneOf("state", SubjectStates())),
		page:  subjectLister().parsePage(p),
	}
}

func (input *subjectsInput) selects(subject *schemasync.Subject) bool {
	topicMatches := input.topic == "" || subject.Topic == input.topic
	stateMatches := input.state == "" || subject.State == input.state
	return topicMatches && stateMatches
}

// subjectReader serves the results of schema sync.
type subjectReader struct {
	reporter SchemaReporter // nil if schema sync is off
}

func newSubjectReader(ex *exchange) subjectReader {
	return subjectReader{reporter: ex.route.deps.Schemas}
}

func (h subjectReader) list(_ context.Context, input subjectsInput) (SubjectList, error) {
	var report schemasync.Report
	if h.reporter != nil {
		report = h.reporter.Report()
	}

	// Concurrent requests can share report.Subjects, so the selected subjects are copied.
	var selected []schemasync.Subject
	for i := range report.Subjects {
		if input.selects(&report.Subjects[i]) {
			selected = append(selected, report.Subjects[i])
		}
	}

	subjects, err := subjectLister().list(selected, input.page)
	if err != nil {
		return SubjectList{}, err
	}
	return SubjectList{List: subjects, SchemaSync: summarizeSchemaSync(&report)}, nil
}

func summarizeSchemaSync(report *schemasync.Report) SchemaSync {
	summary := SchemaSync{
		Enabled:    report.Enabled,
		Ended:      report.Ended,
		Source:     report.Source,
		Target:     report.Target,
		ComparedAt: report.ComparedAt,
		AgeSeconds: -1,
		States:     map[schemasync.State]int{},
	}
	if !report.ComparedAt.IsZero() {
		summary.AgeSeconds = max(0, time.Since(report.ComparedAt).Seconds())
	}
	for i := range report.Subjects {
		summary.States[report.Subjects[i].State]++
	}
	return summary
}
