package edge

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"time"

	"consul.internal/internal/cpu"
	"consul.internal/internal/memory"
	"consul.internal/internal/socket"
	"consul.internal/rpc"
)

// list is a slice whose items are encoded one by one.
type list struct {
	items reflect.Value
	next  int // the first item that has not been encoded
}

// asList returns v as a list if its JSON is the array of its items.
func asList(v any) (_ *list, ok bool) {
	items := reflect.ValueOf(v)
	if items.Kind() != reflect.Slice || items.IsNil() || items.Type().Elem().Kind() == reflect.Uint8 {
		return nil, false
	}
	_, special := v.(json.Marshaler)
	return &list{items: items}, !special
}

func (l *list) done() bool { return l.next == l.items.Len() }

// encode appends items to b until that has size bytes. opens says that the first of them begins the array.
func (l *list) encode(b *bytes.Buffer, size int, opens, pretty bool) error {
	encoder := json.NewEncoder(b)
	if pretty {
		encoder.SetIndent(indent, indent)
	}
	for ; !l.done() && b.Len() < size; l.next, opens = l.next+1, false {
		if opens {
			b.WriteByte('[')
		} else {
			b.WriteByte(',')
		}
		if pretty {
			b.WriteString("\n" + indent)
		}
		if err := encoder.Encode(l.items.Index(l.next).Addr().Interface()); err != nil {
			return err
		}
		b.Truncate(b.Len() - len("\n"))
	}
	return nil
}

// closing returns the end of an array with items.
func closing(pretty bool) string {
	if pretty {
		return "\n]\n"
	}
	return "]"
}

func (p *response) encodePart(l *list) (err error) {
	if waitErr := cpu.Run(p.ctx, memory.Small, func() { err = l.encode(&p.part, memory.Small, !p.begun, p.pretty) }); waitErr != nil {
		return waitErr
	}
	return err
}

func (p *response) writeItems(l *list, watch rpc.Watch) (err error) {
	for err == nil && !l.done() {
		if err = p.encodePart(l); err == nil {
			err = p.writePart(watch)
		}
	}
	return err
}

// writePart writes and empties p.part. The first call begins the response.
func (p *response) writePart(watch rpc.Watch) error {
	if !p.begun {
		p.begun = true
		socket.DiscardUnsent(p.unframed)
		p.writeHeader(p.mayZip)
		if p.mayZip {
			p.zip = p.compressor(&p.zipped)
		}
	}
	defer p.part.Reset()
	if p.zip == nil {
		return p.writeTimed(p.part.Bytes(), watch)
	}
	defer p.zipped.Reset()
	if err := cpu.Run(p.ctx, p.part.Len(), func() { _, _ = p.zip.Write(p.part.Bytes()) }); err != nil { // a buffer takes everything
		return err
	}
	return p.writeTimed(p.zipped.Bytes(), watch)
}

// writeTimed is like write, but counts only the time of writing against the write timeout. The parts may come over a narrow path.
func (p *response) writeTimed(data []byte, watch rpc.Watch) error {
	began, control := time.Now(), http.NewResponseController(p.w)
	_ = control.SetWriteDeadline(began.Add(writeTimeoutOf(p.w) - p.writing)) // see LimitWriting
	err := p.write(data, watch)
	if p.writing += time.Since(began); err == nil {
		_ = control.SetWriteDeadline(time.Time{})
	}
	return err
}

// endList ends a list that has begun.
func (p *response) endList(err error) error { return p.endParts(closing(p.pretty), err) }

// endParts ends a response that has begun. One that has failed gets no end, so that no client can take it for a complete one.
func (p *response) endParts(text string, err error) error {
	end := []byte(text)
	if p.zip != nil {
		_, _ = p.zip.Write(end) // a buffer takes everything
		p.endCompressor(p.zip)
		end = p.zipped.Bytes()
	}
	if err == nil {
		LimitWriting(p.w)
		err = p.write(end, nil)
	}
	if err == nil && p.unframed != nil {
		if err = http.NewResponseController(p.w).Flush(); err == nil {
			socket.KeepUnsent(p.unframed)
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBrokenOff, err)
	}
	return nil
}

// pagesInARow is the number of pages that share a place in the queue for turns. The length of the whole list is not known.
const pagesInARow = 16

// SendPages sends the items of first and of the pages that next returns as one array. next returns io.EOF after the last page.
func SendPages[T any](w http.ResponseWriter, r *http.Request, b *Base, first []T, next func() ([]T, error)) (any, error) {
	p := b.newResponse(w, r, http.StatusOK)
	send := func(page []T) error {
		share := p.Memory.OrDefault().Claim(p.ctx) // released in between, because the next call may have to wait for one
		defer share.Release()
		return p.writeItems(&list{items: reflect.ValueOf(page)}, share.Watch)
	}
	var err error
	for page, pages := first, 0; err == nil; pages++ {
		if pages%pagesInARow == 0 {
			cpu.Expect(p.ctx, pagesInARow*cpu.SizeOf(page))
		}
		if err = send(page); err == nil {
			page, err = next()
		}
	}
	if err == io.EOF { //nolint:errorlint // the error of a lost connection may wrap it
		err = nil
	}
	if !p.begun {
		return []T{}, err
	}
	return SentResponse{}, p.endList(err)
}

// ReadList is like Read for an rpc.Listing, and returns what respond makes of the reply. If the reply does not fit into memory, respond
// gets it part by part, and ReadList sends the results as one array. For a reply with items, respond must therefore return a slice
// or an EncodedResponse of one, and treat each item by itself.
func ReadList[Req, Resp any, P Reply[Resp]](w http.ResponseWriter, r *http.Request, b *Base, m rpc.Method[Req, Resp], in *Req,
	respond func(*Resp) (any, error)) (any, error) {
	out := new(Resp)
	var p *response
	pass := func(watch rpc.Watch) error {
		if p == nil {
			p = b.newResponse(w, r, http.StatusOK)
			SetMeta(w, r, P(out).Meta())
		}
		v, err := respond(out)
		if shared, ok := v.(*EncodedResponse); ok {
			v = shared.plain()
		}
		l, ok := asList(v)
		if err != nil || !ok {
			return errors.Join(err, fmt.Errorf("a part of the reply to %s gives no list; please report this bug", m.Name))
		}
		return p.writeItems(l, watch)
	}
	ctx := rpc.WithOutlet(r.Context(), &rpc.Outlet{Reply: out, Pass: pass})
	err := b.Caller.Call(ctx, m.Name, in, out)
	if err == nil && p == nil {
		err = admitList(ctx, b.Caller, m.Name, in, any(out).(rpc.Listing))
	}
	switch {
	case p != nil && p.begun:
		return SentResponse{}, p.endList(err)
	case err != nil:
		return nil, Remote(err)
	}
	SetMeta(w, r, P(out).Meta())
	return respond(out)
}

// longList is the number of items from which even a list of the agent's own records takes much memory while it waits.
const longList = 1024

// admitList gives a long list a share. If it has to wait for that, it drops the list and reads it again.
func admitList(ctx context.Context, c rpc.Caller, method string, in any, out rpc.Listing) error {
	account, size := memory.AccountOf(ctx), rpc.ShareOf(out.List())
	if out.List().Len() < longList || account.Afford(size) {
		return nil
	}
	return rpc.Reread(ctx, in, out, func(ctx context.Context, in any) error {
		if err := account.Await(ctx, size, memory.UnknownLength); err != nil {
			return err
		}
		return c.Call(ctx, method, in, out)
	})
}
