/**
 * Under systemd each machine is a transient unit of its own: the agent's unit ends all that it has started, and its sandbox has no room for a guest. QEMU opens
 * its files as root without root's powers, and becomes a user of its own before the guest's first instruction.
 */
import { randomBytes } from 'node:crypto';
import { chmodSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { VmSpec } from '@quorate/core/compute/vm';
import { AppError } from '@quorate/core/errors/app-error';
import { withTimeout } from '@quorate/kit/abort';
import { readFileIfExists } from '@quorate/kit/atomic-file';
import { exec } from '@quorate/kit/exec';
import { FILES } from './arguments';
import { exitRecord, SYSTEMD_EXIT } from './exit-report';
import { canChangeUser, confinementArguments, type GuestUsers, readGuestUsers } from './guest-users';
import { detachedLauncher, type Helper, type Launch, type Launcher } from './launcher';

/** A unit waits for the agent's own to have started. */
const START_MS = 120_000;
const REQUEST_MS = 25_000;
/** What a guest has when its host shuts down. */
const GUEST_SECONDS = 120;
/** What QEMU may use in addition to the guest's memory. A limit that is too low would kill a healthy VM. */
const QEMU_OVERHEAD = { bytes: 2 ** 30, memoryShare: 0.25, cpus: 1, tasks: 1_024 };

const SANDBOX = [
  ...['NoNewPrivileges', 'LockPersonality', 'RestrictNamespaces', 'RestrictRealtime', 'RestrictSUIDSGID'].map(
    (name) => `${name}=yes`,
  ),
  ...['Clock', 'ControlGroups', 'Hostname', 'KernelLogs', 'KernelModules', 'KernelTunables'].map(
    (name) => `Protect${name}=yes`,
  ),
  ...[
    'ProtectSystem=strict',
    'ProtectHome=read-only',
    'DevicePolicy=closed',
    'SystemCallArchitectures=native',
    'LimitNOFILE=65536',
  ],
  'PrivateIPC=yes',
];

const NO_NETWORK = ['PrivateNetwork=yes', 'RestrictAddressFamilies=AF_UNIX'];

/** These paths are hidden even from a unit's processes that still run as root. File modes protect them from other users. */
const secretPathsOf = (agentDir: string): string[] => [
  ...['ca', 'pki', 'etcd', 'admin.sock'].map((name) => join(dirname(agentDir), name)),
  join(agentDir, 'node.json'),
  ...['/etc/quorate', '/run/quorate', '/run/systemd/private', '/run/dbus'],
];

/** Needs no agent: that may be dead, or of another version. It never resumes a guest: one that stands still may run elsewhere by now. */
const STOP_SCRIPT = `[ -n "$MAINPID" ] || exit 0
: > ${FILES.hostStops}
# The unit's /proc hides other users' processes, and this shell may not signal QEMU. Only the error tells whether QEMU exists.
is_running() { ! LC_ALL=C kill -0 "$MAINPID" 2>&1 | grep -q 'No such process'; }
exec 3<> host.in
echo '{"execute":"qmp_capabilities"} {"execute":"set-action","arguments":{"shutdown":"poweroff"}} {"execute":"query-status"}' >&3
grep -m 1 '"running":' host.out | grep -q '"running": true' || exit 0
while is_running; do
  echo '{"execute":"system_powerdown"}' >&3
  for _ in 1 2 3 4 5 6 7 8 9 10; do is_running && sleep 0.2; done
done
exit 0
`;

/** Units where this process is one of Quorate's own, run by the system; else detached processes. `version`: of QEMU. */
export const chooseLauncher = async (host: Omit<Host, 'unit' | 'users'>): Promise<Launcher> => {
  const unit = /\/system\.slice\/(quorate[\w-]*\.service)$/m.exec(
    (await readFileIfExists('/proc/self/cgroup')) ?? '',
  )?.[1];
  const users = await readGuestUsers();
  if (unit !== undefined && process.getuid?.() === 0) return unitLauncher({ ...host, unit, users });
  return detachedLauncher(host.searchPath, (await canChangeUser()) ? users : null, host.version);
};

type Host = {
  readonly searchPath: string;
  readonly version: string;
  readonly unit: string;
  readonly users: GuestUsers | null;
  /** The agent's directory, which is in the data directory. */
  readonly agentDir: string;
  /** Aborts when the agent stops. */
  readonly signal: AbortSignal;
};
type Unit = {
  readonly name: string;
  readonly dir: string;
  readonly log: string;
  readonly properties: readonly string[];
  readonly command: readonly string[];
};

const writable = (paths: readonly string[]): string[] =>
  paths.map((path) => `ReadWritePaths=${JSON.stringify(`-${path}`)}`);

/** Starts and removes transient units. */
const createUnits = ({ searchPath, agentDir, signal: agentSignal }: Host) => {
  const env = { PATH: searchPath };
  /** For requests that systemd answers at once. They are not aborted, because they also clean up after an abort. */
  const request = (file: string, args: readonly string[]) => exec(file, args, { timeoutMs: REQUEST_MS, env });
  const argumentsOf = ({ name, dir, log, properties, command }: Unit): string[] => {
    const hidden = secretPathsOf(agentDir).map((path) => `InaccessiblePaths=${JSON.stringify(`-${path}`)}`);
    const all = [
      ...SANDBOX,
      ...hidden,
      ...writable([dir]),
      `WorkingDirectory=${dir}`,
      `StandardOutput=append:${log}`,
      'Type=exec',
      ...properties,
    ];
    // systemd would put variables in.
    const words = command.map((word) => word.replaceAll('$', '$$$$'));
    return ['--quiet', '--collect', `--unit=${name}`, ...all.map((one) => `--property=${one}`), '--', ...words];
  };
  const kill = (name: string) => request('systemctl', ['kill', '--signal=KILL', name]);
  return {
    kill,
    /** Resolves to the unit's main process ID. systemd delays a start for as long as the agent's own unit is stopping. */
    start: async (unit: Unit, signal: AbortSignal = agentSignal): Promise<number> => {
      const { name } = unit;
      const { code, stderr } = await exec('systemd-run', argumentsOf(unit), { timeoutMs: START_MS, env, signal });
      if (code !== 0)
        throw new AppError('NODE_UNSCHEDULABLE', {
          message: `systemd could not start ${name}: ${stderr.trim()}`,
          hint: `Run "journalctl -u ${name}" on that node.`,
        });
      const shown = await request('systemctl', ['show', '--value', '--property=MainPID', name]);
      if (shown.code !== 0)
        throw new AppError('TIMEOUT', {
          message: `failed to get the PID of ${name} from systemd: ${shown.stderr.trim()}`,
        });
      return Number(shown.stdout);
    },
    /** Queues the unit's start without waiting for it. Has no effect if the unit already exists. */
    enqueue: (unit: Unit) => request('systemd-run', ['--no-block', ...argumentsOf(unit)]).catch(() => undefined),
    /** Cancels a queued start, and kills the unit's processes if it has already started. */
    remove: async (name: string): Promise<void> => {
      await request('systemctl', ['stop', '--no-block', name]).catch(() => undefined);
      await kill(name).catch(() => undefined);
    },
  };
};

/** Runs VMs and helpers as transient systemd units. */
export const unitLauncher = (host: Host): Launcher => {
  const units = createUnits(host);
  return {
    users: host.users,
    helper: async (helper) => {
      const unit = helperUnitOf(helper, host);
      try {
        return await units.start(unit);
      } catch (error) {
        // Running VMs need their guard and their switch after the agent has stopped. Both exit when no VM needs them.
        await (host.signal.aborted ? units.enqueue(unit) : units.remove(unit.name));
        throw error;
      }
    },
    launch: async (launch) => {
      // The other user may pass through, since it is in there already. The agent's umask would not let it.
      chmodSync(launch.dir, 0o711);
      for (const pipe of ['host.in', 'host.out']) rmSync(join(launch.dir, pipe), { force: true });
      writeFileSync(join(launch.dir, 'host-stops.sh'), STOP_SCRIPT);
      try {
        return await units.start(
          unitOf(launch, host),
          AbortSignal.any([launch.signal, withTimeout(host.signal, 2 * START_MS)]),
        );
      } catch (error) {
        await units.remove(launch.name);
        throw error;
      }
    },
    // It is another user by now. A unit that is gone is no failure: whoever asks looks at the process.
    kill: async ({ name }) => void (await units.kill(name)),
  };
};

const helperUnitOf = (
  { name, file, args, cwd, logPath, mayKill = false, changesUser = false }: Helper,
  host: Host,
): Unit => ({
  name: `quorate-helper-${name}-${randomBytes(3).toString('hex')}`,
  dir: cwd,
  log: logPath,
  command: [file, ...args],
  properties: [
    `Description=Quorate: ${name}`,
    // So it is stopped after the agent, which is after the machines.
    `Before=${host.unit}`,
    `CapabilityBoundingSet=${[...(mayKill ? ['CAP_KILL'] : []), ...(changesUser ? ['CAP_SETUID', 'CAP_SETGID'] : [])].join(' ')}`,
    ...NO_NETWORK,
    ...['SystemCallFilter=@system-service', 'SystemCallErrorNumber=EPERM', 'MemoryMax=1G', 'TasksMax=64'],
    // A guard must see the process that it watches.
    ...(mayKill ? [] : ['ProtectProc=invisible']),
    'UMask=0077',
    'OOMScoreAdjust=-500',
  ],
});

/** Only a VM in a NAT network opens IP sockets. A VM on a bridge needs the host's network namespace to open its tap. */
const networkAccessOf = ({ nics }: VmSpec): readonly string[] => {
  if (nics.length === 0) return NO_NETWORK;
  return [
    nics.some(({ network }) => network.bridge === null)
      ? 'RestrictAddressFamilies=AF_UNIX AF_INET'
      : 'RestrictAddressFamilies=AF_UNIX',
  ];
};

const limitsOf = ({ cpus, memoryBytes }: VmSpec): string[] => [
  `MemoryMax=${Math.ceil(memoryBytes * (1 + QEMU_OVERHEAD.memoryShare)) + QEMU_OVERHEAD.bytes}`,
  `CPUQuota=${(cpus + QEMU_OVERHEAD.cpus) * 100}%`,
  `TasksMax=${cpus + QEMU_OVERHEAD.tasks}`,
  // No absolute I/O limit suits every disk. Equal weights divide a busy disk evenly between the VMs.
  'IOWeight=100',
];

const unitOf = ({ spec, name, dir, command, disks, others }: Launch, { version, unit, users }: Host): Unit => {
  const ordered = others.filter(({ startOrder }) => startOrder !== spec.startOrder);
  return {
    name,
    dir,
    log: join(dir, FILES.log),
    command: [
      ...command,
      ...confinementArguments(users?.ofVm(spec.id) ?? null, version),
      '-chardev',
      'pipe,id=host,path=host',
      '-mon',
      'host,mode=control',
    ],
    properties: [
      ...[
        `Description=Quorate VM ${spec.name}`,
        'Slice=machine.slice',
        ...writable(disks),
        'DeviceAllow=/dev/kvm rw',
        'DeviceAllow=/dev/net/tun rw',
      ],
      // The last is for forwards of low ports. All go with the change of user.
      'CapabilityBoundingSet=CAP_SETUID CAP_SETGID CAP_NET_BIND_SERVICE',
      ...networkAccessOf(spec),
      ...limitsOf(spec),
      'ProtectProc=invisible',
      // The agent has to reach sockets that the other user makes; nobody else gets into the directory.
      'UMask=0000',
      ...[
        'ExecStartPre=/usr/bin/mkfifo -m 0600 host.in host.out',
        'ExecStop=/bin/sh host-stops.sh',
        `TimeoutStopSec=${GUEST_SECONDS}`,
      ],
      `ExecStopPost=-/bin/echo ${exitRecord(name, SYSTEMD_EXIT)}`,
      // Units stop in the reverse of their order: guests first, while their agent, network and pools are there.
      `After=${unit} network.target remote-fs.target`,
      ...ordered.map((other) => `${other.startOrder < spec.startOrder ? 'After' : 'Before'}=${other.name}.service`),
    ],
  };
};
