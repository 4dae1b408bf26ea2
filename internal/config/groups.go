package config

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// minSyncInterval keeps a mistyped interval from overloading the group coordinators.
const minSyncInterval = conf.Duration(100 * time.Millisecond)

// Selection compiles the patterns.
func (g GroupSync) Selection() selection.Groups { return selection.NewGroups(g.Include, g.Exclude) }

// validate validates route.sync.groups.
func (g GroupSync) validate() error {
	var errs []error
	check := func(keyFormat string, patterns []string) {
		for i, text := range patterns {
			if _, err := compilePattern(text); err != nil {
				errs = append(errs, InvalidValue(fmt.Sprintf(keyFormat, i), text, strings.Replace(err.Error(), "all topics", "all groups", 1)))
			}
		}
	}
	check("route.sync.groups.include[%d] (--groups)", g.Include)
	check("route.sync.groups.exclude[%d]", g.Exclude)
	if len(g.Include) == 0 && len(g.Exclude) > 0 {
		errs = append(errs, InvalidValue("route.sync.groups.exclude", strings.Join(g.Exclude, ","),
			`has no effect, because group sync is off; set route.sync.groups.include (--groups), for example to ".*"`))
	}
	if g.Interval < minSyncInterval {
		errs = append(errs, InvalidValue("route.sync.groups.interval (--sync-interval)", g.Interval.String(), "must be at least "+minSyncInterval.String()))
	}
	return errors.Join(errs...)
}
