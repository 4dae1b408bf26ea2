// Package human formats numbers and lists for messages that people read.
package human

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Count returns n with thousands separators, such as 1,234,567. A negative number means unknown and is shown as a dash.
func Count[N ~int64 | ~int | ~int32](n N) string {
	if n < 0 {
		return "-"
	}
	text := strconv.FormatInt(int64(n), 10)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// Plural returns n with a regular noun, such as "1 partition" or "2,000 partitions".
func Plural[N ~int64 | ~int | ~int32](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return Count(n) + " " + noun + "s"
}

// And joins names as a sentence does: "a, b and c".
func And(names []string) string {
	last := len(names) - 1
	if last < 1 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:last], ", ") + " and " + names[last]
}

// FirstNames joins the first names of a list, and counts the others.
func FirstNames(names []string) string {
	const shown = 10
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return AndMore(strings.Join(names[:shown], ", "), len(names)-shown)
}

// AndMore adds the number of omitted items to the text of the first ones, as in "orders and 1,200 more". It returns the
// text unchanged if the number is not positive.
func AndMore(first string, omitted int) string {
	if omitted <= 0 {
		return first
	}
	return first + " and " + Count(omitted) + " more"
}

// Bytes returns a size in the largest decimal unit in which it is at least 1, such as "4.2 kB".
func Bytes[N ~int64 | ~int | ~float64](size N) string {
	switch n := float64(size); {
	case n >= 1e12:
		return fmt.Sprintf("%.2f TB", n/1e12)
	case n >= 1e9:
		return fmt.Sprintf("%.2f GB", n/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.2f MB", n/1e6)
	case n >= 1e3:
		return fmt.Sprintf("%.1f kB", n/1e3)
	default:
		return fmt.Sprintf("%.0f B", n)
	}
}

// Throughput returns bytes per second, such as "5.40 MB/s".
func Throughput(bytesPerSecond float64) string { return Bytes(bytesPerSecond) + "/s" }

// Time returns a time in UTC, rounded down to a second. The zero time is unknown.
func Time(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return t.UTC().Format(time.DateTime) + " UTC"
}

// Duration returns d in its largest useful unit, rounded down, such as "26 s", "2 min" or "5 h".
func Duration(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}
