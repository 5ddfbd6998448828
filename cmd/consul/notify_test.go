package main

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"
)

func TestWatchdogIsFedOnlyWhileAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 21*time.Second)
		defer cancel()
		began := time.Now()
		var fed []float64
		alive := func(context.Context) error {
			if age := time.Since(began); age > 5*time.Second && age < 15*time.Second {
				return errors.New("it hangs")
			}
			return nil
		}
		feedWatchdog(ctx, 20*time.Second, alive, func(string) { fed = append(fed, time.Since(began).Seconds()) }, zap.NewNop())
		if !slices.Equal(fed, []float64{4, 16, 20}) {
			t.Errorf("fed at the seconds %v", fed)
		}
	})
}
