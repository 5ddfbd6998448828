package configs

import (
	"strings"
	"testing"
)

func TestInheritedRole(t *testing.T) {
	const join = `retry_join = ["127.0.0.2"]` + "\n"
	packaged := string(packagedText)
	for name, c := range map[string]struct {
		agent, early, late, flags string
		server, marked, refused   bool
	}{
		"unchanged":         {agent: packaged, server: true, marked: true},
		"without comments":  {agent: `server = true bootstrap_expect = 1 bind_addr = "127.0.0.1"`, late: join, server: true, marked: true, refused: true},
		"client's file":     {agent: packaged, late: join + `bind_addr = "127.0.0.3"`, server: true, marked: true, refused: true},
		"older key":         {agent: packaged, late: `start_join = ["127.0.0.2"]`, server: true, marked: true, refused: true},
		"flag":              {agent: packaged, flags: "-retry-join=127.0.0.2", server: true, marked: true, refused: true},
		"overridden role":   {agent: packaged, early: join + "server = false", server: true, marked: true, refused: true},
		"empty list":        {agent: packaged, late: "retry_join = []", server: true, marked: true},
		"in the file":       {agent: packaged + join, server: true, marked: true},
		"own role":          {agent: packaged, late: join + "server = true", server: true, marked: true},
		"client agent":      {agent: packaged, late: join + "server = false"},
		"client by flag":    {agent: packaged, late: join, flags: "-server=false"},
		"own count":         {agent: packaged, late: join + "bootstrap_expect = 1", server: true},
		"own bootstrap":     {agent: packaged, late: join + "bootstrap = true", server: true},
		"restore":           {agent: packaged, late: join + `restore = "a.snap"`, server: true},
		"edited address":    {agent: `server = true bootstrap_expect = 1 bind_addr = "127.0.0.3"`, late: join, server: true},
		"file of your own":  {early: packaged, late: join, server: true},
		"another WAN, only": {agent: packaged, late: `retry_join_wan = ["127.0.0.2"]`, server: true, marked: true},
	} {
		t.Run(name, func(t *testing.T) {
			write(t, map[string]string{"d/00.hcl": c.early, "d/agent.hcl": c.agent, "d/local.hcl": c.late})
			s, _ := mustLoad(t, append(strings.Fields(c.flags), "-config-dir=d", "-data-dir=data")...)
			err := s.InheritedRoleError()
			if s.Server.Enabled != c.server || s.Raft.MarkUnused != c.marked || (err != nil) != c.refused {
				t.Errorf("got server = %t, the mark %t and the error %v; want %t, %t and a refusal = %t",
					s.Server.Enabled, s.Raft.MarkUnused, err, c.server, c.marked, c.refused)
			}
		})
	}
}
