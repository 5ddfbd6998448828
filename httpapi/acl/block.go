package acl

import (
	"net/http"

	"consul.internal/acl"
	"consul.internal/httpapi/edge"
	"consul.internal/internal/fields"
	"consul.internal/rpc"
)

type blockBody struct {
	Description                                      string
	AccessorID, BlockedBy, CreateTime, TokenGoneTime fields.Ignored // of a block that was read
}

// block blocks or unblocks a token.
func (a handlers) block(w http.ResponseWriter, r *http.Request) (any, error) {
	accessor, err := edge.Item(r, "Missing token AccessorID")
	if err != nil {
		return nil, err
	}
	in := &rpc.ACLBlockRequest{Target: edge.Target(r), Accessor: accessor}
	if r.Method == http.MethodDelete {
		if _, err := rpc.Call(r.Context(), a.Caller, rpc.ACLUnblock, in); err != nil {
			return nil, err
		}
		return true, nil
	}
	if r.ContentLength != 0 {
		var body blockBody
		if err := decode(r, "Block", &body); err != nil {
			return nil, err
		}
		in.Description = body.Description
	}
	out, err := rpc.Call(r.Context(), a.Caller, rpc.ACLBlock, in)
	if err != nil {
		return nil, err
	}
	out.Warnings.AddTo(w.Header())
	return blockInUTC(*out.Block), nil
}

func (a handlers) blocks(w http.ResponseWriter, r *http.Request) (any, error) {
	out, err := read(a, w, r, rpc.ACLBlockList,
		func(o rpc.ReadOptions) *rpc.ACLListRequest { return &rpc.ACLListRequest{ReadOptions: o} })
	if err != nil {
		return nil, err
	}
	list := make([]acl.Block, len(out.Blocks))
	for i, b := range out.Blocks {
		list[i] = blockInUTC(*b)
	}
	return list, nil
}

func blockInUTC(b acl.Block) acl.Block {
	b.CreateTime = b.CreateTime.UTC()
	if b.TokenGoneTime != nil {
		b.TokenGoneTime = new(b.TokenGoneTime.UTC())
	}
	return b
}
