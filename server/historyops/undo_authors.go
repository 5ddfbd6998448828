package historyops

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"consul.internal/acl"
	"consul.internal/internal/shell"
	"consul.internal/model/dnszone"
	"consul.internal/model/history"
	"consul.internal/rpc"
	"consul.internal/server/authz"
)

const (
	maxAuthors      = 3  // authors that a reply warns of
	maxOtherAuthors = 10 // authors that a reply offers if no change matches
)

// noteAuthors warns that the authors can repeat their changes, and says how to stop them.
func (u *undoWriter) noteAuthors(v *authz.Filter, in *rpc.UndoRecordsRequest, net history.Net) {
	var authors []history.Author
	for _, r := range slices.Backward(net.Selected) {
		a := entryFor(v, r, "").Author
		switch {
		case a.Accessor+a.Name != "":
		case in.Author.Via != "":
			a = in.Author
		default:
			a = history.Author{}
		}
		if len(authors) < maxAuthors && !slices.Contains(authors, a) {
			authors = append(authors, a)
		}
	}
	for _, a := range authors {
		u.note("The program that has made these changes may still be running, and may repeat them. %s", u.howToStop(v, in, a))
	}
}

// howToStop returns advice on stopping an author. It suggests blocking a token only if the operator can do without that token.
func (u *undoWriter) howToStop(v *authz.Filter, in *rpc.UndoRecordsRequest, a history.Author) string {
	const shared = "It uses %s, and a block of that token could lock you out. Stop the program itself, and give it a token of its own."
	switch {
	case a.Via == history.ViaUpdate:
		return fmt.Sprintf(`To stop %s, run "consul dns key delete %s".`, a, shell.Args(a.Name))
	case a.Via != history.ViaToken:
		return "Stop it first."
	case a.Accessor == acl.AnonymousID:
		return "It uses the anonymous token, which cannot be blocked. Stop the program itself, or take dns_zone:write from that token."
	case strings.EqualFold(a.Accessor, v.Accessor):
		return fmt.Sprintf(shared, "the same token as this request")
	case u.isInitialManagement(a.Accessor):
		return fmt.Sprintf(shared, "the initial management token")
	}
	block := "consul acl token block"
	if in.Forwarded { // a block applies in one datacenter, and all writes to zones pass through this one
		block += " -datacenter=" + shell.Word(u.Config.Datacenter)
	}
	return fmt.Sprintf(`To stop %s, run "%s -accessor-id=%s".`, a, block, shell.Word(a.Accessor))
}

// isInitialManagement reports whether a token is that of initial_management, or the oldest management token. The oldest is the
// one that the ACL bootstrap created, unless the bootstrap token was deleted.
func (s *Ops) isInitialManagement(accessor string) bool {
	manages := func(t *acl.Token) bool {
		return slices.ContainsFunc(t.Policies, func(l acl.Link) bool { return l.ID == acl.ManagementID })
	}
	acls := s.Store.State().ACLs(nil)
	t := acls.Token(accessor)
	if t == nil || !manages(t) {
		return false
	}
	_, all := acls.Tokens()
	older := func(o *acl.Token) bool { return o.CreateIndex < t.CreateIndex && manages(o) }
	return t.SecretID == s.Config.ACL.InitialManagement || !slices.ContainsFunc(all, older)
}

// noteNoMatch reports that a selection matches no change, and lists who changed the zone during that period.
func (u *undoWriter) noteNoMatch(v *authz.Filter, journal *history.Journal, z *dnszone.Zone, s history.Selection) {
	by := ""
	switch s.Author.Via {
	case history.ViaToken:
		by = fmt.Sprintf(" by a token with the accessor ID %.64q", s.Author.Accessor)
	case history.ViaUpdate:
		by = fmt.Sprintf(" by the TSIG key %.255q", s.Author.Name)
	}
	zone := dnszone.Display(z.Name)
	u.note("The history has no change to DNS zone %s%s since %s.", zone, by, s.Since.Format(time.RFC3339Nano))
	list := fmt.Sprintf(`"consul history -kind=record -name=%s"`, shell.Word(zone))
	others := journal.Net(z, history.Selection{Since: s.Since}, time.Now()).Selected
	switch {
	case len(others) == 0:
		u.note("It has none by any author in that time. To choose an earlier -since, list the changes with %s.", list)
	case !v.Authorizer.Allowed(acl.ACL, "", acl.Read):
		u.note("To see who has changed the zone since then, run %s with a token that has acl:read.", list)
	default:
		u.note("Since then, the zone was changed by %s. %s lists the changes.", authorsOf(others), list)
	}
}

// authorsOf lists the authors of revisions with the flags that select them, the most recent one first.
func authorsOf(revisions []*history.Revision) string {
	var authors []string
	for _, r := range slices.Backward(revisions) {
		a := r.Stamp.Author
		text := a.String()
		switch a.Via {
		case history.ViaToken:
			text += " with -token-id=" + shell.Word(a.Accessor)
		case history.ViaUpdate:
			text += " with -tsig-key=" + shell.Word(a.Name)
		}
		if slices.Contains(authors, text) {
			continue
		}
		if len(authors) == maxOtherAuthors {
			return strings.Join(authors, ", ") + " and others"
		}
		authors = append(authors, text)
	}
	return strings.Join(authors, ", ")
}
