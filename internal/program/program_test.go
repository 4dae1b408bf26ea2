package program

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExitCodes(t *testing.T) {
	t.Parallel()
	p := Program{Name: "causeway-test", Usage: "usage: causeway-test"}
	for name, row := range map[string]struct {
		args     []string
		work     func() error
		code     int
		out, err string
	}{
		"version":           {[]string{"--version"}, nil, OK, "causeway-test " + Version() + " ", ""},
		"usage":             {[]string{"-help"}, nil, OK, "usage: causeway-test", ""},
		"success":           {[]string{"-x"}, func() error { return nil }, OK, "", ""},
		"failures":          {[]string{"-x"}, func() error { return errors.Join(errors.New("a"), errors.New("b")) }, Failure, "", "causeway-test: a\ncauseway-test: b\n"},
		"misuse":            {[]string{"-x"}, func() error { return fmt.Errorf("-x: no: %w", ErrUsage) }, Usage, "", "causeway-test: -x: no: try -help\n"},
		"an internal error": {[]string{"-x"}, func() error { return fmt.Errorf("%w: stuck", ErrInternal) }, InternalError, "", "causeway-test: internal error: stuck\n"},
		"a panic":           {[]string{"-x"}, func() error { panic("BUG: oh") }, InternalError, "", "causeway-test: internal error: BUG: oh\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var out, errs strings.Builder
			require.Equal(t, row.code, p.Run(row.args, &out, &errs, row.work))
			require.Contains(t, out.String(), row.out)
			require.Contains(t, errs.String(), row.err)
		})
	}
}
