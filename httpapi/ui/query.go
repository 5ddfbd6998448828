package ui

import (
	"cmp"
	"net"
	"slices"

	"consul.internal/acl"
	"consul.internal/model/catalog"
	"consul.internal/model/query"
	"consul.internal/rpc"
)

type queriesData struct {
	filters
	pager
	Rows  []*query.Query
	Total int
}

// queries loads the list of prepared queries.
func queries(c *call, pg *page) error {
	pg.Title = "Queries"
	d := &queriesData{filters: filtersOf(c)}
	pg.Data = d
	out, err := readLive(c, pg, rpc.QueryList, &rpc.QueryListRequest{ReadOptions: c.options()})
	if err != nil {
		return err
	}
	d.Total = len(out.Queries)
	var rows []*query.Query
	for _, q := range out.Queries {
		if matches(d.Search, q.Name, q.ID, q.Service.Service) {
			rows = append(rows, q)
		}
	}
	pg.MayWrite = c.writesAny(acl.Query)
	sortRows(c, pg, rows, func(q *query.Query, column string) string {
		if column == "service" {
			return q.Service.Service
		}
		return cmp.Or(q.Name, q.ID)
	})
	d.Rows, d.pager = paginate(c, rows, itemsPerPage)
	return nil
}

type queryData struct {
	*query.Query
	Definition string
	DNSName    string
	Result     *rpc.QueryExecuteReply
	Rows       []instanceRow
	Failed     string
	More       int
}

// preparedQuery loads a prepared query with its current result.
func preparedQuery(c *call, pg *page) error {
	id := c.part(1)
	pg.Title, pg.samePath = id, []string{"queries"}
	out, err := readLive(c, pg, rpc.QueryGet, &rpc.QueryGetRequest{ReadOptions: c.options(), ID: id})
	if err != nil {
		return err
	}
	if len(out.Queries) == 0 {
		return missing("This query does not exist, or your token may not read it.")
	}
	q := out.Queries[0].Clone()
	pg.Title = cmp.Or(q.Name, q.ID)
	if q.Token != "" {
		q.Token = hiddenToken
	}
	d := &queryData{Query: q, Definition: shorten(documentOf(q), maxShownText/2)}
	pg.Data = d
	d.DNSName, pg.MayWrite = c.dnsName(pg.Title, "query"), c.allowed(acl.Query, q.Name, acl.Write)
	c.addDig(pg, d.DNSName, "SRV")
	c.addCurl(pg, "/v1/query/"+pg.Title+"/execute", "pretty")
	if q.IsTemplate() {
		d.Failed = "This is a template: its result depends on the queried name. Enter a name on the DNS page."
		return nil
	}
	in := &rpc.QueryExecuteRequest{
		ReadOptions: c.options(), Query: q.ID, Origin: rpc.QueryOrigin{Node: c.Settings().NodeName, IP: hostOf(c.r.RemoteAddr)},
	}
	d.Result, err = rpc.Call(c.r.Context(), c.Caller, rpc.QueryExecute, in)
	if err != nil {
		d.Failed = err.Error()
		return nil
	}
	pg.interval = serversInterval
	pg.anyOrder = true // instances with equal round-trip times have a random order
	list := d.Result.Instances
	if !d.Result.Sorted {
		slices.SortFunc(list, func(a, b *catalog.Instance) int {
			return cmp.Or(cmp.Compare(a.Node.Name, b.Node.Name), cmp.Compare(a.Service.ID, b.Service.ID))
		})
	}
	if most := c.limit(instancesPerPage); len(list) > most {
		list, d.More = list[:most], len(list)-most
	}
	for _, i := range list {
		d.Rows = append(d.Rows, instanceOf(i, 1, outputShort, false))
	}
	return nil
}

func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return ""
	}
	return host
}
