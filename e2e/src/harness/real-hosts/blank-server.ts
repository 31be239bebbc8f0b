/**
 * Emulates a server with firmware, a screen, a serial port and blank disks, for the tests of the installer image. Unlike
 * the hosts of `emulated-host.ts`, it contains nothing for tests: it is controlled through its consoles and with SSH.
 */
import { once } from 'node:events';
import { appendFileSync, copyFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import path from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { lastLines } from '../log-lines';
import { childEnv, repoRoot } from '../paths';
import type { Child, ProcessGroup } from '../processes';
import { expectSuccess, runCommand } from '../run-command';
import { StopWaitingError, waitFor } from '../wait-for';

export type ServerSpec = {
  /** At most 15 characters, because the name is also that of an interface. */
  readonly name: string;
  readonly dir: string;
  readonly firmware: 'bios' | 'secure-boot';
  readonly macAddress: string;
  /** The command prefix that enters the network namespace with the LAN's bridge. */
  readonly enterLan: readonly string[];
};

export type PowerOnOptions = {
  /** The serial numbers of the connected disks. A disk is created, blank, when it is first named. */
  readonly disks: readonly string[];
  /** The drive that the firmware boots first. */
  readonly medium?: { readonly file: string; readonly type: 'cd' | 'usb' };
  /** The image of a further USB drive. */
  readonly usbDrive?: string;
};

export type BlankServer = Awaited<ReturnType<typeof createBlankServer>>;

/** The timeout for one step, such as a boot or copying the system. */
export const SERVER_TIMEOUT_MS = 900_000;
const DISK_BYTES = 40e9;
/** The copy of a mirror writes every block, and must not fill the real disk with zeros. */
const DISK_OPTIONS = 'discard=unmap,detect-zeroes=unmap,cache=unsafe';
const OVMF_DIR = '/usr/share/OVMF';

const qemuProgram = (name: string): string => path.join(repoRoot(), '.quorate/tools/qemu-10/bin', name);

/** Creates the server's directory and its port on the LAN, without powering it on. */
export const createBlankServer = async (group: ProcessGroup, spec: ServerSpec) => {
  const { name, dir, enterLan } = spec;
  const file = (fileName: string) => path.join(dir, fileName);
  const runNatively = async (command: readonly string[], stdin = '') =>
    expectSuccess(command.join(' '), await runCommand(command, { env: childEnv(), stdin }));
  mkdirSync(dir, { recursive: true });
  // These variables have Microsoft's keys and enforce Secure Boot, as a new server does.
  copyFileSync(path.join(OVMF_DIR, 'OVMF_VARS_4M.ms.fd'), file('vars.fd'));
  await runNatively(
    [...enterLan, 'ip', '-batch', '-'],
    `tuntap add ${name} mode tap\nlink set ${name} master br0 up\n`,
  );

  let emulator: Child | undefined;
  let serial: Socket | undefined;
  let readOffset = 0;
  const readConsole = () => stripVTControlCharacters(readFileSync(file('serial.log'), 'utf8')).replaceAll('\r', '');
  const openSocket = async (socketName: string): Promise<Socket> => {
    const socket = connect(file(socketName));
    await once(socket, 'connect');
    return socket.on('error', () => undefined);
  };
  return {
    /** Returns the path of a raw disk image. */
    getDiskFile: (serialNumber: string) => file(`${serialNumber}.raw`),
    powerOn: async (options: PowerOnOptions): Promise<void> => {
      for (const disk of options.disks.map((serialNumber) => file(`${serialNumber}.raw`)))
        if (!existsSync(disk)) await runNatively(['truncate', '--size', `${DISK_BYTES}`, disk]);
      const command = [...enterLan, ...buildEmulatorCommand(spec, options)];
      emulator = group.start({ command, env: childEnv(), logFile: file('qemu.log'), deathSignal: 'SIGKILL' });
      serial?.destroy();
      serial = await waitFor(() => openSocket('serial.sock'), { timeoutMs: 60_000, description: `QEMU of ${name}` });
      // QEMU's own log file repeats characters while the socket is full. See findings/qemu-logfile-repeats-bytes.sh.
      writeFileSync(file('serial.log'), '');
      serial.on('data', (data) => appendFileSync(file('serial.log'), data));
      readOffset = 0;
    },
    cutPower: async (): Promise<void> => {
      emulator?.signal('SIGKILL');
      await emulator?.exited;
    },
    waitForPowerOff: () =>
      waitFor(() => emulator?.exit(), { timeoutMs: SERVER_TIMEOUT_MS, description: `${name} to power off` }),
    /** Returns all output of the serial port since the last `powerOn`. */
    readConsole,
    /** Waits for new output on the serial port. Returns the output up to the end of the match. */
    waitForConsole: (pattern: RegExp): Promise<string> =>
      waitFor(
        () => {
          const hasExited = emulator?.exit() !== null;
          const text = readConsole().slice(readOffset);
          const match = pattern.exec(text);
          if (match === null)
            throw new (hasExited ? StopWaitingError : Error)(
              `${name} has not shown ${pattern}:\n${lastLines(text, 30)}`,
            );
          readOffset += match.index + match[0].length;
          return text.slice(0, match.index + match[0].length);
        },
        { timeoutMs: SERVER_TIMEOUT_MS, everyMs: 500, description: `the console of ${name}` },
      ),
    /** Types on the serial port. */
    type: (text: string): void => void serial?.write(text),
    /** Runs a command of QEMU's monitor, such as `sendkey ret` for the attached keyboard. */
    sendToMonitor: async (command: string): Promise<void> => {
      await once((await openSocket('monitor.sock')).resume().end(`${command}\n`), 'close');
    },
  };
};

const buildEmulatorCommand = (spec: ServerSpec, { disks, medium, usbDrive }: PowerOnOptions): string[] => {
  const file = (name: string) => path.join(spec.dir, name);
  const secureBoot = [
    ...['-global', 'driver=cfi.pflash01,property=secure,value=on'],
    ...['-drive', `if=pflash,format=raw,readonly=on,file=${OVMF_DIR}/OVMF_CODE_4M.secboot.fd`],
    ...['-drive', `if=pflash,format=raw,file=${file('vars.fd')}`],
  ];
  const attach = (id: string, image: string, device: string) => [
    ...['-drive', `file=${image},format=raw,if=none,id=${id},readonly=on`, '-device', `${device},drive=${id}`],
  ];
  const mediumDevice = medium?.type === 'cd' ? 'ide-cd,bus=ide.0' : 'usb-storage,removable=on';
  return [
    qemuProgram('qemu-system-x86_64'),
    ...['-M', 'q35,smm=on', '-accel', 'tcg', '-cpu', 'EPYC,+svm,+npt', '-smp', '2', '-m', '4G'],
    ...['-nodefaults', '-display', 'none', '-device', 'VGA', '-device', 'qemu-xhci'],
    ...(spec.firmware === 'secure-boot' ? secureBoot : []),
    ...['-chardev', `socket,id=serial,path=${file('serial.sock')},server=on,wait=on`],
    ...['-serial', 'chardev:serial', '-monitor', `unix:${file('monitor.sock')},server=on,wait=off`],
    ...['-netdev', `tap,id=lan,ifname=${spec.name},script=no,downscript=no`],
    ...['-device', `virtio-net-pci,netdev=lan,mac=${spec.macAddress},romfile=`],
    ...disks.flatMap((id, index) => [
      ...['-drive', `file=${file(`${id}.raw`)},format=raw,if=none,id=${id},${DISK_OPTIONS}`],
      ...['-device', `virtio-blk-pci,drive=${id},serial=${id},bootindex=${index + 1}`],
    ]),
    ...(medium === undefined ? [] : attach('medium', medium.file, `${mediumDevice},bootindex=0`)),
    ...(usbDrive === undefined ? [] : attach('usb', usbDrive, 'usb-storage,removable=on')),
  ];
};
