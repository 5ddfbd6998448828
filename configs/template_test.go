package configs

import (
	"fmt"
	"strings"
	"testing"

	"consul.internal/internal/fault"
)

func TestTemplateThatNeverWorksIsAMistake(t *testing.T) {
	host := testHost()
	host.Expand = SystemHost().Expand
	for text, mistake := range map[string]bool{
		`GetAllInterfaces | include "nme" "lo" | attr "address"`:              true,
		`GetAllInterfaces | exclude "network" "10.0.0.0/88" | attr "address"`: true,
		`GetAllInterfaces | attr "adress"`:                                    true,
		`GetAllInterfaces | include "name" "^none$" | attr "adress"`:          true,
		`GetAllInterfaces | offset 9999 | join "adress" " "`:                  true,
		`GetAllInterfaces | sort "sise" | attr "address"`:                     true,
		`GetAllInterfaces | unique "nme" | attr "address"`:                    true,
		`GetAllInterfaces | math "adress" "+1" | attr "address"`:              true,
		`GetAllInterfaces | limit "one" | attr "address"`:                     true,
		`GetInterfaceIP`:     true,
		`GetInterfaceIP "("`: true,

		`GetInterfaceIP "^none$"`:                                                          false,
		`GetAllInterfaces | offset 9999 | attr "address"`:                                  false,
		`index GetAllInterfaces 9999 | attr "address"`:                                     false,
		`GetAllInterfaces | include "name" "^none$" | attr "broadcast"`:                    false,
		`GetAllInterfaces | include "name" "^none$" | include "size" "64" | attr "name"`:   false,
		`. | include "name" "^none$" | sort "-size" | math "address" "+1" | attr "string"`: false,
	} {
		_, _, err := Load([]string{"-data-dir=" + t.TempDir(), "-bind={{ " + text + " }}"}, host)
		if err == nil || fault.IsMistake(err) != mistake {
			t.Errorf("%s: want an error with mistake = %v, got %v", text, mistake, err)
		}
	}
}

func TestPortConflictHasItsPlace(t *testing.T) {
	for _, ports := range []string{"dns = 8500", "http = 8600"} {
		_, _, err := Load([]string{"-data-dir=" + t.TempDir(), "-hcl=ports { " + ports + " }"}, testHost())
		if !strings.HasPrefix(fmt.Sprint(err), "flags-0.hcl:1:9: HTTP address") {
			t.Errorf("Load with ports { %s } = %v, want a conflict of the HTTP address at flags-0.hcl:1:9", ports, err)
		}
	}
}
