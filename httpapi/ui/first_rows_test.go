package ui

import (
	"fmt"
	"net/url"
	"slices"
	"testing"
)

func TestFirstRowsEqualASortedList(t *testing.T) {
	type row struct{ id, name string }
	var all []row
	for i := range 3000 {
		all = append(all, row{fmt.Sprint("id-", i*7919%3000), fmt.Sprint("Name ", i*31%40)})
	}
	cell := func(r row, column string) string {
		if column == "id" {
			return r.id
		}
		return r.name
	}
	for _, order := range []string{"", "-name", "id", "-id"} {
		for _, number := range []string{"", "2", "60", "99999999999"} {
			c := &call{q: url.Values{"sort": {order}, "page": {number}}, shrink: 1}
			sorted := slices.Clone(all)
			sortRows(c, new(page), sorted, cell)
			want, wantPager := paginate(c, sorted, 50)
			f := newFirstRows(c, new(page), 50, cell)
			for _, r := range all {
				f.add(r)
			}
			if number == "" && len(f.rows) > len(all)/4 {
				t.Errorf("%d rows are kept for the first page, want few", len(f.rows))
			}
			if got, pager := f.page(); !slices.Equal(got, want) || pager != wantPager {
				t.Errorf("page %q by %q = %v with %+v, want %v with %+v", number, order, got, pager, want, wantPager)
			}
		}
	}
}
