package gossip

import (
	"testing"
	"time"
)

func TestSpreadSendsEachBroadcastOnce(t *testing.T) {
	withHub(t, func(h *hubLab) {
		time.Sleep(time.Second) // the pool lists n1
		alive := pack(wireAlive, nodeMessage{Node: "s1.shop", Incarnation: 1})
		private := [][]byte{pack(wirePing, pingMessage{Node: "s1.shop"}), {wireUser, msgQuery, 0}, pack(wireSuspect, suspectMessage{})}
		packet := h.seal(joinPacket(append(private, alive)))
		h.Spread(packet)
		h.want("the first transmission", h.sent[h.n1], alive)
		for range 10 {
			time.Sleep(spreadMemory / 2)
			h.Spread(packet)
		}
		h.want("the retransmissions", h.sent[h.n1], alive)
	})
}
