package clients_test

import (
	"testing"

	"consul.internal/test/lab"
)

func TestMain(m *testing.M) { lab.Main(m) }
