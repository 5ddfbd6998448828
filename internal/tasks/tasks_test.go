package tasks

import (
	"testing"
	"testing/synctest"
)

func TestWaitRefusesNewTasksAndAwaitsRunningOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Group
		release, returned := make(chan struct{}), make(chan struct{})
		if started, added := g.Go(func() { <-release }), g.Add(); !started || !added {
			t.Fatalf("before Wait, Go = %t and Add = %t, want true for both", started, added)
		}
		go func() {
			g.Wait()
			close(returned)
		}()
		synctest.Wait()
		if started, added := g.Go(func() { t.Error("a task ran after Wait, want it refused") }), g.Add(); started || added {
			t.Fatalf("during Wait, Go = %t and Add = %t, want false for both", started, added)
		}
		for _, end := range []func(){g.Done, func() { close(release) }} {
			synctest.Wait()
			select {
			case <-returned:
				t.Error("Wait returned while a task was running, want it to block")
			default:
			}
			end()
		}
		<-returned
	})
}
