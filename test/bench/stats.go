package main

import (
	"math"
	"slices"
)

// median returns the median, or NaN if there are no values.
func median(values []float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}

// quantile returns the q-quantile by the nearest-rank method, or NaN if there are no values.
func quantile(values []float64, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	at := int(math.Ceil(q*float64(len(sorted)))) - 1
	return sorted[min(max(at, 0), len(sorted)-1)]
}

// spread summarizes the ratios between paired measurements.
type spread struct{ median, low, high float64 }

// ratios divides a by b pairwise, skipping pairs with a missing value (NaN). If no pair remains, all fields are NaN.
func ratios(a, b []float64) spread {
	var quotients []float64
	for i := range min(len(a), len(b)) {
		if q := a[i] / b[i]; !math.IsNaN(q) && !math.IsInf(q, 0) {
			quotients = append(quotients, q)
		}
	}
	if len(quotients) == 0 {
		return spread{math.NaN(), math.NaN(), math.NaN()}
	}
	return spread{median(quotients), slices.Min(quotients), slices.Max(quotients)}
}

// known returns the values that are not NaN.
func known(values []float64) []float64 {
	return slices.DeleteFunc(slices.Clone(values), math.IsNaN)
}
