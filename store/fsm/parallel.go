package fsm

import (
	"iter"
	"sync"

	"consul.internal/internal/cpu"
)

// inOrder computes do(job) for each job in parallel, and calls take(result) in job order on the
// caller's goroutine. It stops at the first error from take, and waits for all its goroutines before
// returning.
func inOrder[J, R any](jobs iter.Seq[J], do func(J) R, take func(R) error) error {
	type slot struct {
		job  J
		done chan R
	}
	workers := cpu.Cores()
	queue, order := make(chan slot), make(chan slot, 2*workers) // bounds the number of waiting results
	stop := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(stop)
	wg.Go(func() {
		defer close(order)
		defer close(queue)
		for job := range jobs {
			s := slot{job, make(chan R, 1)}
			for _, ch := range []chan slot{order, queue} {
				select {
				case ch <- s:
				case <-stop:
					return
				}
			}
		}
	})
	for range workers {
		wg.Go(func() {
			for s := range queue {
				s.done <- do(s.job)
			}
		})
	}
	for s := range order {
		if err := take(<-s.done); err != nil {
			return err
		}
	}
	return nil
}
