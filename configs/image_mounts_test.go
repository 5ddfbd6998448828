package configs

import (
	"os"
	"strings"
	"testing"
)

func TestVolatileDirs(t *testing.T) {
	write(t, map[string]string{"image/config/a.hcl": "", "image/data/a": "", "image/data2/node-id": "", "memory/node-id": ""})
	if err := os.Symlink("image/data", "link"); err != nil {
		t.Fatal(err)
	}
	host := testHost()
	host.Mounts = func() []Mount {
		return parseMounts(strings.ReplaceAll(`1 0 0:1 / / rw - overlay overlay rw
2 1 8:1 /var/lib/docker/volumes/a/_data HERE/image/data rw master:1 - ext4 /dev/sda1 rw
3 1 8:1 / HERE/memory rw - ext4 /dev/sdb1 rw
4 3 0:2 / HERE/memory rw - tmpfs tmpfs rw
5 1 0:3 /consul HERE/of\040host rw - tmpfs tmpfs rw
`, "HERE", realPath(".")))
	}
	for _, c := range []struct{ local, want string }{
		{`{}`, ""},
		{`{"data_dir": "image/data/new/deeper"}`, ""},
		{`{"data_dir": "link/new"}`, ""},
		{`{"data_dir": "of host/consul"}`, ""},
		{`{"data_dir": "image/data2"}`, "data_dir"},
		{`{"data_dir": "memory"}`, "data_dir"},
		{`{"server": true, "snapshots": {"path": "backups"}}`, "snapshots.path"},
	} {
		s, warnings, err := Image{Dir: "image", LocalConfig: c.local, BindInterface: "eth0"}.Load(nil, host)
		if err != nil {
			t.Fatalf("%s: %v", c.local, err)
		}
		var keys []string
		for _, d := range s.VolatileDirs(host) {
			keys = append(keys, d.Key)
		}
		warned := strings.Contains(strings.Join(warnings, "\n"), "is not on a volume")
		if got := strings.Join(keys, " "); got != c.want || warned != (c.want != "") {
			t.Errorf("%s gives the volatile directories %q and the warnings %q, want %q", c.local, got, warnings, c.want)
		}
	}
	if s, _, err := Load([]string{"-data-dir=memory", "-bind=127.0.0.1"}, host); err != nil || s.VolatileDirs(host) != nil {
		t.Errorf("outside the image, Load returns %v or finds volatile directories", err)
	}
}

func TestDataDirOnNoVolume(t *testing.T) {
	write(t, map[string]string{"image/config/a.hcl": "", "image/data/a": "", "used/node-id": "", "logs/consul.log": ""})
	const root, data, other = "1 0 0:1 / / rw - overlay overlay rw\n", "2 1 8:1 /a HERE/image/data rw - ext4 /dev/sda1 rw\n",
		"3 1 8:1 /b HERE/volume rw - ext4 /dev/sda1 rw\n"
	const defaultCommand = "-data-dir=image/data -config-dir=image/config -client=0.0.0.0 -server -bootstrap-expect=1"
	for name, c := range map[string]struct{ mounts, configured, variable, flags, want string }{
		"new":                  {root + data, "tmp/consul", "", "", "image/data"},
		"default command":      {root + data, "tmp/consul", "", defaultCommand, "image/data"},
		"with other files":     {root + data, "logs", "", "", "image/data"},
		"with data":            {root + data, "used", "", "", "used"},
		"on a volume":          {root + data + other, "volume/consul", "", "", "volume/consul"},
		"no volume at all":     {root, "tmp/consul", "", "", "tmp/consul"},
		"unknown mounts":       {"", "tmp/consul", "", "", "tmp/consul"},
		"chosen by a flag":     {root + data, "tmp/consul", "", "-data-dir=tmp/flag", "tmp/flag"},
		"chosen by a variable": {root + data, "tmp/consul", "tmp/variable", "", "tmp/variable"},
	} {
		host := testHost()
		host.Mounts = func() []Mount { return parseMounts(strings.ReplaceAll(c.mounts, "HERE", realPath("."))) }
		image := Image{Dir: "image", LocalConfig: `{"data_dir": "` + c.configured + `"}`, DataDir: c.variable, BindInterface: "eth0"}
		s, warnings, err := image.Load(strings.Fields(c.flags), host)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		warned := strings.Contains(strings.Join(warnings, "\n"), "so the agent uses image/data")
		if s.Paths.DataDir != c.want || warned != (c.want == "image/data") {
			t.Errorf("%s: Load gives the data_dir %s and the warnings %q, want %s", name, s.Paths.DataDir, warnings, c.want)
		}
	}
}
