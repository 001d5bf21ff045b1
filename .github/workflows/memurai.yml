# Runs the setup script and the tests with Memurai's developer edition. Pushes and pull requests do
# not wait for it.
name: memurai
on:
  workflow_dispatch:
  schedule: [{cron: "43 4 * * 2"}]
permissions: {contents: read}
defaults:
  run: {shell: powershell} # Windows PowerShell 5.1, where a failing program does not end the step

jobs:
  memurai:
    runs-on: windows-latest
    timeout-minutes: 120
    steps:
      - run: git config --global core.autocrlf false # tests read the docs and compare text files
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with: {go-version: stable, cache-dependency-path: "**/go.sum"}

      - name: Install Memurai
        id: install
        run: |
          choco install memurai-developer --yes --no-progress
          if ($LASTEXITCODE -notin 0, 3010) { throw "choco: status $LASTEXITCODE" } # 3010 asks for a reboot
          Get-Service | Where-Object Name -eq Memurai | Stop-Service # it has the port of the first node
          Get-Item "$env:ProgramFiles\Memurai\memurai.exe" | Format-List VersionInfo
          exit 0

      - name: Install redlock # setup-go has put its folder on PATH
        run: go install ./cmd/redlock

      - name: Set up three trial nodes
        run: |
          if ($PSVersionTable.PSVersion.Major -ne 5) { throw 'this is not Windows PowerShell 5.1' }
          .\scripts\Install-RedlockNodes.ps1

      - name: Check them # the ignored warnings apply to any nodes that have just started on one machine
        run: >-
          redlock check --node-timeout 2s
          --ignore same-host --ignore restarted-recently --ignore uptime-limit

      - name: Take a lock, which keeps a second client out
        run: |
          redlock run --wait 2m job -- redlock run --exit-held 42 job -- hostname
          if ($LASTEXITCODE -ne 42) { throw "status $LASTEXITCODE instead of 42" }
          redlock run --wait 10s job -- hostname

      - name: Kill a node, which comes back by itself
        run: |
          $service = Get-Service redlock-node-6379
          $node = Get-CimInstance Win32_Service -Filter "Name = 'redlock-node-6379'"
          Stop-Process -Id $node.ProcessId -Force
          $service.WaitForStatus('Stopped', '00:00:30')
          $service.WaitForStatus('Running', '00:01:00')

      - name: Replace them with a node on this machine's address # which has a firewall rule and a delayed start
        run: |
          .\scripts\Install-RedlockNodes.ps1 -Remove
          $address = @(Get-NetIPConfiguration | Where-Object IPv4DefaultGateway)[0].IPv4Address.IPAddress
          $password = ConvertTo-SecureString "$(New-Guid)" -AsPlainText -Force
          .\scripts\Install-RedlockNodes.ps1 -Nodes "${address}:6379" -Address $address -Clients $address `
            -Password $password
          $node = Get-CimInstance Win32_Service -Filter "Name = 'redlock-node-6379'"
          if (-not $node.DelayedAutoStart) { throw 'the start is not delayed' }
          redlock run --wait 2m job -- hostname

      - name: Show the nodes' logs
        if: failure()
        run: Get-Item "$env:ProgramData\redlock-node-*\memurai.log" | Get-Content

      - name: Remove the nodes # or tests of the command would find their config
        if: ${{ !cancelled() && steps.install.outcome == 'success' }}
        run: .\scripts\Install-RedlockNodes.ps1 -Remove

      # Tests that pause a server, skew its clock or need it to look old skip themselves on Windows.
      - name: Test on real servers
        if: ${{ !cancelled() && steps.install.outcome == 'success' }}
        env: {REDLOCK_REQUIRE_SERVERS: "1", REDLOCK_LONG_TESTS: "1"}
        run: |
          $env:REDIS_SERVER = "$env:ProgramFiles\Memurai\memurai.exe" # a redis-server on PATH would come first
          $unsuited = @(
            # These expect the name of Redis or Valkey, or exact findings without this edition's uptime-limit.
            'TestRealServersThatAreSoundHaveNoFaults'
            'TestRealServersCheckDisturbsNoLocks'
            'TestRealServersCheckFindsAServerThatIsGivenTwice'
            'TestRealServersCheckFindsEveryFault'
            'TestRealServersCheckFindsWhatIsWrong'
            'TestRealServersCheckTellsOfARestart'
            # This one expects the words of Unix for a port that is in use.
            'TestTakenPortIsReportedAsTaken'
            # This one starts servers through links whose names lack .exe.
            'TestServersMayBeOfSeveralVersions'
          ) | ForEach-Object { "^$_$" }
          # One package at a time, because many tests measure time.
          go test -p 1 -timeout 30m -skip ($unsuited -join '|') ./...
