#Requires -Version 5.1
#Requires -RunAsAdministrator

<#
.SYNOPSIS
Sets up Memurai nodes for redlock as Windows services, and writes the config of the redlock command.

.DESCRIPTION
Each node gets the folder %ProgramData%\redlock-node-PORT and a service of the same name. The command's config is
%ProgramData%\redlock\config.yaml, and you may add settings at its end. Windows restarts a failed node after 5 s,
and every 30 s if it keeps failing. After a reboot, a node that other machines can reach starts about two minutes late,
so that its address is ready. A node has no vote until it has run for a TTL, so the first "redlock run" after the set-up
waits for up to 20 s.

Running the script again keeps the password, the license and the data, and restarts only nodes whose settings change,
one at a time. If a folder, service, firewall rule or config is in the way, the script stops before it changes anything.

After a reboot, wait for the node before you reboot the next machine. After a power cut, zeros at the end of a node's
append-only file can keep it down. Then run "memurai-check-aof --fix" on the manifest in its folder appendonlydir.

.PARAMETER Nodes
All nodes as host:port, the same list on every machine. Without it, you get a trial with three nodes on 127.0.0.1.

.PARAMETER Address
This machine's IPv4 address as it appears in -Nodes. Without it, the machine gets only the config.

.PARAMETER Clients
The IPv4 addresses or subnets (10.0.1.0/24) that the firewall admits, besides the IPv4 addresses in -Nodes. If -Nodes
has a machine by name, list its address here.

.PARAMETER Ports
The ports of the trial nodes.

.PARAMETER Password
The password of all nodes. The first run with -Nodes needs it, whereas a trial gets a random one. While you change it,
clients can use only the nodes that have the same password as they do.

.PARAMETER LicenseFile
Your license for Memurai 4.2 or later. The script copies it into each node's folder, where the node can read it, and
restarts a node whose license changes. A node that has never had one uses Memurai's license for development, and stops
after ten days. Older versions of Memurai take no license file. This follows the vendor's documentation, and has not run
on Memurai.

.PARAMETER TaskAccount
Who may read the config besides administrators and SYSTEM: a name, or * and a SID. At first it is Network Service.

.PARAMETER PauseSeconds
How long to wait between starting one node and restarting another. It should exceed your longest TTL.

.PARAMETER Memurai
The path of memurai.exe, or of a native redis-server.exe that knows --service-install. Later runs take it from the
services that are installed. A native port needs no license. zkteco-home's port lacks TLS, and its own redis.conf
evicts keys.

.PARAMETER Remove
Removes what this script has made, including the nodes' data.

.EXAMPLE
.\scripts\Install-RedlockNodes.ps1 -WhatIf

.EXAMPLE
$nodes = '10.0.0.1:6379', '10.0.0.2:6379', '10.0.0.3:6379'
$password = Read-Host -AsSecureString
.\scripts\Install-RedlockNodes.ps1 -Nodes $nodes -Address 10.0.0.1 -Clients 10.0.1.0/24 -Password $password
#>
[CmdletBinding(SupportsShouldProcess, PositionalBinding = $false, DefaultParameterSetName = 'Trial')]
param(
    [Parameter(ParameterSetName = 'Production', Mandatory)]
    [ValidatePattern('^([\w.-]+:[1-9]\d{0,4}(, *(?!$)|$))+$')] [string[]] $Nodes,
    [Parameter(ParameterSetName = 'Production')]
    [ValidatePattern('^\d+(\.\d+){3}$')] [string] $Address,
    [Parameter(ParameterSetName = 'Production')]
    [ValidatePattern('^(\d+(\.\d+){3}(/[1-9]\d?)?(, *(?!$)|$))+$')] [string[]] $Clients,
    [Parameter(ParameterSetName = 'Trial')]
    [ValidateRange(1, 65535)] [int[]] $Ports = (6379, 6380, 6381),
    [Parameter(ParameterSetName = 'Remove', Mandatory)] [switch] $Remove,
    [securestring] $Password,
    [ValidateNotNullOrEmpty()] [string] $LicenseFile,
    [ValidatePattern('^[^\r\n]+$')] [string] $TaskAccount,
    [ValidateRange(0, 86400)] [int] $PauseSeconds = 70,
    [string] $Memurai = (Join-Path $env:ProgramFiles 'Memurai\memurai.exe')
)

Set-StrictMode -Version 3
$ErrorActionPreference = 'Stop'

# The names of these accounts depend on the language of Windows.
$administrators = '*S-1-5-32-544'
$system = '*S-1-5-18'
$networkService = '*S-1-5-20'

$mark = 'Made by Install-RedlockNodes.ps1'
$markFile = 'made-by-script.txt'
$configFolder = Join-Path $env:ProgramData 'redlock'
$configFile = Join-Path $configFolder 'config.yaml'

function Invoke-Program([string] $Program, [string[]] $Arguments) {
    $command = Get-Command -Name $Program
    $ErrorActionPreference = 'Continue' # or Windows PowerShell stops at the first line on stderr
    $global:LASTEXITCODE = -1 # stays if the program cannot start
    $output = & $command @Arguments 2>&1 | ForEach-Object { "$_" }
    if ($LASTEXITCODE -ne 0) {
        $shown = @($output) -notmatch 'requirepass' # a server may quote its config
        throw "redlock: $Program $Arguments failed with status ${LASTEXITCODE}: $shown"
    }
}

function Read-Text([string] $Path) {
    if (Test-Path -LiteralPath $Path) { [IO.File]::ReadAllText($Path) } else { '' }
}

# Set-Content cannot write UTF-8 without a BOM in Windows PowerShell.
function Write-Text([string] $Path, [string] $Text) {
    if (-not [string]::Equals((Read-Text $Path), $Text)) { [IO.File]::WriteAllText($Path, $Text) }
}

# Any user can create a folder in ProgramData and put the mark there, but cannot make Administrators (BA) its owner.
function Test-OwnFolder([string] $Path) {
    (Test-Path -LiteralPath (Join-Path $Path $markFile)) -and (Get-Acl -LiteralPath $Path).Sddl -clike 'O:BA*'
}

function Set-Folder([string] $Path, [string] $Grant) {
    $rights = $Path, '/inheritance:r', '/grant', "${administrators}:(OI)(CI)F", "${system}:(OI)(CI)F", $Grant
    if (Test-OwnFolder $Path) {
        Invoke-Program icacls.exe $rights
        return
    }
    New-Item -ItemType Directory -Path $Path | Out-Null
    try {
        Invoke-Program icacls.exe $rights
        Invoke-Program icacls.exe $Path, '/setowner', $administrators
        Write-Text (Join-Path $Path $markFile) $mark
    } catch {
        [IO.Directory]::Delete($Path) # without the mark it would be in the way of the next run
        throw
    }
}

# Returns nothing if the config is missing, or does not begin as Set-Config writes it.
function Read-Config {
    $pattern = '\A# ' + [regex]::Escape($mark) + ' for (?<account>.+)\. Add settings at the end\.\r?\n' +
        'nodes: \[.*\]\r?\npassword: "(?<password>([^"\\]|\\u[0-9a-f]{4})+)"\r?\n(?<rest>(?s:.*))'
    if ((Read-Text $configFile) -cmatch $pattern) {
        @{ Account = $Matches.account; Secret = [regex]::Unescape($Matches.password); Rest = $Matches.rest }
    }
}

function Set-Config([string] $Secret, $Saved) {
    $account = $networkService
    $rest = ''
    if ($Saved) {
        $account = $Saved.Account
        $rest = $Saved.Rest
    }
    if ($TaskAccount -and $TaskAccount -ne $account) {
        if ($Saved) { Invoke-Program icacls.exe $configFolder, '/remove:g', $account }
        $account = $TaskAccount
    }
    Set-Folder $configFolder "${account}:(OI)(CI)R"
    $special = '["\\\x00-\x1f\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]'
    $escaped = [regex]::Replace($Secret, $special, { param($found) '\u{0:x4}' -f [int][char]$found.Value })
    $list = '"' + ($Nodes -join '", "') + '"'
    Write-Text $configFile ("# $mark for $account. Add settings at the end.`n" +
        "nodes: [$list]`npassword: `"$escaped`"`n$rest")
}

function Get-Secret($Saved) {
    if ($null -ne $Password) {
        $text = [Net.NetworkCredential]::new('', $Password).Password
        if ($text -notmatch '\A[^\x00]+\z') { throw 'redlock: -Password is empty or contains a NUL character' }
        return $text
    }
    if ($Saved) { return $Saved.Secret }
    if (-not $trial) { throw 'redlock: -Password is missing; give every machine the same one' }
    $bytes = [byte[]]::new(24)
    [Security.Cryptography.RandomNumberGenerator]::Create().GetBytes($bytes)
    [BitConverter]::ToString($bytes).Replace('-', '')
}

# Quotes a value for memurai.conf, where \xHH stands for any byte.
function Format-Value([string] $Text) {
    $parts = foreach ($byte in [Text.Encoding]::UTF8.GetBytes($Text)) {
        if ($byte -lt 32 -or $byte -gt 126 -or [char]$byte -in '"', '\') { '\x{0:x2}' -f $byte } else { [char]$byte }
    }
    '"' + ($parts -join '') + '"'
}

# Other servers, and Memurai before 4.2, would not start with a license-file line.
# A version of 0.0 means that the program does not tell.
function Test-TakesLicense {
    if ($Memurai -match '(redis|valkey)-server[^\\/]*$') { return $false }
    $info = (Get-Item -LiteralPath $Memurai).VersionInfo
    $version = [version]::new($info.ProductMajorPart, $info.ProductMinorPart)
    $version.Major -eq 0 -or $version -ge [version]'4.2'
}

# Returns the content of a file in Base64, which is easy to compare.
function Read-License([string] $Path) {
    if (-not (Test-Path -LiteralPath $Path -PathType Leaf)) { return '' }
    [Convert]::ToBase64String([IO.File]::ReadAllBytes((Convert-Path -LiteralPath $Path)))
}

# Returns the content of -LicenseFile, or '' if the nodes are to keep what they have.
function Get-NewLicense {
    if (-not $LicenseFile) { return '' }
    if (-not (Test-TakesLicense)) {
        Write-Warning 'redlock: -LicenseFile is left out, because only Memurai takes one, and only from version 4.2 on'
        return ''
    }
    $license = Read-License $LicenseFile
    if (-not $license) { throw "redlock: -LicenseFile $LicenseFile is missing or empty" }
    $license
}

# Returns the line of memurai.conf that names the license, or nothing. A line that was added by hand is kept too.
function Get-LicenseLine($Node, [string] $License) {
    if (-not (Test-TakesLicense)) { return }
    if ($License) { return "license-file $(Format-Value $Node.License.Replace('\', '/'))" }
    $lines = @((Read-Text $Node.Conf) -split '\r?\n' -match '^\s*license-file\s')
    if ($lines) { return $lines[-1] }
    Write-Warning ("redlock: without -LicenseFile, $($Node.Name) uses Memurai's license for development, " +
        'which forbids production and stops the node after ten days')
}

function Format-NodeConfig($Node, [string] $Secret, [string] $License) {
    $folder = $Node.Folder.Replace('\', '/')
    @(
        "bind $((@($Address, '127.0.0.1') | Select-Object -Unique) -join ' ')"
        "port $($Node.Port)"
        "requirepass $(Format-Value $Secret)"
        # Windows Update can restart all machines in one night, and no process restores the hold of a finished task.
        'appendonly yes'
        'appendfsync always'
        'save ""' # a snapshot that fails, as when a backup has its file open, would stop all writes
        'maxmemory 256mb' # no container limits it here, and a lower value could fill a node that is in use
        'maxmemory-policy noeviction'
        "dir $(Format-Value $folder)"
        "logfile $(Format-Value "$folder/memurai.log")"
        Get-LicenseLine $Node $License
        ''
    ) -join "`n"
}

function Get-Node([int] $Port) {
    $name = "redlock-node-$Port"
    $folder = Join-Path $env:ProgramData $name
    $conf = Join-Path $folder 'memurai.conf'
    $service = Get-CimInstance -ClassName Win32_Service -Filter "Name = '$name'"
    $rule = Get-NetFirewallRule -Name $name -ErrorAction SilentlyContinue
    $ownFolder = Test-OwnFolder $folder
    @{
        Port = $Port; Name = $name; Folder = $folder; Conf = $conf; Service = $service; Rule = $rule
        License = Join-Path $folder 'memurai-license.txt'
        Running = $service -and $service.State -eq 'Running'
        OwnFolder = $ownFolder
        OwnService = $ownFolder -and $service -and $service.PathName.ToLower().Contains($conf.ToLower())
        OwnRule = $rule -and $rule.Description -eq $mark
    }
}

function Get-InstalledNode {
    foreach ($folder in Get-ChildItem -LiteralPath $env:ProgramData -Directory) {
        if ($folder.Name -match '^redlock-node-([1-9]\d{0,4})$') {
            Get-Node $Matches[1] | Where-Object { $_.OwnFolder }
        }
    }
}

# Returns the program of our services, or nothing. Its path may have spaces, with or without quotes.
function Get-InstalledProgram {
    foreach ($node in Get-InstalledNode | Where-Object { $_.OwnService }) {
        if ($node.Service.PathName -match '^("(?<path>[^"]+)"|(?<path>.+?\.exe)\s)') {
            if ([IO.Path]::IsPathRooted($Matches.path)) { return $Matches.path }
        }
    }
}

function Get-Obstacle($Wanted, $Saved) {
    if ((Test-Path -LiteralPath $configFile) -and -not $Saved) { "the config $configFile" }
    if ((Test-Path -LiteralPath $configFolder) -and -not (Test-OwnFolder $configFolder)) { "the folder $configFolder" }
    foreach ($node in $Wanted) {
        if ((Test-Path -LiteralPath $node.Folder) -and -not $node.OwnFolder) { "the folder $($node.Folder)" }
        if ($node.Service -and -not $node.OwnService) { "the service $($node.Name)" }
        if ($node.Rule -and -not $node.OwnRule) { "the firewall rule $($node.Name)" }
        if (-not $node.Running -and (Test-Listener $node.Port)) { "the program that listens on port $($node.Port)" }
    }
}

function Set-Rule($Node) {
    # The node machines have the config too, and redlock needs all nodes there. A rule cannot hold a host name.
    $peers = @($Nodes | ForEach-Object { $_.Split(':')[0] }) -match '^\d+(\.\d+){3}$'
    $admitted = @($Clients + $peers | Select-Object -Unique)
    if (-not $Clients) {
        if ($Node.Rule) { Remove-NetFirewallRule -Name $Node.Name }
    } elseif ($Node.Rule) {
        Set-NetFirewallRule -Name $Node.Name -RemoteAddress $admitted
    } else {
        New-NetFirewallRule -Name $Node.Name -DisplayName $Node.Name -Description $mark -Direction Inbound `
            -Action Allow -Protocol TCP -LocalPort $Node.Port -RemoteAddress $admitted | Out-Null
    }
}

function Set-Recovery($Node) {
    # The server exits if it cannot bind its address, which the machine may not have yet early in a boot.
    $start = if ($reachable) { 'delayed-auto' } else { 'auto' }
    Invoke-Program sc.exe 'config', $Node.Name, 'start=', $start
    # Windows repeats the last action for every further failure.
    Invoke-Program sc.exe 'failure', $Node.Name, 'reset=', '3600', 'actions=', 'restart/5000/restart/30000'
    # Without the flag, only a crash counts as a failure, and a service that stops with an error stays down.
    Invoke-Program sc.exe 'failureflag', $Node.Name, '1'
}

function Test-Listener([int] $Port) {
    [bool](Get-NetTCPConnection -State Listen -LocalPort $Port -ErrorAction SilentlyContinue)
}

# A service may report that it runs before its server has read the settings.
function Wait-Node($Node) {
    for ($waited = 0; -not (Test-Listener $Node.Port); $waited++) {
        if ($waited -eq 30) { throw "nothing listens on port $($Node.Port) after $waited s" }
        Start-Sleep -Seconds 1
    }
}

function Start-Node($Node, [string] $Text, [string] $License) {
    # The files change only while the node is down, so an interrupted run cannot leave it running on old settings.
    if ($Node.Running) { Stop-Service -Name $Node.Name }
    Set-Folder $Node.Folder "${networkService}:(OI)(CI)M"
    # A new file gets the rights of the folder, whereas the original may be closed to the node's account.
    if ($License) { [IO.File]::WriteAllBytes($Node.License, [Convert]::FromBase64String($License)) }
    Write-Text $Node.Conf $Text
    # Windows may have restarted a failed node meanwhile, on the old settings.
    if ((Get-Node $Node.Port).Running) { Stop-Service -Name $Node.Name }
    if (-not $Node.Service) { Invoke-Program $Memurai '--service-install', '--service-name', $Node.Name, $Node.Conf }
    try {
        Start-Service -Name $Node.Name
        Wait-Node $Node
    } catch {
        throw "redlock: $($Node.Name) did not start; see memurai.log in $($Node.Folder): $_"
    }
}

function Install-All {
    $saved = Read-Config
    $wanted = @($Ports | ForEach-Object { Get-Node $_ })
    $obstacles = @(Get-Obstacle $wanted $saved) -join ', '
    if ($obstacles) { throw "redlock: nothing was changed, because this script did not make $obstacles" }
    foreach ($node in Get-InstalledNode) {
        if ($node.Port -notin $Ports) { throw "redlock: these parameters leave out $($node.Name); use -Remove first" }
    }
    if ($wanted -and -not (Test-Path -LiteralPath $Memurai)) { throw "redlock: $Memurai is missing; see -Memurai" }
    $secret = Get-Secret $saved
    $license = if ($wanted) { Get-NewLicense } else { '' }

    if ($PSCmdlet.ShouldProcess($configFile, 'Set up the config')) { Set-Config $secret $saved }
    $started = $false
    # Nodes that are down come first, so that a restart never adds to an outage.
    foreach ($node in $wanted | Sort-Object { [bool]$_.Running }, { $_.Port }) {
        $text = Format-NodeConfig $node $secret $license
        $hasLicense = -not $license -or [string]::Equals((Read-License $node.License), $license)
        $upToDate = $node.Running -and $hasLicense -and [string]::Equals((Read-Text $node.Conf), $text)
        if (-not $upToDate -and $PSCmdlet.ShouldProcess($node.Name, 'Set up the folder and (re)start the service')) {
            if ($node.Running -and $started) {
                Write-Host "Waiting $PauseSeconds s before restarting $($node.Name)."
                Start-Sleep -Seconds $PauseSeconds
                $down = @($Ports | Where-Object { -not (Get-Node $_).Running })
                if ($down) { throw "redlock: $($node.Name) was not restarted, because the node on port $down is down" }
            }
            Start-Node $node $text $license
            $started = $true
        }
        if (($Clients -or $node.Rule) -and $PSCmdlet.ShouldProcess($node.Name, 'Set up the firewall')) {
            Set-Rule $node
        }
        if ($PSCmdlet.ShouldProcess($node.Name, 'Have the service start after a reboot or a failure')) {
            Set-Recovery $node
        }
    }
}

function Remove-All {
    foreach ($node in Get-InstalledNode) {
        if (-not $PSCmdlet.ShouldProcess($node.Name, 'Remove the node and its data')) { continue }
        if ($node.OwnService) {
            Stop-Service -Name $node.Name
            if (Test-Path -LiteralPath $Memurai) {
                Invoke-Program $Memurai '--service-uninstall', '--service-name', $node.Name
            } else {
                Invoke-Program sc.exe 'delete', $node.Name
            }
        }
        if ($node.OwnRule) { Remove-NetFirewallRule -Name $node.Name }
        # The mark goes last, so that another run can finish the job if a file is still open.
        Get-ChildItem -LiteralPath $node.Folder -Force | Sort-Object { $_.Name -eq $markFile } | ForEach-Object {
            if ($_.PSIsContainer) { $_.Delete($true) } else { $_.Delete() }
        }
        [IO.Directory]::Delete($node.Folder)
    }
    if ((Test-OwnFolder $configFolder) -and $PSCmdlet.ShouldProcess($configFile, 'Remove the config')) {
        if (Read-Config) { Remove-Item -LiteralPath $configFile }
        if (@(Get-ChildItem -LiteralPath $configFolder -Force).Count -eq 1) { # only the mark is left
            Remove-Item -LiteralPath $configFolder -Recurse
        }
    }
}

if (-not $PSBoundParameters.ContainsKey('Memurai')) {
    $installed = Get-InstalledProgram
    if ($installed) { $Memurai = $installed }
}
if ($Remove) {
    Remove-All
    return
}
# Under powershell -File, a list arrives as one string.
if ($Nodes) { $Nodes = $Nodes -split ', *' }
if ($Clients) { $Clients = $Clients -split ', *' }
$trial = -not $Nodes
if ($trial) {
    $Address = '127.0.0.1'
    $Nodes = $Ports | ForEach-Object { "127.0.0.1:$_" }
} else {
    $own = @($Nodes -like "${Address}:*")
    if ($Address -and $own.Count -ne 1) { throw "redlock: -Nodes must have exactly one node at -Address $Address" }
    $Ports = @($own | ForEach-Object { $_.Split(':')[1] })
}
if (@($Nodes | Sort-Object -Unique).Count -ne $Nodes.Count) { throw 'redlock: a node is listed twice' }
$reachable = $Address -and $Address -notlike '127.*'
if ($reachable -and -not $Clients) { throw 'redlock: -Clients is missing; list the machines that take locks' }
if ($Clients -and -not $reachable) { throw 'redlock: -Clients needs an -Address that other machines can reach' }
Install-All
