package configs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestImageSources(t *testing.T) {
	const local = `{"datacenter": "local", "recursors": ["10.1.0.3"]}`
	write(t, map[string]string{
		"image/config/a.hcl":      `datacenter = "mounted", recursors = ["10.1.0.1"], bind_addr = "127.0.0.1"`,
		"image/config/local.json": local + "\n",
		"own.hcl":                 `datacenter = "own", recursors = ["10.1.0.2"], data_dir = "own"`,
	})
	plain, withLocal := Image{Dir: "image"}, Image{Dir: "image", LocalConfig: local}
	interfaces := Image{Dir: "image", BindInterface: "eth0", ClientInterface: "eth0"}
	const loopback = " 127.0.0.1 [127.0.0.1]"
	for _, c := range []struct {
		image      Image
		args, want string
	}{
		{plain, "", "image/data local [10.1.0.1 10.1.0.3]" + loopback},
		{plain, "-dev", " local [10.1.0.1 10.1.0.3]" + loopback},
		{plain, "-dev -server -bootstrap-expect=1", " local [10.1.0.1 10.1.0.3]" + loopback},
		{plain, "-data-dir=flag", "flag local [10.1.0.1 10.1.0.3]" + loopback},
		{plain, "-config-file=own.hcl", "own own [10.1.0.1 10.1.0.3 10.1.0.2]" + loopback},
		{plain, "-config-file=own.hcl -config-dir=./image/config/", "own local [10.1.0.2 10.1.0.1 10.1.0.3]" + loopback},
		{plain, "-config-file=image/config/a.hcl", "image/data mounted [10.1.0.3 10.1.0.1]" + loopback},
		{withLocal, "-config-file=own.hcl", "own local [10.1.0.1 10.1.0.2 10.1.0.3]" + loopback},
		{withLocal, "-datacenter=flag", "image/data flag [10.1.0.1 10.1.0.3]" + loopback},
		{Image{Dir: "image", LocalConfig: `{"data_dir": "env"}`}, "", "env local [10.1.0.1 10.1.0.3]" + loopback},
		{interfaces, "", "image/data local [10.1.0.1 10.1.0.3] 10.0.0.5 [10.0.0.5]"},
		{interfaces, "-client=0.0.0.0 -bind=127.0.0.2", "image/data local [10.1.0.1 10.1.0.3] 127.0.0.2 [0.0.0.0]"},
	} {
		s, warnings, err := c.image.Load(strings.Fields(c.args), testHost())
		if err != nil {
			t.Errorf("%+v with %q: %v", c.image, c.args, err)
			continue
		}
		got := fmt.Sprintf("%s %s %v %v %v", s.Paths.DataDir, s.Node.Datacenter, s.effective.Recursors, s.Addresses.Bind, s.Addresses.Client)
		if got != c.want || len(warnings) > 0 {
			t.Errorf("%+v with %q gives %q and the warnings %q, want %q", c.image, c.args, got, warnings, c.want)
		}
		if again, err := s.Reread(testHost()); again != s {
			t.Errorf("%+v with %q: Reread finds a change in unchanged sources (%v)", c.image, c.args, err)
		}
		watched := slices.ContainsFunc(s.Paths.Config, func(path string) bool { return strings.HasPrefix(path, "./") || path == "image/config" })
		if !watched || slices.Contains(s.Files(), localConfigVariable) {
			t.Errorf("%+v with %q has the files %q, want the image's directory and no variable", c.image, c.args, s.Files())
		}
	}
}

func TestImageMistakes(t *testing.T) {
	write(t, map[string]string{"image/config/a.hcl": `server = false`})
	for image, want := range map[Image]string{
		{Dir: "image", LocalConfig: `{"acl": {"enabld": true}}`}: "CONSUL_LOCAL_CONFIG:1:",
		{Dir: "image", LocalConfig: `{"acl":`}:                   "failed to parse CONSUL_LOCAL_CONFIG",
		{Dir: "image", BindInterface: "eth1"}:                    `CONSUL_BIND_INTERFACE: the interface "eth1"`,
		{Dir: "image", ClientInterface: "eth"}:                   "eth0 10.0.0.5",
	} {
		if _, _, err := image.Load(nil, testHost()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v gives the error %v, want %q", image, err, want)
		}
	}
}

func TestImageVariablesOutsideImage(t *testing.T) {
	env := map[string]string{
		"CONSUL_LOCAL_CONFIG": `{"datacenter": "local"}`, "CONSUL_BIND_INTERFACE": "eth0", "CONSUL_CLIENT_INTERFACE": "eth0",
	}
	s, warnings, err := ImageOf(func(name string) string { return env[name] }).Load([]string{"-dev"}, testHost())
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprintf("%s %v %v", s.Node.Datacenter, s.Addresses.Bind, s.Addresses.Client); got != "dc1 127.0.0.1 [127.0.0.1]" {
		t.Errorf("the settings are %q, want the defaults", got)
	}
	for name := range env {
		if !strings.Contains(strings.Join(warnings, "\n"), name+" has no effect") {
			t.Errorf("the warnings %q do not mention %s", warnings, name)
		}
	}
}

func TestImageDefaultCommand(t *testing.T) {
	write(t, map[string]string{"new/config/a.hcl": "", "used/config/a.hcl": "", "used/data/node-id": ""})
	for _, c := range []struct{ dir, local, dataDir, overridden string }{
		{"new", `{}`, "new/data", ""},
		{"used", `{"server": true, "bootstrap_expect": 1, "client_addr": "0.0.0.0"}`, "used/data", ""},
		{"new", `{"data_dir": "own"}`, "own", ""},
		{"used", `{"data_dir": "own"}`, "used/data", "data_dir"},
		{"new", `{"server": false}`, "new/data", "server"},
		{"new", `{"bootstrap_expect": 3, "client_addr": "127.0.0.1"}`, "new/data", "client_addr bootstrap_expect"},
	} {
		args := fmt.Sprintf("-data-dir=%s/data -config-dir=%[1]s/config -client=0.0.0.0 -server -bootstrap-expect=1", c.dir)
		s, warnings, err := Image{Dir: c.dir, LocalConfig: c.local, BindInterface: "eth0"}.Load(strings.Fields(args), testHost())
		if err != nil {
			t.Fatalf("%s in the %s image: %v", c.local, c.dir, err)
		}
		var overridden []string
		for _, w := range warnings {
			if key, _, found := strings.Cut(w, " has no effect, because the image's default command"); found {
				overridden = append(overridden, key)
			}
		}
		if got := strings.Join(overridden, " "); s.Paths.DataDir != c.dataDir || got != c.overridden {
			t.Errorf("%s in the %s image gives %q and warns of %q, want %q and %q", c.local, c.dir, s.Paths.DataDir, got, c.dataDir, c.overridden)
		}
	}
}

func TestImageConfigDirVariable(t *testing.T) {
	write(t, map[string]string{
		"image/config/a.hcl": `recursors = ["10.1.0.1"], bind_addr = "127.0.0.1"`,
		"etc/a.hcl":          `recursors = ["10.1.0.2"], acl { enabled = true, default_policy = "deny" }`,
		"own.hcl":            `recursors = ["10.1.0.3"]`,
	})
	for _, c := range []struct{ variable, args, want string }{
		{"etc", "", "1 2"},
		{"etc", "-config-file=own.hcl", "1 2 3"},
		{"etc", "-config-file=own.hcl -config-dir=image/config", "3 1 2"},
		{"etc", "-config-file=own.hcl -config-dir=./etc/", "1 3 2"},
		{"etc/", "-config-file=own.hcl -config-file=etc/a.hcl", "1 3 2"},
		{"./image/config", "", "1"},
	} {
		s, _, err := Image{Dir: "image", ConfigDir: c.variable}.Load(strings.Fields(c.args), testHost())
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if got := strings.ReplaceAll(strings.Join(s.effective.Recursors, " "), "10.1.0.", ""); got != c.want {
			t.Errorf("%+v loads the files in the order %q", c, got)
		}
	}
	if _, _, err := (Image{Dir: "image", ConfigDir: "missing"}).Load(nil, testHost()); err == nil {
		t.Error("the agent starts without the directory that the variable names")
	}
}

func TestImageDataDirVariable(t *testing.T) {
	write(t, map[string]string{"new/config/a.hcl": "", "used/config/a.hcl": "", "used/data/node-id": "", "filled/node-id": ""})
	const defaultCommand = "-data-dir=DIR/data -config-dir=DIR/config -client=0.0.0.0 -server -bootstrap-expect=1"
	for _, c := range []struct {
		dir, local, args, want string
		warns                  bool
	}{
		{"new", `{}`, "", "variable", false},
		{"new", `{}`, defaultCommand, "variable", false},
		{"new", `{"data_dir": "own"}`, "", "variable", false},
		{"used", `{"data_dir": "own"}`, "", "variable", false},
		{"new", `{}`, "-dev", "", false},
		{"new", `{}`, "-data-dir=./variable", "./variable", false},
		{"new", `{}`, "-data-dir=flag", "flag", true},
		{"used", `{}`, "", "used/data", true},
		{"used", `{}`, defaultCommand, "used/data", true},
		{"new", `{"data_dir": "filled"}`, "", "filled", true},
	} {
		image := Image{Dir: c.dir, LocalConfig: c.local, DataDir: "variable", BindInterface: "eth0"}
		s, warnings, err := image.Load(strings.Fields(strings.ReplaceAll(c.args, "DIR", c.dir)), testHost())
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		if warns := strings.Contains(strings.Join(warnings, "\n"), "CONSUL_DATA_DIR has no effect"); s.Paths.DataDir != c.want || warns != c.warns {
			t.Errorf("%+v gives %q and the warnings %q", c, s.Paths.DataDir, warnings)
		}
	}
}

// TestImageDataInBothDirs checks that the warning does not advise overwriting the data in the variable's directory.
func TestImageDataInBothDirs(t *testing.T) {
	write(t, map[string]string{"image/config/a.hcl": "", "image/data/node-id": "", "variable/node-id": ""})
	_, warnings, err := Image{Dir: "image", DataDir: "variable", BindInterface: "eth0"}.Load(nil, testHost())
	got := strings.Join(warnings, "\n")
	if err != nil || !strings.Contains(got, "both image/data and variable contain") || strings.Contains(got, "move the data to") {
		t.Errorf("Load gives the warnings %q and the error %v, want a warning that both directories contain data", got, err)
	}
}

func TestImageVariablesWithoutEffect(t *testing.T) {
	write(t, map[string]string{"image/config/a.hcl": ""})
	for _, name := range []string{"CONSUL_BIND", "CONSUL_CLIENT", "CONSUL_UID", "CONSUL_GID"} {
		env := map[string]string{"CONSUL_IMAGE_DIR": "image", name: "1"}
		_, warnings, err := ImageOf(func(name string) string { return env[name] }).Load([]string{"-dev"}, testHost())
		if err != nil || !strings.Contains(strings.Join(warnings, "\n"), name+" has no effect") {
			t.Errorf("%s gives the warnings %q and the error %v, want a warning", name, warnings, err)
		}
	}
}
