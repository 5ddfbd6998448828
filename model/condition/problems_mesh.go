package condition

func meshGroup() Group {
	return Group{"The service mesh", []Problem{
		MeshAuthorityFails, MeshRootsKept, MeshCertificateExpires, MeshRootExpires, SidecarFails, CallersUnidentified,
		MeshNotRedirected, ProxyOutdated, ProxyStopped, ProxyRunsTwice, IntentionsOnTrial,
	}}
}

var (
	MeshAuthorityFails = Problem{
		Code: "mesh-authority-fails", Topic: "mesh", Severity: Degraded,
		Meaning: "A server cannot sign certificates, or keep the authority up to date.",
		Remedy:  do(`see "Errors of the CA" in docs/guides/mesh.md`),
	}
	MeshRootsKept = Problem{
		Code: "mesh-roots-kept", Topic: "mesh", Severity: Advice,
		Meaning: "Earlier roots stay trusted, because some datacenters lack the new one.",
		Remedy:  do("reconnect them"),
		OnlyIf:  "a datacenter is gone for good",
		Final:   do("run: %s", cmd{"consul", "federation", "forget", "NAME"}),
	}
	MeshCertificateExpires = Problem{
		Code: "mesh-certificate-expires", Topic: "mesh", Severity: Degraded,
		Meaning: "A certificate of the mesh is missing, or should have been renewed.",
		Remedy:  do(`see "Errors of the CA" in docs/guides/mesh.md`),
	}
	MeshRootExpires = Problem{
		Code: "mesh-root-expires", Topic: "mesh", Severity: Degraded,
		Meaning: "The root of the mesh expires soon.",
		Remedy:  do(`see "Rotate the root" in docs/guides/mesh.md`),
	}
	SidecarFails = Problem{
		Code: "sidecar-fails", Topic: "proxy", Severity: Degraded,
		Meaning: "A sidecar of the built-in proxy has a problem.",
		Remedy:  do(`see "Troubleshooting" in docs/guides/mesh.md`),
	}
	CallersUnidentified = Problem{
		Code: "callers-unidentified", Topic: "proxy", Severity: Degraded,
		Meaning: "The host does not let the proxy identify all calling programs.",
		Remedy:  do(`see "What the host needs" in docs/reference/mesh.md`),
	}
	MeshNotRedirected = Problem{
		Code: "mesh-not-redirected", Topic: "proxy", Severity: Advice,
		Meaning: "Connections to virtual addresses do not reach the proxy.",
		Remedy:  do("%s; if it is active, restart it", cmd{"systemctl", "enable", "--now", "consul-mesh"}),
	}
	ProxyOutdated = Problem{
		Code: "proxy-outdated", Topic: "proxy", Severity: Advice,
		Meaning: "The proxy process runs another release than the installed one.",
		Remedy:  do("%s", cmd{"systemctl", "reload", "consul-proxy"}),
	}
	ProxyStopped = Problem{
		Code: "proxy-stopped", Topic: "proxy", Severity: Degraded,
		Meaning: "No proxy process is connected to the agent.",
		Remedy: do("%s; if it is active, see: %s",
			cmd{"systemctl", "enable", "--now", "consul-proxy"}, cmd{"journalctl", "-u", "consul-proxy"}),
	}
	ProxyRunsTwice = Problem{
		Code: "proxy-runs-twice", Topic: "proxy", Severity: Degraded,
		Meaning: "Several proxy processes compete for the same ports.",
		Remedy:  do("stop all but one, or give them the same -handover-socket"),
	}
	IntentionsOnTrial = Problem{
		Code: "intentions-on-trial", Topic: "intentions", Severity: Advice,
		Meaning: "A trial lets denied connections through.",
		Remedy: do("once the log shows no more callers that you want to allow, run: %s",
			cmd{"consul", "intention", "trial", "-end", "{SERVICE}"}),
	}
)
