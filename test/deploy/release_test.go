package deploy_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/app/program"
)

func repositoryFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", name))
	require.NoError(t, err)
	return string(text)
}

func TestAllFilesHaveTheVersionOfThePrograms(t *testing.T) {
	t.Parallel()
	require.Equal(t, program.Version(), regexp.MustCompile(`(?m)^## (\d\S*)`).FindStringSubmatch(repositoryFile(t, "CHANGELOG.md"))[1])
	for _, key := range []string{"version", "appVersion"} {
		require.Regexp(t, `(?m)^`+key+`: "?`+regexp.QuoteMeta(program.Version())+`"?$`, repositoryFile(t, "charts/causeway/Chart.yaml"))
	}
	require.Contains(t, repositoryFile(t, ".goreleaser.yaml"), "version_template: "+program.Version()+"-snapshot")
	require.FileExists(t, filepath.Join("..", "upgrade", "testdata", program.Version()+".zip"), "see the release steps in CONTRIBUTING.md")
}

func TestEveryProgramIsReleased(t *testing.T) {
	t.Parallel()
	programs, err := filepath.Glob(filepath.Join("..", "..", "cmd", "*", "main.go"))
	require.NoError(t, err)
	require.NotEmpty(t, programs)
	for _, path := range programs {
		require.Regexp(t, `main: \./cmd/`+filepath.Base(filepath.Dir(path))+`\b`, repositoryFile(t, ".goreleaser.yaml"))
	}
}
