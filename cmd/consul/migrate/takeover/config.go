package takeover

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"consul.internal/configs"
	"consul.internal/internal/durable"
	"consul.internal/internal/hclconf"
)

// configFile is a file to be written to the new configuration directory.
type configFile struct {
	name      string
	text      []byte
	origin    string // path of the original file
	rewritten bool   // regenerated, so line numbers do not match origin
	with      bool   // passed with the -with flag
}

func isConfig(path string) bool {
	return slices.Contains([]string{".hcl", ".json"}, strings.ToLower(filepath.Ext(path)))
}

// readFiles reads the configuration files and directories in paths, in the order an agent would.
func readFiles(paths []string) (out []configFile, err error) {
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return nil, fmt.Errorf("could not read a configuration file: %w", err)
		}
		names := []string{path}
		if info.IsDir() {
			entries, err := os.ReadDir(path)
			if err != nil {
				return nil, fmt.Errorf("could not read a configuration file: %w", err)
			}
			names = nil
			for _, e := range entries {
				if !e.IsDir() && isConfig(e.Name()) && hclconf.Byproduct(e.Name()) == "" {
					names = append(names, filepath.Join(path, e.Name()))
				}
			}
		} else if !isConfig(path) {
			return nil, fmt.Errorf("%s must end in .hcl or .json: name a copy with one of these extensions", path)
		}
		for _, name := range names {
			text, err := readFile(name)
			if err == nil {
				text, err = hclconf.Text(name, text)
			}
			if err != nil {
				return nil, fmt.Errorf("could not read a configuration file: %w", err)
			}
			if len(bytes.TrimSpace(text)) > 0 {
				out = append(out, configFile{name: filepath.Base(name), text: text, origin: name})
			}
		}
	}
	return out, nil
}

// readConfig reads the old agent's configuration. A file that contains settings specific to the old
// cluster is rewritten as JSON without them.
func (c *conversion) readConfig() (err error) {
	if c.files, err = readFiles(c.Config); err != nil {
		return err
	}
	given := c.DataDir
	for i := range c.files {
		f := &c.files[i]
		var warnings []string
		opts := hclconf.Options{Loose: true, Warn: func(at hclconf.Range, text string) {
			warnings = append(warnings, fmt.Sprintf("%s:%d:%d: %s", f.origin, at.Start.Line, at.Start.Column, text))
		}}
		parse, ext := opts.Parse, filepath.Ext(f.name)
		if strings.EqualFold(ext, ".json") {
			parse = opts.ParseJSON
		}
		root, err := parse(f.origin, f.text)
		if err != nil {
			return err
		}
		configs.Renew(root)
		if f.rewritten = c.removeKeys("", root); f.rewritten {
			c.Differences = append(c.Differences, warnings...) // validate would not see these warnings after the rewrite
			f.name = strings.TrimSuffix(f.name, ext) + ".json"
			if f.text, err = indented(jsonValue(root)); err != nil {
				return fmt.Errorf("%s: %w", f.origin, err)
			}
		}
	}
	var origins []string
	for _, f := range c.files {
		origins = append(origins, f.origin)
	}
	if c.old, err = configs.Merge(origins); err != nil {
		return err
	}
	c.DataDir = cmp.Or(given, c.DataDir)
	c.readEnvironment()
	return nil
}

// removeKeys removes the keys that tie an agent to its cluster, and reports whether there were any.
func (c *conversion) removeKeys(path string, n *hclconf.Node) (removed bool) {
	for _, item := range n.Items {
		removed = c.removeKeys(path, item) || removed
	}
	n.Fields = slices.DeleteFunc(n.Fields, func(f hclconf.Field) bool {
		key := path + strings.ToLower(f.Key)
		gone := c.belongsToOld(key, f.Value)
		if gone {
			c.announce(key)
		}
		removed = gone || c.removeKeys(key+".", f.Value) || removed
		return gone
	})
	return removed
}

// belongsToOld reports whether key is specific to the old cluster and must be dropped. It also
// records the values that later steps need.
func (c *conversion) belongsToOld(key string, v *hclconf.Node) bool {
	switch key {
	case "data_dir":
		c.DataDir = v.Text
	case "encrypt":
		if v.Text != "" {
			c.oldKeys = append(c.oldKeys, v.Text)
		}
	case "retry_join", "retry_join_ec2", "retry_join_gce", "retry_join_azure":
		for _, item := range append(v.Items, v) {
			c.oldJoin = append(c.oldJoin, item.Text)
		}
		c.differs("retry_join names the new cluster instead of the old one")
	case "server":
		if v.Bool || v.Text == "true" {
			c.differs("the old agent is a server, the new one a client: take over the servers last, after \"consul migrate\"")
		}
	case "bootstrap", "bootstrap_expect", "retry_join_wan", "read_replica", "non_voting_server", "config_entries", "restore", "federation",
		"auto_encrypt.allow_tls", "connect.ca_provider", "connect.ca_config",
		"acl.tokens.initial_management", "acl.tokens.master", "acl.tokens.replication":
		c.differs("%s is left out: it is for servers", key)
	case "encrypt_verify_incoming", "encrypt_verify_outgoing":
		c.differs("%s is left out, so that the gossip key keeps the clusters apart", key)
	case "auto_config":
		c.differs("auto_config is left out: put gossip key, certificates and tokens into a file of -with")
	case "acl.enable_token_persistence":
		c.persist = v.Bool || v.Text == "true"
		return false
	default:
		return false
	}
	return true
}

// addNewConfig adds the files that configure the new cluster. If necessary, it prefixes all file
// names with numbers to preserve the load order.
func (c *conversion) addNewConfig() error {
	own := map[string]any{"data_dir": c.NewDataDir}
	if len(c.Join) > 0 {
		own["retry_join"] = c.Join
	}
	tokens, err := c.persistedTokens()
	if err != nil {
		return err
	}
	c.announced = append(c.announced, "data_dir", "retry_join")
	acl := map[string]any{}
	if len(tokens) > 0 {
		acl["tokens"] = tokens
		for name := range tokens {
			c.announce("acl.tokens." + name)
		}
		c.differs("the tokens that were set over the API are in the configuration now")
	}
	for _, key := range c.old.Implied() { // Set implied keys explicitly: the legacy keys that imply them may have been renamed or dropped.
		acl[strings.TrimPrefix(key, "acl.")] = true
	}
	if len(acl) > 0 {
		own["acl"] = acl
	}
	text, err := indented(own)
	if err != nil {
		return err
	}
	c.files = append(c.files, configFile{name: "zz-migrate.json", text: text, origin: "the command's options", rewritten: true})
	with, err := readFiles(c.With)
	if err != nil {
		return err
	}
	for _, f := range with {
		if slices.ContainsFunc(c.files, func(old configFile) bool { return sameFile(old.origin, f.origin) }) {
			return fmt.Errorf(
				"%s of -with is also a file of the old agent, which would join the new cluster at its next start: "+
					"move it to another directory", f.origin)
		}
		f.name, f.with = "zz-with-"+f.name, true
		c.files = append(c.files, f)
	}
	ascending := true
	for i := 1; i < len(c.files); i++ {
		ascending = ascending && c.files[i-1].name < c.files[i].name
	}
	for i := range c.files {
		if !ascending {
			c.files[i].name = fmt.Sprintf("%0*d-%s", len(strconv.Itoa(len(c.files))), i, c.files[i].name)
		}
	}
	return nil
}

// persistedTokens returns the tokens that were set through the old agent's API, by configuration key.
func (c *conversion) persistedTokens() (map[string]string, error) {
	if !c.persist {
		return nil, nil
	}
	path := filepath.Join(c.DataDir, "acl-tokens.json")
	text, err := c.readData(filepath.Base(path))
	if len(text) == 0 {
		return nil, err
	}
	var saved map[string]any
	if json.Unmarshal(text, &saved) != nil { // the error may quote a secret
		return nil, fmt.Errorf("%s is not JSON: set the old agent's tokens again", path)
	}
	if inner, ok := saved["tokens"].(map[string]any); ok { // our own file format nests the tokens
		saved = inner
	}
	out := map[string]string{}
	for _, name := range []string{"default", "agent", "agent_master", "agent_recovery", "dns", "config_file_service_registration"} {
		if secret, _ := saved[name].(string); secret != "" {
			out[strings.Replace(name, "master", "recovery", 1)] = secret
		}
	}
	return out, nil
}

func (c *conversion) writeConfig(dir string) error {
	if err := durable.MkdirAll(dir); err != nil {
		return err
	}
	all := map[string][]byte{}
	for _, f := range c.files {
		all[filepath.Join(dir, f.name)] = f.text
	}
	if c.env != nil {
		all[filepath.Join(dir, envFile)] = c.env
	}
	return durable.WriteFiles(all)
}

// withOrigins rewrites message to refer to the original files instead of their copies in dir.
func (c *conversion) withOrigins(dir, message string) string {
	for _, f := range c.files {
		path := filepath.Join(dir, f.name)
		if f.rewritten && strings.Contains(message, path) {
			message = regexp.MustCompile(regexp.QuoteMeta(strings.ToValidUTF8(path, ""))+`:\d+:\d+`).ReplaceAllLiteralString(message, path)
		}
		message = strings.ReplaceAll(message, path, f.origin)
	}
	return message
}
