package lineage

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// outcome lists the addresses of the servers that give way, stop until they are supported, and pause.
type outcome struct{ yield, stop, pause string }

func decideAll(servers []Server) (got outcome) {
	for i, s := range servers {
		servers[i].Twin = slices.ContainsFunc(servers, func(o Server) bool { return o.ID == s.ID && o.Address != s.Address })
	}
	for i, self := range servers {
		if self.Silent {
			continue
		}
		switch v := Decide(self, slices.Delete(slices.Clone(servers), i, i+1)); {
		case v.GivesWay:
			got.yield += self.Address
		case v.Needs != nil:
			got.stop += self.Address
		case v.Pauses:
			got.pause += self.Address
		}
	}
	return got
}

func with(servers []Server, change func(*Server)) []Server {
	for i := range servers {
		change(&servers[i])
	}
	return servers
}

func led(s *Server)       { s.HasLeader = true }
func untried(s *Server)   { s.Untried = true }
func stopped(s *Server)   { s.Stopped = true }
func silent(s *Server)    { s.Silent = true }
func dismissed(s *Server) { s.Dismissed = true }

func TestDecide(t *testing.T) {
	one := founded("a").writes(1)
	two := one.members("ab").writes(1)
	three := two.members("abc").writes(1)
	five := three.members("abcde").writes(1)
	live, recovered := three.elected().writes(1), three.recovered("a")
	drilled := three.elected().members("abcde").members("ade")
	drilled.moved = "A"
	grownCopy := one.elected().members("ade")
	grownCopy.moved = "A"
	unsized := one.elected().members("ab")
	unsized.Marks = slices.Clone(unsized.Marks)
	unsized.Marks[len(unsized.Marks)-1].Size = 0
	replicated := three.members("abc") // a read replica was added
	regrown := recovered.members("ade")
	type held = [][]Server
	for name, tt := range map[string]struct {
		servers held
		want    outcome
	}{
		"no fork":                      {held{one.heldBy("a"), three.heldBy("bc")}, outcome{}},
		"early image":                  {held{one.elected().heldBy("a"), three.heldBy("bc")}, outcome{yield: "a"}},
		"one voter is off":             {held{one.elected().heldBy("a"), three.heldBy("b")}, outcome{stop: "a"}},
		"one voter is silent":          {held{one.elected().heldBy("a"), three.heldBy("b"), with(three.heldBy("c"), silent)}, outcome{stop: "a"}},
		"one holds neither":            {held{one.elected().heldBy("a"), one.heldBy("b"), three.heldBy("c")}, outcome{stop: "a"}},
		"two servers":                  {held{one.elected().heldBy("a"), two.heldBy("b")}, outcome{stop: "a"}},
		"majority put back":            {held{three.elected().heldBy("ab"), three.writes(1).heldBy("c")}, outcome{yield: "c"}},
		"majority that grew":           {held{one.elected().members("ab").heldBy("ab"), three.heldBy("c")}, outcome{yield: "c"}},
		"minority that grew":           {held{one.elected().members("ab").heldBy("ab"), five.heldBy("cde")}, outcome{yield: "ab"}},
		"growth of unknown size":       {held{unsized.heldBy("ab"), five.heldBy("cde")}, outcome{pause: "abcde"}},
		"image with a stranger":        {held{one.elected().members("ad").heldBy("ad"), three.heldBy("bc")}, outcome{pause: "adbc"}},
		"former voters":                {held{three.elected().heldBy("bc"), five.members("ade").heldBy("de")}, outcome{yield: "bc"}},
		"both have shrunk":             {held{five.elected().members("ab").heldBy("ab"), five.members("bcd").heldBy("cd")}, outcome{pause: "abcd"}},
		"marks are lost":               {held{one.elected().forgetting().elected().heldBy("a"), three.heldBy("bc")}, outcome{pause: "abc"}},
		"recovery":                     {held{recovered.heldBy("a"), live.heldBy("bc")}, outcome{pause: "abc"}},
		"recovery and one lost":        {held{recovered.heldBy("a"), live.heldBy("b")}, outcome{pause: "b"}},
		"recovery has a majority":      {held{recovered.members("ab").heldBy("ab"), live.heldBy("c")}, outcome{yield: "c"}},
		"lost servers, no leader":      {held{recovered.heldBy("a"), three.heldBy("bc")}, outcome{}},
		"lost servers with leader":     {held{recovered.heldBy("a"), with(three.heldBy("bc"), led)}, outcome{pause: "abc"}},
		"silent rival":                 {held{with(recovered.heldBy("a"), silent), live.heldBy("bc")}, outcome{pause: "bc"}},
		"stopped rival":                {held{with(recovered.heldBy("a"), stopped), live.heldBy("bc")}, outcome{pause: "a"}},
		"dismissed rival":              {held{with(recovered.heldBy("a"), dismissed), live.heldBy("bc")}, outcome{pause: "a"}},
		"image after a recovery":       {held{recovered.elected().members("a").heldBy("a"), recovered.members("ade").heldBy("de")}, outcome{yield: "a"}},
		"untried recovery":             {held{with(three.applying("ad").heldBy("a"), untried), with(live.heldBy("bc"), led)}, outcome{yield: "a"}},
		"untried, on a copy":           {held{with(three.applying("ab").heldBy("A"), untried), with(live.heldBy("bc"), led)}, outcome{pause: "A"}},
		"untried, and shared":          {held{with(three.applying("abd").heldBy("a"), untried), with(three.recovered("abd").heldBy("bd"), led)}, outcome{}},
		"copy":                         {held{recovered.heldBy("A"), live.heldBy("abc")}, outcome{pause: "A"}},
		"copy, original is off":        {held{recovered.heldBy("A"), live.heldBy("bc")}, outcome{pause: "A"}},
		"copy, third is off":           {held{recovered.heldBy("A"), live.heldBy("ab")}, outcome{pause: "A"}},
		"twins of the only server":     {held{one.elected().heldBy("a"), one.elected().heldBy("A")}, outcome{}},
		"copies of a majority":         {held{three.elected().heldBy("AB"), three.writes(1).heldBy("c")}, outcome{pause: "c"}},
		"drill with replacements":      {held{drilled.heldBy("Ade"), three.writes(1).heldBy("abc")}, outcome{pause: "Adeabc"}},
		"the same, the copy is off":    {held{drilled.heldBy("de"), three.writes(1).heldBy("abc")}, outcome{pause: "deabc"}},
		"the same, with a new replica": {held{drilled.heldBy("de"), replicated.heldBy("abc")}, outcome{pause: "deabc"}},
		"drill has replaced all":       {held{five.members("d").heldBy("d"), live.heldBy("abc")}, outcome{}},
		"image of a replaced server":   {held{one.elected().heldBy("a"), five.members("bcd").heldBy("bc")}, outcome{pause: "a"}},
		"image at a new address":       {held{one.elected().members("a").heldBy("A"), three.heldBy("bc")}, outcome{pause: "A"}},
		"copy of the only one grew":    {held{one.elected().members("a").heldBy("a"), grownCopy.heldBy("de")}, outcome{pause: "a"}},
		"the same, the copy has left":  {held{one.elected().members("a").heldBy("a"), grownCopy.members("de").heldBy("de")}, outcome{pause: "a"}},
		"copy with new servers":        {held{regrown.heldBy("Ade"), live.heldBy("abc")}, outcome{pause: "Ade"}},
		"lost server is recovered too": {held{three.recovered("c").heldBy("c"), regrown.heldBy("ade")}, outcome{pause: "c"}},
		"two single recoveries":        {held{three.recovered("c").heldBy("c"), recovered.heldBy("a")}, outcome{pause: "ca"}},
		"removed server":               {held{five.recovered("e").heldBy("e"), five.members("abc").heldBy("abc")}, outcome{pause: "e"}},
	} {
		if got := decideAll(slices.Concat(tt.servers...)); got != tt.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tt.want)
		}
	}
}

// TestNeverBothGiveWay draws two histories, and lets each server hear from any subset of the others. A server may give way only to
// a history that a majority of that history's voters holds (G16).
func TestNeverBothGiveWay(t *testing.T) {
	const ids = "abcde"
	gaveWay := 0
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		some := func() (s string) {
			for _, i := range slices.Sorted(slices.Values(r.Perm(len(ids))[:1+r.IntN(len(ids))])) {
				s += ids[i : i+1]
			}
			return s
		}
		image := founded(some())
		branch := func() history {
			h := image.elected()
			for range r.IntN(3) {
				h = []func(string) history{h.members, h.members, h.late().recovered}[r.IntN(3)](some())
			}
			return h
		}
		histories, held := []history{branch(), branch(), image}, map[string]int{}
		var servers []Server
		for id := range strings.SplitSeq(ids, "") {
			held[id] = r.IntN(len(histories))
			servers = append(servers, histories[held[id]].heldBy(id)...)
		}
		yielded := map[int]bool{}
		for _, self := range servers {
			heard := side(servers).filter(func(s Server) bool { return s.ID != self.ID && r.IntN(5) > 0 })
			v := Decide(self, heard)
			if !v.GivesWay {
				continue
			}
			yielded[held[self.ID]], gaveWay = true, gaveWay+1
			if holders := heard.filter(func(s Server) bool { return held[s.ID] == held[v.Keeper.ID] }); !holders.isMajority(v.Keeper.Voters) {
				t.Fatalf("seed %d: %s gives way to a history without a majority\n%v", seed, self.ID, servers)
			}
		}
		if len(yielded) > 1 || yielded[2] {
			t.Fatalf("seed %d: the histories %v give way, want at most one of 0 and 1\n%v", seed, yielded, servers)
		}
	}
	if gaveWay < 100 {
		t.Errorf("servers gave way only %d times, so the draws miss the rule", gaveWay)
	}
}

func TestFloor(t *testing.T) {
	three := founded("abc").writes(1)
	recovered, later := three.recovered("a"), three.members("abcde").elected()
	for name, tt := range map[string]struct {
		others []Server
		want   uint64
	}{
		"equal":                    {three.heldBy("ac"), 0},
		"longer in the term":       {three.writes(3).heldBy("a"), 0},
		"uncommitted election":     {three.elected().knowing(three.Tip.Index).heldBy("a"), 0},
		"recovered":                {recovered.heldBy("a"), recovered.Term},
		"copy of a running server": {slices.Concat(recovered.heldBy("A"), three.heldBy("a")), 0},
		"stopped":                  {with(recovered.heldBy("a"), stopped), 0},
		"a voter may be ahead":     {slices.Concat(later.heldBy("de"), three.heldBy("a")), later.Term},
		"no voter can be ahead":    {slices.Concat(later.heldBy("de"), three.heldBy("ac")), 0},
		"strangers have a leader":  {slices.Concat(with(later.heldBy("de"), led), three.heldBy("ac")), later.Term},
	} {
		if got, _ := Floor(three.heldBy("b")[0], tt.others); got != tt.want {
			t.Errorf("%s: Floor = %d, want %d", name, got, tt.want)
		}
	}
	if got, _ := Floor(three.writes(1).heldBy("b")[0], recovered.writes(5).heldBy("a")); got != 0 {
		t.Errorf("Floor = %d for a rival, want 0", got)
	}
}
