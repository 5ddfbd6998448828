package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// BinaryVariable is the environment variable that names a ready consul binary. The
// Makefile sets it, so that the tests of all packages share one build.
const BinaryVariable = "CONSUL_BINARY"

// built is the result of this process's only build.
var built = sync.OnceValues(build)

// Binary returns the absolute path of the consul binary. It builds the binary on the
// first call, unless BinaryVariable names one.
func Binary(t testing.TB) string {
	t.Helper()
	path := os.Getenv(BinaryVariable)
	if path == "" {
		var err error
		if path, err = built(); err != nil {
			t.Fatal(err)
		}
	}
	// The call also tells go test's cache that the result depends on this file.
	if _, err := os.Stat(path); err != nil || !filepath.IsAbs(path) {
		t.Fatalf("%s must be the absolute path of the consul binary, but is %q: %v", BinaryVariable, path, err)
	}
	return path
}

// build compiles the binary into build/test. The go command links nothing if the file
// is up to date, so the tests of later packages find it ready.
func build() (string, error) {
	root, err := repository()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, "build", "test")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	// The lock keeps packages that are tested in parallel from writing the file together.
	lock, err := os.Open(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return "", fmt.Errorf("locking %s: %w", dir, err)
	}
	path := filepath.Join(dir, "consul")
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-w", "-o", path, "./cmd/consul")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build ./cmd/consul: %w\n%s", err, out)
	}
	return path, nil
}

// repository returns the top folder of the repository that holds the working directory.
func repository() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "cmd", "consul", "main.go")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("the working directory is outside the repository; set " + BinaryVariable)
}
