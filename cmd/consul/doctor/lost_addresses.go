package doctor

import (
	"maps"
	"slices"

	"consul.internal/agent/advertised"
	"consul.internal/model/condition"
)

// lostAddresses returns the running agent's advertised addresses that are no longer on any interface. It maps each address to its
// last interface.
func (p *checker) lostAddresses() map[string]any {
	lost, _ := p.self["Stats"]["lost_addresses"].(map[string]any)
	return lost
}

// reportLostAddresses records a fault for each advertised address that the machine has lost. It returns true if there are any.
func (p *checker) reportLostAddresses() bool {
	lost := p.lostAddresses()
	cure := "bring the address back, or restart the agent with a new one; its log says why it has not switched automatically"
	if p.Server.Enabled {
		cure = "bring the address back, or restart this server with a new one"
	}
	for _, address := range slices.Sorted(maps.Keys(lost)) {
		p.found.Add(condition.AddressLost.Detailed(cure), "the agent advertises %s, which is no longer on the interface %v; %s",
			address, lost[address], advertised.Effect)
	}
	return len(lost) > 0
}
