# Defines stand-ins for the cmdlets of Windows, whose state is files in $env:MACHINE, and then runs the requests on
# standard input. One process serves a whole test, because PowerShell takes a second to start.

function Add-Call($Text) { [IO.File]::AppendAllText("$env:MACHINE/calls", "$Text`n") }
function Test-State($File) { [IO.File]::Exists("$env:MACHINE/$File") }
function Get-State($File) { [IO.File]::ReadAllLines("$env:MACHINE/$File") }
function Set-State($File, $Text) { [IO.File]::WriteAllText("$env:MACHINE/$File", $Text) }
function Remove-State($File) { [IO.File]::Delete("$env:MACHINE/$File") }

function Get-Acl($LiteralPath) {
    $owned = (Test-State owned-by-administrators) -and $LiteralPath -in (Get-State owned-by-administrators)
    @{ Sddl = $owned ? 'O:BAG:SYD:' : 'O:S-1-5-21-1-2-3-1001G:SYD:' }
}

function Get-Item($LiteralPath) {
    $version = [version]((Test-State memurai-version) ? "$(Get-State memurai-version)" : '4.2')
    @{ VersionInfo = @{ ProductMajorPart = $version.Major; ProductMinorPart = $version.Minor } }
}

function Get-CimInstance($ClassName, $Filter) {
    $name = $Filter.Split("'")[1]
    if (Test-State "service-$name") {
        @{ PathName = "$(Get-State "service-$name")"; State = (Test-State "running-$name") ? 'Running' : 'Stopped' }
    }
}

function Start-Service($Name) {
    Add-Call "start $Name"
    if (-not (Test-State "service-$Name") -or (Test-State "fail-$Name")) { throw "Cannot start $Name." }
    if (-not (Test-State "crash-$Name")) { Set-State "running-$Name" '' }
}

function Stop-Service($Name) {
    Add-Call "stop $Name"
    Remove-State "running-$Name"
}

function Start-Sleep($Seconds) {
    Add-Call "sleep $Seconds"
    if (Test-State dies-later) { Remove-State "running-$(Get-State dies-later)" }
}

function Get-NetTCPConnection {
    [CmdletBinding()] param($State, $LocalPort)
    $listens = (Test-State "listener-$LocalPort") -or (Test-State "running-redlock-node-$LocalPort")
    if ($listens) { @{ LocalPort = $LocalPort } } else { Write-Error 'No such connection.' }
}

function Get-NetFirewallRule {
    [CmdletBinding()] param($Name)
    if (Test-State "rule-$Name") { @{ Description = @(Get-State "rule-$Name")[0] } } else { Write-Error 'No rule.' }
}

function New-NetFirewallRule {
    [CmdletBinding()]
    param($Name, $DisplayName, $Description, $Direction, $Action, $Protocol, $LocalPort, $RemoteAddress)
    if (Test-State "rule-$Name") { throw "The rule $Name exists." }
    Set-State "rule-$Name" "$Description`n$Direction $Action $Protocol $LocalPort`n$RemoteAddress"
}

function Set-NetFirewallRule($Name, $RemoteAddress) {
    Set-State "rule-$Name" (((Get-State "rule-$Name")[0, 1] + "$RemoteAddress") -join "`n")
}

function Remove-NetFirewallRule($Name) { Remove-State "rule-$Name" }

function Set-ExecutionPolicy($ExecutionPolicy, $Scope) {}
function Read-Host([switch] $AsSecureString) { ConvertTo-SecureString (Get-Typed) -AsPlainText -Force }
function Get-Typed { [Text.Encoding]::UTF8.GetString([IO.File]::ReadAllBytes("$env:MACHINE/typed")) }

function New-ScheduledTaskAction($Execute, $Argument) { $PSBoundParameters }
function New-ScheduledTaskTrigger([switch] $Daily, [datetime] $At) { @{ StartBoundary = $At.ToString('u') } }
function New-ScheduledTaskSettingsSet([timespan] $ExecutionTimeLimit, [int] $Priority) { $PSBoundParameters }

# Runs the task at once. Like Task Scheduler, Start-Process passes the arguments as one command line.
function Register-ScheduledTask($TaskName, $Action, $Trigger, $Settings, $User) {
    $program = $Action.Execute -replace '^.*\\|\.exe$'
    $global:LASTEXITCODE = (Start-Process $program $Action.Argument -Wait -PassThru).ExitCode
}

while ($line = [Console]::ReadLine()) {
    $request = ConvertFrom-Json $line
    $request.Env.PSObject.Properties | ForEach-Object { Set-Item "env:$($_.Name)" $_.Value }
    Set-Location -LiteralPath $env:MACHINE
    $global:LASTEXITCODE = 0
    try {
        & $request.Script *>&1 | ForEach-Object { [Console]::WriteLine("$_") }
        $status = $LASTEXITCODE
    } catch {
        [Console]::WriteLine("$_")
        $status = 1
    }
    [Console]::WriteLine("`nend of request: $status")
}
