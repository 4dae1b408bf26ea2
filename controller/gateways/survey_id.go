package gateways

import (
	"strconv"
	"strings"
)

// surveyID identifies a request for surveys. Gateways treat its text as opaque.
type surveyID struct {
	term   string // random, so that the surveys for an earlier leader never count
	number int64
}

// String returns the value of clientswitch.Directive.SurveyID.
func (id surveyID) String() string { return id.term + "-" + strconv.FormatInt(id.number, 10) }

// satisfiedBy reports whether a survey has begun after this request.
func (id surveyID) satisfiedBy(reported string) bool {
	term, digits, _ := strings.Cut(reported, "-")
	number, err := strconv.ParseInt(digits, 10, 64)
	return err == nil && term == id.term && number >= id.number
}
