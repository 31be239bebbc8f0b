/** Builds the container images of the systemd hosts, and runs podman. */
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { childEnv, testDir } from './paths';
import { expectSuccess, runCommand } from './run-command';

export type ImageOptions = {
  /** The Debian release, such as "bookworm". The default is this host's release. */
  readonly suite?: string;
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
  /** Installs UEFI firmware and the TPM emulator. */
  readonly hasFirmware?: boolean;
  /** Installs the fence agent for IPMI. Requires Debian 13 or newer. */
  readonly hasFenceAgent?: boolean;
};

/** `install` is a shell command that adds packages to a host image. The image is cached by `name`. */
type Layer = { readonly name: string; readonly install: string };

const PACKAGES =
  'ca-certificates,curl,iproute2,jq,libatomic1,libstdc++6,netcat-openbsd,openssh-server,procps,sudo,systemd,systemd-sysv';
export const LIMITS = ['--ulimit', 'nofile=20000:20000', '--ulimit', 'nproc=10000:10000'];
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
const FIRMWARE_LAYER: Layer = { name: 'firmware', install: `${APT_INSTALL} ovmf swtpm` };
const FENCE_LAYER: Layer = { name: 'fence-agent', install: `${APT_INSTALL} fence-agents-ipmilan ipmitool` };

export const command = (
  args: readonly string[],
  options: { readonly timeoutMs?: number; readonly stdin?: string } = {},
) => runCommand(args, { env: childEnv(), timeoutMs: 60_000, ...options });
export const runOrThrow = async (
  args: readonly string[],
  options: { readonly timeoutMs?: number; readonly stdin?: string } = {},
): Promise<string> => expectSuccess(args.join(' '), await command(args, options)).stdout;
export const podman = (...args: readonly string[]) => [
  'podman',
  '--runtime',
  'runc',
  '--cgroup-manager',
  'cgroupfs',
  ...args,
];

/** Builds the image with the requested programs unless it is cached. Returns the image name. */
export const provideHostImage = async (log: (line: string) => void, options: ImageOptions): Promise<string> => {
  const baseImage = await buildHostImage(log, options.suite);
  const qemuImage = options.areNodes ? await addLayer(log, baseImage, QEMU_LAYER) : baseImage;
  const nodeImage = options.hasNut ? await addLayer(log, qemuImage, NUT_LAYER) : qemuImage;
  const networkImage = options.hasNetworkd ? await addLayer(log, nodeImage, NETWORKD_LAYER) : nodeImage;
  const cephImage = options.hasCephPackages ? await addLayer(log, networkImage, CEPH_LAYER) : networkImage;
  const firmwareImage = options.hasFirmware ? await addLayer(log, cephImage, FIRMWARE_LAYER) : cephImage;
  const fenceImage = options.hasFenceAgent ? await addLayer(log, firmwareImage, FENCE_LAYER) : firmwareImage;
  return options.hasLibguestfs ? await addLayer(log, fenceImage, LIBGUESTFS_LAYER) : fenceImage;
};

/** Turns a root file system into an image, without the units that cannot work in a container. */
export const importRootFileSystem = async (root: string, image: string): Promise<void> => {
  for (const unit of ['systemd-udevd.service', 'dev-hugepages.mount', 'sys-kernel-debug.mount'])
    writeFileSync(path.join(root, 'etc/systemd/system', unit), '');
  const script = `tar -C "$0" -c . | podman import -q --change 'CMD ["/sbin/init"]' - ${image}`;
  await runOrThrow(['sh', '-c', script, root], { timeoutMs: 900_000 });
};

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
    await importRootFileSystem(root, image);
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
