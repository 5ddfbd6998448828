package ui

import (
	"cmp"
	"slices"
	"strings"

	"consul.internal/model/catalog/summary"
)

// firstRows is like sortRows and paginate for rows that arrive one by one. It keeps only those up to the page in ?page, because a client
// agent has no memory for tens of thousands.
type firstRows[T any] struct {
	c        *call
	size     int // of a page
	keep     int
	column   string
	reversed bool
	cell     func(row T, column string) string

	rows []sortedRow[T]
	all  int
}

type sortedRow[T any] struct {
	row        T
	cell, name string
	arrival    int
}

func newFirstRows[T any](c *call, pg *page, size int, cell func(row T, column string) string) *firstRows[T] {
	const maxPage = 1 << 20 // keeps the product within an int
	pg.order, size = "name", c.pageSize(size)
	f := &firstRows[T]{c: c, size: size, keep: size * min(max(1, number(c.q.Get("page"))), maxPage), cell: cell}
	f.column, f.reversed = strings.CutPrefix(c.q.Get("sort"), "-")
	return f
}

func (f *firstRows[T]) add(row T) {
	const batch = 512
	f.rows = append(f.rows, sortedRow[T]{row, summary.Natural(f.cell(row, f.column)), summary.Natural(f.cell(row, "name")), f.all})
	if f.all++; len(f.rows) >= 2*f.keep+batch {
		f.trim()
	}
}

func (f *firstRows[T]) trim() {
	slices.SortFunc(f.rows, func(a, b sortedRow[T]) int {
		if f.reversed {
			a, b = b, a
		}
		return cmp.Or(cmp.Compare(a.cell, b.cell), cmp.Compare(a.name, b.name), a.arrival-b.arrival)
	})
	f.rows = slices.Delete(f.rows, min(f.keep, len(f.rows)), len(f.rows))
}

// page returns the rows that ?page selects.
func (f *firstRows[T]) page() (rows []T, p pager) {
	f.trim()
	p = f.c.pager(f.all, f.size)
	for _, r := range f.rows[max(0, p.From-1):p.To] {
		rows = append(rows, r.row)
	}
	return rows, p
}
