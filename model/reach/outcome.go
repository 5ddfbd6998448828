// Package reach records what happened when an agent last tried to reach an address. The records only serve diagnosis: nothing that
// routes, answers or votes may read them.
package reach

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"
	"unicode"
)

// Outcome is the result of an attempt. It travels between agents, so the values must not change.
type Outcome string

const (
	OK              Outcome = "ok"
	Unresolved      Outcome = "unresolved"
	NoReply         Outcome = "no-reply"
	Refused         Outcome = "refused"
	Closed          Outcome = "closed" // the peer has accepted the connection, and has ended it or sent another protocol
	KeyDiffers      Outcome = "key-differs"
	OtherDatacenter Outcome = "other-datacenter"
	OtherCluster    Outcome = "other-cluster"
	NameTaken       Outcome = "name-taken"
	IDTaken         Outcome = "id-taken"
	TLS             Outcome = "tls"
	Rejected        Outcome = "rejected" // any other refusal; the detail has the cause
)

// IsSilent reports whether nobody has answered. A stopped agent causes such outcomes too, so they prove no mistake.
func (o Outcome) IsSilent() bool { return o == Unresolved || o == NoReply || o == Refused }

// Result is an outcome with the words of the error.
type Result struct {
	Outcome Outcome
	Detail  string `cbor:",omitempty"`
}

// maxDetail is how many characters of a peer's text are kept.
const maxDetail = 240

// Clip returns text as one short line without control characters.
func Clip(text string) string {
	words := strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) })
	return fmt.Sprintf("%.*s", maxDetail, strings.Join(words, " "))
}

// String returns the predicate of a sentence whose subject is the address.
func (r Result) String() string {
	text := "fails"
	switch r.Outcome {
	case OK:
		text = "answers"
	case Unresolved:
		text = "does not resolve"
	case NoReply:
		text = "gives no reply"
	case Refused:
		text = "refuses connections"
	case Closed:
		text = "accepts the connection, but then drops it"
	case KeyDiffers:
		text = "does not share this agent's gossip key"
	case OtherDatacenter:
		text = "belongs to another datacenter"
	case OtherCluster:
		text = "belongs to another cluster"
	case NameTaken:
		text = "knows another agent with this node name"
	case IDTaken:
		text = "knows another agent with this node ID"
	case TLS:
		text = "fails the TLS handshake"
	case Rejected:
		text = "cannot be joined"
	}
	if r.Detail != "" {
		text += " (" + Clip(r.Detail) + ")"
	}
	return text
}

// resultError attaches a Result to an error without changing its message.
type resultError struct {
	error
	result Result
}

func (e resultError) Unwrap() error { return e.error }

// Mark attaches an outcome and its detail to err.
func Mark(o Outcome, detail string, err error) error { return resultError{err, Result{o, detail}} }

// Of returns the result that Mark has attached to err. An error without one is taken to come from a dial.
func Of(err error) Result {
	if err == nil {
		return Result{Outcome: OK}
	}
	if marked, ok := errors.AsType[resultError](err); ok {
		return marked.result
	}
	switch errno, _ := errors.AsType[syscall.Errno](err); errno {
	case syscall.ECONNREFUSED:
		return Result{Outcome: Refused}
	case syscall.ECONNRESET, syscall.EPIPE:
		return Result{Outcome: Closed}
	case 0, syscall.ETIMEDOUT:
		return Result{Outcome: NoReply}
	default: // such as "no route to host"
		return Result{NoReply, errno.Error()}
	}
}

const (
	// Patience is how long attempts must fail before that is reported. It outlasts a restart and an election.
	Patience = 10 * time.Second
	// Lately is how long the last attempt at a server says something about the present. Failing dials are repeated sooner.
	Lately = 20 * time.Second
)

// Contact is the last result at an address. It uses durations, because it travels between machines whose clocks differ.
type Contact struct {
	Address string
	Result
	Failures int           // consecutive failed attempts
	For      time.Duration // from the start of the first of them to the end of the last one
	Age      time.Duration // since the end of the last attempt
	Worked   bool          // an attempt of this process has succeeded
	Since    time.Time     `cbor:"-"` // the start of the first failed attempt
}

// Fails reports whether the last attempt has failed.
func (c Contact) Fails() bool { return c.Outcome != "" && c.Outcome != OK }

// Lasts reports whether the attempts have failed for Patience.
func (c Contact) Lasts() bool { return c.Fails() && c.For >= Patience }

// FailsNow reports whether the last attempt has failed, and is recent.
func (c Contact) FailsNow() bool { return c.Fails() && c.Age <= Lately }

func (c Contact) String() string { return Clip(c.Address) + " " + c.Result.String() }
