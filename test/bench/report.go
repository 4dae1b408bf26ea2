package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// report is the generated document section for one benchmark.
type report struct {
	conditions string // when and where the benchmark ran
	about      string // description of the cases
	results    table
	ratios     table
}

func newReport(about string) *report {
	return &report{
		about:   about,
		results: table{head: []string{"case", "mirror", "records/s", "records per CPU s", "source broker CPU", "target broker CPU", "resident MB", "peak MB", "runs", "remarks"}},
		ratios:  table{head: []string{"case", "ratio", "records/s", "records per CPU s", "source broker CPU", "target broker CPU"}},
	}
}

// add adds the results of a finished benchmark case to the report. It adds each mirror's median values, and the ratios
// between selected pairs of mirrors.
func (r *report) add(s *series) {
	for _, name := range s.order {
		results := s.results[name]
		if len(results) == 0 { // the benchmark was interrupted before this mirror ran
			continue
		}
		f := columns(results)
		r.results.add(s.name, name, thousands(median(known(f.rate))), thousands(median(known(f.perCPU))),
			decimal(median(known(f.sourceCost)), 2), decimal(median(known(f.targetCost)), 2),
			thousands(median(known(f.resident))), thousands(median(known(f.peak))), strconv.Itoa(len(results)), notes(results))
	}
	for _, p := range s.compare {
		if len(s.results[p[0]]) == 0 || len(s.results[p[1]]) == 0 {
			continue
		}
		a, b := columns(s.results[p[0]]), columns(s.results[p[1]])
		r.ratios.add(s.name, p[0]+" / "+p[1], ratios(a.rate, b.rate).String(), ratios(a.perCPU, b.perCPU).String(),
			ratios(a.sourceCost, b.sourceCost).String(), ratios(a.targetCost, b.targetCost).String())
	}
}

// String renders the section as Markdown.
func (r *report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n%s\n\n%s", r.conditions, r.about, r.results.String())
	if len(r.ratios.rows) > 0 {
		fmt.Fprintf(&b, "\nRatios between consecutive runs: median (min–max).\n\n%s", r.ratios.String())
	}
	return b.String()
}

// resultColumns holds one column for each measured quantity. A column has one value per benchmark run, in run order.
type resultColumns struct{ rate, perCPU, sourceCost, targetCost, resident, peak []float64 }

func columns(results []result) resultColumns {
	var f resultColumns
	for _, r := range results {
		f.rate = append(f.rate, r.rate)
		f.perCPU = append(f.perCPU, r.perCPU)
		f.sourceCost = append(f.sourceCost, r.sourceCost)
		f.targetCost = append(f.targetCost, r.targetCost)
		f.resident = append(f.resident, r.resident)
		f.peak = append(f.peak, r.peak)
	}
	return f
}

// notes summarizes the distinct problems of the runs. If a problem did not occur in every run, the number of affected
// runs is included.
func notes(results []result) string {
	var order []string
	times := map[string]int{}
	for _, r := range results {
		if r.note == "" {
			continue
		}
		if times[r.note] == 0 {
			order = append(order, r.note)
		}
		times[r.note]++
	}
	for i, note := range order {
		text := strings.ReplaceAll(note, "|", "/") // a pipe would end the table cell
		if times[note] < len(results) {
			text = fmt.Sprintf("%d of %d: %s", times[note], len(results), text)
		}
		order[i] = text
	}
	return strings.Join(order, "; ")
}

// section replaces one benchmark's section of a document. HTML comments mark the start and end of the section. If the
// document has no such section, the section is appended.
func section(document, part, text string) (string, error) {
	begin, end := fmt.Sprintf("<!-- bench %s: generated, begin -->", part), fmt.Sprintf("<!-- bench %s: generated, end -->", part)
	text = "\n" + strings.TrimSpace(text) + "\n"
	head, rest, found := strings.Cut(document, begin)
	if !found {
		if document != "" && !strings.HasSuffix(document, "\n") {
			document += "\n"
		}
		return document + "\n## " + part + "\n\n" + begin + text + end + "\n", nil
	}
	_, tail, found := strings.Cut(rest, end)
	if !found {
		return "", fmt.Errorf("the section of part %s has no end delimiter", part)
	}
	return head + begin + text + end + tail, nil
}

// writeSection atomically updates one benchmark's section in a document, creating the document if needed.
func writeSection(path, part, text string) error {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("read document: %w", err)
	}
	changed, err := section(string(old), part, text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	temporary := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".new")
	if err := os.WriteFile(temporary, []byte(changed), 0o644); err != nil {
		return fmt.Errorf("write document: %w", err)
	}
	return os.Rename(temporary, path)
}
