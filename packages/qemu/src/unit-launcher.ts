/**
 * Runs each VM in its own transient systemd unit. VMs cannot run in the agent's unit, because systemd kills all of that
 * unit's processes when it stops and its sandbox is too strict for QEMU. QEMU opens its files as root with almost no
 * capabilities, and switches to a per-VM user before the guest starts.
 */

import { randomBytes } from 'node:crypto';
import { chmodSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { AppError } from '@quorate/core/errors/app-error';
import { listOpenedVolumes } from '@quorate/core/placement/devices';
import { DEFAULT_PROJECT } from '@quorate/core/resources/metadata';
import { hasPassthrough } from '@quorate/core/vms/passthrough';
import type { VmSpec } from '@quorate/core/vms/vm';
import { withTimeout } from '@quorate/kit/abort';
import { exec } from '@quorate/kit/exec';
import { readKernelFile } from '@quorate/kit/kernel-file';
import { FILES } from './arguments';
import { getBlockDriver } from './block-drivers/volumes';
import { formatExitRecord, SYSTEMD_EXIT } from './exit-report';
import { canChangeUser, confinementArguments, type GuestUsers, readGuestUsers } from './guest-users';
import { detachedLauncher, type Helper, type Launcher, type LaunchOptions, type NetworkAccess } from './launcher';

/** The timeout is long because a unit waits until the agent's own unit has started. */
const START_TIMEOUT_MS = 120_000;
const REQUEST_TIMEOUT_MS = 25_000;
/** The time that a guest has to shut down when the host shuts down. */
const GUEST_SHUTDOWN_SECONDS = 120;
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

/** Returns the paths that are hidden even from a unit's root processes. File modes protect them from other users. */
const listSecretPaths = (agentDir: string): string[] => [
  ...['ca', 'pki', 'etcd', 'admin.sock'].map((name) => join(dirname(agentDir), name)),
  ...['node.json', 'socket'].map((name) => join(agentDir, name)),
  ...['/etc/quorate', '/run/quorate', '/run/systemd/private', '/run/dbus'],
];

/**
 * The unit's `ExecStop=` script, which presses the power button until the guest is off. It does not depend on the
 * agent, which may be dead or of another version. It never resumes a paused guest, which may already be running on
 * another node.
 */
const STOP_SCRIPT = `[ -n "$MAINPID" ] || exit 0
: > ${FILES.hostShutdownMarker}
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

/** Returns the name of the Quorate system unit in which this process runs as root, or null. */
export const findOwnUnit = async (): Promise<string | null> => {
  if (process.getuid?.() !== 0) return null;
  const cgroups = readKernelFile('/proc/self/cgroup');
  return /\/system\.slice\/(quorate[\w-]*\.service)$/m.exec(cgroups)?.[1] ?? null;
};

/**
 * Returns the systemd launcher if this process runs as root in a Quorate system unit, and the detached launcher
 * otherwise. `version` is the QEMU version.
 *
 * @param commandPrefix - A command that replaces itself with QEMU, such as `nsenter`. Units do not use it.
 */
export const chooseLauncher = async (
  host: Omit<Host, 'unit' | 'users'>,
  commandPrefix: readonly string[] = [],
): Promise<Launcher> => {
  const unit = await findOwnUnit();
  const users = await readGuestUsers();
  if (unit !== null) return unitLauncher({ ...host, unit, users });
  const launcher = detachedLauncher(host.searchPath, (await canChangeUser()) ? users : null, host.version);
  return { ...launcher, launch: (run) => launcher.launch({ ...run, command: [...commandPrefix, ...run.command] }) };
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
  readonly description: string;
  readonly dir: string;
  readonly log: string;
  readonly properties: readonly string[];
  readonly command: readonly string[];
};

const readWritePaths = (paths: readonly string[]): string[] =>
  paths.map((path) => `ReadWritePaths=${JSON.stringify(`-${path}`)}`);

/** Starts and removes transient units. */
const createUnits = ({ searchPath, agentDir, signal: agentSignal }: Host) => {
  const env = { PATH: searchPath };
  /**
   * Runs a command that systemd answers immediately. It cannot be aborted, because it is also used to clean up after an
   * abort.
   */
  const request = (file: string, args: readonly string[]) => exec(file, args, { timeoutMs: REQUEST_TIMEOUT_MS, env });
  const systemdRunArguments = ({ name, description, dir, log, properties, command }: Unit): string[] => {
    const hidden = listSecretPaths(agentDir).map((path) => `InaccessiblePaths=${JSON.stringify(`-${path}`)}`);
    const allProperties = [
      ...SANDBOX,
      ...hidden,
      ...readWritePaths([dir]),
      `WorkingDirectory=${dir}`,
      `StandardOutput=append:${log}`,
      'Type=exec',
      ...properties,
    ];
    // Escape "$" so that systemd does not expand variables.
    const escapedCommand = command.map((argument) => argument.replaceAll('$', '$$$$'));
    return [
      '--quiet',
      '--collect',
      `--unit=${name}`,
      // The default is the command. If that has several lines, systemd cannot load the unit again after a daemon-reload.
      `--description=${description}`,
      ...allProperties.map((property) => `--property=${property}`),
      '--',
      ...escapedCommand,
    ];
  };
  const kill = (name: string) => request('systemctl', ['kill', '--signal=KILL', name]);
  return {
    kill,
    isHostStopping: async () => (await request('systemctl', ['is-system-running'])).stdout.trim() === 'stopping',
    /** Starts a unit and returns its main PID. systemd delays the start while the agent's own unit is stopping. */
    start: async (unit: Unit, signal: AbortSignal = agentSignal): Promise<number> => {
      const { name } = unit;
      const { code, stderr } = await exec('systemd-run', systemdRunArguments(unit), {
        timeoutMs: START_TIMEOUT_MS,
        env,
        signal,
      });
      if (code !== 0)
        throw new AppError('NODE_UNSCHEDULABLE', {
          message: `systemd could not start ${name}: ${stderr.trim()}`,
          hint: `Run "journalctl -u ${name}" on that host.`,
        });
      const showResult = await request('systemctl', ['show', '--value', '--property=MainPID', name]);
      if (showResult.code !== 0)
        throw new AppError('TIMEOUT', {
          message: `failed to get the PID of ${name} from systemd: ${showResult.stderr.trim()}`,
        });
      return Number(showResult.stdout);
    },
    /** Queues the unit's start without waiting for it. Has no effect if the unit already exists. */
    enqueue: (unit: Unit) =>
      request('systemd-run', ['--no-block', ...systemdRunArguments(unit)]).catch(() => undefined),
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
    getNetworkAccess: (required) => required,
    isHostStopping: units.isHostStopping,
    helper: async (helper) => {
      const unit = buildHelperUnit(helper, host);
      try {
        return await units.start(unit);
      } catch (error) {
        // Running VMs need their watchdog after the agent has stopped. It exits when no VM needs it.
        await (host.signal.aborted ? units.enqueue(unit) : units.remove(unit.name));
        throw error;
      }
    },
    launch: async (launch) => {
      // The VM's user must be able to access its working directory, which the agent's umask would prevent.
      chmodSync(launch.dir, 0o711);
      for (const pipe of ['host.in', 'host.out']) rmSync(join(launch.dir, pipe), { force: true });
      writeFileSync(join(launch.dir, 'host-stops.sh'), STOP_SCRIPT);
      try {
        return await units.start(
          buildVmUnit(launch, host),
          AbortSignal.any([launch.signal, withTimeout(host.signal, 2 * START_TIMEOUT_MS)]),
        );
      } catch (error) {
        await units.remove(launch.name);
        throw error;
      }
    },
    // QEMU runs as another user, so systemd must kill it. A missing unit is not an error, because callers check the
    // process.
    kill: async ({ name }) => void (await units.kill(name)),
  };
};

const buildHelperUnit = (
  { name, file, args, cwd, logPath, mayKill, usesNetwork, changesUser, device, readsKernelModules }: Helper,
  host: Host,
): Unit => ({
  name: `quorate-helper-${name}-${randomBytes(3).toString('hex')}`,
  description: `Quorate: ${name}`,
  dir: cwd,
  log: logPath,
  command: [file, ...args],
  properties: [
    // With this order, the helper stops after the agent, which stops after the VMs.
    `Before=${host.unit}`,
    `CapabilityBoundingSet=${[...(mayKill ? ['CAP_KILL'] : []), ...(changesUser ? ['CAP_SETUID', 'CAP_SETGID'] : [])].join(' ')}`,
    ...NETWORK_PROPERTIES[usesNetwork ? 'ip' : 'none'],
    ...['SystemCallFilter=@system-service', 'SystemCallErrorNumber=EPERM', 'MemoryMax=1G', 'TasksMax=64'],
    // A watchdog must be able to see the process that it monitors.
    ...(mayKill ? [] : ['ProtectProc=invisible']),
    ...(device === undefined ? [] : [`DeviceAllow=${device} w`]),
    // This overrides the setting in `SANDBOX`. The capabilities and the system call filter still forbid loading modules.
    ...(readsKernelModules ? ['ProtectKernelModules=no'] : []),
    'UMask=0077',
    'OOMScoreAdjust=-500',
  ],
});

const NETWORK_PROPERTIES = {
  none: NO_NETWORK,
  tap: ['RestrictAddressFamilies=AF_UNIX'],
  ip: ['RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6'],
} satisfies Record<NetworkAccess, readonly string[]>;

const sumStorageMemoryBytes = (spec: VmSpec): number =>
  listOpenedVolumes(spec).reduce((bytes, volume) => bytes + getBlockDriver(volume).memoryBytesPerVolume, 0);

const getMaxMemoryBytes = (spec: VmSpec): number =>
  Math.ceil(spec.memoryBytes * (1 + QEMU_OVERHEAD.memoryShare)) + QEMU_OVERHEAD.bytes + sumStorageMemoryBytes(spec);

const resourceLimits = (spec: VmSpec): string[] => [
  `MemoryMax=${getMaxMemoryBytes(spec)}`,
  // VFIO pins all of the guest's memory, and QEMU lacks the capability to exceed this limit.
  ...(hasPassthrough(spec, 'pci') ? [`LimitMEMLOCK=${getMaxMemoryBytes(spec)}`] : []),
  `CPUQuota=${(spec.cpus + QEMU_OVERHEAD.cpus) * 100}%`,
  `TasksMax=${spec.cpus + QEMU_OVERHEAD.tasks}`,
  // No absolute I/O limit suits every disk. Equal weights divide a busy disk evenly between the VMs.
  'IOWeight=100',
];

const buildVmUnit = (launch: LaunchOptions, { version, unit, users }: Host): Unit => {
  const { spec, name, dir, command, others } = launch;
  const { network = 'none', writablePaths = [], hostDevices = [] } = launch.sandbox;
  // The timeouts of ordered units add up, and delay the whole host. Only guests of `default` therefore wait for others.
  const ordered = others.filter(
    (other) =>
      other.startOrder !== spec.startOrder &&
      (other.startOrder < spec.startOrder ? other : spec).project === DEFAULT_PROJECT,
  );
  return {
    name,
    description: `Quorate VM ${spec.name}`,
    dir,
    log: join(dir, FILES.log),
    command: [
      ...command,
      ...confinementArguments(users?.forVm(spec.id) ?? null, version),
      '-chardev',
      'pipe,id=host,path=host',
      '-mon',
      'host,mode=control',
    ],
    properties: [
      'Slice=machine.slice',
      ...readWritePaths(writablePaths),
      ...['/dev/kvm', ...hostDevices].map((path) => `DeviceAllow=${path} rw`),
      // CAP_NET_BIND_SERVICE allows forwarding privileged ports. QEMU loses all capabilities when it changes its user.
      'CapabilityBoundingSet=CAP_SETUID CAP_SETGID CAP_NET_BIND_SERVICE',
      ...NETWORK_PROPERTIES[network],
      // libusb does not start without a socket for udev's events. systemd adds this family to those above.
      ...(hasPassthrough(spec, 'usb') ? ['RestrictAddressFamilies=AF_NETLINK'] : []),
      ...resourceLimits(spec),
      'ProtectProc=invisible',
      // The agent must be able to use the sockets that the VM's user creates. Other users cannot enter the directory.
      'UMask=0000',
      ...[
        'ExecStartPre=/usr/bin/mkfifo -m 0600 host.in host.out',
        ...(launch.isDisposable ? [] : ['ExecStop=/bin/sh host-stops.sh']),
        `TimeoutStopSec=${GUEST_SHUTDOWN_SECONDS}`,
      ],
      // A shell expands the variables. After a daemon-reload, systemd 257 no longer does that for a transient unit.
      `ExecStopPost=-/bin/sh -c "echo ${formatExitRecord(name, SYSTEMD_EXIT)}"`,
      // Units stop in reverse order, so guests stop while the agent, the replica, the network and the storage pools are
      // still available. Ceph's units are ordered before their target, which does not exist on a host without Ceph.
      `After=${unit} quorated.service network.target remote-fs.target quorate-ceph.target`,
      // That unit migrates the guest when it stops.
      'Before=quorate-evacuate.service',
      ...ordered.map((other) => `${other.startOrder < spec.startOrder ? 'After' : 'Before'}=${other.name}.service`),
    ],
  };
};
