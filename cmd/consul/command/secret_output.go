package command

import (
	"os"
	"strconv"

	"consul.internal/internal/durable"
)

// ProtectOutput hides a file that standard output is redirected to from other users, or warns if it may not. A command calls it before it
// prints a secret.
func (a *App) ProtectOutput() {
	f, ok := a.Out.(*os.File)
	if !ok {
		return
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Mode().Perm()&0o077 == 0 {
		return
	}
	users := []int{os.Geteuid()}
	if uid, err := strconv.Atoi(os.Getenv("SUDO_UID")); err == nil { // the shell of that user has created the file
		users = append(users, uid)
	}
	if err := durable.MakePrivate(f, users...); err != nil {
		a.Fail("Warning: the output contains a secret, and its file stays open to other users (mode %04o): %s. Give it mode 0600.",
			info.Mode().Perm(), err)
	}
}
