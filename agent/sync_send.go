package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"consul.internal/internal/fault"
	"consul.internal/model/catalog"
	"consul.internal/rpc"
)

// write sends jobs to the servers. Permanent errors are logged and recorded in p; the next
// comparison retries those jobs. Any other error is returned, and the affected jobs stay pending.
func (s *Syncer) write(ctx context.Context, jobs []*job, p *pass) (progress bool, err error) {
	errs := s.send(ctx, jobs, p)
	s.retryDenied(ctx, jobs, errs, p)
	for i, j := range jobs {
		switch e := errs[i]; {
		case e == nil, errors.Is(e, fault.Denied), errors.Is(e, fault.Invalid), errors.Is(e, fault.NotFound):
			s.log(e, j)
			s.state.done(j, e != nil)
			progress = progress || e == nil
			if j.node != nil && !j.skipNodeInfo {
				s.sight.wrote(e, p)
			}
			for _, key := range j.keys() {
				p.outcome[key] = e
			}
		case err == nil:
			err = e
		}
	}
	return progress, err
}

// send sends jobs in one call and returns the result of each.
func (s *Syncer) send(ctx context.Context, jobs []*job, p *pass) []error {
	if len(jobs) == 0 {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	in := &rpc.SyncRequest{Target: s.target("")}
	for _, j := range jobs {
		in.Changes = append(in.Changes, s.change(j))
	}
	errs := make([]error, len(jobs))
	out, err := rpc.Call(bounded, s.deps.Caller, rpc.CatalogSync, in)
	if err == nil && len(out.Results) != len(jobs) {
		err = fault.Newf(fault.Unavailable,
			"the server returned %d results for %d changes of services and checks; compare the versions of agent and server",
			len(out.Results), len(jobs))
	}
	if err != nil {
		for i := range errs {
			errs[i] = err
		}
		return errs
	}
	p.index = max(p.index, out.Index)
	for i, r := range out.Results {
		errs[i] = ignoreNotFound(jobs[i], r.Err())
		if errors.Is(errs[i], fault.Conflict) {
			errs[i] = fmt.Errorf("%w: %w", errNameTaken, errs[i])
		}
	}
	return errs
}

// ignoreNotFound returns err, or nil if j tried to deregister something that does not exist.
func ignoreNotFound(j *job, err error) error {
	if errors.Is(err, fault.NotFound) && (j.dropService != "" || j.dropCheck != "") {
		return nil
	}
	return err
}

// change converts a job to a request.
func (s *Syncer) change(j *job) rpc.SyncChange {
	if j.dropService == "" && j.dropCheck == "" {
		return rpc.SyncChange{Register: &rpc.RegisterRequest{
			Target: s.target(j.token),
			Registration: catalog.Registration{
				Node: j.node, SkipNodeUpdate: j.skipNodeInfo, Service: j.service, Checks: j.checks, Grace: j.grace,
			},
		}}
	}
	return rpc.SyncChange{Deregister: &rpc.DeregisterRequest{
		Target: s.target(j.token), Deregistration: catalog.Deregistration{
			Node: s.cfg.NodeName, ServiceID: j.dropService, CheckID: j.dropCheck,
		},
	}}
}

// batches splits jobs into groups that each fit in one call. The deregistrations of checks start a new group, because the servers
// commit the deregistrations of a call before its registrations. So do the services after a failing check of the node, because the
// servers commit checks last.
func batches(jobs []*job) [][]*job {
	var out [][]*job
	begin, bytes, failsNode := 0, 0, false
	for i, j := range jobs {
		n := j.weight()
		full := i-begin >= rpc.MaxSyncChanges || bytes+n > maxSyncBytes
		if i > begin && (full || (j.dropCheck != "" && jobs[i-1].dropCheck == "") || (j.service != nil && failsNode)) {
			out = append(out, jobs[begin:i])
			begin, bytes, failsNode = i, 0, false
		}
		bytes, failsNode = bytes+n, failsNode || j.failsNode()
	}
	if begin < len(jobs) {
		out = append(out, jobs[begin:])
	}
	return out
}

// failsNode reports whether j writes a check that can take all instances of the node out.
func (j *job) failsNode() bool {
	return slices.ContainsFunc(j.checks, func(c *catalog.Check) bool { return c.ServiceID == "" && c.Status != catalog.Passing })
}

// weight estimates the size of a job in a message, in bytes.
func (j *job) weight() int {
	const fields = 512 // the token, and the IDs of a deregistration
	n := fields
	if j.node != nil {
		n += j.node.WireSize()
	}
	if j.service != nil {
		n += j.service.WireSize()
	}
	for _, c := range j.checks {
		n += c.WireSize()
	}
	return n
}

// split divides a job whose checks exceed maxJobBytes. The service and the worst results come first, so that a failing instance
// never appears healthy in between.
func (j *job) split() []*job {
	if j.weight() <= maxJobBytes {
		return []*job{j}
	}
	part := *j
	part.checks = nil
	parts, bytes := []*job{&part}, 0
	for _, status := range []catalog.Status{catalog.Critical, catalog.Warning, catalog.Passing} {
		for _, c := range j.checks {
			if catalog.Worst([]*catalog.Check{c}) != status {
				continue
			}
			if bytes > 0 && bytes+c.WireSize() > maxJobBytes {
				parts, bytes = append(parts, &job{node: j.node, token: j.token, skipNodeInfo: true, quiet: j.quiet}), 0
			}
			last := parts[len(parts)-1]
			last.checks, bytes = append(last.checks, c), bytes+c.WireSize()
		}
	}
	return parts
}

// sameButResult reports whether two versions of a check are equal apart from status and output.
func sameButResult(a, b *catalog.Check) bool {
	if a == nil || b == nil {
		return false
	}
	same := *b
	same.Status, same.Output = a.Status, a.Output
	return a.SameContent(&same)
}
