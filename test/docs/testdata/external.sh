. "$TOP/test/docs/testdata/enrolled.sh"
first server-1 10.0.0.1
machine client-1 10.0.0.11
machine db 10.20.0.5
cat >"$W/db.sh" <<'SH'
perl -MIO::Socket::INET -e '$s = IO::Socket::INET->new(LocalAddr => "10.20.0.5:5432", Listen => 9) or die; close $c while $c = $s->accept' &
SH
on db "$W/db.sh"
init
enroll client-1
