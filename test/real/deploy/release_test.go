package deploy_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/program"
)

func TestAllFilesHaveTheVersionOfThePrograms(t *testing.T) {
	t.Parallel()
	require.Equal(t, program.Version(), regexp.MustCompile(`(?m)^## (\d\S*)`).FindStringSubmatch(read(t, "CHANGELOG.md"))[1])
	for _, key := range []string{"version", "appVersion"} {
		require.Regexp(t, `(?m)^`+key+`: "?`+regexp.QuoteMeta(program.Version())+`"?$`, read(t, "charts/causeway/Chart.yaml"))
	}
	require.Contains(t, read(t, ".goreleaser.yaml"), "version_template: "+program.Version()+"-snapshot")
	require.Equal(t, 2, strings.Count(read(t, "Dockerfile"), "ARG VERSION="+program.Version()+"\n"))
	require.FileExists(t, filepath.Join("..", "upgrade", "testdata", program.Version()+".zip"), "see the release steps in CONTRIBUTING.md")
}

func TestEveryProgramIsReleased(t *testing.T) {
	t.Parallel()
	programs, err := filepath.Glob(filepath.Join("..", "..", "..", "cmd", "*", "main.go"))
	require.NoError(t, err)
	require.NotEmpty(t, programs)
	for _, path := range programs {
		require.Regexp(t, `main: \./cmd/`+filepath.Base(filepath.Dir(path))+`\b`, read(t, ".goreleaser.yaml"))
	}
}
