package configops_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"consul.internal/rpc"
	"consul.internal/test/servertest"
)

func writeThreshold(t *testing.T, s rpc.Caller, name, fields string) (*rpc.ConfigApplyReply, error) {
	e := servertest.Entry(t, fmt.Sprintf(`{"Kind":"traffic-policy","Name":%q,%s}`, name, fields))
	return rpc.Call(t.Context(), s, rpc.ConfigApply, &rpc.ConfigApplyRequest{Put: e})
}

func TestThresholdNeedsLastResort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := servertest.Open(t, true, time.Second)
		for _, step := range []struct {
			name, fields string
			warns        bool
		}{
			{"web", `"LastResortBelow":30`, true},
			{"web", `"LastResortBelow":0`, false},
			{"*", `"LastResortBelow":30`, true},
			{"*", `"LastResort":"critical"`, false},
			{"web", `"LastResortBelow":30`, false},
			{"web", `"LastResortBelow":30,"LastResort":""`, true},
		} {
			out, err := writeThreshold(t, s, step.name, step.fields)
			if err != nil || strings.Contains(fmt.Sprint(out.Warnings), "no effect without LastResort") != step.warns {
				t.Errorf("%+v: got %v, %v", step, out, err)
			}
		}
	})
}
