package worker

import "syscall"

// FreeBytes returns the number of bytes available to an unprivileged process on the file system that contains dir.
func FreeBytes(dir string) (float64, error) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(dir, &fs); err != nil {
		return 0, err
	}
	return float64(fs.Bavail) * float64(fs.Bsize), nil
}
