/**
 * Runs Debian hosts with a real systemd as containers on a private bridge, to test the systemd units, reboots and power
 * failures. Requires root, podman, runc and debootstrap. The packages built from this checkout are mounted at /packages
 * on each host.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createLoopDisks, type LoopDisk, renderLsblk } from './loop-disks';
import { buildPackages } from './packages';
import { testDir } from './paths';
import { type CommandOptions, type CommandResult, expectSuccess } from './run-command';
import { createSystemDisk, removeSystemDisk, setSystemDiskHung } from './system-disks';
import { command, type ImageOptions, LIMITS, podman, provideHostImage, runOrThrow } from './systemd-images';
import { waitFor } from './wait-for';

/** The management network is 10.0.0.0/24 on eth0, and the optional storage network is `STORAGE_NETWORK` on eth1. */
export type Network = 'management' | 'storage';

export type SystemdHost = {
  readonly name: string;
  readonly address: string;
  /** The path of the host's network namespace, in which a test can run its own programs. */
  readonly networkNamespace: string;
  readonly disks: readonly LoopDisk[];
  /** Returns the path at which a test reaches the host's files and sockets. It changes with each boot. */
  readonly getRootDir: () => string;
  /** Runs a shell command on the host as root. */
  readonly run: (
    command: string,
    options?: Pick<CommandOptions, 'respondToOutput' | 'timeoutMs'>,
  ) => Promise<CommandResult>;
  /** Runs a shell command on the host as root and returns its standard output. Throws if the command fails. */
  readonly runOrThrow: (command: string, options?: { readonly timeoutMs?: number }) => Promise<string>;
  readonly write: (file: string, text: string) => Promise<void>;
  /** Simulates a power failure by killing all processes of the host without warning. */
  readonly powerCut: () => Promise<void>;
  /** Reboots the host gracefully, like `systemctl reboot`. */
  readonly reboot: () => Promise<void>;
  /** Boots the host. With `cable: false`, its interface has no address until `plugIn` is called. */
  readonly boot: (options?: { readonly cable?: boolean }) => Promise<void>;
  readonly plugIn: () => Promise<void>;
  /** Drops or passes all of the host's packets. Its link stays up. */
  readonly setPartitioned: (isPartitioned: boolean) => Promise<void>;
  /** Drops or passes the host's packets in one network. */
  readonly setConnected: (network: Network, isConnected: boolean) => Promise<void>;
  /** Freezes or thaws all processes of the host. */
  readonly setFrozen: (isFrozen: boolean) => Promise<void>;
  /** Blocks or continues all writes to the root file system. Requires `hasSystemDisks`. */
  readonly setSystemDiskHung: (isHung: boolean) => Promise<void>;
  /** Returns false once the host has powered off. */
  readonly isOn: () => Promise<boolean>;
};

export type SystemdHosts = {
  readonly hosts: readonly SystemdHost[];
  /** The path of the network namespace with the bridge `br0`, which connects the hosts and has no address. */
  readonly bridgeNamespace: string;
  /** True if an earlier run has created the hosts. They are in the state in which it left them. */
  readonly isReused: boolean;
  readonly close: () => Promise<void>;
};

export const STORAGE_NETWORK = '10.1.0.0/24';
const NETWORKS = {
  management: { bridge: 'br0', portPrefix: 'p', device: 'eth0' },
  storage: { bridge: 'br1', portPrefix: 's', device: 'eth1' },
} as const;
const TOOLS = ['podman', 'runc', 'debootstrap', 'ip'];
/**
 * Only the network settings become writable, because the other kernel settings are shared with the real host. systemd 258
 * requires cgroup v2, so where both versions are mounted, it gets only the container's own part of the v2 hierarchy.
 */
const NODE_INIT = `set -e
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
version=$(systemctl --version | awk '{ print $2; exit }')
if [ "$version" -ge 258 ] && [ ! -e /sys/fs/cgroup/cgroup.procs ] && grep -q '^0::/.' /proc/self/cgroup; then
  exec unshare --cgroup sh -c 'mount -t cgroup2 cgroup2 /sys/fs/cgroup && exec /sbin/init'
fi
exec /sbin/init`;
const BOOT_TIMEOUT_MS = 120_000;

/** Returns the reason why systemd hosts cannot run on this host, or null if they can. */
export const checkSystemdHostsSupport = async (): Promise<string | null> => {
  if (process.platform !== 'linux' || process.getuid?.() !== 0) return 'it needs root';
  const isInstalled = await Promise.all(
    TOOLS.map(async (tool) => (await command(['sh', '-c', `command -v ${tool}`])).code === 0),
  );
  const missing = TOOLS.filter((_, index) => isInstalled[index] !== true);
  return missing.length === 0
    ? null
    : `it needs ${missing.join(', ')}: apt-get install podman runc debootstrap iproute2`;
};

/** A system that already has Quorate, and configures its own network. */
export type InstalledSystem = {
  readonly image: string;
  /** Returns the files that a host gets before its first boot, by their absolute paths. */
  readonly renderFiles: (host: {
    readonly name: string;
    readonly address: string;
    readonly macAddress: string;
  }) => Record<string, { readonly text: string; readonly mode: number }>;
};

/** `packages` is the directory to mount at /packages. `volumes` lists additional mounts as "SOURCE:TARGET". */
export type HostsOptions = ImageOptions & {
  readonly installed?: InstalledSystem;
  readonly packages?: string;
  readonly volumes?: readonly string[];
  /** The size in bytes of each empty disk that every host gets. A host cannot open any other block device. */
  readonly diskSizes?: readonly number[];
  readonly hasStorageNetwork?: boolean;
  /** Gives each host's root file system a device of its own. */
  readonly hasSystemDisks?: boolean;
  /** Names the containers NAME-0, NAME-1 and so on, and reuses them if an earlier run has not closed them. */
  readonly name?: string | undefined;
};

/** Creates and boots `count` hosts. Builds the image and the packages first if necessary. */
export const createSystemdHosts = async (
  count: number,
  log: (line: string) => void,
  options: HostsOptions = {},
): Promise<SystemdHosts> => {
  const { areNodes = false, installed } = options;
  const image = installed?.image ?? (await provideHostImage(log, options));
  const packages = options.packages ?? (await buildPackages(log));
  const prefix = options.name ?? `qs${randomBytes(2).toString('hex')}`;
  const bridgeNamespace = `${prefix}w`;
  const names = Array.from({ length: count }, (_, index) => `${prefix}-${index}`);
  const networks: readonly Network[] = options.hasStorageNetwork ? ['management', 'storage'] : ['management'];
  const isReused = options.name !== undefined && existsSync(`/run/netns/${bridgeNamespace}`);
  if (!isReused) await createBridges(bridgeNamespace, networks);
  const loopDisks = createLoopDisks(testDir(`${prefix}-disks`));
  const close = async () => {
    for (const name of names) {
      await setSystemDiskHung(name, false).catch(() => undefined);
      await command(podman('rm', '-f', '-t', '0', name));
      await removeSystemDisk(name);
      await command(['ip', 'netns', 'del', name]);
    }
    await command(['ip', 'netns', 'del', bridgeNamespace]);
    await loopDisks.close();
  };
  try {
    const volumes = [`${packages}:/packages:ro`, ...(options.volumes ?? [])];
    const specs: HostSpec[] = [];
    for (const [number, name] of names.entries()) {
      const disks: LoopDisk[] = [];
      for (const sizeBytes of options.diskSizes ?? [])
        disks.push(await loopDisks.add(`host-${number}-disk-${disks.length}`, sizeBytes));
      // Use the same addresses as the documentation.
      const address = `10.0.0.${number + 10}`;
      const root = options.hasSystemDisks && !isReused ? ['--rootfs', await createSystemDisk(name, image)] : [image];
      specs.push({ name, bridgeNamespace, root, address, volumes, disks, networks, number, areNodes, installed });
    }
    const hosts = await Promise.all(specs.map(isReused ? openHost : createHost));
    return { hosts, bridgeNamespace: `/run/netns/${bridgeNamespace}`, isReused, close };
  } catch (error) {
    if (!isReused) await close();
    throw error;
  }
};

type HostSpec = {
  readonly name: string;
  readonly bridgeNamespace: string;
  /** podman's arguments for the root file system. */
  readonly root: readonly string[];
  readonly address: string;
  readonly volumes: readonly string[];
  readonly disks: readonly LoopDisk[];
  readonly networks: readonly Network[];
  readonly number: number;
  readonly areNodes: boolean;
  readonly installed: InstalledSystem | undefined;
};

const createBridges = async (namespace: string, networks: readonly Network[]): Promise<void> => {
  await runOrThrow(['ip', 'netns', 'add', namespace]);
  for (const network of networks)
    await runOrThrow(['ip', '-n', namespace, 'link', 'add', NETWORKS[network].bridge, 'up', 'type', 'bridge']);
};

/** Creates the host's network namespace, and connects it to the bridges. */
const connectHost = async ({ name, bridgeNamespace, networks, number }: HostSpec): Promise<void> => {
  await runOrThrow(['ip', 'netns', 'add', name]);
  await runOrThrow(['ip', '-n', name, 'link', 'set', 'lo', 'up']);
  for (const network of networks) {
    const { bridge, portPrefix, device } = NETWORKS[network];
    const port = `${portPrefix}${number}`;
    const peer = ['peer', 'name', device, 'netns', name];
    await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'add', port, 'type', 'veth', ...peer]);
    await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'set', port, 'master', bridge, 'up']);
    await runOrThrow(['ip', '-n', name, 'link', 'set', device, 'up']);
    if (network === 'storage')
      await runOrThrow(['ip', '-n', name, 'addr', 'add', `10.1.0.${number + 10}/24`, 'dev', device]);
  }
};

/** Returns podman's own seccomp profile with `io_pgetevents` allowed. Without that call, Debian 13's OSD aborts. */
const allowAsyncIo = (): string => {
  const profile = JSON.parse(readFileSync('/usr/share/containers/seccomp.json', 'utf8'));
  for (const rule of profile.syscalls as { names: string[] }[]) {
    rule.names = rule.names.filter((name) => name !== 'io_pgetevents');
    if (rule.names.includes('io_getevents')) rule.names.push('io_pgetevents');
  }
  const file = testDir('seccomp.json');
  writeFileSync(file, JSON.stringify(profile));
  return `seccomp=${file}`;
};

/** Copies the files into a container that has not started. */
const addFiles = async ({ name, number, address, installed }: HostSpec): Promise<void> => {
  const macAddress = (await runOrThrow(['ip', 'netns', 'exec', name, 'cat', '/sys/class/net/eth0/address'])).trim();
  const root = (await runOrThrow(podman('mount', name))).trim();
  const files = installed?.renderFiles({ name: `host-${number}`, address, macAddress }) ?? {};
  for (const [file, { text, mode }] of Object.entries(files)) {
    mkdirSync(path.dirname(path.join(root, file)), { recursive: true });
    writeFileSync(path.join(root, file), text, { mode });
  }
  await runOrThrow(podman('unmount', name));
};

const createHost = async (spec: HostSpec): Promise<SystemdHost> => {
  const { name, root, volumes, disks, number, areNodes, installed } = spec;
  await connectHost(spec);
  const capabilities = areNodes ? ['--cap-add', 'SYS_ADMIN,SYS_PTRACE,NET_RAW', '--device', '/dev/net/tun'] : [];
  await runOrThrow(
    podman(
      ...[
        'create',
        ...(installed === undefined ? [] : ['--no-hosts', '--dns=none']),
        '--systemd=always',
        ...LIMITS,
        ...capabilities,
        '--cap-add',
        'NET_ADMIN,AUDIT_WRITE',
        ...volumes.flatMap((volume) => ['-v', volume]),
        ...disks.flatMap(({ device }) => ['--device', device]),
        // lsblk needs these links, which give no access to a device.
        ...(disks.length > 0 ? ['--security-opt', 'unmask=/sys/dev/block', '--security-opt', allowAsyncIo()] : []),
      ],
      ...['--hostname', `host-${number}`, '--name', name, '--network', `ns:/run/netns/${name}`, ...root],
      ...(areNodes ? ['sh', '-c', NODE_INIT] : []),
    ),
  );
  if (installed !== undefined) await addFiles(spec);
  const host = await openHost(spec);
  if (installed === undefined) await host.plugIn();
  await host.boot();
  // No host reaches a mirror, and apt would wait seven seconds between its attempts for each package.
  await host.write('/etc/apt/apt.conf.d/90no-retries', 'Acquire::Retries "0";\n');
  if (disks.length > 0) {
    // /usr/sbin precedes /usr/bin in the PATH.
    await host.write('/usr/sbin/lsblk', renderLsblk(disks));
    await runOrThrow(podman('exec', name, 'chmod', '755', '/usr/sbin/lsblk'));
  }
  return host;
};

/** Returns the functions that control an existing container. */
const openHost = async (spec: HostSpec): Promise<SystemdHost> => {
  const { name, bridgeNamespace, address, disks, networks, number } = spec;
  const readInitPid = async () => (await runOrThrow(podman('inspect', '-f', '{{.State.Pid}}', name))).trim();
  let initPid = await readInitPid();
  const runOnHost = (text: string, options = {}) => command(podman('exec', '-i', name, 'sh', '-c', text), options);
  const plugIn = async () => {
    await runOrThrow(['ip', '-n', name, 'addr', 'replace', `${address}/24`, 'dev', 'eth0']);
  };
  const isOn = async () => (await runOrThrow(podman('inspect', '-f', '{{.State.Running}}', name))).trim() !== 'false';
  const write = async (file: string, text: string) => {
    await runOrThrow(podman('exec', '-i', name, 'sh', '-c', `mkdir -p "$(dirname ${file})" && cat > ${file}`), {
      stdin: text,
    });
  };
  const setConnected = async (network: Network, isConnected: boolean) => {
    const { bridge, portPrefix } = NETWORKS[network];
    const master = isConnected ? ['master', bridge] : ['nomaster'];
    await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'set', `${portPrefix}${number}`, ...master]);
  };
  const waitForBoot = async () => {
    initPid = await readInitPid();
    await waitFor(async () => /running|degraded/.test((await runOnHost('systemctl is-system-running')).stdout), {
      timeoutMs: BOOT_TIMEOUT_MS,
      description: `${name} to boot`,
      everyMs: 250,
    });
  };
  return {
    name: `host-${number}`,
    address,
    networkNamespace: `/run/netns/${name}`,
    disks,
    getRootDir: () => `/proc/${initPid}/root`,
    run: runOnHost,
    runOrThrow: async (text, options) =>
      expectSuccess(`${text} on host-${number}`, await runOnHost(text, options)).stdout,
    write,
    powerCut: async () => {
      await runOrThrow(podman('kill', '--signal', 'KILL', name));
      await waitFor(async () => !(await isOn()), { timeoutMs: 15_000, description: `${name} to power off` });
      // Another process can get the same PID.
      initPid = '0';
    },
    reboot: async () => {
      await runOrThrow(podman('restart', '-t', '90', name), { timeoutMs: 2 * BOOT_TIMEOUT_MS });
      await waitForBoot();
    },
    boot: async ({ cable = true } = {}) => {
      if (!cable) await runOrThrow(['ip', '-n', name, 'addr', 'flush', 'dev', 'eth0']);
      await runOrThrow(podman('start', name));
      await waitForBoot();
    },
    plugIn,
    setPartitioned: async (isPartitioned) => {
      await Promise.all(networks.map((network) => setConnected(network, !isPartitioned)));
    },
    setConnected,
    setFrozen: async (isFrozen) => {
      await runOrThrow(podman(isFrozen ? 'pause' : 'unpause', name));
    },
    setSystemDiskHung: (isHung) => setSystemDiskHung(name, isHung),
    isOn,
  };
};

/** The installation command from the installation guide. */
export const INSTALL = 'dpkg -i /packages/quorate*.deb';
