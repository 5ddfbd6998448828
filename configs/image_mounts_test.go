package configs

import (
	"os"
	"strings"
	"testing"
)

func TestVolatileDirs(t *testing.T) {
	write(t, map[string]string{"image/config/a.hcl": "", "image/data/a": ""})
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
