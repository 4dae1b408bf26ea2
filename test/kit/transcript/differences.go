package transcript

import (
	"bufio"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
)

// Difference is an allowed deviation from a recorded response. In the file, its fields are separated by tabs: section,
// method, path, aspect, value, reason.
type Difference struct {
	Line                  int
	Section, Method, Path string // section * matches any section
	Aspect                string // status, text, prefix, pattern, order, replace, cause or workers
	Value                 string
	Reason                string
	used                  bool
}

// reasons matches the valid reasons why Causeway's response may differ from uReplicator's. A reason can be the ID of a
// uReplicator defect (UW, UK, UC, UM or UX and a number). The reason "jvm" means that a plain message replaces a Java
// exception text. The reason "hash" means that uReplicator's order came from a hash table. The reason "pool" means
// that Causeway has one pool of workers and one route for each pipeline.
var reasons = regexp.MustCompile(`^((UW|UK|UC|UM|UX)\d+|jvm|hash|pool)$`)

// Differences reads a file of differences. Empty lines and those that begin with # are comments.
func Differences(path string) ([]*Difference, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var out []*Difference
	lines := bufio.NewScanner(f)
	for n := 1; lines.Scan(); n++ {
		text := lines.Text()
		if text == "" || text[0] == '#' {
			continue
		}
		fields := strings.Split(text, "\t")
		if len(fields) != 6 {
			return nil, fmt.Errorf("%s, line %d: %d fields, want section, method, path, aspect, value, reason", path, n, len(fields))
		}
		d := &Difference{Line: n, Section: fields[0], Method: fields[1], Path: fields[2], Aspect: fields[3], Value: fields[4], Reason: fields[5]}
		if !reasons.MatchString(d.Reason) {
			return nil, fmt.Errorf("%s, line %d: invalid reason %q", path, n, d.Reason)
		}
		out = append(out, d)
	}
	return out, lines.Err()
}

// Unused returns the line numbers of the allowed differences that never occurred in a response.
func Unused(all []*Difference) (unused []int) {
	for _, d := range all {
		if !d.used {
			unused = append(unused, d.Line)
		}
	}
	return unused
}

func (d *Difference) concerns(c Call) bool {
	return (d.Section == "*" || d.Section == c.Section) && d.Method == c.Method && d.Path == c.Path
}

// Compare describes how a response differs from the recorded response, ignoring the allowed differences. It marks each
// allowed difference that actually occurs as used.
func Compare(c Call, a Response, allowed []*Difference) (string, error) {
	var mine []*Difference
	for _, d := range allowed {
		if d.concerns(c) {
			mine = append(mine, d)
		}
	}
	differs, err := compare(c, a, mine)
	if err != nil || differs != "" {
		return differs, err
	}
	for i, d := range mine {
		without := append(append([]*Difference{}, mine[:i]...), mine[i+1:]...)
		if differs, err = compare(c, a, without); err != nil {
			return "", err
		}
		d.used = d.used || differs != ""
	}
	return "", nil
}

func compare(c Call, a Response, mine []*Difference) (string, error) {
	orderless := false
	for _, d := range mine {
		value, err := strconv.Unquote(`"` + d.Value + `"`)
		if err != nil {
			return "", fmt.Errorf("line %d: value: %w", d.Line, err)
		}
		switch d.Aspect {
		case "status":
			if c.Status, err = strconv.Atoi(value); err != nil {
				return "", fmt.Errorf("line %d: status: %w", d.Line, err)
			}
		case "text":
			c.JSON, c.Text = nil, value
		case "prefix":
			if !strings.HasPrefix(c.Text, value) {
				continue // this allowed difference is for another call with the same path
			}
			if !strings.HasPrefix(a.Body, value) {
				return fmt.Sprintf("body %q, want it to begin with %q", a.Body, value), nil
			}
			c.Text = a.Body
		case "pattern":
			if ok, err := regexp.MatchString("^(?s:"+value+")$", a.Body); err != nil || !ok {
				return fmt.Sprintf("body %q, want it to match %q", a.Body, value), err
			}
			c.JSON, c.Text = nil, a.Body
		case "order":
			orderless = true
		default:
			if err = rewriteJSON(d.Aspect, value, &c, &a); err != nil {
				return "", fmt.Errorf("line %d: %w", d.Line, err)
			}
		}
	}
	return c.Differs(a, orderless), nil
}
