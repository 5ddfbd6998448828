package httpapi

import (
	"errors"
	"io"
	"net/http"
	"slices"

	"consul.internal/httpapi/edge"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
)

// readPages answers with all items of the inventory. It holds one page at a time, because the whole list can be larger than the
// agent's memory. The list has each item that exists throughout the request. It has the index of the first page, so that a blocking
// query misses no change.
func readPages[T any](a inventoryHandlers, w http.ResponseWriter, r *http.Request, page rpc.InventoryPage,
	items func(out *rpc.InventoryReply, after string) []T) (any, error) {
	in, out, err := a.read(w, r, "", &page)
	if err != nil {
		return nil, err
	}
	if out.Next == "" {
		return edge.List(items(out, "")), nil
	}
	in.MinIndex = 0
	return edge.SendPages(w, r, a.Base, items(out, ""), func() (page []T, err error) {
		after := out.Next
		if after == "" {
			return nil, io.EOF
		}
		in.Page = &rpc.InventoryPage{After: after, Services: in.Page.Services}
		if out, err = rpc.Call(r.Context(), a.Caller, rpc.CatalogInventory, new(*in)); err != nil {
			return nil, edge.Remote(err)
		}
		if out.Next == after {
			return nil, errors.New("the server has sent the same page twice")
		}
		return items(out, after), nil
	})
}

// unpagedNodes returns the nodes after a name, for a server that sends all of them. Delete this when 0.8.0 is no longer supported.
func unpagedNodes(all []*catalog.Inventory, after string) []*catalog.Inventory {
	return slices.DeleteFunc(all, func(i *catalog.Inventory) bool { return catalog.Fold(i.Name) <= catalog.Fold(after) })
}

// unpagedServices is like unpagedNodes for the tallies of services. Delete this when 0.8.0 is no longer supported.
func unpagedServices(all []*catalog.Inventory, after string) []*summary.Tally {
	return slices.DeleteFunc(summary.Of(all).Tallies(), func(t *summary.Tally) bool { return t.Name <= after })
}
