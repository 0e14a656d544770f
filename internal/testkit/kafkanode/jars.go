// SPDX-License-Identifier: Apache-2.0

package kafkanode

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

// Version is the version of Apache Kafka. It must match test/conformance/pom.xml.
const Version = "4.4.0"

// Classpath returns the class path of Apache Kafka, Kafka Streams and their tools. Maven downloads the jars once per
// machine, as listed in test/conformance/pom.xml. If a required program is missing, the error says what to install. The
// working directory must be inside the module.
func Classpath() (string, error) {
	for _, p := range []struct{ program, hint string }{
		{"java", "install a JDK 25 or newer"},
		{"mvn", "install Maven 3.10 or newer"},
		{"sh", "a Unix shell is needed"},
	} {
		if _, err := exec.LookPath(p.program); err != nil {
			return "", fmt.Errorf("%s is missing: %s", p.program, p.hint)
		}
	}
	dir, err := jars()
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "*"), nil
}

// jars returns the directory of Apache Kafka's jars. It does the work once per process.
var jars = sync.OnceValues(func() (string, error) {
	return Jars("kafka-"+Version, "Apache Kafka "+Version+" (150 MB)", "test", "conformance", "pom.xml")
})

// Jars returns a cache directory with the dependencies of a pom.xml, which Maven downloads once per machine. path leads
// from the module root to that file. The working directory must be inside the module.
func Jars(name, what string, path ...string) (string, error) { return jarsWith(name, what, path) }

// jarsWith is like Jars, with additional arguments for Maven.
func jarsWith(name, what string, path []string, args ...string) (string, error) {
	pom, err := findPom(path)
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(pom)
	if err != nil {
		return "", fmt.Errorf("read the pom: %w", err)
	}
	// The name includes the pom's hash, so a changed pom gets a new directory.
	return Cached(fmt.Sprintf("%s-%.4x", name, sha256.Sum256(text)), func(dir string) error {
		fmt.Fprintf(os.Stderr, "fetching %s with Maven, once\n", what)
		cmd := exec.Command("mvn", "-B", "-q", "-Dstyle.color=never", "-f", pom, "dependency:copy-dependencies",
			"-DincludeScope=runtime", "-DoutputDirectory="+dir)
		cmd.Args = append(cmd.Args, args...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("fetch it with Maven: %w: %s", err, firstLine(out))
		}
		return nil
	})
}

// Cached returns the named subdirectory of the cache directory. If it does not exist, the function build fills a new
// one, which is kept only on success. Other processes that need the directory wait meanwhile.
func Cached(name string, build func(dir string) error) (string, error) {
	cache, err := CacheRoot()
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return "", fmt.Errorf("make the cache folder: %w", err)
	}
	dir := filepath.Join(cache, name)
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	unlock, err := Lock(dir + ".lock")
	if err != nil {
		return "", err
	}
	defer unlock()
	if _, err := os.Stat(dir); err == nil {
		return dir, nil // another process made it while we waited
	}
	tmp, err := os.MkdirTemp(cache, name+"-new-")
	if err != nil {
		return "", fmt.Errorf("make the cache folder: %w", err)
	}
	defer os.RemoveAll(tmp)
	made := filepath.Join(tmp, "made")
	if err := os.Mkdir(made, 0o755); err != nil {
		return "", fmt.Errorf("make the cache folder: %w", err)
	}
	if err := build(made); err != nil {
		return "", err
	}
	if err := os.Rename(made, dir); err != nil {
		return "", fmt.Errorf("keep %s in the cache folder: %w", name, err)
	}
	return dir, nil
}

// findPom looks for the pom at path, relative to the working directory and then to each of its parents.
func findPom(path []string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", fmt.Errorf("find the pom: %w", err)
	}
	for {
		pom := filepath.Join(append([]string{dir}, path...)...)
		if _, err := os.Stat(pom); err == nil {
			return pom, nil
		}
		if filepath.Dir(dir) == dir {
			return "", fmt.Errorf("no %s above the working folder", filepath.Join(path...))
		}
		dir = filepath.Dir(dir)
	}
}

// CacheRoot returns the cache directory, which cmd/rocksdb uses as well.
func CacheRoot() (string, error) {
	if dir := os.Getenv("MILLRACE_CACHE"); dir != "" {
		return filepath.Abs(dir)
	}
	if dir := os.Getenv("XDG_CACHE_HOME"); dir != "" {
		return filepath.Join(dir, "millrace"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("choose a cache folder: %w", err)
	}
	return filepath.Join(home, ".cache", "millrace"), nil
}
