package agent

import (
	"errors"
	"path/filepath"

	"go.uber.org/zap"

	"consul.internal/model/catalog"
)

// containersDir is the subdirectory of the data directory in which container services are persisted. It is separate from
// servicesDir, because a release without container support would load the services from there and never remove them.
const containersDir = "containers"

// savedContainer is the on-disk form of a container's instance. It has no token.
type savedContainer struct {
	Format   int
	BootID   string
	Instance *ContainerInstance
}

func (f *files) containerPath(id string) string {
	return filepath.Join(f.dir, containersDir, fileName(id))
}

// readContainers returns the saved container services. It deletes them instead if containers.enabled is false, or if the machine
// has rebooted, since a reboot stops all containers.
func (r *registrar) readContainers() (plans []*servicePlan, err error) {
	var gone []error
	err = r.files.each(containersDir, func(data []byte) (string, func(), error) {
		var s savedContainer
		if err := readSaved(data, &s); err != nil {
			return "", nil, err
		}
		if s.Instance == nil || s.Instance.Service == nil {
			return "", nil, errors.New("the file of a container's service contains no service: delete it")
		}
		s.Instance.Service.Proxy = catalog.Proxy{} // decoding turned nil maps into empty maps, which would look like a change
		p, err := r.cfg.planContainer(s.Instance)
		if err != nil {
			return "", nil, err
		}
		return p.service.ID, func() {
			if r.cfg.Containers && s.BootID == r.cfg.BootID {
				plans = append(plans, p)
			} else {
				gone = append(gone, r.files.remove(r.files.containerPath(p.service.ID)))
			}
		}, nil
	})
	if len(gone) > 0 {
		r.log.Info("Removed the services of containers, because containers.enabled is false or the machine was restarted",
			zap.Int("services", len(gone)))
	}
	return plans, errors.Join(append(gone, err)...)
}

// loadContainers registers the saved container services. It drops a service whose ID or check IDs are now taken by another
// registration. mu must be held.
func (r *registrar) loadContainers(plans []*servicePlan, states map[string]savedState) error {
	for _, p := range plans {
		c, err := r.containerChange(p)
		if err != nil {
			err = r.files.remove(r.files.containerPath(p.service.ID)) // the next reconciliation reports the conflict
		} else {
			c.restored = states
			err = r.start(c)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// logUnsavedContainers reports a failed write. The services stay registered: a full disk must not take containers out of DNS.
func (r *registrar) logUnsavedContainers(err error) {
	r.log.Error("Could not save the services of containers; after a restart they may be wrong until the engine answers. "+
		"Check the disk of data_dir", zap.Error(err))
}
