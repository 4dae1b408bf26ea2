package main

import (
	"regexp"
	"strings"
)

// zero is 0 while Prometheus scrapes one of the selected routes. Unlike vector(0), it is empty if scraping is broken, so
// a panel does not report "no errors" about processes that it cannot see.
const zero = "0 * max(causeway_route_info" + ofRoute + ")"

// zeroFor returns zero, with the value "none" for each label in the legend.
func zeroFor(legend string) string {
	expr := zero
	for _, m := range regexp.MustCompile(`{{(\w+)}}`).FindAllStringSubmatch(legend, -1) {
		expr = `label_replace(` + expr + `, "` + m[1] + `", "none", "", "")`
	}
	return expr
}

// orZero marks a panel of gauges that have no series while their value is 0.
func (p panel) orZero() panel {
	p.zero = true
	return p
}

// absent sets the text that a panel shows if it has no series. Use it where 0 would be wrong, such as for the time until
// a certificate expires.
func (p panel) absent(text string) panel {
	p.noValue = text
	return p
}

// expr returns the expression of one of the panel's queries. Many counters have no series before their first increase,
// so a query for a counter returns 0 instead of nothing, unless the panel has a text for that case.
func (p panel) expr(q query) string {
	if p.zero || (p.noValue == "" && strings.Contains(q.expr, "_total{route=~")) {
		return "(" + q.expr + ") or on () " + zeroFor(q.legend)
	}
	return q.expr
}
