package transcript

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"strings"
)

// rewriteJSON applies an allowed difference to a call with a JSON body, and to its response.
//
//   - replace: the value is "OLD => NEW". OLD is replaced in the recorded body, written compactly and with sorted keys.
//   - cause: the generic description of a recorded 500 is replaced by one that matches the value, a regular expression.
//   - workers: the value is the prefix of the workers' names. It does not matter which worker has which partition.
func rewriteJSON(aspect, value string, c *Call, a *Response) error {
	switch aspect {
	case "replace":
		old, replacement, _ := strings.Cut(value, " => ")
		text, err := json.Marshal(c.JSON)
		if err != nil {
			return err
		}
		c.JSON = nil // the recorded map is shared with other comparisons
		return json.Unmarshal([]byte(strings.ReplaceAll(string(text), old, replacement)), &c.JSON)
	case "cause":
		var got struct{ Description string }
		_ = json.Unmarshal([]byte(a.Body), &got) // other calls with this path return text
		matches, err := regexp.MatchString(value, got.Description)
		if matches && c.Status == http.StatusInternalServerError && c.JSON != nil {
			c.JSON = maps.Clone(c.JSON)
			c.JSON["description"] = got.Description
		}
		return err
	case "workers":
		var got map[string]any
		if err := json.Unmarshal([]byte(a.Body), &got); err != nil {
			return fmt.Errorf("body %q: %w", a.Body, err)
		}
		text, err := json.Marshal(mergeWorkers(got, value))
		c.JSON, a.Body = mergeWorkers(c.JSON, value), string(text)
		return err
	}
	return fmt.Errorf("unknown aspect %q", aspect)
}

// mergeWorkers merges all keys that start with prefix into one key, at every depth. It adds numbers and joins objects.
func mergeWorkers(object map[string]any, prefix string) map[string]any {
	out := map[string]any{}
	for key, value := range object {
		if strings.HasPrefix(key, prefix) {
			key = prefix
		}
		switch v := value.(type) {
		case map[string]any:
			merged := mergeWorkers(v, prefix)
			before, _ := out[key].(map[string]any)
			maps.Copy(merged, before)
			out[key] = merged
		case float64:
			before, _ := out[key].(float64)
			out[key] = before + v
		default:
			if before, twice := out[key]; twice { // a partition with two workers must not match a partition with one
				value = fmt.Sprint(before, v)
			}
			out[key] = value
		}
	}
	return out
}
