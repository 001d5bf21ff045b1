package phrase

// The names of settings.
var (
	NodeTimeout = &Phrase{"WithNodeTimeout", "--node-timeout", "-node-timeout"}
	MaxTTL      = &Phrase{"WithMaxTTL", "--max-ttl", "the config file's max-ttl"}
	KeyPrefix   = &Phrase{"WithKeyPrefix", "--prefix", "the config file's prefix"}
	TLS         = &Phrase{"WithTLS", "the settings for TLS", ""}
	LockerOwner = &Phrase{"WithOwner", "--owner", "the owner"}
	Owner       = &Phrase{"Owner", "--owner", "the owner"}
	LockerWait  = &Phrase{"WithWait", "--wait", "-wait"}
	Wait        = &Phrase{"Wait", "--wait", "-wait"}
	MaxHold     = &Phrase{"MaxHold", "--max-hold", "maximum hold"}
	MinHold     = &Phrase{"MinHold", "--min-hold", "a minimum hold"}
	Permits     = &Phrase{"Permits", "--holders", "-permits"}

	GuardAuto   = &Phrase{"GuardAuto", "--restart-guard auto", "restart-guard: auto in the config file"}
	GuardBrief  = &Phrase{"GuardBrief", "--restart-guard brief", "restart-guard: brief in the config file"}
	GuardOff    = &Phrase{"GuardOff", "--restart-guard off", "restart-guard: off in the config file"}
	SetGuardOff = &Phrase{"redlock.WithRestartGuard(redlock.GuardOff)" + orDeclare, GuardOff.command, GuardOff.bench}
)

// orDeclare is for the test of a built program, which cannot pass an option.
const orDeclare = ", or declare the server intact as in https://github.com/redlock-go/redlock/blob/main/docs/use.md#unit-tests"

// Advice on logins and certificates. The tools keep passwords off the command line, where other users of the machine can read them.
var (
	GivePassword = &Phrase{
		"put it into the node's URL after a colon, as in :password@host, or into your client's options",
		"set REDLOCK_PASSWORD, or REDLOCK_PASSWORD_FILE", "set REDLOCK_PASSWORD",
	}
	CheckPassword = &Phrase{
		library: "check user and password in the node's URL, or in your client's options",
		command: "check REDLOCK_USERNAME and REDLOCK_PASSWORD, or the URLs",
	}
	GiveSentinelPassword = &Phrase{
		library: "put the Sentinels' password before the host, as in :password@host",
		command: "put the Sentinels' password in REDLOCK_SENTINEL_PASSWORD, or REDLOCK_SENTINEL_PASSWORD_FILE",
	}
	CheckSentinelPassword = &Phrase{
		library: "check the Sentinels' user and password, which stand before the host",
		command: "check the Sentinels' user and password in REDLOCK_SENTINEL_USERNAME and REDLOCK_SENTINEL_PASSWORD, or in the URL",
	}
	DropSentinelPassword = &Phrase{
		library: "remove the one before the host, and give the primary's as &password=",
		command: "remove it from REDLOCK_SENTINEL_PASSWORD or the URL, and put the primary's in REDLOCK_PASSWORD",
	}
	Certificates     = &Phrase{"WithTLS", "--cacert, --cert and --key", "the config file's cacert, cert and key"}
	TrustCertificate = &Phrase{ // package config names the setting for the tools
		library: "trust its authority with RootCAs in WithTLS or in your client's TLSConfig",
	}
	ReloadCertificate = &Phrase{
		library: "restart this process, or load it with GetClientCertificate in the tls.Config",
		command: "replace its file, which new connections read again",
	}
)

// Advice on calls that have failed.
var (
	AllowMore = &Phrase{"allow more with redlock.Wait", "allow more with --wait", "allow more with -wait"}
	OwnLock   = &Phrase{
		library: "a nested call of Do needs Reentrant; otherwise that lock's work is slow, or its Release is missing",
		command: "that lock's work is slow",
	}
	OneTTL          = &Phrase{library: "a TTL", command: "one --ttl (or --max-ttl)"}
	UnclosedLockers = &Phrase{library: "Lockers that are never closed", command: "programs that never close them"}

	// PauseEnds is wrapped by each error that only the restart guard has caused.
	PauseEnds = &Phrase{library: pauseEnds, command: pauseEnds}

	// MayBeData ends a sentence about a value under a lock's key that no lock has stored.
	MayBeData = around(`may be data; keep locks apart from data with a prefix such as "lock:" (`, KeyPrefix, "), on all clients at once")
)

const pauseEnds = "this pause of the restart guard ends by itself"

// Clauses about the clients that a program gives to New, which the tools leave out.
var (
	OrFailoverClient = &Phrase{library: ", or give a failover client to New"}
	OrClusterClient  = &Phrase{library: ", or give a ClusterClient to New"}
	NewTakesNoMark   = &Phrase{library: "New takes no mark; "}
)

// Settings of package config, which bench has only in the config file.
var (
	UseTLS = &Phrase{command: "--tls", bench: "the config file's tls"}
	CACert = &Phrase{command: "--cacert", bench: "the config file's cacert"}
	Cert   = &Phrase{command: "--cert", bench: "the config file's cert"}
	Key    = &Phrase{command: "--key", bench: "the config file's key"}
	SNI    = &Phrase{command: "--sni", bench: "the config file's sni"}
)

func around(before string, p *Phrase, after string) *Phrase {
	return &Phrase{before + p.library + after, before + p.command + after, before + p.bench + after}
}
