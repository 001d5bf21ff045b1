// Package powershell tests scripts/Install-RedlockNodes.ps1 and the PowerShell examples of the docs and the command's
// help. They run in PowerShell 7 with stand-ins for the programs and cmdlets of Windows, and only on Unix, where they
// cannot reach the real ones. Nothing imports it.
//
// Without pwsh on PATH the tests are skipped. .ci/run installs it if it can, and otherwise says so.
package powershell
