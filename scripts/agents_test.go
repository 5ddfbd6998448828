package scripts

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"consul.internal/test/harness"
)

// session is a running run.sh or demo.sh, and the user's second shell.
type session struct {
	*testing.T
	cmd   *exec.Cmd
	out   *bufio.Reader
	said  string   // all that the script has printed at its start
	shell []string // the command that runs a line
}

// begin starts a script, and reads until it has said what to try.
func begin(t *testing.T, args ...string) *session {
	t.Helper()
	s := &session{T: t, cmd: exec.Command(args[0], args[1:]...), shell: []string{"bash", "-c"}}
	s.cmd.Env = append(os.Environ(), "SERVERS=1")
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	s.out = bufio.NewReader(harness.Good(s.cmd.StdoutPipe())(t))
	s.cmd.Stderr = s.cmd.Stdout
	harness.Must(t, s.cmd.Start())
	t.Cleanup(func() {
		if s.cmd.ProcessState == nil {
			_ = s.cmd.Process.Signal(syscall.SIGTERM)
			_ = s.cmd.Wait()
		}
	})
	s.said = s.readUntil("Ctrl-C ends")
	return s
}

// readUntil returns the script's output up to the next line that contains text.
func (s *session) readUntil(text string) (said string) {
	s.Helper()
	for {
		line, err := s.out.ReadString('\n')
		if said += line; strings.Contains(line, text) {
			return said
		}
		if err != nil {
			s.Fatalf("the script ended without %q:\n%s", text, said)
		}
	}
}

// expect repeats a line until it succeeds with output that matches want. The effect of the line before can take a moment.
func (s *session) expect(line, want string) {
	s.Helper()
	export := regexp.MustCompile(`export .*\n`).FindString(s.said)
	harness.Eventually(s.T, line, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, s.shell[0], slices.Concat(s.shell[1:], []string{export + line})...).CombinedOutput()
		if err != nil || !regexp.MustCompile(want).Match(out) {
			return fmt.Errorf("error %v, want %q in the output:\n%s", err, want, out)
		}
		return nil
	})
}

// try runs the first printed command that contains text.
func (s *session) try(text string) {
	s.Helper()
	line := regexp.MustCompile(`(?m)^  .*` + regexp.QuoteMeta(text) + `.*$`).FindString(s.said)
	if line == "" {
		s.Fatalf("no command contains %q:\n%s", text, s.said)
	}
	s.expect(line, "")
}

// endAndRestart runs the printed command that ends some agents, checks the lookup meanwhile, and starts the agents again.
func (s *session) endAndRestart(command string, agents int, lookup, meanwhile, answer string) {
	s.Helper()
	s.try(command)
	for range agents {
		s.readUntil("has ended")
	}
	s.expect(lookup, meanwhile)
	s.try("/start")
	s.expect(lookup+" | paste -s | grep -v Stale", answer)
}

// interrupt presses Ctrl-C, and checks that the script and its agents end.
func (s *session) interrupt(dir string) {
	s.Helper()
	harness.Must(s.T, s.cmd.Process.Signal(syscall.SIGINT))
	rest := harness.Good(io.ReadAll(s.out))(s.T) // until nobody holds the pipe
	if err := s.cmd.Wait(); err != nil {
		s.Errorf("the script failed: %v\n%s", err, rest)
	}
	if left, err := exec.Command("pgrep", "-af", "--", "-data-dir="+dir).Output(); err == nil {
		s.Errorf("these agents still run:\n%s", left)
	}
}

// TestRun follows what make run prints. It needs a network namespace, because the user's own make run may have the ports.
func TestRun(t *testing.T) {
	harness.Long(t, "it starts and stops real agents")
	harness.Need(t, "dig", "curl", "ip", "pgrep", "unshare", "nsenter")
	if os.Geteuid() != 0 {
		harness.Unavailable(t, "a network namespace needs root")
	}
	dir := t.TempDir()
	s := begin(t, "unshare", "-n", "bash", "-c", `ip link set lo up && exec ./run.sh "$@"`, "-", harness.Binary(t), dir)
	s.shell = append([]string{"nsenter", "-n", "-t", strconv.Itoa(s.cmd.Process.Pid)}, s.shell...)
	const lookup, both = "dig @127.0.0.1 -p 8600 web.service.dc2.consul SRV", "ANSWER: 2,"
	if !strings.Contains(s.said, "\n    1 1 9081 remote.node.dc2.consul.\n    1 1 9082 remote.node.dc2.consul.\n") {
		t.Fatalf("no answer from the other datacenter:\n%s", s.said)
	}
	s.try("check/fail")
	s.expect(lookup, `(?s)ANSWER: 1,.* 9081 `)
	s.try("check/pass")
	s.expect(lookup, both)
	s.endAndRestart("kill -9", 1, lookup, `(?s)`+both+`.*Stale Answer`, both)
	s.endAndRestart(" leave ", 1, lookup, "NXDOMAIN", both)
	// A second run is refused, and does no harm. A start that comes before dc2 has ended still counts.
	s.expect("! ./run.sh "+harness.Binary(t)+" "+dir, "already answers")
	s.expect("cd "+dir+" && pid=$(cat dc2/pid) && ./start && kill -9 $pid && tail --pid=$pid -f /dev/null", "")
	s.expect("curl -sf http://127.0.0.2:8500/v1/status/leader", "8300")
	s.expect(lookup+" | paste -s | grep -v Stale", both)
	s.expect("dig @127.0.0.1 -p 8600 +short web.service.consul SRV | sort", `^(1 1 808[123] demo.node.dc1.consul.\n){3}$`)
	s.try(" status")
	s.interrupt(dir)
}

// demo runs the demonstration, tries what it says, and ends it as a person does.
func demo(t *testing.T, binary string) {
	harness.Need(t, "dig", "curl", "perl", "pgrep")
	dir := t.TempDir()
	s := begin(t, "./demo.sh", binary, dir)
	if !strings.Contains(s.said, "\n    1 1 8080 client.node.dc2.consul.\n") {
		t.Fatalf("no answer from the other datacenter:\n%s", s.said)
	}
	harmless, _, _ := strings.Cut(s.said, "Make the client of dc2 leave")
	commands := regexp.MustCompile(`(?m)^ *((?:dig|/\S+/consul|curl) .*)$`).FindAllStringSubmatch(harmless, -1)
	if len(commands) < 6 {
		t.Errorf("only %d commands were found in\n%s", len(commands), s.said)
	}
	for _, m := range commands {
		line, want := m[1], ""
		if _, lookup, virtual := strings.Cut(line, "$("); virtual {
			// Without the redirect, which needs root, a connection to a virtual address would
			// leave this machine. Only the lookup is tried; docs/tutorials/mesh.md tests the rest.
			line, _, _ = strings.Cut(lookup, ")")
			want = `^2[45]\d\.`
		} else if strings.HasPrefix(line, "dig") {
			want = `127\.0\.[12]\.100|client\.node`
		}
		s.expect(line, want)
	}
	const lookup, answer = "dig @127.0.1.100 -p 8600 web.service.dc2.consul SRV", "8080 client.node.dc2"
	s.endAndRestart(" leave ", 1, lookup, "NXDOMAIN", answer)
	s.endAndRestart("kill -9", 2, lookup, `(?s)Stale Answer.*`+answer, answer)
	s.interrupt(dir)
}
