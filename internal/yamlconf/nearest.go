package yamlconf

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// hint suggests the closest known key, or lists all known keys if none is close.
func hint(name string, known map[string]reflect.Type) string {
	names := slices.Sorted(maps.Keys(known))
	if len(names) == 0 {
		return ", this section has no keys"
	}
	best, near := nearest(name, names)
	if !near {
		return ", valid keys are " + strings.Join(names, ", ") + "; the closest is \"" + best + "\""
	}
	return ", did you mean \"" + best + "\"?"
}

// DidYouMean returns a suggestion to append to an "unknown name" error, or "" if no known name is close. The suggested
// name is shown with prefix, such as "--".
func DidYouMean(name string, known []string, prefix string) string {
	best, near := nearest(name, known)
	if !near {
		return ""
	}
	return ", did you mean \"" + prefix + best + "\"?"
}

// nearest returns the known name with the smallest edit distance, and whether it is close enough to be a likely typo.
func nearest(name string, known []string) (best string, near bool) {
	if len(known) == 0 {
		return "", false
	}
	best = slices.MinFunc(known, func(a, b string) int { return Distance(name, a) - Distance(name, b) })
	return best, Distance(name, best) <= max(len(name), len(best))/2 || strings.HasPrefix(best, name)
}

// Distance returns the edit distance between two names: the number of insertions, deletions, substitutions and swaps of
// adjacent characters. It ignores case and treats - and _ as equal.
func Distance(first, second string) int {
	plain := strings.NewReplacer("-", "_")
	first = plain.Replace(strings.ToLower(first))
	second = plain.Replace(strings.ToLower(second))
	rows := make([][]int, len(first)+1)
	for i := range rows {
		rows[i] = make([]int, len(second)+1)
		rows[i][0] = i
	}
	for j := range rows[0] {
		rows[0][j] = j
	}
	for i := 1; i <= len(first); i++ {
		for j := 1; j <= len(second); j++ {
			cost := 1
			if first[i-1] == second[j-1] {
				cost = 0
			}
			rows[i][j] = min(rows[i-1][j]+1, rows[i][j-1]+1, rows[i-1][j-1]+cost)
			if i > 1 && j > 1 && first[i-1] == second[j-2] && first[i-2] == second[j-1] {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(first)][len(second)]
}
