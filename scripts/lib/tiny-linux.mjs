// Builds `tiny-linux`, a small VM image for the lab and the tests, from Debian's cloud kernel, BusyBox, Dropbear and
// SYSLINUX. The build does not require root.
import { createHash } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { hostCodename, unpackDebianPackages } from './apt.mjs';
import { capture, which } from './exec.mjs';
import { root, stampDir, tinyLinuxImage, toolsDir } from './paths.mjs';
import { SetupProblem } from './problem.mjs';

/** The files in this directory are copied into the guest unchanged. */
const guestFiles = join(root, 'scripts', 'tiny-linux');
const stampFile = join(stampDir, 'tiny-linux.sha256');

/** The first entry is an apt search pattern, because the name of the kernel package contains its version. */
const packages = [
  '?and(?name(^linux-image-),?reverse-depends(?exact-name(linux-image-cloud-amd64)))',
  'busybox-static',
  'syslinux',
  'syslinux-common',
  'mtools',
  ...['dropbear-bin', 'openssh-sftp-server', 'libc6', 'libcrypt1', 'libgmp10', 'libtomcrypt1', 'libtommath1', 'zlib1g'],
];
/** The SSH server's files: each path in the guest, and its source in the packages. scp needs the SFTP server. */
const sshFiles = [
  ['bin/dropbear', 'sbin/dropbear'],
  ['usr/lib/sftp-server', 'lib/openssh/sftp-server'],
  ['lib64/ld-linux-x86-64.so.2', 'lib/x86_64-linux-gnu/ld-linux-x86-64.so.2'],
  ...['c.so.6', 'crypt.so.1', 'gmp.so.10', 'tomcrypt.so.1', 'tommath.so.1', 'z.so.1'].map((name) => [
    `lib/lib${name}`,
    `lib/x86_64-linux-gnu/lib${name}`,
  ]),
];
const modules = [
  'virtio_pci',
  'virtio_blk',
  'virtio_net',
  'virtio_balloon',
  'button',
  'evdev',
  'pvpanic-mmio',
  'qemu_fw_cfg',
  'vfat',
  'nls_cp437',
  'nls_ascii',
];

/** The boot partition, and the /home partition that the guest formats. The unit is 512-byte sectors. */
const partitions = [
  { first: 2_048, count: 63_488, type: 0x0e },
  { first: 65_536, count: 65_536, type: 0x83 },
];

/** Without `no_timer_check`, an emulated kernel on a busy host decides that its timer is broken and halts. */
const kernelOptions = 'console=tty0 console=ttyS0 quiet no_timer_check cryptomgr.notests mitigations=off';

/**
 * Builds the image, unless it was already built from the current sources.
 *
 * @param {{ log: (line: string) => void }} options
 * @throws {SetupProblem} if the image cannot be built on this host
 */
export async function ensureTinyLinux({ log }) {
  const hash = createHash('sha256').update(readFileSync(fileURLToPath(import.meta.url)));
  for (const name of readdirSync(guestFiles).sort()) hash.update(readFileSync(join(guestFiles, name)));
  const digest = hash.digest('hex');
  if (existsSync(tinyLinuxImage) && existsSync(stampFile) && readFileSync(stampFile, 'utf8') === digest) return;
  if (process.arch !== 'x64' || which('qemu-img') === undefined)
    throw new SetupProblem('building tiny-linux requires an x86-64 host with qemu-img');
  log('building the tiny-linux image from Debian packages');
  for (const dir of [toolsDir, stampDir]) mkdirSync(dir, { recursive: true });
  // Remove the temporary directories of interrupted builds.
  for (const name of readdirSync(toolsDir)) {
    const pid = /^tiny-linux-(\d+)-/.exec(name)?.[1];
    if (pid !== undefined && !existsSync(`/proc/${pid}`))
      rmSync(join(toolsDir, name), { recursive: true, force: true });
  }
  const dir = mkdtempSync(join(toolsDir, `tiny-linux-${process.pid}-`));
  try {
    const tree = join(dir, 'tree');
    await unpackDebianPackages({ suite: hostCodename(), packages, dir: join(dir, 'apt'), target: tree });
    await buildInitrd({ dir, tree });
    await writeDisk({ dir, tree });
    renameSync(join(dir, 'disk.qcow2'), tinyLinuxImage);
    writeFileSync(stampFile, digest);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}

async function run(file, args, options) {
  const { status, stderr } = await capture(file, args, options);
  if (status !== 0)
    throw new SetupProblem(`${basename(file)} failed while building tiny-linux`, { detail: stderr.trim() });
}

/** Resolves a path in the unpacked packages. Since Debian 13, packages install all files below /usr. */
function inTree(tree, path) {
  return [join(tree, path), join(tree, 'usr', path)].find(existsSync) ?? join(tree, path);
}

/** Creates `initrd.gz`, which contains the whole guest except for the kernel. */
async function buildInitrd({ dir, tree }) {
  const guest = join(dir, 'guest');
  const busybox = inTree(tree, 'bin/busybox');
  const modulesDir = inTree(tree, 'lib/modules');
  for (const name of ['bin', 'modules']) mkdirSync(join(guest, name), { recursive: true });
  cpSync(guestFiles, guest, { recursive: true });
  cpSync(busybox, join(guest, 'bin/busybox'));
  for (const [path, source] of sshFiles) cpSync(realpathSync(inTree(tree, source)), join(guest, path));
  const moduleName = (file) => basename(file).split('.')[0].replaceAll('-', '_');
  const files = new Map(
    readdirSync(modulesDir, { recursive: true }).flatMap((file) =>
      /\.ko(\.xz)?$/.test(file) ? [[moduleName(file), join(modulesDir, file)]] : [],
    ),
  );
  const loadOrder = [];
  const addModule = async (name) => {
    const file = files.get(name);
    // A driver that has no module file is built into the kernel.
    if (file === undefined || loadOrder.includes(name)) return;
    if (file.endsWith('.xz')) await run(busybox, ['unxz', file]);
    const bytes = readFileSync(file.replace(/\.xz$/, ''));
    for (const needed of /\0depends=([^\0]*)/.exec(bytes.toString('latin1'))?.[1].split(',') ?? [])
      await addModule(moduleName(needed));
    writeFileSync(join(guest, 'modules', `${String(loadOrder.push(name)).padStart(2, '0')}-${name}.ko`), bytes);
  };
  for (const name of modules) await addModule(moduleName(name));
  await run(
    busybox,
    [
      'sh',
      '-c',
      'set -eo pipefail; chmod -R 755 .; "$0" find . | "$0" cpio -o -H newc -R 0:0 | "$0" gzip >../initrd.gz',
      busybox,
    ],
    { cwd: guest },
  );
}

/** Creates `disk.qcow2`, with an MBR, a FAT boot partition and SYSLINUX. */
async function writeDisk({ dir, tree }) {
  const mbr = Buffer.alloc(512);
  readFileSync(inTree(tree, 'lib/syslinux/mbr/mbr.bin')).copy(mbr);
  partitions.forEach(({ first, count, type }, index) => {
    const entry = mbr.subarray(446 + 16 * index);
    entry.set([index === 0 ? 0x80 : 0, 0xfe, 0xff, 0xff, type, 0xfe, 0xff, 0xff]);
    entry.writeUInt32LE(first, 8);
    entry.writeUInt32LE(count, 12);
  });
  mbr.writeUInt16LE(0xaa55, 510);
  writeFileSync(join(dir, 'disk.raw'), mbr);
  const [boot, home] = partitions;
  truncateSync(join(dir, 'disk.raw'), (home.first + home.count) * 512);
  const kernel = readdirSync(join(tree, 'boot')).find((name) => name.startsWith('vmlinuz'));
  cpSync(join(tree, 'boot', kernel), join(dir, 'vmlinuz'), { dereference: true });
  writeFileSync(
    join(dir, 'syslinux.cfg'),
    `SERIAL 0 115200\nDEFAULT linux\nLABEL linux\nKERNEL vmlinuz\nINITRD initrd.gz\nAPPEND ${kernelOptions}\n`,
  );
  const runOptions = {
    cwd: dir,
    env: { PATH: `${join(tree, 'usr/bin')}:${process.env.PATH}`, MTOOLS_SKIP_CHECK: '1' },
  };
  const offset = String(boot.first * 512);
  await run(
    'mformat',
    [
      '-i',
      `disk.raw@@${offset}`,
      '-T',
      String(boot.count),
      '-h',
      '64',
      '-s',
      '32',
      '-c',
      '8',
      '-H',
      String(boot.first),
      '::',
    ],
    runOptions,
  );
  await run('mcopy', ['-i', `disk.raw@@${offset}`, 'vmlinuz', 'initrd.gz', 'syslinux.cfg', '::'], runOptions);
  await run('syslinux', ['--install', '--offset', offset, 'disk.raw'], runOptions);
  await run('qemu-img', ['convert', '-f', 'raw', '-O', 'qcow2', 'disk.raw', 'disk.qcow2'], runOptions);
}
