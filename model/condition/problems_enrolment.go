package condition

func enrolmentGroup() Group {
	return Group{"Enrolment, certificates and clocks", []Problem{
		MachineRefused, IdentityDamaged, IdentityUnsaved, MachineAbsent, RebuildVoid, OldTokens, CertificateNotRenewed, RootExpires,
		FewRootsLeft, InvitationEnds, InvitationRefuses, ManyMachines, ManyEnrolments,
		ChangesUnconfirmed, RootWithheld, ServerMayFollowThief, SitePutBack, RootForgotten, ServerRefusesServer, ServerPutBack,
		SiteLostData, ClockDiffers, ClockDrifts, ClockNotSynchronised, ClockUnknown, CertificateNotYetValid, RootNotYetValid, TLSOff,
		TLSFileInvalid, CertificateInvalid, TLSSetting, AuthorityExpires, CertificateExpires, PeerCertificateExpires,
	}}
}

var (
	MachineRefused = Problem{
		Code: "machine-refused", Topic: "enrolment", Severity: Down,
		Meaning: "The servers refuse this machine, usually because it was revoked.",
		Remedy:  do(`see "Enrol a machine again" in docs/guides/revoke.md`),
	}
	IdentityDamaged = Problem{
		Code: "identity-damaged", Topic: "enrolment", Severity: Degraded,
		Meaning: "The machine's identity cannot be read.",
		Remedy:  do(`see "Enrol a machine again" in docs/guides/revoke.md`),
	}
	IdentityUnsaved = Problem{
		Code: "identity-unsaved", Topic: "enrolment", Severity: Degraded,
		Meaning: "The latest change of the identity is not on the disk.",
		Follows: []Code{"disk-full", "disk-read-only"},
		Remedy:  do("check the disk and the permissions of identity_dir"),
	}
	MachineAbsent = Problem{
		Code: "machine-absent", Topic: "enrolment", Severity: Advice,
		Meaning: "The agent of an enrolled machine is not running.",
		Follows: []Code{"enrolled-server-down", "remote-server-stopped", "machine-refused", "root-forgotten"},
		Remedy: do("start the agent there: %s; if it does not run then, run there: %s",
			cmd{"sudo", "systemctl", "start", "consul"}, cmd{"consul", "doctor"}),
		OnlyIf: "the machine is gone for good",
		Final: do(`run "%s"; for a server or a stolen machine, leave out -keep-invitation`,
			cmd{"consul", "revoke", "-keep-invitation", "-datacenter={DATACENTER}", "{NAME}"}),
	}
	RebuildVoid = Problem{
		Code: "rebuild-void", Topic: "enrolment", Severity: Down,
		Meaning: "A former server has answered, so no machine follows this rebuild.",
		Remedy:  do(`switch this server off, or see "A former server answers" in docs/guides/rebuild.md`),
	}
	OldTokens = Problem{
		Code: "old-tokens", Topic: "enrolment", Severity: Degraded,
		Meaning: "Some machines still have the tokens from before a new root.",
		Remedy: do(`if these machines or their servers run an unsupported release, upgrade them; otherwise run "%s"`,
			cmd{"consul", "federation", "status"}),
	}
	CertificateNotRenewed = Problem{
		Code: "certificate-not-renewed", Topic: "enrolment", Severity: Degraded,
		Meaning: "The machine's certificate should have been renewed by now.",
		Remedy:  do("check the clock, and that this machine can reach the server port"),
	}
	RootExpires = Problem{
		Code: "root-expires", Topic: "enrolment", Severity: Advice,
		Meaning: "The federation's root certificate expires within 180 days.",
		Remedy:  do("run: %s", cmd{"consul", "tls", "ca", "replace"}),
	}
	FewRootsLeft = Problem{
		Code: "few-roots-left", Topic: "enrolment", Severity: Advice,
		Meaning: "The federation has had 20 or more of its 32 roots.",
		Remedy: do(`stop any routine that replaces the root, and keep the rest for thefts; ` +
			`before the last one is used, see "The limit of roots" in docs/guides/revoke.md`),
	}
	InvitationEnds = Problem{
		Code: "invitation-ends", Topic: "enrolment", Severity: Advice,
		Meaning: "An invitation for several machines is in the last tenth of its uses or of its time.",
		Remedy:  do(`if more machines will come, give them a new invitation from "%s"`, cmd{"consul", "invite"}),
		OnlyIf:  "no machine needs the old one",
		Final:   do("run: %s", cmd{"consul", "invite", "cancel", "-datacenter={DATACENTER}", "{ID}"}),
	}
	InvitationRefuses = Problem{
		Code: "invitation-refuses", Topic: "enrolment", Severity: Degraded,
		Meaning: "Within the last hour, a machine has tried an invitation for several machines that is spent or has expired.",
		Remedy:  do(`give the new machines a new invitation from "%s"`, cmd{"consul", "invite"}),
		OnlyIf:  "no machine needs the old one",
		Final:   do("run: %s", cmd{"consul", "invite", "cancel", "-datacenter={DATACENTER}", "{ID}"}),
	}
	ManyMachines = Problem{
		Code: "many-machines", Topic: "enrolment", Severity: Advice,
		Meaning: "The datacenter has nine tenths of the client agents that it can have. At the limit, the state is degraded.",
		Remedy:  do(`find the machines that are absent with "%s"`, cmd{"consul", "machines", "-datacenter={DATACENTER}"}),
		OnlyIf:  "they are gone for good",
		Final: do(`run "%s" with all their names; for a stolen machine, leave out -keep-invitation`,
			cmd{"consul", "revoke", "-keep-invitation", "-datacenter={DATACENTER}", "{NAME}"}),
	}
	ManyEnrolments = Problem{
		Code: "many-enrolments", Topic: "enrolment", Severity: Advice,
		Meaning: "The datacenter has had nine tenths of the enrolments that it can ever take. At the limit, the state is degraded.",
		Remedy:  do(`add a datacenter for the new machines; see "Groups that scale by themselves" in docs/guides/invitations.md`),
	}
	ChangesUnconfirmed = Problem{
		Code: "changes-unconfirmed", Topic: "enrolment", Severity: Degraded,
		Meaning: "A server has enrolled or revoked machines while it missed a new root.",
		Remedy:  do(`if you have made all these changes, run "%s" on {SERVER}`, cmd{"consul", "confirm", "{CODE}"}),
		OnlyIf:  "you have not",
		Final:   do(`run {REVOCATION}; see "A site has missed the new root" in docs/guides/rebuild.md`),
	}
	RootWithheld = Problem{
		Code: "root-withheld", Topic: "enrolment", Severity: Degraded,
		Meaning: "Another server withholds its new root until this site's changes are confirmed.",
		Remedy: do(`run "%s" on that server, which shows the command that confirms them; see "A site has missed the new root" in docs/guides/rebuild.md`,
			cmd{"consul", "status"}),
	}
	ServerMayFollowThief = Problem{
		Code: "server-may-follow-thief", Topic: "enrolment", Severity: Degraded,
		Meaning: "A server that has missed a new root refuses this machine.",
		Remedy:  do(`switch that server off, and see "A site has missed the new root" in docs/guides/rebuild.md`),
		OnlyIf:  "this machine has the right root",
		Final:   do("run {REVOCATION}"),
	}
	SitePutBack = Problem{
		Code: "site-put-back", Topic: "enrolment", Severity: Degraded,
		Meaning: "A client agent knows later gossip keys than all servers.",
		Remedy: do(`first start all other servers of this site, also those that "%s" does not list, because they may have the later data`,
			cmd{"consul", "machines"}),
		OnlyIf: "they were put back too",
		Final: do(`revoke the machines again, and then run "%s"; see "The servers were put back to an image" in docs/guides/enrolment-repairs.md`,
			cmd{"consul", "confirm", "{CODE}"}),
	}
	RootForgotten = Problem{
		Code: "root-forgotten", Topic: "enrolment", Severity: Down,
		Meaning: "A client agent has a later root than this server.",
		Remedy:  do("start all other servers of this site"),
		OnlyIf:  "they lack that root too",
		Final: do(`restore a snapshot from after "%s"; see "The servers were put back to an image" in docs/guides/enrolment-repairs.md`,
			cmd{"consul", "tls", "ca", "replace"}),
	}
	ServerRefusesServer = Problem{
		Code: "server-refuses-server", Topic: "enrolment", Severity: Down,
		Meaning: "A server of this site refuses this one, and may lead a second history.",
		Remedy:  do(`stop {NAME}, and see "The servers were put back to an image" in docs/guides/enrolment-repairs.md`),
		OnlyIf:  "its disk was put back",
		Final:   do(`run "%s" here, and enrol it again`, cmd{"consul", "revoke", "{NAME}"}),
	}
	ServerPutBack = Problem{
		Code: "server-put-back", Topic: "enrolment", Severity: Down,
		Meaning: "A server has older gossip keys or an older root than this machine.",
		Remedy: do(`run "%s" on that server; see "The servers were put back to an image" in docs/guides/enrolment-repairs.md`,
			cmd{"consul", "status"}),
	}
	SiteLostData = Problem{
		Code: "site-lost-data", Topic: "enrolment", Severity: Degraded,
		Meaning: "The servers of this site have started a new cluster without their data.",
		Remedy: do(`if the disk of data_dir is not mounted, stop the agent, mount it and start the agent; ` +
			`otherwise restore a snapshot from before the loss; see "Into a new cluster" in docs/guides/backup.md`),
		OnlyIf: "there is no snapshot",
		Final:  do("run: %s", cmd{"consul", "federation", "accept", "{DATACENTER}"}),
	}
	ClockDiffers = Problem{
		Code: "clock-differs", Topic: "clock", Severity: Degraded,
		Meaning: "The clocks of this machine and of a server differ so much that TLS can fail.",
		Remedy:  do("on the machine whose clock is wrong, run: %s", cmd{"timedatectl", "set-ntp", "true"}),
	}
	ClockDrifts = Problem{
		Code: "clock-drifts", Topic: "clock", Severity: Degraded,
		Meaning: "The clocks of this machine and of a server differ by more than 2 s.",
		Follows: []Code{"clock-differs"},
		Remedy:  do("synchronise the clocks of both machines: %s", cmd{"timedatectl", "set-ntp", "true"}),
	}
	ClockNotSynchronised = Problem{
		Code: "clock-not-synchronised", Topic: "clock", Severity: Advice,
		Meaning: "No time service sets the clock.",
		Remedy: do("run: %s (or install chrony or systemd-timesyncd); for a container do so on its host",
			cmd{"timedatectl", "set-ntp", "true"}),
	}
	ClockUnknown = Problem{
		Code: "clock-unknown", Topic: "clock", Severity: Advice,
		Meaning: "The state of the clock could not be read.",
		Remedy:  do("check with: %s", cmd{"timedatectl"}),
	}
	CertificateNotYetValid = Problem{
		Code: "certificate-not-yet-valid", Topic: "clock", Severity: Down,
		Meaning: "The machine's certificate starts in the future.",
		Remedy: do("if this clock is wrong, run: %s. Otherwise correct the servers' clocks, and the running agent renews its certificate; "+
			`for a branch, also run "%s" at the hub`,
			cmd{"timedatectl", "set-ntp", "true"}, cmd{"consul", "tls", "ca", "replace"}),
	}
	RootNotYetValid = Problem{
		Code: "root-not-yet-valid", Topic: "clock", Severity: Advice,
		Meaning: "The root certificate starts in the future.",
		Remedy: do("if this clock is wrong, run: %s. Otherwise run: %s",
			cmd{"timedatectl", "set-ntp", "true"}, cmd{"consul", "tls", "ca", "replace"}),
	}
	TLSOff = Problem{
		Code: "tls-off", Topic: "certificates", Severity: Advice,
		Meaning: "Agents have no certificates, so at most the gossip key protects the calls between them.",
		Remedy: do(`run "%s" and "%s", and add a tls block; see docs/guides/tls.md`,
			cmd{"consul", "tls", "ca", "create"}, cmd{"consul", "tls", "cert", "create"}),
	}
	TLSFileInvalid = Problem{
		Code: "tls-file-invalid", Topic: "certificates", Severity: Degraded,
		Meaning: "A certificate or key file cannot be loaded.",
		Remedy: do("correct the file, or create new certificates: %s; %s",
			cmd{"consul", "tls", "ca", "create"}, cmd{"consul", "tls", "cert", "create", "-server", "-dc={DATACENTER}"}),
	}
	CertificateInvalid = Problem{
		Code: "certificate-invalid", Topic: "certificates", Severity: Degraded,
		Meaning: "Other agents would refuse the certificate in a file.",
		Remedy: do("create a new one: %s (-client on client agents), replace the file and run: %s",
			cmd{"consul", "tls", "cert", "create", "-server", "-dc={DATACENTER}"}, cmd{"consul", "reload"}),
	}
	TLSSetting = Problem{
		Code: "tls-setting", Topic: "certificates", Severity: Advice,
		Meaning: "A TLS setting is weak, or has no effect.",
		Remedy:  do("see the tls block of the configuration"),
	}
	AuthorityExpires = Problem{
		Code: "authority-expires", Topic: "certificates", Severity: Advice,
		Meaning: "A certificate authority in a file expires within 30 days.",
		Remedy: do(`create a new CA with "%s", add it to ca_file on all agents, and then replace their certificates (docs/guides/tls.md)`,
			cmd{"consul", "tls", "ca", "create"}),
	}
	CertificateExpires = Problem{
		Code: "certificate-expires", Topic: "certificates", Severity: Advice,
		Meaning: "A certificate in a file expires within 30 days.",
		Remedy: do(`get a new certificate from its CA, for example with "%s"; replace the file and run: %s`,
			cmd{"consul", "tls", "cert", "create"}, cmd{"consul", "reload"}),
	}
	PeerCertificateExpires = Problem{
		Code: "peer-certificate-expires", Topic: "certificates", Severity: Advice,
		Meaning: "Another agent's certificate expires soon.",
		Remedy:  do("replace that agent's certificate unless you have done so since it connected, or enrol it (docs/guides/enrol-existing.md)"),
	}
)
