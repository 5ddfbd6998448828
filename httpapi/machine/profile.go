package machine

import (
	"io"
	"net/http"
	"net/http/pprof"
	"os"
	"slices"
	"strings"

	"consul.internal/httpapi/edge"
)

// Profiles returns the /debug/pprof routes. Each handler is wrapped by the given middleware,
// which must enforce authorization.
func Profiles(guarded func(edge.Handler) edge.Handler) []edge.Route {
	on := func(path string, serve http.HandlerFunc) edge.Route {
		return edge.On(path, guarded(func(w http.ResponseWriter, r *http.Request) (any, error) {
			serve(w, r)
			return edge.SentResponse{}, nil
		}), http.MethodGet, http.MethodPost).Takes(edge.Write{})
	}
	return []edge.Route{
		on("/debug/pprof/", pprof.Index),
		on("/debug/pprof/cmdline", commandLine),
		on("/debug/pprof/profile", pprof.Profile),
		on("/debug/pprof/symbol", pprof.Symbol), // POST sends many addresses at once
		on("/debug/pprof/trace", pprof.Trace),
	}
}

// commandLine is like pprof.Cmdline, but hides the values of flags: -encrypt, -hcl and -retry-join can contain secrets.
func commandLine(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, strings.Join(withoutValues(os.Args), "\x00")) // an error means that the client has left
}

// withoutValues returns the program, its command and the names of the flags in args.
func withoutValues(args []string) []string {
	out := slices.Clone(args)
	for i, arg := range args {
		switch name, _, hasValue := strings.Cut(arg, "="); {
		case !strings.HasPrefix(arg, "-") && i > 1:
			out[i] = "hidden"
		case strings.HasPrefix(arg, "-") && hasValue:
			out[i] = name + "=hidden"
		}
	}
	return out
}
