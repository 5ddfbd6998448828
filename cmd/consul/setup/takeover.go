package setup

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"time"

	"consul.internal/agent"
	"consul.internal/model/catalog"
	"consul.internal/model/trust"
)

// newIdentity creates the first server's identity. The services and checks that were registered at the package's default
// server get the agent's token. Otherwise the agent could not update their health under the default policy "deny".
func (r *initRun) newIdentity() (*trust.Identity, error) {
	files, err := r.readFiles("server = true")
	if err != nil {
		return nil, err
	}
	f := trust.Founder{Name: r.node, Datacenter: cmp.Or(r.datacenter, "dc1"), Domain: cmp.Or(r.domain, "consul"), Services: r.services}
	for _, service := range files.Definitions.Services {
		if service.Token == "" {
			r.allow(&f, service.Name)
		}
	}
	data, err := os.OpenRoot(r.dataDir) // the agent's user may have put links there
	if errors.Is(err, fs.ErrNotExist) {
		return trust.Found(f, time.Now())
	}
	if err != nil {
		return nil, err
	}
	defer data.Close()
	persisted := agent.ReadPersisted(data.FS())
	for _, name := range persisted.ServiceNames() {
		r.allow(&f, name)
	}
	id, err := trust.Found(f, time.Now())
	if err != nil {
		return nil, err
	}
	updated, err := persisted.WithToken(id.Secrets().Agent)
	for path, content := range updated {
		err = cmp.Or(err, r.replaceIn(data, path, content))
	}
	return id, err
}

// allow lets the first server register a service that it already has.
func (r *initRun) allow(f *trust.Founder, name string) {
	name = catalog.Fold(name) // rights ignore case
	switch more := append(slices.Clone(f.Services), name); {
	case slices.Contains(f.Services, name):
	case trust.CheckServices(more) == nil:
		f.Services = more
	default:
		r.Say(`Warning: the agent cannot update the service %q until its token allows that: see "Register services" in docs/guides/enrolment.md.`, name)
	}
}

// replaceIn atomically replaces a file that the agent's user owns.
func (l *layout) replaceIn(dir *os.Root, path string, content []byte) error {
	const temporary = ".init.tmp"
	f, err := dir.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err = cmp.Or(err, f.Chown(l.uid, l.gid), f.Sync(), f.Close()); err != nil {
		return errors.Join(err, dir.Remove(temporary))
	}
	return dir.Rename(temporary, path)
}
