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

// Throughput returns bytes per second as MB/s (10^6). A low rate has a smaller unit, so that it is not rounded to zero.
func Throughput(bytesPerSecond float64) string {
	switch {
	case bytesPerSecond >= 1e5:
		return fmt.Sprintf("%.2f MB/s", bytesPerSecond/1e6)
	case bytesPerSecond >= 1e3:
		return fmt.Sprintf("%.1f kB/s", bytesPerSecond/1e3)
	}
	return fmt.Sprintf("%.0f B/s", bytesPerSecond)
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
