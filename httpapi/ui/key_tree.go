package ui

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"consul.internal/acl"
	"consul.internal/rpc"
)

// maxOpenFolders limits the number of expanded folders in the tree, since each costs an RPC.
const maxOpenFolders = 16

// maxNaturalKeys is the maximum size of a folder that is sorted in natural order ("a2" before "a10"). Larger folders keep the KV
// store's order.
const maxNaturalKeys = 2000

type keyRow struct {
	Name         string // relative to the parent folder
	Key          string
	Folder, Open bool
	Depth        int
	Toggle       string          // query string that expands or collapses the folder
	Value        *rpc.KeyPreview // nil for folders, or if the previews could not be read
	Below        string          // a folder's key count, such as "3 keys"; "" if unknown
}

// Preview returns the beginning of the value on one line, unless the key's name or the value suggests a secret.
func (r keyRow) Preview() string {
	s := string(r.Value.Beginning)
	if slices.ContainsFunc([]string{"pass", "pwd", "secret", "token", "credential", "private", "apikey", "api_key", "api-key"},
		func(word string) bool { return matches(word, r.Key, s) }) || (strings.Contains(s, "://") && strings.Contains(s, "@")) {
		return "(hidden)"
	}
	if len(s) < r.Value.Size {
		s = shorten(s, len(s)-1)
	}
	if s = strings.Join(strings.Fields(s), " "); !editable(s) || strings.Contains(s, "\uFFFD") {
		return "(binary)"
	}
	return s
}

type keysData struct {
	filters
	pager
	Folder  string
	Crumbs  []crumb
	Rows    []keyRow
	Values  bool // the user has asked to see the values
	Omitted int  // number of matches beyond the server's result limit
}

// keys loads a folder as a tree, or the keys below it that match a search.
func keys(c *call, pg *page) error {
	folder, _ := c.key()
	d := &keysData{filters: filtersOf(c), Folder: folder, Crumbs: crumbs(folder), Values: c.q.Get("values") == "1"}
	pg.Title, pg.Data, pg.samePath = cmp.Or(folder, "Key/value"), d, c.at
	pg.MayWrite = c.allowed(acl.Key, folder, acl.Write) || c.allowed(acl.Key, folder+"new", acl.Write)
	load := d.addFolder
	if d.Search != "" {
		load = d.addMatches
	}
	if err := load(c, pg, folder); err != nil {
		return err
	}
	d.Rows, d.pager = paginate(c, d.Rows, keysPerPage)
	rows := map[string]*keyRow{}
	for i, row := range d.Rows {
		if rows[row.Key] = &d.Rows[i]; row.Folder && d.Search == "" {
			open := slices.DeleteFunc(c.openFolders(), func(f string) bool { return strings.HasPrefix(f, row.Key) })
			if !row.Open {
				open = append(open, row.Key)
			}
			d.Rows[i].Toggle = withParameter(c.q, "open", open...) + "&page=" + text(d.Page)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	out, err := rpc.Call(c.r.Context(), c.Caller, rpc.KeyFind,
		&rpc.KeyFindRequest{ReadOptions: c.options(), Keys: slices.Collect(maps.Keys(rows)), Count: true})
	if err != nil {
		return nil // not fatal: show the list without previews
	}
	for folder, n := range out.Counts {
		if row := rows[folder]; row != nil {
			row.Below = count(n, "key")
		}
	}
	var indexes []uint64
	for _, k := range out.Keys {
		if row := rows[k.Key]; row != nil && !row.Folder {
			row.Value, indexes = &k, append(indexes, k.ModifyIndex)
		}
	}
	readTimes(c, pg, indexes...)
	return nil
}

// openFolders returns the most recently expanded folders, up to maxOpenFolders.
func (c *call) openFolders() []string {
	open := c.q["open"]
	return slices.Clone(open[max(0, len(open)-maxOpenFolders):])
}

func (d *keysData) addFolder(c *call, pg *page, folder string) error {
	out, err := readCurrent(c, pg, rpc.KeyNames, &rpc.KeyListRequest{ReadOptions: c.options(), Prefix: folder, Separator: "/"})
	if err != nil {
		return err
	}
	names := slices.Clone(out.Names)
	if len(names) <= maxNaturalKeys {
		slices.SortFunc(names, naturally)
	}
	open, depth := c.openFolders(), strings.Count(folder[len(d.Folder):], "/")
	for _, folders := range []bool{true, false} {
		for _, name := range names {
			row := keyRow{Name: strings.TrimPrefix(name, folder), Key: name, Folder: strings.HasSuffix(name, "/"), Depth: depth}
			if row.Folder != folders || row.Name == "" {
				continue
			}
			row.Open = row.Folder && slices.Contains(open, name)
			d.Rows = append(d.Rows, row)
			if row.Open {
				if err := d.addFolder(c, pg, name); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (d *keysData) addMatches(c *call, pg *page, folder string) error {
	out, err := readLive(c, pg, rpc.KeyFind,
		&rpc.KeyFindRequest{ReadOptions: c.options(), Prefix: folder, Search: strings.TrimSpace(d.Search)})
	if err != nil {
		return err
	}
	d.Omitted = out.Matches - len(out.Keys)
	for _, k := range out.Keys {
		d.Rows = append(d.Rows, keyRow{Name: strings.TrimPrefix(k.Key, folder), Key: k.Key, Folder: strings.HasSuffix(k.Key, "/")})
	}
	return nil
}
