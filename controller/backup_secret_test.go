package controller

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestGitErrorDoesNotContainTheRepositoryPassword(t *testing.T) {
	t.Parallel()
	_, err := git(t.Context(), "", "clone", "--", "http://me:s3cret@127.0.0.1:1/b.git?private_token=s3cret", t.TempDir())
	require.Error(t, err)
	require.NotContains(t, err.Error(), "s3cret")
}
