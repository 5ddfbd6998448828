package catalog_test

import (
	"strings"
	"testing"

	"consul.internal/model/catalog"
)

func TestServicePorts(t *testing.T) {
	for _, tt := range []struct {
		name  string
		port  int
		ports catalog.ServicePorts
		wrong string
	}{
		{"none", 80, nil, ""},
		{"one", 80, catalog.ServicePorts{{Name: "a", Port: 80, Default: true}}, ""},
		{"the default is not the first", 81, catalog.ServicePorts{{Name: "a", Port: 80}, {Name: "b", Port: 81, Default: true}}, ""},
		{"one number with two names", 80, catalog.ServicePorts{{Name: "a", Port: 80, Default: true}, {Name: "b", Port: 80}}, ""},
		{"one name with two numbers", 80, catalog.ServicePorts{{Name: "a", Port: 80, Default: true}, {Name: "a", Port: 81}}, `"a" has to be unique`},
		{"no name", 80, catalog.ServicePorts{{Name: "a", Port: 80, Default: true}, {Name: " ", Port: 81}}, "Ports.Name cannot be empty"},
		{"a line end in a name", 80, catalog.ServicePorts{{Name: "a\n", Port: 80, Default: true}}, "control character"},
		{"two defaults", 80, catalog.ServicePorts{{Name: "a", Port: 80, Default: true}, {Name: "b", Port: 81, Default: true}}, "only one"},
		{"no default", 80, catalog.ServicePorts{{Name: "a", Port: 80}}, "must be marked as Default"},
		{"zero", 0, catalog.ServicePorts{{Name: "a", Port: 0, Default: true}}, "must be non-zero"},
		{"negative", -1, catalog.ServicePorts{{Name: "a", Port: -1, Default: true}}, "between 1 and 65535"},
		{"too large", 80, catalog.ServicePorts{{Name: "a", Port: 80, Default: true}, {Name: "b", Port: 65536}}, "between 1 and 65535"},
		{"another port beside them", 81, catalog.ServicePorts{{Name: "a", Port: 80, Default: true}, {Name: "b", Port: 81}},
			"Port is 81, but the default one of Ports is 80"},
	} {
		if err := tt.ports.Validate(tt.port); (err == nil) != (tt.wrong == "") || (err != nil && !strings.Contains(err.Error(), tt.wrong)) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.wrong)
		}
	}
}
