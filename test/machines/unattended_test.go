//go:build interop

package machines

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"consul.internal/test/harness"
)

// unattendedGuide is relative to the repository's root, where scripts/test-machines.sh runs the tests.
const unattendedGuide = "docs/guides/unattended.md"

// guideFile returns a guide's code block for a file.
func guideFile(t *testing.T, guide, name string) string {
	t.Helper()
	page, err := os.ReadFile(guide)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(page), " file="+name+"\n")
	if !found {
		t.Fatalf("%s has no block for the file %s", guide, name)
	}
	text, _, _ := strings.Cut(rest, "```")
	return text
}

// emptyMachines boots a router, and machines without the package. Their addresses count up from serverHost.
func emptyMachines(t *testing.T, names ...string) []*machine {
	if *bootScript == "" {
		harness.Unavailable(t, "it needs the files that make interop NAME=ansible prepares")
	}
	s := &site{t: t}
	s.router = s.newMachine("router", routerHost, privateIPv4.static("lan", routerHost, "pre-up ip link add lan type bridge"))
	var machines []*machine
	for i, name := range names {
		host := serverHost + i
		machines = append(machines, s.newMachine(name, host, privateIPv4.static("eth0", byte(host))+resolvConf(privateIPv4)))
	}
	return machines
}

// awaitWeb waits until the machine's agent returns an instance of the service web.
func (m *machine) awaitWeb(node string, port int) {
	m.t.Helper()
	m.insist(fmt.Sprintf("dig @127.0.0.1 -p 8600 +short web.service.consul SRV | grep -Fx '1 1 %d %s.node.dc1.consul.'", port, node))
}

// controller is the directory from which Ansible runs the guide's playbook.
type controller struct {
	t   *testing.T
	dir string
}

// newController replaces ssh with a script that runs Ansible's command on the machine, as a user who may use sudo.
func newController(t *testing.T, machines []*machine) controller {
	c := controller{t: t, dir: t.TempDir()}
	ssh := "#!/bin/bash\ncase ${@: -2:1} in\n"
	for _, m := range machines {
		pid, _ := m.state()
		ssh += fmt.Sprintf("%s) pid=%s; [ ! -e %s/%[1]s.down ] || exit 255 ;;\n", m.name, pid, c.dir)
	}
	c.write("ssh", ssh+"esac\nexec nsenter --target $pid --all env -i "+environment+` runuser -u alice -- sh -c "cd && ${@: -1}"`)
	c.write("ansible.cfg", "[defaults]\ninterpreter_python = /usr/bin/python3\nlocal_tmp = "+c.dir+"/tmp\n"+
		"[ssh_connection]\nssh_args =\ntransfer_method = piped\nssh_executable = "+c.dir+"/ssh\n")
	c.write("consul.yml", guideFile(t, unattendedGuide, "consul.yml"))
	c.write("inventory", regexp.MustCompile(` ansible_host=\S+`).ReplaceAllString(guideFile(t, unattendedGuide, "inventory"), ""))
	if err := os.Symlink(os.Getenv("LAYER")+presentPackage, filepath.Join(c.dir, "consul.deb")); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c controller) write(name, text string) {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		c.t.Fatal(err)
	}
}

// play runs the playbook with a file for the service web, and returns what Ansible has printed.
func (c controller) play(web string, flags ...string) (string, error) {
	c.write("services/web.hcl", web)
	cmd := exec.CommandContext(c.t.Context(), "ansible-playbook", append(flags, "-i", "inventory", "consul.yml")...)
	cmd.Dir, cmd.Env = c.dir, append(os.Environ(), "LC_ALL=C.UTF-8", "ANSIBLE_CONFIG="+c.dir+"/ansible.cfg")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// holdDpkgLock takes dpkg's lock for 20 s, as unattended-upgrades does on a new machine.
const holdDpkgLock = `systemd-run /usr/bin/python3 -c 'import fcntl, time
lock = open("/var/lib/dpkg/lock-frontend", "w"); fcntl.lockf(lock, fcntl.LOCK_EX); time.sleep(20)'
`

func TestAnsible(t *testing.T) {
	t.Parallel()
	const web = "service {\n  name = \"web\"\n  port = 8080\n}\n"
	machines := emptyMachines(t, "server-1", "server-2", "server-3", "web-1")
	first, client := machines[0], machines[3]
	c := newController(t, machines)

	first.run(holdDpkgLock)
	logs, err := c.play(web, "-vvv", "--diff")
	if err != nil {
		t.Fatalf("the first run failed: %v\n%s", err, logs[max(0, len(logs)-5000):])
	}
	first.awaitWeb(client.name, 8080)
	first.insist(`[ "$(consul operator raft list-peers | grep -cw true)" = 3 ]`)
	for _, m := range machines {
		logs += m.run("journalctl --all")
	}
	// All invitations have the same prefix.
	for _, secret := range []string{first.run("consul invite | cut -d- -f1") + "-", first.run("cat /etc/consul.token")} {
		if strings.Contains(logs, secret) {
			t.Errorf("the output of Ansible or a journal contains the secret %q", secret)
		}
	}

	out, err := c.play(web)
	if err != nil || strings.Count(out, " changed=0 ") != len(machines) {
		t.Fatalf("the second run returned %v, expected success and no change on any machine:\n%s", err, out)
	}

	const readServices = "cat /etc/consul.d/services.hcl"
	before := client.run(readServices)
	for _, broken := range []string{"service {", `service { name = "web", prot = 80 }`} {
		out, err = c.play(broken, "--limit", client.name)
		if err == nil || !strings.Contains(out, "services.hcl:") {
			t.Errorf("the run with %q returned %v, expected a failure that names the file and line:\n%s", broken, err, out)
		}
		if after := client.run(readServices); after != before {
			t.Errorf("the run with %q left the file %q, expected %q", broken, after, before)
		}
	}
	client.run("systemctl restart consul")
	client.awaitWeb(client.name, 8080)

	if out, err = c.play(strings.Replace(web, "8080", "8081", 1), "--limit", client.name); err != nil {
		t.Fatalf("the run with another port failed: %v\n%s", err, out)
	}
	first.awaitWeb(client.name, 8081)

	c.write("services/db.hcl", `service { name = "db" }`)
	addService := []string{"--limit", client.name, "-e", `{"consul_service_names": ["web", "db"], "services": {"ssh": {}}}`}
	c.write(first.name+".down", "")
	if out, err = c.play(web, addService...); err == nil {
		t.Errorf("the run without the first server succeeded:\n%s", out)
	}
	if err := os.Remove(filepath.Join(c.dir, first.name+".down")); err != nil {
		t.Fatal(err)
	}
	if out, err = c.play(web, addService...); err != nil {
		t.Fatalf("the run after the first server's return failed: %v\n%s", err, out)
	}
	first.insist("consul catalog services | grep -x db")

	first.run("mv /etc/consul.d/enrolment.hcl /root/")
	if out, err = c.play(web, "--limit", first.name); err == nil || strings.Contains(out, "Set up the first server") {
		t.Errorf("the run with a replaced first server returned %v, expected a failure before consul init:\n%s", err, out)
	}
}

// applyUserData does what cloud-init's modules write_files and runcmd do. cloud-init itself would look for a cloud.
const applyUserData = `/usr/bin/python3 - <<'END'
import pathlib, subprocess, yaml
data = yaml.safe_load(open("/root/user-data"))
for entry in data["write_files"]:
    path = pathlib.Path(entry["path"])
    path.write_text(entry["content"])
    path.chmod(int(entry["permissions"], 8))
subprocess.run(["sh", "-c", "\n".join(data["runcmd"])], stdin=subprocess.DEVNULL, check=True)
END`

func TestCloudInit(t *testing.T) {
	t.Parallel()
	machines := emptyMachines(t, "server-1", "web-1")
	first, client := machines[0], machines[1]
	userData := guideFile(t, unattendedGuide, "user-data")
	first.run(file("/root/user-data", userData) + "cloud-init schema --config-file /root/user-data")

	checksum := first.run("sha256sum " + presentPackage + " | cut -d' ' -f1")
	userData = strings.NewReplacer("https://files.example.com/consul.deb", "file://"+presentPackage, "CHECKSUM", checksum).Replace(userData)
	firstData := strings.Replace(userData, "consul enroll -file=/run/consul.invitation", "consul init -service=web", 1)
	first.run(holdDpkgLock)
	first.run(file("/root/user-data", firstData) + applyUserData)
	invitation := first.run("consul invite -service=web")
	out := client.run(file("/root/user-data", strings.Replace(userData, "INVITATION", invitation, 1)) + "exec 2>&1\n" + applyUserData)
	if strings.Contains(out, invitation) {
		t.Errorf("the output of the commands contains the invitation:\n%s", out)
	}
	client.run("[ ! -e /run/consul.invitation ]")
	first.awaitWeb(client.name, 8080)
	client.awaitWeb(first.name, 8080)
}
