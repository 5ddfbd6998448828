package replay

// release is the release of Go that the edits and runtime.go.txt were written for.
const release = "go1.27"

// edit replaces a text in a file of the standard library.
type edit struct {
	file     string // below GOROOT/src
	count    int    // how often the file has the text
	old, new string
}

// prepend returns an edit that puts code at the beginning of a function.
func prepend(file, signature, code string) edit {
	return edit{file, 1, signature + " {\n", signature + " {\n" + code + "\n"}
}

// keyHash declares replayKeyHash in another package.
const keyHash = `
//go:linkname keyHash runtime.replayKeyHash
//go:noescape
func keyHash(typ *abi.MapType, key unsafe.Pointer, seed uintptr) uintptr
`

// tick declares replayTick in package sync.
const tick = `
//go:linkname tick runtime.replayTick
func tick(pc uintptr)
`

// ticking returns an edit with which a method of package sync tells replayTick who locks.
func ticking(file, signature string) edit {
	return edit{file, 1, signature + " {\n", "//go:noinline\n" + signature + " {\ntick(sys.GetCallerPC())\n"}
}

// inlinedHash returns an edit with which the fast paths of maps call keyHash instead of their inlined hash functions.
func inlinedHash(file string) edit {
	const choice = "if memHashAESImplemented && UseAeshash {\n"
	return edit{file, 3, choice, "if k := key; true {\nhash = keyHash(typ, unsafe.Pointer(&k), 0)\n} else " + choice}
}

// edits remove the sources of chance. They call the functions in runtime.go.txt.
var edits = []edit{
	// One seeded stream decides between the cases of a select and between timers that are due together.
	// It also serves math/rand, maphash and the names of temporary files.
	{"runtime/select.go", 1, "cheaprandn(uint32(norder + 1))", "replayRand() % uint64(norder+1)"},
	{"runtime/time.go", 1, "t.rand = cheaprand()", "t.rand = uint32(replayRand())"},
	{"math/rand/rand.go", 1, "runtime_rand runtime.rand\n", "runtime_rand runtime.replayRand\n"},
	{"math/rand/v2/rand.go", 1, "runtime_rand runtime.rand\n", "runtime_rand runtime.replayRand\n"},
	{"hash/maphash/maphash.go", 1, "runtime_rand runtime.rand\n", "runtime_rand runtime.replayRand\n"},
	{"os/tempfile.go", 1, "runtime_rand runtime.rand\n", "runtime_rand runtime.replayRand\n"},

	// A select starts its timers and joins its channels in the order of their locks, which must not be that of their addresses.
	{"runtime/select.go", 1, "\t\tlockorder[j] = o\n\t}\n", "\t\tlockorder[j] = o\n\t}\nreplayLockOrder(scases, pollorder, lockorder)\n"},

	// Real time decides nothing: no preemption, no scavenger, no starving mutex, and collections by the fake clock.
	prepend("runtime/proc.go", "func retake(now int64) uint32", "if replay.on.Load() { return 0 }"),
	prepend("runtime/mgcscavenge.go", "func (s *scavengerState) wake()", "if replay.on.Load() { return }"),
	prepend("runtime/sema.go", "func internal_sync_nanotime() int64", "if replay.on.Load() { return 1 }"),
	prepend("runtime/mheap.go", "func runtime_debug_freeOSMemory()", "if replay.on.Load() { return }"),
	{"runtime/synctest.go", 1, "bubble.now = next\n", "bubble.now = next\nreplayIdle(bubble)\n"},

	// A bubble needs the process to itself, so tests run one after the other.
	prepend("testing/testing.go", "func (t *T) Parallel()", "if t != nil { return }"),

	// Goroutines yield at locks instead of at the end of a time slice.
	ticking("sync/mutex.go", "func (m *Mutex) Lock()"),
	ticking("sync/rwmutex.go", "func (rw *RWMutex) Lock()"),
	ticking("sync/rwmutex.go", "func (rw *RWMutex) RLock()"),
	{"sync/mutex.go", 1, "isync \"internal/sync\"\n)\n", "isync \"internal/sync\"\n\"internal/runtime/sys\"\n_ \"unsafe\"\n)\n" + tick},
	{"sync/rwmutex.go", 1, "import (\n", "import (\n\"internal/runtime/sys\"\n"},

	// A goroutine that waits for the disk lets the others get much further than one that waits for a lock.
	prepend("os/file_posix.go", "func (f *File) Sync() error", "runtime.ReplaySync()"),

	// The order of a map or a sync.Map depends neither on the process nor on addresses.
	{"internal/runtime/maps/runtime.go", 1, "linknamestd bootstrapRand runtime.bootstrapRand\n", "linkname bootstrapRand runtime.replayRand\n"},
	prepend("runtime/rand.go", "func maps_rand() uint64", "return replayOrder()"),
	{"internal/runtime/maps/map.go", 5, "typ.Hasher(", "keyHash(typ, "},
	{"internal/runtime/maps/table.go", 4, "typ.Hasher(", "keyHash(typ, "},
	{"internal/runtime/maps/runtime.go", 2, "typ.Hasher(", "keyHash(typ, "},
	inlinedHash("internal/runtime/maps/runtime_fast32.go"),
	inlinedHash("internal/runtime/maps/runtime_fast64.go"),
	inlinedHash("internal/runtime/maps/runtime_faststr.go"),
	{"internal/runtime/maps/runtime.go", 1, "func rand() uint64\n", "func rand() uint64\n" + keyHash},
	{"internal/sync/hashtriemap.go", 1, "mapType.Hasher\n", "func(p unsafe.Pointer, _ uintptr) uintptr { return keyHash(mapType, p, 0) }\n"},
	{"internal/sync/hashtriemap.go", 1, "func runtime_rand() uint64\n", "func runtime_rand() uint64\n" + keyHash},

	// Keys that collide cannot be split between tables, so a table is as large as its counters allow.
	{"internal/runtime/maps/table.go", 1, "const maxTableCapacity = 1024\n", "const maxTableCapacity = 8192\n"},
	{"internal/runtime/maps/table.go", 1, "m.installTableSplit(t, left, right)\n", `if left.used == 0 || right.used == 0 {
	fatal("replay: a map has more than 7168 keys that differ only in an address; use a smaller plan")
}
m.installTableSplit(t, left, right)
`},
}
