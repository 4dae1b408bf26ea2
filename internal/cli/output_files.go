package cli

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/causeway-mirror/causeway/internal/config"
)

// sameFile reports whether two paths lead to one file, which need not exist yet.
func sameFile(a, b string) bool {
	return resolvedPath(a) == resolvedPath(b)
}

// resolvedPath returns an absolute path without symbolic links, as far as they can be read.
func resolvedPath(path string) string {
	if target, err := os.Readlink(path); err == nil {
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(path), target)
		}
		path = target
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		path = filepath.Join(dir, filepath.Base(path))
	}
	return path
}

// createBeside creates a temporary file that only the user can read, in the directory of path.
func createBeside(path string) (*os.File, error) {
	return os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
}

// checkWritable returns an error if a flag names a file that cannot be created or replaced.
func checkWritable(flag, path string) error {
	if path == "" {
		return nil
	}
	if info, err := os.Stat(path); path == standardOutput || err == nil && !info.Mode().IsRegular() {
		return config.InvalidValue(flag, path, "is not a regular file")
	}
	file, err := createBeside(path)
	if err != nil {
		return writeError(flag, path, err)
	}
	closeErr := file.Close()
	removeErr := os.Remove(file.Name()) // also if Close has failed
	return writeError(flag, path, errors.Join(closeErr, removeErr))
}

// writeError describes a failure to write the file that a flag names. It returns nil if err is nil.
func writeError(flag, path string, err error) error {
	if err == nil {
		return nil
	}
	return config.InvalidValue(flag, path, "cannot be written: "+causeOf(err).Error())
}
