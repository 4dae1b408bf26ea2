package main

import (
	"context"
	"strconv"
)

// schemaFigure is a row of the table about schema sync.
type schemaFigure struct{ unit, name, goal string }

func (f schemaFigure) format(value float64) string {
	if f.unit == "max-s" {
		return decimal(value, 1)
	}
	return thousands(value)
}

// schemas measures schema sync between fake registries.
func (l *testEnv) schemas(ctx context.Context) (*report, error) {
	const pkg = "controller/schemasync"
	idle := []schemaFigure{
		{"source-requests", "requests to the source", "≤ 100"},
		{"target-requests", "requests to the target", "≤ 100"},
		{"writes", "writes", "0"},
	}
	cases := []struct {
		name    string
		bench   bench
		figures []schemaFigure
	}{
		{"first copy", bench{pkg, "^BenchmarkCopy$", 1}, []schemaFigure{
			{"sync-versions/s", "sync, versions per second", "–"},
			{"loop-versions/s", "loop, versions per second", "–"},
			{"percent-of-loop", "sync / loop, %", "≥ 80"},
		}},
		{"idle round, Confluent", bench{pkg, "^BenchmarkIdleRound$/^Confluent$", 3}, idle},
		{"idle round, AxonOps", bench{pkg, "^BenchmarkIdleRound$/^AxonOps$", 3}, idle},
		{"idle round, Karapace to Confluent", bench{pkg, "^BenchmarkIdleRound$/^Karapace$", 3}, idle},
		{"new schema", bench{pkg, "^BenchmarkNewSchema$", 3}, []schemaFigure{{"max-s", "longest time to the target, s", "≤ 10"}}},
	}
	if err := cases[0].bench.build(ctx, l); err != nil {
		return nil, err
	}

	rep := &report{
		about: "The source has 10,000 Avro versions in 1,000 subjects. Both registries are fakes in the process of the sync, " +
			"and are reached over loopback HTTP.",
		results: table{head: []string{"case", "measurement", "median", "goal", "runs"}},
	}
	for _, measured := range cases {
		all := map[string][]float64{}
		for range l.opts.pairs {
			metrics, err := measured.bench.run(ctx, l)
			if err != nil {
				return nil, err
			}
			for unit, value := range metrics {
				all[unit] = append(all[unit], value)
			}
		}
		for _, shown := range measured.figures {
			values := all[shown.unit]
			rep.results.add(measured.name, shown.name, shown.format(median(values)), shown.goal, strconv.Itoa(len(values)))
		}
	}
	return rep, nil
}
