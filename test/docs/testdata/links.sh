. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine shop-1 10.2.0.1
init
package shop-1
# The branch only dials out.
at shop-1 <<<"nft 'table ip firewall { chain in { type filter hook input priority 0; iifname eth0 ct state new drop; }; }'"
