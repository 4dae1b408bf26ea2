package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// ticksPerSecond is USER_HZ, the unit of CPU times in /proc on all architectures that Go supports.
const ticksPerSecond = 100

// usage is the resource use of a process.
type usage struct {
	cpu      float64 // user and system seconds
	resident float64 // MB of 2^20 bytes
	peak     float64 // peak resident MB
}

// usageOf reads the resource use of a running process from /proc.
func usageOf(pid int) (usage, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return usage{}, err
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return usage{}, err
	}
	u := usage{resident: kilobytes(string(status), "VmRSS") / 1024, peak: kilobytes(string(status), "VmHWM") / 1024}
	u.cpu, err = cpuSeconds(string(stat))
	return u, err
}

// cpuSeconds parses user and system time from /proc/PID/stat. The program name, in parentheses, may contain any
// character.
func cpuSeconds(stat string) (float64, error) {
	const user, system = 11, 12 // field indexes after the name
	end := strings.LastIndexByte(stat, ')')
	fields := strings.Fields(stat[end+1:])
	if end < 0 || len(fields) <= system {
		return 0, errors.New("read /proc stat: too few fields")
	}
	u, errUser := strconv.ParseFloat(fields[user], 64)
	s, errSystem := strconv.ParseFloat(fields[system], 64)
	return (u + s) / ticksPerSecond, errors.Join(errUser, errSystem)
}

// kilobytes parses one value of /proc/PID/status or /proc/meminfo. It returns 0 if the key is missing, as it is for a
// zombie process.
func kilobytes(text, key string) float64 {
	value := field(text, key)
	n, err := strconv.ParseFloat(strings.TrimSuffix(value, " kB"), 64)
	if err != nil {
		return 0
	}
	return n
}

// field returns the rest of the line that starts with "key:".
func field(text, key string) string {
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(line, ":")
		if ok && strings.TrimSpace(name) == key {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// busyFor is the sampling period of busyCores.
const busyFor = 3 * time.Second

// busyCores returns the number of cores that other processes keep busy, or 0 if unknown. It does not use the load
// average, which would still include the previous benchmark.
func busyCores(ctx context.Context) float64 {
	before := busySeconds(read("/proc/stat"))
	startTime := time.Now()
	select {
	case <-ctx.Done():
		return 0
	case <-time.After(busyFor):
	}
	return (busySeconds(read("/proc/stat")) - before) / time.Since(startTime).Seconds()
}

// busySeconds returns the total busy time of all cores from the contents of /proc/stat.
func busySeconds(stat string) float64 {
	const idle, ioWait, steal = 3, 4, 7 // columns: user nice system idle iowait irq softirq steal …
	first, _, _ := strings.Cut(stat, "\n")
	fields := strings.Fields(strings.TrimPrefix(first, "cpu "))
	var ticks float64
	for i, f := range fields {
		if n, err := strconv.ParseFloat(f, 64); err == nil && i != idle && i != ioWait && i <= steal {
			ticks += n
		}
	}
	return ticks / ticksPerSecond
}
