/** Inspects a running QEMU from a test, through the spare monitor in the VM's directory. */
import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { FILES } from '../arguments';

const PAGE_BYTES = 4_096;
const PCAP_HEADER_BYTES = 24;
const PCAP_RECORD_HEADER_BYTES = 16;
const ETHERTYPE_RARP = 0x8035;

const QMP_CLIENT = `
const socket = require('node:net').connect('${FILES.spareMonitor}');
socket.write('{"execute":"qmp_capabilities"}' + process.argv[1]);
require('node:readline').createInterface({ input: socket }).on('line', (line) => {
  const { id, error } = JSON.parse(line);
  if (error) throw new Error(error.desc);
  if (id === 1) process.exit(0);
});`;

/**
 * Runs a QMP command and blocks until it is done, so that a failpoint can hold its job meanwhile. The monitor serves one
 * client at a time, so the caller must close its own connection first.
 */
const runQmpSync = (dir: string, command: string, args: object): void =>
  void execFileSync(
    process.execPath,
    ['-e', QMP_CLIENT, JSON.stringify({ execute: command, arguments: args, id: 1 })],
    { cwd: dir, timeout: 60_000 },
  );

/** Creates an empty file that QEMU can write, also when it runs as another user. Returns the file's name. */
const createForQemu = (dir: string, name: string): string => {
  writeFileSync(join(dir, name), '');
  chmodSync(join(dir, name), 0o666);
  return name;
};

/** The number of pages that differ between the first `bytes` of memory of two paused guests. */
export const countDifferentPages = (dirs: readonly string[], bytes: number): number => {
  const [first, second] = dirs.map((dir) => {
    runQmpSync(dir, 'pmemsave', { val: 0, size: bytes, filename: createForQemu(dir, 'memory.dump') });
    return readFileSync(join(dir, 'memory.dump'));
  });
  if (first === undefined || second === undefined) throw new Error('two guests are needed for a comparison');
  const offsets = Array.from({ length: bytes / PAGE_BYTES }, (_, page) => page * PAGE_BYTES);
  return offsets.filter(
    (offset) => first.compare(second, offset, offset + PAGE_BYTES, offset, offset + PAGE_BYTES) !== 0,
  ).length;
};

/** Starts capturing the frames of the first NIC. Returns a function that counts the RARP announcements since then. */
export const captureAnnouncements = (dir: string): (() => number) => {
  runQmpSync(dir, 'object-add', {
    'qom-type': 'filter-dump',
    id: 'capture',
    netdev: 'net0',
    file: createForQemu(dir, 'frames.pcap'),
  });
  return () => {
    const pcap = readFileSync(join(dir, 'frames.pcap'));
    let count = 0;
    for (
      let offset = PCAP_HEADER_BYTES;
      offset < pcap.length;
      offset += PCAP_RECORD_HEADER_BYTES + pcap.readUInt32LE(offset + 8)
    )
      if (pcap.readUInt16BE(offset + PCAP_RECORD_HEADER_BYTES + 12) === ETHERTYPE_RARP) count += 1;
    return count;
  };
};

/** What the guest of `installMemoryWriter` prints on its serial port before it starts to write. */
export const MEMORY_WRITER_READY = '#';

/**
 * Replaces the boot sector of a qcow2 disk with a guest that keeps incrementing a counter in each of 128 memory pages.
 */
export const installMemoryWriter = (disk: string, scratchDir: string): void => {
  const code = [
    'fa', // cli
    'baf803b023ee', // mov $0x3f8, %dx; mov $'#', %al; out %al, %dx
    'b80010', // start: mov $0x1000, %ax
    '8ed866ff060000', // page: mov %ax, %ds; incl 0
    '0500013d009072f1', // add $0x100, %ax; cmp $0x9000, %ax; jb page
    'ebec', // jmp start
  ];
  const sector = Buffer.alloc(512);
  sector.write(code.join(''), 'hex');
  sector.writeUInt16LE(0xaa55, 510);
  writeFileSync(join(scratchDir, 'boot-sector'), sector);
  execFileSync('qemu-io', ['-f', 'qcow2', '-c', 'write -s boot-sector 0 512', disk], { cwd: scratchDir });
};

const SERIAL_CLIENT = `
const [, keys, expected] = process.argv;
let output = '';
const socket = require('node:net').connect('${FILES.serial}');
socket.on('data', (chunk) => (output += chunk).includes(expected) && process.exit(0)).write(keys);`;

/** Types on the serial console and blocks until the expected output appears, for use in a failpoint. */
export const typeOnConsoleSync = (dir: string, keys: string, expectedOutput: string): void =>
  void execFileSync(process.execPath, ['-e', SERIAL_CLIENT, keys, expectedOutput], { cwd: dir, timeout: 30_000 });
