// Package push carries package view's sessions between agents, on connections that carry nothing else.
// A server with ten thousand subscribers runs one mostly idle reader goroutine per subscriber and
// a small pool of writers.
//
// The agent sends a hello and the server replies with an answer. After that, the agent sends Asks
// and the server sends Events. Each message is a frame: a 4-byte length followed by the payload.
// An empty frame requests a heartbeat. An Event starts with the per-subscriber fields (see head);
// the rest is encoded once and shared by all subscribers that receive the same update.
//
// Each write of the server carries a stamp of its clock; see clock.go.
//
// An empty frame from the server is a ping, which the agent answers with a Pong. Servers ping only
// agents that offer it in their hello. The same holds for the questions of question.go.
//
// A client agent has a connection for each session. A server offers in its hello to share the connection
// among all its sessions; see Pool. If the answer accepts that, the frames in shared_frame.go follow, and one
// heartbeat confirms all sessions that are idle.
package push
