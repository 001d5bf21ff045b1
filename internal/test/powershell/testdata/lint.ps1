# Prints syntax errors, and whatever the syntax tree shows that Windows PowerShell 5.1 would refuse. Unless -Example is
# given, commands and their parameters must also be among those listed here, which 5.1 has.
using namespace System.Management.Automation.Language
param([string] $Path, [switch] $Example)

$known = @{
    'ForEach-Object' = ''; 'Where-Object' = ''; 'Out-Null' = ''; 'Write-Host' = ''; 'Join-Path' = ''
    'Sort-Object' = 'Unique'; 'Select-Object' = 'Unique'; 'Set-StrictMode' = 'Version'; 'Start-Sleep' = 'Seconds'
    'Get-Command' = 'Name'; 'Get-Acl' = 'LiteralPath'; 'New-Item' = 'ItemType Path'; 'Write-Warning' = ''
    'Test-Path' = 'LiteralPath PathType'; 'Get-Item' = 'LiteralPath'; 'Convert-Path' = 'LiteralPath'
    'Get-ChildItem' = 'LiteralPath Directory Force'; 'Remove-Item' = 'LiteralPath Recurse'
    'Get-CimInstance' = 'ClassName Filter'; 'Start-Service' = 'Name'; 'Stop-Service' = 'Name'
    'Get-NetTCPConnection' = 'State LocalPort ErrorAction'; 'Get-NetFirewallRule' = 'Name ErrorAction'
    'New-NetFirewallRule' = 'Name DisplayName Description Direction Action Protocol LocalPort RemoteAddress'
    'Set-NetFirewallRule' = 'Name RemoteAddress'; 'Remove-NetFirewallRule' = 'Name'
}
$newTokens = 'AndAnd', 'OrOr', 'QuestionMark', 'QuestionQuestion', 'QuestionQuestionEquals', 'QuestionDot',
    'QuestionLBracket', 'Clean'

$tokens = $errors = $null
$tree = [Parser]::ParseFile($Path, [ref]$tokens, [ref]$errors)
$errors | ForEach-Object Message
if ($tree.Extent.Text -cmatch '[^\x00-\x7f]') { 'not ASCII' }
$tokens | Where-Object {
    $_.Kind -in $newTokens -or ($_.Kind -eq 'StringExpandable' -and $_.Text -cmatch '`(e|u\{)') -or
    ($_.Kind -eq 'Variable' -and $_.Name -in 'IsWindows', 'IsLinux', 'IsMacOS', 'PSStyle')
} | ForEach-Object { "too new: $($_.Text)" }
if ($Example) { return }

$functions = $tree.FindAll({ $args[0] -is [FunctionDefinitionAst] }, $true).Name
foreach ($command in $tree.FindAll({ $args[0] -is [CommandAst] }, $true)) {
    $name = $command.GetCommandName()
    if (-not $name -or $name -in $functions) { continue }
    if (-not $known.ContainsKey($name)) {
        "not listed: $name"
        continue
    }
    $command.CommandElements |
        Where-Object { $_ -is [CommandParameterAst] -and $_.ParameterName -notin $known[$name].Split() } |
        ForEach-Object { "not listed: $name $_" }
    if ($name -eq 'Join-Path' -and $command.CommandElements.Count -gt 3) { "too many paths: $command" }
}
