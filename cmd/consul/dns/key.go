package dns

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"consul.internal/cmd/consul/command"
	"consul.internal/model/dnszone"
)

const keysPath = "/v1/dns/keys"

// keyPath parses a TSIG key name from the command line and returns the key's API path.
func keyPath(text string) (string, error) {
	name, err := dnszone.ParseName(text)
	return keysPath + "/" + dnszone.Display(name), err
}

func keyCreateCommand(a *command.App) *command.Command {
	c := a.New("consul dns key create [options] NAME", "Creates a TSIG key",
		`Creates a TSIG key, with which a program may update or transfer DNS zones. It needs
acl:write. The output is a key file for BIND and "nsupdate -k". The secret is shown only once.

    $ consul dns key create -zone=corp.example dhcp >dhcp.key
    $ consul dns key create -zone=corp.example -name=_acme-challenge.corp.example certbot

With -key-file, the key has the secret and the algorithm of an existing one.

    $ consul dns key create -zone=corp.example -zone=10.in-addr.arpa -key-file=ddns.key ddns`).WithClient(false)
	var k dnszone.TSIGKey
	var zones command.List
	c.Flags.Var(&zones, "zone", "DNS zone of the key. Required. May be repeated.")
	file := c.Flags.String("key-file", "", "File of BIND or Knot that has the key, or a file with only its secret.")
	c.Flags.Var((*command.List)(&k.Names), "name",
		"Name that the key may update; *.NAME means all names below NAME. May be repeated. The default is the whole DNS zone.")
	var types command.List
	c.Flags.Var(&types, "type", "Record type that the key may update, or ANY. May be repeated. The default is all but SOA and NS.")
	c.Flags.BoolVar(&k.Transfer, "transfer", false, "Let the key transfer the DNS zone. Without -name or -type it then updates nothing.")
	c.Flags.StringVar(&k.Algorithm, "algorithm", "hmac-sha256", "One of hmac-sha256, hmac-sha384 and hmac-sha512.")
	asJSON := c.JSONFormat()
	return withAgent(c, "creating the TSIG key", 1, 1, func(a agent, args []string) error {
		path, err := keyPath(args[0])
		if err != nil {
			return err
		}
		if len(items(zones)) == 0 {
			return errors.New("-zone is missing: name the DNS zone of the key")
		}
		k.Zone, k.MoreZones = items(zones)[0], items(zones)[1:]
		if isSet(c, "key-file") {
			given, err := readKeyFile(*file, args[0])
			if err != nil {
				return err
			}
			if isSet(c, "algorithm") && given.Algorithm != "" && !strings.EqualFold(given.Algorithm, k.Algorithm) {
				return fmt.Errorf("%s uses a different algorithm from -algorithm: leave the option out", *file)
			}
			k.Secret, k.Algorithm = given.Secret, cmp.Or(given.Algorithm, k.Algorithm)
		}
		for _, text := range types {
			t, err := dnszone.ParseType(text)
			if err != nil {
				return err
			}
			k.Types = append(k.Types, t)
		}
		var out dnszone.TSIGKey
		switch _, err := a.raw.Write(path, k, &out, c.Write()); {
		case err != nil:
			return a.refusalOf(err)
		case *asJSON && k.Secret != "":
			c.JSON(out.WithoutSecret(), "    ")
			return nil
		case *asJSON:
			c.ProtectOutput()
			c.JSON(out, "    ")
			return nil
		case k.Secret != "":
			c.Say("TSIG key %s was created with the secret in %s.", out.Name, *file)
			return nil
		}
		c.ProtectOutput()
		names, kinds := scopeOf(&out)
		c.Say("# DNS zone: %s; names: %s; types: %s; transfer: %t", strings.Join(out.Zones(), ","), names, kinds, out.Transfer)
		c.Say("key %q {\n\talgorithm %s;\n\tsecret %q;\n};", out.Name, out.Algorithm, out.Secret)
		return nil
	})
}

// scopeOf describes what a key may update.
func scopeOf(k *dnszone.TSIGKey) (names, types string) {
	if len(k.Names) == 0 {
		return "none", "none"
	}
	types = strings.ReplaceAll(strings.Trim(fmt.Sprint(k.Types), "[]"), " ", ",")
	return strings.Join(k.Names, ","), cmp.Or(types, "all but SOA and NS")
}

func keyListCommand(a *command.App) *command.Command {
	c := a.New("consul dns key list [options]", "Lists the TSIG keys",
		"Lists the TSIG keys without their secrets. It needs acl:read.").WithClient(true)
	asJSON := c.JSONFormat()
	return withAgent(c, "listing the TSIG keys", 0, 0, func(a agent, _ []string) error {
		var all []*dnszone.TSIGKey
		switch err := a.get(keysPath, nil, &all); {
		case err != nil:
			return err
		case *asJSON:
			c.JSON(all, "    ")
			return nil
		case len(all) == 0:
			c.Say("No TSIG key was found.")
			return nil
		}
		rows := [][]string{{"Key", "Zone", "Algorithm", "Names", "Types", "Transfer"}}
		for _, k := range all {
			names, types := scopeOf(k)
			zones := cmp.Or(strings.Join(k.Zones(), ","), "(for a primary)")
			rows = append(rows, []string{k.Name, zones, k.Algorithm, names, types, strconv.FormatBool(k.Transfer)})
		}
		c.Table(rows)
		return nil
	})
}

func keyDeleteCommand(a *command.App) *command.Command {
	c := a.New("consul dns key delete [options] NAME", "Deletes a TSIG key",
		"Deletes a TSIG key. The records that it has written stay. It needs acl:write.").WithClient(false)
	return withAgent(c, "deleting the TSIG key", 1, 1, func(a agent, args []string) error {
		path, err := keyPath(args[0])
		if err == nil {
			err = a.delete(path, nil)
		}
		if err == nil {
			c.Say("TSIG key %s was deleted.", args[0])
		}
		return err
	})
}
