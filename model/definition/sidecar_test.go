package definition

import "testing"

func TestSidecarFollowsTheWeightsOfItsService(t *testing.T) {
	s := &Service{Name: "web", Weights: &Weights{Passing: new(9)}, Connect: Connect{SidecarService: new(Service)}}
	if got := s.SidecarService("", 1).SRVWeights(); got != s.SRVWeights() {
		t.Errorf("without weights of its own: %+v", got)
	}
	s.Connect.SidecarService.Weights = &Weights{Passing: new(2)}
	if got := s.SidecarService("", 1).SRVWeights(); got.Passing != 2 {
		t.Errorf("with weights of its own: %+v", got)
	}
}
