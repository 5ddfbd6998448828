package acl

import (
	"net/url"
	"time"

	"github.com/hashicorp/consul/api"

	"consul.internal/acl"
	"consul.internal/cmd/consul/command"
)

func blockPath(accessor string) string { return "/v1/acl/block/" + url.PathEscape(accessor) }

func listBlocks(c *command.Command, client *api.Client) (all []*acl.Block, err error) {
	_, err = client.Raw().Query("/v1/acl/blocks", &all, c.Query())
	return all, err
}

func tokenBlock(a *command.App) *command.Command {
	var description *string
	return tokenCommand(a, "block", "Stops a token in one datacenter, even without the primary", func(c *command.Command) {
		description = c.Flags.String("description", "", "Why the token is blocked.")
		c.Narrowing("accessor-id", "id", "datacenter")
	}, func(c *command.Command, client *api.Client, id string) error {
		if _, err := client.Raw().Write(blockPath(id), map[string]string{"Description": *description}, nil, c.Write()); err != nil {
			return command.Failure("Error blocking token %q: %v", id, err)
		}
		c.Say("Token %q is blocked in this datacenter. It works in the others until you delete it.", id)
		return nil
	})
}

func tokenUnblock(a *command.App) *command.Command {
	c := a.New("consul acl token unblock [options]", "Lets a blocked token work again",
		"Ends the block of a token in one datacenter.").WithClient(true)
	id := c.Flags.String("accessor-id", "", "Accessor ID of the token, or a unique prefix of it.")
	c.NonEmpty("accessor-id")
	return c.DoWithClient(func(client *api.Client) error {
		if *id == "" {
			return c.UsageError("Must specify the -accessor-id parameter")
		}
		of := *id
		if len(of) < idLength {
			all, err := listBlocks(c, client)
			if err == nil {
				of, err = idByPrefix("blocked token", of, all, func(b *acl.Block) string { return b.AccessorID })
			}
			if err != nil {
				return command.Failure("Error determining token ID: %v", err)
			}
		}
		if _, err := client.Raw().Delete(blockPath(of), c.Query()); err != nil {
			return command.Failure("Error unblocking token %q: %v", of, err)
		}
		c.Say("Token %q is no longer blocked", of)
		return nil
	})
}

func tokenBlocks(a *command.App) *command.Command {
	c := a.New("consul acl token blocks [options]", "Lists blocked tokens",
		"Lists the tokens that are blocked in one datacenter.").WithClient(true)
	f := formatFlag(c)
	return c.DoWithClient(func(client *api.Client) error {
		all, err := listBlocks(c, client)
		if err != nil {
			return command.Failure("Failed to retrieve the blocked tokens: %v", err)
		}
		return f.print(all, func() {
			if len(all) == 0 {
				c.Say("No token is blocked in this datacenter")
				return
			}
			rows := [][]string{{"AccessorID", "Since", "By", "Token gone", "Description"}}
			for _, b := range all {
				gone := "no"
				if b.TokenGoneTime != nil {
					gone = b.TokenGoneTime.Format(time.RFC3339)
				}
				rows = append(rows, []string{b.AccessorID, b.CreateTime.Format(time.RFC3339), b.BlockedBy, gone, b.Description})
			}
			c.Table(rows)
		})
	})
}
