#!/usr/bin/perl
# demo-web.pl HOST:PORT TEXT: a web server that answers every request with TEXT.
use strict;
use IO::Socket::INET;
$SIG{PIPE} = 'IGNORE';
my $listener = IO::Socket::INET->new(LocalAddr => $ARGV[0], Listen => 16, ReuseAddr => 1) or die "cannot listen on $ARGV[0]: $@\n";
while (my $client = $listener->accept) {
	while (<$client>) { last if /^\r?$/ }
	print $client "HTTP/1.0 200 OK\r\n\r\n$ARGV[1]\n";
	close $client;
}
