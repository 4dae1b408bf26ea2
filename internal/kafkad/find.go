package kafkad

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
)

// oldest is the oldest supported Kafka release. It is the first release in which KRaft is production ready (KIP-833).
const oldest = "3.3"

// Cache returns the directory for downloaded jars. That is the argument override, if it is set. Otherwise it is the
// subdirectory "causeway" of the user's cache directory.
func Cache(override string) (string, error) {
	if override != "" {
		return filepath.Abs(override)
	}
	cache, err := os.UserCacheDir()
	if err != nil { // no home directory, as in some containers
		cache = os.TempDir()
	}
	return filepath.Join(cache, "causeway"), nil
}

// Installed returns the jar directory and the version of a local Kafka installation.
func Installed(home string) (libs, release string, err error) {
	libs = filepath.Join(home, "libs")
	switch release = releaseOf(libs); {
	case release == "":
		return "", "", fmt.Errorf("%s not found", filepath.Join(libs, "kafka-clients-VERSION.jar"))
	case compare(release, oldest) < 0:
		return "", "", fmt.Errorf("found Kafka %s, but running without ZooKeeper requires %s or later", release, oldest)
	}
	return libs, release, nil
}

// Fetched returns the jar directory and the version of the newest Kafka release in the cache directory.
func Fetched(cache string) (libs, release string, err error) {
	dirs, err := filepath.Glob(filepath.Join(cache, "kafka-libs-*"))
	if err != nil {
		return "", "", fmt.Errorf("look for jars in %s: %w", cache, err)
	}
	for _, dir := range dirs {
		if found := releaseOf(dir); compare(found, oldest) >= 0 && compare(found, release) > 0 {
			libs, release = dir, found
		}
	}
	if libs == "" {
		return "", "", fmt.Errorf("no Kafka jars found in %s", cache)
	}
	return libs, release, nil
}

// releaseOf reads the version from the name of the kafka-clients jar. It returns an empty string if there is no such
// jar.
func releaseOf(libs string) string {
	jars, err := filepath.Glob(filepath.Join(libs, "kafka-clients-*.jar"))
	if err != nil {
		return ""
	}
	named := regexp.MustCompile(`^kafka-clients-([0-9]+(\.[0-9]+)+)`)
	for _, jar := range jars {
		if m := named.FindStringSubmatch(filepath.Base(jar)); m != nil {
			return m[1]
		}
	}
	return ""
}

// compare orders versions numerically. The empty version sorts first.
func compare(a, b string) int {
	return slices.Compare(numbers(a), numbers(b))
}

func numbers(release string) (all []int) {
	for _, digits := range regexp.MustCompile(`[0-9]+`).FindAllString(release, -1) {
		n, err := strconv.Atoi(digits)
		if errors.Is(err, strconv.ErrRange) {
			return nil
		}
		all = append(all, n)
	}
	return all
}
