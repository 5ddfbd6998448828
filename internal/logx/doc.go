// Package logx creates zap loggers that use Consul's log format, and adapts them for
// libraries that use hclog or the standard log package. Loggers are passed in and named
// by package ("agent", "dns", "server.raft"); there is no global logger.
package logx
