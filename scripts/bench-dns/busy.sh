# Sourced by bench-dns.sh: how long answers take while the agents have heavy work. test/bench/busy does the measuring.
# SETTINGS and LOADS select rows, FINISH=true waits for outstanding requests, and PROFILES is a folder for profiles and traces.

(cd "$here/.." && ${GO:-go} build -o "$dir/busy" ./test/bench/busy)
"$dir/busy" -current "$binary" -former "${FORMER:-}" -rounds "$rounds" -for "${SECONDS_EACH:-2}s" -gen "$here/bench-dns/gen.c" \
	-settings "${SETTINGS:-}" -loads "${LOADS:-}" -finish="${FINISH:-false}" -profiles "${PROFILES:-}"
