/**
 * Runs one Debian host under QEMU's emulator. The emulated CPU has AMD's virtualization extensions, so the host loads
 * `kvm_amd` and has a working /dev/kvm, even if the host that runs the test has none.
 */
import { existsSync, mkdirSync, readdirSync, realpathSync } from 'node:fs';
import path from 'node:path';
import { QUORATE_VERSION } from '@quorate/core/version';
import { lastLines } from '../log-lines';
import { buildPackages } from '../packages';
import { childEnv, repoRoot } from '../paths';
import type { Child, ProcessGroup } from '../processes';
import { expectSuccess, runCommand } from '../run-command';
import { waitFor } from '../wait-for';
import { connectHostShell, type HostShell, STEP_TIMEOUT_MS } from './host-shell';

export type HostOptions = {
  /** Defaults to 2 GiB. */
  readonly memoryBytes?: number;
  /** The sizes of empty disks, which appear as /dev/vdb and so on, with the serial numbers disk1 and so on. */
  readonly extraDiskBytes?: readonly number[];
  /** The number of additional NICs on the LAN, which appear unconfigured as eth1 and so on. */
  readonly extraNics?: number;
  /** These arguments precede the host's devices, as an IOMMU requires. */
  readonly qemuArgs?: readonly string[];
  readonly kernelArgs?: readonly string[];
  /** The first process. Defaults to systemd. */
  readonly init?: string;
};

type HostSpec = HostOptions & {
  /** At most 12 characters, because the name is part of interface names. */
  readonly name: string;
  readonly address: string;
  readonly dir: string;
  /** The result of `buildSystemDisk`. */
  readonly systemDir: string;
  /** The command prefix that enters the network namespace with the LAN's bridge. */
  readonly enterLan: readonly string[];
  /** Called if the emulator exits without `cutPower`. */
  readonly onCrash: (error: Error) => void;
};

export type EmulatedHost = {
  readonly name: string;
  readonly address: string;
  readonly dir: string;
  readonly run: HostShell;
  /** Boots the host, and waits until it runs commands. `withoutDisks` lists the serial numbers of disks to leave out. */
  readonly powerOn: (options?: { readonly withoutDisks?: readonly string[] }) => Promise<void>;
  /** Kills the emulator. The host loses its memory and keeps its disks. */
  readonly cutPower: () => Promise<void>;
  /** Silently drops all traffic of the host until `heal`. Its NICs keep their carrier. */
  readonly partition: () => Promise<void>;
  readonly heal: () => Promise<void>;
  /** Returns what the host has written to /dev/ttyS0 since it was powered on. Also works after a power cut. */
  readonly readConsole: () => string;
};

/** These options only save time. With `norandmaps`, QEMU reuses its translation of a program that starts again. */
const FAST_KERNEL_ARGS =
  'quiet no_timer_check mitigations=off cryptomgr.notests init_on_alloc=0 audit=0 lsm=yama norandmaps';

const toolPath = (name: string): string => path.join(repoRoot(), '.quorate/tools', name);
const runNatively = async (command: readonly string[], stdin = ''): Promise<void> => {
  expectSuccess(command.join(' '), await runCommand(command, { env: childEnv(), stdin, timeoutMs: STEP_TIMEOUT_MS }));
};

/**
 * Creates the directory `dir` with the disk that all hosts start from, which has the Debian packages of this
 * checkout installed, or those in `TEST_PACKAGES_DIR`. Returns `dir`.
 */
export const buildSystemDisk = async (dir: string): Promise<string> => {
  const base = toolPath('real-host');
  if (!existsSync(base)) throw new Error(`${base} is missing: run this drill with "npm run test:release"`);
  const packagesDir = process.env['TEST_PACKAGES_DIR'] ?? (await buildPackages(() => undefined));
  const packages = readdirSync(packagesDir)
    .filter((file) => file.includes(`_${QUORATE_VERSION}_`) && file.endsWith('.deb'))
    .map((file) => path.resolve(packagesDir, file));
  const script = path.join(repoRoot(), 'e2e/src/harness/real-hosts/files/make-disk.sh');
  await runNatively(['unshare', '--mount', 'sh', script, dir, realpathSync(base), ...packages]);
  return dir;
};

/** Creates the disks and the LAN ports of a host, without powering it on. */
export const createEmulatedHost = async (group: ProcessGroup, spec: HostSpec): Promise<EmulatedHost> => {
  const { name, address, dir, enterLan } = spec;
  const taps = Array.from({ length: 1 + (spec.extraNics ?? 0) }, (_, index) => `${name}-${index}`);
  const changeTaps = (toCommand: (tap: string) => string) =>
    runNatively([...enterLan, 'ip', '-batch', '-'], `${taps.map(toCommand).join('\n')}\n`);
  const connectToLan = () => changeTaps((tap) => `link set ${tap} master br0 up`);
  const disks = await createDisks(spec);
  await changeTaps((tap) => `tuntap add ${tap} mode tap`);
  await connectToLan();

  const socketPath = path.join(dir, 'shell.sock');
  let emulator: Child | undefined;
  let shell: HostShell | undefined;
  let isOn = false;
  return {
    name,
    address,
    dir,
    run: async (script, options) => {
      if (!isOn || shell === undefined) throw new Error(`host ${name} is powered off`);
      return shell(script, options);
    },
    powerOn: async ({ withoutDisks = [] } = {}) => {
      const present = disks.filter((file) => !withoutDisks.includes(toSerial(file)));
      const child = group.start({
        command: [...enterLan, ...buildEmulatorCommand(spec, { disks: present, taps, socketPath })],
        env: childEnv(),
        logFile: path.join(dir, 'console.log'),
        deathSignal: 'SIGKILL',
      });
      emulator = child;
      isOn = true;
      const exited = new AbortController();
      void child.exited.then(({ code, signal }) => {
        const output = lastLines(child.output(), 40);
        const error = new Error(`the emulator of host ${name} exited with ${signal ?? `status ${code}`}:\n${output}`);
        exited.abort(error);
        if (isOn) spec.onCrash(error);
      });
      const wait = { timeoutMs: STEP_TIMEOUT_MS, signal: exited.signal, description: `the emulator of host ${name}` };
      shell = await waitFor(() => connectHostShell(socketPath, exited.signal), wait);
      // systemctl also fails if any unit has failed, which a drill may intend.
      await shell('[ ! -d /run/systemd/system ] || systemctl is-system-running --wait || true');
    },
    cutPower: async () => {
      isOn = false;
      emulator?.signal('SIGKILL');
      await emulator?.exited;
    },
    partition: () => changeTaps((tap) => `link set ${tap} nomaster`),
    heal: connectToLan,
    readConsole: () => emulator?.output() ?? '',
  };
};

const toSerial = (file: string): string => path.basename(file, '.qcow2');

const createDisks = async ({ dir, systemDir, extraDiskBytes = [] }: HostSpec): Promise<string[]> => {
  mkdirSync(dir);
  const overlay = ['-F', 'raw', '-b', path.join(systemDir, 'disk.raw')];
  return Promise.all(
    [overlay, ...extraDiskBytes.map((bytes) => ['-o', `size=${bytes}`])].map(async (options, index) => {
      const file = path.join(dir, `disk${index}.qcow2`);
      await runNatively([toolPath('qemu-10/bin/qemu-img'), 'create', '-f', 'qcow2', ...options, file]);
      return file;
    }),
  );
};

const buildEmulatorCommand = (
  { name, address, systemDir, memoryBytes = 2 ** 31, init = '/sbin/init', qemuArgs = [], kernelArgs = [] }: HostSpec,
  { disks, taps, socketPath }: { disks: readonly string[]; taps: readonly string[]; socketPath: string },
): string[] => {
  const identity = `host_name=${name} host_address=${address} host_init=${init}`;
  const commandLine = ['console=ttyS0 net.ifnames=0', FAST_KERNEL_ARGS, identity, ...kernelArgs].join(' ');
  const macPrefix = `52:54:00:77:${Number(address.split('.')[3]).toString(16)}`;
  return [
    toolPath('qemu-10/bin/qemu-system-x86_64'),
    ...['-M', 'q35', '-accel', 'tcg', '-cpu', 'EPYC,+svm,+npt', '-m', `${memoryBytes}B`],
    ...['-nodefaults', '-display', 'none', '-serial', 'stdio', ...qemuArgs],
    ...['-kernel', path.join(systemDir, 'vmlinuz'), '-initrd', path.join(systemDir, 'initrd'), '-append', commandLine],
    ...disks.flatMap((file) => [
      ...['-drive', `file=${file},if=none,id=${toSerial(file)},discard=unmap,cache=unsafe`],
      ...['-device', `virtio-blk-pci,drive=${toSerial(file)},serial=${toSerial(file)}`],
    ]),
    ...taps.flatMap((tap, index) => [
      ...['-netdev', `tap,id=lan${index},ifname=${tap},script=no,downscript=no`],
      ...['-device', `virtio-net-pci,netdev=lan${index},mac=${macPrefix}:0${index},romfile=`],
    ]),
    ...['-chardev', `socket,id=shell,path=${socketPath},server=on,wait=off`, '-device', 'virtio-serial-pci'],
    ...['-device', 'virtserialport,chardev=shell,name=org.qemu.guest_agent.0', '-device', 'i6300esb'],
  ];
};
