package rpc

import "consul.internal/view"

// ViewFollow streams catalog updates from one datacenter. The agent sends the names it subscribes
// to, and the server replies with their current data followed by every change.
var ViewFollow = StreamMethod[view.Ask, view.Event]{Name: "View.Follow"}
