package httpapi

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/model/catalog"
	"consul.internal/model/catalog/summary"
	"consul.internal/rpc"
	"github.com/klauspost/compress/gzip"
	"go.uber.org/zap"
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
	list := newListStream(w, r)
	for after := ""; err == nil; {
		next := out.Next
		if err = writeItems(r.Context(), list, items(out, after)); err != nil {
			break
		}
		if next == "" {
			list.close()
			return edge.SentResponse{}, nil
		}
		after, in.Page = next, &rpc.InventoryPage{After: next, Services: page.Services}
		if out, err = rpc.Call(r.Context(), a.Caller, rpc.CatalogInventory, new(*in)); err == nil && out.Next == after {
			err = errors.New("the server has sent the same page twice")
		}
	}
	if r.Context().Err() == nil {
		a.log.Error("could not send a complete list to a client, which must request it again",
			zap.String("url", r.URL.Path), zap.String("from", r.RemoteAddr), zap.Error(err))
	}
	panic(http.ErrAbortHandler)
}

// unpagedNodes returns the nodes after a name, for a server that sends all of them. Delete this when 0.8.0 is no longer supported.
func unpagedNodes(all []*catalog.Inventory, after string) []*catalog.Inventory {
	return slices.DeleteFunc(all, func(i *catalog.Inventory) bool { return catalog.Fold(i.Name) <= catalog.Fold(after) })
}

// unpagedServices is like unpagedNodes for the tallies of services. Delete this when 0.8.0 is no longer supported.
func unpagedServices(all []*catalog.Inventory, after string) []*summary.Tally {
	return slices.DeleteFunc(summary.Of(all).Tallies(), func(t *summary.Tally) bool { return t.Name <= after })
}

// listStream sends a JSON list in parts, with the same bytes as Server.answer.
type listStream struct {
	out           *stream
	pretty, begun bool
	zip           *gzip.Writer // nil if the client takes no gzip; writes to zipped
	zipped        bytes.Buffer
}

func newListStream(w http.ResponseWriter, r *http.Request) *listStream {
	s := &listStream{pretty: edge.Has(r, "pretty")}
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		s.zip, _ = gzip.NewWriterLevel(&s.zipped, gzipLevel) // fails only for an invalid level
	}
	s.out = newStream(w, "application/json")
	return s
}

// end returns what follows the last item of a list.
func (s *listStream) end() []byte {
	if s.pretty {
		return []byte("\n]\n")
	}
	return []byte("]")
}

func writeItems[T any](ctx context.Context, s *listStream, items []T) error {
	if len(items) == 0 {
		return nil
	}
	part, err := encode(ctx, items, s.pretty)
	if err != nil {
		return err
	}
	if part = bytes.TrimSuffix(part, s.end()); s.begun {
		part[0] = ',' // instead of the bracket
	}
	s.begun = true
	if s.zip != nil {
		s.zipped.Reset()
		if err := cpu.Run(ctx, len(part), func() { _, _ = s.zip.Write(part) }); err != nil { // a buffer takes everything
			return err
		}
		part = s.zipped.Bytes()
	}
	return s.out.write(part)
}

func (s *listStream) close() {
	part := s.end()
	if !s.begun {
		part = []byte("[]")
	}
	if s.zip != nil {
		s.zipped.Reset()
		_, _ = s.zip.Write(part) // a buffer takes everything
		_ = s.zip.Close()
		part = s.zipped.Bytes()
	}
	_ = s.out.write(part) // an error means that the client has disconnected
}
