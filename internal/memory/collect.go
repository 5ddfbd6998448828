package memory

import (
	"runtime"
	"runtime/metrics"
)

// AwaitCollector waits for a garbage collection if the process is above Go's memory limit, and a collection would help.
//
// That limit is soft: the runtime gives the collector at most half of the CPU, and then lets the heap grow. Work on a long list makes
// garbage faster than that, so it calls AwaitCollector between two parts.
func AwaitCollector() {
	samples := []metrics.Sample{
		{Name: "/gc/gomemlimit:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
	}
	metrics.Read(samples)
	at := func(i int) int64 { return int64(samples[i].Value.Uint64()) }
	if (heap{limit: at(0), objects: at(1), live: at(2), used: at(3) - at(4) - at(5)}).needsCollection() {
		runtime.GC()
	}
}

// heap is a sample of the runtime's memory, in bytes.
type heap struct {
	limit, used   int64
	objects, live int64 // now, and after the last collection
}

// needsCollection is false if the live objects themselves exceed the limit. Each part would then cost a collection in vain.
func (h heap) needsCollection() bool { return h.used > h.limit && h.objects-h.live > h.limit/16 }
