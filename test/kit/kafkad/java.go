package kafkad

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

//go:embed log4j.properties
var log4j []byte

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

// JDK returns the path of a JDK program, such as java or javac. It looks in home (JAVA_HOME) first, and then in PATH.
func JDK(home, program string) (string, error) {
	if home != "" {
		path := filepath.Join(home, "bin", program)
		if _, err := os.Stat(path); err == nil {
			return path, nil
		}
	}
	return exec.LookPath(program)
}

// Install describes the Java and Kafka installations that run the servers.
type Install struct {
	Java       string   // path of the java program
	Libs       string   // directory of the jars
	Plugins    string   // directory of additional classes, or empty
	LogLevel   string   // the servers' log level; WARN if empty
	ShortLived bool     // limits JIT compilation: a third less CPU at startup, but slower under heavy load
	Flags      []string // additional JVM options
}

// Command returns the command line of a Java server, and writes its log configuration to dir. heap is the value for
// -Xmx, and main is the main class.
func (i Install) Command(dir, heap, main string, args ...string) ([]string, error) {
	conf := filepath.Join(dir, "log4j.properties")
	if err := os.WriteFile(conf, log4j, 0o600); err != nil {
		return nil, fmt.Errorf("write log configuration: %w", err)
	}
	level := i.LogLevel
	if level == "" {
		level = "WARN"
	}
	// The serial collector and a small initial heap let several servers share a small machine.
	options := []string{i.Java, "-Xmx" + heap, "-Xms64m", "-XX:+UseSerialGC", "-Xshare:auto", "-XX:-UsePerfData"}
	if i.ShortLived {
		// Bytecode verification, page faults and collections of a small young generation take a tenth of the CPU time.
		// Only Linux has the option for huge pages.
		options = append(options, "-XX:TieredStopAtLevel=1", "-Xmn48m", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote",
			"-XX:+IgnoreUnrecognizedVMOptions", "-XX:+UseTransparentHugePages")
	}
	classPath := filepath.Join(i.Libs, "*")
	if i.Plugins != "" {
		// A class archive stays valid only if the class path is extended at its end.
		classPath += string(filepath.ListSeparator) + i.Plugins
	}
	return slices.Concat(options, i.Flags, []string{
		"-Dlog4j.configuration=file:" + conf, "-Dcauseway.log.level=" + level, "-Dcauseway.log.file=" + filepath.Join(dir, "server.log"),
		"-Djava.io.tmpdir=" + dir, // compression codecs unpack native libraries here, and a killed server does not remove them
		"-cp", classPath, main,
	}, args), nil
}

// Broker returns the command line of a Kafka broker.
func (i Install) Broker(dir, heap, properties string) ([]string, error) {
	return i.Command(dir, heap, "kafka.Kafka", properties)
}

// Format formats the storage directories of a KRaft node. clusterID is 16 bytes in URL-safe base64 without padding.
func (i Install) Format(ctx context.Context, dir, properties, clusterID string) error {
	args, err := i.Command(dir, "128m", "kafka.tools.StorageTool", "format", "-t", clusterID, "-c", properties)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.SysProcAttr = sysProcAttr()
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("format storage in %s: %w\n%s", dir, err, out)
	}
	return nil
}

// Render returns the content of a properties file, sorted by key.
func Render(conf map[string]string) []byte {
	var b bytes.Buffer
	for _, k := range slices.Sorted(maps.Keys(conf)) {
		fmt.Fprintf(&b, "%s=%s\n", k, conf[k])
	}
	return b.Bytes()
}
