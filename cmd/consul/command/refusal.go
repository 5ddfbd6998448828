package command

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	"consul.internal/acl"
	"consul.internal/agent/identity"
	"consul.internal/internal/client/consulhttp"
	"consul.internal/internal/fault"
	"consul.internal/internal/shell"
)

// This file adds the next step to every refusal that a command prints. The transport notes each reply with the status 403 or without a
// primary datacenter, and chooses the step while it knows the caller. App.Fail prints that step below the first message that quotes the reply. A
// refusal that a command tolerates thus gets no advice.

const (
	maxRefusals    = 16
	maxRefusalText = 32 << 10

	whereManagement = `The management token is in ` + RootTokenFile + ` on the machine of "consul init"`
)

// refusal pairs an agent's error text with the next step for the user.
type refusal struct{ text, next string }

// refusals holds the refusals of one run that have not been printed yet.
type refusals struct {
	mu  sync.Mutex // a command may send several requests at once
	all []refusal
}

func (rs *refusals) add(r refusal) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.all = append(rs.all[max(0, len(rs.all)+1-maxRefusals):], r)
}

// take returns the next step for the latest refusal that message quotes, or "".
func (rs *refusals) take(message string) (next string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.all = slices.DeleteFunc(rs.all, func(r refusal) bool {
		quoted := strings.Contains(message, r.text)
		if quoted {
			next = r.next
		}
		return quoted
	})
	return next
}

// asker describes the sender of a refused request.
type asker struct {
	own         *identity.LocalSecret // nil unless root has asked its own agent
	hasToken    bool
	emptyToken  bool // -token is empty, so root's saved token was not sent
	needsSudo   bool // the machine is enrolled, and the user cannot read root's token
	lacksSecret bool // root has used its saved token, but the agent has written no local secret
	canAddress  bool // the command has -datacenter, and it is not set

	withheldAt string // the address, if root's saved token was not sent because that is not the default one
}

// refusalNoter is a transport that notes refusals.
type refusalNoter struct {
	localSecretSender
	c *Command
}

func (n refusalNoter) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := n.localSecretSender.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	lacksPrimary := resp.Header.Get(fault.ReasonHeader) == string(fault.PrimaryUnreachable)
	if resp.StatusCode != http.StatusForbidden && !lacksPrimary {
		return resp, nil
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxRefusalText)) // the command reports what has arrived
	_ = resp.Body.Close()
	resp.Body = io.NopCloser(bytes.NewReader(body))
	_, unreadable := os.ReadFile(RootTokenFile)
	_, noSecret := identity.LoadLocalSecret(IdentityDir)
	who := asker{
		own: n.secretFor(r), hasToken: r.Header.Get("X-Consul-Token") != "", needsSudo: os.IsPermission(unreadable),
		lacksSecret: n.dir == IdentityDir && r.URL.Host == local && unreadable == nil && noSecret != nil,
		canAddress:  n.c.client.names["datacenter"] && n.c.client.datacenter == "",
	}
	if n.dir == IdentityDir && unreadable == nil && !who.hasToken {
		who.withheldAt, who.emptyToken = r.URL.Host, n.c.givenEmpty("token")
	}
	text := strings.TrimSpace(string(body))
	if next := who.nextStep(r.URL.Path, consulhttp.ReasonOf(resp, text), text); next != "" {
		n.c.refusals.add(refusal{text, next})
	}
	return resp, nil
}

// lackedService matches the text with which Consul refuses a registration.
var lackedService = regexp.MustCompile(`lacks permission 'service:write' on "([a-z0-9_-]+)"$`)

// nextStep returns the advice for a refusal. It returns "" if another token would not help, or if the text has advice of its own.
//
// It recognizes an unknown token by Consul's exact text. The reason fault.UnknownToken would also match the longer errors about one
// of the agent's own tokens, where the advice would be wrong.
func (who asker) nextStep(path string, reason fault.Reason, text string) string {
	service := lackedService.FindStringSubmatch(text)
	switch {
	case reason == fault.PrimaryUnreachable:
		return `The primary datacenter stores this change. If it is lost, "consul federation promote -dry-run" shows whether this one can take over.`
	case text == acl.ErrNoToken().Error() && who.own != nil:
		return `The servers do not know the token of root's commands. "sudo consul doctor" says whether the machine is revoked.`
	case text == acl.ErrNoToken().Error():
		return "The token is mistyped, deleted, expired, or local to another datacenter. " +
			"Check -token, -token-file, CONSUL_HTTP_TOKEN and CONSUL_HTTP_TOKEN_FILE.\n" +
			"On an enrolled machine, a command with sudo needs no token."
	case reason != fault.MissingPermission:
		return ""
	case who.emptyToken:
		return "-token is empty, so the command has not used " + RootTokenFile + ". Give the flag a value, or leave it out."
	case who.own != nil && service != nil && strings.HasPrefix(path, "/v1/agent/"):
		return fmt.Sprintf("This machine may not register that service. %s. Allow the service there:\n"+
			"    sudo consul allow -datacenter=%s -service=%s %s", whereManagement,
			shell.Word(who.own.Datacenter), shell.Word(strings.ToLower(service[1])), shell.Args(who.own.Node))
	case who.own != nil && who.withheldAt != "":
		return fmt.Sprintf("Root may read the cluster's state and operate this machine, but this needs another token.\n"+
			"%s. Commands send it only to %s by themselves. If this is that machine, add: -http-addr=%s -token-file=%s",
			whereManagement, local, who.withheldAt, RootTokenFile)
	case who.own != nil:
		there := "Run the command there with sudo"
		if who.canAddress {
			there += " and -datacenter=" + shell.Word(who.own.Datacenter)
		}
		return fmt.Sprintf("Root may read the cluster's state and operate this machine, but this needs another token.\n"+
			"%s. %s, or give a token with that right in -token-file.", whereManagement, there)
	case who.lacksSecret:
		return "Root can operate this machine once its agent runs this release: sudo systemctl restart consul\n" +
			"Other changes need a token in -token-file. " + whereManagement + "."
	case who.needsSudo && !who.hasToken:
		return "Run the command with sudo, which lets you read the cluster's state and operate this machine.\n" +
			"Other changes need a token in -token-file. " + whereManagement + "."
	}
	return "Give a token with that right in -token-file or CONSUL_HTTP_TOKEN. On an enrolled machine, sudo is enough to operate that machine.\n" +
		whereManagement + `, or is the one that "consul acl bootstrap" has printed.`
}
