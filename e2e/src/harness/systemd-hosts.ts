/**
 * Runs Debian hosts with a real systemd as containers on a private bridge, to test the systemd units, reboots and power
 * failures. Requires root, podman, runc and debootstrap. The packages built from this checkout are mounted at /packages
 * on each host.
 */
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { createLoopDisks, type LoopDisk, renderLsblk } from './loop-disks';
import { buildPackages } from './packages';
import { childEnv, testDir } from './paths';
import { type CommandOptions, type CommandResult, expectSuccess, runCommand } from './run-command';
import { waitFor } from './wait-for';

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
  /** Freezes or thaws all processes of the host. */
  readonly setFrozen: (isFrozen: boolean) => Promise<void>;
  /** Returns false once the host has powered off. */
  readonly isOn: () => Promise<boolean>;
};

export type SystemdHosts = { readonly hosts: readonly SystemdHost[]; readonly close: () => Promise<void> };

/** `install` is a shell command that adds packages to a host image. The image is cached by `name`. */
type Layer = { readonly name: string; readonly install: string };

const TOOLS = ['podman', 'runc', 'debootstrap', 'ip'];
const PACKAGES =
  'ca-certificates,curl,iproute2,jq,libstdc++6,netcat-openbsd,openssh-server,procps,sudo,systemd,systemd-sysv';
const LIMITS = ['--ulimit', 'nofile=20000:20000', '--ulimit', 'nproc=10000:10000'];
const NETWORK_PACKAGES = 'conntrack dnsmasq-base haproxy iputils-ping nftables wireguard-go wireguard-tools';
const CEPH_PACKAGES = 'ceph-common ceph-mgr ceph-mon ceph-osd nftables python3-rados qemu-block-extra';
const APT_INSTALL = 'apt-get install -y -q --no-install-recommends';
/** The hosts have no mirror, so `quorated node enable` installs the network programs from apt's cache. */
const QEMU_LAYER: Layer = {
  name: 'qemu-restic-networks',
  install:
    `${APT_INSTALL} qemu-system-x86 qemu-utils restic && apt-get clean && ` +
    `${APT_INSTALL} --download-only ${NETWORK_PACKAGES}`,
};
/** No initramfs is built, because supermin needs none and the root file system of a container has no device. */
const LIBGUESTFS_LAYER: Layer = {
  name: 'libguestfs',
  install:
    'for file in /usr/sbin/update-tirfs /usr/sbin/mktirfs; do ' +
    'dpkg-divert --local --no-rename --add $file && ln -s /bin/true $file; done && ' +
    `${APT_INSTALL} libguestfs0 linux-image-amd64 tiny-initramfs`,
};
const NUT_LAYER: Layer = { name: 'nut', install: `${APT_INSTALL} nut-client nut-server` };
/** systemd-networkd is installed with systemd, but `networkctl` requires D-Bus. */
const NETWORKD_LAYER: Layer = {
  name: 'networkd',
  install: `${APT_INSTALL} dbus iputils-ping systemd-resolved && systemctl enable systemd-networkd`,
};
/** Quorate installs Ceph itself, from apt's cache. */
const CEPH_LAYER: Layer = {
  name: 'ceph-cache',
  install: `${APT_INSTALL} --download-only ${CEPH_PACKAGES}`,
};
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

const command = (args: readonly string[], options: { readonly timeoutMs?: number; readonly stdin?: string } = {}) =>
  runCommand(args, { env: childEnv(), timeoutMs: 60_000, ...options });
const runOrThrow = async (
  args: readonly string[],
  options: { readonly timeoutMs?: number; readonly stdin?: string } = {},
): Promise<string> => expectSuccess(args.join(' '), await command(args, options)).stdout;
const podman = (...args: readonly string[]) => ['podman', '--runtime', 'runc', '--cgroup-manager', 'cgroupfs', ...args];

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

/**
 * `suite` is the Debian release, such as "bookworm", and defaults to this host's release. `packages` is the directory
 * to mount at /packages. `volumes` lists additional mounts as "SOURCE:TARGET".
 */
export type HostsOptions = {
  readonly suite?: string;
  readonly packages?: string;
  readonly volumes?: readonly string[];
  /**
   * Installs QEMU and allows systemd to mount file systems. Without that permission, systemd skips the file system part
   * of a unit's sandbox.
   */
  readonly areNodes?: boolean;
  /** Installs what file restore requires: libguestfs and a kernel package. */
  readonly hasLibguestfs?: boolean;
  /** Installs Network UPS Tools. */
  readonly hasNut?: boolean;
  /** Runs systemd-networkd and systemd-resolved. No file configures eth0, which still gets its address from outside. */
  readonly hasNetworkd?: boolean;
  /** Downloads Ceph's packages into apt's cache, and installs none of them. */
  readonly hasCephPackages?: boolean;
  /** The size in bytes of each empty disk that every host gets. A host cannot open any other block device. */
  readonly diskSizes?: readonly number[];
};

/** Creates and boots `count` hosts. Builds the image and the packages first if necessary. */
export const createSystemdHosts = async (
  count: number,
  log: (line: string) => void,
  options: HostsOptions = {},
): Promise<SystemdHosts> => {
  const { areNodes = false } = options;
  const baseImage = await buildHostImage(log, options.suite);
  const qemuImage = areNodes ? await addLayer(log, baseImage, QEMU_LAYER) : baseImage;
  const nodeImage = options.hasNut ? await addLayer(log, qemuImage, NUT_LAYER) : qemuImage;
  const networkImage = options.hasNetworkd ? await addLayer(log, nodeImage, NETWORKD_LAYER) : nodeImage;
  const cephImage = options.hasCephPackages ? await addLayer(log, networkImage, CEPH_LAYER) : networkImage;
  const image = options.hasLibguestfs ? await addLayer(log, cephImage, LIBGUESTFS_LAYER) : cephImage;
  const packages = options.packages ?? (await buildPackages(log));
  const prefix = `qs${randomBytes(2).toString('hex')}`;
  const bridgeNamespace = `${prefix}w`;
  const names = Array.from({ length: count }, (_, index) => `${prefix}-${index}`);
  await runOrThrow(['ip', 'netns', 'add', bridgeNamespace]);
  await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'add', 'br0', 'type', 'bridge']);
  await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'set', 'br0', 'up']);
  const loopDisks = createLoopDisks(testDir(`${prefix}-disks`));
  const close = async () => {
    for (const name of names) {
      await command(podman('rm', '-f', '-t', '0', name));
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
      specs.push({ name, bridgeNamespace, image, address: `10.0.0.${number + 10}`, volumes, disks, number, areNodes });
    }
    return { hosts: await Promise.all(specs.map(createHost)), close };
  } catch (error) {
    await close();
    throw error;
  }
};

type HostSpec = {
  readonly name: string;
  readonly bridgeNamespace: string;
  readonly image: string;
  readonly address: string;
  readonly volumes: readonly string[];
  readonly disks: readonly LoopDisk[];
  readonly number: number;
  readonly areNodes: boolean;
};

/** Creates the host's network namespace, and connects it to the bridge. */
const connectHost = async ({ name, bridgeNamespace, number }: HostSpec): Promise<void> => {
  await runOrThrow(['ip', 'netns', 'add', name]);
  await runOrThrow(['ip', '-n', name, 'link', 'set', 'lo', 'up']);
  const peer = ['peer', 'name', 'eth0', 'netns', name];
  await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'add', `p${number}`, 'type', 'veth', ...peer]);
  await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'set', `p${number}`, 'master', 'br0', 'up']);
  await runOrThrow(['ip', '-n', name, 'link', 'set', 'eth0', 'up']);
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

const createHost = async (spec: HostSpec): Promise<SystemdHost> => {
  const { name, bridgeNamespace, image, address, volumes, disks, number, areNodes } = spec;
  let initPid = '';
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
  const waitForBoot = async () => {
    initPid = (await runOrThrow(podman('inspect', '-f', '{{.State.Pid}}', name))).trim();
    await waitFor(async () => /running|degraded/.test((await runOnHost('systemctl is-system-running')).stdout), {
      timeoutMs: BOOT_TIMEOUT_MS,
      description: `${name} to boot`,
      everyMs: 250,
    });
  };
  await connectHost(spec);
  await plugIn();
  const capabilities = areNodes ? ['--cap-add', 'SYS_ADMIN,SYS_PTRACE,NET_RAW', '--device', '/dev/net/tun'] : [];
  await runOrThrow(
    podman(
      ...[
        'run',
        '-d',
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
      ...['--hostname', `host-${number}`, '--name', name, '--network', `ns:/run/netns/${name}`, image],
      ...(areNodes ? ['sh', '-c', NODE_INIT] : []),
    ),
  );
  await waitForBoot();
  // No host reaches a mirror, and apt would wait seven seconds between its attempts for each package.
  await write('/etc/apt/apt.conf.d/90no-retries', 'Acquire::Retries "0";\n');
  if (disks.length > 0) {
    // /usr/sbin precedes /usr/bin in the PATH.
    await write('/usr/sbin/lsblk', renderLsblk(disks));
    await runOrThrow(podman('exec', name, 'chmod', '755', '/usr/sbin/lsblk'));
  }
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
      const port = isPartitioned ? ['nomaster'] : ['master', 'br0'];
      await runOrThrow(['ip', '-n', bridgeNamespace, 'link', 'set', `p${number}`, ...port]);
    },
    setFrozen: async (isFrozen) => {
      await runOrThrow(podman(isFrozen ? 'pause' : 'unpause', name));
    },
    isOn,
  };
};

/** The installation command from the installation guide. */
export const INSTALL = 'dpkg -i /packages/quorate*.deb';

/** Builds the Debian host image unless it is cached, which takes less than a minute. Returns the image name. */
export const buildHostImage = async (log: (line: string) => void, requestedSuite?: string): Promise<string> => {
  const localSuite = /^VERSION_CODENAME=(\w+)/m.exec(readFileSync('/etc/os-release', 'utf8'))?.[1] ?? 'bookworm';
  const suite = requestedSuite ?? localSuite;
  const image = `localhost/quorate-host:${suite}-${createHash('sha256').update(PACKAGES).digest('hex').slice(0, 8)}`;
  if ((await command(podman('image', 'exists', image))).code === 0) return image;
  log(`building a host image with Debian ${suite} and systemd (once)`);
  const mirror = /^'(http\S*?\/)dists\//m.exec(await runOrThrow(['apt-get', 'update', '--print-uris']))?.[1];
  if (mirror === undefined) throw new Error('apt has no mirror from which to install a host');
  const root = testDir('systemd-root');
  // An interrupted debootstrap leaves /proc mounted there.
  const remove = () => runOrThrow(['rm', '-rf', '--one-file-system', root]).catch(() => undefined);
  await remove();
  try {
    // All Debian releases share the script "sid". Naming it lets debootstrap install a release that it does not know.
    await runOrThrow(['debootstrap', '--variant=minbase', `--include=${PACKAGES}`, suite, root, mirror, 'sid'], {
      timeoutMs: 600_000,
    });
    for (const unit of ['systemd-udevd.service', 'dev-hugepages.mount', 'sys-kernel-debug.mount']) {
      const file = path.join(root, 'etc/systemd/system', unit);
      writeFileSync(file, '');
    }
    await runOrThrow(
      ['sh', '-c', `tar -C "$0" -c . | podman import -q --change 'CMD ["/sbin/init"]' - ${image}`, root],
      {
        timeoutMs: 300_000,
      },
    );
  } finally {
    await remove();
  }
  return image;
};

/** Builds a variant of a host image unless it is cached. Returns the image name. */
const addLayer = async (log: (line: string) => void, baseImage: string, layer: Layer): Promise<string> => {
  const image = `${baseImage}-${layer.name}`;
  if ((await command(podman('image', 'exists', image))).code === 0) return image;
  log(`adding ${layer.name} to the host image (once)`);
  const name = `qs${randomBytes(2).toString('hex')}`;
  // The index of Debian testing expires after a week, and a caching mirror can be older. Its signature is still checked.
  const update = 'apt-get update -q -o Acquire::Check-Valid-Until=false';
  const install = `export DEBIAN_FRONTEND=noninteractive && ${update} && ${layer.install}`;
  try {
    await runOrThrow(podman('run', ...LIMITS, '--network', 'host', '--name', name, baseImage, 'sh', '-c', install), {
      timeoutMs: 600_000,
    });
    await runOrThrow(podman('commit', '-q', '--change', 'CMD ["/sbin/init"]', name, image), { timeoutMs: 300_000 });
  } finally {
    await command(podman('rm', '-f', '-t', '0', name));
  }
  return image;
};
