# The README's reader is at the machine of dc2. That of dc1 runs with the file that the comments describe.
first two 10.1.0.1
machine one 10.0.0.1
# shellcheck disable=SC2016 # the backquotes are Markdown's
sed -n '/^```hcl/,/^```$/p' "$TOP/README.md" | sed '/^```/d; /^datacenter/s/"dc2"/"dc1"/; /^bind_addr\|^addresses/s/10.1.0.1/10.0.0.1/' |
	sed "s|YOUR-GOSSIP-KEY|$GOSSIP_KEY|" >"$W/agent.hcl"
start one
