// Package powershell tests scripts/Install-RedlockNodes.ps1 and the PowerShell examples of the docs and the command's
// help. They run in PowerShell 7 with stand-ins for the programs and cmdlets of Windows, and only on Unix, where they
// cannot reach the real ones. Nothing imports it.
//
// Without pwsh on PATH the tests are skipped; REDLOCK_REQUIRE_SERVERS=1 makes that a failure. All their names begin
// with TestPowerShell, by which .ci/run leaves them out.
package powershell
