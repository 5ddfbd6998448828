package rpc

import (
	"context"

	"consul.internal/internal/fault"
	"consul.internal/model/dnszone"
)

// FetchZone returns the patch that turns have, which may be nil, into the latest version of a zone. It fails with fault.NotFound if
// there is no such zone. It fails with fault.Conflict if the server drops a version that the patch needs before the last part is
// fetched.
func FetchZone(ctx context.Context, c Caller, opts ReadOptions, name string, have *dnszone.Zone) (*dnszone.Patch, ReadMeta, error) {
	const maxParts = 4 * dnszone.MaxBytes / dnszone.PartSize
	in := &ZoneFetchRequest{ReadOptions: opts, Zone: name, Have: have.Sum()}
	var parts []*dnszone.Patch
	for {
		out, err := Call(ctx, c, ZoneFetch, in)
		if err != nil {
			return nil, ReadMeta{}, err
		}
		for _, p := range out.Parts {
			if !p.Valid() || p.Head.Name != name {
				out.Parts = nil
			}
		}
		if parts = append(parts, out.Parts...); len(out.Parts) == 0 || len(parts) > maxParts {
			return nil, ReadMeta{}, fault.Newf(fault.Unavailable, "a server has sent a malformed part of DNS zone %s; try again", name)
		}
		if !out.More {
			return dnszone.Join(parts), out.ReadMeta, nil
		}
		in.Have, in.Want, in.Part, in.MinIndex = parts[0].Base, parts[0].Sum, len(parts), 0
	}
}
