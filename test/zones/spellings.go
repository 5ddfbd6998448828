package zones

import "strings"

// Spelling is the type and data of a record in a form that BIND takes, and in the form that the product prints.
type Spelling struct{ Written, Usual string }

// Spellings returns forms that the DNS library alone refuses or misreads, and some of their neighbours.
func Spellings() []Spelling {
	const sha1 = "00112233445566778899AABBCCDDEEFF00112233"
	long := strings.Repeat("a", 300)
	return []Spelling{
		{"LOC 52 22 N 4 53 E -2m", "LOC 52 22 0.000 N 04 53 0.000 E -2m 1m 10000m 10m"},
		{"LOC 52 S 4 53 W 2 3m", "LOC 52 00 0.000 S 04 53 0.000 W 2m 3m 10000m 10m"},
		{"LOC 52 22 1.001 N 4 53 8.2 E 0m", "LOC 52 22 1.001 N 04 53 8.200 E 0m 1m 10000m 10m"},
		{"LOC 90 N 179 59 59.999 E 0m", "LOC 90 00 0.000 N 179 59 59.999 E 0m 1m 10000m 10m"},
		{`NAPTR 100 10 u E2U+sip !^\(.*\)$!sip:\\1@b! .`, `NAPTR 100 10 "u" "E2U+sip" "!^(.*)$!sip:\\1@b!" .`},
		{`NAPTR 100 10 S "SIP D2U" "" _sip._udp.example.`, `NAPTR 100 10 "S" "SIP D2U" "" _sip._udp.example.`},
		{`NAPTR 100 10 S a\ b "" .`, `NAPTR 100 10 "S" "a b" "" .`},
		{`X25 "311061700956"`, "X25 311061700956"},
		{`GPOS "-32.6" "116.8" "10.0"`, "GPOS -32.6 116.8 10.0"},
		{"DS 1 ECDSAP256SHA256 SHA-1 " + sha1, "DS 1 13 1 " + sha1},
		{"CDS 1 rsasha256 sha1 " + sha1, "CDS 1 8 1 " + sha1},
		{"DNSKEY 257 3 ECDSAP256SHA256 AQID", "DNSKEY 257 3 13 AQID"},
		{"CAA 0 issue ca.example", `CAA 0 issue "ca.example"`},
		{`CAA 0 a "` + long + `\"\\\059 "`, `CAA 0 a "` + long + `\"\\; "`},
		{`CAA \# 5 0001615c62`, `CAA 0 a "\\b"`},
		{`URI 1 2 "` + long + `"`, `URI 1 2 "` + long + `"`},
		{"CERT IPKIX 1 RSASHA256 AQID", "CERT 4 1 8 AQID"},
		{"CERT pgp 1 rsasha256 AQID", "CERT PGP 1 RSASHA256 AQID"},
		{"CERT PGP 1 NSEC3RSASHA1 AQID", "CERT 3 1 7 AQID"},
		{"DS 1 NSEC3RSASHA1 1 " + sha1, "DS 1 7 1 " + sha1},
		{"LOC 1 N 1 E -100000m", "LOC 01 00 0.000 N 01 00 0.000 E -100000m 1m 10000m 10m"},
		{"LOC 1 N 1 E 42849672.95m", "LOC 01 00 0.000 N 01 00 0.000 E 42849672.95m 1m 10000m 10m"},
		{`HINFO "a b""c"`, `HINFO "a b" "c"`},
		{"HINFO PC Linux", `HINFO "PC" "Linux"`},
		{`TXT "\\303\255\a"`, `TXT "\\303\255a"`},
	}
}

// BadEscapes returns lines of a zone file that BIND refuses for an escape.
func BadEscapes() []string {
	return []string{
		`b\303\274ro A 10.0.0.1`, `b\25x A 10.0.0.1`, `b\1 A 10.0.0.1`, `a CNAME b\256`, `a TXT "b\303"`, `a CAA 0 issue "a\300"`,
		`a NAPTR 1 1 "u" "E2U+sip" "!^(.*)$!sip:\1@x!" .`, `$ORIGIN b\303`, `$GENERATE 3-3 a\303$ A 10.0.0.1`,
	}
}

// BadFields returns records that BIND refuses, each with a part of the product's reason.
func BadFields() map[string]string {
	return map[string]string{
		"HINFO a b c":     "too many fields",
		"HINFO ( a b c )": "too many fields",
		`HINFO "a b"`:     "is missing",
		"HINFO " + strings.Repeat("a", 256) + " b": "255 bytes",
		"ISDN 1 2 3":               "too many fields",
		"UINFO a b":                "too many fields",
		"LOC 1 N 1 E -100000.01m":  "the altitude must",
		"LOC 1 N 1 E 42849672.96m": "the altitude must",
		"LOC 1 N 1 E NaN":          "the altitude must",
		"LOC 1 N 1 E 1.234":        "the altitude must",
		"LOC 1 1 NaN N 1 E 1":      "the seconds must",
		"LOC 1 1 1.2345 N 1 E 1":   "the seconds must",
		"LOC 1 N 1 E 1 1 1 1 1":    "too many fields",
		"HTTPS 1 . port=x":         "a parameter has no valid value",
	}
}
