package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"consul.internal/configs"
	"consul.internal/internal/client/consulhttp"
)

// requestTimeout limits each request to the new cluster.
const requestTimeout = 30 * time.Second

// usesToken notes that a service or check is registered with a token of its own.
func (c *conversion) usesToken(secret, kind, id string) {
	if secret != "" {
		c.tokens[secret] = append(c.tokens[secret], fmt.Sprintf("%s %q", kind, id))
	}
}

// checkTokens verifies that the new cluster knows the ACL token of each service and check. A service with an unknown token cannot
// register, so it would be in neither cluster once the old agent stops.
func (c *conversion) checkTokens(ctx context.Context, s *configs.Settings) error {
	for _, svc := range s.Definitions.Services {
		c.usesToken(svc.Token, "service", cmp.Or(svc.ID, svc.Name))
		for _, check := range svc.Checks {
			c.usesToken(check.Token, "a check of service", cmp.Or(svc.ID, svc.Name))
		}
	}
	for _, check := range s.Definitions.Checks {
		c.usesToken(check.Token, "check", cmp.Or(check.ID, check.Name))
	}
	if !s.ACL.Enabled || (c.Cluster == nil && len(c.tokens) == 0) {
		return nil
	}
	if c.Cluster == nil {
		return c.refuse("the tokens of "+c.usersOf(slices.Collect(maps.Keys(c.tokens)))+" are not checked",
			"name an agent of the new cluster with -new-http-addr")
	}
	c.usesToken(s.ACL.Tokens.Agent, "key", "acl.tokens.agent")
	c.usesToken(s.ACL.Tokens.Default, "key", "acl.tokens.default")
	c.usesToken(s.ACL.Tokens.ConfigFileService, "key", "acl.tokens.config_file_service_registration")

	// Check that the address belongs to the new cluster, using an endpoint that Consul lacks. The token checks alone would pass
	// against the old cluster too.
	switch err := c.ask(ctx, "", "/v1/operator/federation"); {
	case consulhttp.Status(err).Code == http.StatusNotFound:
		return fmt.Errorf("%s is not an agent of the new cluster: correct -new-http-addr", c.Cluster.URL)
	case err != nil && consulhttp.Status(err).Code != http.StatusForbidden:
		return fmt.Errorf("could not ask the new cluster at %s: %w", c.Cluster.URL, err)
	}
	var unknown []string
	for secret := range c.tokens {
		switch err := c.ask(ctx, secret, "/v1/acl/token/self"); {
		case consulhttp.Status(err).Code == http.StatusForbidden:
			unknown = append(unknown, secret)
		case err != nil:
			return fmt.Errorf("could not check the token of %s at %s: %w", c.usersOf([]string{secret}), c.Cluster.URL, err)
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	return c.refuse("the new cluster does not know the tokens of "+c.usersOf(unknown),
		`copy them with "consul migrate -only=tokens", and with -login-tokens if they come from a login`)
}

func (c *conversion) ask(ctx context.Context, secret, path string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	client := *c.Cluster
	client.Token = secret
	_, err := client.Do(ctx, http.MethodGet, path, nil, nil)
	return err
}

func (c *conversion) usersOf(secrets []string) string {
	var users []string
	for _, secret := range secrets {
		users = append(users, c.tokens[secret]...)
	}
	slices.Sort(users)
	return strings.Join(slices.Compact(users), ", ")
}

// refuse returns problem and remedy as an error. If Force is set, it adds the problem to the report and returns nil instead.
func (c *conversion) refuse(problem, remedy string) error {
	if c.Force {
		c.differs("%s: what has an unknown token stays out of the catalog", problem)
		return nil
	}
	return errors.New(problem + ": " + remedy + "; -force converts the agent anyway")
}
