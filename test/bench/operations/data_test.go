//go:build linux

package operations

import (
	"encoding/base64"
	"fmt"
	"strings"
)

// value is the content of most keys, and encodedValue its form in JSON.
var (
	value        = strings.Repeat("0123456789", 10)
	encodedValue = base64.StdEncoding.EncodeToString([]byte(value))
)

func list(n int, separator string, item func(i int) string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = item(i)
	}
	return strings.Join(items, separator)
}

func (a *agent) txn(n int, want mark, operation func(i int) string) {
	a.put("/v1/txn", "["+list(n, ",", operation)+"]", want)
}

// fillKeys writes n keys in folders of 100. n is a multiple of 50.
func (a *agent) fillKeys(prefix string, n int) {
	const batch = 50
	a.lab.parallel(0, n/batch, 4, func(b int) {
		a.txn(batch, mark{`"Key":`, batch}, func(i int) string {
			i += b * batch
			return fmt.Sprintf(`{"KV":{"Verb":"set","Key":"%s/d%d/key-%d","Value":%q}}`, prefix, i/100, i, encodedValue)
		})
	})
}

func nodeFields(node int) string {
	return fmt.Sprintf(`"Node":"n%d","Address":"127.9.%d.%d"`, node, node/250, node%250+1)
}

func rack(node int) string { return fmt.Sprintf(`{"rack":"r%d"}`, node%10) }

func service(node int, name string, port int) string {
	return fmt.Sprintf(`{"ID":%q,"Service":%[1]q,"Port":%d,"Tags":["v%d","http"],"Meta":{"version":"%[3]d"}}`, name, port, node%2)
}

func passingCheck(node int, name string) string {
	return fmt.Sprintf(`{"Node":"n%d","CheckID":"c-%s","Name":"c","ServiceID":%[2]q,"Status":"passing","Output":"HTTP GET: 200 OK"}`, node, name)
}

// register puts an instance with a passing check into the catalog.
func (a *agent) register(node int, name string, port int) {
	a.put("/v1/catalog/register", fmt.Sprintf(`{%s,"NodeMeta":%s,"Service":%s,"Check":%s}`,
		nodeFields(node), rack(node), service(node, name, port), passingCheck(node, name)), stored)
}

// fillCatalog registers the service big on each node, and as many services of three instances as there are nodes. These are called s0,
// s1 and so on. nodes is a multiple of 5.
func (a *agent) fillCatalog(nodes int) {
	const batch = 5
	a.lab.parallel(0, nodes/batch, 4, func(b int) {
		a.txn(batch, mark{`"CheckID":`, 4 * batch}, func(i int) string {
			n := batch*b + i
			all := fmt.Sprintf(`{"Node":{"Verb":"set","Node":{%s,"Meta":%s}}}`, nodeFields(n), rack(n))
			for _, name := range []string{"big", fmt.Sprint("s", n/3), fmt.Sprint("s", (n+nodes)/3), fmt.Sprint("s", (n+2*nodes)/3)} {
				all += fmt.Sprintf(`,{"Service":{"Verb":"set","Node":"n%d","Service":%s}},{"Check":{"Verb":"set","Check":%s}}`,
					n, service(n, name, 80), passingCheck(n, name))
			}
			return all
		})
	})
}

// These return the marks of lists with n elements from fillKeys or fillCatalog.
func keys(n int) mark      { return mark{"/key-", n} }
func instances(n int) mark { return mark{`"version":`, n} }
func checks(n int) mark    { return mark{`"CheckID":"c-`, n} }
func nodes(n int) mark     { return mark{`"rack":`, n} }
func services(n int) mark  { return mark{`"http"`, n} }
func addresses(n int) mark { return mark{"\tA\t127.9.", n} }
