package agentunit

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// askTimeout bounds a query to systemd.
const askTimeout = 5 * time.Second

// User is the account that an agent runs as.
type User struct {
	Name, Group string
	UID, GID    int
	Groups      []int

	sandbox sandbox // of the unit
}

// OfUnit returns the user of a packaged unit, taking its drop-ins into account. It returns nil if the unit or its user is missing.
func OfUnit(ctx context.Context, unit string) *User {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	// Without systemd there is no output, and the package's user applies.
	out, _ := exec.CommandContext(ctx, "systemctl", "show", unit).Output()
	return fromProperties(string(out))
}

func fromProperties(text string) *User { return parseProperties(text).user() }

// properties is the output of "systemctl show".
type properties map[string]string

func parseProperties(text string) properties {
	set := properties{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		set[key] = strings.TrimSpace(set[key] + " " + value) // some lists have a line for each item
	}
	return set
}

func (set properties) user() *User {
	switch set["LoadState"] {
	case "loaded":
	case "not-found":
		return nil
	default:
		return lookup("consul")
	}
	u := lookup(cmp.Or(set["User"], "root"))
	if u == nil {
		return nil
	}
	u.sandbox = sandboxOf(set)
	if gid, ok := groupID(set["Group"]); ok {
		u.Group, u.GID = set["Group"], gid
	}
	for _, name := range strings.Fields(set["SupplementaryGroups"]) {
		if gid, ok := groupID(name); ok {
			u.Groups = append(u.Groups, gid)
		}
	}
	return u
}

// OfData returns the owner of a data directory, or nil if the directory or that user does not exist.
func OfData(dir string) *User {
	info, err := os.Stat(dir)
	if err != nil {
		return nil
	}
	return lookup(fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid))
}

// lookup finds a user by name or numeric ID.
func lookup(name string) *User {
	found, err := user.Lookup(name)
	if err != nil {
		if found, err = user.LookupId(name); err != nil {
			return nil
		}
	}
	u := &User{Name: found.Username, Group: found.Gid}
	u.UID, _ = strconv.Atoi(found.Uid) // both are numbers on Unix
	u.GID, _ = strconv.Atoi(found.Gid)
	if g, err := user.LookupGroupId(found.Gid); err == nil {
		u.Group = g.Name
	}
	ids, _ := found.GroupIds() // without /etc/group the user has no supplementary groups
	for _, id := range ids {
		if gid, err := strconv.Atoi(id); err == nil {
			u.Groups = append(u.Groups, gid)
		}
	}
	return u
}

func groupID(name string) (int, bool) {
	if g, err := user.LookupGroup(name); err == nil {
		name = g.Gid
	}
	gid, err := strconv.Atoi(name)
	return gid, err == nil
}
