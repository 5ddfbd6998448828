package ui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"consul.internal/internal/fault"
	"consul.internal/model/trust"
	"consul.internal/rpc"
)

// inviteForm is the form "Add a machine" or "Add a site". It is empty unless a submission was rejected.
type inviteForm struct {
	url.Values
	Error string
}

func (f inviteForm) Lifetimes() []choice {
	return choices(f.Get("ttl"), "1h", "1 hour", "24h", "1 day", "168h", "1 week", "720h", "30 days")
}

func (f inviteForm) MachineRoles() []choice {
	return choices(f.Get("role"), string(trust.Client), "Client agent", string(trust.Server), "Server")
}

func (f inviteForm) SiteRoles() []choice {
	return choices(f.Get("role"),
		string(trust.NewDatacenter), "Datacenter: fully trusted", string(trust.NewBranch), "Branch: only dials out, trusted less")
}

// invitationData is the data of the page that shows a new invitation.
type invitationData struct {
	invitationRow
	Code, Servers string
}

// changeInvitation creates or cancels an invitation.
func changeInvitation(c *call) (any, error) {
	ctx, cancel := context.WithTimeout(c.r.Context(), pageTimeout)
	defer cancel()
	switch c.r.PostForm.Get("action") {
	case "invite":
		return invite(c.with(ctx))
	case "cancel":
		return cancelInvitation(c.with(ctx))
	}
	return nil, missing("Unknown action.")
}

// invite responds to the form with the page that shows the invitation. A redirect would require storing the secret in a URL or
// in the agent.
func invite(c *call) (any, error) {
	if err := c.unblocked("/v1/enrolment/invite"); err != nil {
		return c.failed(err)
	}
	in, err := inviteRequest(c.target(), c.r.PostForm)
	if err != nil {
		return refuseInvitation(c, err)
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.EnrolInvite, in)
	if err != nil {
		return refuseInvitation(c, err)
	}
	return c.show(&page{
		Title: "Invitation " + out.ID, section: c.section(), template: "invitation", samePath: []string{c.section()},
		static: true, status: http.StatusOK,
		Data: invitationData{invitationRow{Invitation: &out.Invitation}, out.Code, strings.Join(out.Servers, ", ")},
	})
}

// inviteRequest reads the fields of a form. The server validates their values.
func inviteRequest(t rpc.Target, f url.Values) (*rpc.InviteRequest, error) {
	ttl, err := time.ParseDuration(cmp.Or(f.Get("ttl"), "0"))
	if err != nil {
		return nil, fault.Newf(fault.Invalid, "The duration %.40q is not valid: enter a value such as 24h.", f.Get("ttl"))
	}
	uses := number(cmp.Or(f.Get("uses"), "1"))
	if uses < 1 {
		return nil, fault.Newf(fault.Invalid, "The number of machines %.40q is not valid: enter 1 or more.", f.Get("uses"))
	}
	list := func(name string) []string { return strings.Fields(strings.ReplaceAll(f.Get(name), ",", " ")) }
	return &rpc.InviteRequest{
		Target: t, Role: trust.Role(f.Get("role")), Site: strings.TrimSpace(f.Get("site")),
		Services: list("services"), Addresses: list("addresses"), Uses: uses, TTL: ttl,
	}, nil
}

// refuseInvitation redisplays the form with the user's input if different input could succeed. Otherwise it shows an error page.
func refuseInvitation(c *call, err error) (any, error) {
	if !errors.Is(err, fault.Invalid) && !errors.Is(err, fault.Conflict) {
		return c.failed(err)
	}
	d, form := new(machinesData), inviteForm{c.r.PostForm, shorten(err.Error(), outputLong)}
	if form.Has("site") {
		d.Site = form
	} else {
		d.Machine = form
	}
	pg := &page{
		Title: "No invitation was created", section: c.section(), template: "machines", samePath: []string{c.section()},
		static: true, Data: d,
	}
	_, pg.status = problemOf(err)
	return c.show(pg)
}

func cancelInvitation(c *call) (any, error) {
	id := c.r.PostForm.Get("id")
	err := c.unblocked("/v1/enrolment/cancel/" + id)
	if err == nil {
		_, err = rpc.Call(c.r.Context(), c.Caller, rpc.EnrolCancel, &rpc.CancelInvitationRequest{Target: c.target(), ID: id})
	}
	if err != nil {
		return c.failed(err)
	}
	return c.redirect(withNotice(c.link(c.dc, "machines", "invitations"), "cancelled"))
}
