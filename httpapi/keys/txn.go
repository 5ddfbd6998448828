package keys

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"consul.internal/httpapi/edge"
	"consul.internal/internal/cpu"
	"consul.internal/internal/fault"
	"consul.internal/internal/fields"
	"consul.internal/model/catalog"
	"consul.internal/model/definition"
	"consul.internal/model/kv"
	"consul.internal/rpc"
)

// txnAPI serves /v1/txn.
type txnAPI struct{ *edge.Base }

// serviceOp is like kv.ServiceOp, except that the service's weights are optional.
type serviceOp struct {
	Verb    kv.Verb
	Node    string
	Service struct {
		catalog.Service
		Weights    *catalog.Weights
		Datacenter string
		// CheckOptions is a check, which Vert.x also sends with a deletion.
		CheckOptions map[string]json.RawMessage
	}
}

// txnOp is one operation in a transaction request body.
type txnOp struct {
	KV      *kv.KeyOp
	Node    *kv.NodeOp
	Service *serviceOp
	Check   *kv.CheckOp
}

func deletes(v kv.Verb) bool { return v == kv.Delete || v == kv.DeleteCAS }

// deletesIn returns the datacenter of the node or service that op deletes, if op names one.
func (op *txnOp) deletesIn() string {
	switch {
	case op.Node != nil && deletes(op.Node.Verb):
		return op.Node.Node.Datacenter
	case op.Service != nil && deletes(op.Service.Verb):
		return op.Service.Service.Datacenter
	}
	return ""
}

// txnFields describes an operation with all that clients send.
type txnFields struct {
	KV struct {
		kv.KeyOp
		fields.Tenancy
		LockIndex, CreateIndex fields.Ignored // of a key that was read
		ModifyIndex            fields.Unused  // of such a key too, but its sender may mean Index
	}
	Node struct {
		kv.NodeOp
		Node edge.NodeFields
	}
	Service struct {
		serviceOp
		Service struct {
			edge.ServiceFields
			CheckOptions fields.Unused
		}
	}
	Check struct {
		kv.CheckOp
		Check edge.CheckFields
	}
}

// txnAnswer is the response body of a transaction.
type txnAnswer struct {
	Results []kv.Result
	Errors  []kv.OpError
}

// txnRead is the response body of a read-only transaction, which also includes query metadata.
type txnRead struct {
	txnAnswer
	Index                 uint64
	LastContact           int64
	KnownLeader           bool
	NotModified           bool
	ResultsFilteredByACLs bool
}

func (s txnAPI) serve(w http.ResponseWriter, r *http.Request) (any, error) {
	ops, err := cpu.Compute(r.Context(), edge.DecodeSize(r), func() ([]kv.Op, error) { return s.ops(r) })
	if err != nil {
		return nil, err
	}
	opts, err := s.ReadOptions(r)
	if err != nil {
		return nil, err
	}
	for i := range ops {
		if ops[i].Changes() {
			return s.change(r, ops)
		}
	}
	cpu.AsRead(r.Context())
	out, err := rpc.Call(r.Context(), s.Caller, rpc.TxnRead, &rpc.TxnReadRequest{ReadOptions: opts, Ops: ops})
	if err != nil {
		return nil, edge.Remote(err)
	}
	if len(out.Errors) == 0 {
		h := w.Header()
		h.Set("X-Consul-Knownleader", strconv.FormatBool(out.KnownLeader))
		h.Set("X-Consul-Lastcontact", strconv.FormatInt(out.LastContact.Milliseconds(), 10))
	}
	return withTxnStatus(out, txnRead{
		txnAnswer: answerOf(out), Index: out.Index, LastContact: int64(out.LastContact), KnownLeader: out.KnownLeader,
		ResultsFilteredByACLs: out.Filtered,
	}), nil
}

func (s txnAPI) change(r *http.Request, ops []kv.Op) (any, error) {
	out, err := s.apply(r.Context(), rpc.TxnRequest{Target: edge.Target(r), Ops: ops})
	if err != nil {
		return nil, edge.Remote(err)
	}
	return withTxnStatus(out, answerOf(out)), nil
}

func answerOf(out *rpc.TxnReply) txnAnswer {
	if len(out.Errors) > 0 {
		return txnAnswer{Errors: out.Errors[:min(len(out.Errors), fault.MaxListed)]}
	}
	results := edge.List(out.Results)
	for i, r := range results {
		if r.Check != nil && len(r.Check.ServiceTags) == 0 { // omit empty tags, unlike /v1/health
			c := *r.Check
			c.ServiceTags, results[i].Check = nil, &c
		}
	}
	return txnAnswer{Results: results}
}

// withTxnStatus wraps answer with status 409 if the transaction failed.
func withTxnStatus(out *rpc.TxnReply, answer any) any {
	if len(out.Errors) > 0 {
		return edge.WithCode(http.StatusConflict, answer)
	}
	return answer
}

// ops decodes the operations of a request.
func (s txnAPI) ops(r *http.Request) ([]kv.Op, error) {
	var body []json.RawMessage
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		return nil, edge.BadRequest(fmt.Sprintf("Failed to parse body: %v", err))
	}
	if len(body) > kv.MaxOps {
		return nil, edge.Failed(http.StatusRequestEntityTooLarge,
			fmt.Sprintf("Transaction contains too many operations (%d > %d)", len(body), kv.MaxOps))
	}
	ops, here := make([]kv.Op, len(body)), cmp.Or(edge.Target(r).Datacenter, s.Settings().Datacenter)
	for i, raw := range body {
		var op txnOp
		if err := json.Unmarshal(raw, &op); err != nil {
			if corrupt, ok := errors.AsType[base64.CorruptInputError](err); ok {
				err = corrupt // Consul's text
			}
			return nil, edge.BadRequest(fmt.Sprintf("Failed to parse body: %v", err))
		}
		// As in Consul, {} is a no-op. An operation with only unknown fields is an error.
		if op == (txnOp{}) && len(bytes.Trim(raw, "{} \t\r\n")) > 0 {
			return nil, edge.BadRequest(fmt.Sprintf("Failed to parse body: operation %d has none of KV, Node, Service and Check", i))
		}
		if most := s.Settings().KVMaxValueSize; op.KV != nil && int64(len(op.KV.Value)) > most {
			return nil, edge.Failed(http.StatusRequestEntityTooLarge,
				fmt.Sprintf("Value for key %q is too large (%d > %d bytes)", op.KV.Key, len(op.KV.Value), most))
		}
		if named := op.deletesIn(); named != "" && !catalog.EqualFold(named, here) {
			return nil, edge.BadRequest(fmt.Sprintf("Operation %d deletes an object of the datacenter %.64q, but the transaction runs in %.64q: "+
				"select the datacenter with ?dc", i, named, here))
		}
		ops[i] = kv.Op{KV: op.KV, Node: op.Node, Check: op.Check}
		if in := op.Check; in != nil {
			in.Check.Type = cmp.Or(in.Check.Type, in.Check.Definition.Type())
		}
		if in := op.Service; in != nil {
			if len(in.Service.CheckOptions) > 0 && !deletes(in.Verb) {
				return nil, edge.BadRequest(fmt.Sprintf(`Operation %d has the unknown field "checkOptions": register a check by an operation of its own`, i))
			}
			out := &kv.ServiceOp{Verb: in.Verb, Node: in.Node, Service: in.Service.Service}
			out.Service.Weights = catalog.DefaultWeights
			if in.Service.Weights != nil {
				out.Service.Weights = *in.Service.Weights
			}
			out.Service.Port = cmp.Or(out.Service.Port, out.Service.Ports.Default())
			ops[i].Service = out
		}
		if err := checkWrite(&ops[i]); err != nil {
			return nil, err
		}
	}
	return ops, nil
}

// checkWrite rejects operations that would write names with control characters, or an invalid gateway.
func checkWrite(op *kv.Op) error {
	writes := func(v kv.Verb) bool { return v == kv.Set || v == kv.CAS }
	switch {
	case op.Node != nil && writes(op.Node.Verb):
		return edge.CheckNames(op.Node.Node.Name, nil)
	case op.Service != nil && writes(op.Service.Verb):
		s := &op.Service.Service
		if err := definition.ValidateGateway(s.Kind, s.Port, &s.Proxy); err != nil {
			return edge.BadRequest(err.Error())
		}
		return edge.CheckNames("", s)
	case op.Check != nil && writes(op.Check.Verb):
		return edge.CheckNames("", nil, &op.Check.Check)
	}
	return nil
}
